//! Reads the state and schema of all nodes, for a survey and between the statements of a batch.

use std::time::Duration;

use crate::cluster::ClusterError;
use crate::engine::apply::context::{Context, POLL};
use crate::engine::apply::nodes::Nodes;
use crate::engine::runtime::fingerprint::Objects;
use crate::engine::runtime::node_state::{Look, read_node};
use crate::engine::runtime::signals::Stop;
use crate::engine::runtime::wait::Wait;
use crate::join::join_all;

/// How long a survey waits for a node that applies more slowly than the others.
pub(crate) const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(1);

pub(crate) async fn look_at_nodes(cx: &mut Context<'_>, objects: &Objects) -> Vec<Result<Look, ClusterError>> {
    let connector = &cx.nodes.connector;
    let nodes = cx.nodes.observers.iter_mut().zip(&cx.nodes.all);
    let looks = join_all(nodes.map(|(observer, node)| read_node(observer, connector, node, objects))).await;
    for (node, look) in cx.nodes.all.iter().zip(&looks) {
        if let Ok(look) = look {
            cx.aborts.note(&node.name, look.provider.aborted);
        }
    }
    looks
}

/// Waits briefly for nodes that lag behind the most advanced one, and describes those that still do. Call it after reading the
/// schemas: a definition changes a little before `wsrep_last_committed` does.
pub(crate) async fn wait_for_appliers(nodes: &mut Nodes) -> Vec<Option<String>> {
    let reached: Vec<Option<u64>> = nodes.all_last_committed().await.into_iter().map(Result::ok).collect();
    let target = reached.iter().flatten().max().copied().unwrap_or_default();
    let mut wait = Wait::new("the nodes to catch up", CATCH_UP_TIMEOUT, Stop::NEVER);
    let mut lagging = vec![None; reached.len()];
    for (node, mut at) in reached.into_iter().enumerate() {
        while at.is_some_and(|at| at < target) && wait.pause(POLL).await.is_ok() {
            at = nodes.last_committed(node).await.ok();
        }
        if let Some(at) = at.filter(|at| *at < target) {
            lagging[node] = Some(format!("write sets up to {target} are to be applied, and it stands at {at}."));
        }
    }
    lagging
}
