//! Checks quorum for RSU: if the node that is out of rotation crashed, the others must still be a majority by weight.

use super::{ALL_STAGES, Check, CheckInput, Inspect, Notes};
use crate::plan::stays_primary;
use crate::reason_code::ReasonCode;

pub(crate) const QUORUM: &str = "quorum";

pub(super) const CHECK: Check = Check {
    name: QUORUM,
    holds: "The cluster keeps quorum with one node out of service.",
    stages: ALL_STAGES,
    inspect: Inspect::Plan(inspect),
};

fn inspect(input: &CheckInput<'_>, notes: &mut Notes<'_>) {
    if !input.uses_rsu() {
        return;
    }
    for (name, facts) in input.seen() {
        if input.leaving.is_some_and(|leaving| leaving != name) {
            continue;
        }
        let (Some(all), Some(own)) = (facts.cluster_weight, facts.weight) else {
            notes.unseen(
                name,
                format!("The weights of the cluster could not be read on node {name}."),
                "The provider is too old to report wsrep_cluster_weight and pc.weight.",
            );
            continue;
        };
        if !stays_primary(all, 0, own) {
            let saw = format!(
                "Without node {name} (weight {own} of {all}) the others have no majority: if it crashed, the cluster would \
                 stop."
            );
            let advice = "Add a node or an arbitrator (garbd), or lower pc.weight of that node.";
            // Only warn once the user has given up a node: the remaining nodes must still get to one schema.
            if input.plan.without.is_empty() {
                notes.fail(name, saw, advice);
            } else {
                notes.note(ReasonCode::NodeAway, Some(name), saw, advice);
            }
        }
    }
}
