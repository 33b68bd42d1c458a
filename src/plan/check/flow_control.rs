//! Checks that the cluster is not already overloaded: queues are short and flow control is quiet.

use super::{ALL_STAGES, Check, CheckInput, Inspect, Notes};
use crate::plan::facts::{NodeFacts, NodeObservation};

pub(super) const CHECK: Check = Check {
    name: "flow-control",
    holds: "Queues are short and flow control is quiet.",
    stages: ALL_STAGES,
    inspect: Inspect::Plan(inspect),
};

fn inspect(input: &CheckInput<'_>, notes: &mut Notes<'_>) {
    for (name, facts) in input.seen() {
        if is_paused(facts) {
            notes.fail(
                name,
                format!(
                    "Flow control paused the cluster for {:.0} % of {:.2} s, as seen on node {name}.",
                    facts.rates.flow_control_paused * 100.0,
                    facts.rates.seconds
                ),
                "Find the node that sends the pauses (`schema status`) and wait until it keeps up.",
            );
        }
        if is_behind(facts) {
            notes.fail(
                name,
                format!(
                    "{} write sets wait in the receive queue of node {name}, more than half of what it takes.",
                    facts.recv_queue
                ),
                "Wait until it has caught up.",
            );
        }
    }
}

/// The share of time in flow control above which a change makes things worse (the practice with other tools: stop above 0.2).
const MAX_PAUSED: f64 = 0.2;

fn is_paused(facts: &NodeFacts) -> bool {
    facts.rates.flow_control_paused > MAX_PAUSED
}

fn is_behind(facts: &NodeFacts) -> bool {
    facts.recv_queue > 0 && facts.recv_queue_room().is_some_and(|room| room < facts.recv_queue)
}

/// Whether the flow control check would fail on these facts. One pause of a few milliseconds can fail a short sample, so the
/// caller samples again for longer before it refuses.
pub(crate) fn is_strained(nodes: &[NodeObservation]) -> bool {
    nodes.iter().filter_map(|node| node.facts.as_ref().ok()).any(|facts| is_paused(facts) || is_behind(facts))
}
