//! Progress marks: rows of `change_mark` that commit together with a row change and record how far it has come.

use std::time::{Duration, Instant};

use super::{OWN_WRITE_TIMEOUT, check_before_commit};
use crate::cluster::{ClusterError, Rows, Session};
use crate::engine::apply::context::Context;
use crate::engine::apply::context::fence::Fence;
use crate::server_error;
use crate::sql::hex_text;

const COLUMNS: &str = "run varchar(40) NOT NULL, unit int unsigned NOT NULL, done tinyint NOT NULL, upto text, last text, \
                       began decimal(20, 6) NOT NULL, changed bigint unsigned NOT NULL, PRIMARY KEY (run, unit)";

/// The committed progress of one row change, as read from the `change_mark` table.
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
    /// The index of the statement at which a partly committed group of statements resumes.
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

/// Reads and writes the progress mark of one row change.
pub(super) struct Marks {
    table: String,
    run: String,
    unit: usize,
}

fn json(key: Option<&[String]>) -> String {
    key.map_or_else(|| "NULL".to_owned(), |key| hex_text(&serde_json::to_string(key).unwrap_or_default()))
}

impl Marks {
    /// Creates the table of marks if it is missing. `unit` is the index of the transaction's first statement.
    pub(super) async fn of(cx: &mut Context<'_>, unit: usize) -> Result<Self, ClusterError> {
        Ok(Self { table: cx.ensure_helper_table("change_mark", COLUMNS).await?, run: hex_text(cx.run.id()), unit })
    }

    /// Reads the progress mark, after waiting for all writes that the cluster has committed.
    pub(super) async fn read(&self, session: &mut Session) -> Result<Option<Mark>, ClusterError> {
        let rows = session.query(&format!("SET STATEMENT wsrep_sync_wait = 1 FOR {}", self.query())).await?;
        Self::found_in(&rows)
    }

    fn query(&self) -> String {
        let Self { table, run, unit } = self;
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

    /// Inserts the progress mark. For a chunked statement, `last` is the table's current highest key.
    pub(super) async fn begin(&self, session: &mut Session, last: Option<&[String]>) -> Result<(), ClusterError> {
        self.begin_after("", session, last).await
    }

    /// The same in one request with the statements `before`, each of which ends with a semicolon.
    pub(super) async fn begin_after(
        &self,
        before: &str,
        session: &mut Session,
        last: Option<&[String]>,
    ) -> Result<(), ClusterError> {
        let (Self { table, run, unit }, last) = (self, json(last));
        let sql = format!(
            "{before}INSERT INTO {table} (run, unit, done, last, began, changed) \
             VALUES ({run}, {unit}, 0, {last}, UNIX_TIMESTAMP(NOW(6)), 0)"
        );
        match session.query(&sql).await {
            Err(error) if error.code() == Some(server_error::DUP_ENTRY) => Err(mark_moved_error(session)),
            written => written.map(drop),
        }
    }

    /// Advances the mark from `from` to `to` inside the transaction that changed `rows` rows. Rolls back if the mark has moved.
    pub(super) async fn advance(
        &self,
        session: &mut Session,
        from: Option<&[String]>,
        to: Option<&[String]>,
        rows: u64,
        done: bool,
    ) -> Result<(), ClusterError> {
        let counted = session.query_all_within(&self.advance_sql(from, to, rows, done), OWN_WRITE_TIMEOUT).await?;
        if counted.first().map(Rows::scalar::<i64>).transpose()?.flatten() == Some(1) {
            return Ok(());
        }
        session.roll_back().await?;
        Err(mark_moved_error(session))
    }

    /// Measures a commit: the quicker of two. Each pads the JSON of the last key, or trims it, so that a row changes.
    pub(super) async fn time_commit(&self, session: &mut Session) -> Result<Duration, ClusterError> {
        let (Self { table, run, unit }, mut quickest) = (self, Duration::MAX);
        for last in ["CONCAT(last, ' ')", "RTRIM(last)"] {
            let began = Instant::now();
            let sql = format!("UPDATE {table} SET last = {last} WHERE run = {run} AND unit = {unit}");
            session.execute(&sql, Some(OWN_WRITE_TIMEOUT)).await?;
            quickest = quickest.min(began.elapsed());
        }
        Ok(quickest)
    }

    /// Commits a transaction that has advanced the mark `to` a position, or to none when it is done. The mark is read
    /// back, because the server can lose an abort between the statements of a request, and COMMIT succeeds then.
    pub(super) async fn commit(
        &self,
        fence: &Fence,
        session: &mut Session,
        to: Option<&[String]>,
    ) -> Result<(), ClusterError> {
        check_before_commit(fence, session).await?;
        let sets = session.query_all_within(&format!("COMMIT; {}; COMMIT", self.query()), OWN_WRITE_TIMEOUT).await?;
        match sets.last().map(Self::found_in).transpose()?.flatten() {
            Some(mark) if mark.upto.as_deref() == to => Ok(()),
            _ => Err(mark_moved_error(session)),
        }
    }

    /// What [`Self::advance`] sends, so that it can be sent ahead.
    pub(super) fn advance_sql(&self, from: Option<&[String]>, to: Option<&[String]>, rows: u64, done: bool) -> String {
        let (Self { table, run, unit }, from, to, done) = (self, json(from), json(to), u8::from(done));
        format!(
            "UPDATE {table} SET upto = {to}, done = {done}, changed = changed + {rows} WHERE run = {run} AND unit = {unit} AND \
             upto <=> {from} AND done = 0; SELECT ROW_COUNT() LIMIT 1"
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
