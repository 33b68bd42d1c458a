//! Throttles every walk along a key: between two chunks it waits until the nodes can take the next one.

use std::time::Duration;

use tokio::time::Instant;

use crate::cluster::facts::disk_of;
use crate::cluster::{ClusterError, Rows, Session};
use crate::engine::apply::context::Context;
use crate::engine::apply::nodes::Nodes;
use crate::engine::apply::step::checkpoint::between_chunks;
use crate::engine::runtime::signals::Stop;
use crate::engine::runtime::wait::{Wait, stand_by};
use crate::text::size;
use crate::wsrep_status;

/// The next chunk waits while a node that is not Synced has a longer apply queue.
const MAX_APPLY_QUEUE: u64 = 20;
/// How full the redo log may be, in percent. When it is full, InnoDB stops all writes of the node until it has written enough
/// pages: for 60 to 230 ms, seen on 10.11.19 with 128 MB and an UPDATE of a million rows.
const MAX_REDO_LOG_PERCENT: u64 = 97;
/// The interval for checking disks, redo log usage and `Threads_running` between chunks.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// The longest wait for one node's apply queue or threads.
const LONGEST_WAIT: Duration = Duration::from_secs(5);

/// With WHERE in the place of LIKE, the server would compute all its status variables.
const LOAD_STATUS_QUERY: &str =
    "SHOW GLOBAL STATUS LIKE 'Threads_running'; SHOW GLOBAL STATUS LIKE 'Innodb_checkpoint%'";
/// A walk waits while a node has more running threads than this, and than twice the usual number.
const BUSY_THREADS: u64 = 25;

/// A copy leaves a twentieth of each disk free, within these bounds in bytes. Some chunks may wait to be applied.
const DISK_RESERVE: (u64, u64) = (100_000_000, 2_000_000_000);
const DISK_INTERVAL: Duration = Duration::from_secs(1);

/// The limit of `Threads_running`. It follows the clients' own load, which may be low at night and high by day.
#[derive(Clone, Copy, Default)]
struct ThreadLimit(Option<u64>);

impl ThreadLimit {
    /// `running` was seen at the end of a wait. If the walk's pause has not brought it down, it is not the walk's doing.
    fn adapt_to_load(&mut self, running: u64) {
        let fitting = BUSY_THREADS.max(2 * running);
        self.0 = Some(match self.0 {
            None => fitting,
            Some(limit) if running > limit => limit * 3 / 2,
            Some(limit) => limit - u64::from(limit > 2 * fitting),
        });
    }
}

/// What a node shows after the wait for it.
struct NodeLoad {
    committed: u64,
    lags: bool,
    threads: u64,
}

/// All that a walk waits for between two chunks.
pub(crate) struct Throttle {
    most_threads: ThreadLimit,
    /// When the nodes' load is to be looked at next.
    next_look: Instant,
    /// The writer's `wsrep_last_committed` one chunk ago.
    committed: u64,
    /// The database whose disk the work fills.
    fills: Option<String>,
}

impl Throttle {
    pub(crate) fn new() -> Self {
        Self { most_threads: ThreadLimit::default(), next_look: Instant::now(), committed: 0, fills: None }
    }

    pub(super) fn writing_to(self, database: &str) -> Self {
        Self { fills: Some(database.to_owned()), ..self }
    }

    /// `session` does the work, and must be outside a transaction.
    pub(crate) async fn wait(&mut self, cx: &mut Context<'_>, session: &mut Session) {
        while let Some(why) = self.full_disk(&mut cx.nodes).await {
            cx.run.reporter.report_waiting(&why);
            stand_by(DISK_INTERVAL).await;
            // This keeps the session alive. If it is lost, the next chunk shows that.
            let _ = session.query("DO 0").await;
            between_chunks(cx, Some(session)).await;
        }
        self.wait_for_nodes(cx).await;
        between_chunks(cx, Some(session)).await;
    }

    /// Waits for nodes that lag and, every [`POLL_INTERVAL`], for their load. The run cannot pause here.
    ///
    /// A node may still be applying the last chunk, but not the one before it. So no commit waits for more than two.
    pub(crate) async fn wait_for_nodes(&mut self, cx: &mut Context<'_>) {
        let (due, looks_at_load) = (self.committed, Instant::now() >= self.next_look);
        // Clients cannot write while a fence is up, so waiting would not help them.
        let most_threads = self.most_threads.0.filter(|_| !cx.watcher.fence.is_up()).unwrap_or(u64::MAX);
        let wait = async |_, observer: &mut Session| {
            if looks_at_load {
                observer.send_ahead(&[wsrep_status::QUERY, LOAD_STATUS_QUERY]).await?;
            }
            let (committed, lags) = wait_for_applier(observer, due).await?;
            let threads = if looks_at_load { wait_for_load(observer, most_threads).await? } else { 0 };
            Ok(NodeLoad { committed, lags, threads })
        };
        let loads = cx.nodes.on_answering(wait).await;
        self.committed = loads.iter().find(|(node, _)| *node == cx.nodes.writer).map_or(0, |(_, load)| load.committed);
        if let Some((node, load)) = loads.iter().find(|(_, load)| load.lags || load.threads > most_threads) {
            let why = if load.lags { "is slow to apply write sets" } else { "has more `Threads_running` than before" };
            cx.run.reporter.report_waiting(&format!("The chunks are throttled: node {} {why}.", cx.nodes.name(*node)));
        }
        if looks_at_load {
            self.most_threads.adapt_to_load(loads.iter().map(|(_, load)| load.threads).max().unwrap_or(0));
            self.next_look = Instant::now() + POLL_INTERVAL;
        }
    }

    /// Names a node whose disk is nearly full. One that cannot apply a chunk is voted out.
    async fn full_disk(&mut self, nodes: &mut Nodes) -> Option<String> {
        let database = self.fills.as_deref().filter(|_| Instant::now() >= self.next_look)?;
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

/// Waits up to [`LONGEST_WAIT`] until the node has committed the write set `due`. Returns its position, and whether it lags.
async fn wait_for_applier(observer: &mut Session, due: u64) -> Result<(u64, bool), ClusterError> {
    let mut wait = Wait::new("a node to apply the last chunk", LONGEST_WAIT, Stop::NEVER);
    loop {
        let status = observer.wsrep_status().await?;
        let committed = status.number("wsrep_last_committed");
        let lags = if status.is_synced() {
            committed < due
        } else {
            status.number("wsrep_local_recv_queue") > MAX_APPLY_QUEUE
        };
        if !lags || wait.pause(Duration::from_millis(3).max(wait.elapsed() / 10)).await.is_err() {
            return Ok((committed, lags));
        }
    }
}

/// Waits while the node runs too many threads, or its redo log is nearly full. Returns `Threads_running`.
async fn wait_for_load(observer: &mut Session, most_threads: u64) -> Result<u64, ClusterError> {
    let mut wait = Wait::new("a node's load to fall", LONGEST_WAIT, Stop::NEVER);
    loop {
        let sets = observer.query_all(LOAD_STATUS_QUERY).await?;
        let values: Vec<u64> = sets.iter().flat_map(Rows::iter).filter_map(|row| row.get(1).ok()).collect();
        let patience = match values[..] {
            [threads, ..] if threads > most_threads => LONGEST_WAIT,
            // Under load the redo log stays nearly full, so wait only briefly.
            [_, age, most_age, ..] if age * 100 > most_age * MAX_REDO_LOG_PERCENT => POLL_INTERVAL / 2,
            _ => Duration::ZERO,
        };
        if wait.elapsed() >= patience || wait.pause(Duration::from_millis(10)).await.is_err() {
            return Ok(values.first().copied().unwrap_or(0));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_limit_of_threads_rises_with_the_day_and_falls_at_night() {
        let mut limit = ThreadLimit::default();
        let morning = [3, 60, 60, 60, 60].map(|running| {
            limit.adapt_to_load(running);
            limit.0.unwrap()
        });
        assert_eq!(morning, [25, 37, 55, 82, 82]);
        (0..100).for_each(|_| limit.adapt_to_load(3));
        assert_eq!(limit.0, Some(2 * BUSY_THREADS));
    }
}
