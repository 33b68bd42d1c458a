//! A rolled statement gets one GTID in the binary logs of all nodes. Backups and replicas rest on that.

use super::privileges::may;
use super::{AHEAD, Check, CheckInput, Look, Notes, Stage, Verdict};
use crate::plan::Level;
use crate::plan::facts::{nodes_by, on_nodes};

pub(super) const CHECK: Check = Check {
    name: "binlog",
    holds: "Every binary log gets each statement once, under one GTID.",
    stages: AHEAD,
    look: Look::Plan(look),
};

/// Accepting this code lets a roll keep its statements out of the binary logs, where the account may not choose their GTIDs.
pub(crate) const NOT_IN_BINLOG: &str = "not-in-binlog";

fn look(input: &CheckInput<'_>, notes: &mut Notes<'_>) {
    let logging = || input.seen().filter(|(_, facts)| input.rolls() && facts.is_on("log_bin"));
    if let Some((_, facts)) = logging().find(|(_, facts)| !may(facts, "BINLOG REPLAY", &Level::Everything)) {
        let account = &facts.account;
        let may_go_on = input.plan.accepts(NOT_IN_BINLOG) || notes.stage == Stage::Plan;
        notes.add(
            if may_go_on { Verdict::Warned } else { Verdict::Unseen },
            None,
            format!(
                "{account} lacks BINLOG REPLAY, so rolled statements would be in no binary log. Replicas and restores \
                 would miss them."
            ),
            format!(
                "GRANT BINLOG REPLAY ON *.* TO {account}; or add --accept {NOT_IN_BINLOG}, then take a new backup and \
                 run them on replicas by hand."
            ),
        );
    }
    let ids = nodes_by(input.nodes, |facts| facts.server_id.to_string());
    if ids.len() > 1 && logging().any(|(_, facts)| facts.is_on("wsrep_gtid_mode")) {
        notes.add(
            Verdict::Warned,
            None,
            format!(
                "server_id differs under wsrep_gtid_mode: {}. The GTIDs of rolled statements will differ in it too.",
                on_nodes(&ids)
            ),
            "Give all nodes one server_id. Until then a replica may not find its position on another node.",
        );
    }
}
