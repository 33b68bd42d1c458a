//! The chunks of a copy that have met a client's lock. The copy goes on, and tries them again when that transaction has
//! most likely ended. To search for the locked row and wait for it would take many times as long as a chunk.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

use super::copy_session::Chunk;

const DELAY: Duration = Duration::from_millis(200);
/// After so many attempts, a chunk has a row that is nearly always locked.
const ATTEMPTS: u32 = 4;
const MOST_CHUNKS: usize = 32;

/// By the numbers of the chunks, each with the time of its next attempt.
#[derive(Default)]
pub(super) struct Postponed(BTreeMap<u64, (Instant, Chunk)>);

impl Postponed {
    /// False if the chunk must be finished now.
    pub(super) fn add(&mut self, chunk: &Chunk) -> bool {
        let attempts = chunk.attempts + 1;
        let has_room = attempts < ATTEMPTS && self.0.len() < MOST_CHUNKS;
        if has_room {
            self.0.insert(chunk.number, (Instant::now() + DELAY, Chunk { attempts, ..chunk.clone() }));
        }
        has_room
    }

    /// The progress mark must stay before this one.
    pub(super) fn lowest(&self) -> Option<&Chunk> {
        self.0.values().next().map(|(_, chunk)| chunk)
    }

    /// A chunk whose time has come, or the lowest where there is `nothing_else` to do.
    pub(super) fn take(&mut self, nothing_else: bool) -> Option<Chunk> {
        let (&number, _) = self.0.iter().find(|(_, (due, _))| nothing_else || *due <= Instant::now())?;
        self.0.remove(&number).map(|(_, chunk)| chunk)
    }
}
