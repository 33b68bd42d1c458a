//! Checks that the configuration names every member. An unlisted node would keep the old schema in RSU, and never be compared.

use super::{ALL_STAGES, Check, Inspect, Nodes, Notes};

pub(super) const CHECK: Check = Check {
    name: "membership",
    holds: "The configuration names every member of the cluster.",
    stages: ALL_STAGES,
    inspect: Inspect::Nodes(inspect),
};

fn inspect(nodes: &Nodes<'_>, notes: &mut Notes<'_>) {
    let configured = nodes.all.len() as u64;
    let least = configured - u64::from(nodes.apart.is_some());
    let Some((first, reference)) = nodes.seen().next() else { return };
    for (name, facts) in nodes.seen() {
        if facts.conf_id != reference.conf_id {
            notes.fail(
                name,
                format!(
                    "Node {name} sees membership {} of the cluster, and node {first} sees {}.",
                    facts.conf_id, reference.conf_id
                ),
                "The membership is changing right now; wait until it is stable and try again.",
            );
            continue;
        }
        let members = facts.data_nodes();
        if members > configured {
            notes.fail(
                name,
                format!(
                    "The cluster has {members} nodes ({}), and the configuration names {configured}.",
                    facts.members.iter().filter(|address| !address.is_empty()).cloned().collect::<Vec<_>>().join(", ")
                ),
                "Name every node; one that is left out would keep its old schema.",
            );
            return;
        }
        if members < least {
            notes.fail(
                name,
                format!("The configuration names {configured} nodes, and node {name} is in a cluster of {members}."),
                "Bring the missing node back.",
            );
            return;
        }
    }
}
