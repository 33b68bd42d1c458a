//! The walk along a key that backfill, trial run, sweep, copy and proof share: where it stands, and its next chunk.

use std::time::Duration;

use super::chunk_size::ChunkSize;
use super::is_too_large;
use super::ranges::{Key, Ranges, keys_in};
use crate::cluster::{ClusterError, Session};

pub(crate) struct KeyWalk<'a> {
    ranges: Ranges<'a>,
    pub(crate) size: ChunkSize,
    after: Option<Key>,
    pub(super) last: Key,
    /// Where the next chunk ends, if the one before it has found that out.
    next_end: Option<Key>,
    /// How many chunks it has passed.
    pub(super) passed: u64,
}

impl<'a> KeyWalk<'a> {
    /// The walk over the rows with `after < key <= last`. An empty `last` lies beyond all rows.
    pub(crate) fn new(ranges: Ranges<'a>, size: ChunkSize, after: Option<Key>, last: Key) -> Self {
        Self { ranges, size, after, last, next_end: None, passed: 0 }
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

    /// The query for the end of the chunk that follows `end`. It can share a round trip with the present chunk.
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
        (self.after, self.passed) = (Some(end), self.passed + 1);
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

    /// Whether a chunk has failed for its size, and a smaller one is possible.
    pub(crate) fn can_shrink_for(&self, error: &ClusterError) -> bool {
        is_too_large(error) && self.size.size() > 1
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
