//! What the upkeep of a run's triggers knows from one look to the next.

use std::collections::{BTreeMap, BTreeSet};

use tokio::time::Instant;

use crate::sql::TableName;

#[derive(Default)]
pub(crate) struct Upkeep {
    /// The tables that may have triggers of the run now.
    pub(crate) tables: BTreeSet<TableName>,
    pub(crate) next_look: Option<Instant>,
    /// When the cached procedures of a node were last outdated.
    pub(crate) outdated_at: BTreeMap<usize, Instant>,
}
