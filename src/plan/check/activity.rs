//! Warns of long transactions on the plan's tables: TOI aborts them with an error, and RSU waits for them.

use super::{Check, CheckInput, Inspect, Notes, STAGES_BEFORE_RUN};
use crate::reason_code::ReasonCode;

pub(super) const CHECK: Check = Check {
    name: "activity",
    holds: "No long transaction uses the tables concerned.",
    stages: STAGES_BEFORE_RUN,
    inspect: Inspect::Plan(inspect),
};

/// The age in seconds from which a transaction is reported.
const LONG_TRANSACTION_SECONDS: u64 = 10;

fn inspect(input: &CheckInput<'_>, notes: &mut Notes<'_>) {
    let hidden = input.seen().filter_map(|(name, facts)| Some((name, facts.activity.as_ref().err()?)));
    notes.report_unreadable("Session activity", hidden);
    for (name, facts) in input.seen() {
        for one in facts.activity.iter().flatten() {
            let age = one.transaction_seconds.unwrap_or(one.seconds);
            let active = one.transaction_seconds.is_some() || one.command != "Sleep";
            let uses = match (&one.tables, &one.statement) {
                (Some(tables), _) => tables.iter().any(|table| input.concerns(table)).then_some("a table concerned"),
                // Without `metadata_lock_info` only the statement's text is known, so warn if it names one of the tables.
                (None, Some(statement)) if input.is_named_in(statement) => Some("a table concerned"),
                // The tables that a transaction used before its current statement are not visible.
                (None, _) => one.transaction_seconds.map(|_| "tables that could not be seen"),
            };
            if let Some(what) = uses.filter(|_| age >= LONG_TRANSACTION_SECONDS && active) {
                let fate = match (input.uses_toi(), one.tables.is_some()) {
                    (true, true) => "TOI would end it with error 1213",
                    (true, false) => "TOI would end it with error 1213 if it holds one",
                    (false, _) => "a roll waits for it",
                };
                notes.note(
                    ReasonCode::LongTransaction,
                    Some(name),
                    format!(
                        "{}@{} (thread {}) has used {what} for {age} s on node {name}; {fate}.",
                        one.user, one.host, one.thread_id
                    ),
                    "Wait for its end, if it matters.",
                );
            }
        }
    }
}
