//! Runs one backfill statement in chunks along the primary key.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::chunk_size::ChunkSize;
use super::marks::{Mark, Marks};
use super::objections::triggers;
use super::ranges::{Ranges, last_key};
use super::throttle::{OtherWriters, wait_for_room};
use super::{Count, PROGRESS, Retries, begin, commit, is_too_large, lock, locking, looks_back, report_started};
use crate::cluster::{ClusterError, quote_name};
use crate::dml::Chunks;
use crate::engine::apply::context::Context;
use crate::engine::apply::session::connection::MigrationSession;
use crate::engine::apply::session::is_saved;
use crate::engine::apply::step::checkpoint::between_chunks;
use crate::event::Event;
use crate::plan::PlannedStatement;

/// Runs the remaining chunks of the statement, starting at `mark`. Returns the changed rows, including earlier attempts.
pub(super) async fn run(
    cx: &mut Context<'_>,
    open: &mut MigrationSession,
    marks: &Marks,
    statement: &PlannedStatement,
    mark: Option<Mark>,
) -> Result<Count, ClusterError> {
    let Some(parts) = statement.rows().and_then(|rows| rows.parts.as_ref()) else { return Ok(Count::default()) };
    if mark.is_some() {
        open.advance(cx.plan, statement.index, statement.index).await?;
    }
    open.reach(cx, statement).await?;
    let mark = match mark {
        Some(mark) => Some(mark),
        None => first_mark(cx, open, marks, parts).await?,
    };
    // The table is empty.
    let Some(mark) = mark else {
        open.row_count = 0;
        return Ok(Count::default());
    };
    if !mark.done {
        report_started(cx, open.session.node(), statement);
    }
    // All chunks share one NOW(), as a single statement would. Not with ON UPDATE timestamps or triggers: time must not go back.
    if !parts.stamps && triggers(cx, &parts.table).await?.is_empty() {
        open.session.query(&format!("SET SESSION timestamp = {}", mark.began)).await?;
    }
    let mut pace = ChunkSize::at_distance(open.session.round_trip());
    if let Some(deletion) = &statement.deletes {
        pace.count_cascades(deletion.fan_out());
    }
    let ranges = Ranges::of(&mut open.session, parts).await?;
    let mut locking = locking(cx, statement);
    // The statement's own tables would compute all groups for each chunk.
    if let (Some(query), Some(shown), [_, ..]) = (&mut locking, &parts.shown, parts.grouped.as_slice()) {
        *query = format!("SELECT COUNT(*) FROM {} AS {} WHERE TRUE", parts.table.quoted(), quote_name(shown));
    }
    let divided = Divided { statement, parts, marks, locking, row_count: open.row_count };
    let (mut upto, mut done, mut count) =
        (mark.upto, mark.done, Count { changed: mark.changed, matched: mark.changed });
    let (started, mut reported, mut looked) = (Instant::now(), Instant::now(), Instant::now());
    let (mut retries, mut others) = (Retries::default(), OtherWriters::default());
    while !done {
        cx.request.is_half_way = upto.is_some();
        let end = ranges.end(&mut open.session, upto.as_deref(), Some(&mark.last), pace.size()).await?;
        let end = end.unwrap_or_else(|| mark.last.clone());
        let work = match divided.part(cx, open, (upto.as_deref(), &end), end == mark.last, count).await {
            Ok((now, work)) => {
                (count, done, retries) = (now, end == mark.last, Retries::default());
                upto = Some(end);
                work
            }
            Err(error) if retries.allow(&error) => {
                open.session.query("ROLLBACK").await?;
                pace.shrink_after_conflict();
                retries.back_off().await;
                continue;
            }
            Err(error) if is_too_large(&error) && pace.size() > 1 => {
                open.session.query("ROLLBACK").await?;
                pace.too_large();
                continue;
            }
            Err(error) => return Err(error),
        };
        let rest = pace.took(work);
        if reported.elapsed() > PROGRESS {
            reported = Instant::now();
            let seconds = started.elapsed().as_secs_f64();
            cx.report(Event::RowsProgress { statement: statement.index, rows: count.changed, seconds, pace: None });
        }
        // Two round trips pass before the next chunk starts its work, and they count towards the pause.
        let rest = rest.saturating_sub(open.session.round_trip() * 2);
        if !rest.is_zero() && others.are_active(cx.nodes.last_committed(cx.nodes.writer).await.ok(), Instant::now()) {
            sleep(rest).await;
        }
        wait_for_room(&mut cx.nodes, &mut looked).await;
        if !done {
            between_chunks(cx, Some(&mut open.session)).await;
        }
    }
    open.session.query("SET SESSION timestamp = DEFAULT").await?;
    Ok(count)
}

/// Writes the first progress mark with the table's current last key; later rows are not backfilled. `None` if the table is empty.
async fn first_mark(
    cx: &mut Context<'_>,
    open: &mut MigrationSession,
    marks: &Marks,
    parts: &Chunks,
) -> Result<Option<Mark>, ClusterError> {
    let Some(last) = last_key(&mut open.session, parts).await? else { return Ok(None) };
    open.save(cx).await?;
    marks.begin(&mut open.session, Some(&last)).await?;
    marks.read(&mut open.session).await
}

/// What all chunks of one statement share.
struct Divided<'a> {
    statement: &'a PlannedStatement,
    parts: &'a Chunks,
    marks: &'a Marks,
    /// The query that locks each chunk's rows first, without its key range.
    locking: Option<String>,
    /// `ROW_COUNT()` before the statement.
    row_count: i64,
}

impl Divided<'_> {
    /// Commits the chunk with keys after `from` up to `end`, together with its progress mark. `before` counts the rows of earlier
    /// chunks. Returns the new total, and the execution time without network and commit.
    async fn part(
        &self,
        cx: &mut Context<'_>,
        open: &mut MigrationSession,
        (from, end): (Option<&[String]>, &[String]),
        is_last: bool,
        before: Count,
    ) -> Result<(Count, Duration), ClusterError> {
        let Self { statement, parts, marks, .. } = self;
        // Later chunks must not overwrite LAST_INSERT_ID(), which belongs to the statement's first row.
        let keeps_id = before.changed > 0 && is_saved(cx);
        let start =
            if keeps_id { "START TRANSACTION; SET @galera_schema_id = LAST_INSERT_ID()" } else { "START TRANSACTION" };
        begin(&mut open.session, statement, true, start).await?;
        let began = Instant::now();
        if let Some(query) = &self.locking {
            lock(
                &mut open.session,
                &format!("{query} AND {} FOR UPDATE", parts.range(parts.shown.as_deref(), from, end)),
            )
            .await?;
        }
        open.row_count = self.row_count;
        let outcome = open.execute(&parts.statement(&statement.execute, from, end), looks_back(statement)).await?;
        let on_the_way = open.session.round_trip() * (1 + u32::from(self.locking.is_some()));
        let (work, mut count) = (began.elapsed().saturating_sub(on_the_way), before);
        count.add(&outcome);
        if keeps_id {
            open.session.query("SET SESSION last_insert_id = @galera_schema_id").await?;
        }
        marks.advance(&mut open.session, from, Some(end), outcome.affected_rows, is_last).await?;
        open.row_count = if is_last { i64::try_from(count.changed).unwrap_or(i64::MAX) } else { self.row_count };
        if is_last || before.changed == 0 && count.changed > 0 {
            open.save(cx).await?;
        }
        commit(&mut open.session).await?;
        Ok((count, work))
    }
}
