//! A watch is a set of triggers that record client writes to a table, or reject them while a fence is up. This module creates and
//! removes watches, raises and lowers fences, and replays backfills on the recorded rows.

use super::fenced_source;
use crate::cluster::ClusterError;
use crate::engine::apply::context::current_pass::CurrentPass;
use crate::engine::apply::context::fence::Watcher;
use crate::engine::apply::context::{Context, answer_for_error, failed, failed_by};
use crate::engine::apply::replay::{self, recompute};
use crate::engine::apply::step::guards;
use crate::engine::apply::trigger_cache;
use crate::plan::{GuardObject, Method, Plan, RecordTable, Replay, WRITTEN_KEYS_TABLE, Watch};
use crate::run::{Answer, Fault, FaultKind};
use crate::server_error;
use crate::sql::{SessionSetup, TableName};

const WRITTEN_COLUMNS: &str =
    "id bigint unsigned NOT NULL AUTO_INCREMENT PRIMARY KEY, watch varchar(64) NOT NULL, row_key mediumblob NOT NULL";
/// Watch triggers are created with an empty `sql_mode`, because their literals are as SHOW CREATE TABLE prints them.
pub(crate) fn empty_sql_mode_setup() -> SessionSetup {
    SessionSetup::NONE.set("sql_mode = ''")
}

/// Every watch, with the statement at which it ends.
fn all(plan: &Plan) -> impl Iterator<Item = (usize, &Watch)> {
    plan.statements.iter().flat_map(|statement| statement.watches.iter().map(|watch| (statement.index, watch)))
}

/// The indexes of the last statement of the previous pass, and of the current pass.
fn pass_bounds(pass: CurrentPass<'_>) -> (usize, usize) {
    let last = |number: Option<usize>| pass.plan.passes.get(number?)?.statements.last().copied();
    (last(pass.number.checked_sub(1)).unwrap_or(0), last(Some(pass.number)).unwrap_or(usize::MAX))
}

/// Before a pass: drops the triggers of watches that have ended, and creates those that begin.
pub(crate) async fn begin(cx: &mut Context<'_>) -> Result<(), Answer> {
    try_begin(cx).await.map_err(answer_for_error)
}

async fn try_begin(cx: &mut Context<'_>) -> Result<(), ClusterError> {
    /// Tolerated for LOCK TABLES: the migration may lock a view, or a table that it has dropped.
    const NO_TABLE: [u16; 2] = [server_error::NO_SUCH_TABLE, server_error::WRONG_OBJECT];
    let (passed, last) = pass_bounds(cx.pass);
    remove(cx, passed).await?;
    let live: Vec<&Watch> =
        all(cx.plan).filter(|(until, it)| *until > passed && it.from <= last).map(|(_, it)| it).collect();
    raise(cx, live.iter().filter(|watch| watch.replay.is_none()).copied()).await?;
    for watch in live.into_iter().filter(|watch| watch.from > passed) {
        if cx.watcher.made.contains(&watch.name) {
            continue;
        }
        if watch.records {
            cx.ensure_helper_table(WRITTEN_KEYS_TABLE, WRITTEN_COLUMNS).await?;
        }
        match add_missing(cx, watch).await {
            Err(error) if !watch.records && error.code().is_some_and(|code| NO_TABLE.contains(&code)) => {}
            made => made?,
        }
        cx.watcher.made.insert(watch.name.clone());
        if !cx.watcher.fence.is_up() {
            trigger_cache::reload(cx, &watch.table).await;
        }
        // Before reading any row, wait for what other nodes wrote before they had the triggers.
        cx.nodes.writer_observer().await?.query("SET STATEMENT wsrep_sync_wait = 1 FOR SELECT 1").await?;
        if let Some(source) = &watch.fenced_source {
            fenced_source::record(&mut cx.nodes, &cx.run, watch, source).await?;
        }
    }
    Ok(())
}

async fn add_missing(cx: &mut Context<'_>, watch: &Watch) -> Result<(), ClusterError> {
    // A stopped run of an earlier release has planned other handlers.
    let records = RecordTable { home: cx.nodes.speller.home(), watch: &watch.name };
    let safe = |trigger: &GuardObject| GuardObject {
        create: records.with_current_handlers(&trigger.create),
        ..trigger.clone()
    };
    let triggers = Vec::from_iter(watch.triggers.iter().map(safe));
    guards::add_missing(cx, &triggers, &empty_sql_mode_setup()).await
}

/// The tables that have watches during the present pass.
pub(crate) fn tables<'a>(pass: CurrentPass<'a>) -> impl Iterator<Item = &'a TableName> {
    let (passed, last) = pass_bounds(pass);
    all(pass.plan).filter(move |(until, it)| *until > passed && it.from <= last).map(|(_, it)| &it.table)
}

async fn raise(cx: &mut Context<'_>, watches: impl Iterator<Item = &Watch>) -> Result<(), ClusterError> {
    for watch in watches {
        cx.watcher.fence.raise(&cx.nodes, watch).await?;
        // A drain must not wait for the sessions that hold the fence.
        let new: Vec<_> = cx.watcher.fence.threads().filter(|thread| !cx.request.aside.contains(thread)).collect();
        cx.request.aside.extend(new);
    }
    Ok(())
}

/// The watches that end with the present pass and record writes.
fn watches_ending_here<'a>(pass: CurrentPass<'a>) -> Vec<&'a Watch> {
    pass.statements().into_iter().flat_map(|statement| &statement.watches).filter(|watch| watch.records).collect()
}

/// Whether the pass is a TOI statement that needs a final replay of client writes, with a fence blocking new ones.
pub(crate) fn needs_final_replay(pass: CurrentPass<'_>) -> bool {
    pass.method() == Some(Method::Toi) && ends_here(pass)
}

/// Whether the pass has a shadow table whose driver replays client writes, and runs the row checks after that.
pub(crate) fn ends_in_swap(pass: CurrentPass<'_>) -> bool {
    pass.method() == Some(Method::ShadowTable) && ends_here(pass)
}

/// Whether a watch that records writes ends with the present pass.
pub(crate) fn ends_here(pass: CurrentPass<'_>) -> bool {
    !watches_ending_here(pass).is_empty()
}

/// Replays backfills on the rows that clients have written since. With `last`, fences writes first.
pub(crate) async fn catch_up(cx: &mut Context<'_>, last: bool) -> Result<(), Answer> {
    if let Some(again) =
        cx.pass.statements().into_iter().flat_map(|statement| &statement.sweeps).next().filter(|_| !last)
    {
        cx.hint(format!(
            "An earlier version planned to run statement {} once more on the whole table. That can damage rows, and is left out.",
            again.statement
        ));
    }
    let (watches, checked) = (watches_ending_here(cx.pass), cx.watcher.checked.len());
    // A copy takes long, so its driver asks for the check when the swap is near.
    if !ends_in_swap(cx.pass) {
        check(cx).await?;
    }
    if last {
        if cx.watcher.checked.len() > checked {
            // What clients have written during the check should not prolong the fence.
            replay_recorded(cx, &watches).await?;
        }
        fence_and_drain_writes(cx, &watches).await.map_err(answer_for_error)?;
    }
    replay_recorded(cx, &watches).await
}

/// Makes sure, without relying on the triggers, that the watches which end here have missed no write.
pub(crate) async fn check(cx: &mut Context<'_>) -> Result<(), Answer> {
    for watch in watches_ending_here(cx.pass) {
        if cx.watcher.checked.contains(&watch.name) {
            continue;
        }
        let (missed, way_out) = match (&watch.replay, &watch.fenced_source) {
            (Some(replay), _) if replay.needs_check() && replay.why_not_recomputable(cx.plan.dialect()).is_none() => {
                let way_out = "`schema resume` runs it again on these rows. If clients write its new columns themselves, that \
                               would overwrite their values: then end the run with `schema abort`.";
                (missed_by_replay(cx, watch, replay).await?, way_out)
            }
            (None, Some(source)) => {
                replay_recorded(cx, &[watch]).await?;
                let missed = fenced_source::count_writes_past_fence(&mut cx.nodes, &cx.run, watch, source)
                    .await
                    .map_err(answer_for_error)?;
                (missed, "End the run with `schema abort`, bring the rows over, and apply the rest.")
            }
            _ => continue,
        };
        if missed > 0 {
            return refused(failed(format!(
                "{missed} row(s) of {} were written past the run's triggers, so the backfill of statement {} is out of date \
                 there. Its source is untouched. {way_out}",
                watch.table, watch.from
            )));
        }
        cx.watcher.checked.insert(watch.name.clone());
    }
    Ok(())
}

/// How many rows are outdated and had no record. They get one, and triggers that have failed are made again.
async fn missed_by_replay(cx: &mut Context<'_>, watch: &Watch, replay: &Replay) -> Result<u64, Answer> {
    // Somebody may have dropped a trigger. The check shows what that has cost, but only a trigger protects from there on.
    add_missing(cx, watch).await.map_err(answer_for_error)?;
    replay_recorded(cx, &[watch]).await?;
    let missed = Box::pin(recompute::record_missed_rows(cx, watch, replay)).await.map_err(answer_for_error)?;
    if missed == 0 {
        return Ok(0);
    }
    guards::remove(cx, 0..cx.nodes.len(), watch.triggers.iter()).await.map_err(answer_for_error)?;
    add_missing(cx, watch).await.map_err(answer_for_error)?;
    Ok(missed + Box::pin(recompute::record_missed_rows(cx, watch, replay)).await.map_err(answer_for_error)?)
}

fn refused(fault: Fault) -> Result<(), Answer> {
    Err(Answer::Failed(Fault { kind: FaultKind::Refused, ..fault }))
}

async fn replay_recorded(cx: &mut Context<'_>, watches: &[&Watch]) -> Result<(), Answer> {
    for watch in watches {
        let from = watch.from;
        match replay::replay_recorded_writes(cx, watch).await {
            Ok(0) => {}
            Ok(rows) if watch.replay.is_some() => {
                cx.hint(format!("Clients have written {rows} row(s) since statement {from}. It was replayed on them."));
            }
            Ok(rows) => {
                return refused(failed(format!(
                    "Clients have written {rows} row(s) of {} while the run stood still. Statement {from} has not seen \
                     them, and the next statement would lose them. End the run with `schema abort`, bring the rows over, \
                     and apply the rest.",
                    watch.table
                )));
            }
            Err(error) if error.code().is_none() => return Err(answer_for_error(error)),
            Err(error) => {
                let text = format!(
                    "Statement {from} failed on a row that a client has written since: {error} Correct the row, then run \
                     `schema resume`."
                );
                return refused(failed_by(&error, text));
            }
        }
    }
    Ok(())
}

/// Raises the fences, and waits for the writes that have passed them to commit.
async fn fence_and_drain_writes(cx: &mut Context<'_>, watches: &[&Watch]) -> Result<(), ClusterError> {
    raise(cx, watches.iter().copied()).await?;
    const NEXT_ID: &str =
        "SELECT auto_increment FROM information_schema.tables WHERE table_schema = ? AND table_name = ?";
    let (home, records) =
        (cx.nodes.speller.home().to_owned(), format!("{}.{WRITTEN_KEYS_TABLE}", cx.run.writer.database()));
    for node in 0..cx.nodes.len() {
        let observer = cx.nodes.observer(node).await?;
        // Writes that no fence rejects go on adding records, so the wait needs an end.
        let next: u64 = observer.query_with(NEXT_ID, (&home, WRITTEN_KEYS_TABLE)).await?.scalar()?.unwrap_or(u64::MAX);
        observer
            .query(&format!(
                "SELECT COUNT(*) FROM {records} FORCE INDEX (PRIMARY) WHERE id <= {next} LOCK IN SHARE MODE"
            ))
            .await?;
    }
    Ok(())
}

/// Lowers the fences of the watches that end with the current pass, after it has finished or failed.
pub(crate) async fn lower(pass: CurrentPass<'_>, watcher: &mut Watcher) {
    let (_, last) = pass_bounds(pass);
    for (_, watch) in all(pass.plan).filter(|(until, _)| *until <= last) {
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

/// Removes the triggers of the watches that end at this statement or before it.
async fn remove(cx: &mut Context<'_>, passed: usize) -> Result<(), ClusterError> {
    // Two LOCK TABLES of one table share their triggers, so keep those that a later watch still needs.
    let (ended, later): (Vec<_>, Vec<_>) = all(cx.plan).partition(|(until, _)| *until <= passed);
    let is_needed = |watch: &Watch| later.iter().any(|(_, it)| it.name == watch.name && it.from <= passed);
    for (until, watch) in ended {
        if is_needed(watch) || cx.watcher.removed.contains(&format!("{} {until}", watch.name)) {
            continue;
        }
        cx.watcher.fence.lower(&watch.name).await;
        guards::remove(cx, 0..cx.nodes.len(), watch.triggers.iter()).await?;
        cx.nodes.reloads.add(watch.table.clone(), 0..cx.nodes.all.len());
        cx.watcher.made.remove(&watch.name);
        cx.watcher.removed.insert(format!("{} {until}", watch.name));
    }
    Ok(())
}

/// Lowers all fences. With `for_good` the run is over, so the watch triggers and their recorded keys are dropped too.
pub(crate) async fn end(cx: &mut Context<'_>, for_good: bool) -> Result<(), ClusterError> {
    std::mem::take(&mut cx.watcher.fence).close().await;
    if !for_good {
        return Ok(());
    }
    remove(cx, usize::MAX).await?;
    if all(cx.plan).any(|(_, watch)| watch.records) {
        cx.change_journal(&format!("DROP TABLE IF EXISTS {}.{WRITTEN_KEYS_TABLE}", cx.run.writer.database())).await?;
    }
    Ok(())
}

/// A sentence about the watch triggers that a stopped run leaves in place, if there are any.
pub(crate) fn describe_leftover_triggers(pass: CurrentPass<'_>) -> Option<String> {
    let (passed, last) = pass_bounds(pass);
    let (_, watch) = all(pass.plan).find(|(until, watch)| *until > passed && watch.from <= last)?;
    Some(format!(
        "Triggers named `galera_schema_guard_w...` watch {}, and refuse no write while the run stands still. `schema resume` and \
         `schema abort` remove them.",
        watch.table
    ))
}
