//! The sentences of the page.

use jiff::civil::DateTime;
use serde::Deserialize;

use super::Story;
use crate::plan::{Method, Plan};
use crate::report::run::{COPY_PROVEN, comparison_summary, headline, next_step};
use crate::report::style::count;
use crate::report::track::{Note, Stage, stage_of};
use crate::run::{Outcome, Record, Rotation, RunKind, RunState, RunSummary, WayOn};
use crate::text::seconds;
use crate::upgrade::Entry;

/// How the run ended, for a person.
pub(super) struct Headline {
    /// `good`, `warn`, `bad` or nothing.
    pub(super) class: &'static str,
    /// Two or three words.
    pub(super) pill: &'static str,
    pub(super) sentence: String,
    /// What went wrong, in the words of the run.
    pub(super) why: String,
    /// The next command, and what it does.
    pub(super) next: Option<(&'static str, &'static str)>,
}

/// Reads the ending off the story.
pub(super) fn verdict(story: &Story, summary: &RunSummary, plan: Option<&Plan>) -> Headline {
    let outcome = summary.outcome;
    let going_on =
        if story.kind == RunKind::BalancerCheck { "put the node back into service" } else { "go on where it stopped" };
    let again = (story.kind == RunKind::Migrate).then_some(("schema migrate -- COMMAND", "go on where it was cut off"));
    let stays = story.results.iter().any(|result| result.state.has_left_change());
    let (class, pill, next) = match story.state {
        RunState::Done => ("good", "Done", None),
        RunState::RolledBack if stays => ("warn", "Partly applied", None),
        RunState::RolledBack => ("good", "Rolled back", None),
        RunState::Running => ("", "In progress", Some(("schema status --follow", "see it live"))),
        RunState::Stopped => ("warn", "Stopped half-way", Some((story.kind.resume_command(), going_on))),
        RunState::CutOff => ("warn", "Cut off", again),
        RunState::Undone => ("bad", "Failed, and undone", None),
        RunState::Failed => ("bad", "Failed", None),
        RunState::Refused => ("bad", "Refused", None),
        RunState::Unobservable => ("bad", "Not begun", None),
        RunState::Forgotten => ("", "Closed by hand", None),
        _ => ("bad", "A person must look", outcome.and_then(|outcome| next_step(outcome, WayOn::Resume))),
    };
    let sentence = match (story.kind, story.state, outcome) {
        (_, RunState::Running, _) => "",
        (RunKind::Upgrade, RunState::Done, _) => "Every node runs the new version and is in service.",
        (RunKind::BalancerCheck, RunState::Done, _) => {
            "A node was drained and is back in rotation. No schema was changed."
        }
        (RunKind::Apply, _, Some(outcome)) => headline(outcome, stays, summary.lacks_node),
        _ => "",
    };
    // Earlier versions did not record which rows were compared.
    let rows = summary.rows_compared.as_ref();
    let mut sentence = match rows.filter(|_| outcome == Some(Outcome::Done) && !sentence.is_empty()) {
        Some(rows) => format!("{sentence} {}", comparison_summary(rows)),
        None => sentence.to_owned(),
    };
    let mut copies = plan.iter().flat_map(|plan| &plan.statements).flat_map(|statement| statement.shadow_tables());
    if story.state == RunState::Done && copies.any(|table| !table.is_swap_back()) {
        sentence = format!("{sentence} {COPY_PROVEN}");
    }
    let why = summary.why();
    let why = if class.is_empty() && why.is_empty() && story.state == RunState::Running {
        "It has not ended yet. This page shows what was recorded so far.".to_owned()
    } else {
        why.to_owned()
    };
    Headline { class, pill, sentence, why, next }
}

/// What the run did, as a headline.
pub(super) fn title(story: &Story, plan: Option<&Plan>) -> String {
    let Some(plan) = plan else {
        let mut chars = story.title.chars();
        return chars.next().map_or(String::new(), |first| first.to_uppercase().chain(chars).collect());
    };
    let sent: Vec<_> = plan.statements.iter().filter(|statement| statement.touches_cluster()).collect();
    let mut objects: Vec<String> = sent.iter().flat_map(|statement| statement.effect.objects()).collect();
    objects.sort_unstable();
    objects.dedup();
    match (&sent[..], crate::text::first_few(&objects)) {
        ([only], objects) => {
            let kind = only.effect.kind.name().replace('_', " ").to_uppercase();
            format!("{kind} {objects}, {}", method(only.method()))
        }
        (_, objects) if objects.is_empty() => count(sent.len(), "change"),
        (_, objects) => format!("{} on {objects}", count(sent.len(), "change")),
    }
}

/// How a statement reached the nodes.
pub(super) fn method(method: Method) -> &'static str {
    match method {
        Method::Rsu => "node by node",
        Method::Toi => "everywhere at once",
        Method::ShadowTable => "by a shadow table",
        Method::Retired(_) => "by a copy",
        Method::Rows => "rows",
        Method::Refuse => "refused",
    }
}

/// A time since 1970 as the format says.
pub(super) fn clock(at: f64, format: &str) -> String {
    jiff::Timestamp::from_millisecond((at * 1e3) as i64).map_or(String::new(), |at| at.strftime(format).to_string())
}

/// A time of the journal, to the second.
pub(super) fn date_and_time(text: &str) -> String {
    text.parse::<DateTime>().map_or_else(|_| text.to_owned(), |time| time.strftime("%Y-%m-%d %H:%M:%S").to_string())
}

/// The time of day alone.
pub(super) fn time_of(text: &str) -> String {
    text.parse::<DateTime>().map_or_else(|_| text.to_owned(), |time| time.strftime("%H:%M:%S").to_string())
}

/// The time since the beginning, short.
pub(super) fn format_elapsed(time: f64) -> String {
    if time < 120.0 {
        format!("{time:.1} s")
    } else if time < 7_200.0 {
        format!("{:.0}:{:02.0}", (time / 60.0).floor(), (time % 60.0).floor())
    } else {
        seconds(time)
    }
}

/// What the steps in the journal say about the nodes, for a run that kept no record: each with its time and its body.
pub(crate) fn notes_of_steps(steps: &[(f64, String, serde_json::Value)], nodes: &[String]) -> Vec<Note> {
    let mut notes: Vec<Note> = Vec::new();
    let mut at_last = vec![Stage::Serving; nodes.len()];
    for (at, step, body) in steps {
        let now: Vec<Stage> = if let Ok(state) = Record::in_entry(body) {
            (0..nodes.len()).map(|node| stage_in(&state, node, step)).collect()
        } else if let Some(Entry::Intent { node, step }) =
            body["record"].as_array().and_then(|record| Deserialize::deserialize(record.last()?).ok())
        {
            let of =
                |(name, last): (&String, &Stage)| if *name == node { stage_of(step).unwrap_or(*last) } else { *last };
            nodes.iter().zip(&at_last).map(of).collect()
        } else {
            continue;
        };
        for ((node, last), now) in nodes.iter().zip(&mut at_last).zip(now) {
            if *last != now {
                notes.push(Note { at: *at, node: Some(node.clone()), stage: Some(now), ..Note::default() });
                *last = now;
            }
        }
        notes.push(Note { at: *at, text: step.replace('_', " "), ..Note::default() });
    }
    notes
}

/// What a node is at when a step is about to be done.
fn stage_in(state: &Record, node: usize, step: &str) -> Stage {
    let Some(seen) = state.nodes.get(node) else { return Stage::Serving };
    let is_running = state.in_flight.as_ref().is_some_and(|sent| sent.node == node);
    match seen.place {
        _ if step == "end" && seen.in_service() => Stage::Serving,
        Rotation::Serving => Stage::Serving,
        _ if is_running => Stage::Changing,
        Rotation::Leaving if step == "drain" => Stage::Draining,
        _ if seen.done > 0 => Stage::CatchingUp,
        _ => Stage::Draining,
    }
}
