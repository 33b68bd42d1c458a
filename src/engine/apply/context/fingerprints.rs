//! What the fills of a migration tool have stored, as numbers: one for the values of each row, and one for its key.
//!
//! No trigger watches such a fill, because nobody knows yet that its source will go. A row that still has its fingerprint holds
//! the fill's own values, so a replay may overwrite them. Any other value is a client's.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::plan::Replay;
use crate::sql::Dialect;

/// The most rows of a fill that gets fingerprints. Each takes sixteen bytes of memory.
pub(crate) const MOST_FINGERPRINTS: u64 = 20_000_000;

/// A statement of a tool that fills new columns or a new table, and can be replayed.
#[derive(Clone, Debug)]
pub(crate) struct Fill {
    /// The digest of the fill's first statement.
    pub(crate) id: String,
    /// How the fill is replayed with this statement, and how it was without it.
    pub(crate) replay: Replay,
    pub(crate) earlier: Option<Replay>,
    pub(crate) dialect: Dialect,
}

/// By the id of the fill, each list sorted. Clones share the lists.
#[derive(Clone, Debug, Default)]
pub(crate) struct Fingerprints(Arc<Mutex<BTreeMap<String, Vec<u64>>>>);

impl Fingerprints {
    pub(crate) fn by_fill(&self) -> MutexGuard<'_, BTreeMap<String, Vec<u64>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn knows(&self, fill: &str) -> bool {
        self.by_fill().contains_key(fill)
    }

    pub(crate) fn has(&self, fill: &str, fingerprint: u64) -> bool {
        self.by_fill().get(fill).is_some_and(|all| all.binary_search(&fingerprint).is_ok())
    }

    pub(crate) fn add(&self, fill: &str, more: impl IntoIterator<Item = u64>) {
        let mut by_fill = self.by_fill();
        let all = by_fill.entry(fill.to_owned()).or_default();
        all.extend(more);
        // This sort merges a short new run into a long old one in linear time.
        all.sort();
    }
}
