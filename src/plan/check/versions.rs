//! Checks that all nodes run the same server, provider and protocol. A mixed cluster is in the middle of an upgrade.
//! Also names the bugs of this version that the plan can meet under the nodes' settings.

use super::{ALL_STAGES, Check, CheckInput, Finding, Inspect, Notes, Stage, has_privilege};
use crate::consent::{Question, Risk, Subject};
use crate::plan::facts::NodeFacts;
use crate::plan::{Level, Method};
use crate::quirk::Quirk;
use crate::reason_code::ReasonCode;

pub(super) const CHECK: Check = Check {
    name: "versions",
    holds: "All nodes run the same versions.",
    stages: ALL_STAGES,
    inspect: Inspect::Plan(inspect),
};

fn inspect(input: &CheckInput<'_>, notes: &mut Notes<'_>) {
    let Some((first, reference)) = input.seen().next() else { return };
    for (name, facts) in input.seen() {
        let pairs = [
            ("server", facts.version_text.clone(), reference.version_text.clone()),
            ("provider", facts.provider_version.clone(), reference.provider_version.clone()),
            ("wsrep protocol", facts.protocol_version.to_string(), reference.protocol_version.to_string()),
        ];
        for (what, here, there) in pairs {
            if here != there {
                notes.fail(
                    name,
                    format!("The {what} of node {name} is {here}, and that of node {first} is {there}."),
                    "Finish the upgrade first (`schema upgrade status`). Schemas are not changed while versions are \
                     mixed.",
                );
            }
        }
    }
    if notes.stage != Stage::BeforeNode {
        warn_of_purge(input, reference, notes);
        ask_about_audit(input, notes);
    }
}

fn warn_of_purge(input: &CheckInput<'_>, reference: &NodeFacts, notes: &mut Notes<'_>) {
    if input.plan.pauses_purge && input.uses_toi() {
        let saw = format!(
            "MariaDB {} has MDEV-41450, and a table has an indexed virtual column. So DDL in TOI can stop a node's \
             purge, and fill its memory.",
            reference.version
        );
        // The journal's database is not known here, so a grant on any database counts. A pause that fails is reported by the run.
        let may_lock = has_privilege(reference, "LOCK TABLES", &Level::Everything)
            || reference
                .grants
                .iter()
                .any(|grant| grant.privileges.iter().any(|it| it == "LOCK TABLES" || it == "ALL PRIVILEGES"));
        if may_lock && has_privilege(reference, "RELOAD", &Level::Everything) {
            notes.note(
                ReasonCode::PurgePaused,
                None,
                saw,
                "The run prevents that by pausing purge during its statements.",
            );
            return;
        }
        let advice = "The run can prevent that only with RELOAD, and LOCK TABLES on the journal's database.";
        let finding = Finding::harm(
            CHECK.name,
            input.plan,
            Question::new(Risk::PurgeStops, &Subject::CLUSTER, saw).safer(advice),
        );
        // The run may use another account than the plan.
        notes.findings.push(if notes.stage == Stage::Plan { finding.waived() } else { finding });
    }
}

/// DDL on a shadow table has its mirror parsed again. An abort at that moment leaves the session without a statement,
/// and the audit plugin crashes when it asks for its kind (docs/reference/hangs-details.md).
fn ask_about_audit(input: &CheckInput<'_>, notes: &mut Notes<'_>) {
    let can_crash = |facts: &NodeFacts| Quirk::ReparsesTriggers.is_in(facts.version) && audits_queries(facts);
    let nodes = Vec::from_iter(input.seen().filter(|(_, facts)| can_crash(facts)).map(|(name, _)| name)).join(", ");
    if nodes.is_empty() || input.plan.statements.iter().all(|statement| statement.method() != Method::ShadowTable) {
        return;
    }
    let saw = format!(
        "server_audit_events includes queries on {nodes}. On this version, the audit plugin can then crash a node \
         during the cut-over of a shadow table."
    );
    let advice = "SET GLOBAL server_audit_events = 'CONNECT' there until the run has ended.";
    notes.harm(input.plan, Risk::AuditCrash, saw, advice);
}

/// An empty list of events stands for all.
fn audits_queries(facts: &NodeFacts) -> bool {
    let events = facts.global("server_audit_events").unwrap_or_default();
    facts.is_on("server_audit_logging") && (events.is_empty() || events.contains("QUERY"))
}
