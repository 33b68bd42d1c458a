//! The fences that a row change gets only if the run needs them, although the plan has none: for chunks that it has not expected, or
//! against clients to which the statement keeps losing.
//!
//! A stopped run rejects no write. So these triggers record writes as those of any fence do, and stay while the chunks are half done.

use crate::cluster::ClusterError;
use crate::consent::{Question, SiteQuestion};
use crate::engine::apply::context::Context;
use crate::engine::apply::step::guards;
use crate::engine::apply::trigger_cache;
use crate::plan::{KeyFence, PlannedStatement, WRITTEN_KEYS_COLUMNS, WRITTEN_KEYS_TABLE, Watch};

/// What a fence is put up for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Need {
    /// Chunks that must equal the statement.
    Chunks,
    /// Chunks that must only meet each row once.
    Key,
    /// The statement keeps losing against clients.
    Conflicts,
}

/// The fences of a statement for one need.
pub(crate) fn of(cx: &Context<'_>, statement: &PlannedStatement, need: Need) -> Vec<Watch> {
    let Some(rows) = statement.rows() else { return Vec::new() };
    let complete = |table| Watch::standby(table, statement.index, cx.nodes.speller.home());
    let on_key = |KeyFence { name, table, triggers }| Watch { name, triggers, narrow: true, ..complete(table) };
    match need {
        Need::Chunks if !rows.needs_fence => of(cx, statement, Need::Key),
        Need::Chunks | Need::Conflicts => rows.standby_fence.iter().cloned().map(complete).collect(),
        Need::Key => rows.key_fence.clone().map(on_key).into_iter().collect(),
    }
}

/// Each fence that a statement can get.
pub(crate) fn all_of(cx: &Context<'_>, statement: &PlannedStatement) -> Vec<Watch> {
    [Need::Conflicts, Need::Key].into_iter().flat_map(|need| of(cx, statement, need)).collect()
}

/// The plan has shown no trigger, so it has not asked whether the site can bear one. `why` says what calls for it now.
pub(crate) fn ask_about_triggers(cx: &Context<'_>, why: &str) -> Result<(), Question> {
    let cause = format!("{why} A fence would help. {}", SiteQuestion::INSERT_IDS.stake);
    cx.consent().require(Question::about_site(&SiteQuestion::INSERT_IDS, cause))
}

/// Puts the fences up, and makes those of their triggers that are missing.
pub(crate) async fn raise(cx: &mut Context<'_>, statement: &PlannedStatement, need: Need) -> Result<(), ClusterError> {
    for fence in of(cx, statement, need) {
        if cx.watcher.made.insert(fence.name.clone()) {
            let writes = if fence.narrow { "changes of the primary key of" } else { "writes to" };
            cx.hint(format!(
                "While statement {} runs, {writes} {} fail with error 1205.",
                statement.index, fence.table
            ));
        }
        cx.ensure_helper_table(WRITTEN_KEYS_TABLE, WRITTEN_KEYS_COLUMNS).await?;
        cx.watcher.fence.raise(&cx.nodes, &fence).await?;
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
    let fences = Vec::from_iter(statements.into_iter().flat_map(|statement| all_of(cx, statement)));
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
