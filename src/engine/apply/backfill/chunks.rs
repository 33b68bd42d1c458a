//! Runs one backfill statement in chunks along the primary key.

use tokio::time::Instant;

use super::chunk::{ChunkStart, Divided, row_lock_query};
use super::marks::{Mark, Marks};
use super::objections::triggers;
use super::ranges::last_key;
use super::recorder::Recorder;
use super::scope::Scope;
use super::throttle::Throttle;
use super::{Count, PROGRESS_INTERVAL, clock, report_started, sweep};
use crate::cluster::ClusterError;
use crate::dml::Chunks;
use crate::engine::apply::context::Context;
use crate::engine::apply::context::migration_session::MigrationSession;
use crate::event::Event;

/// Runs the chunks of a unit that the session has reached, from its `mark` on. Returns the changed rows, with those of earlier attempts.
pub(super) async fn run(
    cx: &mut Context<'_>,
    open: &mut MigrationSession,
    marks: &Marks,
    scope: &Scope<'_>,
    mark: Option<Mark>,
) -> Result<Count, ClusterError> {
    let &Scope { statement, chunks, copied_first, .. } = scope;
    let mark = match mark {
        Some(mark) => Some(mark),
        None => first_mark(cx, open, marks, chunks).await?,
    };
    // The table is empty.
    let Some(mark) = mark else {
        open.row_count = 0;
        return Ok(Count::default());
    };
    if !mark.done {
        for statement in copied_first.into_iter().chain([statement]) {
            report_started(&cx.run.reporter, open.session.node(), statement);
        }
    }
    // All chunks share one NOW(), as a single statement would. Not with ON UPDATE timestamps or triggers: time must not go back.
    let mut shares_time = !chunks.stamps && triggers(&mut cx.nodes, &chunks.table).await?.is_empty();
    let clock_of = statement.rows().and_then(|rows| rows.clock_of);
    // The chunks of an archiving copy what they delete at any time, so they need only the clock of an earlier statement.
    if clock_of.is_some() && clock_of != copied_first.map(|insert| insert.index) {
        clock::stop_if_shared(cx, open, marks, statement).await?;
        shares_time = true;
    } else if shares_time {
        open.session.query(&format!("SET SESSION timestamp = {}", mark.began)).await?;
    }
    open.shares_clock |= copied_first.is_some();
    let mut count = Count::of(&mark);
    let walk = Box::pin(scope.walk(&mut cx.nodes, cx.plan, open, (mark.upto, mark.last))).await?;
    let (start, locking) = (ChunkStart::of(open, scope, cx.nodes.speller.home()), row_lock_query(cx.plan, statement));
    // A replay after the chunks changes rows again, and its triggers have seen the values of clients.
    let is_final = walk.last_done_key().is_none() && !statement.watches.iter().any(|watch| watch.ends_after_rows);
    let (fill, known) = (cx.request.fill.clone().filter(|_| is_final), cx.request.fingerprints.clone());
    let recorder = match &fill {
        Some(fill) => Box::pin(Recorder::open(cx.nodes.writer_observer().await?, fill, &known)).await?,
        None => None,
    };
    let (row_count, fingerprints) = (open.row_count, Vec::new());
    let mut divided = Divided {
        statement,
        chunks,
        copied_first,
        shares_time,
        marks,
        start,
        locking,
        row_count,
        walk,
        recorder,
        fingerprints,
    };
    let (started, mut reported, mut throttle) = (Instant::now(), Instant::now(), Throttle::new());
    cx.note_working(Some(open));
    while !divided.walk.is_done() {
        cx.request.is_half_way = divided.walk.last_done_key().is_some();
        let rows = divided.walk.size.size();
        match divided.next_chunk(cx, open, count).await {
            Ok(total) => count = total,
            Err(error) => {
                divided.walk.recover(&mut open.session, rows, error).await?;
                continue;
            }
        }
        if reported.elapsed() > PROGRESS_INTERVAL {
            reported = Instant::now();
            let seconds = started.elapsed().as_secs_f64();
            cx.report(Event::RowsProgress { statement: statement.index, rows: count.changed, seconds, pace: None });
        }
        match divided.walk.is_done() {
            true => throttle.wait_for_nodes(cx).await,
            false => throttle.wait(cx, &mut open.session).await,
        }
    }
    if let Some(condition) = statement.rows().and_then(|rows| rows.sweep.as_deref()) {
        cx.request.is_half_way = true;
        count = Box::pin(sweep::run(cx, open, &mut divided, condition, count)).await?;
    }
    cx.note_working(None);
    clock::restart(open).await?;
    // The queries between the two statements of an archiving come last, when the archive is complete.
    let row_count = open.row_count;
    open.run_steps_before(cx.pass, statement).await?;
    open.row_count = row_count;
    if divided.recorder.is_some() {
        cx.request.filled.set(divided.fingerprints);
    }
    Ok(Count { chunks: divided.walk.passed, ..count })
}

/// Writes the first progress mark with the table's current last key; later rows are not backfilled. `None` if the table is empty.
async fn first_mark(
    cx: &mut Context<'_>,
    open: &mut MigrationSession,
    marks: &Marks,
    chunks: &Chunks,
) -> Result<Option<Mark>, ClusterError> {
    let Some(last) = last_key(&mut open.session, chunks).await? else { return Ok(None) };
    open.save(cx).await?;
    marks.begin(&mut open.session, Some(&last)).await?;
    marks.read(&mut open.session).await
}
