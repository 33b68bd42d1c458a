//! Backfills a shadow table.
//!
//! Where commits are slow, several chunks are in flight, each in a session of its own. One that meets a client's lock is
//! [postponed](super::postponed). The progress mark never passes an unfinished chunk.

use std::collections::VecDeque;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::Instant;

use super::chunk_size::ChunkSize;
use super::copy_session::{Chunk, Copied, CopySession};
use super::marks::{Mark, Marks};
use super::postponed::Postponed;
use super::ranges::{Key, Ranges, estimated_rows, last_key};
use super::throttle::Throttle;
use super::walk::KeyWalk;
use super::{PROGRESS_INTERVAL, is_lock_conflict};
use crate::cluster::ClusterError;
use crate::engine::apply::context::Context;
use crate::engine::apply::nodes::Nodes;
use crate::engine::runtime::signals::Stop;
use crate::engine::runtime::wait::Wait;
use crate::event::{CopyPace, Event};
use crate::plan::{ChunkTime, Plan, PlannedStatement, ShadowTable};
use crate::sql::without_secrets;

type Attempt = Result<Copied, ClusterError>;

/// A chunk that runs by itself, so that it holds no lock while the run pauses. Dropping it ends its session.
struct InFlight {
    chunk: Chunk,
    task: JoinSet<(CopySession, Attempt)>,
}

pub(crate) struct Copier<'a> {
    statement: &'a PlannedStatement,
    table: &'a ShadowTable,
    /// It cuts the ranges, writes the progress mark, and copies what is not in flight.
    main: CopySession,
    idle: Vec<CopySession>,
    in_flight: VecDeque<InFlight>,
    most_in_flight: usize,
    postponed: Postponed,
    /// No chunk may overtake another.
    keeps_order: bool,
    next_start: Instant,
    ranges: Ranges<'a>,
    throttle: Throttle,
}

impl<'a> Copier<'a> {
    /// `statement` is the first of the swap.
    pub(crate) async fn open(
        nodes: &mut Nodes,
        plan: &Plan,
        statement: &'a PlannedStatement,
        table: &'a ShadowTable,
    ) -> Result<Self, ClusterError> {
        let mut main = CopySession::open(nodes, plan, statement, table).await?;
        let keeps_order = adds_auto_increment(nodes, table).await?;
        Ok(Self {
            statement,
            table,
            idle: Vec::new(),
            in_flight: VecDeque::new(),
            most_in_flight: if keeps_order { 1 } else { usize::MAX },
            postponed: Postponed::default(),
            keeps_order,
            next_start: Instant::now(),
            ranges: Ranges::of(&mut main.session, &table.rows.chunks).await?,
            throttle: Throttle::new().writing_to(&table.table.database),
            main,
        })
    }

    /// Copies the rows that the shadow table lacks, from the progress mark on.
    pub(crate) async fn copy_all(mut self, cx: &mut Context<'_>) -> Result<(), ClusterError> {
        let (marks, session) = (Marks::of(cx, self.table.statement).await?, &mut self.main.session);
        if marks.read(session).await?.is_none()
            && let Some(last) = last_key(session, &self.table.rows.chunks).await?
        {
            marks.begin(session, Some(&last)).await?;
        }
        if let Some(mark) = marks.read(session).await?.filter(|mark| !mark.done) {
            let sql = without_secrets(self.table.rows.insert()).into_owned();
            cx.report(Event::RowsStarted { node: session.node().to_owned(), statement: self.table.statement, sql });
            Box::pin(self.copy_from(cx, &marks, mark)).await?;
            cx.run.reporter.recorder.end_backfill();
        }
        for copy in self.idle.into_iter().chain([self.main]) {
            copy.session.close().await;
        }
        Ok(())
    }

    async fn copy_from(&mut self, cx: &mut Context<'_>, marks: &Marks, mut mark: Mark) -> Result<(), ClusterError> {
        // All chunks share one NOW(), as the rows of one ALTER TABLE would.
        let set_clock = format!("SET SESSION timestamp = {}", mark.began);
        self.main.session.query(&set_clock).await?;
        let expected = estimated_rows(&mut self.main.session, &self.table.rows.chunks).await?;
        let (started, mut marked) = (Instant::now(), Instant::now());
        let (mut rows, rows_before) = (mark.changed, mark.changed);
        let commit = marks.time_commit(&mut self.main.session).await?;
        let time =
            ChunkTime::new(cx.plan.policy.max_stall, self.main.session.round_trip()).for_copy().with_commit(commit);
        let mut walk = KeyWalk::new(self.ranges.clone(), ChunkSize::new(time), mark.upto.clone(), mark.last.clone());
        loop {
            self.start_chunks(cx, &mut walk, &set_clock).await?;
            let (chunk, attempt) = self.next_attempt(&mut walk).await?;
            if !self.keeps_order && attempt.as_ref().is_err_and(is_lock_conflict) && self.postponed.add(&chunk) {
                walk.size.avoid_locks(chunk.size);
            } else {
                rows += self.finish(cx, &mut walk.size, chunk, attempt).await?;
            }
            let upto =
                self.lowest_unfinished().map_or(walk.last_done_key(), |chunk| chunk.after.as_deref()).map(Key::from);
            let is_done = upto.as_ref().is_some_and(|upto| walk.ends_at(upto));
            if is_done || marked.elapsed() > PROGRESS_INTERVAL && upto != mark.upto {
                marked = Instant::now();
                marks
                    .advance(
                        &mut self.main.session,
                        mark.upto.as_deref(),
                        upto.as_deref(),
                        rows - mark.changed,
                        is_done,
                    )
                    .await?;
                if is_done {
                    return Ok(());
                }
                walk.size.time.note_commit(marked.elapsed());
                (mark.upto, mark.changed) = (upto, rows);
                let seconds = started.elapsed().as_secs_f64();
                let pace = Some(CopyPace::of(expected, rows_before, rows, seconds));
                cx.report(Event::RowsProgress { statement: self.table.statement, rows, seconds, pace });
            }
            self.throttle.wait(cx, &mut self.main.session).await;
        }
    }

    /// Starts chunks until enough are in flight. They are spread over a chunk's time, so that clients commit between them.
    async fn start_chunks(
        &mut self,
        cx: &Context<'_>,
        walk: &mut KeyWalk<'_>,
        set_clock: &str,
    ) -> Result<(), ClusterError> {
        let time = walk.size.time;
        // A throttled copy has time to spare.
        let wanted =
            if cx.pacer.is_throttled(&cx.run) { 1 } else { self.most_in_flight.min(time.in_flight() as usize) };
        while wanted > 1 && self.in_flight.len() < wanted && !walk.is_done() {
            let Some(mut copy) = self.spare_session(&cx.nodes, cx.plan, set_clock).await else {
                self.most_in_flight = self.in_flight.len();
                break;
            };
            let chunk = Chunk::next_of(walk, &mut self.main.session).await?;
            walk.advance_to(chunk.end.clone());
            let (mut task, sent, start) = (JoinSet::new(), chunk.clone(), self.next_start.max(Instant::now()));
            task.spawn(async move {
                Wait::new("the chunk's turn", start.saturating_duration_since(Instant::now()), Stop::BY_DROP)
                    .sit_out()
                    .await;
                let attempt = copy.copy(&sent).await;
                (copy, attempt)
            });
            self.in_flight.push_back(InFlight { chunk, task });
            self.next_start = start + time.commit() / time.in_flight();
        }
        Ok(())
    }

    /// `None` where the account or the server has no connection left.
    async fn spare_session(&mut self, nodes: &Nodes, plan: &Plan, set_clock: &str) -> Option<CopySession> {
        if let Some(idle) = self.idle.pop() {
            return Some(idle);
        }
        let mut copy = CopySession::open(nodes, plan, self.statement, self.table).await.ok()?;
        copy.session.query(set_clock).await.ok().map(|_| copy)
    }

    /// Chunks in flight are awaited in key order, so all postponed ones lie before them.
    fn lowest_unfinished(&self) -> Option<&Chunk> {
        self.postponed.lowest().or(self.in_flight.front().map(|it| &it.chunk))
    }

    /// Tries a postponed chunk again, or awaits the first one in flight, or else tries a new one.
    async fn next_attempt(&mut self, walk: &mut KeyWalk<'_>) -> Result<(Chunk, Attempt), ClusterError> {
        if let Some(chunk) = self.postponed.take(walk.is_done() && self.in_flight.is_empty()) {
            let attempt = self.main.copy(&chunk).await;
            return Ok((chunk, attempt));
        }
        let Some(InFlight { chunk, mut task }) = self.in_flight.pop_front() else {
            let (chunk, attempt) = self.try_next(walk).await?;
            walk.advance_to(chunk.end.clone());
            return Ok((chunk, attempt));
        };
        let Some(Ok((copy, attempt))) = task.join_next().await else {
            return Err(ClusterError::Unusable { node: self.main.session.node().to_owned() });
        };
        self.idle.push(copy);
        Ok((chunk, attempt))
    }

    async fn try_next(&mut self, walk: &mut KeyWalk<'_>) -> Result<(Chunk, Attempt), ClusterError> {
        let chunk = Chunk::next_of(walk, &mut self.main.session).await?;
        let attempt = self.main.copy(&chunk).await;
        Ok((chunk, attempt))
    }

    /// Copies what an attempt has left of its chunk, however often clients get in the way. Returns all its rows.
    async fn finish(
        &mut self,
        cx: &mut Context<'_>,
        size: &mut ChunkSize,
        mut chunk: Chunk,
        mut attempt: Attempt,
    ) -> Result<u64, ClusterError> {
        let mut rest = KeyWalk::new(self.ranges.clone(), *size, chunk.after.clone(), chunk.end.clone());
        rest.outlasts_conflicts = true;
        let mut rows = 0;
        loop {
            match attempt {
                Ok(copied) => {
                    // The time of a shortened chunk says nothing about the size that was asked for.
                    if copied.upto == chunk.end {
                        rest.size.adapt_to_work(chunk.size, work_of(copied.took, rest.size.time));
                    }
                    rest.advance_to(copied.upto);
                    rows += copied.rows;
                }
                Err(error) => {
                    if rest.is_held_up() {
                        cx.run.reporter.report_waiting(&format!("Clients hold rows of {}.", self.table.table));
                    }
                    rest.recover(&mut self.main.session, chunk.size, error).await?;
                }
            }
            if rest.is_done() {
                *size = rest.size;
                return Ok(rows);
            }
            self.throttle.wait(cx, &mut self.main.session).await;
            (chunk, attempt) = self.try_next(&mut rest).await?;
        }
    }

    /// Copies the rows that the shadow table lacks in one range of keys.
    pub(crate) async fn copy_range(
        mut self,
        cx: &mut Context<'_>,
        after: Option<Key>,
        mut last: Option<Key>,
    ) -> Result<(), ClusterError> {
        if last.is_none() {
            last = last_key(&mut self.main.session, &self.table.rows.chunks).await?;
        }
        if let Some(last) = last {
            let time = ChunkTime::new(cx.plan.policy.max_stall, self.main.session.round_trip()).for_copy();
            let mut walk = KeyWalk::new(self.ranges.clone(), ChunkSize::new(time), after, last);
            while !walk.is_done() {
                let (chunk, attempt) = self.next_attempt(&mut walk).await?;
                self.finish(cx, &mut walk.size, chunk, attempt).await?;
                self.throttle.wait(cx, &mut self.main.session).await;
            }
        }
        self.main.session.close().await;
        Ok(())
    }
}

/// The server's part of a chunk's time. Commits vary, so a quick one must not make the rows seem free.
fn work_of(took: Duration, time: ChunkTime) -> Duration {
    took.saturating_sub(time.commit()).max(time.work() / 4)
}

/// Whether the shadow table has a new AUTO_INCREMENT column. Its numbers must follow the order of the rows.
async fn adds_auto_increment(nodes: &mut Nodes, table: &ShadowTable) -> Result<bool, ClusterError> {
    const AUTO_INCREMENT_QUERY: &str = "SELECT column_name FROM information_schema.columns WHERE table_schema = ? AND table_name = ? \
                           AND extra LIKE '%auto_increment%'";
    let (shadow, sql) = (table.shadow(), format!("{AUTO_INCREMENT_QUERY} EXCEPT {AUTO_INCREMENT_QUERY}"));
    let names = (&shadow.database, &shadow.table, &table.table.database, &table.table.table);
    Ok(table.rows.keyless.is_some() || !nodes.writer_observer().await?.query_with(&sql, names).await?.is_empty())
}
