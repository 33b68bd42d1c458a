//! Runs one backfill statement in chunks along the primary key.
//!
//! A chunk takes four round trips. Two lock and change the rows. The third finds the end of the next chunk.
//! The last advances the progress mark, and commits.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::Instant;

use super::clients_values::{Extent, fill_partly_written_rows};
use super::marks::{Mark, Marks};
use super::objections::triggers;
use super::ranges::{Key, keys_in, last_key};
use super::recorder::Recorder;
use super::scope::Scope;
use super::throttle::Throttle;
use super::walk::KeyWalk;
use super::{
    Count, PROGRESS_INTERVAL, REPEATABLE_READ_SQL, clock, is_lock_conflict, needs_session_state, report_started,
    rows_clause,
};
use crate::cluster::journal::take_transaction_id;
use crate::cluster::transaction::BEGIN_SQL;
use crate::cluster::{ClusterError, Outcome, Rows, Session};
use crate::dml::{Chunks, Head, Verb};
use crate::engine::apply::context::Context;
use crate::engine::apply::context::migration_session::MigrationSession;

use crate::engine::apply::session::must_save_variables;
use crate::event::Event;
use crate::plan::{Plan, PlannedStatement};

/// Runs the remaining chunks of the statement, starting at `mark`. Returns the changed rows, including earlier attempts.
pub(super) async fn run(
    cx: &mut Context<'_>,
    open: &mut MigrationSession,
    marks: &Marks,
    (statement, copied_first): (&PlannedStatement, Option<&PlannedStatement>),
    mark: Option<Mark>,
) -> Result<Count, ClusterError> {
    let Some(parts) = statement.rows().and_then(|rows| rows.parts.as_ref()) else { return Ok(Count::default()) };
    if mark.is_some() {
        open.advance(cx.plan, statement.index, statement.index).await?;
    }
    open.run_steps_before(cx.pass, statement).await?;
    let scope = Box::pin(Scope::of(&mut cx.nodes, cx.plan, open, (statement, copied_first), parts)).await?;
    run_in(cx, open, marks, &scope, mark).await
}

/// As [`run`], in a session that has reached the statement.
pub(super) async fn run_in(
    cx: &mut Context<'_>,
    open: &mut MigrationSession,
    marks: &Marks,
    scope: &Scope<'_>,
    mark: Option<Mark>,
) -> Result<Count, ClusterError> {
    let &Scope { statement, parts, copied_first, .. } = scope;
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
        for statement in copied_first.into_iter().chain([statement]) {
            report_started(&cx.run.reporter, open.session.node(), statement);
        }
    }
    // All chunks share one NOW(), as a single statement would. Not with ON UPDATE timestamps or triggers: time must not go back.
    let mut shares_time = !parts.stamps && triggers(&mut cx.nodes, &parts.table).await?.is_empty();
    let clock_of = statement.rows().and_then(|rows| rows.clock_of);
    // The chunks of an archiving copy what they delete at any time, so they need only the clock of an earlier statement.
    if clock_of.is_some() && clock_of != copied_first.map(|insert| insert.index) {
        clock::stop_if_shared(cx, open, marks, statement).await?;
        shares_time = true;
    } else if shares_time {
        open.session.query(&format!("SET SESSION timestamp = {}", mark.began)).await?;
    }
    open.shares_clock |= copied_first.is_some();
    let (mut done, mut count) = (mark.done, Count::of(&mark));
    let walk = Box::pin(scope.walk(&mut cx.nodes, cx.plan, open, (mark.upto, mark.last))).await?;
    let (mut start, locking) =
        (ChunkStart::of(open, statement, cx.nodes.speller.home()), row_lock_query(cx.plan, statement));
    start.begin = begin_sql(copied_first.unwrap_or(statement));
    // A replay after the chunks changes rows again, and its triggers have seen the values of clients.
    let is_final = walk.last_done_key().is_none() && !statement.watches.iter().any(|watch| watch.ends_after_rows);
    let (fill, known) = (cx.request.fill.clone().filter(|_| is_final), cx.request.fingerprints.clone());
    let recorder = match &fill {
        Some(fill) => Box::pin(Recorder::open(cx.nodes.writer_observer().await?, fill, &known)).await?,
        None => None,
    };
    if cx.plan.rolls_back && recorder.is_none() {
        return Err(blind_reset_error());
    }
    let (row_count, fingerprints) = (open.row_count, Vec::new());
    let mut divided = Divided {
        statement,
        parts,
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
    while !done {
        cx.request.is_half_way = divided.walk.last_done_key().is_some();
        let rows = divided.walk.size.size();
        match divided.next_chunk(cx, open, count).await {
            Ok(total) => (count, done) = (total, divided.walk.is_done()),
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
        match done {
            true => throttle.wait_for_nodes(cx).await,
            false => throttle.wait(cx, &mut open.session).await,
        }
    }
    clock::restart(open).await?;
    if divided.recorder.is_some() {
        cx.request.filled.set(divided.fingerprints);
    }
    Ok(Count { chunks: divided.walk.passed, ..count })
}

/// Only the chunks of the `migrate` that has run a fill know which values are its own.
pub(super) fn blind_reset_error() -> ClusterError {
    let text = "The reset of a fill would now erase the values of clients too. End this run with `schema abort`, and empty the \
                columns yourself.";
    ClusterError::Unsupported(text.to_owned())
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

/// The SQL that begins a chunk. One that reads only the rows which it writes runs in READ COMMITTED. That avoids gap locks, for which
/// clients on other nodes would keep aborting it, and for which INSERTs would wait. Any other needs the locks of the session's level.
fn begin_sql(statement: &PlannedStatement) -> String {
    let level = match statement.rows() {
        Some(rows) if rows.own_isolation => "",
        Some(rows) if rows.locks_source => REPEATABLE_READ_SQL,
        _ => "SET TRANSACTION ISOLATION LEVEL READ COMMITTED; ",
    };
    format!("{level}{BEGIN_SQL}")
}

/// The query that locks the rows of an UPDATE's chunk first, if the table has an ON UPDATE timestamp. That timestamp is the statement's
/// start time, so without the lock it could go backwards on a row that a client changes meanwhile.
fn row_lock_query(plan: &Plan, statement: &PlannedStatement) -> Option<String> {
    let parts = statement.rows()?.parts.as_ref().filter(|parts| parts.stamps)?;
    Some(format!("SELECT COUNT(*) {}", rows_clause(plan, statement, parts, true)?))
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
    begin: String,
    /// What takes the place of the lock. An INSERT .. SELECT would otherwise begin with shared locks.
    takes_id: String,
    changes_walked_rows: bool,
    reads_utf8: bool,
}

impl ChunkStart {
    pub(super) fn of(open: &MigrationSession, statement: &PlannedStatement, home: &str) -> Self {
        let verb = Head::read(&statement.execute, open.dialect).map(|head| head.verb);
        Self {
            begin: begin_sql(statement),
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

/// What all chunks of one statement share.
struct Divided<'a> {
    statement: &'a PlannedStatement,
    parts: &'a Chunks,
    copied_first: Option<&'a PlannedStatement>,
    /// The session's clock stands still.
    shares_time: bool,
    marks: &'a Marks,
    start: ChunkStart,
    /// The query that locks a chunk's rows if `start` has not, without its key range.
    locking: Option<String>,
    /// `ROW_COUNT()` before the statement.
    row_count: i64,
    walk: KeyWalk<'a>,
    /// Under `migrate`: what takes the fingerprints of a fill, and those of the committed chunks.
    recorder: Option<Recorder<'a>>,
    fingerprints: Vec<u64>,
}

impl Divided<'_> {
    /// Commits the next chunk together with its progress mark. Returns its rows, added to those `before`.
    async fn next_chunk(
        &mut self,
        cx: &mut Context<'_>,
        open: &mut MigrationSession,
        before: Count,
    ) -> Result<Count, ClusterError> {
        let end = self.walk.next_end(&mut open.session).await?;
        let is_last = self.walk.ends_at(&end);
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
        let fingerprints = match self.recorder.as_ref().filter(|_| !cx.plan.rolls_back) {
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

    /// Begins a transaction, and runs the statement on one range of keys. Returns also its time without the network, and the
    /// rows of a tool's fill in which clients had stored values.
    async fn change_rows(
        &self,
        plan: &Plan,
        open: &mut MigrationSession,
        end: &[String],
        saves_id: bool,
    ) -> Result<(Outcome, Duration, BTreeSet<Key>), ClusterError> {
        let Self { statement, parts, .. } = self;
        let from = self.walk.last_done_key();
        let save_id = if saves_id { "SET @galera_schema_id = LAST_INSERT_ID(); " } else { "" };
        let (began, mut round_trips) = (Instant::now(), 2);
        let locked = self.start.send(save_id, &mut open.session, &self.walk, end).await?;
        if let Some(query) = self.locking.as_ref().filter(|_| locked.is_none()) {
            let range = parts.range(parts.shown.as_deref(), from, end);
            lock_rows(&mut open.session, &format!("{query} AND {range} FOR UPDATE")).await?;
            round_trips += 1;
        }
        if let Some((insert, parts)) = self.copied_first.and_then(|it| Some((it, it.rows()?.parts.as_ref()?))) {
            // Both statements must find the same rows, also by a condition with NOW().
            if !self.shares_time {
                open.session.query_all("SET SESSION timestamp = DEFAULT; SET SESSION timestamp = @@timestamp").await?;
            }
            let sql = parts.statement(&insert.execute, from, end);
            open.execute_narrowed(&insert.execute, &sql, needs_session_state(insert)).await?;
            round_trips += 1;
        }
        let clients_rows = match &self.recorder {
            Some(it) => it.clients_rows(&mut open.session, &it.range(from, end)).await?,
            None => BTreeSet::new(),
        };
        let spared = Vec::from_iter(clients_rows.iter().filter(|_| plan.rolls_back).cloned());
        let sql = parts.statement_without(&statement.execute, from, end, &spared);
        open.row_count = self.row_count;
        let extent = Extent::Chunk { after: from, last: end, is_locked: locked.is_some() };
        let filled = fill_partly_written_rows(plan, open, statement, extent).await?;
        let mut outcome = open.execute_narrowed(&statement.execute, &sql, needs_session_state(statement)).await?;
        outcome.affected_rows += filled;
        Ok((outcome, began.elapsed().saturating_sub(open.session.round_trip() * round_trips), clients_rows))
    }
}
