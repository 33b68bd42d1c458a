//! Whether the nodes are in service when a run ends. The run's own state knows only what the run has done to them.

use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::timeout;

use super::sample;
use crate::cluster::facts::purge;
use crate::cluster::{Connector, Node, Session};
use crate::engine::runtime::recorder::Recorder;
use crate::run::hang::{Hang, stopped_purge};
use crate::wsrep_status;

const ANSWER_WITHIN: Duration = Duration::from_secs(5);

/// A sentence on each node that is not in service. `None` if all are.
pub(crate) async fn last_look(connector: &Connector, nodes: &[Node], recorder: &Recorder) -> Option<String> {
    let hang = recorder.hang();
    let problems = join_all(nodes.iter().map(|node| problem(connector, node, hang.as_ref()))).await;
    let problems: Vec<String> = problems.into_iter().flatten().collect();
    (!problems.is_empty()).then(|| format!("{} Run `schema status`.", problems.join(" ")))
}

async fn problem(connector: &Connector, node: &Node, hang: Option<&Hang>) -> Option<String> {
    let look = async |session: &mut Session| {
        session.send_ahead(&[wsrep_status::QUERY, purge::VIRTUAL_INDEXES]).await?;
        Ok((sample::status(session).await?, purge::can_stop(session).await?))
    };
    let Ok(Ok((now, purge_can_stop))) = timeout(ANSWER_WITHIN, connector.observe(node, look)).await else {
        return Some(format!("Node {} does not answer.", node.name));
    };
    if !now.is_synced() {
        return Some(format!("Node {} is {}, not Synced.", node.name, now.state));
    }
    if let Some(stuck) = hang.and_then(|hang| hang.on(&node.name))
        && stuck.last_committed == now.last_committed
    {
        return Some(stuck.text());
    }
    let has_stopped = purge_can_stop && connector.observe(node, purge::has_stopped).await.unwrap_or(false);
    has_stopped.then(|| stopped_purge(&node.name))
}
