//! The fences that a row change gets only if the run needs them, although the plan expects it to pass as one transaction: on the
//! primary key, or on all tables of a statement whose chunks are exact only behind a fence.

use crate::cluster::ClusterError;
use crate::engine::apply::context::Context;
use crate::engine::apply::step::guards;
use crate::engine::apply::trigger_cache;
use crate::plan::{KeyFence, PlannedStatement, Watch};

/// Each fence of a statement, and whether it rejects ordinary writes.
fn of(statement: &PlannedStatement) -> Vec<(KeyFence, bool)> {
    let Some(rows) = statement.rows() else { return Vec::new() };
    let complete = rows.standby_fence.iter().cloned().map(Watch::standby);
    let complete = complete.map(|Watch { name, table, triggers, .. }| (KeyFence { name, table, triggers }, true));
    complete.chain(rows.key_fence.clone().map(|fence| (fence, false))).collect()
}

/// Puts the fences up, and makes those of their triggers that are missing.
pub(crate) async fn raise(cx: &mut Context<'_>, statement: &PlannedStatement) -> Result<(), ClusterError> {
    for (fence, is_wide) in of(statement) {
        if cx.watcher.made.insert(fence.name.clone()) {
            let writes = if is_wide { "writes to" } else { "changes of the primary key of" };
            cx.hint(format!(
                "While statement {} runs, {writes} {} fail with error 1205.",
                statement.index, fence.table
            ));
        }
        cx.watcher.fence.take_lock(&cx.nodes, &fence.name, is_wide).await?;
        cx.watcher.fence.set_aside(&mut cx.request.aside);
        guards::add_missing(cx, &fence.triggers, &guards::empty_sql_mode_setup()).await?;
        if !is_wide {
            trigger_cache::reload(cx, &fence.table).await;
        }
        // The statement must see what other nodes wrote before they had the triggers.
        cx.nodes.writer_observer().await?.query("SET STATEMENT wsrep_sync_wait = 1 FOR SELECT 1").await?;
    }
    Ok(())
}

/// Removes the triggers of these statements from the nodes that have them.
pub(crate) async fn remove<'p>(
    cx: &mut Context<'_>,
    statements: impl IntoIterator<Item = &'p PlannedStatement>,
) -> Result<(), ClusterError> {
    let fences = Vec::from_iter(statements.into_iter().flat_map(of).map(|(fence, _)| fence));
    let is_made = fences.iter().any(|fence| cx.watcher.made.contains(&fence.name));
    if fences.is_empty() || !is_made && cx.watcher.has_cleared_standby {
        return Ok(());
    }
    for fence in &fences {
        cx.watcher.fence.lower(&fence.name).await;
    }
    guards::remove(cx, 0..cx.nodes.len(), fences.iter().flat_map(|fence| &fence.triggers)).await?;
    for fence in fences.iter().filter(|fence| cx.watcher.made.remove(&fence.name)) {
        cx.nodes.reloads.add(fence.table.clone(), 0..cx.nodes.all.len());
    }
    cx.watcher.has_cleared_standby = true;
    Ok(())
}
