//! The fences that a row change gets only if the run needs them, although the plan expects it to pass as one transaction: on the
//! primary key, or on all tables of a statement whose chunks are exact only behind a fence.
//!
//! A stopped run rejects no write. So these triggers record writes as those of any fence do, and stay while the chunks are half done.

use crate::cluster::ClusterError;
use crate::engine::apply::context::Context;
use crate::engine::apply::step::guards;
use crate::engine::apply::trigger_cache;
use crate::plan::{KeyFence, PlannedStatement, WRITTEN_KEYS_COLUMNS, WRITTEN_KEYS_TABLE, Watch};

/// Each fence of a statement.
pub(crate) fn of(cx: &Context<'_>, statement: &PlannedStatement) -> Vec<Watch> {
    let Some(rows) = statement.rows() else { return Vec::new() };
    let complete = |table| Watch::standby(table, statement.index, cx.nodes.speller.home());
    let on_key = |KeyFence { name, table, triggers }| Watch { name, triggers, narrow: true, ..complete(table) };
    rows.standby_fence.iter().cloned().map(complete).chain(rows.key_fence.clone().map(on_key)).collect()
}

/// Puts the fences up, and makes those of their triggers that are missing.
pub(crate) async fn raise(cx: &mut Context<'_>, statement: &PlannedStatement) -> Result<(), ClusterError> {
    for fence in of(cx, statement) {
        if cx.watcher.made.insert(fence.name.clone()) {
            let writes = if fence.narrow { "changes of the primary key of" } else { "writes to" };
            cx.hint(format!(
                "While statement {} runs, {writes} {} fail with error 1205.",
                statement.index, fence.table
            ));
        }
        cx.ensure_helper_table(WRITTEN_KEYS_TABLE, WRITTEN_KEYS_COLUMNS).await?;
        cx.watcher.fence.take_lock(&cx.nodes, &fence.name, !fence.narrow).await?;
        cx.watcher.fence.set_aside(&mut cx.request.aside);
        guards::add_missing(cx, &fence.triggers, &guards::empty_sql_mode_setup()).await?;
        if fence.narrow {
            trigger_cache::reload(cx, &fence.table).await;
        }
        // The statement must see what other nodes wrote before they had the triggers.
        cx.nodes.writer_observer().await?.query("SET STATEMENT wsrep_sync_wait = 1 FOR SELECT 1").await?;
    }
    Ok(())
}

/// Removes the triggers of these statements from the nodes that have them. Returns the fences that may have left records.
pub(crate) async fn remove<'p>(
    cx: &mut Context<'_>,
    statements: impl IntoIterator<Item = &'p PlannedStatement>,
) -> Result<Vec<Watch>, ClusterError> {
    let fences = Vec::from_iter(statements.into_iter().flat_map(|statement| of(cx, statement)));
    let is_made = fences.iter().any(|fence| cx.watcher.made.contains(&fence.name));
    if fences.is_empty() || !is_made && cx.watcher.has_cleared_standby {
        return Ok(Vec::new());
    }
    for fence in &fences {
        cx.watcher.fence.lower(&fence.name).await;
    }
    guards::remove(cx, 0..cx.nodes.len(), fences.iter().flat_map(|fence| &fence.triggers)).await?;
    for fence in fences.iter().filter(|fence| cx.watcher.made.remove(&fence.name)) {
        cx.nodes.reloads.add(fence.table.clone(), 0..cx.nodes.all.len());
    }
    cx.watcher.has_cleared_standby = true;
    Ok(fences)
}
