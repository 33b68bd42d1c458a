//! Looks at the nodes: everything about a node in a handful of round trips, however many tables it has.

mod activity;
pub(crate) mod busy;
mod connections;
mod disks;
mod emptiness;
mod filename;
pub(crate) mod filters;
mod inflow;
pub(crate) mod innodb_ids;
mod node;
pub(crate) mod purge;
pub(crate) mod row_history;
mod snapshots;
pub(crate) mod stopwords;
pub(crate) mod streaming;
mod tables;
pub(crate) mod written;

use std::time::Duration;

pub(crate) use activity::signs_query;
pub use activity::{Signs, Waiting};
pub(crate) use connections::{find_table_being_written, table_graph};
pub(crate) use disks::disk_of;
pub(crate) use emptiness::is_empty_everywhere;
pub(crate) use inflow::inflow;
pub(crate) use snapshots::Snapshots;
pub use tables::{Tables, TablesSeen, tables};
pub(crate) use tables::{next_auto_increments, table_ids};

use super::{ClusterError, Connector, Node, Session};
use crate::plan::facts::{NodeFacts, NodeObservation, Unseen};

/// Looks at all nodes at the same time, in the nodes' order. Rates are taken over `sample`. What a privilege hides is part
/// of the facts, as unseen.
pub async fn observe_all(connector: &Connector, sample: Duration) -> Vec<NodeObservation> {
    let seen = connector.observe_all(async |session| node::observe(session, sample).await).await;
    connector.nodes().iter().zip(seen).map(|(node, facts)| observation(node, facts)).collect()
}

/// Like [`observe_all`], but gives each node only so long. Also returns the names of those that were too slow.
pub(crate) async fn observe_all_within(
    connector: &Connector,
    sample: Duration,
    limit: Duration,
) -> (Vec<NodeObservation>, Vec<String>) {
    let look = async |session: &mut Session| node::observe(session, sample).await;
    let seen =
        connector.on_every_node(async |node| tokio::time::timeout(limit, connector.observe(node, &look)).await).await;
    let (mut nodes, mut silent) = (Vec::new(), Vec::new());
    for (node, answer) in connector.nodes().iter().zip(seen) {
        let facts = answer.unwrap_or_else(|_| {
            silent.push(node.name.clone());
            Err(ClusterError::Unsupported(format!("it does not reply within {} s", limit.as_secs_f64())))
        });
        nodes.push(observation(node, facts));
    }
    (nodes, silent)
}

/// Looks at the status and the settings of all nodes, and at nothing else, in the nodes' order. There are no rates.
pub(crate) async fn glance_all(connector: &Connector) -> Vec<NodeObservation> {
    connector.on_every_node(async |node| glance(connector, node).await).await
}

/// Looks at the status and the settings of one node.
pub(crate) async fn glance(connector: &Connector, node: &Node) -> NodeObservation {
    observation(node, connector.observe(node, node::glance).await)
}

fn observation(node: &Node, facts: Result<NodeFacts, ClusterError>) -> NodeObservation {
    NodeObservation {
        node: node.name.clone(),
        address: node.address.to_string(),
        facts: facts.map_err(|error| unseen(&error)),
    }
}

/// Measures the rates and the receive queues again, over `sample`; `nodes` are those of [`observe_all`]. A node that does not
/// answer any more is unseen from then on.
pub(crate) async fn resample_all(connector: &Connector, nodes: &mut [NodeObservation], sample: Duration) {
    let watched = connector.observe_all(async |session| node::sample_rates_and_queue(session, sample).await).await;
    for (node, watched) in nodes.iter_mut().zip(watched) {
        match (watched, &mut node.facts) {
            (Ok((rates, queue)), Ok(facts)) => (facts.rates, facts.recv_queue) = (rates, queue),
            (Err(error), facts @ Ok(_)) => *facts = Err(unseen(&error)),
            (_, Err(_)) => {}
        }
    }
}

/// How locks show where the server does not name their holders, at one moment.
///
/// # Errors
/// When the node cannot be asked.
pub(crate) async fn signs_of_locks(session: &mut Session) -> Result<Signs, ClusterError> {
    activity::read_lock_signs(session).await
}

/// Why a fact is not there, with the GRANT that would show it when a privilege is what is missing.
fn unseen(error: &ClusterError) -> Unseen {
    let why = match error {
        // Which node it is stands beside it.
        ClusterError::Server { message, .. } | ClusterError::Connect { message, .. } => message.clone(),
        other => other.to_string(),
    };
    Unseen { why: why.trim_end_matches('.').to_owned(), grant: error.grant().map(ToOwned::to_owned) }
}
