//! What a statement costs by its method, and what its parts would cost.

use super::size::Size;
use crate::ddl::{Moves, Reason};
use crate::plan::estimate::backfill_seconds;
use crate::plan::{
    Analysis, COPY_STALL_SECONDS, Decision, Deletion, Estimate, Job, Method, Rolling, RowChangeFacts, RowWork,
    Situation, Split, SplitStatement, StatementRole, Trial, roll_seconds,
};
use crate::reason_code::ReasonCode;
use crate::text::seconds;

pub(super) fn estimate_row_change(
    analysis: &Analysis,
    size: Size,
    decision: &Decision,
    situation: &Situation<'_>,
) -> Estimate {
    /// A trial's time beside that of its backfill: only one node works, but it rolls back too.
    const TRIAL_TIME_FRACTION: f64 = 0.8;
    let RowChangeFacts { rows: work, few, expected, .. } = &analysis.backfill;
    let in_table = size.rows.filter(|_| !analysis.data.fresh).unwrap_or(0);
    let rows = expected.unwrap_or(if *few { 0 } else { in_table }).min(in_table);
    let fan_out = analysis.backfill.deletes.as_ref().map_or(1, Deletion::fan_out);
    let of_table = size.amount.map_or(0.0, |amount| backfill_seconds(amount, &situation.rates));
    let seconds = of_table * rows.saturating_mul(fan_out) as f64 / in_table.max(1) as f64;
    let is_chunked = decision.reasons.iter().any(|reason| reason.is(ReasonCode::InChunks));
    let is_tried = |work: &RowWork| {
        let may_be_tried = work.trial == Trial::Complete || !work.archives && !analysis.has_triggers(situation.sizes);
        may_be_tried && work.chunks.as_ref().is_some_and(|chunks| !chunks.fails_alike)
    };
    let has_trial = is_chunked && work.as_ref().is_some_and(is_tried);
    let is_one_write_set = !is_chunked && work.as_ref().is_some_and(|work| work.routine.is_none());
    Estimate {
        rows: size.rows,
        bytes: size.bytes,
        stall_seconds: Some(if is_one_write_set { size.row.stall(rows) } else { 0.0 }),
        total_seconds: Some(0.01 + seconds * if has_trial { 1.0 + TRIAL_TIME_FRACTION } else { 1.0 }),
        chunk_seconds: if is_chunked { seconds } else { 0.0 },
        ..Estimate::default()
    }
}

pub(super) fn estimate_schema_change(
    analysis: &Analysis,
    size: Size,
    method: Method,
    situation: &Situation<'_>,
) -> Estimate {
    let in_chunks = size.amount.map(|amount| backfill_seconds(amount, &situation.rates));
    if analysis.role != StatementRole::Change {
        return Estimate { stall_seconds: Some(0.0), total_seconds: Some(0.0), ..Estimate::default() };
    }
    let seconds = node_seconds(&analysis.job, size, situation);
    let nodes = situation.rolling.nodes();
    let (stall, total) = match method {
        // A drained node stalls no client.
        Method::Rsu => (Some(0.0), seconds.map(|ddl| roll_seconds(ddl, nodes, &situation.rates, situation.policy))),
        Method::ShadowTable => {
            // This stands only where `index_roll` knows no size under the table's name, as after a RENAME.
            (Some(COPY_STALL_SECONDS), in_chunks)
        }
        Method::Toi | Method::Rows | Method::Refuse | Method::Retired(_) => (seconds, seconds),
    };
    Estimate {
        rows: size.rows,
        bytes: size.bytes,
        stall_seconds: stall,
        total_seconds: total,
        node_seconds: seconds,
        fixed_seconds: seconds.map(|_| job_on(&analysis.job, size).overhead(&situation.rates.costs)),
        typical: is_typical(analysis, size, situation),
        verify_seconds: None,
        chunk_seconds: in_chunks.filter(|_| method.swaps()).unwrap_or(0.0),
    }
}

/// Whether the estimate is realistic, not an upper bound, so that the measured time may correct later estimates.
fn is_typical(analysis: &Analysis, size: Size, situation: &Situation<'_>) -> bool {
    let whole = analysis.judgement.certain && matches!(analysis.judgement.moves, Moves::Keys | Moves::Rows);
    let plain = |amount| analysis.job.is_typical(amount, situation.memory, &situation.rates);
    whole && analysis.job.files <= 1 && !size.guessed && size.amount.is_some_and(plain)
}

/// The seconds that one node needs for the job; `None` when that depends on an unknown size.
pub(super) fn node_seconds(job: &Job, size: Size, situation: &Situation<'_>) -> Option<f64> {
    // Removing files of unknown size has an unknown cost. Offline, no size is known, so they count as small instead.
    if job.gone > 0.0 && size.amount.is_none() && situation.rolling != Rolling::Offline {
        return None;
    }
    job_on(job, size).seconds(size.amount, situation.memory, &situation.rates)
}

/// The job with its number of tables filled in. That number costs time only where the tables are removed.
pub(super) fn job_on(job: &Job, size: Size) -> Job {
    let removed = if job.gone > 0.0 { u32::try_from(size.tables).unwrap_or(u32::MAX) } else { 0 };
    Job { tables: removed, ..*job }
}

/// A split is proposed only if its parts together cost less than this fraction of the whole statement.
const MAX_SPLIT_COST_FRACTION: f64 = 0.8;

/// The statement split into cheaper ones, with their estimates; `None` where that gains nothing on a table of this size.
pub(super) fn split(analysis: &Analysis, size: Size, situation: &Situation<'_>) -> Option<Split> {
    if analysis.methods.split.is_empty() || !analysis.fits() {
        return None;
    }
    let statements: Vec<SplitStatement> = analysis
        .methods
        .split
        .iter()
        .map(|(part, job)| SplitStatement {
            sql: part.sql.clone(),
            algorithm: part.judgement.algorithm,
            lock: part.judgement.lock,
            stall_seconds: node_seconds(job, size, situation),
        })
        .collect();
    let stall_seconds = statements.iter().map(|part| part.stall_seconds).sum::<Option<f64>>();
    let whole_stall_seconds = node_seconds(&analysis.job, size, situation);
    // If the size is unknown, comparing the algorithms is enough.
    let gains =
        stall_seconds.zip(whole_stall_seconds).is_none_or(|(parts, whole)| parts < MAX_SPLIT_COST_FRACTION * whole);
    gains.then_some(Split { statements, stall_seconds, whole_stall_seconds })
}

pub(super) fn proposal(split: &Split) -> Reason {
    let price = match (split.stall_seconds, split.whole_stall_seconds) {
        (Some(parts), Some(whole)) => {
            format!("in TOI writes wait about {} in all, instead of {}", seconds(parts), seconds(whole))
        }
        _ => "how long they take is not known, because the size of the table is not".to_owned(),
    };
    let each: Vec<String> = split
        .statements
        .iter()
        .map(|part| {
            let algorithm = part.algorithm.map_or("-", |algorithm| algorithm.keyword());
            format!("{}; -- {algorithm}", part.sql.trim_end())
        })
        .collect();
    let text = format!(
        "Run it as {} statements, which end in the same table and are cheaper one by one; {price}: {}",
        split.statements.len(),
        each.join(" ")
    );
    Reason::new(ReasonCode::Split, text)
}
