//! Beside clients with streaming replication, no statement aborts a transaction, and no trigger of a run lets the nodes differ.

use galera_schema::sandbox::Node;
use mysql_async::Conn;
use mysql_async::prelude::Queryable;

use super::stops::hold;
use super::{TRIGGER, config, shop};
use crate::cached_statements::held;
use crate::folders::assert_says;
use crate::resume::{Running, quick_config};
use crate::shadow_table::{apply, loaded};
use crate::sites::Outcome;
use crate::support::{Test, all_caught_up, schema, schema_with, shared};

const CHANGE: &str = "ALTER TABLE basket ADD x INT";

pub fn tests() -> Vec<Test> {
    vec![
        test!(Full, a_statement_waits_for_its_quiet_moment),
        test!(Long, without_a_quiet_moment_the_run_asks),
        test!(Full, a_job_that_begins_under_a_mirror_is_closed),
        test!(Long, a_job_that_begins_under_a_watch_is_closed),
        test!(Full, where_all_clients_stream_a_copy_asks),
    ]
}

const SALES: &str = "CREATE TABLE t (id INT PRIMARY KEY, n INT NOT NULL); INSERT INTO t VALUES (1, 0), (2, 0);
    CREATE TABLE u LIKE t; INSERT INTO u VALUES (1, 0)";
const WIDEN: &str = "ALTER TABLE t MODIFY n BIGINT NOT NULL";

async fn a_job_that_begins_under_a_mirror_is_closed() -> Outcome {
    assert_jobs_are_closed(&["--method", "shadow-table"], WIDEN).await
}

async fn a_job_that_begins_under_a_watch_is_closed() -> Outcome {
    let sql = "ALTER TABLE t ADD cents INT; UPDATE t SET cents = n * 100; DROP TABLE u; ALTER TABLE t DROP n";
    assert_jobs_are_closed(&[], sql).await
}

/// Each job's last row is a duplicate. If the job went on to commit, the other nodes would keep its first two rows.
async fn assert_jobs_are_closed(options: &[&str], sql: &str) -> Outcome {
    let sandbox = shared().await;
    loaded(&sandbox, "streams_late", SALES).await;
    let config = quick_config(&sandbox);
    let mut run = held(config.path(), "streams_late", options, sql);
    for (node, unit) in sandbox.nodes().iter().zip(["rows", "bytes", "statements"]) {
        let mut job = node.connect().await?;
        job.query_drop(format!("SET wsrep_trx_fragment_unit = '{unit}', wsrep_trx_fragment_size = 1; BEGIN")).await?;
        let failed = job.query_drop("INSERT INTO streams_late.t (id, n) VALUES (7, 0), (8, 0), (1, 0)").await;
        assert!(failed.is_err() && job.query_drop("COMMIT").await.is_err(), "{unit}: {failed:?}");
    }
    sandbox.nodes()[1].execute("INSERT INTO streams_late.t (id, n) VALUES (3, 0)").await?;
    schema(&sandbox, &["resume"]).expect_code(0);
    while run.until("paused", 1) {
        schema(&sandbox, &["resume"]).expect_code(0);
    }
    let last = run.last_event().to_owned();
    assert!(run.end() == 0 && last.contains("3 connection(s) with streaming replication"), "{last}");
    all_caught_up(&sandbox).await;
    for node in sandbox.nodes() {
        assert_eq!(node.value("SELECT GROUP_CONCAT(id ORDER BY id) FROM streams_late.t").await?.unwrap(), "1,2,3");
    }
    Ok(())
}

async fn where_all_clients_stream_a_copy_asks() -> Outcome {
    let sandbox = shared().await;
    loaded(&sandbox, "streams_all", SALES).await;
    let node = &sandbox.nodes()[2];
    node.execute("SET GLOBAL wsrep_trx_fragment_size = 1000000").await?;
    let asked = schema(&sandbox, &[&apply("streams_all", WIDEN)[..], &["--yes"]].concat());
    node.execute("SET GLOBAL wsrep_trx_fragment_size = 0").await?;
    assert_says(&asked.expect_code(3), &["cluster-hang"]);
    Ok(())
}

/// Always has a streaming transaction open, and none that is old enough to be waited for. They leave `basket` alone.
fn keep_streaming(node: &Node) -> tokio::task::JoinHandle<()> {
    const BEGIN: &str = "SET wsrep_trx_fragment_unit = 'rows', wsrep_trx_fragment_size = 1; BEGIN";
    let login = node.opts().unwrap();
    tokio::spawn(async move {
        let mut conns = [Conn::new(login.clone()).await.unwrap(), Conn::new(login).await.unwrap()];
        for id in [0, 1].into_iter().cycle() {
            let sql = format!("{BEGIN}; UPDATE streams.stock SET n = n + 1 WHERE id = {id} + 1; DO SLEEP(0.05)");
            conns[id].query_drop(sql).await.unwrap();
        }
    })
}

async fn a_statement_waits_for_its_quiet_moment() -> Outcome {
    let sandbox = shared().await;
    shop::create(&sandbox, "streams").await;
    let (node, config) = (&sandbox.nodes()[0], config(&sandbox, "0s"));
    let (streams, mut client) = (keep_streaming(node), hold(node, "streams", "basket").await);
    let copy = ["apply", "--yes", "--method", "shadow-table", "-D", "streams", "-e", CHANGE];
    let said = schema_with(config.path(), &copy).expect_code(3);
    assert!((said.stdout + &said.stderr).contains("cluster-hang"), "a copy needs triggers");
    let mut run = Running::start(config.path(), &["apply", "--yes", "-D", "streams", "-e", CHANGE]);
    while !run.last_event().contains("streaming replication") {
        assert!(run.until("waiting", 1), "the run has not waited");
    }
    client.query_drop("UPDATE basket SET n = 1 WHERE id = 1; COMMIT").await?;
    assert_eq!(run.end(), 0);
    streams.abort();
    Ok(())
}

async fn without_a_quiet_moment_the_run_asks() -> Outcome {
    let sandbox = shared().await;
    shop::create(&sandbox, "streams").await;
    let (node, config) = (&sandbox.nodes()[0], config(&sandbox, "300ms"));
    let mut settings: toml::Table = std::fs::read_to_string(&config)?.parse()?;
    settings["policy"].as_table_mut().unwrap().insert("drain_timeout".into(), "1s".into());
    settings.remove("balancer");
    std::fs::write(&config, settings.to_string())?;
    let streams = keep_streaming(node);
    for sql in [CHANGE, TRIGGER] {
        let apply = |accepted| {
            schema_with(config.path(), &["apply", "--yes", "--accept", accepted, "-D", "streams", "-e", sql])
        };
        let mut client = hold(node, "streams", "basket").await;
        let refused = apply("data-loss");
        let said = Vec::from_iter(refused.stdout.split_whitespace().chain(refused.stderr.split_whitespace())).join(" ");
        assert!(refused.code != 0 && said.contains("--accept cluster-hang"), "{said}");
        client.query_drop("SELECT 1 FROM basket LIMIT 0").await?;
        schema_with(config.path(), &["abort", "--yes"]);
        apply("cluster-hang").expect_code(0);
    }
    streams.abort();
    Ok(())
}
