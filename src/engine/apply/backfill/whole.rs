//! Sends a unit as it is written: in one transaction, to which only the progress mark is added.

use super::clients_values::{Extent, fill_partly_written_rows};
use super::marks::{Mark, Marks};
use super::recorder::Recorder;
use super::unit::Unit;
use super::whole_limits::{TooLarge, WriteSetCount};
use super::{Count, REPEATABLE_READ_SQL, clock, needs_session_state, report_started, scan};
use crate::cluster::transaction::BEGIN_SQL;
use crate::cluster::{ClusterError, Outcome};
use crate::engine::apply::context::Context;
use crate::engine::apply::context::migration_session::MigrationSession;
use crate::plan::{Plan, PlannedStatement, RowWork};

/// One attempt at a unit.
pub(super) struct Attempt<'a> {
    pub(super) unit: Unit<'a>,
    /// Set if a run up to format 10 has committed the statements before a failed one.
    pub(super) mark: Option<Mark>,
    pub(super) is_first: bool,
    /// If it turns out too large, the run goes on in chunks.
    pub(super) may_be_chunked: bool,
}

/// Runs the statements in one transaction. Unless that has committed, the caller must rewind or close the session.
pub(super) async fn send(
    cx: &mut Context<'_>,
    open: &mut MigrationSession,
    marks: &Marks,
    attempt: Attempt<'_>,
) -> Result<Result<Count, TooLarge>, ClusterError> {
    cx.note_working(Some(open));
    let ended = Box::pin(send_transaction(cx, open, marks, attempt)).await;
    cx.note_working(None);
    ended
}

async fn send_transaction(
    cx: &mut Context<'_>,
    open: &mut MigrationSession,
    marks: &Marks,
    Attempt { unit, mark, is_first, may_be_chunked }: Attempt<'_>,
) -> Result<Result<Count, TooLarge>, ClusterError> {
    let next = mark.as_ref().and_then(Mark::next_statement);
    let Some(unit) = Unit::of(&unit.statements[unit.statements.partition_point(|it| Some(it.index) < next)..]) else {
        return Ok(Ok(Count::default()));
    };
    Marks::send_begin(&mut open.session, &begin_sql(cx, marks, unit, mark.is_none())).await?;
    let (fill, known) = (cx.request.fill.clone(), cx.request.fingerprints.clone());
    let recorder = match &fill {
        Some(fill) => Box::pin(Recorder::open(cx.nodes.writer_observer().await?, fill, &known)).await?,
        None => None,
    };
    let clients_rows = match &recorder {
        Some(recorder) => Box::pin(recorder.all_clients_rows(&mut open.session)).await?,
        None => Default::default(),
    };
    let (mut count, mut write_set) = (Count::default(), WriteSetCount::new(unit, may_be_chunked));
    for statement in unit.statements {
        let outcome = send_in_its_place(cx, open, marks, statement, is_first).await?;
        if let Err(too_large) = write_set.add(cx, statement, &outcome) {
            return Ok(Err(too_large));
        }
        // An archived row counts once.
        if statement.rows().is_some_and(|rows| rows.archives) {
            count = Count::default();
        }
        count.add(&outcome);
    }
    if unit.last.rows().is_some_and(|rows| rows.transaction.is_some()) {
        open.run_steps_to(cx.pass, *unit.inside(cx.plan).end()).await?;
        // That is what the migration's own COMMIT leaves.
        open.row_count = 0;
    }
    let fingerprints = match &recorder {
        Some(recorder) => Some(Box::pin(recorder.all_fingerprints(&mut open.session, &clients_rows)).await?),
        None => None,
    };
    open.save(cx).await?;
    let upto = mark.and_then(|mark| mark.upto);
    let marks = marks.for_statements(unit.statements);
    marks.commit(&cx.watcher.fence, &mut open.session, (upto.as_deref(), None), count.changed, true).await?;
    fingerprints.into_iter().for_each(|fingerprints| cx.request.filled.set(fingerprints));
    Ok(Ok(count))
}

/// The request that begins the transaction, and inserts its progress mark if it `needs_mark`.
///
/// It has the migration's isolation level. Only what the run has made of a statement may need more: locks on all that an archiving
/// reads, or a copy that leaves out the rows of clients, and one snapshot for the fingerprints of a tool's fill.
pub(super) fn begin_sql(cx: &Context<'_>, marks: &Marks, unit: Unit<'_>, needs_mark: bool) -> String {
    let needs_locks = |rows: &RowWork| {
        rows.archives || rows.locks_source && rows.chunks.as_ref().is_some_and(|chunks| chunks.only_where.is_some())
    };
    let own_level = unit.first.rows().and_then(RowWork::isolation_sql).unwrap_or_default();
    let level =
        if cx.request.fill.is_some() || unit.work().any(needs_locks) { REPEATABLE_READ_SQL } else { &own_level };
    let mark = if needs_mark { format!("; {}", marks.begin_sql(None)) } else { String::new() };
    format!("{level}{BEGIN_SQL}{mark}")
}

/// Sends a statement after the SETs and queries that stand before it.
async fn send_in_its_place(
    cx: &mut Context<'_>,
    open: &mut MigrationSession,
    marks: &Marks,
    statement: &PlannedStatement,
    is_first: bool,
) -> Result<Outcome, ClusterError> {
    open.run_steps_before(cx.pass, statement).await?;
    if is_first {
        report_started(&cx.run.reporter, open.session.node(), statement);
    }
    clock::stop_if_shared(cx, open, marks, statement).await?;
    let (node, thread) = (open.session.node().to_owned(), open.session.thread_id());
    let sent = Box::pin(send_statement(cx.plan, open, statement));
    // Only a fence can help a statement that starves.
    let outcome = match statement.rows().filter(|rows| !rows.standby_fence.is_empty() && !cx.watcher.fence.is_up()) {
        Some(rows) => Box::pin(scan::unless_starved(&mut cx.nodes, rows, (&node, thread), sent)).await?,
        None => sent.await?,
    };
    cx.request.note_warning(&mut open.session, &outcome).await?;
    if open.shares_clock {
        clock::restart(open).await?;
    }
    Ok(outcome)
}

/// Sends a statement's own text. Only a first fill of new columns leaves out the rows in which clients have stored a value.
async fn send_statement(
    plan: &Plan,
    open: &mut MigrationSession,
    statement: &PlannedStatement,
) -> Result<Outcome, ClusterError> {
    let Some(chunks) = statement.rows().and_then(|rows| rows.chunks.as_ref()) else {
        return open.execute(&statement.execute, needs_session_state(statement)).await;
    };
    let filled = fill_partly_written_rows(plan, open, statement, Extent::All).await?;
    let sql = chunks.unchunked_statement(&statement.execute);
    let outcome = open.execute_narrowed(&statement.execute, &sql, needs_session_state(statement)).await?;
    Ok(Outcome { affected_rows: outcome.affected_rows + filled, ..outcome })
}
