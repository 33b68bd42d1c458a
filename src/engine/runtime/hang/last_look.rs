//! Whether the nodes are in service when a run ends. The run's own state knows only what the run has done to them.

use std::time::Duration;

use tokio::time::timeout;

use super::sample;
use crate::cluster::facts::purge;
use crate::cluster::{Connector, Node, Session};
use crate::engine::runtime::recorder::Recorder;
use crate::join::join_all;
use crate::run::hang::{Hang, NodeSample, stopped_purge};
use crate::wsrep_status;

const ANSWER_WITHIN: Duration = Duration::from_secs(5);
const UPTIME: &str = "SHOW SESSION STATUS LIKE 'Uptime'";

pub(crate) struct LastLook {
    /// A sentence on each node that is not in service. `None` if all are.
    pub(crate) problems: Option<String>,
    pub(crate) counters: Vec<NodeCounters>,
}

pub(crate) struct NodeCounters {
    pub(crate) node: String,
    /// The transactions that the node has aborted in `uptime` seconds.
    pub(crate) aborted: u64,
    pub(crate) uptime: u64,
}

pub(crate) async fn last_look(connector: &Connector, nodes: &[Node], recorder: &Recorder) -> LastLook {
    let hang = recorder.hang();
    let on_node = async |node: &Node| {
        let look = async |session: &mut Session| {
            session.send_ahead(&[wsrep_status::QUERY, UPTIME, purge::VIRTUAL_INDEXES]).await?;
            let status = session.wsrep_status().await?;
            let uptime = session.query(UPTIME).await?.first().map_or(Ok(0), |row| row.get(1))?;
            Ok((status, uptime, purge::is_prone_to_stopping(session).await?))
        };
        let Ok(Ok((status, uptime, purge_can_stop))) = timeout(ANSWER_WITHIN, connector.observe(node, look)).await
        else {
            return (Some(format!("Node {} does not answer.", node.name)), None);
        };
        let now = sample::of_status(&node.name, &status);
        let counters = NodeCounters { node: node.name.clone(), aborted: status.aborted_transactions(), uptime };
        (node_problem(connector, node, &now, purge_can_stop, hang.as_ref()).await, Some(counters))
    };
    let (problems, counters): (Vec<_>, Vec<_>) = join_all(nodes.iter().map(on_node)).await.into_iter().unzip();
    let problems: Vec<String> = problems.into_iter().flatten().collect();
    LastLook {
        problems: (!problems.is_empty()).then(|| format!("{} Run `schema status`.", problems.join(" "))),
        counters: counters.into_iter().flatten().collect(),
    }
}

async fn node_problem(
    connector: &Connector,
    node: &Node,
    now: &NodeSample,
    purge_can_stop: bool,
    hang: Option<&Hang>,
) -> Option<String> {
    if !now.is_synced() {
        return Some(format!("Node {} is {}, not Synced.", node.name, now.state));
    }
    if let Some(stuck) = hang.and_then(|hang| hang.stuck_node(&node.name))
        && stuck.last_committed == now.last_committed
    {
        return Some(stuck.text());
    }
    let has_stopped = purge_can_stop && connector.observe(node, purge::has_stopped).await.unwrap_or(false);
    has_stopped.then(|| stopped_purge(&node.name))
}
