//! The walk along a key that backfill, trial run, copy and proof share: where it stands, and its next chunk.

use std::time::Duration;

use super::chunk_size::ChunkSize;
use super::ranges::{Key, Ranges, keys_in};
use super::{Retries, is_lock_conflict, is_too_large};
use crate::cluster::{ClusterError, Session};
use crate::server_error;

pub(crate) struct KeyWalk<'a> {
    ranges: Ranges<'a>,
    pub(crate) size: ChunkSize,
    after: Option<Key>,
    pub(super) last: Key,
    /// Where the next chunk ends, if the one before it has found that out.
    next_end: Option<Key>,
    /// How many chunks it has passed.
    pub(super) passed: u64,
    /// The conflicts with clients since the last chunk that has passed.
    retries: Retries,
    /// No number of conflicts ends the walk. A copy can afford that, because its chunks hold nobody up.
    pub(super) outlasts_conflicts: bool,
}

impl<'a> KeyWalk<'a> {
    /// The walk over the rows with `after < key <= last`. An empty `last` lies beyond all rows.
    pub(crate) fn new(ranges: Ranges<'a>, size: ChunkSize, after: Option<Key>, last: Key) -> Self {
        Self {
            ranges,
            size,
            after,
            last,
            next_end: None,
            passed: 0,
            retries: Retries::default(),
            outlasts_conflicts: false,
        }
    }

    /// The last key that is done.
    pub(crate) fn last_done_key(&self) -> Option<&[String]> {
        self.after.as_deref()
    }

    pub(crate) fn ends_at(&self, key: &[String]) -> bool {
        self.last == key
    }

    pub(crate) fn is_done(&self) -> bool {
        self.last_done_key().is_some_and(|key| self.ends_at(key))
    }

    /// Where the next chunk ends. A chunk that has failed is cut again, at the present size.
    pub(crate) async fn next_end(&mut self, session: &mut Session) -> Result<Key, ClusterError> {
        if let Some(end) = self.next_end.take() {
            return Ok(end);
        }
        let end = keys_in(&session.query(&self.end_query(self.last_done_key())).await?)?.pop();
        Ok(end.unwrap_or_else(|| self.last.clone()))
    }

    /// The query for the end of the chunk that follows `end`.
    pub(crate) fn look_ahead_query(&self, end: &[String]) -> String {
        self.end_query(Some(end))
    }

    fn end_query(&self, after: Option<&[String]>) -> String {
        self.ranges.end_query(after, bound(&self.last), self.size.size())
    }

    /// Takes the answer to [`Self::look_ahead_query`], once the present chunk has committed.
    pub(crate) fn take_ahead(&mut self, found: Option<Key>) {
        self.next_end = Some(found.unwrap_or_else(|| self.last.clone()));
    }

    pub(crate) fn advance_to(&mut self, end: Key) {
        (self.after, self.passed, self.retries) = (Some(end), self.passed + 1, Retries::default());
    }

    /// Adapts the size to the server's work on a chunk of the present size.
    pub(crate) fn adapt_to_work(&mut self, work: Duration) {
        self.size.adapt_to_work(self.size.size(), work);
    }

    /// Whether the next chunk fails at a row that a client has locked. Only a chunk of one row waits for it.
    ///
    /// A larger one would hold its other rows meanwhile. If the client needed one of those, the server would end the
    /// deadlock by aborting the smaller transaction, which is the client's.
    pub(super) fn fails_on_locked_row(&self) -> bool {
        self.size.size() > 1
    }

    /// The statement that locks all rows of the next chunk at once, or fails. None for a chunk that may wait.
    pub(super) fn lock_nowait_sql(&self, end: &[String]) -> Option<String> {
        self.fails_on_locked_row().then(|| without_lock_wait(&self.ranges.lock_query(self.last_done_key(), end)))
    }

    /// Gets ready to try a smaller chunk, after one of so many `rows` has failed in `session`.
    ///
    /// # Errors
    /// The chunk's own error, unless it was too large or has met a client, and may be repeated.
    pub(super) async fn recover(
        &mut self,
        session: &mut Session,
        rows: u64,
        error: ClusterError,
    ) -> Result<(), ClusterError> {
        if is_too_large(&error) && rows > 1 {
            self.size.limit(rows / 2);
            return session.roll_back().await;
        }
        if !(is_lock_conflict(&error) && (self.outlasts_conflicts || self.retries.are_left())) {
            return Err(error);
        }
        session.roll_back().await?;
        self.size.shrink_after_conflict();
        // The rows before a locked one are free. A walk whose attempts are limited pauses anyway, or it would use them up.
        if !(self.outlasts_conflicts && rows > 1 && error.code() == Some(server_error::LOCK_WAIT_TIMEOUT)) {
            self.retries.back_off().await;
        }
        Ok(())
    }

    /// Whether more than bad luck keeps the next chunk from passing.
    pub(super) fn is_held_up(&self) -> bool {
        self.retries.is_conflict_persistent()
    }
}

/// A statement of the program's own that fails at a locked row.
pub(super) fn without_lock_wait(sql: &str) -> String {
    format!("SET STATEMENT innodb_lock_wait_timeout = 0 FOR {sql}")
}

/// The end of a chunk as a bound of its range. The empty key is none.
pub(crate) fn bound(end: &[String]) -> Option<&[String]> {
    (!end.is_empty()).then_some(end)
}
