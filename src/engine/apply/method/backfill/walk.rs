//! The walk along a key that a backfill, its trial run and a table copy share: where it stands, and its next chunk.

use super::chunk_size::ChunkSize;
use super::is_too_large;
use super::ranges::{Key, Ranges};
use crate::cluster::{ClusterError, Session};

pub(super) struct KeyWalk<'a> {
    ranges: Ranges<'a>,
    pub(super) size: ChunkSize,
    after: Option<Key>,
    last: Key,
    /// Where the next chunk ends, if the one before it has found that out.
    next_end: Option<Key>,
}

impl<'a> KeyWalk<'a> {
    /// The walk over the rows with `after < key <= last`.
    pub(super) fn new(ranges: Ranges<'a>, size: ChunkSize, after: Option<Key>, last: Key) -> Self {
        Self { ranges, size, after, last, next_end: None }
    }

    /// The last key that is done.
    pub(super) fn after(&self) -> Option<&[String]> {
        self.after.as_deref()
    }

    pub(super) fn ends_at(&self, key: &[String]) -> bool {
        self.last == key
    }

    pub(super) fn is_done(&self) -> bool {
        self.after().is_some_and(|key| self.ends_at(key))
    }

    /// Where the next chunk ends. A chunk that has failed is cut again, at the present size.
    pub(super) async fn next_end(&mut self, session: &mut Session) -> Result<Key, ClusterError> {
        if let Some(end) = self.next_end.take() {
            return Ok(end);
        }
        let end = self.ranges.end(session, self.after(), Some(&self.last), self.size.size()).await?;
        Ok(end.unwrap_or_else(|| self.last.clone()))
    }

    /// The query for the end of the chunk that follows `end`. It can share a round trip with the present chunk.
    pub(super) fn look_ahead(&self, end: &[String]) -> String {
        self.ranges.end_query(Some(end), Some(&self.last), self.size.size())
    }

    /// Takes the answer to [`Self::look_ahead`], once the present chunk has committed.
    pub(super) fn take_ahead(&mut self, found: Option<Key>) {
        self.next_end = Some(found.unwrap_or_else(|| self.last.clone()));
    }

    pub(super) fn pass(&mut self, end: Key) {
        self.after = Some(end);
    }

    /// Whether a chunk has failed for its size, and a smaller one is possible.
    pub(super) fn can_shrink_for(&self, error: &ClusterError) -> bool {
        is_too_large(error) && self.size.size() > 1
    }
}
