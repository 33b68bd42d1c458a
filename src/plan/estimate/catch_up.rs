//! Estimates how long a node needs to catch up after RSU, while clients go on writing.

use crate::plan::facts::{NodeObservation, seen_nodes};

/// Write sets that a node applies in a second, where they are small and it has a core to spare. `tests/bench/catch-up`
/// measures it.
const WRITE_SETS_PER_SECOND: f64 = 10_000.0;
/// The bytes of write sets that a node applies in a second, where they are large.
const APPLIED_BYTES_PER_SECOND: f64 = 20e6;

/// What the clients of all nodes write in a second.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct WriteLoad {
    pub write_sets: f64,
    pub bytes: f64,
}

impl WriteLoad {
    /// The sum of the nodes' own rates. Each write set counts once, on the node where it was written.
    pub fn of(nodes: &[NodeObservation]) -> Self {
        let rates = || seen_nodes(nodes).map(|(_, facts)| facts.rates);
        Self { write_sets: rates().map(|it| it.replicated).sum(), bytes: rates().map(|it| it.replicated_bytes).sum() }
    }

    /// The fraction of its time that a node needs to apply this load.
    pub(crate) fn apply_time_fraction(self) -> f64 {
        (self.write_sets / WRITE_SETS_PER_SECOND).max(self.bytes / APPLIED_BYTES_PER_SECOND)
    }

    /// The seconds that a node needs to catch up after applying nothing for `away` seconds; `None` if it never does.
    pub fn catch_up_seconds(self, away: f64) -> Option<f64> {
        let share = self.apply_time_fraction();
        (share < 1.0).then(|| away * share / (1.0 - share))
    }
}
