//! A watch is a set of triggers that record client writes to a table, or reject them while a fence is up. This module creates and
//! removes watches, and raises and lowers their fences.

use std::collections::BTreeSet;

use super::span::{all, live_watches, pass_bounds};
use super::{fenced_source, signs};
use crate::cluster::ClusterError;
use crate::engine::apply::context::current_pass::CurrentPass;
use crate::engine::apply::context::fence::Watcher;
use crate::engine::apply::context::{Context, answer_for_error};
use crate::engine::apply::replay::Replayer;
use crate::engine::apply::replay::records::{self, Records};
use crate::engine::apply::step::{guards, standby_fence, temporary_triggers};
use crate::engine::apply::trigger_cache;
use crate::engine::shadow_table::own_triggers::list_triggers;
use crate::plan::{
    GuardObject, Method, PlannedStatement, Replay, WRITTEN_KEYS_COLUMNS, WRITTEN_KEYS_TABLE, Watch, WatchRecord,
};
use crate::run::{Answer, describe_watched};
use crate::server_error;
use crate::sql::TableName;

/// Before a pass: drops the triggers of watches that have ended, and creates those that begin. `has_begun`: an earlier process has
/// changed rows in this pass, under these watches.
pub(crate) async fn begin(cx: &mut Context<'_>, has_begun: bool) -> Result<(), Answer> {
    Box::pin(try_begin(cx, has_begun)).await.map_err(answer_for_error)
}

async fn try_begin(cx: &mut Context<'_>, has_begun: bool) -> Result<(), ClusterError> {
    let (passed, _) = pass_bounds(cx.pass);
    remove(cx, passed).await?;
    let mut watches = Vec::from_iter(live(cx.pass));
    // A source's rows are noted last, when the fences on its parents let no more cascade in.
    watches.sort_by_key(|watch| watch.fenced_source.is_some());
    raise(cx, watches.iter().filter(|watch| watch.fences_throughout()).copied()).await?;
    signs::follow_own_ddl(cx).await?;
    for watch in watches.into_iter().filter(|watch| watch.from > passed) {
        if !cx.watcher.made.contains(&watch.name) {
            if has_begun {
                go_on_with(cx, watch).await?
            } else {
                start(cx, watch).await?
            }
            cx.watcher.made.insert(watch.name.clone());
        }
    }
    Ok(())
}

/// Creates a watch's triggers, and notes how things stand before its first statement.
async fn start(cx: &mut Context<'_>, watch: &Watch) -> Result<(), ClusterError> {
    /// Tolerated where no source is at stake: the migration may lock a view, or a table that it has dropped.
    const NO_TABLE: [u16; 2] = [server_error::NO_SUCH_TABLE, server_error::WRONG_OBJECT];
    if watch.records {
        cx.ensure_helper_table(WRITTEN_KEYS_TABLE, WRITTEN_KEYS_COLUMNS).await?;
    }
    let may_lack_table = !watch.records || watch.destroys_nothing && watch.replay.is_none();
    match add_missing(cx, watch).await {
        Err(error) if may_lack_table && error.code().is_some_and(|code| NO_TABLE.contains(&code)) => {}
        made => made?,
    }
    if !cx.watcher.fence.is_up() {
        trigger_cache::reload(cx, &watch.table).await;
    }
    // Before reading any row, wait for what other nodes wrote before they had the triggers.
    cx.nodes.writer_observer().await?.query("SET STATEMENT wsrep_sync_wait = 1 FOR SELECT 1").await?;
    if watch.records && watch.replay.is_none() {
        // What has passed a fence of this name so far came before the statements that need it.
        clear_records(cx, watch, &[WatchRecord::Written, WatchRecord::Digests]).await?;
    }
    if let Some(source) = &watch.fenced_source {
        fenced_source::record(&mut cx.nodes, &cx.run, watch, source).await?;
    }
    signs::begin(cx, watch).await?;
    let may_have_values =
        |replay: &&Replay| watch.earlier.is_some() || replay.needs_check() && !replay.columns.is_empty();
    if let Some(replay) = watch.replay.as_ref().filter(may_have_values) {
        let mut replayer = Replayer::open(cx, watch, replay).await?;
        let recorded = replayer.record_earlier_values().await;
        replayer.close().await;
        recorded?;
    }
    Ok(())
}

/// Takes over a watch under which a backfill has begun. A trigger that is missing goes on record before it is made again.
async fn go_on_with(cx: &mut Context<'_>, watch: &Watch) -> Result<(), ClusterError> {
    if signs::bypass(cx, watch).await?.is_some() {
        restore_triggers(cx, watch).await?;
    }
    Ok(())
}

/// Removes the standby fences of these statements, with their records. The next one on a table gets the same name.
pub(crate) async fn remove_standby<'p>(
    cx: &mut Context<'_>,
    statements: impl IntoIterator<Item = &'p PlannedStatement>,
) -> Result<(), ClusterError> {
    for fence in standby_fence::remove(cx, statements).await? {
        match clear_records(cx, &fence, &WatchRecord::PENDING).await {
            Err(error) if error.is_missing_table() => {}
            cleared => cleared?,
        }
    }
    Ok(())
}

pub(super) async fn clear_records(
    cx: &mut Context<'_>,
    watch: &Watch,
    kinds: &[WatchRecord],
) -> Result<(), ClusterError> {
    let mut session = cx.nodes.writer_session().await?;
    Records::of(&cx.run, watch).clear(&mut session, kinds).await?;
    session.close().await;
    Ok(())
}

async fn add_missing(cx: &mut Context<'_>, watch: &Watch) -> Result<(), ClusterError> {
    guards::add_missing(cx, &watch.triggers, &guards::empty_sql_mode_setup()).await
}

/// Whether a node lacks one of a fence's triggers on its table, although the migration has left that table in its place.
pub(super) async fn lacks_triggers(cx: &mut Context<'_>, fence: &Watch) -> Result<bool, ClusterError> {
    if signs::has_renamed_table(cx, fence) || signs::has_dropped_table(cx, fence) {
        return Ok(false);
    }
    for node in 0..cx.nodes.len() {
        let there = list_triggers(cx.nodes.observer(node).await?, &fence.table).await?;
        if fence.triggers.iter().any(|trigger| there.iter().all(|(it, _)| it.name != trigger.name)) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Puts the triggers back on the watched table as they were planned. One that is in its place is replaced without a gap.
pub(super) async fn restore_triggers(cx: &mut Context<'_>, watch: &Watch) -> Result<(), ClusterError> {
    if signs::has_renamed_table(cx, watch) {
        return Ok(());
    }
    let planned = &watch.triggers;
    let copies = watch.replay.as_ref().and_then(|replay| replay.copies.as_deref());
    let tables = Vec::from_iter([&watch.table].into_iter().chain(copies.map(|copies| &copies.table)));
    let mut in_place = Vec::new();
    for node in 0..cx.nodes.len() {
        for table in &tables {
            let there = list_triggers(cx.nodes.observer(node).await?, table).await?;
            let ours = planned.iter().filter(|trigger| there.iter().any(|(it, _)| it.name == trigger.name));
            in_place.extend(ours.map(|trigger| (*table, trigger.name.as_str(), node)));
        }
        // A table that was renamed has taken its triggers along, and they block their names.
        let is_astray =
            |trigger: &&GuardObject| !in_place.iter().any(|(_, name, at)| *name == trigger.name && *at == node);
        guards::remove(cx, node..node + 1, planned.iter().filter(is_astray)).await?;
    }
    let planned_body = |name: &str, present: &str| {
        let create = planned.iter().find(|trigger| trigger.name == name).map(|trigger| &trigger.create);
        create.and_then(|create| create.split_once(" FOR EACH ROW ")).map_or(present, |(_, body)| body).to_owned()
    };
    add_missing(cx, watch).await?;
    for table in tables {
        let on_it = in_place.iter().filter(|(on, ..)| *on == table).map(|(_, name, node)| (*name, *node));
        temporary_triggers::rewrite(cx, table, &Vec::from_iter(on_it), planned_body).await?;
        trigger_cache::reload(cx, table).await;
    }
    Ok(())
}

pub(super) fn live<'a>(pass: CurrentPass<'a>) -> impl Iterator<Item = &'a Watch> {
    live_watches(pass).map(|(_, watch)| watch)
}

/// The tables that have watches during the present pass.
pub(crate) fn tables<'a>(pass: CurrentPass<'a>) -> impl Iterator<Item = &'a TableName> {
    live(pass).map(|watch| &watch.table)
}

pub(super) async fn raise(cx: &mut Context<'_>, watches: impl Iterator<Item = &Watch>) -> Result<(), ClusterError> {
    for watch in watches {
        cx.watcher.fence.raise(&cx.nodes, watch).await?;
        cx.watcher.fence.set_aside(&mut cx.request.aside);
    }
    Ok(())
}

/// The watches that end with the present pass, and whose records are dealt with before it.
pub(super) fn watches_ending_here<'a>(pass: CurrentPass<'a>) -> Vec<&'a Watch> {
    let all = pass.statements().into_iter().flat_map(|statement| &statement.watches);
    all.filter(|watch| watch.records && !watch.ends_after_rows).collect()
}

/// The watches whose records are dealt with before the present pass: it ends them, checks the rows that they replay, or
/// removes one of their sources.
pub(super) fn watches_due<'a>(pass: CurrentPass<'a>) -> Vec<&'a Watch> {
    let (passed, last) = pass_bounds(pass);
    let is_checked = |watch: &Watch| watch.replays_before.iter().any(|at| (passed + 1..=last).contains(at));
    let going_on = live_watches(pass).filter(|(until, watch)| *until > last && is_checked(watch));
    watches_ending_here(pass).into_iter().chain(going_on.map(|(_, watch)| watch)).collect()
}

pub(crate) fn are_any_due(pass: CurrentPass<'_>) -> bool {
    !watches_due(pass).is_empty()
}

/// Whether the pass is a TOI statement that needs a final replay of client writes, with a fence blocking new ones.
pub(crate) fn needs_final_replay(pass: CurrentPass<'_>) -> bool {
    pass.method() == Some(Method::Toi) && are_any_due(pass)
}

/// Whether the pass has a shadow table whose driver replays client writes, and runs the row checks after that.
pub(crate) fn ends_in_swap(pass: CurrentPass<'_>) -> bool {
    pass.method() == Some(Method::ShadowTable) && ends_here(pass)
}

/// Whether a watch that records writes ends with the present pass.
pub(crate) fn ends_here(pass: CurrentPass<'_>) -> bool {
    !watches_ending_here(pass).is_empty()
}

/// Lowers the fences that no later pass needs, after the current one has finished or failed.
pub(crate) async fn lower(pass: CurrentPass<'_>, watcher: &mut Watcher) {
    let (_, last) = pass_bounds(pass);
    for (_, watch) in all(pass.plan).filter(|(until, watch)| *until <= last || !watch.fences_throughout()) {
        watcher.fence.lower(&watch.name).await;
    }
}

/// Before a pass: lowers the fences of watches that ended earlier, unless a current watch shares the fence.
pub(crate) async fn lower_ended(pass: CurrentPass<'_>, watcher: &mut Watcher) {
    let (plan, (passed, last)) = (pass.plan, pass_bounds(pass));
    let is_needed = |name: &str| all(plan).any(|(until, it)| it.name == name && it.from <= last && until > passed);
    for (_, watch) in all(plan).filter(|(until, it)| *until <= passed && !is_needed(&it.name)) {
        watcher.fence.lower(&watch.name).await;
    }
}

/// Removes the fences that [`begin`] has made for a pass which has changed no row. Their next [`start`] would clear their records anyway.
pub(crate) async fn take_back(cx: &mut Context<'_>) -> Result<(), ClusterError> {
    let (pass, (passed, _)) = (cx.pass, pass_bounds(cx.pass));
    let has_past = |watch: &Watch| watch.from <= passed || watch.earlier.is_some() || watch.replay.is_some();
    let must_stay = |name: &str| live(pass).any(|watch| watch.name == name && has_past(watch));
    for watch in Vec::from_iter(live(pass).filter(|watch| !must_stay(&watch.name))) {
        drop_watch(cx, watch).await?;
    }
    Ok(())
}

/// Removes the triggers of the watches that end at this statement or before it.
async fn remove(cx: &mut Context<'_>, passed: usize) -> Result<(), ClusterError> {
    // Two LOCK TABLES of one table share their triggers, so keep those that a later watch still needs.
    let (ended, later): (Vec<_>, Vec<_>) = all(cx.plan).partition(|(until, _)| *until <= passed);
    let is_needed = |watch: &Watch| later.iter().any(|(_, it)| it.name == watch.name && it.from <= passed);
    for (until, watch) in ended {
        if is_needed(watch) || cx.watcher.removed.contains(&format!("{} {until}", watch.name)) {
            continue;
        }
        drop_watch(cx, watch).await?;
        cx.watcher.removed.insert(format!("{} {until}", watch.name));
    }
    Ok(())
}

async fn drop_watch(cx: &mut Context<'_>, watch: &Watch) -> Result<(), ClusterError> {
    cx.watcher.fence.lower(&watch.name).await;
    guards::remove(cx, 0..cx.nodes.len(), watch.triggers.iter()).await?;
    cx.nodes.reloads.add(watch.table.clone(), 0..cx.nodes.all.len());
    cx.watcher.made.remove(&watch.name);
    Ok(())
}

/// Lowers all fences. With `for_good` the run is over, so the watch triggers and their recorded keys are dropped too.
pub(crate) async fn end(cx: &mut Context<'_>, for_good: bool) -> Result<(), ClusterError> {
    cx.watcher.fence.close().await;
    if !for_good {
        return Ok(());
    }
    remove(cx, usize::MAX).await?;
    let statements = cx.pass.statements();
    remove_standby(cx, statements).await?;
    if all(cx.plan).any(|(_, watch)| watch.records) {
        let mut session = cx.nodes.writer_session().await?;
        records::clear_all(&mut session, &cx.run).await?;
        session.close().await;
    }
    Ok(())
}

/// A sentence about the watch triggers that a stopped run leaves in place, if there are any.
pub(crate) fn describe_leftover_triggers(cx: &Context<'_>) -> Option<String> {
    let mut standby = Vec::from_iter(cx.pass.statements().into_iter().flat_map(|it| standby_fence::all_of(cx, it)));
    standby.retain(|fence| cx.watcher.made.contains(&fence.name));
    let left = live(cx.pass).chain(&standby).filter(|watch| !cx.watcher.withdrawn.contains(&watch.name));
    let tables = BTreeSet::from_iter(left.map(|watch| watch.table.to_string()));
    tables.first()?;
    Some(describe_watched(&Vec::from_iter(tables)))
}
