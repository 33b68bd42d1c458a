//! Replaces a node's cached instances of a table with triggers, after DDL has closed them.
//!
//! Whoever opens a new instance parses the triggers. A client that an applier aborts just then leaves one in the cache on
//! which every write fails (docs/hangs.md). A reload removes such instances, and leaves enough sound ones that clients
//! seldom have to open their own.

pub(crate) mod due;

use std::time::Duration;

use crate::cluster::ClusterError;
use crate::engine::apply::context::Context;
use crate::engine::apply::nodes::Nodes;
use crate::engine::apply::sender::no_wait::without_effect;
use crate::plan::Method;
use crate::sql::{SessionSetup, TableName};

const INSTANCES: usize = 8;
/// How long a reload is tried on a node while the table is in use.
const PATIENCE: Duration = Duration::from_secs(2);
/// The same before another statement in TOI, which may bring back a trigger or a name that clients miss meanwhile.
const BRIEF_PATIENCE: Duration = Duration::from_millis(20);

/// Makes the reloads that are due, unless that would prolong a fence.
pub(crate) async fn after_ddl(cx: &mut Context<'_>) {
    if cx.watcher.fence.is_up() {
        return;
    }
    let toi_follows = cx.plan.passes.get(cx.pass + 1).is_some_and(|next| next.method == Method::Toi);
    reload_due(cx, if toi_follows { BRIEF_PATIENCE } else { PATIENCE }).await;
}

/// Makes the reloads that are still due, and reports those that cannot be made.
pub(crate) async fn at_end(cx: &mut Context<'_>) {
    reload_due(cx, PATIENCE).await;
    for (table, nodes) in &cx.due_reloads.0 {
        let nodes = Vec::from_iter(nodes.iter().map(|node| cx.name(*node))).join(", ");
        cx.hint(format!(
            "The triggers of {table} were not reloaded on {nodes}, where the table was always in use. If writes to it \
             fail with error 1064, run FLUSH LOCAL TABLES there."
        ));
    }
}

/// Reloads, on all nodes, a table that has got triggers from this run.
pub(crate) async fn reload(cx: &mut Context<'_>, table: &TableName) {
    let patience = if cx.nodes.busy_tables.contains(table) { PATIENCE } else { cx.nodes.patience };
    for node in 0..cx.nodes.len() {
        reload_on(cx, table, node, patience).await;
    }
}

async fn reload_due(cx: &mut Context<'_>, patience: Duration) {
    for (table, nodes) in std::mem::take(&mut cx.due_reloads.0) {
        let Some(&first) = nodes.first() else { continue };
        // If that node does not answer, the others may still need it.
        if has_triggers(&mut cx.nodes, first, &table).await.unwrap_or(true) {
            for node in nodes {
                reload_on(cx, &table, node, patience).await;
            }
        }
    }
}

async fn has_triggers(nodes: &mut Nodes, node: usize, table: &TableName) -> Result<bool, ClusterError> {
    const ANY: &str =
        "SELECT 1 FROM information_schema.triggers WHERE event_object_schema = ? AND event_object_table = ? LIMIT 1";
    if !nodes.speller.may_have_triggers(table) {
        return Ok(false);
    }
    Ok(!nodes.observer(node).await?.query_with(ANY, (&table.database, &table.table)).await?.is_empty())
}

/// Reloads a table on one node. If it is in use for all of `patience`, the reload stays due.
async fn reload_on(cx: &mut Context<'_>, table: &TableName, node: usize, patience: Duration) {
    // The lock must not outlast a process that freezes after an error.
    let setup = SessionSetup::NONE.set("wait_timeout = 1");
    let name = table.quoted();
    let spares: String = (1..INSTANCES).map(|number| format!(", {name} AS galera_schema_{number} WRITE")).collect();
    // No applier aborts LOCK TABLES, and FLUSH opens all the locked instances again.
    let sql = format!("LOCK TABLES {name} WRITE{spares}; FLUSH LOCAL TABLES {name}; UNLOCK TABLES");
    match without_effect(&mut cx.nodes, node, &setup, &sql, None, patience).await {
        Ok(()) => {}
        Err(ClusterError::NeverFree { .. }) => cx.due_reloads.add(table.clone(), [node]),
        // The run does not depend on it, and an account may lack LOCK TABLES or RELOAD.
        Err(error) => tracing::info!("The triggers of {table} were not reloaded: {error}"),
    }
}
