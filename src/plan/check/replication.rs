//! Checks the settings that act only on replicated statements. The rehearsal runs outside of replication, and misses them.

use super::{Check, CheckInput, Inspect, Notes, STAGES_BEFORE_RUN, Verdict};
use crate::plan::analyze::wsrep_mode::{ROW_FORMAT_ONLY, is_never_in_row_format};
use crate::plan::{Method, PlannedStatement};

pub(super) const CHECK: Check = Check {
    name: "replication",
    holds: "The nodes replicate all that the plan sends.",
    stages: STAGES_BEFORE_RUN,
    inspect: Inspect::Plan(inspect),
};

fn inspect(input: &CheckInput<'_>, notes: &mut Notes<'_>) {
    for (name, facts) in input.seen() {
        if facts.global("wsrep_on") == Some("OFF") {
            let saw = format!("The global wsrep_on is OFF on node {name}, so its writes reach no other node.");
            notes.fail(name, saw, "SET GLOBAL wsrep_on = ON there, and then run `schema verify --rows`.");
        }
        if let Some(format @ ("STATEMENT" | "MIXED")) = facts.global("wsrep_forced_binlog_format") {
            let saw = format!(
                "wsrep_forced_binlog_format is {format} on node {name}, so each node would compute its own rows."
            );
            notes.fail(name, saw, "SET GLOBAL wsrep_forced_binlog_format = NONE there.");
        }
    }
    // A copy ends with RENAME TABLE. A statement that stands for the user's, as for a kept drop, can be one too.
    let is_rejected = |statement: &&PlannedStatement| match statement.method() {
        Method::ShadowTable | Method::PtOsc => true,
        Method::Refuse => false,
        _ => is_never_in_row_format(statement.effect.kind) || statement.drops_node_by_node(),
    };
    if input.seen().any(|(_, facts)| facts.has_mode(ROW_FORMAT_ONLY))
        && let Some(statement) = input.plan.statements.iter().find(is_rejected)
    {
        notes.add(
            Verdict::Failed,
            None,
            format!("Statement {} needs RENAME TABLE, which {ROW_FORMAT_ONLY} in wsrep_mode forbids.", statement.index),
            "Take that flag out of wsrep_mode on all nodes. SET GLOBAL does that without a restart.",
        );
    }
}
