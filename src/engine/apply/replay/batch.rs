//! Replays a backfill on a few rows in one transaction, and commits only if each of them may change.
//!
//! What the user's statement makes of a row is known only after it has run. So it runs on all rows of the batch, under their
//! locks. If the [`verdict`](super::verdict) forbids one of the changes, the transaction is rolled back, and the other rows go again.

use std::collections::{BTreeMap, VecDeque};

use super::Replayer;
use super::records::{Row, ids};
use super::verdict::{Change, Conflict, Verdict, describe};
use crate::cluster::ClusterError;
use crate::cluster::transaction::BEGIN_SQL;
use crate::dml::without_assignments;
use crate::engine::apply::backfill::cells::Values;
use crate::engine::apply::backfill::ranges::{Key, keys};
use crate::engine::apply::backfill::{Retries, commit, is_lock_conflict, is_too_large};
use crate::engine::apply::context::Context;
use crate::engine::apply::context::fence::Fence;
use crate::plan::WatchRecord;
use crate::report::one_line;
use crate::server_error::DUP_ENTRY;
use crate::sql::quote_name;

enum Attempt {
    Committed,
    /// Not committed.
    Judged(Vec<Judged>),
    /// Not committed. Only a smaller batch shows which row is in the way.
    Unclear,
}

struct Judged {
    /// With all its records.
    row: Row,
    verdict: Verdict,
    /// The backfill has a value for a column that holds a default.
    has_gap: bool,
    /// Its key and values, in words.
    shown: String,
}

impl Replayer<'_> {
    pub(super) async fn in_batches(&mut self, cx: &mut Context<'_>, rows: Vec<Row>) -> Result<(), ClusterError> {
        let (mut rows, mut size, mut retries) = (VecDeque::from(rows), self.batch_size, Retries::default());
        // How many rows have gone to the end of the queue since the last commit.
        let mut postponed = 0;
        while !rows.is_empty() {
            let mut batch = Vec::from_iter(rows.drain(..size.min(rows.len())));
            let attempt = self.attempt(&cx.watcher.fence, &batch).await;
            if !matches!(attempt, Ok(Attempt::Committed)) && self.open.session.is_usable() {
                self.open.session.roll_back().await?;
            }
            match attempt {
                Ok(Attempt::Committed) => {
                    self.findings.replayed += batch.len() as u64;
                    self.note_replayed(&Vec::from_iter(batch.drain(..).map(|row| row.key))).await?;
                    (size, retries, postponed) = (self.batch_size.min(2 * size), Retries::default(), 0);
                }
                Ok(Attempt::Judged(judged)) => {
                    let gaps = judged.iter().filter(|it| it.verdict == Verdict::Keep && it.has_gap);
                    self.fill_gaps(&cx.watcher.fence, &Vec::from_iter(gaps.map(|it| it.row.key.clone()))).await?;
                    batch = self.set_aside(batch, judged).await?;
                    size = self.batch_size.min(2 * size);
                }
                Ok(Attempt::Unclear) => size = batch.len().div_ceil(2),
                Err(error) if (is_lock_conflict(&error) || is_too_large(&error)) && retries.are_left() => {
                    size = batch.len().div_ceil(2);
                    retries.back_off().await;
                }
                Err(error) if error.code().is_none() || is_lock_conflict(&error) => return Err(error),
                Err(_) if batch.len() > 1 => size = batch.len().div_ceil(2),
                // A row that is yet to be replayed may still hold the unique value that this one gets.
                Err(error) if error.code() == Some(DUP_ENTRY) && postponed < rows.len() => {
                    postponed += 1;
                    rows.extend(batch.drain(..));
                }
                Err(error) => return Err(self.with_key_of(&batch, error).await),
            }
            batch.into_iter().rev().for_each(|row| rows.push_front(row));
            self.throttle.wait_for_nodes(cx).await;
        }
        Ok(())
    }

    /// Adds to the server's message the key of the row on which the backfill has failed.
    async fn with_key_of(&mut self, batch: &[Row], mut error: ClusterError) -> ClusterError {
        let keys = Vec::from_iter(batch.iter().map(|row| row.key.clone()));
        let found = self.cells.read(&mut self.open.session, &keys).await.unwrap_or_default();
        let shown =
            found.into_values().map(|values| values.shown_key).chain(keys.iter().map(|key| key.join(", "))).next();
        if let (ClusterError::Server { message, .. }, Some(key)) = (&mut error, shown) {
            *message = format!("{message} (in the row {})", one_line(&key));
        }
        error
    }

    /// Leaves the transaction open unless it has committed.
    async fn attempt(&mut self, fence: &Fence, batch: &[Row]) -> Result<Attempt, ClusterError> {
        let written = Vec::from_iter(batch.iter().map(|row| row.key.clone()));
        self.open.session.query(BEGIN_SQL).await?;
        // The records go first, so that the rows of clients are locked only briefly.
        self.delete_records(&ids(batch)).await?;
        let is_null = self.replay.where_null.as_ref().map(|column| format!(" AND {} IS NULL", quote_name(column)));
        let lock = format!("WHERE {}{} FOR UPDATE", self.source.one_of(None, &written), is_null.unwrap_or_default());
        let there = keys(&mut self.open.session, self.source, &lock).await?;
        // A replay that fills one column where it is NULL overwrites nothing. But a trigger must not meet a row twice.
        if self.replay.where_null.is_some() && self.replay.columns.len() < 2 && !self.fires_triggers {
            self.run_backfill(&written, &there).await?;
            return commit(fence, &mut self.open.session).await.map(|()| Attempt::Committed);
        }
        // A collation lets a key find a row that spells it in another way. Only a batch of one shows whose row that is.
        let is_respelled = there.iter().any(|key| !written.contains(key));
        if is_respelled && batch.len() > 1 {
            return Ok(Attempt::Unclear);
        }
        let spelled = if is_respelled { &there } else { &written };
        // No record of a locked row can be added any more, so these are all.
        let others = self.records.of_rows(&mut self.open.session, spelled).await?;
        let rows = Vec::from_iter(batch.iter().zip(spelled).map(|(row, key)| {
            let more = others.iter().filter(|other| other.key == *key).flat_map(|other| &other.records);
            Row { key: key.clone(), records: row.records.iter().chain(more).copied().collect() }
        }));
        if rows.iter().all(|row| self.judge.replays_unseen(row)) {
            self.run_backfill(&written, &there).await?;
        } else if let Some(objection) = self.run_and_judge(&rows, &written, &there).await? {
            return Ok(objection);
        }
        self.delete_records(&ids(others.iter().filter(|other| there.contains(&other.key)))).await?;
        commit(fence, &mut self.open.session).await.map(|()| Attempt::Committed)
    }

    /// Runs the backfill, and compares each row with what it was. `None` if all of that may be committed.
    async fn run_and_judge(
        &mut self,
        rows: &[Row],
        written: &[Key],
        there: &[Key],
    ) -> Result<Option<Attempt>, ClusterError> {
        let stored = self.cells.read(&mut self.open.session, written).await?;
        let computed = match self.run_backfill(written, there).await {
            Ok(()) => Ok(self.cells.read(&mut self.open.session, written).await?),
            Err(error) if error.code().is_none() || is_lock_conflict(&error) || is_too_large(&error) => {
                return Err(error);
            }
            Err(_) if rows.len() > 1 => return Ok(Some(Attempt::Unclear)),
            Err(error) => Err(error),
        };
        // A copy may spell its key in another way than the source. Its values must not go unseen for that.
        let is_respelled = |key: &Key| rows.iter().all(|row| row.key != *key);
        if rows.len() > 1 && stored.keys().chain(computed.iter().flat_map(BTreeMap::keys)).any(is_respelled) {
            return Ok(Some(Attempt::Unclear));
        }
        let under_own_key = |found: BTreeMap<Key, Values>| match rows {
            [row] => BTreeMap::from([(row.key.clone(), Values::merged(found.into_values()))]),
            _ => found,
        };
        let (stored, computed) = (under_own_key(stored), computed.map(under_own_key));
        let (none, failure) = (Values::default(), computed.as_ref().err().and_then(ClusterError::server_message));
        let judge = |row: &Row| {
            let of_row = |all| BTreeMap::<Key, Values>::get(all, &row.key).unwrap_or(&none);
            let (stored, computed) = (of_row(&stored), computed.as_ref().ok().map(of_row));
            let verdict = self.judge.verdict(row, !there.contains(&row.key), Change::between(stored, computed));
            let shown_key =
                [Some(stored), computed].into_iter().flatten().map(|it| &it.shown_key).find(|it| !it.is_empty());
            let key = shown_key.cloned().unwrap_or_else(|| row.key.join(", "));
            let has_gap =
                !self.judge.may_be_cleared(row) && computed.is_some_and(|computed| stored.lacks_any_of(computed));
            let shown = describe(&key, stored, computed.ok_or(failure.unwrap_or_default()));
            Judged { row: row.clone(), verdict, has_gap, shown }
        };
        let judged = Vec::from_iter(rows.iter().map(judge));
        if judged.iter().all(|it| it.verdict == Verdict::Replay) {
            return computed.map(|_| None);
        }
        Ok(Some(Attempt::Judged(judged)))
    }

    /// Deals with the rows of a batch that are not to be replayed, and returns the others.
    async fn set_aside(&mut self, batch: Vec<Row>, judged: Vec<Judged>) -> Result<Vec<Row>, ClusterError> {
        let (mut again, mut settled, mut kept, mut doubted) = (Vec::new(), Vec::new(), Vec::new(), Vec::new());
        for (as_read, Judged { row, verdict, shown, .. }) in batch.into_iter().zip(judged) {
            let has = |wanted| row.records.iter().any(|(_, kind)| *kind == wanted);
            match verdict {
                Verdict::Replay => again.push(as_read),
                Verdict::Current => settled.extend(ids([&as_read])),
                Verdict::Keep => {
                    settled.extend(ids([&as_read]));
                    kept.extend((!has(WatchRecord::Kept)).then_some(row.key));
                }
                Verdict::Ask | Verdict::Doubt => {
                    let is_doubted = verdict == Verdict::Doubt;
                    doubted.extend((is_doubted && !has(WatchRecord::Doubted)).then_some(row.key));
                    self.findings.conflicts.push(Conflict { row: as_read, is_doubted, shown });
                }
            }
        }
        let session = &mut self.open.session;
        self.records.add(session, WatchRecord::Doubted, &doubted).await?;
        self.records.add(session, WatchRecord::Kept, &kept).await?;
        if !settled.is_empty() {
            // A row that is gone may have got another key just now, and its records must follow it first.
            self.records.follow_key_changes(session).await?;
        }
        self.records.delete_with_retries(session, &settled).await?;
        Ok(again)
    }

    /// Fills the columns that hold a default, in rows that keep their other values.
    async fn fill_gaps(&mut self, fence: &Fence, rows: &[Key]) -> Result<(), ClusterError> {
        let mut retries = Retries::default();
        for row in rows.chunks(1) {
            while let Err(error) = self.try_to_fill_gaps(fence, row).await {
                if !retries.allow(&error) {
                    return Err(error);
                }
                self.open.session.roll_back().await?;
                retries.back_off().await;
            }
            retries = Retries::default();
        }
        Ok(())
    }

    async fn try_to_fill_gaps(&mut self, fence: &Fence, row: &[Key]) -> Result<(), ClusterError> {
        self.open.session.query(BEGIN_SQL).await?;
        keys(&mut self.open.session, self.source, &format!("WHERE {} FOR UPDATE", self.source.one_of(None, row)))
            .await?;
        for cells in self.cells.read(&mut self.open.session, row).await?.into_values().flat_map(|it| it.rows) {
            let columns = self.cells.names().into_iter().zip(cells);
            let kept = Vec::from_iter(columns.filter(|(_, cell)| !cell.is_default).map(|(name, _)| name));
            for update in &self.replay.updates {
                if let Some(rest) = without_assignments(&update.sql, self.open.dialect, &kept) {
                    self.open.execute_narrowed(&update.sql, &update.chunks.statement_on(&rest, row), false).await?;
                }
            }
        }
        commit(fence, &mut self.open.session).await
    }

    async fn delete_records(&mut self, ids: &[u64]) -> Result<(), ClusterError> {
        for sql in self.records.delete_sql(ids) {
            self.open.session.query(&sql).await?;
        }
        Ok(())
    }

    /// Runs the backfill on the rows that are `there`, after deleting the copies of all that were `written`.
    async fn run_backfill(&mut self, written: &[Key], there: &[Key]) -> Result<(), ClusterError> {
        if let Some(copies) = &self.replay.copies {
            let sql = format!("DELETE FROM {} WHERE {}", copies.table.quoted(), copies.one_of(None, written));
            self.open.session.execute(&sql, None).await?;
        }
        for update in self.replay.updates.iter().filter(|_| !there.is_empty()) {
            self.open.execute_narrowed(&update.sql, &update.chunks.statement_on(&update.sql, there), false).await?;
        }
        Ok(())
    }
}
