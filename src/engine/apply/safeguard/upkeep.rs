//! What the upkeep of a run's triggers knows from one look to the next.

use std::collections::{BTreeMap, BTreeSet};

use tokio::time::Instant;

use crate::sql::TableName;

#[derive(Default)]
pub(crate) struct Upkeep {
    /// The tables that may have triggers of the run now.
    pub(crate) tables: BTreeSet<TableName>,
    pub(crate) next_look: Option<Instant>,
    /// The stale clients by node and thread, and whether their connections could be closed.
    pub(crate) stale: BTreeMap<(usize, u64), bool>,
}

impl Upkeep {
    /// A sentence for the run's last lines, if there were stale clients.
    pub(crate) fn summary(&self) -> Option<String> {
        let (count, left) = (self.stale.len(), self.stale.values().filter(|is_closed| !**is_closed).count());
        let what =
            format!("{count} client(s) had cached a statement from before the run's triggers, and got error 1205.");
        match (count, left) {
            (0, _) => None,
            (_, 0) => Some(format!("{what} Their connections were closed.")),
            _ => {
                Some(format!("{what} The connections of {left} could not be closed, so these clients must reconnect."))
            }
        }
    }
}
