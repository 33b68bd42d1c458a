//! Brings the rows that clients have written up to date with a backfill, and proves that no other row is out of date.
//!
//! The triggers of a watch leave [`records`] of what clients write. [`Replayer::replay_recorded`] works these off, and
//! [`Replayer::check_all_rows`] then computes the whole backfill again, as if there were no triggers. Both find their rows on a
//! [`scratch_copy`], which locks nothing. Both hand them to a [`batch`], where one [`verdict`] decides whether a row may change.

mod batch;
mod earlier_fill;
pub(crate) mod records;
mod scratch_copy;
pub(crate) mod verdict;

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::Instant;

use super::backfill::chunk_size::ChunkSize;
use super::backfill::progress::ScanProgress;
use super::backfill::ranges::{KEYS_PER_QUERY, Key, Ranges, estimated_rows, keys, last_key};
use super::backfill::throttle::Throttle;
use super::backfill::walk::KeyWalk;
use super::context::Context;
use super::context::migration_session::{MigrationSession, text_not_journaled_error};
use crate::cluster::ClusterError;
use crate::dml::Chunks;
use crate::engine::apply::backfill::cells::Cells;
use crate::engine::runtime::signals::Stop;
use crate::engine::runtime::wait::Wait;
use crate::engine::shadow_table::surroundings::definition;
use crate::event::ScanKind;
use crate::plan::{Replay, Watch};
use crate::sql::quote_name;
use earlier_fill::OfFill;
use records::{Records, Row};
use scratch_copy::ScratchCopy;
pub(crate) use verdict::Conflict;
use verdict::{Judge, Unwatched};

/// Aria keeps no undo log. Under READ COMMITTED a copy of rows locks none, and each query sees the latest records.
const SETUP: &str = "SET SESSION default_tmp_storage_engine = IFNULL(@@enforce_storage_engine, 'Aria'), sql_safe_updates = 0, \
                     autocommit = 1, sql_select_limit = DEFAULT; SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED; \
                     SET STATEMENT wsrep_sync_wait = 1 FOR SELECT 1";
/// The most rows that one transaction replays.
const BATCH: usize = 100;
/// An application may write the old and the new column in two statements. It gets this long for the second one.
const SECOND_LOOK_AFTER: Duration = Duration::from_millis(200);

/// What a replay or a check has done.
#[derive(Default)]
pub(crate) struct Findings {
    /// The rows on which the backfill has run again.
    pub(crate) replayed: u64,
    /// The rows that differ, and that only the user's answer may change.
    pub(crate) conflicts: Vec<Conflict>,
}

/// A session that runs one watch's backfill again.
pub(crate) struct Replayer<'a> {
    open: MigrationSession,
    replay: &'a Replay,
    /// The table whose keys the triggers record.
    source: &'a Chunks,
    records: Records<'a>,
    copy: ScratchCopy<'a>,
    cells: Cells<'a>,
    judge: Judge,
    /// Only for a fill that ran before the watch's plan.
    fingerprints: Option<OfFill<'a>>,
    /// The backfill fires triggers, which a row whose value a client has cleared would meet twice.
    fires_triggers: bool,
    batch_size: usize,
    throttle: Throttle,
    findings: Findings,
}

impl<'a> Replayer<'a> {
    pub(crate) async fn open(cx: &mut Context<'_>, watch: &'a Watch, replay: &'a Replay) -> Result<Self, ClusterError> {
        let (plan, is_whole) = (cx.plan, replay.updates.iter().all(|update| !update.sql.is_empty()));
        let (Some(first), true) = (replay.updates.first(), is_whole) else { return Err(text_not_journaled_error()) };
        let (source, target) = (&first.chunks, replay.copies.as_deref().unwrap_or(&first.chunks));
        let observer = cx.nodes.writer_observer().await?;
        let source_table = definition(observer, &source.table).await?;
        let target_table = if source.table == target.table {
            source_table.clone()
        } else {
            definition(observer, &target.table).await?
        };
        let cells = Cells::of(&target_table, replay, target, plan.dialect());
        let mut open = match (watch.earlier_fill(), plan.statement(replay.statement)) {
            (Some(fill), _) => {
                MigrationSession::open_with(&cx.nodes, plan, fill.database.as_ref(), &fill.settings).await?
            }
            (None, Some(statement)) => MigrationSession::open_separate(&cx.nodes, plan, statement).await?,
            (None, None) => return Err(text_not_journaled_error()),
        };
        let fingerprints = watch.earlier_fill().map(|fill| (fill.id.as_str(), cx.request.fingerprints.clone()));
        let mut judge = Judge::new(
            &source_table,
            replay,
            &cells.names(),
            plan,
            verdict::Answers::on(watch, plan, &cx.answers_to_stop),
        );
        judge.unwatched = fingerprints.as_ref().map(|(fill, known)| match known.knows(fill) {
            true => Unwatched::WithFingerprints,
            false => Unwatched::Blindly,
        });
        // No source goes after such a fill, so a client's value loses nothing.
        if watch.ends_after_rows && replay.copies.is_none() {
            judge.keep_client_values();
        }
        open.session.query_all(SETUP).await?;
        // The server looks the keys up only if they are few of the table's. A scan would wait for every client's row.
        let batch_size = (estimated_rows(&mut open.session, source).await? as usize / 10).clamp(1, BATCH);
        let fires_triggers = match watch.earlier_fill() {
            Some(fill) => fill.fires_triggers,
            None => plan.statement(replay.statement).and_then(|it| it.rows()).is_some_and(|rows| rows.fires_triggers),
        };
        judge.null_cannot_stay = replay.where_null.is_some() && !fires_triggers;
        Ok(Self {
            open,
            replay,
            source,
            records: Records::of(&cx.run, watch),
            copy: ScratchCopy::of(&target_table, replay, target, plan.dialect()),
            judge,
            fingerprints,
            fires_triggers,
            cells,
            batch_size,
            throttle: Throttle::new(),
            findings: Findings::default(),
        })
    }

    pub(crate) async fn close(self) -> Findings {
        self.open.session.close().await;
        self.findings
    }

    /// Deals with the pending records up to the id `last`. Writes that no fence rejects go on adding others.
    pub(crate) async fn replay_recorded(&mut self, cx: &mut Context<'_>, last: u64) -> Result<(), ClusterError> {
        let mut after = 0;
        while let Some((rows, end)) = self.records.next_page(&mut self.open.session, after, last).await? {
            self.records.follow_key_changes(&mut self.open.session).await?;
            let outdated = self.without_current_rows(rows).await?;
            // A row that clients write again and again would make each batch lose its conflict.
            let (hot, cold): (Vec<Row>, _) = outdated.into_iter().partition(|row| row.records.len() > 2);
            self.in_batches(cx, cold).await?;
            self.in_batches(cx, hot).await?;
            after = end;
        }
        self.look_again(cx).await
    }

    /// Deletes the records of the rows that hold what the backfill computes, and returns the others. So a row that a client
    /// wrote before its chunk, or whose columns it wrote alike, is not locked, and fires no trigger.
    async fn without_current_rows(&mut self, rows: Vec<Row>) -> Result<Vec<Row>, ClusterError> {
        if self.replay.copies.is_some() || !self.replay.needs_check() {
            return Ok(rows);
        }
        let mut current = BTreeSet::new();
        for part in rows.chunks(KEYS_PER_QUERY) {
            let keys = Vec::from_iter(part.iter().map(|row| row.key.clone()));
            current.extend(self.copy.current_among(&mut self.open, &keys).await?);
        }
        let (current, outdated): (Vec<Row>, _) = rows.into_iter().partition(|row| current.contains(&row.key));
        self.records.delete_with_retries(&mut self.open.session, &records::ids(&current)).await?;
        Ok(outdated)
    }

    /// Judges once more the few rows that may have been between two statements of a client.
    async fn look_again(&mut self, cx: &mut Context<'_>) -> Result<(), ClusterError> {
        let conflicts = &mut self.findings.conflicts;
        if conflicts.is_empty() || conflicts.len() > BATCH || conflicts.iter().any(|it| it.is_doubted) {
            return Ok(());
        }
        let rows = Vec::from_iter(conflicts.drain(..).map(|conflict| conflict.row));
        Wait::new("the next statement of a client", SECOND_LOOK_AFTER, Stop::NEVER).sit_out().await;
        self.in_batches(cx, rows).await
    }

    /// Computes the backfill again for every row, and deals with those that hold something else.
    /// `is_bypassed`: writes have passed the triggers, and no longer do.
    pub(crate) async fn check_all_rows(&mut self, cx: &mut Context<'_>, is_bypassed: bool) -> Result<(), ClusterError> {
        self.judge.is_bypassed = is_bypassed;
        let last = last_key(&mut self.open.session, self.source).await?;
        if let Some(last) = &last {
            self.check_up_to(cx, last.clone()).await?;
        }
        if let Some(copies) = &self.replay.copies {
            self.check_copies_beyond(cx, copies, last).await?;
        }
        self.look_again(cx).await
    }

    async fn check_up_to(&mut self, cx: &mut Context<'_>, last: Key) -> Result<(), ClusterError> {
        let session = &mut self.open.session;
        let expected = estimated_rows(session, self.source).await?;
        let mut progress = ScanProgress::new(self.replay.statement, ScanKind::Proof, expected, 0);
        let size = ChunkSize::for_scan(session.round_trip());
        let mut walk = KeyWalk::new(Ranges::of(session, self.source).await?.for_reading(), size, None, last);
        let mut rows = 0;
        while !walk.is_done() {
            let (end, began) = (walk.next_end(&mut self.open.session).await?, Instant::now());
            let suspects = self.copy.suspects(&mut self.open, walk.last_done_key(), &end).await?;
            rows = expected.min(rows + walk.size.size());
            walk.adapt_to_work(began.elapsed().saturating_sub(4 * self.open.session.round_trip()));
            walk.advance_to(end);
            self.check_rows(cx, suspects).await?;
            progress.report(&cx.run.reporter, rows);
            self.throttle.wait(cx, &mut self.open.session).await;
        }
        Ok(())
    }

    /// The other direction of a move, where the walk has not covered it: copies whose key lies beyond the source's last one.
    async fn check_copies_beyond(
        &mut self,
        cx: &mut Context<'_>,
        copies: &Chunks,
        mut after: Option<Key>,
    ) -> Result<(), ClusterError> {
        loop {
            let range = copies.open_range(None, after.as_deref(), None);
            let is_copy = Vec::from_iter(copies.key.iter().map(|it| format!("{} IS NOT NULL", quote_name(&it.name))));
            let next = format!(
                "WHERE {range} AND {} ORDER BY {} LIMIT {KEYS_PER_QUERY}",
                is_copy.join(" AND "),
                copies.order()
            );
            let mut suspects = keys(&mut self.open.session, copies, &next).await?;
            let Some(last) = suspects.last().cloned() else { return Ok(()) };
            suspects.dedup();
            self.check_rows(cx, suspects).await?;
            after = Some(last);
        }
    }

    async fn check_rows(&mut self, cx: &mut Context<'_>, suspects: Vec<Key>) -> Result<(), ClusterError> {
        if !suspects.is_empty() {
            self.records.follow_key_changes(&mut self.open.session).await?;
        }
        self.in_batches(cx, suspects.into_iter().map(|key| Row { key, records: Vec::new() }).collect()).await
    }
}
