//! Checks that every configured node answers. An unreachable node cannot be shown to agree with the others.

use super::{ALL_STAGES, Check, Inspect, Nodes, Notes};

pub(super) const CHECK: Check =
    Check { name: "reachable", holds: "Every node answers.", stages: ALL_STAGES, inspect: Inspect::Nodes(inspect) };

fn inspect(nodes: &Nodes<'_>, notes: &mut Notes<'_>) {
    for node in nodes.iter() {
        if let Err(unseen) = &node.facts {
            let advice =
                format!("Bring node {} at {} back, or correct it in the configuration.", node.node, node.address);
            notes.unseen(
                &node.node,
                format!("Node {} at {} could not be asked: {unseen}.", node.node, node.address),
                advice,
            );
        }
    }
}
