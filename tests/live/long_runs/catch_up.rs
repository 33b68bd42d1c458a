//! Measures how long a node catches up under heavy writes, beside the plan's estimate. `tests/bench/catch-up` runs it.

use std::time::{Duration, Instant};

use galera_schema::cluster::Connector;
use galera_schema::cluster::facts::observe_all;
use galera_schema::plan::WriteLoad;
use galera_schema::sandbox::Error;
use libtest_mimic::Completion;
use mysql_async::prelude::Queryable;
use tokio::task::JoinSet;
use tokio::time::{interval, sleep};

use crate::running::{assert_same_rows, cluster, settings};
use crate::support::{Test, database};

const CLIENTS: u32 = 8;
/// The rows of each client.
const ROWS: u32 = 10_000;

pub fn benchmark() -> Test {
    test!(Script, beside_its_estimate)
}

async fn beside_its_estimate() -> Result<Completion, Error> {
    let number = |name: &str| std::env::var(name).ok().and_then(|value| value.parse::<u32>().ok());
    let (Some(writes), Some(away)) = (number("SCHEMA_CATCH_UP_WRITES"), number("SCHEMA_CATCH_UP_SECONDS")) else {
        return Ok(Completion::ignored_with("see tests/bench/catch-up"));
    };
    let sandbox = cluster().await;
    let nodes = sandbox.nodes();
    database(&sandbox, "app").await;
    nodes[0].execute("create table app.t (id int primary key, n int, note char(100))").await?;
    nodes[0]
        .execute(&format!("insert into app.t select seq, 0, repeat('x', 100) from app.seq_0_to_{}", CLIENTS * ROWS))
        .await?;
    database(&sandbox, "arrived").await;
    assert_same_rows(&sandbox, "app.t").await;
    let mut clients = JoinSet::new();
    for client in 0..CLIENTS {
        let mut conn = nodes[1 + client as usize % 2].connect().await?;
        clients.spawn(async move {
            let mut ticks = interval(Duration::from_secs(CLIENTS.into()) / writes);
            for count in 0..u64::MAX {
                ticks.tick().await;
                let id = u64::from(client * ROWS) + count * 7_919 % u64::from(ROWS);
                conn.query_drop(format!("update app.t set n = n + 1 where id = {id}")).await.unwrap();
            }
        });
    }
    sleep(Duration::from_secs(3)).await;
    let connector = Connector::open(&settings(&sandbox)).await.unwrap();
    let load = WriteLoad::of(&observe_all(&connector, Duration::from_secs(2)).await);
    let estimate = load.catch_up_seconds(away.into());

    // This pauses the provider as RSU does, for exactly as long as it is held.
    let mut out = nodes[0].connect().await?;
    out.query_drop("set global wsrep_desync = on; flush tables with read lock").await.unwrap();
    sleep(Duration::from_secs(away.into())).await;
    let queue = async || nodes[0].status("wsrep_local_recv_queue").await.unwrap().unwrap();
    let waited = queue().await;
    out.query_drop("unlock tables").await.unwrap();
    let began = Instant::now();
    while queue().await != "0" {
        sleep(Duration::from_millis(50)).await;
    }
    let took = began.elapsed().as_secs_f64();
    out.query_drop("set global wsrep_desync = off").await.unwrap();
    clients.shutdown().await;
    eprintln!(
        "{:.0} write sets ({:.0} kB) a second, out for {away} s, {waited} waited: caught up in {took:.1} s, estimate {:.1} s",
        load.write_sets,
        load.bytes / 1e3,
        estimate.unwrap_or(f64::INFINITY)
    );
    Ok(Completion::Completed)
}
