//! No session holds a lock for which TOI waits without limit: FLUSH TABLES WITH READ LOCK, LOCK TABLES, a backup. One such
//! holder on one node can stop the writes of the whole cluster (measured on 10.11.19).
//!
//! Only the plugin `metadata_lock_info` names every holder. Without it most of them show by other signs; what would not
//! show is said.

use super::{ALL_STAGES, Check, CheckInput, Inspect, Notes, Verdict};
use crate::plan::facts::{Activity, NodeFacts};
use crate::reason_code::ReasonCode;

pub(super) const CHECK: Check = Check {
    name: "blockers",
    holds: "No session has a global lock or a lock on the tables concerned.",
    stages: ALL_STAGES,
    inspect: Inspect::Plan(inspect),
};

fn inspect(input: &CheckInput<'_>, notes: &mut Notes<'_>) {
    // In a roll only the node that changes waits for its own lock holders.
    let waits = |name: &str| input.leaving.is_none_or(|leaving| leaving == name);
    let asked = || input.seen().filter(|(name, _)| waits(name));
    let hidden = asked().filter_map(|(name, facts)| Some((name, facts.blockers.as_ref().err()?)));
    notes.report_unreadable("Whether a backup or a global lock is in force", hidden);
    for (name, facts) in asked() {
        for blocker in facts.blockers.iter().flatten() {
            if blocker.table.as_ref().is_some_and(|table| !input.concerns(table)) {
                continue;
            }
            let thread = blocker.thread_id.map_or_else(String::new, |thread| format!(", thread {thread}"));
            notes.fail(
                name,
                format!(
                    "On node {name} {} holds {}{thread}; the statement would wait for it.",
                    blocker.who, blocker.what
                ),
                "Wait until it is over, or end that session.",
            );
        }
        if facts.lock_holders.is_err() {
            report_hidden_lock_signs(input, name, facts, notes);
            // With BF_ABORT_MARIABACKUP a backup does not desync the node, which is its only sign without `metadata_lock_info`.
            if facts.has_mode("BF_ABORT_MARIABACKUP") {
                notes.unseen(
                    name,
                    format!(
                        "A backup on node {name} would not show, because wsrep_mode has BF_ABORT_MARIABACKUP. DDL would \
                         wait for it, and with it all writes."
                    ),
                    "INSTALL SONAME 'metadata_lock_info' on each node shows backups.",
                );
            }
        }
    }
    report_unseen_holders(asked(), notes);
}

/// Looks for indirect signs of a lock whose holder is not visible: sessions that wait for it, and tables that are always in use.
fn report_hidden_lock_signs(input: &CheckInput<'_>, name: &str, facts: &NodeFacts, notes: &mut Notes<'_>) {
    let names_one = |one: &&Activity| one.statement.as_ref().is_some_and(|statement| input.is_named_in(statement));
    for one in facts.activity.iter().flatten().filter(names_one) {
        let Some(state) = &one.waits_for else { continue };
        notes.fail(
            name,
            format!(
                "On node {name} a statement of {}@{} (thread {}) on a table concerned waits for a lock that somebody holds ({state}).",
                one.user, one.host, one.thread_id
            ),
            "Wait until it is over, or find the session: INSTALL SONAME 'metadata_lock_info' shows it.",
        );
    }
    for table in facts.in_use.iter().filter(|table| input.concerns(table)) {
        notes.note(ReasonCode::TableInUse, Some(name),
            format!("{table} is in constant use on node {name}. That is normal under load, but a LOCK TABLES would look the same."),
            "This is checked again before a statement is sent to all nodes.",
        );
    }
}

/// Reports the nodes on which some lock holders are not visible. This does not block the run.
fn report_unseen_holders<'a>(asked: impl Iterator<Item = (&'a str, &'a NodeFacts)>, notes: &mut Notes<'_>) {
    let half = |(name, facts): (&'a str, &'a NodeFacts)| {
        facts.blockers.as_ref().ok()?;
        Some((name, facts.lock_holders.as_ref().err()?))
    };
    let (nodes, why): (Vec<&str>, Vec<_>) = asked.filter_map(half).unzip();
    let Some(why) = why.first() else { return };
    notes.add(
        Verdict::Limited,
        None,
        format!(
            "Some lock holders are not visible on {}: {}. Global locks, backups, sessions that wait for a lock, and \
             tables in use by idle sessions were checked. BACKUP LOCK, and LOCK TABLES READ beside many readers, are \
             not visible.",
            nodes.join(", "),
            why.why
        ),
        why.grant.clone().unwrap_or_else(|| {
            "INSTALL SONAME 'metadata_lock_info' on each node shows them all. A run does not need it.".to_owned()
        }),
    );
}
