//! What the cluster's votes say of a node that is taken away: does the rest stay primary, and would it bear a crash?
//!
//! Quorum is counted in weights (`pc.weight`), as Galera does: twice the weight of the remaining nodes, plus that of nodes that
//! left cleanly, must exceed the total. The weights are read again before each node.

use super::check_names::Check;
use crate::plan::facts::{NodeFacts, NodeObservation, seen_nodes};
use crate::plan::stays_primary;

/// The weights of the members.
struct Votes {
    /// The total weight of all members.
    all: u64,
    /// The weight of each node that answers.
    nodes: Vec<(String, u64)>,
}

impl Votes {
    /// Reads the nodes' weights; the error names what could not be read.
    fn read(nodes: &[NodeObservation]) -> Result<Self, String> {
        let weight = |(name, facts): (&str, &NodeFacts)| match facts.weight {
            Some(weight) => Ok((name.to_owned(), weight)),
            None => Err(format!("The weight of {name} (pc.weight) could not be read.")),
        };
        let reported = seen_nodes(nodes).filter_map(|(_, facts)| facts.cluster_weight).min();
        let nodes = seen_nodes(nodes).map(weight).collect::<Result<Vec<_>, _>>()?;
        // A provider that does not report the sum may have arbitrators; that they weigh nothing is the worst case.
        let all = reported.unwrap_or_else(|| nodes.iter().map(|(_, weight)| weight).sum());
        Ok(Self { all, nodes })
    }

    fn weight_of(&self, name: &str) -> Option<u64> {
        self.nodes.iter().find(|(node, _)| node == name).map(|(_, weight)| *weight)
    }

    /// Whether the rest is primary once this node was stopped.
    fn quorum_without(&self, name: &str) -> bool {
        self.weight_of(name).is_none_or(|own| stays_primary(self.all, own, 0))
    }

    /// A member whose crash stops the cluster while `away` is stopped, with its weight.
    fn single_point(&self, away: Option<&str>) -> Option<(&str, u64)> {
        let all = self.all.saturating_sub(away.and_then(|away| self.weight_of(away)).unwrap_or(0));
        let known: u64 = self.nodes.iter().map(|(_, weight)| weight).sum();
        let arbitrators = ("the arbitrator (garbd)", self.all.saturating_sub(known));
        let nodes = self.nodes.iter().map(|(name, weight)| (name.as_str(), *weight));
        nodes
            .chain([arbitrators])
            .filter(|(name, weight)| Some(*name) != away && *weight > 0)
            .find(|(_, weight)| !stays_primary(all, 0, *weight))
    }
}

/// Whether the others stay primary when this node is stopped.
///
/// # Errors
/// Says why not, or which weight could not be read.
pub(crate) fn quorum_without(nodes: &[NodeObservation], name: &str) -> Result<(), String> {
    let votes = Votes::read(nodes)?;
    if votes.quorum_without(name) { Ok(()) } else { Err(all_weight_message(name)) }
}

fn all_weight_message(name: &str) -> String {
    format!(
        "{name} carries all the weight of the cluster (pc.weight): as soon as it stops, the others are no longer primary and \
         take no statement. Give another node a weight first: SET GLOBAL wsrep_provider_options='pc.weight=1'."
    )
}

/// The check of the plan: the nodes in `pending` are stopped one after the other.
pub(super) fn check(nodes: &[NodeObservation], pending: &[String], away: &[String]) -> Check {
    let code = "quorum";
    let Some(size) = seen_nodes(nodes).map(|(_, facts)| facts.cluster_size).next() else {
        return Check::unseen(code, "The cluster's members could not be counted.");
    };
    let votes = match Votes::read(nodes) {
        Ok(votes) => votes,
        Err(why) => return Check::unseen(code, why),
    };
    if let Some(name) = pending.iter().find(|name| !votes.quorum_without(name)) {
        if away.is_empty() {
            return Check::fail(code, all_weight_message(name));
        }
        let back = away.join(", ");
        return Check::warn(
            code,
            format!(
                "Without {back} {name} carries all the weight of the cluster. Its turn comes when {back} is back, and \
                 this is checked again then."
            ),
        );
    }
    if size < 3 {
        return Check::warn(
            code,
            "With one of two members away, the loss of the other stops the cluster. Add an arbitrator (garbd) first.",
        );
    }
    if let Some((name, weight)) = votes.single_point(None) {
        return Check::warn(
            code,
            format!(
                "A crash of {name} (weight {weight} of {}) stops the cluster, whether or not another node is away: the rest is no majority. Spread the weights (pc.weight) more evenly.",
                votes.all
            ),
        );
    }
    // A clean stop takes the node's weight out of the count; a further loss then needs more than half of the rest.
    let left = size - 1;
    if left == 2 {
        return Check::pass(
            code,
            "The cluster keeps its quorum with one node away. With two members left, losing one more to a crash stops it until the node is back.",
        );
    }
    if let Some((node, (name, weight))) = pending.iter().find_map(|node| Some((node, votes.single_point(Some(node))?)))
    {
        return Check::warn(
            code,
            format!(
                "The cluster keeps its quorum with one node away, but while {node} is away a crash of {name} (weight {weight}) stops it."
            ),
        );
    }
    Check::pass(code, format!("The cluster keeps its quorum with one node away and one of the {left} others lost."))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::check::Verdict;
    use crate::plan::facts::healthy;

    /// A cluster of nodes with these weights, and arbitrators with one of their own.
    fn cluster(weights: &[u64], arbitrators: &[u64]) -> Vec<NodeObservation> {
        let node = |(at, weight): (usize, &u64)| {
            let mut node = healthy(&format!("n{}", at + 1));
            let facts = node.facts.as_mut().unwrap();
            facts.weight = Some(*weight);
            facts.cluster_weight = Some(weights.iter().chain(arbitrators).sum());
            facts.cluster_size = (weights.len() + arbitrators.len()) as u64;
            node
        };
        weights.iter().enumerate().map(node).collect()
    }

    #[track_caller]
    fn found(weights: &[u64], arbitrators: &[u64], away: &[&str], expected: Verdict, part: &str) {
        let cluster = cluster(weights, arbitrators);
        let names: Vec<String> = cluster.iter().map(|node| node.node.clone()).collect();
        let away: Vec<String> = away.iter().map(|name| (*name).to_owned()).collect();
        let check = check(&cluster, &names, &away);
        assert_eq!(check.verdict, expected, "{check:?}");
        assert!(check.text.contains(part), "{check:?}");
    }

    #[test]
    fn weights_are_counted_and_not_heads() {
        found(&[1, 1, 1], &[], &[], Verdict::Passed, "two members left");
        found(&[1, 1, 1, 1, 1], &[], &[], Verdict::Passed, "4 others lost");
        found(&[1, 0, 0], &[], &[], Verdict::Failed, "n1 carries all");
        found(&[0, 1], &[], &[], Verdict::Failed, "n2 carries all");
        found(&[1, 0], &[1], &[], Verdict::Warned, "A crash of n1 (weight 1 of 2)");
        found(&[2, 1, 1], &[], &[], Verdict::Warned, "A crash of n1 (weight 2 of 4)");
        found(&[1, 1], &[], &[], Verdict::Warned, "garbd");
        found(&[1, 1], &[2], &[], Verdict::Warned, "A crash of the arbitrator");
        // Seven votes in all: each may crash, but not while a small one is away.
        found(&[3, 1, 1, 1, 1], &[], &[], Verdict::Warned, "while n2 is away a crash of n1 (weight 3)");
        // The node that is away comes back before the next one goes.
        found(&[1, 0], &[], &["n3"], Verdict::Warned, "when n3 is back");
    }

    #[test]
    fn a_node_that_carries_all_weight_is_not_spared() {
        let lopsided = cluster(&[1, 0, 0], &[]);
        assert!(quorum_without(&lopsided, "n1").unwrap_err().contains("no longer primary"));
        assert_eq!(quorum_without(&lopsided, "n2"), Ok(()));
        let mut unread = cluster(&[1, 1, 1], &[]);
        unread[1].facts.as_mut().unwrap().weight = None;
        assert!(quorum_without(&unread, "n1").unwrap_err().contains("n2"));
        // Without the sum an arbitrator counts for nothing.
        let mut untold = cluster(&[1, 0], &[1]);
        untold.iter_mut().for_each(|node| node.facts.as_mut().unwrap().cluster_weight = None);
        assert!(quorum_without(&untold, "n1").is_err());
    }
}
