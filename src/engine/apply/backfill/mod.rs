//! Runs the row changes of a migration exactly once, in the migration's session on one node in service.
//!
//! Each transaction also writes a progress mark in the journal's database. After a kill or an unanswered COMMIT, the mark shows
//! whether it committed. A statement is sent as written, unless it is too large for one write set: then it runs in chunks along the
//! primary key. `way.rs` decides that.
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
mod chunk;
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
mod rewind;
mod scan;
mod scope;
mod self_committing;
mod sweep;
pub(super) mod table_copy;
pub(super) mod throttle;
mod trial_run;
mod unit;
pub(super) mod walk;
mod way;
mod whole;
mod whole_limits;

use std::time::Duration;

use clients_values::without_copied_rows;
use marks::{Mark, Marks};
pub(crate) use marks::{Stage, describe_progress, forget_mark, stage_of};
pub(crate) use retries::Retries;
pub(super) use retries::is_lock_conflict;
use rewind::Beginning;
use unit::Unit;
use way::{Attempts, Way};
use whole::Attempt;
use whole_limits::retries_exhausted_error;

use super::context::Context;
use super::context::fence::Fence;
use super::context::migration_session::{MigrationSession, TEXT_NOT_JOURNALED};
use super::context::tool_request::RowsLeft;
use super::step::standby_fence::{self, Need};
use crate::cluster::{ClusterError, Outcome, Session};
use crate::dml::{Chunks, updated_rows_clause};
use crate::engine::runtime::reporter::Reporter;
use crate::event::Event;
use crate::plan::{MAX_ROWS_PER_TRANSACTION, Plan, PlannedStatement, RowWork};
use crate::run::Fault;
use crate::server_error;
use crate::sql::{Dialect, dialect_after, quote_name, without_secrets};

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
    let Some(unit) = Unit::of(statements).filter(|unit| !history::is_deleted_by(unit.first)) else { return Ok(None) };
    let marks = Marks::of(cx, unit.first.index).await?;
    // Where nothing is left to decide or to note, the transaction begins in the request that looks whether the session lives.
    let mut open = if unit.divisible().is_some() || rewind::uses_variables(cx.plan, unit) {
        MigrationSession::take(cx).await?
    } else {
        let begin = whole::begin_sql(cx, &marks, unit, true);
        MigrationSession::take_for(cx, Some(unit.first), &[&begin]).await?
    };
    let (beginning, mut attempts) = (Beginning::reach(cx, &mut open, unit).await?, Attempts::default());
    let is_plain = matches!(way::choose(cx, &mut open, unit, &mut attempts).await?, Way::AsWritten);
    if !is_plain || attempts.objection.is_some() {
        open.put_back(cx);
        return Ok(None);
    }
    let attempt = Attempt { unit, mark: None, is_first: true, may_be_chunked: unit.divisible().is_some() };
    let count = match whole::send(cx, &mut open, &marks, attempt).await {
        Ok(Ok(count)) => Some(count),
        Err(error) if !is_lock_conflict(&error) && !is_too_large(&error) => {
            open.end(cx).await;
            return Err(error);
        }
        _ => Box::pin(beginning.go_back(cx, &mut open, unit)).await.map(|()| None)?,
    };
    open.put_back(cx);
    Ok(count)
}

async fn run_as_planned(cx: &mut Context<'_>, statements: &[&PlannedStatement]) -> Result<Count, ClusterError> {
    let Some(unit) = Unit::of(statements) else { return Ok(Count::default()) };
    let marks = Marks::of(cx, unit.first.index).await?;
    if statements.iter().any(|statement| statement.execute.is_empty()) {
        return Err(withheld_text_error(unit.first, marks.read(cx.nodes.writer_observer().await?).await?));
    }
    let old_versions = if statements.len() == 1 { Box::pin(history::delete_oldest(cx, unit.first)).await? } else { 0 };
    let mut open = MigrationSession::take(cx).await?;
    let count = match Box::pin(run_from_mark(cx, &mut open, &marks, unit)).await {
        Ok(count) => count,
        Err(error) => {
            open.end(cx).await;
            return Err(error);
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

/// Goes on where the unit's progress mark stands.
async fn run_from_mark(
    cx: &mut Context<'_>,
    open: &mut MigrationSession,
    marks: &Marks,
    unit: Unit<'_>,
) -> Result<Count, ClusterError> {
    match marks.read(&mut open.session).await? {
        Some(mark) if mark.done => Ok(Count::of(&mark)),
        // Up to format 10, `migrate` emptied the columns of a fill that its tool had rolled back.
        _ if cx.plan.rolls_back => Err(ClusterError::Unsupported(
            "The reset of a fill would now erase the values of clients too. End this run with `schema abort`, and empty the \
             columns yourself."
                .to_owned(),
        )),
        Some(mark) if unit.divisible().is_some() && !mark.last.is_empty() => {
            open.advance(cx.plan, unit.first.index, unit.first.index).await?;
            let Some(scope) = Box::pin(scope::Scope::of(cx, open, unit)).await? else { return Ok(Count::default()) };
            chunks::run(cx, open, marks, &scope, Some(mark)).await
        }
        mark if unit.work().any(RowWork::commits_itself) => {
            self_committing::run(cx, open, marks, unit.statements, mark).await
        }
        mark => run_until_committed(cx, open, marks, unit, mark).await,
    }
}

/// Makes attempts at a unit, each in the way that the earlier ones call for.
async fn run_until_committed(
    cx: &mut Context<'_>,
    open: &mut MigrationSession,
    marks: &Marks,
    unit: Unit<'_>,
    mark: Option<Mark>,
) -> Result<Count, ClusterError> {
    if let Some(next) = mark.as_ref().and_then(Mark::next_statement) {
        open.advance(cx.plan, next, next).await?;
    }
    let beginning = Beginning::reach(cx, open, unit).await?;
    let mut attempts = Attempts { is_too_large: cx.request.is_too_large, ..Attempts::default() };
    loop {
        match way::choose(cx, open, unit, &mut attempts).await? {
            Way::AsWritten => {}
            Way::BehindFence => {
                for statement in unit.statements {
                    Box::pin(standby_fence::raise(cx, statement, Need::Conflicts)).await?;
                }
            }
            Way::InChunks(scope) => {
                // Chunks that `row-by-row` has chosen in the place of a fence get none but that on the key.
                let need =
                    if attempts.retries.count() > 0 && !attempts.is_too_large { Need::Key } else { Need::Chunks };
                if !standby_fence::of(cx, unit.last, need).is_empty() {
                    standby_fence::ask_about_triggers(cx, &format!("Statement {} needs chunks.", unit.last.index))?;
                    Box::pin(standby_fence::raise(cx, unit.last, need)).await?;
                }
                match Box::pin(trial_run::run(cx, open, &scope)).await {
                    // In the server's own order of the rows there may be none.
                    Err(error)
                        if error.code() == Some(server_error::DUP_ENTRY) && way::may_stay_whole(cx, unit.first) =>
                    {
                        attempts.objection = Some("a chunk would meet a duplicate key".to_owned());
                        Box::pin(beginning.go_back(cx, open, unit)).await?;
                    }
                    tried => return chunks::run(cx, open, marks, &tried.map(|()| scope)?, None).await,
                }
            }
        }
        let (is_first, may_be_chunked) = (attempts.retries.count() == 0, attempts.may_be_chunked(unit));
        let sent = whole::send(cx, open, marks, Attempt { unit, mark: mark.clone(), is_first, may_be_chunked }).await;
        let why_whole = attempts.objection.as_deref().or_else(|| unit.work().find_map(|rows| rows.whole.as_deref()));
        let has_lost = match sent {
            Ok(Ok(count)) => return Ok(count),
            Err(error) if attempts.retries.allow(&error) => true,
            Err(error) if is_lock_conflict(&error) => {
                let exhausted = || retries_exhausted_error(error, &attempts.retries);
                return Err(attempts.question.clone().map_or_else(exhausted, ClusterError::from));
            }
            Err(error) if !is_too_large(&error) || !may_be_chunked => return Err(error),
            Ok(Err(too_large)) if !may_be_chunked => return Err(too_large.into_error(why_whole)),
            Err(_) | Ok(Err(_)) => false,
        };
        Box::pin(beginning.go_back(cx, open, unit)).await?;
        if has_lost {
            let lost = format!("Statement {} has lost a conflict with clients, and is retried.", unit.first.index);
            cx.run.reporter.report_waiting(&lost);
            attempts.retries.back_off().await;
        } else {
            attempts.is_too_large = true;
        }
    }
}

/// The error for a statement whose text is withheld. One that has begun must not be sent again as it is.
fn withheld_text_error(statement: &PlannedStatement, mark: Option<Mark>) -> ClusterError {
    let chunks = statement.rows().and_then(|rows| rows.chunks.as_ref());
    let rest = match (mark, chunks) {
        (None, _) => String::new(),
        (Some(Mark { done: true, .. }), _) => " This one is complete.".to_owned(),
        (Some(Mark { upto, last, .. }), Some(chunks)) if !last.is_empty() => format!(
            " This one has begun. To finish it, add this to its condition: AND {}",
            chunks.range(chunks.shown.as_deref(), upto.as_deref(), &last)
        ),
        (Some(mark), _) => {
            mark.next_statement().map_or_else(String::new, |next| format!(" These begin at statement {next}."))
        }
    };
    ClusterError::Unsupported(format!("{TEXT_NOT_JOURNALED}{rest}"))
}

/// The dialect that the migration's SET statements have left for a statement.
fn dialect_of(plan: &Plan, statement: &PlannedStatement) -> Dialect {
    dialect_after(&statement.source.session, plan.dialect())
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
fn rows_clause(plan: &Plan, statement: &PlannedStatement, chunks: &Chunks, is_chunk: bool) -> Option<String> {
    let rows = updated_rows_clause(&statement.execute, dialect_of(plan, statement))?;
    Some(match &chunks.shown {
        // The statement's own tables would compute all groups for each chunk.
        Some(shown) if is_chunk && !chunks.grouped.is_empty() => {
            format!("FROM {} AS {} WHERE TRUE", chunks.table.quoted(), quote_name(shown))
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
