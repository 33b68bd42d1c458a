//! Reconnects a drained node that has lost the cluster and does not rejoin by itself.

use std::time::{Duration, Instant};

use crate::cluster::{ClusterError, quote_text};
use crate::engine::apply::nodes::Nodes;
use crate::engine::runtime::node_state::ddl_condition_or;
use crate::engine::runtime::process_list::{EXECUTING, RunningStatement};
use crate::engine::runtime::reporter::Reporter;

/// How long a partitioned node gets to rejoin by itself, before it is made to.
pub(crate) const SELF_REJOIN_TIMEOUT: Duration = Duration::from_secs(5);

/// Tracks a drained node that is outside the primary component.
#[derive(Default)]
pub(crate) struct Rejoin {
    /// The node, and when it was first seen outside the primary component.
    lost: Option<(usize, Instant)>,
}

impl Rejoin {
    /// Makes a partitioned node rejoin, once no DDL runs there and the others have quorum. A node whose DDL ended while the
    /// others had no quorum would stay alone for ever, because it was paused when they came back.
    pub(crate) async fn watch_node(&mut self, nodes: &mut Nodes, reporter: &Reporter<'_>, node: usize) {
        match self.try_rejoin(nodes, node).await {
            Ok(Some(text)) => reporter.hint(text),
            Ok(None) => {}
            Err(error) => tracing::info!("It is unknown whether a node has lost the cluster: {error}"),
        }
    }

    async fn try_rejoin(&mut self, nodes: &mut Nodes, node: usize) -> Result<Option<String>, ClusterError> {
        if nodes.provider(node).await?.primary {
            self.lost = None;
            return Ok(None);
        }
        let since = match self.lost {
            Some((lost, since)) if lost == node => since,
            _ => self.lost.insert((node, Instant::now())).1,
        };
        if since.elapsed() < SELF_REJOIN_TIMEOUT {
            return Ok(None);
        }
        let mut others = 0;
        for other in (0..nodes.len()).filter(|other| *other != node) {
            others += usize::from(nodes.provider(other).await.is_ok_and(|now| now.primary && now.ready));
        }
        if others * 2 < nodes.len() {
            return Ok(None);
        }
        let name = nodes.name(node);
        // Reset the timer, so that the next attempt to rejoin waits `SELF_REJOIN_TIMEOUT` again.
        self.lost = None;
        let observer = nodes.observer(node).await?;
        let running = RunningStatement::query(&format!("{EXECUTING} AND {}", ddl_condition_or(&[])));
        if !observer.query(&running).await?.is_empty() {
            return Ok(None);
        }
        let address: String =
            observer.query("SELECT @@GLOBAL.wsrep_cluster_address").await?.scalar()?.unwrap_or_default();
        // Without the others' addresses it would begin a cluster of its own.
        if address.split_once("://").is_none_or(|(_, hosts)| hosts.split('?').next().unwrap_or_default().is_empty()) {
            return Ok(Some(format!(
                "Node {name} has lost the cluster and does not come back by itself. Run there: SET GLOBAL \
                 wsrep_cluster_address = 'gcomm://<the other nodes>'."
            )));
        }
        let again = format!("SET GLOBAL wsrep_cluster_address = {}", quote_text(&address));
        Ok(Some(match observer.query_all(&again).await {
            Ok(_) => {
                format!("Node {name} had lost the cluster and did not come back by itself; it was made to join again.")
            }
            Err(error) => format!(
                "Node {name} has lost the cluster and does not come back by itself. Run there: {again}. ({error})"
            ),
        }))
    }
}
