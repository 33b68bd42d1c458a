//! One chunk of a backfill.
//!
//! It takes four round trips. Two lock and change the rows. The third finds the end of the next chunk. The last advances the
//! progress mark, and commits.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::Instant;

use super::clients_values::{Extent, fill_partly_written_rows};
use super::marks::Marks;
use super::ranges::{Key, keys_in};
use super::recorder::Recorder;
use super::scope::Scope;
use super::walk::KeyWalk;
use super::{Count, REPEATABLE_READ_SQL, is_lock_conflict, needs_session_state, rows_clause};
use crate::cluster::journal::take_transaction_id;
use crate::cluster::transaction::BEGIN_SQL;
use crate::cluster::{ClusterError, Outcome, Rows, Session};
use crate::dml::{Chunks, Head, Verb};
use crate::engine::apply::context::Context;
use crate::engine::apply::context::migration_session::MigrationSession;
use crate::engine::apply::session::must_save_variables;
use crate::plan::{Plan, PlannedStatement};

/// The SQL that begins a chunk. One that reads only the rows which it writes runs in READ COMMITTED. That avoids gap locks, for which
/// clients on other nodes would keep aborting it, and for which INSERTs would wait. Any other needs the locks of the session's level.
fn begin_sql(statement: &PlannedStatement) -> String {
    let level = match statement.rows() {
        Some(rows) if let Some(level) = rows.isolation_sql().filter(|_| !rows.archives) => {
            return format!("{level}{BEGIN_SQL}");
        }
        Some(rows) if rows.own_isolation => "",
        Some(rows) if rows.locks_source => REPEATABLE_READ_SQL,
        _ => "SET TRANSACTION ISOLATION LEVEL READ COMMITTED; ",
    };
    format!("{level}{BEGIN_SQL}")
}

/// The query that locks the rows of an UPDATE's chunk first, if the table has an ON UPDATE timestamp. That timestamp is the statement's
/// start time, so without the lock it could go backwards on a row that a client changes meanwhile.
pub(super) fn row_lock_query(plan: &Plan, statement: &PlannedStatement) -> Option<String> {
    let chunks = statement.rows()?.chunks.as_ref().filter(|chunks| chunks.stamps)?;
    Some(format!("SELECT COUNT(*) {}", rows_clause(plan, statement, chunks, true)?))
}

async fn lock_rows(session: &mut Session, sql: &str) -> Result<(), ClusterError> {
    match session.execute(sql, None).await {
        // Ignore an error in the WHERE condition here: the statement itself will report it.
        Err(error) if error.code().is_some() && !is_lock_conflict(&error) => Ok(()),
        locked => locked.map(drop),
    }
}

/// How the chunks of a statement begin their transactions. An UPDATE or DELETE gets its rows locked first, so that it
/// [gives way to clients](KeyWalk::fails_on_locked_row). The statement itself keeps its timeout: IGNORE or a trigger's handler
/// could swallow the error.
pub(super) struct ChunkStart {
    pub(super) begin: String,
    /// What takes the place of the lock. An INSERT .. SELECT would otherwise begin with shared locks.
    takes_id: String,
    changes_walked_rows: bool,
    reads_utf8: bool,
}

impl ChunkStart {
    pub(super) fn of(open: &MigrationSession, &Scope { statement, copied_first, .. }: &Scope<'_>, home: &str) -> Self {
        let verb = Head::read(&statement.execute, open.dialect).map(|head| head.verb);
        Self {
            begin: begin_sql(copied_first.unwrap_or(statement)),
            takes_id: take_transaction_id(home),
            changes_walked_rows: matches!(verb, Some(Verb::Update | Verb::Delete)),
            reads_utf8: open.reads_utf8(),
        }
    }

    /// Begins the next chunk after the statements `before`. Returns the number of its rows, if it has locked them.
    pub(super) async fn send(
        &self,
        before: &str,
        session: &mut Session,
        walk: &KeyWalk<'_>,
        end: &[String],
    ) -> Result<Option<u64>, ClusterError> {
        // Under another character set the server would misread the names in the lock.
        let lock =
            walk.lock_nowait_sql(end).filter(|lock| self.changes_walked_rows && (self.reads_utf8 || lock.is_ascii()));
        let sql = format!("{before}{}; {}", self.begin, lock.as_deref().unwrap_or(&self.takes_id));
        Ok(session.query_all(&sql).await?.first().map(Rows::scalar).transpose()?.flatten())
    }
}

/// Sends an INSERT .. SELECT, which `narrow` restricts to the rows of a chunk.
pub(super) async fn send_copy(
    open: &mut MigrationSession,
    insert: &PlannedStatement,
    narrow: impl FnOnce(&Chunks, &str) -> String,
) -> Result<(), ClusterError> {
    let Some(chunks) = insert.rows().and_then(|rows| rows.chunks.as_ref()) else {
        return Err(ClusterError::Unsupported(format!("Statement {} cannot run in chunks.", insert.index)));
    };
    open.execute_narrowed(&insert.execute, &narrow(chunks, &insert.execute), needs_session_state(insert))
        .await
        .map(drop)
}

/// What all chunks of one statement share.
pub(super) struct Divided<'a> {
    pub(super) statement: &'a PlannedStatement,
    pub(super) chunks: &'a Chunks,
    pub(super) copied_first: Option<&'a PlannedStatement>,
    /// The session's clock stands still.
    pub(super) shares_time: bool,
    pub(super) marks: &'a Marks,
    pub(super) start: ChunkStart,
    /// The query that locks a chunk's rows if `start` has not, without its key range.
    pub(super) locking: Option<String>,
    /// `ROW_COUNT()` before the statement.
    pub(super) row_count: i64,
    pub(super) walk: KeyWalk<'a>,
    /// Under `migrate`: what takes the fingerprints of a fill, and those of the committed chunks.
    pub(super) recorder: Option<Recorder<'a>>,
    pub(super) fingerprints: Vec<u64>,
}

impl Divided<'_> {
    /// Commits the next chunk together with its progress mark. Returns its rows, added to those `before`.
    pub(super) async fn next_chunk(
        &mut self,
        cx: &mut Context<'_>,
        open: &mut MigrationSession,
        before: Count,
    ) -> Result<Count, ClusterError> {
        let end = self.walk.next_end(&mut open.session).await?;
        let is_last = self.walk.ends_at(&end) && self.statement.rows().is_none_or(|rows| rows.sweep.is_none());
        // Later chunks must not overwrite LAST_INSERT_ID(), which belongs to the statement's first row.
        let keeps_id = before.changed > 0 && must_save_variables(cx.plan, &cx.request);
        let (outcome, work, clients_rows) = self.change_rows(cx.plan, open, &end, keeps_id).await?;
        self.walk.adapt_to_work(work);
        let mut total = before;
        total.add(&outcome);
        cx.request.note_warning(&mut open.session, &outcome).await?;
        if keeps_id {
            open.session.query("SET SESSION last_insert_id = @galera_schema_id").await?;
        }
        let from = self.walk.last_done_key();
        let fingerprints = match &self.recorder {
            Some(it) => it.fingerprints(&mut open.session, &it.range(from, &end), &clients_rows).await?,
            None => Vec::new(),
        };
        let next_end = keys_in(&open.session.query(&self.walk.look_ahead_query(&end)).await?)?.pop();
        open.row_count = if is_last { i64::try_from(total.changed).unwrap_or(i64::MAX) } else { self.row_count };
        if is_last || before.changed == 0 && total.changed > 0 {
            open.save(cx).await?;
        }
        let began = Instant::now();
        self.marks
            .commit(&cx.watcher.fence, &mut open.session, (from, Some(&end)), outcome.affected_rows, is_last)
            .await?;
        self.walk.size.time.note_commit(began.elapsed());
        self.walk.take_ahead(next_end);
        self.fingerprints.extend(fingerprints);
        self.walk.advance_to(end);
        Ok(total)
    }

    /// Sends the INSERT .. SELECT of an archiving, which `narrow` restricts to the rows of a chunk.
    pub(super) async fn copy_first(
        &self,
        open: &mut MigrationSession,
        narrow: impl FnOnce(&Chunks, &str) -> String,
    ) -> Result<(), ClusterError> {
        let Some(insert) = self.copied_first else { return Ok(()) };
        // Both statements must find the same rows, also by a condition with NOW().
        if !self.shares_time {
            open.session.query_all("SET SESSION timestamp = DEFAULT; SET SESSION timestamp = @@timestamp").await?;
        }
        send_copy(open, insert, narrow).await
    }

    /// Begins a transaction, and runs the statement on one range of keys. Returns also its time without the network, and the
    /// rows of a tool's fill in which clients had stored values.
    async fn change_rows(
        &self,
        plan: &Plan,
        open: &mut MigrationSession,
        end: &[String],
        saves_id: bool,
    ) -> Result<(Outcome, Duration, BTreeSet<Key>), ClusterError> {
        let Self { statement, chunks, .. } = self;
        let from = self.walk.last_done_key();
        let save_id = if saves_id { "SET @galera_schema_id = LAST_INSERT_ID(); " } else { "" };
        let (began, mut round_trips) = (Instant::now(), 2);
        let locked = self.start.send(save_id, &mut open.session, &self.walk, end).await?;
        if let Some(query) = self.locking.as_ref().filter(|_| locked.is_none()) {
            let range = chunks.range(chunks.shown.as_deref(), from, end);
            lock_rows(&mut open.session, &format!("{query} AND {range} FOR UPDATE")).await?;
            round_trips += 1;
        }
        self.copy_first(open, |chunks, sql| chunks.statement(sql, from, end)).await?;
        round_trips += u32::from(self.copied_first.is_some());
        let clients_rows = match &self.recorder {
            Some(it) => it.clients_rows(&mut open.session, &it.range(from, end)).await?,
            None => BTreeSet::new(),
        };
        let sql = chunks.statement(&statement.execute, from, end);
        open.row_count = self.row_count;
        let extent = Extent::Chunk { after: from, last: end, is_locked: locked.is_some() };
        let filled = fill_partly_written_rows(plan, open, statement, extent).await?;
        let mut outcome = open.execute_narrowed(&statement.execute, &sql, needs_session_state(statement)).await?;
        outcome.affected_rows += filled;
        Ok((outcome, began.elapsed().saturating_sub(open.session.round_trip() * round_trips), clients_rows))
    }
}
