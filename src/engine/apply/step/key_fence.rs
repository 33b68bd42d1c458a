//! Holds a natural key while a statement runs in chunks that the plan did not expect. A row whose key a client changed would be
//! passed by the chunks, or met twice.

use crate::cluster::ClusterError;
use crate::engine::apply::context::Context;
use crate::engine::apply::step::guards;
use crate::engine::apply::trigger_cache;
use crate::plan::{KeyFence, PlannedStatement};

fn of(statement: &PlannedStatement) -> Option<&KeyFence> {
    statement.rows()?.key_fence.as_ref()
}

/// Before the first chunk that this process sends.
pub(crate) async fn raise(cx: &mut Context<'_>, statement: &PlannedStatement) -> Result<(), ClusterError> {
    let Some(fence) = of(statement) else { return Ok(()) };
    cx.hint(format!("While the chunks run, changes of the primary key of {} fail with error 1205.", fence.table));
    cx.watcher.made.insert(fence.name.clone());
    cx.watcher.fence.hold_key(&cx.nodes, fence).await?;
    cx.watcher.fence.set_aside(&mut cx.request.aside);
    guards::add_missing(cx, &fence.triggers, &guards::empty_sql_mode_setup()).await?;
    trigger_cache::reload(cx, &fence.table).await;
    // The chunks must see what other nodes wrote before they had the triggers.
    cx.nodes.writer_observer().await?.query("SET STATEMENT wsrep_sync_wait = 1 FOR SELECT 1").await.map(drop)
}

/// Removes the triggers of these statements from the nodes that have them.
pub(crate) async fn remove<'p>(
    cx: &mut Context<'_>,
    statements: impl IntoIterator<Item = &'p PlannedStatement>,
) -> Result<(), ClusterError> {
    let fences = Vec::from_iter(statements.into_iter().filter_map(of));
    if fences.is_empty() {
        return Ok(());
    }
    for fence in &fences {
        cx.watcher.fence.lower(&fence.name).await;
        if cx.watcher.made.remove(&fence.name) {
            cx.nodes.reloads.add(fence.table.clone(), 0..cx.nodes.all.len());
        }
    }
    guards::remove(cx, 0..cx.nodes.len(), fences.iter().flat_map(|fence| &fence.triggers)).await
}
