//! Checks that every node is Synced, including the one that is about to be drained.

use super::{ALL_STAGES, Check, Inspect, Nodes, Notes};

pub(super) const CHECK: Check =
    Check { name: "synced", holds: "Every node is Synced.", stages: ALL_STAGES, inspect: Inspect::Nodes(inspect) };

fn inspect(nodes: &Nodes<'_>, notes: &mut Notes<'_>) {
    use crate::plan::facts::NodeState;
    for (name, facts) in nodes.seen() {
        if facts.state != NodeState::Synced {
            notes.fail(
                name,
                format!("Node {name} is {}, not Synced.", facts.state_comment),
                "Wait until it is Synced; `schema status` shows it.",
            );
        }
    }
}
