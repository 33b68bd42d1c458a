//! Checks that clients always have a node to write to. A node that refuses clients, or does not replicate its writes, is being
//! worked on by somebody else. `read_only` on standbys is normal.

use super::{ALL_STAGES, Check, CheckInput, Finding, Inspect, Notes, Verdict};
use crate::consent::{Question, Risk, Subject};

pub(super) const CHECK: Check = Check {
    name: "serving",
    holds: "Every node accepts clients and replicates their writes.",
    stages: ALL_STAGES,
    inspect: Inspect::Plan(inspect),
};

/// Each rule has a global variable, its allowed values, and the consequence of any other value.
const RULES: &[(&str, &[&str], &str)] = &[
    ("wsrep_on", &["ON", "1"], "what is written there stays there"),
    ("wsrep_reject_queries", &["NONE"], "it refuses clients"),
    ("innodb_read_only", &["OFF", "0"], "it refuses writes"),
];

fn inspect_read_only(input: &CheckInput<'_>, notes: &mut Notes<'_>) {
    if input.seen().next().is_some() && input.seen().all(|(_, facts)| facts.is_on("read_only")) {
        let saw = "read_only is ON on every node: none takes writes.";
        return notes.add(Verdict::Failed, None, saw, "Set it to OFF on the writer.");
    }
    for (name, facts) in input.seen() {
        if facts.global("read_only") == Some("NO_LOCK_NO_ADMIN") && input.uses_rsu() {
            let saw = format!("read_only is NO_LOCK_NO_ADMIN on node {name}, so no account can run DDL there.");
            notes.fail(name, saw, "Set it to NO_LOCK for this run.");
        }
    }
    let Some(writer) = input.plan.writer.as_ref().filter(|_| input.uses_rsu()) else { return };
    if let Some(standby) = &writer.read_only_standby {
        let saw = format!(
            "Writes go to node {standby} while {} changes, and read_only is ON there. If a balancer then takes it from the readers, transactions that read there fail.",
            writer.node
        );
        let question =
            Question::new(Risk::ReadOnlyLifted, &Subject::named(&[standby]), saw).safer("Set it to OFF there.");
        notes.findings.extend(Finding::unless_answered(CHECK.name, input.plan, question).map(|it| it.on(standby)));
    }
}

fn inspect(input: &CheckInput<'_>, notes: &mut Notes<'_>) {
    inspect_read_only(input, notes);
    for (name, facts) in input.seen() {
        for (global, wanted, means) in RULES {
            // A variable that this server does not have cannot stand in the way.
            let Some(value) = facts.global(global) else { continue };
            if !wanted.iter().any(|wanted| value.eq_ignore_ascii_case(wanted)) {
                notes.fail(
                    name,
                    format!("{global} is {value} on node {name}: {means}."),
                    format!("Set it back to {} when it is no longer needed.", wanted[0]),
                );
            }
        }
    }
}
