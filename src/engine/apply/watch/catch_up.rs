//! What happens before the statement at which a watch ends: the replay, the check, and a last replay behind a fence.

use super::signs::{self, Bypass};
use super::write_watch::{self, watches_due, watches_ending_here};
use super::{checksums, fenced_source, stops, withdrawal};
use crate::cluster::ClusterError;
use crate::consent::Risk;
use crate::engine::apply::context::current_pass::CurrentPass;
use crate::engine::apply::context::{Context, answer_for_error};
use crate::engine::apply::replay::records::Records;
use crate::engine::apply::replay::{Findings, Replayer};
use crate::engine::apply::step::guards;
use crate::plan::{Replay, SourceCheck, WRITTEN_KEYS_TABLE, Watch, WatchRecord};
use crate::run::Answer;

/// Replays backfills on the rows that clients have written since. With `last`, fences writes first.
pub(crate) async fn catch_up(cx: &mut Context<'_>, last: bool) -> Result<(), Answer> {
    let (watches, checked) = (watches_due(cx.pass), cx.watcher.checked.len());
    // A copy takes long, so its driver asks for the check when the swap is near.
    if !write_watch::ends_in_swap(cx.pass) {
        check(cx).await?;
    }
    if last {
        if cx.watcher.checked.len() > checked {
            // What clients have written during the check should not prolong the fence.
            deal_with_records(cx, &watches).await?;
        }
        fence_and_drain_writes(cx, &watches).await.map_err(answer_for_error)?;
    }
    deal_with_records(cx, &watches).await
}

/// Before a row change goes on that an earlier process has begun. Its own writes would fail a check, which it has passed before
/// its first row. What clients have written since is in the records of the fences, among them those on `standby`.
pub(crate) async fn before_rest_of_rows(cx: &mut Context<'_>, standby: &[Watch]) -> Result<(), Answer> {
    let replays = watches_ending_here(cx.pass).into_iter().filter(|watch| watch.replay.is_some());
    for watch in Vec::from_iter(recording_fences(cx.pass, standby).chain(replays)) {
        refuse_recorded_writes(cx, watch).await?;
    }
    Ok(())
}

/// Before the fences of a half-done row change go up again. One that has lost its triggers has recorded nothing.
pub(crate) async fn refuse_lost_fences(cx: &mut Context<'_>, standby: &[Watch]) -> Result<(), Answer> {
    for fence in Vec::from_iter(recording_fences(cx.pass, standby)) {
        if !write_watch::lacks_triggers(cx, fence).await.map_err(answer_for_error)? {
            continue;
        }
        let may_go_on = async |cx: &mut Context<'_>| {
            Ok::<_, Answer>(
                accepts_loss(cx, fence) || withdrawal::is_unwritten(cx, fence).await.map_err(answer_for_error)?,
            )
        };
        if !may_go_on(cx).await? {
            return Err(stops::fence_lost(fence));
        }
        write_watch::raise(cx, [fence].into_iter()).await.map_err(answer_for_error)?;
        write_watch::restore_triggers(cx, fence).await.map_err(answer_for_error)?;
        // The triggers have waited for the transactions that were open.
        if !may_go_on(cx).await? {
            guards::remove(cx, 0..cx.nodes.len(), fence.triggers.iter()).await.map_err(answer_for_error)?;
            return Err(stops::fence_lost(fence));
        }
    }
    Ok(())
}

/// After a signal, while the chunks of the present pass are half done: see [`withdrawal`].
pub(crate) async fn withdraw_fences(cx: &mut Context<'_>, standby: &[Watch]) -> Result<(), ClusterError> {
    let fences = recording_fences(cx.pass, standby).filter(|fence| !fence.narrow);
    let fences = Vec::from_iter(fences.filter(|fence| cx.watcher.made.contains(&fence.name)).cloned());
    if fences.is_empty() { Ok(()) } else { withdrawal::withdraw(cx, fences).await }
}

fn recording_fences<'w, 'p: 'w>(pass: CurrentPass<'p>, standby: &'w [Watch]) -> impl Iterator<Item = &'w Watch> {
    let planned: Vec<&Watch> =
        write_watch::live(pass).filter(|watch| watch.records && watch.replay.is_none()).collect();
    planned.into_iter().chain(standby)
}

/// After the chunks that fill a new table, or several fills of one column: replays them on the rows that clients have written meanwhile, at last behind a fence.
pub(crate) async fn after_rows(cx: &mut Context<'_>) -> Result<(), Answer> {
    let all = cx.pass.statements().into_iter().flat_map(|statement| &statement.watches);
    let watches = Vec::from_iter(all.filter(|watch| watch.ends_after_rows));
    if watches.is_empty() {
        return Ok(());
    }
    // The second round takes what clients have written during the first, so that the fence is brief.
    deal_with_records(cx, &watches).await?;
    deal_with_records(cx, &watches).await?;
    fence_and_drain_writes(cx, &watches).await.map_err(answer_for_error)?;
    deal_with_records(cx, &watches).await
}

/// Makes sure, without relying on the triggers, that the watches which end here have missed no write.
pub(crate) async fn check(cx: &mut Context<'_>) -> Result<(), Answer> {
    for watch in watches_ending_here(cx.pass) {
        let Some(check) = watch.source_check(cx.plan.dialect()) else { continue };
        if !cx.watcher.checked.contains(&watch.name) {
            Box::pin(check_watch(cx, watch, check)).await?;
            cx.watcher.checked.insert(watch.name.clone());
        }
    }
    // A fence that goes on may serve a source that goes here.
    let ending = watches_ending_here(cx.pass);
    for watch in watches_due(cx.pass).into_iter().filter(|watch| watch.replay.is_none() && !ending.contains(watch)) {
        Box::pin(check_watch(cx, watch, SourceCheck::Signs)).await?;
    }
    Ok(())
}

async fn check_watch(cx: &mut Context<'_>, watch: &Watch, check: SourceCheck<'_>) -> Result<(), Answer> {
    let bypass = signs::bypass(cx, watch).await.map_err(answer_for_error)?;
    if bypass.is_some() {
        // The check shows what the gap has cost, but only a trigger protects from there on.
        write_watch::restore_triggers(cx, watch).await.map_err(answer_for_error)?;
    }
    deal_with_records(cx, &[watch]).await?;
    match (check, bypass) {
        (SourceCheck::Recompute(replay), bypass) => recompute(cx, watch, replay, bypass).await,
        _ if accepts_loss(cx, watch) => Ok(()),
        (SourceCheck::Compare(source), _) => {
            match fenced_source::count_writes_past_fence(&mut cx.nodes, &cx.run, watch, source).await {
                Ok(0) => Ok(()),
                Ok(rows) => Err(stops::written_past_fence(watch, rows)),
                Err(error) => Err(answer_for_error(error)),
            }
        }
        (SourceCheck::Checksums { query, checksums }, _) => {
            let mut session = cx.nodes.writer_session().await.map_err(answer_for_error)?;
            let now = checksums::read(&mut session, query).await.map_err(answer_for_error)?;
            session.close().await;
            if now == checksums { Ok(()) } else { Err(stops::written_since_read(watch)) }
        }
        (SourceCheck::Signs, Some(bypass)) => Err(stops::triggers_bypassed(watch, &bypass.how)),
        (SourceCheck::Signs, None) => Ok(()),
    }
}

async fn recompute(cx: &mut Context<'_>, watch: &Watch, replay: &Replay, bypass: Option<Bypass>) -> Result<(), Answer> {
    let mut replayer = Replayer::open(cx, watch, replay).await.map_err(answer_for_error)?;
    // While rows still come past the triggers, a repair would not last.
    let checked = replayer.check_all_rows(cx, bypass.as_ref().is_some_and(|it| !it.goes_on)).await;
    let findings = replayer.close().await;
    checked.map_err(|error| stops::replay_failed(watch, error))?;
    if findings.conflicts.iter().any(|conflict| conflict.is_doubted) {
        // A trigger that is there may still have failed.
        write_watch::restore_triggers(cx, watch).await.map_err(answer_for_error)?;
    }
    conclude(cx, watch, findings).await
}

/// Only a `resume` can accept the loss of writes that a stop has reported. The same code in a plan is about its refusals.
fn accepts_loss(cx: &Context<'_>, watch: &Watch) -> bool {
    cx.answers_to_stop.allows(Risk::CopiedMeanwhile, &watch.subject())
}

async fn deal_with_records(cx: &mut Context<'_>, watches: &[&Watch]) -> Result<(), Answer> {
    for watch in watches {
        match &watch.replay {
            Some(replay) => Box::pin(replay_recorded_writes(cx, watch, replay)).await?,
            None => refuse_recorded_writes(cx, watch).await?,
        }
    }
    Ok(())
}

/// How many of a watch's records are pending, and the highest id among them.
async fn pending(cx: &mut Context<'_>, watch: &Watch) -> Result<(u64, u64), Answer> {
    let observer = cx.nodes.writer_observer().await.map_err(answer_for_error)?;
    Records::of(&cx.run, watch).pending(observer).await.map_err(answer_for_error)
}

async fn replay_recorded_writes(cx: &mut Context<'_>, watch: &Watch, replay: &Replay) -> Result<(), Answer> {
    let (1.., last) = pending(cx, watch).await? else { return Ok(()) };
    let mut replayer = Replayer::open(cx, watch, replay).await.map_err(answer_for_error)?;
    let replayed = replayer.replay_recorded(cx, last).await;
    let findings = replayer.close().await;
    replayed.map_err(|error| stops::replay_failed(watch, error))?;
    conclude(cx, watch, findings).await
}

async fn conclude(
    cx: &mut Context<'_>,
    watch: &Watch,
    Findings { replayed, conflicts }: Findings,
) -> Result<(), Answer> {
    if replayed > 0 {
        cx.hint(format!(
            "Clients have written {replayed} row(s) since {}. It was replayed on them.",
            stops::fill(watch)
        ));
    }
    if conflicts.is_empty() {
        return Ok(());
    }
    let bypass = signs::bypass(cx, watch).await.map_err(answer_for_error)?;
    Err(stops::rows_differ(watch, &conflicts, bypass.as_ref().map(|it| it.how.as_str())))
}

/// Behind a fence, a record is of a write that came while the run was stopped.
async fn refuse_recorded_writes(cx: &mut Context<'_>, watch: &Watch) -> Result<(), Answer> {
    let (writes @ 1.., _) = pending(cx, watch).await? else { return Ok(()) };
    if !accepts_loss(cx, watch) {
        return Err(stops::written_while_stopped(watch, writes));
    }
    cx.hint(format!("The run goes on without {writes} write(s) to {}, as accepted.", watch.table));
    write_watch::clear_records(cx, watch, &WatchRecord::PENDING).await.map_err(answer_for_error)
}

/// Raises the fences, and waits for the writes that have passed them to commit.
async fn fence_and_drain_writes(cx: &mut Context<'_>, watches: &[&Watch]) -> Result<(), ClusterError> {
    write_watch::raise(cx, watches.iter().copied()).await?;
    const NEXT_ID: &str =
        "SELECT auto_increment FROM information_schema.tables WHERE table_schema = ? AND table_name = ?";
    let (home, records) =
        (cx.nodes.speller.home().to_owned(), format!("{}.{WRITTEN_KEYS_TABLE}", cx.run.writer.database()));
    for node in 0..cx.nodes.len() {
        let observer = cx.nodes.observer(node).await?;
        // Writes that no fence rejects go on adding records, so the wait needs an end.
        let next: u64 = observer.query_with(NEXT_ID, (&home, WRITTEN_KEYS_TABLE)).await?.scalar()?.unwrap_or(u64::MAX);
        // The scan waits for each record up to the first later one. The server may drop a range that covers the whole table, but
        // not a LIMIT; `id + 0` keeps it from skipping the earlier records.
        let wait =
            format!("SELECT 1 FROM {records} FORCE INDEX (PRIMARY) WHERE id + 0 >= {next} LIMIT 1 LOCK IN SHARE MODE");
        observer.query(&wait).await?;
    }
    Ok(())
}
