//! What the fills of a migration tool have stored, as one number for each row.
//!
//! No trigger watches such a fill, because nobody knows yet that its source will go. A row that still has its fingerprint holds
//! the fill's own values, so a replay may overwrite them. Any other value is a client's.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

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
