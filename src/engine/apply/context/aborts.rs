//! Counts the transactions that the nodes abort during a run, whatever the cause.

use std::collections::BTreeMap;
use std::time::Instant;

use crate::engine::runtime::hang::NodeCounters;
use crate::event::Aborts;

/// The first reading of each node's counter, with its time.
#[derive(Default)]
pub(crate) struct AbortCounter(BTreeMap<String, (u64, Instant)>);

impl AbortCounter {
    pub(crate) fn note(&mut self, node: &str, aborted: u64) {
        self.0.entry(node.to_owned()).or_insert_with(|| (aborted, Instant::now()));
    }

    /// The sum over the nodes that were read at both ends, and have not restarted in between.
    pub(crate) fn aborts_until(&self, last: &[NodeCounters]) -> Option<Aborts> {
        let mut sum = None;
        for now in last {
            let Some((before, at)) = self.0.get(&now.node) else { continue };
            let Some(up_before) = now.uptime.checked_sub(at.elapsed().as_secs()) else { continue };
            let sum = sum.get_or_insert(Aborts { transactions: 0, usual_per_hour: 0 });
            sum.transactions += now.aborted.saturating_sub(*before);
            sum.usual_per_hour += before * 3600 / up_before.max(1);
        }
        sum
    }
}
