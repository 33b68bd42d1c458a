//! Replicas that read a node's binary log get a rolled statement when their node has its turn, or not at all.

use super::{AHEAD, Check, CheckInput, Look, Notes};

pub(super) const CHECK: Check = Check {
    name: "replicas",
    holds: "No replica reads the binary log of a node that is changed alone.",
    stages: AHEAD,
    look: Look::Plan(look),
};

fn look(input: &CheckInput<'_>, notes: &mut Notes<'_>) {
    if input.copies().next().is_some() {
        copied(input, notes);
    }
    if !input.rolls() {
        return;
    }
    for (name, facts) in input.seen() {
        match &facts.replicas {
            Ok(replicas) => {
                for replica in replicas {
                    notes.warn(
                        name,
                        format!(
                            "A replica ({}@{}) reads the binary log of node {name}: it gets the statement when that \
                             node changes, with a GTID that only this node has.",
                            replica.user, replica.host
                        ),
                        "Do not switch the replica to another node before the roll is over.",
                    );
                }
            }
            Err(unseen) => notes.warn(
                name,
                format!("Whether replicas read the binary log of node {name} could not be seen: {unseen}."),
                unseen.grant.clone().unwrap_or_default(),
            ),
        }
    }
}

/// A copy writes every row once more, and the tool waits for the cluster only.
fn copied(input: &CheckInput<'_>, notes: &mut Notes<'_>) {
    for (name, facts) in input.seen() {
        for replica in facts.replicas.iter().flatten() {
            notes.warn(
                name,
                format!(
                    "A replica ({}@{}) reads the binary log of node {name}: the copy is replicated to it as well, and \
                     it may lag.",
                    replica.user, replica.host
                ),
                "Watch its lag; the copying tool does not wait for it.",
            );
        }
    }
}
