//! Writes on all nodes to the tables of `planted`, most of them to a few hot rows. The live tests use them too.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use galera_schema::sandbox::Sandbox;
use mysql_async::prelude::Queryable;
use tokio::task::JoinHandle;

/// The row of `types` whose `hits` count up without a pause. Only that column is replicated, so a difference in another one stays.
pub const HOT_ROW: u64 = 600;

/// For each client its node, its share of the writes in percent, and its statement; `{i}` counts up. No two write to one row.
const CLIENTS: &[(usize, u32, &str)] = &[
    (0, 30, "update types set hits = hits + 1, changed = changed where id = 600"),
    (1, 15, "update parts set v = -v where id = 2"),
    (2, 10, "if {i} % 2 then delete from queue where id = 1; else insert into queue values (1); end if"),
    (0, 10, "update types set hits = {i} where id = 2 + {i} * 14 % 598"),
    (1, 10, "update types set hits = {i} where id = 602 + {i} * 14 % 598"),
    (2, 10, "update parts set v = {i} where id = 4 + {i} * 14 % 1196"),
    (1, 7, "insert into queue values (2 + {i})"),
    (2, 5, "update keyless set v = {i} where n = 2 limit 1"),
    (1, 3, "update history set v = {i} + 1 where id = 2"),
];

/// Clients at work.
pub struct Hot {
    stop: Arc<AtomicBool>,
    writes: Arc<AtomicU64>,
    clients: Vec<JoinHandle<()>>,
    began: Instant,
}

impl Hot {
    /// Starts so many writes a second.
    pub async fn start(sandbox: &Sandbox, rate: u32) -> Self {
        let (stop, writes, mut clients) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicU64::new(0)), Vec::new());
        for (number, (node, share, sql)) in CLIENTS.iter().enumerate() {
            let mut conn = sandbox.nodes()[*node].connect().await.unwrap();
            conn.query_drop("set statement wsrep_sync_wait = 1 for select 1").await.unwrap();
            conn.query_drop("use `rows`").await.unwrap();
            if number == 0 {
                conn.query_drop("set session binlog_row_image = 'MINIMAL'").await.unwrap();
            }
            let (stop, writes) = (Arc::clone(&stop), Arc::clone(&writes));
            let mut pace = tokio::time::interval(Duration::from_secs(100) / (rate * share));
            clients.push(tokio::spawn(async move {
                for i in (0_u64..).take_while(|_| !stop.load(Ordering::Relaxed)) {
                    pace.tick().await;
                    conn.query_drop(sql.replace("{i}", &i.to_string())).await.unwrap();
                    writes.fetch_add(1, Ordering::Relaxed);
                }
                conn.disconnect().await.unwrap();
            }));
        }
        Self { stop, writes, clients, began: Instant::now() }
    }

    /// Ends the clients, none of which may have failed. Gives their writes a second.
    pub async fn stop(self) -> f64 {
        self.stop.store(true, Ordering::Relaxed);
        for client in self.clients {
            client.await.unwrap();
        }
        self.writes.load(Ordering::Relaxed) as f64 / self.began.elapsed().as_secs_f64()
    }
}
