//! What a run says when it stops before a statement that could lose the writes of clients, and the ways on that it offers.

use crate::cluster::ClusterError;
use crate::consent::{Question, Risk};
use crate::engine::apply::context::{answer_for_error, failed, failed_by};
use crate::engine::apply::replay::Conflict;
use crate::plan::Watch;
use crate::run::{Answer, Fault, FaultKind, WayOn};

/// How many rows a message lists.
const SHOWN_ROWS: usize = 10;

fn stop(way_on: WayOn, fault: Fault) -> Answer {
    Answer::Failed(Fault { kind: FaultKind::Refused, way_on, ..fault })
}

/// The backfill of a watch, as a message names it.
pub(super) fn fill(watch: &Watch) -> String {
    watch.earlier.as_ref().map_or_else(|| format!("statement {}", watch.from), |_| "the tool's fill".to_owned())
}

/// Rows differ from what the backfill computes. `bypass` says how writes can have passed the triggers.
pub(super) fn rows_differ(watch: &Watch, conflicts: &[Conflict], bypass: Option<&str>) -> Answer {
    let (Watch { table, from, .. }, rows) = (watch, conflicts.len());
    let doubted = conflicts.iter().filter(|conflict| conflict.is_doubted).count();
    let those = if doubted < rows { format!("{doubted} of them") } else { "them".to_owned() };
    let why = match bypass {
        _ if doubted == 0 => "Clients have written the new columns of these rows themselves.".to_owned(),
        Some(how) => format!(
            "Writes to {those} went past the run's triggers, because {how}. So it is unknown which value is newer."
        ),
        None => format!(
            "The run's triggers have recorded no write to {those}, and there is no sign that one has passed the triggers. So the \
             check itself is in doubt: the statement may give other values when it runs a second time."
        ),
    };
    let mut listed = Vec::from_iter(conflicts.iter().take(SHOWN_ROWS).map(|conflict| conflict.shown.clone()));
    listed.extend((rows > SHOWN_ROWS).then(|| format!("and {} more", rows - SHOWN_ROWS)));
    let found = match watch.earlier {
        Some(_) => "the tool's fill computes from them, and clients may have stored these values.".to_owned(),
        None => format!("the backfill of statement {from} computes from them. {why}"),
    };
    let mut cause = format!(
        "{rows} row(s) of {table} do not hold what {found} The source is untouched, and none of these rows was overwritten.\n    {}",
        listed.join("\n    ")
    );
    if watch.earlier.is_none() {
        cause += "\n  You can correct the rows and run `schema resume`, or end the run with `schema abort`.";
    }
    Answer::Failed(Fault::asking(
        Question::new(Risk::KeepClientValues, &watch.subject(), cause).or(Risk::RecomputeValues),
    ))
}

/// Writes have happened that no replay can make up for. `what` is a sentence on them.
fn writes_missed(watch: &Watch, what: &str) -> Answer {
    let safer = "End the run with `schema abort`, bring those writes over, and apply the rest. Go on only if you have brought them over \
                 already, or can do without them.";
    stop(WayOn::Abort, Fault::asking(Question::new(Risk::CopiedMeanwhile, &watch.subject(), what).safer(safer)))
}

pub(super) fn written_while_stopped(watch @ Watch { table, from, .. }: &Watch, writes: u64) -> Answer {
    writes_missed(
        watch,
        &format!(
            "Clients have written {writes} row(s) of {table} while the run stood still. From statement {from} on its fence would have \
         rejected these writes, because the migration can lose them, and it cannot be replayed on single rows."
        ),
    )
}

pub(super) fn fence_lost(watch @ Watch { table, .. }: &Watch) -> Answer {
    writes_missed(
        watch,
        &format!(
            "{table} was without the run's triggers while the run stood still, and clients may have written there. Such \
         writes have found some rows done, and others not."
        ),
    )
}

pub(super) fn written_past_fence(watch @ Watch { table, from, .. }: &Watch, rows: u64) -> Answer {
    writes_missed(
        watch,
        &format!(
            "{rows} row(s) of {table} were written past the run's triggers, for example by a foreign key's cascade. So the backfill of \
         statement {from} is out of date there. Its source is untouched."
        ),
    )
}

pub(super) fn written_since_read(Watch { table, .. }: &Watch) -> Answer {
    let text =
        format!("Clients have written {table} since the tool read it, and this statement would lose their writes.");
    stop(WayOn::Abort, failed(text))
}

pub(super) fn triggers_bypassed(watch @ Watch { table, from, .. }: &Watch, how: &str) -> Answer {
    writes_missed(
        watch,
        &format!(
            "Writes to {table} may have gone past the run's triggers, because {how}. The backfill of statement {from} cannot be computed \
         again, so nothing shows whether it is out of date. Its source is untouched."
        ),
    )
}

pub(super) fn replay_failed(watch: &Watch, error: ClusterError) -> Answer {
    if error.code().is_none() {
        return answer_for_error(error);
    }
    let (what, then) = match watch.earlier {
        Some(_) => ("The tool's fill".to_owned(), "start the tool again"),
        None => (format!("Statement {}", watch.from), "run `schema resume`"),
    };
    let text = format!(
        "{what} failed on a row that a client has written since: {error} Correct the row, or store the right values in its new columns yourself. Then {then}."
    );
    stop(WayOn::Resume, failed_by(&error, text))
}
