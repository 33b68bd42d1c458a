//! Throttles a backfill: between two chunks it waits until the nodes can take the next one.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::cluster::{ClusterError, Session};
use crate::engine::apply::nodes::Nodes;

/// The next chunk waits while another node's apply queue is longer than this.
const QUEUE: u64 = 20;
/// How full the redo log may be, in percent. When it is full, InnoDB stops all writes of the node until it has written enough
/// pages: for 60 to 230 ms, seen on 10.11.19 with 128 MB and an UPDATE of a million rows.
const FULL: u64 = 97;
/// How often the fill level of the redo log is checked.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// The longest wait for one node's apply queue.
const LONGEST_WAIT: Duration = Duration::from_secs(5);

/// A table copy waits while a node has more running threads than this, and than twice the number at the start.
const THREADS: u64 = 25;

/// The number of running threads above which a table copy waits, from the load that the nodes have now.
pub(super) async fn thread_limit(nodes: &mut Nodes) -> Result<u64, ClusterError> {
    let mut limit = THREADS;
    for node in 0..nodes.len() {
        let rows = nodes.observer(node).await?.query("SHOW GLOBAL STATUS LIKE 'Threads_running'").await?;
        limit = limit.max(2 * rows.first().map_or(Ok(0), |row| row.get::<u64>(1))?);
    }
    Ok(limit)
}

/// Waits, every [`POLL_INTERVAL`], for nodes that have more running threads than `limit`.
pub(super) async fn wait_for_threads(nodes: &mut Nodes, looked: Instant, limit: u64) {
    let is_busy = |running: &[u64]| running.first().is_some_and(|running| *running > limit);
    let wait = async |_: usize, observer: &mut Session| {
        wait_while(observer, "Threads_running", is_busy, LONGEST_WAIT).await;
        Ok(())
    };
    if looked.elapsed() > POLL_INTERVAL {
        nodes.on_all(wait).await;
    }
}

/// Throttles between chunks: waits for long apply queues on other nodes and, every [`POLL_INTERVAL`], for nearly full redo logs.
pub(super) async fn wait_for_room(nodes: &mut Nodes, looked: &mut Instant) {
    let (writer, looks_at_log) = (nodes.writer, looked.elapsed() > POLL_INTERVAL);
    let waits = |queue: &[u64]| queue.first().is_some_and(|queue| *queue > QUEUE);
    // The counters are the checkpoint age and its maximum.
    let is_full = |log: &[u64]| matches!(log, [age, most, ..] if age * 100 > most * FULL);
    let wait = async |node: usize, observer: &mut Session| {
        if node != writer {
            wait_while(observer, "wsrep_local_recv_queue", waits, LONGEST_WAIT).await;
        }
        if looks_at_log {
            // Under load the redo log stays nearly full, so wait only briefly.
            wait_while(observer, "Innodb_checkpoint%", is_full, POLL_INTERVAL / 2).await;
        }
        Ok(())
    };
    nodes.on_all(wait).await;
    if looks_at_log {
        *looked = Instant::now();
    }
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
