//! Runs the row changes of a migration exactly once, in the migration's session on one node in service.
//!
//! Each transaction also writes a progress mark in the journal's database. After a kill or an unanswered COMMIT, the mark shows
//! whether it committed. A statement is sent as written, unless it is too large for the policy or gets in the way of clients:
//! then it runs in chunks along the primary key. A small one whose chunks would not be exact stays whole, and gets a fence instead.
//!
//! A chunk that exceeds `wsrep_max_ws_rows` is halved. One that conflicts with a client (errors 1020, 1205, 1213) is halved and
//! retried, up to 20 times.
//!
//! A chunk of an UPDATE or DELETE does not wait for a row of its table that a client has locked. It lets go of its rows and is
//! halved; only a chunk of one row waits. Otherwise the two could deadlock, and the server would abort the client. That can still
//! happen, as with the plain statement, over rows of other tables (a join, a trigger, a cascade), in a statement that runs whole,
//! and in a replay or rescan.
//!
//! A chunk holds at most 20,000 rows, with those that a DELETE cascades into, and 4 MB of long values. Where even 50 rows take
//! longer than planned, as with a subquery that each chunk repeats, a chunk takes twice their time. Chunks walk the whole primary
//! key. But if an index finds up to 50,000 rows of a larger table, only those are counted and locked. A statement that was sent
//! whole and waits beside clients for two seconds is rolled back and begun again.
//!
//! A copy has up to six chunks in flight, so that the server works on one while the others commit. A chunk that meets a client's
//! lock is postponed up to three times before it is halved. A copy has one in flight under `--throttle`, and where it numbers the
//! rows. So has a row change: its mark commits with each chunk.

pub(super) mod cells;
pub(crate) mod chunk_size;
mod chunks;
mod clients_values;
mod clock;
mod copy_session;
mod duplicates;
mod history;
mod marks;
mod objections;
mod postponed;
pub(super) mod progress;
pub(crate) mod ranges;
pub(crate) mod recorder;
mod retries;
mod scan;
mod scope;
pub(super) mod table_copy;
pub(super) mod throttle;
mod trial_run;
pub(super) mod walk;
mod whole_limits;

use std::time::Duration;

use clients_values::{Extent, fill_partly_written_rows, without_copied_rows};
use marks::{Mark, Marks};
pub(crate) use marks::{Stage, forget_mark, stage_of};
pub(crate) use retries::Retries;
pub(super) use retries::is_lock_conflict;
use scope::Scope;
use whole_limits::{TooLarge, retries_exhausted_error};

use super::context::Context;
use super::context::fence::Fence;
use super::context::migration_session::{MigrationSession, TEXT_NOT_JOURNALED};
use super::context::tool_request::RowsLeft;
use super::step::standby_fence;
use crate::cluster::transaction::BEGIN_SQL;
use crate::cluster::{ClusterError, Outcome, Session};
use crate::consent::{Question, Risk};
use crate::dml::{Chunks, updated_rows_clause};
use crate::engine::runtime::reporter::Reporter;
use crate::event::Event;
use crate::plan::{MAX_ROWS_PER_TRANSACTION, Plan, PlannedStatement, RowWork};
use crate::reason_code::ReasonCode;
use crate::run::Fault;
use crate::server_error;
use crate::sql::{Dialect, dialect_after, quote_name, without_secrets};

/// How many attempts a statement gets as one transaction, before lock conflicts make it run in chunks.
const UNCHUNKED_ATTEMPTS: u32 = 2;
/// The most rows that run as one transaction if the plan sets no limit.
const DEFAULT_MAX_UNCHUNKED_ROWS: u64 = MAX_ROWS_PER_TRANSACTION / 10;

const REPEATABLE_READ_SQL: &str = "SET TRANSACTION ISOLATION LEVEL REPEATABLE READ; ";

/// How long a write of the program's own may go unanswered. Somebody's DDL in TOI holds up its commit.
const OWN_WRITE_TIMEOUT: Duration = Duration::from_secs(3600);

/// How often a backfill reports its progress.
pub(super) const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);

/// Whether the transaction exceeded `wsrep_max_ws_rows` or `wsrep_max_ws_size`. Rows written by triggers count, so only the
/// server knows what fits.
pub(crate) fn is_too_large(error: &ClusterError) -> bool {
    const TOO_LARGE_MESSAGES: [&str; 3] = ["wsrep_max_ws_rows", "Maximum writeset size", "Message too long"];
    error.server_message().is_some_and(|message| TOO_LARGE_MESSAGES.iter().any(|sign| message.contains(sign)))
}

/// The `Changed` and `Rows matched` figures of the server, summed over statements or chunks.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Count {
    pub(crate) changed: u64,
    matched: u64,
    warnings: u64,
    /// The chunks that this process has committed.
    pub(crate) chunks: u64,
}

impl Count {
    /// What earlier attempts have committed.
    fn of(mark: &Mark) -> Self {
        Self { changed: mark.changed, matched: mark.changed, ..Self::default() }
    }

    fn add(&mut self, outcome: &Outcome) {
        // `Rows matched: 5  Changed: 0  Warnings: 0`
        let matched = outcome.info.strip_prefix("Rows matched: ").and_then(|rest| rest.split(' ').next()?.parse().ok());
        self.changed += outcome.affected_rows;
        self.warnings += u64::from(outcome.warnings);
        self.matched += matched.unwrap_or(outcome.affected_rows);
    }
}

/// Adds to a fault what the pass has committed, as its progress mark shows it. If that cannot be read, anything may be committed.
pub(crate) async fn with_progress(cx: &mut Context<'_>, statements: &[&PlannedStatement], fault: Fault) -> Fault {
    let Ok(marks) = Marks::of(cx, statements.first().map_or(0, |first| first.index)).await else { return fault };
    let Ok(observer) = cx.nodes.writer_observer().await else { return fault };
    match marks.read(observer).await {
        Ok(None) => Fault { left_nothing: !statements.iter().any(|it| history::is_deleted_by(it)), ..fault },
        // Only a chunked statement sets `last`. It has committed nothing until `upto` is set.
        Ok(Some(mark)) if !mark.last.is_empty() => Fault { left_nothing: mark.upto.is_none(), ..fault },
        Ok(Some(mark)) => Fault { next_statement: mark.next_statement(), ..fault },
        Err(_) => fault,
    }
}

/// What the attempts at one transaction have shown so far.
#[derive(Default)]
struct Attempts {
    retries: Retries,
    /// The statement is not tried whole, or not again.
    takes_chunks: bool,
    /// Why the statement must not run in chunks after all.
    objection: Option<String>,
}

/// Runs the statements of one transaction, whole or in chunks, resuming from the progress mark and retrying on conflicts.
pub(crate) async fn run_unit(cx: &mut Context<'_>, statements: &[&PlannedStatement]) -> Result<Count, ClusterError> {
    let has_move = statements.iter().filter_map(|one| one.rows()).any(|rows| rows.uncopied.is_some());
    match Box::pin(run_as_planned(cx, statements)).await {
        Err(error) if has_move && error.code() == Some(server_error::DUP_ENTRY) => {
            let around = Vec::from_iter(statements.iter().copied().map(without_copied_rows));
            Box::pin(run_as_planned(cx, &Vec::from_iter(&around))).await
        }
        done => done,
    }
}

/// Runs the statements of one transaction within a batch. `None`: nothing is committed, and they need a pass of their own.
pub(crate) async fn run_unit_in_batch(
    cx: &mut Context<'_>,
    statements: &[&PlannedStatement],
) -> Result<Option<Count>, ClusterError> {
    let Some(first) = statements.first().filter(|first| !history::is_deleted_by(first)) else { return Ok(None) };
    let marks = Marks::of(cx, first.index).await?;
    let divisible = first.rows().filter(|rows| statements.len() == 1 && rows.parts.is_some());
    // Where nothing is left to decide, the transaction begins in the request that looks whether the session lives.
    let mut open = match divisible {
        None => MigrationSession::take_for(cx, Some(first), &[&begin_whole_sql(&marks, statements, true)]).await?,
        Some(_) => MigrationSession::take(cx).await?,
    };
    let mut attempts = Attempts::default();
    if let Some(rows) = divisible
        && (scope_if_chunked(cx, &mut open, (first, None), rows, &mut attempts).await?.is_some()
            || attempts.objection.is_some())
    {
        open.put_back(cx);
        return Ok(None);
    }
    let done = transaction(cx, &mut open, &marks, statements, None, (0, divisible.is_some())).await;
    if let Ok(Ok(count)) = done {
        open.put_back(cx);
        return Ok(Some(count));
    }
    open.session.close().await;
    match done {
        Err(error) if !attempts.retries.allow(&error) && !is_too_large(&error) => Err(error),
        _ => Ok(None),
    }
}

async fn run_as_planned(cx: &mut Context<'_>, statements: &[&PlannedStatement]) -> Result<Count, ClusterError> {
    let Some(first) = statements.first() else { return Ok(Count::default()) };
    let marks = Marks::of(cx, first.index).await?;
    if statements.iter().any(|statement| statement.execute.is_empty()) {
        return Err(withheld_text_error(first, marks.read(cx.nodes.writer_observer().await?).await?));
    }
    let old_versions = if statements.len() == 1 { Box::pin(history::delete_oldest(cx, first)).await? } else { 0 };
    let (divided, copied_first) = match statements {
        [insert, delete] if delete.rows().is_some_and(|rows| rows.archives) => (delete, Some(*insert)),
        _ => (first, None),
    };
    let divisible = divided.rows().filter(|rows| (statements.len() == 1 || rows.archives) && rows.parts.is_some());
    let commits_itself = statements.iter().filter_map(|one| one.rows()).any(RowWork::commits_itself);
    let mut attempts = Attempts { takes_chunks: cx.request.takes_chunks, ..Attempts::default() };
    let (mut open, count) = loop {
        let mut open = MigrationSession::take(cx).await?;
        let mark = marks.read(&mut open.session).await?;
        let chunked = match divisible.filter(|_| mark.is_none() && !commits_itself && attempts.objection.is_none()) {
            Some(rows) => scope_if_chunked(cx, &mut open, (divided, copied_first), rows, &mut attempts).await?,
            None => None,
        };
        let keeps_losing = attempts.retries.count() == UNCHUNKED_ATTEMPTS && divisible.is_some_and(|it| it.needs_fence);
        if chunked.is_some() || keeps_losing {
            Box::pin(standby_fence::raise(cx, divided)).await?;
        }
        let may_be_chunked = divisible.is_some() && attempts.objection.is_none() && mark.is_none();
        let attempt = (attempts.retries.count(), may_be_chunked);
        let why_whole =
            attempts.objection.as_deref().or_else(|| statements.iter().find_map(|it| it.rows()?.whole.as_deref()));
        let done = match (&mark, chunked) {
            (Some(mark), _) if mark.done => Ok(Count::of(mark)),
            (Some(Mark { last, .. }), _) if divisible.is_some() && !last.is_empty() => {
                Box::pin(standby_fence::raise(cx, divided)).await?;
                chunks::run(cx, &mut open, &marks, (divided, copied_first), mark).await
            }
            _ if commits_itself => run_self_committing(cx, &mut open, &marks, statements, mark).await,
            (_, Some(scope)) => match trial_run::run(cx, &mut open, &scope).await {
                Ok(()) => chunks::run_in(cx, &mut open, &marks, &scope, None).await,
                // In the server's own order of the rows there may be none.
                Err(error) if error.code() == Some(server_error::DUP_ENTRY) && may_stay_whole(cx, first) => {
                    open.session.close().await;
                    attempts.objection = Some("a chunk would meet a duplicate key".to_owned());
                    continue;
                }
                Err(error) => Err(error),
            },
            _ if cx.plan.rolls_back => Err(chunks::blind_reset_error()),
            _ => match transaction(cx, &mut open, &marks, statements, mark, attempt).await {
                Ok(Ok(count)) => Ok(count),
                Err(error) if attempts.retries.allow(&error) => {
                    // Use a new session: this one's variables may hold values from the rolled-back transaction.
                    open.session.close().await;
                    let lost = format!("Statement {} has lost a conflict with clients, and is retried.", first.index);
                    cx.run.reporter.report_waiting(&lost);
                    attempts.retries.back_off().await;
                    continue;
                }
                Err(error) if is_lock_conflict(&error) => {
                    Err(retries_exhausted_error(error, &attempts.retries, why_whole))
                }
                Err(error) if !is_too_large(&error) || !may_be_chunked => Err(error),
                Ok(Err(too_large)) if !may_be_chunked => Err(too_large.into_error(why_whole)),
                _ => {
                    open.session.close().await;
                    attempts.takes_chunks = true;
                    continue;
                }
            },
        };
        match done {
            Ok(count) => break (open, count),
            Err(error) => {
                open.session.close().await;
                return Err(error);
            }
        }
    };
    let count = Count { changed: count.changed + old_versions, matched: count.matched + old_versions, ..count };
    if cx.request.values.is_some() {
        cx.request.rows_left.set(RowsLeft {
            values: open.values().await?,
            changed: count.changed,
            matched: count.matched,
            chunks: count.chunks,
            warnings: count.warnings,
            first_warning: cx.request.first_warning.take(),
        });
    }
    open.put_back(cx);
    Ok(count)
}

/// The error for a statement whose text is withheld. One that has begun must not be sent again as it is.
fn withheld_text_error(statement: &PlannedStatement, mark: Option<Mark>) -> ClusterError {
    let parts = statement.rows().and_then(|rows| rows.parts.as_ref());
    let rest = match (mark, parts) {
        (None, _) => String::new(),
        (Some(Mark { done: true, .. }), _) => " This one is complete.".to_owned(),
        (Some(Mark { upto, last, .. }), Some(parts)) if !last.is_empty() => format!(
            " This one has begun. To finish it, add this to its condition: AND {}",
            parts.range(parts.shown.as_deref(), upto.as_deref(), &last)
        ),
        (Some(mark), _) => {
            mark.next_statement().map_or_else(String::new, |next| format!(" These begin at statement {next}."))
        }
    };
    ClusterError::Unsupported(format!("{TEXT_NOT_JOURNALED}{rest}"))
}

/// Whether a statement that cannot run in chunks may be sent as one transaction.
fn may_stay_whole(cx: &Context<'_>, statement: &PlannedStatement) -> bool {
    statement.rows().is_none_or(|rows| !rows.large)
        || cx.consent().allows(Risk::LargeWriteSet, &statement.source.subject())
}

/// The dialect that the migration's SET statements have left for a statement.
fn dialect_of(plan: &Plan, statement: &PlannedStatement) -> Dialect {
    dialect_after(&statement.source.session, plan.dialect())
}

/// The scope of a statement that must run in chunks; `None` if it runs whole. An archiving is `copied_first` by an INSERT.
async fn scope_if_chunked<'a>(
    cx: &mut Context<'_>,
    open: &mut MigrationSession,
    (statement, copied_first): (&'a PlannedStatement, Option<&'a PlannedStatement>),
    rows: &'a RowWork,
    attempts: &mut Attempts,
) -> Result<Option<Scope<'a>>, ClusterError> {
    let is_planned = statement.is_decided_by(ReasonCode::InChunks);
    let Some(parts) = rows.parts.as_ref().filter(|_| rows.chunks_freely() || is_planned || attempts.takes_chunks)
    else {
        return Ok(None);
    };
    open.run_steps_before(cx.pass, statement).await?;
    let scope = Box::pin(Scope::of(&mut cx.nodes, cx.plan, open, (statement, copied_first), parts)).await?;
    let may_run_whole =
        attempts.retries.count() < UNCHUNKED_ATTEMPTS && !attempts.takes_chunks && scope.fits_one_write_set();
    if may_run_whole
        && !(rows.chunks_freely() && Box::pin(scope.should_chunk_for_clients(&mut cx.nodes, &cx.watcher, open)).await?)
    {
        return Ok(None);
    }
    let mut objection = Box::pin(objections::why_not_chunkable(&mut cx.nodes, cx.plan, open, statement)).await?;
    if objection.is_none() && !is_planned {
        objection = Box::pin(objections::why_not_unplanned(cx, statement, rows)).await?;
    }
    let Some(why) = objection else { return Ok(Some(scope)) };
    if !may_run_whole && !may_stay_whole(cx, statement) {
        let cause = format!(
            "Statement {} was not sent. It cannot run in chunks, because {why}. As one transaction it would hold the whole \
             cluster up.",
            statement.index
        );
        return Err(Question::new(Risk::LargeWriteSet, &statement.source.subject(), cause).into());
    }
    attempts.objection = Some(why);
    Ok(None)
}

/// Runs the statements in one transaction. `mark` is set if an earlier attempt committed those before a failed statement.
/// The caller must close the session unless the transaction has committed.
async fn transaction(
    cx: &mut Context<'_>,
    open: &mut MigrationSession,
    marks: &Marks,
    statements: &[&PlannedStatement],
    mark: Option<Mark>,
    attempt: (u32, bool),
) -> Result<Result<Count, TooLarge>, ClusterError> {
    let node = cx.nodes.all.iter().position(|it| it.name == open.session.node());
    cx.session.working = node.map(|node| (node, open.session.thread_id()));
    let ended = Box::pin(send_transaction(cx, open, marks, statements, mark, attempt)).await;
    cx.session.working = None;
    ended
}

/// Ends the statement of a transaction that a signal has dropped. While it waits for a row, the server does not see that its
/// connection is gone, and keeps its locks.
pub(crate) async fn kill_dropped_statement(cx: &mut Context<'_>) {
    if let Some((node, thread)) = cx.session.working.take()
        && let Err(error) = cx.nodes.connector.kill_query(&cx.nodes.all[node], thread).await
    {
        tracing::warn!("The statement could not be stopped: {error}");
    }
}

async fn send_transaction(
    cx: &mut Context<'_>,
    open: &mut MigrationSession,
    marks: &Marks,
    statements: &[&PlannedStatement],
    mark: Option<Mark>,
    (attempt, may_be_chunked): (u32, bool),
) -> Result<Result<Count, TooLarge>, ClusterError> {
    let next = mark.as_ref().and_then(Mark::next_statement);
    if let Some(next) = next {
        open.advance(cx.plan, next, next).await?;
    }
    let statements: Vec<&PlannedStatement> = statements.iter().filter(|one| Some(one.index) >= next).copied().collect();
    let Some(first) = statements.first() else { return Ok(Ok(Count::default())) };
    open.run_steps_before(cx.pass, first).await?;
    Marks::send_begin(&mut open.session, &begin_whole_sql(marks, &statements, mark.is_none())).await?;
    let (upto, mut count) = (mark.and_then(|mark| mark.upto), Count::default());
    for statement in &statements {
        open.run_steps_before(cx.pass, statement).await?;
        if attempt == 0 {
            report_started(&cx.run.reporter, open.session.node(), statement);
        }
        clock::stop_if_shared(cx, open, marks, statement).await?;
        let (node, thread) = (open.session.node().to_owned(), open.session.thread_id());
        let sent = Box::pin(send_whole(cx.plan, open, statement));
        let outcome = match statement.rows().filter(|_| may_be_chunked) {
            Some(rows) => Box::pin(scan::unless_starved(&mut cx.nodes, rows, (&node, thread), sent)).await?,
            None => sent.await?,
        };
        if let Some(too_large) = TooLarge::of(cx, statement, &outcome, may_be_chunked) {
            return Ok(Err(too_large));
        }
        // An archived row counts once.
        if statement.rows().is_some_and(|rows| rows.archives) {
            count = Count::default();
        }
        count.add(&outcome);
        cx.request.note_warning(&mut open.session, &outcome).await?;
        if open.shares_clock {
            clock::restart(open).await?;
        }
    }
    if statements.last().and_then(|it| it.rows()).is_some_and(|rows| rows.transaction.is_some()) {
        // The migration's own COMMIT comes between this statement and the next.
        open.row_count = 0;
    }
    open.save(cx).await?;
    let marks = marks.for_statements(&statements);
    marks.commit(&cx.watcher.fence, &mut open.session, (upto.as_deref(), None), count.changed, true).await?;
    Ok(Ok(count))
}

/// The request that begins a transaction whose statements run whole, and inserts its progress mark if it `needs_mark`.
///
/// It has the session's isolation level. Only what the run has made of a statement may need locks on all that it reads: an archiving
/// in one transaction, or a copy that leaves out the rows of clients.
fn begin_whole_sql(marks: &Marks, statements: &[&PlannedStatement], needs_mark: bool) -> String {
    let needs_locks = |rows: &RowWork| {
        rows.archives || rows.locks_source && rows.parts.as_ref().is_some_and(|parts| parts.only_where.is_some())
    };
    let level = if statements.iter().filter_map(|it| it.rows()).any(needs_locks) { REPEATABLE_READ_SQL } else { "" };
    let mark = if needs_mark { format!("; {}", marks.begin_sql(None)) } else { String::new() };
    format!("{level}{BEGIN_SQL}{mark}")
}

/// Sends a statement as it is written. Only a first fill of new columns leaves out the rows in which clients have stored a value.
async fn send_whole(
    plan: &Plan,
    open: &mut MigrationSession,
    statement: &PlannedStatement,
) -> Result<Outcome, ClusterError> {
    let Some(parts) = statement.rows().and_then(|rows| rows.parts.as_ref()) else {
        return open.execute(&statement.execute, needs_session_state(statement)).await;
    };
    let filled = fill_partly_written_rows(plan, open, statement, Extent::All).await?;
    let sql = parts.unchunked_statement(&statement.execute);
    let outcome = open.execute_narrowed(&statement.execute, &sql, needs_session_state(statement)).await?;
    Ok(Outcome { affected_rows: outcome.affected_rows + filled, ..outcome })
}

/// Runs a procedure that commits by itself. No progress mark can commit with its rows, so it is never started twice.
async fn run_self_committing(
    cx: &mut Context<'_>,
    open: &mut MigrationSession,
    marks: &Marks,
    statements: &[&PlannedStatement],
    mark: Option<Mark>,
) -> Result<Count, ClusterError> {
    let mut count = Count::default();
    for (at, statement) in statements.iter().enumerate() {
        if mark.is_some() {
            return Err(ClusterError::Unsupported(format!(
                "Statement {} commits its rows in batches, and has stopped half-way. To begin it again could change rows \
                 twice. Check its rows, end the run with `schema abort`, and apply what is missing.",
                statement.index
            )));
        }
        // A procedure's COMMIT would remove a savepoint, so the state of the transaction must show an abort that a SET has lost.
        let was_open = at > 0 && is_in_transaction(&mut open.session).await?;
        open.run_steps_before(cx.pass, statement).await?;
        if was_open && !is_in_transaction(&mut open.session).await? {
            let why = "the server has ended the transaction".to_owned();
            return Err(ClusterError::Interrupted { node: open.session.node().to_owned(), why });
        }
        if at == 0 {
            marks.begin(&mut open.session, None).await?;
            if let Some(begun) = statement.rows().and_then(|rows| rows.transaction) {
                // A transaction without BEGIN has autocommit off, so another one follows each COMMIT of the procedure.
                let start = if begun == statement.index { "SET SESSION autocommit = 0" } else { "START TRANSACTION" };
                open.session.query(start).await?;
            }
        }
        report_started(&cx.run.reporter, open.session.node(), statement);
        count.add(&open.execute(&statement.execute, needs_session_state(statement)).await?);
    }
    cx.watcher.fence.check().await?;
    check_wsrep_on(&mut open.session).await?;
    open.session.query("COMMIT").await?;
    if statements.iter().any(|one| one.rows().is_some_and(|rows| rows.transaction == Some(one.index))) {
        open.session.query("SET SESSION autocommit = 1").await?;
    }
    open.save(cx).await?;
    marks.advance(&mut open.session, None, None, count.changed, true).await?;
    Ok(count)
}

async fn is_in_transaction(session: &mut Session) -> Result<bool, ClusterError> {
    Ok(session.query("SELECT @@in_transaction LIMIT 1").await?.scalar()? == Some(true))
}

/// Runs a statement, retrying on lock conflicts with clients. Returns the affected rows.
pub(crate) async fn run_with_retries(session: &mut Session, sql: &str) -> Result<u64, ClusterError> {
    let mut retries = Retries::default();
    loop {
        match session.execute(sql, None).await {
            Err(error) if retries.allow(&error) => {
                retries.back_off().await;
            }
            done => return Ok(done?.affected_rows),
        }
    }
}

fn needs_session_state(statement: &PlannedStatement) -> bool {
    statement.rows().is_some_and(|rows| rows.needs_session)
}

fn report_started(reporter: &Reporter<'_>, node: &str, statement: &PlannedStatement) {
    let sql = without_secrets(&statement.execute).into_owned();
    reporter.report(Event::RowsStarted { node: node.to_owned(), statement: statement.index, sql });
}

/// The `FROM .. WHERE ..` of the rows that an UPDATE changes. For a chunk, the key range is still to be added.
fn rows_clause(plan: &Plan, statement: &PlannedStatement, parts: &Chunks, is_chunk: bool) -> Option<String> {
    let rows = updated_rows_clause(&statement.execute, dialect_of(plan, statement))?;
    Some(match &parts.shown {
        // The statement's own tables would compute all groups for each chunk.
        Some(shown) if is_chunk && !parts.grouped.is_empty() => {
            format!("FROM {} AS {} WHERE TRUE", parts.table.quoted(), quote_name(shown))
        }
        _ => rows,
    })
}

/// Commits a transaction that has no progress mark. After an error the caller must roll back, or close the session.
pub(crate) async fn commit(fence: &Fence, session: &mut Session) -> Result<(), ClusterError> {
    fence.check().await?;
    check_wsrep_on(session).await?;
    session.commit(OWN_WRITE_TIMEOUT).await
}

/// Rolls back if a trigger or function has switched `wsrep_on` off, as the rows would not replicate.
async fn check_wsrep_on(session: &mut Session) -> Result<(), ClusterError> {
    if session.query("SELECT @@SESSION.wsrep_on").await?.scalar::<bool>()? == Some(true) {
        return Ok(());
    }
    session.roll_back().await?;
    Err(ClusterError::Server {
        node: session.node().to_owned(),
        code: 0,
        sqlstate: String::new(),
        message: "the statement, a trigger or a function has switched wsrep_on off, so its rows would not replicate"
            .to_owned(),
        grant: None,
    })
}
