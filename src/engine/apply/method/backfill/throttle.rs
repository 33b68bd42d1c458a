//! Throttles a backfill: between two chunks it waits until the nodes can take the next one.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::cluster::facts::disk_of;
use crate::cluster::{ClusterError, Session};
use crate::engine::apply::context::Context;
use crate::engine::apply::nodes::Nodes;
use crate::engine::apply::step::checkpoint::between_chunks;
use crate::text::size;

/// The next chunk waits while another node's apply queue is longer than this.
const QUEUE: u64 = 20;
/// How full the redo log may be, in percent. When it is full, InnoDB stops all writes of the node until it has written enough
/// pages: for 60 to 230 ms, seen on 10.11.19 with 128 MB and an UPDATE of a million rows.
const FULL: u64 = 97;
/// The interval for checking redo log usage and `Threads_running` between chunks.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// The longest wait for one node's apply queue.
const LONGEST_WAIT: Duration = Duration::from_secs(5);

/// A table copy waits while a node has more running threads than this, and than twice the number at the start.
const THREADS: u64 = 25;

/// A copy leaves a twentieth of each disk free, within these bounds in bytes. Some chunks may wait to be applied.
const DISK_RESERVE: (u64, u64) = (100_000_000, 2_000_000_000);
const DISK_INTERVAL: Duration = Duration::from_secs(1);

/// How long after a foreign write a backfill still pauses between chunks. Short, as the run's journal writes count as foreign.
const PAUSES_FOR: Duration = Duration::from_millis(100);

/// Finds out whether anybody but the backfill writes to the cluster. The pause after a chunk is only for those others.
#[derive(Default)]
pub(super) struct OtherWriters {
    /// `wsrep_last_committed` after the previous chunk.
    committed: Option<u64>,
    last_seen: Option<Instant>,
}

impl OtherWriters {
    /// Whether others have written lately. `committed` is `wsrep_last_committed` after a chunk, which is one write set.
    pub(super) fn are_active(&mut self, committed: Option<u64>, now: Instant) -> bool {
        if self.committed.zip(committed).is_none_or(|(before, after)| after != before + 1) {
            self.last_seen = Some(now);
        }
        self.committed = committed;
        self.last_seen.is_some_and(|seen| now - seen < PAUSES_FOR)
    }
}

/// All that a copy or a scan of a whole table waits for between two chunks.
pub(crate) struct Throttle {
    most_threads: u64,
    looked: Instant,
    /// The database whose disk the work fills.
    fills: Option<String>,
}

impl Throttle {
    pub(crate) async fn new(nodes: &mut Nodes) -> Result<Self, ClusterError> {
        Ok(Self { most_threads: thread_limit(nodes).await?, looked: Instant::now(), fills: None })
    }

    pub(super) fn writing_to(self, database: &str) -> Self {
        Self { fills: Some(database.to_owned()), ..self }
    }

    /// `session` does the work, and must be outside a transaction.
    pub(crate) async fn wait(&mut self, cx: &mut Context<'_>, session: &mut Session) {
        wait_for_threads(&mut cx.nodes, self.looked, self.most_threads).await;
        while let Some(why) = self.full_disk(&mut cx.nodes).await {
            cx.run.reporter.waiting(&why);
            sleep(DISK_INTERVAL).await;
            // This keeps the session alive. If it is lost, the next chunk shows that.
            let _ = session.query("DO 0").await;
            between_chunks(cx, Some(session)).await;
        }
        wait_for_room(&mut cx.nodes, &mut self.looked).await;
        between_chunks(cx, Some(session)).await;
    }

    /// Names a node whose disk is nearly full. One that cannot apply a chunk is voted out.
    async fn full_disk(&mut self, nodes: &mut Nodes) -> Option<String> {
        let database = self.fills.as_deref()?;
        let disks = nodes.on_answering(async |_, observer| disk_of(observer, database).await).await;
        if disks.iter().filter(|(_, disk)| disk.is_err()).count() == nodes.len() {
            // No node shows its disks, and the plan has said so.
            self.fills = None;
        }
        for (node, disk) in disks {
            let Ok(disk) = disk else { continue };
            let reserve = (disk.total / 20).clamp(DISK_RESERVE.0, DISK_RESERVE.1);
            if disk.free < reserve {
                let (node, reserve) = (nodes.name(node), size(reserve));
                return Some(format!(
                    "Node {node} has less than {reserve} of disk free. The copy waits for more room."
                ));
            }
        }
        None
    }
}

/// The number of running threads above which a table copy waits, from the load that the nodes have now.
async fn thread_limit(nodes: &mut Nodes) -> Result<u64, ClusterError> {
    let mut limit = THREADS;
    for node in 0..nodes.len() {
        let rows = nodes.observer(node).await?.query("SHOW GLOBAL STATUS LIKE 'Threads_running'").await?;
        limit = limit.max(2 * rows.first().map_or(Ok(0), |row| row.get::<u64>(1))?);
    }
    Ok(limit)
}

/// Waits for nodes with `Threads_running` above `limit`, unless the last check (`looked`) was within [`POLL_INTERVAL`].
async fn wait_for_threads(nodes: &mut Nodes, looked: Instant, limit: u64) {
    let is_busy = |running: &[u64]| running.first().is_some_and(|running| *running > limit);
    let wait = async |_: usize, observer: &mut Session| {
        wait_while(observer, "Threads_running", is_busy, LONGEST_WAIT).await;
        Ok(())
    };
    if looked.elapsed() > POLL_INTERVAL {
        nodes.on_answering(wait).await;
    }
}

/// Throttles between chunks: waits for long apply queues on other nodes and, every [`POLL_INTERVAL`], for nearly full redo logs.
pub(super) async fn wait_for_room(nodes: &mut Nodes, looked: &mut Instant) {
    let (writer, looks_at_log) = (nodes.writer, looked.elapsed() > POLL_INTERVAL);
    // The counters are the checkpoint age and its maximum.
    let is_full = |log: &[u64]| matches!(log, [age, most, ..] if age * 100 > most * FULL);
    let wait = async |node: usize, observer: &mut Session| {
        if node != writer {
            wait_for_queue(observer).await?;
        }
        if looks_at_log {
            // Under load the redo log stays nearly full, so wait only briefly.
            wait_while(observer, "Innodb_checkpoint%", is_full, POLL_INTERVAL / 2).await;
        }
        Ok(())
    };
    nodes.on_answering(wait).await;
    if looks_at_log {
        *looked = Instant::now();
    }
}

/// Waits up to [`LONGEST_WAIT`] while the node's apply queue is long.
async fn wait_for_queue(observer: &mut Session) -> Result<(), ClusterError> {
    let began = Instant::now();
    while began.elapsed() < LONGEST_WAIT && observer.wsrep_status().await?.number("wsrep_local_recv_queue") > QUEUE {
        sleep(Duration::from_millis(10)).await;
    }
    Ok(())
}

/// Waits up to `limit` while `is_so` holds for the node's status counters. A node that does not answer is not waited for.
async fn wait_while(observer: &mut Session, counters: &str, is_so: impl Fn(&[u64]) -> bool, limit: Duration) {
    let began = Instant::now();
    while began.elapsed() < limit {
        // Use LIKE: with WHERE the server would compute all its status variables.
        let Ok(status) = observer.query(&format!("SHOW GLOBAL STATUS LIKE '{counters}'")).await else { return };
        let values: Vec<u64> = status.iter().filter_map(|row| row.get(1).ok()).collect();
        if !is_so(&values) {
            return;
        }
        sleep(Duration::from_millis(10)).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_backfill_pauses_unless_it_is_known_to_be_the_only_writer() {
        let (mut others, start) = (OtherWriters::default(), Instant::now());
        let chunks = [(0, Some(7)), (50, Some(8)), (150, Some(9)), (160, Some(11)), (300, Some(12)), (310, None)];
        let pauses = chunks.map(|(at, committed)| others.are_active(committed, start + Duration::from_millis(at)));
        assert_eq!(pauses, [true, true, false, true, false, true]);
    }
}
