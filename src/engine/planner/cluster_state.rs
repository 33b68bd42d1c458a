//! The nodes as a plan finds them.

use std::time::{Duration, Instant};

use super::{Carried, rates};
use crate::cluster::{ClusterError, Connector, facts};
use crate::config::Settings;
use crate::ddl::ServerProfile;
use crate::engine::scratch::database;
use crate::failure::Failure;
use crate::plan::facts::{NodeFacts, NodeObservation, seen_nodes, unseen_nodes};
use crate::plan::roll_order::roll_order;
use crate::plan::{Rates, Rolling, WriteLoad, check};

/// How long write and flow control rates are sampled: short because every plan waits for it, but enough to see a stall.
const SAMPLE: Duration = Duration::from_millis(40);
/// The longer sample taken before a plan is refused for flow control. One pause of a few milliseconds fills the short one.
const LONG_RATE_SAMPLE_TIME: Duration = Duration::from_millis(500);

/// The observed state of all nodes, and the speeds used for estimates.
pub(super) struct ClusterState {
    pub(super) nodes: Vec<NodeObservation>,
    pub(super) order: Vec<String>,
    /// The node with the fewest writes. It gets the planning queries that any node could answer.
    pub(super) quietest: String,
    pub(super) rates: Rates,
}

impl ClusterState {
    /// Observes all nodes, and reads the cluster's speeds unless they are `carried`. Fails with exit 4 if no node answers.
    pub(super) async fn observe(
        connector: &Connector,
        settings: &Settings,
        patience: Duration,
        carried: Option<Carried>,
    ) -> Result<Self, Failure> {
        connector.report_wait("looking at the nodes");
        let (nodes, rates, ()) = match carried {
            // No extra sampling time: the queries take long enough to reveal flow control.
            Some(Carried { rates }) => (observe(connector, Duration::ZERO, patience).await, rates, ()),
            None => tokio::join!(
                observe(connector, SAMPLE, patience),
                rates::learn(connector, settings),
                database::drop_orphaned_databases(connector)
            ),
        };
        reference(&nodes)?;
        // Heavy writes lengthen a node's catch-up. A quiet sample promises nothing, so it never shortens the estimate.
        let rates = Rates { catch_up: rates.catch_up.min(1.0 / WriteLoad::of(&nodes).apply_time_fraction()), ..rates };
        Ok(Self { order: roll_order(&nodes, None), quietest: quietest(&nodes), nodes, rates })
    }
}

/// Observes all nodes, sampling rates for at least `sample`. A strained cluster is sampled again, for up to `patience`.
pub(crate) async fn observe(connector: &Connector, sample: Duration, patience: Duration) -> Vec<NodeObservation> {
    let mut nodes = facts::observe_all(connector, sample).await;
    resample_until_calm(connector, &mut nodes, patience).await;
    nodes
}

/// Samples the nodes again, for longer, until they are no longer strained or `patience` has passed.
async fn resample_until_calm(connector: &Connector, nodes: &mut [NodeObservation], patience: Duration) {
    let begun = Instant::now();
    while check::is_strained(nodes) {
        facts::resample_all(connector, nodes, LONG_RATE_SAMPLE_TIME).await;
        if begun.elapsed() >= patience {
            break;
        }
        connector.report_wait("waiting for the nodes to catch up");
    }
}

pub(super) fn rolling(nodes: &[NodeObservation]) -> Rolling {
    Rolling::Nodes(seen_nodes(nodes).count())
}

/// The first reachable node. Its settings stand for all nodes; a preflight check reports differences.
pub(super) fn reference(nodes: &[NodeObservation]) -> Result<&NodeFacts, Failure> {
    seen_nodes(nodes).next().map(|(_, facts)| facts).ok_or_else(|| nobody_answers(nodes))
}

/// The smallest buffer pool of all nodes, in bytes.
pub(super) fn smallest_buffer_pool(nodes: &[NodeObservation]) -> Option<f64> {
    let pools =
        nodes.iter().filter_map(|node| node.facts.as_ref().ok()?.global("innodb_buffer_pool_size")?.parse().ok());
    pools.reduce(f64::min)
}

fn nobody_answers(nodes: &[NodeObservation]) -> Failure {
    let failure = Failure::unobservable("No node of the cluster could be asked. Nothing was changed.");
    unseen_nodes(nodes).into_iter().fold(failure, |failure, (names, why)| failure.hint(format!("{names}: {why}.")))
}

pub(super) fn unobservable_failure(error: ClusterError) -> Failure {
    Failure::unobservable(format!("{error} Nothing was changed."))
}

/// The settings of a node that decide what statements do there.
pub(super) fn profile(server: &NodeFacts) -> ServerProfile {
    let mut profile = ServerProfile::of(server.version);
    for (name, value) in &server.globals {
        profile.set(name, value);
    }
    profile.settings.charset = server.global("character_set_server").map(ToOwned::to_owned);
    profile.settings.collation = server.global("collation_server").map(ToOwned::to_owned);
    profile
}

/// The node that writes least, of those on which the account can make scratch databases.
fn quietest(nodes: &[NodeObservation]) -> String {
    let load = |facts: &NodeFacts| if check::may_write(facts) { facts.rates.replicated } else { f64::INFINITY };
    let least = seen_nodes(nodes).min_by(|(_, one), (_, other)| load(one).total_cmp(&load(other)));
    least.map(|(name, _)| name.to_owned()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::facts::{Unseen, healthy};

    #[test]
    fn the_node_that_is_asked_answers_takes_scratch_databases_and_writes_least() {
        let mut nodes = ["n1", "n2", "n3", "n4"].map(healthy);
        nodes[0].facts = Err(Unseen { why: "down".to_owned(), grant: None });
        nodes[1].facts.as_mut().unwrap().rates.replicated = 9.0;
        nodes[2].facts.as_mut().unwrap().globals.insert("read_only".to_owned(), "ON".to_owned());
        assert_eq!(quietest(&nodes), "n4");
        assert_eq!(quietest(&nodes[..3]), "n2");
    }
}
