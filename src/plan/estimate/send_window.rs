//! The limit that Galera's send window sets to a copy between distant nodes.
//!
//! A node sends `evs.user_send_window` messages of 32 KB, and then waits until the others have confirmed them.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::ddl::Reason;
use crate::plan::facts::{NodeFacts, TableFacts};
use crate::plan::{Amount, Plan};
use crate::reason_code::ReasonCode;
use crate::sql::TableName;

/// The bytes that each message of the window carries during one commit's wait, which is about 1.6 round trips. Measured on
/// 10.11.19 with 30 ms between the nodes: 2 MB a second, with a window of 2 and a wait of 50 ms.
const BYTES_PER_WAIT: f64 = 50_000.0;
/// A shorter wait is that of busy processors, not of a distance.
const MIN_NETWORK_WAIT: Duration = Duration::from_millis(15);
/// The plan names the setting if it costs a statement so many seconds.
const MIN_SECONDS_FOR_NOTE: f64 = 30.0;

#[derive(Clone, Copy)]
pub(crate) struct SendWindow {
    messages: u32,
    /// What a commit waits for the other nodes.
    wait: Duration,
}

impl SendWindow {
    /// The smallest window of these nodes. `None` if they are near each other.
    pub(crate) fn of<'a>(nodes: impl Iterator<Item = &'a NodeFacts>, wait: Duration) -> Option<Self> {
        let messages =
            nodes.filter_map(|node| node.provider_options.get("evs.user_send_window")?.parse().ok()).min()?;
        (messages > 0 && wait >= MIN_NETWORK_WAIT).then_some(Self { messages, wait })
    }

    /// Lengthens each copy whose rows cannot be sent in the time of its chunks, which take `slowdown` times their work.
    pub(super) fn add_to(self, plan: &mut Plan, sizes: &BTreeMap<TableName, TableFacts>, slowdown: f64) {
        let tables = plan.statements.iter().flat_map(|statement| statement.shadow_tables());
        let copied = tables.filter(|table| !table.is_swap_back());
        let bytes: BTreeMap<usize, f64> =
            copied.filter_map(|it| Some((it.statement, Amount::of(sizes.get(&it.table)?)?.data))).collect();
        for statement in &mut plan.statements {
            let Some(bytes) = bytes.get(&statement.index) else { continue };
            let added = self.added_seconds(*bytes, statement.estimate.chunk_seconds * slowdown);
            statement.estimate.total_seconds = statement.estimate.total_seconds.map(|total| total + added);
            if added >= MIN_SECONDS_FOR_NOTE {
                statement.reasons.push(Reason::new(ReasonCode::SendWindow, self.note(added)));
            }
        }
    }

    fn added_seconds(self, bytes: f64, in_chunks: f64) -> f64 {
        (bytes / self.bytes_per_second() - in_chunks).max(0.0)
    }

    fn bytes_per_second(self) -> f64 {
        f64::from(self.messages) * BYTES_PER_WAIT / self.wait.as_secs_f64()
    }

    fn note(self, seconds: f64) -> String {
        format!(
            "A commit waits {} ms for the other nodes, so evs.user_send_window = {} limits the backfill to {:.1} MB a second. \
             That adds {seconds:.0} s. To shorten it, raise evs.send_window and then evs.user_send_window in \
             wsrep_provider_options of each node.",
            self.wait.as_millis(),
            self.messages,
            self.bytes_per_second() / 1e6
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::facts::{healthy, provider_options, seen_nodes};

    fn window(options: &[&str], wait_ms: u64) -> Option<SendWindow> {
        let node = [healthy("n1")];
        let (_, facts) = seen_nodes(&node).next().unwrap();
        let nodes = Vec::from_iter(
            options.iter().map(|it| NodeFacts { provider_options: provider_options(it), ..facts.clone() }),
        );
        SendWindow::of(nodes.iter(), Duration::from_millis(wait_ms))
    }

    #[test]
    fn the_smallest_window_limits_a_copy_between_distant_nodes() {
        let (usual, wide) = ("evs.user_send_window = 2", "evs.user_send_window = 64");
        let added =
            |options: &[&str], wait_ms| window(options, wait_ms).map(|it| it.added_seconds(340e6, 50.0).round());
        assert_eq!(added(&[wide, usual], 50), Some(120.0));
        assert_eq!(added(&[wide, wide], 50), Some(0.0));
        assert_eq!(added(&[usual], 3), None);
        assert_eq!(added(&[""], 50), None);
        assert!(
            window(&[usual], 50)
                .unwrap()
                .note(120.0)
                .contains("evs.user_send_window = 2 limits the backfill to 2.0 MB")
        );
    }
}
