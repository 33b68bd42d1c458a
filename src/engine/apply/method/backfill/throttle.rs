//! Throttles a backfill: between two chunks it waits until the nodes can take the next one.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::cluster::Session;
use crate::engine::apply::nodes::Nodes;

/// The next chunk waits while another node's apply queue is longer than this.
const QUEUE: u64 = 20;
/// How full the redo log may be, in percent. When it is full, InnoDB stops all writes of the node until it has written enough
/// pages: for 60 to 230 ms, seen on 10.11.19 with 128 MB and an UPDATE of a million rows.
const FULL: u64 = 97;
/// How often the fill level of the redo log is checked.
const LOOK: Duration = Duration::from_millis(200);
/// The longest wait for one node's apply queue.
const LONGEST_WAIT: Duration = Duration::from_secs(5);

/// Throttles between chunks: waits for long apply queues on other nodes and, every [`LOOK`], for nearly full redo logs.
pub(super) async fn wait_for_room(nodes: &mut Nodes, looked: &mut Instant) {
    let (writer, looks_at_log) = (nodes.writer, looked.elapsed() > LOOK);
    let waits = |queue: &[u64]| queue.first().is_some_and(|queue| *queue > QUEUE);
    // The counters are the checkpoint age and its maximum.
    let is_full = |log: &[u64]| matches!(log, [age, most, ..] if age * 100 > most * FULL);
    let wait = async |node: usize, observer: &mut Session| {
        if node != writer {
            wait_while(observer, "wsrep_local_recv_queue", waits, LONGEST_WAIT).await;
        }
        if looks_at_log {
            // Under load the redo log stays nearly full, so wait only briefly.
            wait_while(observer, "Innodb_checkpoint%", is_full, LOOK / 2).await;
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
