//! Throttles every walk along a key: between two chunks it waits until the nodes can take the next one.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::cluster::facts::disk_of;
use crate::cluster::{ClusterError, Rows, Session};
use crate::engine::apply::context::Context;
use crate::engine::apply::nodes::Nodes;
use crate::engine::apply::step::checkpoint::between_chunks;
use crate::text::size;
use crate::wsrep_status;

/// The next chunk waits while another node's apply queue is longer than this.
const QUEUE: u64 = 20;
/// How full the redo log may be, in percent. When it is full, InnoDB stops all writes of the node until it has written enough
/// pages: for 60 to 230 ms, seen on 10.11.19 with 128 MB and an UPDATE of a million rows.
const FULL: u64 = 97;
/// The interval for checking redo log usage and `Threads_running` between chunks.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// The longest wait for one node's apply queue or threads.
const LONGEST_WAIT: Duration = Duration::from_secs(5);

/// With WHERE in the place of LIKE, the server would compute all its status variables.
const LOAD: &str = "SHOW GLOBAL STATUS LIKE 'Threads_running'; SHOW GLOBAL STATUS LIKE 'Innodb_checkpoint%'";
/// A walk waits while a node has more running threads than this, and than twice the number at the start.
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

/// All that a walk waits for between two chunks.
pub(crate) struct Throttle {
    /// Set at the first look at the nodes' load.
    most_threads: Option<u64>,
    looked: Instant,
    /// The database whose disk the work fills.
    fills: Option<String>,
}

impl Throttle {
    pub(crate) fn new() -> Self {
        Self { most_threads: None, looked: Instant::now(), fills: None }
    }

    pub(super) fn writing_to(self, database: &str) -> Self {
        Self { fills: Some(database.to_owned()), ..self }
    }

    /// `session` does the work, and must be outside a transaction.
    pub(crate) async fn wait(&mut self, cx: &mut Context<'_>, session: &mut Session) {
        while let Some(why) = self.full_disk(&mut cx.nodes).await {
            cx.run.reporter.waiting(&why);
            sleep(DISK_INTERVAL).await;
            // This keeps the session alive. If it is lost, the next chunk shows that.
            let _ = session.query("DO 0").await;
            between_chunks(cx, Some(session)).await;
        }
        self.wait_for_nodes(cx).await;
        between_chunks(cx, Some(session)).await;
    }

    /// Waits for long apply queues and, every [`POLL_INTERVAL`], for the nodes' load. The run cannot pause here.
    pub(super) async fn wait_for_nodes(&mut self, cx: &mut Context<'_>) {
        let (writer, looks_at_load) = (cx.nodes.writer, self.looked.elapsed() > POLL_INTERVAL);
        // Clients cannot write while a fence is up, so waiting would not help them.
        let most_threads = if cx.watcher.fence.is_up() { None } else { self.most_threads };
        let wait = async |node: usize, observer: &mut Session| {
            if looks_at_load {
                observer.send_ahead(&[wsrep_status::QUERY, LOAD]).await?;
            }
            if node != writer {
                wait_for_queue(observer).await?;
            }
            if looks_at_load { wait_for_load(observer, most_threads.unwrap_or(u64::MAX)).await } else { Ok(0) }
        };
        let threads = cx.nodes.on_answering(wait).await;
        if looks_at_load {
            self.most_threads.get_or_insert(threads.iter().map(|(_, running)| 2 * running).fold(THREADS, u64::max));
            self.looked = Instant::now();
        }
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

/// Waits up to [`LONGEST_WAIT`] while the node's apply queue is long.
async fn wait_for_queue(observer: &mut Session) -> Result<(), ClusterError> {
    let began = Instant::now();
    while began.elapsed() < LONGEST_WAIT && observer.wsrep_status().await?.number("wsrep_local_recv_queue") > QUEUE {
        sleep(Duration::from_millis(10)).await;
    }
    Ok(())
}

/// Waits while the node runs too many threads, or its redo log is nearly full. Returns `Threads_running`.
async fn wait_for_load(observer: &mut Session, most_threads: u64) -> Result<u64, ClusterError> {
    let began = Instant::now();
    loop {
        let sets = observer.query_all(LOAD).await?;
        let values: Vec<u64> = sets.iter().flat_map(Rows::iter).filter_map(|row| row.get(1).ok()).collect();
        let patience = match values[..] {
            [threads, ..] if threads > most_threads => LONGEST_WAIT,
            // Under load the redo log stays nearly full, so wait only briefly.
            [_, age, most_age, ..] if age * 100 > most_age * FULL => POLL_INTERVAL / 2,
            _ => Duration::ZERO,
        };
        if began.elapsed() >= patience {
            return Ok(values.first().copied().unwrap_or(0));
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
