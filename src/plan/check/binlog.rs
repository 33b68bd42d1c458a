//! Checks that a statement in RSU gets the same GTID in every node's binary log. Backups and replicas depend on that.

use super::privileges::has_privilege;
use super::{Check, CheckInput, Finding, Inspect, Notes, STAGES_BEFORE_RUN, Stage, Verdict};
use crate::consent::{Question, Risk, Subject};
use crate::plan::Level;
use crate::plan::facts::{NodeFacts, format_node_groups, nodes_by};
use crate::reason_code::ReasonCode;

pub(super) const CHECK: Check = Check {
    name: "binlog",
    holds: "Every binary log gets each statement once, under one GTID.",
    stages: STAGES_BEFORE_RUN,
    inspect: Inspect::Plan(inspect),
};

/// Why a node could not log an RSU statement: the verdict, the cause and the remedy.
fn obstacle(facts: &NodeFacts) -> Option<(Verdict, String, String)> {
    let account = &facts.account;
    if facts.has_mode("DISALLOW_LOCAL_GTID") {
        let remedy = "Take it out of wsrep_mode for this run, whose GTIDs are the same on all nodes";
        return Some((Verdict::Failed, "wsrep_mode has DISALLOW_LOCAL_GTID".to_owned(), remedy.to_owned()));
    }
    (!has_privilege(facts, "BINLOG REPLAY", &Level::Everything)).then(|| {
        (Verdict::Unseen, format!("{account} lacks BINLOG REPLAY"), format!("GRANT BINLOG REPLAY ON *.* TO {account}"))
    })
}

fn inspect(input: &CheckInput<'_>, notes: &mut Notes<'_>) {
    let logging = || input.seen().filter(|(_, facts)| input.uses_rsu() && facts.is_on("log_bin"));
    if let Some((verdict, why, remedy)) = logging().find_map(|(_, facts)| obstacle(facts)) {
        let saw =
            format!("{why}, so rolled statements would be in no binary log. Replicas and restores would miss them.");
        let advice = format!("{remedy}; or take a new backup afterwards, and run them on replicas by hand.");
        let finding = Finding::harm(
            CHECK.name,
            input.plan,
            Question::new(Risk::NotInBinlog, &Subject::CLUSTER, saw).safer(advice),
        );
        notes.findings.push(match verdict {
            // A missing privilege only warns while planning, because the run may use another account.
            Verdict::Unseen if notes.stage == Stage::Plan => finding.waived(),
            _ if finding.is_question => Finding { verdict, ..finding },
            _ => finding,
        });
    }
    let ids = nodes_by(input.nodes, |facts| facts.server_id.to_string());
    if ids.len() > 1 && logging().any(|(_, facts)| facts.is_on("wsrep_gtid_mode")) {
        notes.note(
            ReasonCode::ServerIdsDiffer,
            None,
            format!(
                "server_id differs under wsrep_gtid_mode: {}. The GTIDs of rolled statements will differ in it too.",
                format_node_groups(&ids)
            ),
            "Give all nodes one server_id. Until then a replica may not find its position on another node.",
        );
    }
}
