//! Replaces a node's cached instances of a table with triggers, after DDL has closed them.
//!
//! Whoever opens a new instance parses the triggers. A client that an applier aborts just then leaves one in the cache on
//! which every write fails (docs/reference/hangs-details.md). A reload removes such instances, and leaves enough sound ones that clients
//! seldom have to open their own.
//!
//! A run opens the table anew on each node, as often as its clients need it, under a brief lock, and names a node on which it
//! could not get the table. In a roll it does so before the node gets its clients back. The reload for a statement behind a fence
//! waits until the fence is down. No reload follows a failed or unanswered statement, or DDL on the new, tiny tables of `migrate`.
//!
//! A run also repeats its own statements that meet such an instance, and moves a trigger to the end of the list before it drops
//! it.

pub(crate) mod upkeep;

use std::time::Duration;

use crate::cluster::ClusterError;
use crate::engine::apply::context::Context;
use crate::engine::apply::nodes::Nodes;
use crate::plan::Method;
use crate::quirk::Quirk;
use crate::sql::TableName;

/// How long a reload is tried on a node while the table is in use.
const RELOAD_TIMEOUT: Duration = Duration::from_secs(2);
/// The same before another statement in TOI, which may bring back a trigger or a name that clients miss meanwhile.
const BRIEF_RELOAD_TIMEOUT: Duration = Duration::from_millis(20);
/// The same within a copy, whose statements leave nothing missing in between.
const COPY_RELOAD_TIMEOUT: Duration = Duration::from_millis(150);

/// Makes the reloads that are due, unless that would prolong a fence.
pub(crate) async fn after_ddl(cx: &mut Context<'_>) {
    if cx.watcher.fence.is_up() {
        return;
    }
    let toi_follows = cx.plan.passes.get(cx.pass.number + 1).is_some_and(|next| next.method == Method::Toi);
    reload_due(cx, if toi_follows { BRIEF_RELOAD_TIMEOUT } else { RELOAD_TIMEOUT }).await;
}

/// After a copy's statement in TOI: reloads the tables that it may have closed, on the nodes that have clients.
pub(crate) async fn between_statements(cx: &mut Context<'_>) {
    // Clients that were aborted would only gather again, and a fence must end soon.
    if cx.nodes.sender.is_hurried() || cx.watcher.fence.is_up() {
        return;
    }
    for table in cx.nodes.upkeep.tables.clone() {
        // On these servers a quiet moment also closes the tables whose triggers write to the changed one.
        if Quirk::ReparsesTriggers.is_in(cx.plan.dialect().version) {
            cx.nodes.reloads.outdate(&table);
        }
        let on = cx.nodes.reloads.nodes_not_reloaded(&table, &cx.nodes.clients.on);
        let Some(&first) = on.first() else { continue };
        if !cx.nodes.sender.is_busy(&table) && has_triggers(&mut cx.nodes, first, &table).await.unwrap_or(false) {
            // The next look of the upkeep finds what a failure here has left broken.
            let _ = Box::pin(cx.sender().reload_triggers(&table, on, COPY_RELOAD_TIMEOUT, false)).await;
        }
    }
    upkeep::run_if_due(&mut cx.nodes).await;
}

/// Makes the reloads that are still due, and reports those that cannot be made.
pub(crate) async fn at_end(cx: &mut Context<'_>) {
    reload_due(cx, RELOAD_TIMEOUT).await;
    upkeep::run_on_all_nodes(&mut cx.nodes).await;
    for (table, nodes) in &cx.nodes.reloads.due {
        let nodes = Vec::from_iter(nodes.iter().map(|node| cx.nodes.name(*node))).join(", ");
        cx.hint(format!(
            "The triggers of {table} were not reloaded on {nodes}, where the table was always in use. If writes to it \
             fail with error 1064, run FLUSH LOCAL TABLES there."
        ));
    }
}

/// Reloads, on all nodes, a table that has got triggers from this run.
pub(crate) async fn reload(cx: &mut Context<'_>, table: &TableName) {
    cx.nodes.reloads.add(table.clone(), 0..cx.nodes.all.len());
    reload_where_due(cx, table, cx.nodes.patience).await;
}

async fn reload_due(cx: &mut Context<'_>, patience: Duration) {
    for (table, nodes) in cx.nodes.reloads.due.clone() {
        let Some(&first) = nodes.first() else { continue };
        // If that node does not answer, the others may still need it.
        if has_triggers(&mut cx.nodes, first, &table).await.unwrap_or(true) {
            reload_where_due(cx, &table, patience).await;
        } else {
            cx.nodes.reloads.due.remove(&table);
        }
    }
}

async fn has_triggers(nodes: &mut Nodes, node: usize, table: &TableName) -> Result<bool, ClusterError> {
    const HAS_TRIGGERS_QUERY: &str =
        "SELECT 1 FROM information_schema.triggers WHERE event_object_schema = ? AND event_object_table = ? LIMIT 1";
    if !nodes.speller.may_have_triggers(table) {
        return Ok(false);
    }
    Ok(!nodes.observer(node).await?.query_with(HAS_TRIGGERS_QUERY, (&table.database, &table.table)).await?.is_empty())
}

/// If the table is in use for all of `patience`, and its clients are not evicted, the reload stays due.
async fn reload_where_due(cx: &mut Context<'_>, table: &TableName, patience: Duration) {
    let Some(nodes) = cx.nodes.reloads.due.get(table).cloned() else { return };
    // In a roll the node has no clients, and an eviction would abort those of the others.
    let may_evict = patience > BRIEF_RELOAD_TIMEOUT && !cx.nodes.mode.must_go_on;
    if let Err(error) = Box::pin(cx.sender().reload_triggers(table, nodes, patience, may_evict)).await {
        tracing::info!("The triggers of {table} were not reloaded: {}", ClusterError::from(error));
    }
}
