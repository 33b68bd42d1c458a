//! Checks the settings that act only on replicated statements. The rehearsal runs outside of replication, and misses them.
//! Also checks that replication into the cluster can be stopped around DDL.

use super::{Check, CheckInput, Finding, Inspect, Notes, STAGES_BEFORE_RUN, Verdict, has_privilege};
use crate::consent::{Question, Risk, Subject};
use crate::plan::analyze::wsrep_mode::{ROW_FORMAT_ONLY, is_never_in_row_format};
use crate::plan::{Level, Method, PlannedStatement};
use crate::reason_code::ReasonCode;

pub(super) const CHECK: Check = Check {
    name: "replication",
    holds: "The nodes replicate all that the plan sends.",
    stages: STAGES_BEFORE_RUN,
    inspect: Inspect::Plan(inspect),
};

fn inspect(input: &CheckInput<'_>, notes: &mut Notes<'_>) {
    inspect_sql_threads(input, notes);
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
        Method::ShadowTable => true,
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

pub(crate) const STOP_THREADS_YOURSELF: &str = "While its I/O thread runs, you can stop each SQL thread yourself for the time of \
    the change, by `STOP SLAVE SQL_THREAD`, or `STOP SLAVE 'NAME' SQL_THREAD` for a named connection.";

fn inspect_sql_threads(input: &CheckInput<'_>, notes: &mut Notes<'_>) {
    if !input.uses_toi() && !input.uses_rsu() {
        return;
    }
    for (name, facts) in input.seen().filter(|(_, facts)| facts.follows) {
        let saw = format!("Node {name} replicates from another server.");
        let mut lacking = vec!["REPLICATION SLAVE ADMIN", "SLAVE MONITOR"];
        lacking.retain(|privilege| !has_privilege(facts, privilege, &Level::Everything));
        if lacking.is_empty() {
            notes.note(
                ReasonCode::SqlThreadPaused,
                Some(name),
                format!("{saw} The run stops its SQL thread around DDL, and starts it again."),
                "",
            );
            continue;
        }
        let saw = format!(
            "{saw} DDL can end its SQL thread and make it skip a transaction, and the account may not stop that thread."
        );
        let advice = format!("GRANT {} ON *.* TO {}. {STOP_THREADS_YOURSELF}", lacking.join(", "), facts.account);
        let question = Question::new(Risk::ReplicationStops, &Subject::CLUSTER, saw).safer(advice);
        notes.findings.push(Finding::harm(CHECK.name, input.plan, question).on(name));
    }
}
