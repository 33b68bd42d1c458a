//! Whether the nodes are in service when a run ends. The run's own state knows only what the run has done to them.

use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::timeout;

use super::sample;
use crate::cluster::{Connector, Node};
use crate::engine::runtime::recorder::Recorder;
use crate::run::hang::Hang;

const ANSWER_WITHIN: Duration = Duration::from_secs(5);

/// A sentence on each node that is not in service. `None` if all are.
pub(crate) async fn last_look(connector: &Connector, nodes: &[Node], recorder: &Recorder) -> Option<String> {
    let hang = recorder.hang();
    let problems = join_all(nodes.iter().map(|node| problem(connector, node, hang.as_ref()))).await;
    let problems: Vec<String> = problems.into_iter().flatten().collect();
    (!problems.is_empty()).then(|| format!("{} Run `schema status`.", problems.join(" ")))
}

async fn problem(connector: &Connector, node: &Node, hang: Option<&Hang>) -> Option<String> {
    let Ok(Ok(now)) = timeout(ANSWER_WITHIN, connector.observe(node, sample::status)).await else {
        return Some(format!("Node {} does not answer.", node.name));
    };
    if !now.is_synced() {
        return Some(format!("Node {} is {}, not Synced.", node.name, now.state));
    }
    let stuck = hang?.on(&node.name)?;
    (stuck.last_committed == now.last_committed).then(|| stuck.text())
}
