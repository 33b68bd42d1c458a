//! Backfills a shadow table.
//!
//! A chunk takes two round trips. One asks which rows of its range the mirror has written already. The other copies the
//! rest by a plain INSERT .. SELECT, and finds the end of the next range. So a chunk locks no row that clients keep
//! changing. It can be repeated at will, and the progress mark need not commit with it.

use tokio::time::{Instant, sleep};

use super::chunk_size::ChunkSize;
use super::marks::Marks;
use super::ranges::{Key, Ranges, estimated_rows, keys, keys_in, last_key};
use super::throttle::Throttle;
use super::walk::KeyWalk;
use super::{LIMIT, PROGRESS, Retries, is_lock_conflict};
use crate::cluster::{ClusterError, Session};
use crate::dml::Chunks;
use crate::engine::apply::context::Context;
use crate::engine::apply::session::connection::MigrationSession;
use crate::event::{CopyPace, Event};
use crate::plan::{PlannedStatement, ShadowTable};
use crate::sql::without_secrets;

/// The most mirrored rows in one chunk. From 1,000 values on, the server turns their list into a subquery.
const MOST_MIRRORED: usize = 900;

pub(crate) struct Copier<'a> {
    table: &'a ShadowTable,
    /// The shadow table's key, if it sorts like that of the table.
    shadow_key: Option<Chunks>,
    session: Session,
    ranges: Ranges<'a>,
    throttle: Throttle,
}

impl<'a> Copier<'a> {
    /// `statement` is the first of the swap, whose settings the session gets.
    pub(crate) async fn open(
        cx: &mut Context<'_>,
        statement: &PlannedStatement,
        table: &'a ShadowTable,
    ) -> Result<Self, ClusterError> {
        // READ COMMITTED takes no gap locks. A conflict must come back here, so that the chunk shrinks.
        const SETTINGS: &str = "SET SESSION autocommit = 1, wsrep_retry_autocommit = 0; \
                                SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED";
        let mut open = MigrationSession::beside(cx, statement).await?;
        open.enter(Some(&table.table.database)).await?;
        let mut session = open.session;
        session.query_all(&format!("{}; {SETTINGS}", table.rows.settings)).await?;
        Ok(Self {
            table,
            shadow_key: table.shadow_key(),
            ranges: Ranges::of(&mut session, &table.rows.parts).await?,
            throttle: Throttle::new().writing_to(&table.table.database),
            session,
        })
    }

    /// Copies the rows that the shadow table lacks, from the progress mark on.
    pub(crate) async fn copy_all(mut self, cx: &mut Context<'_>) -> Result<(), ClusterError> {
        let (statement, parts) = (self.table.statement, &self.table.rows.parts);
        let marks = Marks::of(cx, statement).await?;
        if marks.read(&mut self.session).await?.is_none()
            && let Some(last) = last_key(&mut self.session, parts).await?
        {
            marks.begin(&mut self.session, Some(&last)).await?;
        }
        let Some(mut mark) = marks.read(&mut self.session).await?.filter(|mark| !mark.done) else {
            self.session.close().await;
            return Ok(());
        };
        let sql = without_secrets(self.table.rows.insert()).into_owned();
        cx.report(Event::RowsStarted { node: self.session.node().to_owned(), statement, sql });
        // All chunks share one NOW(), as the rows of one ALTER TABLE would.
        self.session.query(&format!("SET SESSION timestamp = {}", mark.began)).await?;
        let expected = estimated_rows(&mut self.session, parts).await?;
        let (started, mut marked) = (Instant::now(), Instant::now());
        let (mut rows, rows_before) = (mark.changed, mark.changed);
        let mut walk = self.walk(cx, mark.upto.clone(), mark.last.clone());
        loop {
            rows += self.next_chunk(cx, &mut walk).await?;
            let is_done = walk.is_done();
            if is_done || marked.elapsed() > PROGRESS {
                let more = rows - mark.changed;
                marks.advance(&mut self.session, mark.upto.as_deref(), walk.after(), more, is_done).await?;
                if is_done {
                    cx.run.reporter.recorder.end_backfill();
                    self.session.close().await;
                    return Ok(());
                }
                (mark.upto, mark.changed, marked) = (walk.after().map(Key::from), rows, Instant::now());
                let seconds = started.elapsed().as_secs_f64();
                let pace = Some(CopyPace::of(expected, rows_before, rows, seconds));
                cx.report(Event::RowsProgress { statement, rows, seconds, pace });
            }
            self.throttle.wait(cx, &mut self.session).await;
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
            last = last_key(&mut self.session, &self.table.rows.parts).await?;
        }
        if let Some(last) = last {
            let mut walk = self.walk(cx, after, last);
            while !walk.is_done() {
                self.next_chunk(cx, &mut walk).await?;
                self.throttle.wait(cx, &mut self.session).await;
            }
        }
        self.session.close().await;
        Ok(())
    }

    fn walk(&self, cx: &Context<'_>, after: Option<Key>, last: Key) -> KeyWalk<'a> {
        let size = ChunkSize::for_copy(self.session.round_trip(), cx.plan.policy.max_stall);
        KeyWalk::new(self.ranges.clone(), size, after, last)
    }

    /// Commits the next chunk, however often clients get in its way. Returns its rows, with those that were mirrored.
    async fn next_chunk(&mut self, cx: &mut Context<'_>, walk: &mut KeyWalk<'_>) -> Result<u64, ClusterError> {
        let mut retries = Retries::default();
        loop {
            match self.attempt(walk).await {
                Err(error) if is_lock_conflict(&error) => walk.size.shrink_after_conflict(),
                Err(error) if walk.can_shrink_for(&error) => walk.size.too_large(),
                outcome => return outcome,
            }
            self.session.query("ROLLBACK").await?;
            if retries.have_lasted() {
                cx.run.reporter.waiting(&format!("Clients hold rows of {}.", self.table.table));
            }
            retries.back_off().await;
            self.throttle.wait(cx, &mut self.session).await;
        }
    }

    async fn attempt(&mut self, walk: &mut KeyWalk<'_>) -> Result<u64, ClusterError> {
        let copy = &self.table.rows;
        let mut end = walk.next_end(&mut self.session).await?;
        let after = walk.after();
        if copy.keyless.is_some() {
            let began = Instant::now();
            let rows = self.insert_missing(walk, &copy.rows_to_copy(after, &end, &[])).await?;
            sleep(walk.size.took(began.elapsed())).await;
            walk.pass(end);
            return Ok(rows);
        }
        let mirrored = self.mirrored(after, &end).await?;
        let is_cut_short = mirrored.len() == MOST_MIRRORED;
        if is_cut_short {
            end.clone_from(&mirrored[MOST_MIRRORED - 1]);
        }
        let wanted = copy.rows_to_copy(after, &end, &mirrored);
        let find_next = walk.look_ahead(&end);
        let sql = format!("{}; SELECT ROW_COUNT() LIMIT 1; {find_next}", walk.yielding(&copy.insert_all(&wanted)));
        let began = Instant::now();
        let inserted = match self.session.query_all_within(&sql, LIMIT).await.as_deref() {
            Ok([count, next]) => {
                walk.take_ahead(keys_in(next)?.pop());
                count.scalar()?.unwrap_or(0)
            }
            Ok(_) => {
                let node = self.session.node().to_owned();
                return Err(ClusterError::Shape { node, what: "2 results were expected".to_owned() });
            }
            // The mirror may have written the row since. That need not show as a duplicate: the server checks values first,
            // and the mirror accepts some that strict mode rejects here.
            Err(error) if error.is_about_row() => self.insert_missing(walk, &wanted).await?,
            Err(error) => return Err(error.clone()),
        };
        // The time of a shortened chunk says nothing about the size that was asked for.
        if !is_cut_short {
            sleep(walk.size.took(began.elapsed().saturating_sub(self.session.round_trip()))).await;
        }
        walk.pass(end);
        Ok(inserted + mirrored.len() as u64)
    }

    /// The first keys of a range that the shadow table has already. None are known where it sorts them otherwise.
    async fn mirrored(&mut self, after: Option<&[String]>, end: &[String]) -> Result<Vec<Key>, ClusterError> {
        let Some(key) = &self.shadow_key else { return Ok(Vec::new()) };
        let rest = format!("WHERE {} ORDER BY {} LIMIT {MOST_MIRRORED}", key.range(None, after, end), key.order());
        keys(&mut self.session, key, &rest).await
    }

    /// The slow way, where the mirror has come first or no key would show that: locks the rows, and looks each one up
    /// in the shadow table. An error is then about a row that really needs copying.
    async fn insert_missing(&mut self, walk: &KeyWalk<'_>, wanted: &str) -> Result<u64, ClusterError> {
        self.session.query("START TRANSACTION").await?;
        let mut inserted = 0;
        for sql in self.table.rows.insert_missing(wanted) {
            inserted = self.session.execute(&walk.yielding(&sql), Some(LIMIT)).await?.affected_rows;
        }
        self.session.execute("COMMIT", Some(LIMIT)).await?;
        Ok(inserted)
    }
}
