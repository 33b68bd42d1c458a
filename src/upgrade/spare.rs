//! Whether the cluster can spare a node at this moment.
//!
//! Minutes can pass between the check that begins a node's turn and its stop, so the question is asked again right before each
//! command that takes a server or its host away.

use super::quorum_without;
use crate::plan::check::{Finding, faults, sentences};
use crate::plan::facts::{NodeObservation, NodeState, seen_node, seen_nodes};

/// Whether the server of `name` may be stopped now.
///
/// # Errors
/// What speaks against it.
pub(crate) fn may_stop(nodes: &[NodeObservation], name: &str) -> Result<(), String> {
    if seen_node(nodes, name).is_some() {
        require_none(&faults(nodes, None))?;
        return quorum_without(nodes, name);
    }
    if has_left(nodes, name) {
        return Ok(());
    }
    // A member that does not answer may be getting a state transfer. Its donor is free again once it stops.
    let is_donor = |other: &str| seen_node(nodes, other).is_some_and(|facts| facts.state == NodeState::Donor);
    let mut faults = faults(nodes, Some(name));
    faults.retain(|fault| !fault.node.as_deref().is_some_and(is_donor));
    require_none(&faults)
}

/// Whether the host of `name` may be rebooted now. Its server is stopped as a rule, and a cluster that lacks another node needs it
/// back sooner than a reboot allows.
///
/// # Errors
/// What speaks against it.
pub(crate) fn may_reboot(nodes: &[NodeObservation], name: &str) -> Result<(), String> {
    if has_left(nodes, name) { require_none(&faults(nodes, Some(name))) } else { may_stop(nodes, name) }
}

/// Whether the cluster goes on without `name`: that node does not answer, and every member of the primary component does.
pub(crate) fn has_left(nodes: &[NodeObservation], name: &str) -> bool {
    let answering = seen_nodes(nodes).count() as u64;
    answering > 0
        && seen_nodes(nodes)
            .all(|(other, facts)| other != name && facts.cluster_status == "Primary" && facts.data_nodes() <= answering)
}

fn require_none(faults: &[Finding]) -> Result<(), String> {
    if faults.is_empty() { Ok(()) } else { Err(sentences(faults)) }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::plan::facts::{Unseen, healthy};

    /// One letter for each node: `S`ynced, `D`onor, `J`oiner (a member that does not answer), or `-` for one that is down.
    pub(in crate::upgrade) fn cluster(states: &str) -> Vec<NodeObservation> {
        let members = states.chars().filter(|state| *state != '-').count() as u64;
        let node = |(at, state): (usize, char)| {
            let mut node = healthy(&format!("n{}", at + 1));
            let facts = node.facts.as_mut().unwrap();
            (facts.cluster_size, facts.cluster_weight) = (members, Some(members));
            match state {
                'S' => {}
                'D' => facts.state = NodeState::Donor,
                _ => node.facts = Err(Unseen { why: "no answer".into(), grant: None }),
            }
            node
        };
        states.chars().enumerate().map(node).collect()
    }

    #[test]
    fn a_node_is_spared_only_while_the_others_are_healthy() {
        for (states, stop, reboot) in [
            ("SSS", true, true),
            ("S-S", false, false),
            ("SJD", false, false),
            ("DJS", false, false),
            ("SDS", false, false),
            // A server that is down already takes nothing from the cluster, but its host's reboot keeps it away.
            ("-SS", true, true),
            ("--S", true, false),
            ("JDS", true, true),
            ("J-D", false, false),
            ("---", false, false),
        ] {
            let nodes = cluster(states);
            assert_eq!((may_stop(&nodes, "n1").is_ok(), may_reboot(&nodes, "n1").is_ok()), (stop, reboot), "{states}");
        }
    }

    #[test]
    fn weights_that_have_changed_since_the_check_are_counted() {
        let mut nodes = cluster("SSS");
        for (node, weight) in nodes.iter_mut().zip([1, 0, 0]) {
            let facts = node.facts.as_mut().unwrap();
            (facts.weight, facts.cluster_weight) = (Some(weight), Some(1));
        }
        assert!(may_stop(&nodes, "n1").unwrap_err().contains("all the weight"));
    }
}
