//! Checks that all nodes are members of the same cluster, and that no node is configured twice.

use super::{ALL_STAGES, Check, Inspect, Nodes, Notes};

pub(super) const CHECK: Check = Check {
    name: "identity",
    holds: "All nodes are members of one cluster.",
    stages: ALL_STAGES,
    inspect: Inspect::Nodes(inspect),
};

fn inspect(nodes: &Nodes<'_>, notes: &mut Notes<'_>) {
    let Some((first, reference)) = nodes.seen().next() else { return };
    for (name, facts) in nodes.seen() {
        if facts.cluster_uuid != reference.cluster_uuid {
            notes.fail(
                name,
                format!(
                    "Node {name} is in cluster {}, and node {first} in {}.",
                    facts.cluster_uuid, reference.cluster_uuid
                ),
                "Name only the nodes of one cluster in the configuration.",
            );
        } else if facts.local_uuid != facts.cluster_uuid {
            notes.fail(
                name,
                format!(
                    "The history of node {name} ({}) is not that of its cluster ({}).",
                    facts.local_uuid, facts.cluster_uuid
                ),
                "Wait until its state transfer is over.",
            );
        }
        let same_node =
            nodes.seen().find(|(other, other_facts)| *other < name && other_facts.member_uuid == facts.member_uuid);
        if let Some((same_node, _)) = same_node {
            notes.fail(
                name,
                format!("The addresses of {same_node} and {name} lead to the same node."),
                "Name each node once, by the address that leads to it.",
            );
        }
    }
}
