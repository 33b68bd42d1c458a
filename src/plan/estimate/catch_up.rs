//! What a node has to apply after its turn in a roll, and how long that takes while clients go on writing.

use crate::plan::facts::{NodeObservation, seen_nodes};

/// Write sets that a node applies in a second, where they are small and it has a core to spare. `tests/bench/catch-up`
/// measures it.
const WRITE_SETS: f64 = 10_000.0;
/// Bytes of write sets that it applies in a second, where they are large.
const BYTES: f64 = 20e6;

/// What the clients of all nodes write in a second.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct WriteLoad {
    /// Write sets.
    pub write_sets: f64,
    /// Their bytes.
    pub bytes: f64,
}

impl WriteLoad {
    /// As the nodes have counted it. Each write set is counted by the node that it came from.
    pub fn of(nodes: &[NodeObservation]) -> Self {
        let rates = || seen_nodes(nodes).map(|(_, facts)| facts.rates);
        Self { write_sets: rates().map(|it| it.replicated).sum(), bytes: rates().map(|it| it.replicated_bytes).sum() }
    }

    /// The share of its time that a node needs to keep up with it.
    pub(crate) fn share(self) -> f64 {
        (self.write_sets / WRITE_SETS).max(self.bytes / BYTES)
    }

    /// Seconds until a node that has applied nothing for so long is level again. `None` when it never is.
    pub fn catch_up_seconds(self, away: f64) -> Option<f64> {
        let share = self.share();
        (share < 1.0).then(|| away * share / (1.0 - share))
    }
}
