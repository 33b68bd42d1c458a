//! Progress marks: rows of `change_mark` that commit together with a row change and record how far it has come.

use std::time::{Duration, Instant};

use super::{OWN_WRITE_TIMEOUT, check_wsrep_on};
use crate::cluster::journal::MARKS_TABLE;
use crate::cluster::transaction::{commit_sql, commit_without_savepoint_sql, lost_abort_as_conflict};
use crate::cluster::{ClusterError, Rows, Session};
use crate::engine::apply::context::Context;
use crate::engine::apply::context::fence::Fence;
use crate::plan::PlannedStatement;
use crate::server_error;
use crate::sql::hex_text;

const COLUMNS: &str = "run varchar(40) NOT NULL, unit int unsigned NOT NULL, done tinyint NOT NULL, upto text, last text, \
                       began decimal(20, 6) NOT NULL, changed bigint unsigned NOT NULL, PRIMARY KEY (run, unit)";

/// The committed progress of one row change, as read from the `change_mark` table.
#[derive(Clone)]
pub(super) struct Mark {
    pub(super) done: bool,
    /// The last primary key that is done. For a transaction without chunks: the index of the next statement.
    pub(super) upto: Option<Vec<String>>,
    /// The table's highest primary key when the backfill began. Empty for a transaction without chunks.
    pub(super) last: Vec<String>,
    /// When the row change began, as a Unix timestamp.
    pub(super) began: String,
    pub(super) changed: u64,
}

impl Mark {
    /// The index of the statement at which a partly committed group of statements resumes. Only runs up to format 10 have those.
    pub(super) fn next_statement(&self) -> Option<usize> {
        self.upto.as_ref()?.first()?.parse().ok()
    }
}

/// How much of a row change is committed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stage {
    NotBegun,
    HalfWay,
    Done,
}

/// `unit` is the index of the transaction's first statement.
pub(crate) async fn stage_of(cx: &mut Context<'_>, unit: usize) -> Result<Stage, ClusterError> {
    let marks = Marks::of(cx, unit).await?;
    Ok(match marks.read(cx.nodes.writer_observer().await?).await? {
        None => Stage::NotBegun,
        Some(Mark { done: true, .. }) => Stage::Done,
        Some(_) => Stage::HalfWay,
    })
}

/// A sentence on the rows that the chunks of the present pass have changed, if they are half done.
pub(crate) async fn describe_progress(cx: &mut Context<'_>) -> Option<String> {
    let last = *cx.pass.statements().last()?;
    let (rows, table) = (last.rows()?, format!("{}.{MARKS_TABLE}", cx.run.writer.database()));
    let marks = Marks { table, run: hex_text(cx.run.id()), unit: cx.pass.first_index(), calls_routine: false };
    let mark = marks.read(cx.nodes.writer_observer().await.ok()?).await.ok()?.filter(|mark| !mark.done)?;
    rows.describe_progress(last.index, &mark.upto?, &mark.last)
}

/// Reads and writes the progress mark of one row change.
pub(super) struct Marks {
    table: String,
    run: String,
    unit: usize,
    /// The transaction calls a procedure. If that commits unforeseen, it must not run again; an abort takes the new mark along.
    calls_routine: bool,
}

fn json(key: Option<&[String]>) -> String {
    key.map_or_else(|| "NULL".to_owned(), |key| hex_text(&serde_json::to_string(key).unwrap_or_default()))
}

impl Marks {
    /// Creates the table of marks if it is missing. `unit` is the index of the transaction's first statement.
    pub(super) async fn of(cx: &mut Context<'_>, unit: usize) -> Result<Self, ClusterError> {
        Ok(Self {
            table: cx.ensure_helper_table(MARKS_TABLE, COLUMNS).await?,
            run: hex_text(cx.run.id()),
            unit,
            calls_routine: false,
        })
    }

    /// The same marks, for a transaction of these statements.
    pub(super) fn for_statements(&self, statements: &[&PlannedStatement]) -> Self {
        let calls_routine = statements.iter().filter_map(|it| it.rows()).any(|rows| rows.routine.is_some());
        Self { table: self.table.clone(), run: self.run.clone(), unit: self.unit, calls_routine }
    }

    /// Reads the progress mark, after waiting for all writes that the cluster has committed.
    pub(super) async fn read(&self, session: &mut Session) -> Result<Option<Mark>, ClusterError> {
        let rows = session.query(&format!("SET STATEMENT wsrep_sync_wait = 1 FOR {}", self.query())).await?;
        Self::found_in(&rows)
    }

    fn query(&self) -> String {
        let Self { table, run, unit, .. } = self;
        format!("SELECT done, upto, last, began, changed FROM {table} WHERE run = {run} AND unit = {unit} LIMIT 1")
    }

    fn found_in(rows: &Rows) -> Result<Option<Mark>, ClusterError> {
        let Some(row) = rows.first() else { return Ok(None) };
        let key = |text: Option<String>| text.and_then(|text| serde_json::from_str::<Vec<String>>(&text).ok());
        Ok(Some(Mark {
            done: row.get("done")?,
            upto: key(row.get("upto")?),
            last: key(row.get("last")?).unwrap_or_default(),
            began: row.get("began")?,
            changed: row.get("changed")?,
        }))
    }

    /// The query for the time at which the first row change from `unit` on began. One that had no rows may have no mark.
    pub(super) fn first_time_from_sql(&self, unit: usize) -> String {
        format!("SELECT began FROM {} WHERE run = {} AND unit >= {unit} ORDER BY unit LIMIT 1", self.table, self.run)
    }

    /// Inserts the progress mark. For a chunked statement, `last` is the table's current highest key.
    pub(super) async fn begin(&self, session: &mut Session, last: Option<&[String]>) -> Result<(), ClusterError> {
        Self::send_begin(session, &self.begin_sql(last)).await
    }

    pub(super) fn begin_sql(&self, last: Option<&[String]>) -> String {
        let (Self { table, run, unit, .. }, last) = (self, json(last));
        format!(
            "INSERT INTO {table} (run, unit, done, last, began, changed) \
             VALUES ({run}, {unit}, 0, {last}, UNIX_TIMESTAMP(NOW(6)), 0)"
        )
    }

    /// Sends a request that may end with [`Self::begin_sql`].
    pub(super) async fn send_begin(session: &mut Session, sql: &str) -> Result<(), ClusterError> {
        match session.query(sql).await {
            Err(error) if error.code() == Some(server_error::DUP_ENTRY) => Err(mark_moved_error(session)),
            written => written.map(drop),
        }
    }

    /// Advances the mark outside a transaction, after `rows` more rows are committed.
    pub(super) async fn advance(
        &self,
        session: &mut Session,
        from: Option<&[String]>,
        to: Option<&[String]>,
        rows: u64,
        done: bool,
    ) -> Result<(), ClusterError> {
        let sql = format!("{}; SELECT ROW_COUNT() LIMIT 1", self.advance_sql(from, to, rows, done));
        let counted = session.query_all_within(&sql, OWN_WRITE_TIMEOUT).await?;
        if counted.first().map(Rows::scalar::<i64>).transpose()?.flatten() == Some(1) {
            return Ok(());
        }
        Err(mark_moved_error(session))
    }

    /// Measures a commit: the quicker of two. Each pads the JSON of the last key, or trims it, so that a row changes.
    pub(super) async fn time_commit(&self, session: &mut Session) -> Result<Duration, ClusterError> {
        let (Self { table, run, unit, .. }, mut quickest) = (self, Duration::MAX);
        for last in ["CONCAT(last, ' ')", "RTRIM(last)"] {
            let began = Instant::now();
            let sql = format!("UPDATE {table} SET last = {last} WHERE run = {run} AND unit = {unit}");
            session.execute(&sql, Some(OWN_WRITE_TIMEOUT)).await?;
            quickest = quickest.min(began.elapsed());
        }
        Ok(quickest)
    }

    /// Advances the mark `from` one position `to` the next, and commits it with the `rows` of the open transaction, in one request.
    /// After an error the caller must roll back, or close the session.
    pub(super) async fn commit(
        &self,
        fence: &Fence,
        session: &mut Session,
        (from, to): (Option<&[String]>, Option<&[String]>),
        rows: u64,
        done: bool,
    ) -> Result<(), ClusterError> {
        // The subquery fails. SIGNAL would need a text, which the server cannot read where the connection is in utf32.
        const GUARD: &str = "IF ROW_COUNT() <> 1 OR @@SESSION.wsrep_on = 0 THEN SELECT (SELECT 1 UNION ALL SELECT 2 LIMIT 2) LIMIT 1; END IF";
        fence.check().await?;
        let commit_sql = if self.calls_routine { commit_without_savepoint_sql } else { commit_sql };
        let sql = commit_sql(&format!("{}; {GUARD}", self.advance_sql(from, to, rows, done)), &self.query());
        let sets = match session.query_all_within(&sql, OWN_WRITE_TIMEOUT).await {
            Err(error) if error.code() == Some(server_error::SUBQUERY_NO_1_ROW) => {
                check_wsrep_on(session).await?;
                return Err(mark_moved_error(session));
            }
            answer => answer.map_err(lost_abort_as_conflict)?,
        };
        match sets.last().map(Self::found_in).transpose()?.flatten() {
            Some(mark) if mark.upto.as_deref() == to && mark.done == done => Ok(()),
            _ => Err(mark_moved_error(session)),
        }
    }

    fn advance_sql(&self, from: Option<&[String]>, to: Option<&[String]>, rows: u64, done: bool) -> String {
        let (Self { table, run, unit, .. }, from, to, done) = (self, json(from), json(to), u8::from(done));
        format!(
            "UPDATE {table} SET upto = {to}, done = {done}, changed = changed + {rows} WHERE run = {run} AND unit = {unit} AND \
             upto <=> {from} AND done = 0"
        )
    }
}

/// The error for a progress mark that changed since it was read. It makes the run look again.
fn mark_moved_error(session: &Session) -> ClusterError {
    let why = "the server has ended the transaction, or another process runs the same statement".to_owned();
    ClusterError::Interrupted { node: session.node().to_owned(), why }
}

/// Forgets a statement's progress, so that it starts over.
pub(crate) async fn forget_mark(cx: &mut Context<'_>, unit: usize) -> Result<(), ClusterError> {
    let Marks { table, run, .. } = Marks::of(cx, unit).await?;
    let mut session = cx.nodes.writer_session().await?;
    session.query(&format!("DELETE FROM {table} WHERE run = {run} AND unit = {unit}")).await?;
    session.close().await;
    Ok(())
}
