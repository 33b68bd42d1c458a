//! Warns of asynchronous replicas: each gets an RSU statement only when the node that it reads from runs it.

use super::{Check, CheckInput, Inspect, Notes, STAGES_BEFORE_RUN};
use crate::reason_code::ReasonCode;

pub(super) const CHECK: Check = Check {
    name: "replicas",
    holds: "No replica reads the binary log of a node that is changed alone.",
    stages: STAGES_BEFORE_RUN,
    inspect: Inspect::Plan(inspect),
};

fn inspect(input: &CheckInput<'_>, notes: &mut Notes<'_>) {
    if !input.uses_rsu() {
        return;
    }
    for (name, facts) in input.seen() {
        match &facts.replicas {
            Ok(replicas) => {
                for replica in replicas {
                    notes.note(
                        ReasonCode::LogReaders,
                        Some(name),
                        format!(
                            "A replica ({}@{}) reads the binary log of node {name}: it gets the statement when that \
                             node changes, in a GTID domain of its own.",
                            replica.user, replica.host
                        ),
                        "Do not move it to another node during the roll.",
                    );
                }
            }
            Err(unseen) => notes.note(
                ReasonCode::LogReaders,
                Some(name),
                format!("Whether replicas read the binary log of node {name} could not be seen: {unseen}."),
                unseen.grant.clone().unwrap_or_default(),
            ),
        }
    }
}
