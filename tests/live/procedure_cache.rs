//! From 11.2 on, DDL must not have a cached procedure parsed again (docs/reference/hangs-details.md).

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use galera_schema::sandbox::{Node, Options, Sandbox, Scoped, Shape};
use mysql_async::prelude::Queryable;
use nix::sys::signal::Signal;
use tokio::task::JoinHandle;

use crate::folders::{assert_says, in_shop};
use crate::resume::{Running, quick_config};
use crate::servers::{NEXT_SERIES, fetched};
use crate::shadow_table::loaded;
use crate::sites::Outcome;
use crate::support::{Need, Test, all_caught_up, schema, until};

pub fn tests() -> Vec<Test> {
    let next_series = Need { what: "the next series from Debian's archive", is_met: || fetched(NEXT_SERIES).is_some() };
    vec![test!(Long, is_off_during_ddl_and_comes_back).needs(next_series)]
}

const TABLES: &str = "CREATE TABLE t (id INT PRIMARY KEY, n INT NOT NULL); INSERT INTO t VALUES (1, 0);
    CREATE PROCEDURE book() BEGIN DECLARE EXIT HANDLER FOR SQLEXCEPTION BEGIN ROLLBACK; RESIGNAL; END;
      START TRANSACTION; UPDATE t SET n = n + 1 WHERE id = 1; SELECT n INTO @n FROM t WHERE id = 1; COMMIT; END;
    CREATE USER plain@'127.0.0.1' IDENTIFIED BY 'plain';
    GRANT ALL ON shop.* TO plain@'127.0.0.1'; GRANT ALL ON galera_schema.* TO plain@'127.0.0.1';
    GRANT PROCESS, SELECT ON *.* TO plain@'127.0.0.1'";

async fn sizes(sandbox: &Sandbox) -> Vec<String> {
    let mut sizes = Vec::new();
    for node in sandbox.nodes() {
        sizes.push(node.value("SELECT @@GLOBAL.stored_program_cache").await.unwrap().unwrap());
    }
    sizes
}

/// Calls the procedure until it is stopped. Only a conflict may fail it.
fn caller(node: &Node, stop: &Arc<AtomicBool>) -> JoinHandle<()> {
    let (node, stop) = (node.clone(), Arc::clone(stop));
    tokio::spawn(async move {
        let mut client = node.connect().await.unwrap();
        while !stop.load(Ordering::Relaxed) {
            match client.query_drop("CALL shop.book()").await {
                Err(mysql_async::Error::Server(error)) if error.code == 1213 => {}
                called => called.unwrap(),
            }
            tokio::time::sleep(std::time::Duration::from_millis(2)).await;
        }
        client.disconnect().await.unwrap();
    })
}

async fn is_off_during_ddl_and_comes_back() -> Outcome {
    let options = Options { shapes: vec![Shape::NoBalancer], server_dir: fetched(NEXT_SERIES), ..Options::default() };
    let sandbox = Scoped::up("procedures", &options).await?;
    let nodes = sandbox.nodes();
    loaded(&sandbox, "shop", TABLES).await;
    nodes[1].execute("SET GLOBAL stored_program_cache = 300").await?;
    let mut idle = nodes[0].connect().await?;
    idle.query_drop("CALL shop.book()").await?;
    all_caught_up(&sandbox).await;
    nodes[1].execute("CALL shop.book()").await?;
    all_caught_up(&sandbox).await;

    // The third node has had no CALL, which says nothing of functions. The former sizes outlive a killed run.
    let config = quick_config(&sandbox);
    let mut run = Running::in_step(config.path(), &["apply", "--yes", "-e", "ALTER TABLE shop.t ADD a INT"]);
    assert!(run.until("toi_finished", 1));
    assert_eq!(sizes(&sandbox).await, ["0", "0", "0"]);
    run.signal(Signal::SIGKILL);
    run.end();
    let loads = "SELECT variable_value FROM information_schema.session_status WHERE variable_name = 'HANDLER_READ_KEY'";
    let mut reads_of_a_call = async || {
        let before: u64 = idle.query_first(loads).await.unwrap().unwrap();
        idle.query_drop("CALL shop.book()").await.unwrap();
        idle.query_first::<u64, _>(loads).await.unwrap().unwrap() - before
    };
    let uncached = reads_of_a_call().await;
    until("the run is taken over", async || schema(&sandbox, &["resume", "--yes"]).code == 0).await;
    assert_eq!(sizes(&sandbox).await, ["256", "300", "256"]);
    reads_of_a_call().await;
    assert!(reads_of_a_call().await < uncached, "only a procedure that is not cached is read from mysql.proc");
    idle.disconnect().await?;

    let stop = Arc::new(AtomicBool::new(false));
    let callers = Vec::from_iter(nodes.iter().cycle().take(12).map(|node| caller(node, &stop)));
    let conflicts = async || nodes[0].status("wsrep_local_bf_aborts").await.unwrap();
    let before = conflicts().await;
    until("the callers conflict", async || conflicts().await != before).await;
    let comments = Vec::from_iter((0..40).map(|number| format!("ALTER TABLE t COMMENT '{number}'")));
    for comments in comments.chunks(10) {
        in_shop(&sandbox, &["apply", "--yes", "-e", &comments.join("; DO 0; ")]).expect_code(0);
    }
    assert_eq!(sizes(&sandbox).await, ["256", "300", "256"]);

    // An account that cannot turn the cache off must ask, unless the DBA has done that.
    let password = tempfile::NamedTempFile::new()?;
    std::fs::write(&password, "plain")?;
    let login = ["--user", "plain", "--password-file", password.path().to_str().unwrap()];
    let change = [&["apply", "--yes", "-e", "ALTER TABLE t ADD b INT"][..], &login].concat();
    assert_says(&in_shop(&sandbox, &change).expect_code(3), &["stored_program_cache", "--accept procedure-crash"]);
    for node in nodes {
        node.execute("SET GLOBAL stored_program_cache = 0").await?;
    }
    in_shop(&sandbox, &["apply", "--yes", "-e", "ALTER TABLE t ADD c INT"]).expect_code(0);
    in_shop(&sandbox, &change).expect_code(0);
    assert_eq!(sizes(&sandbox).await, ["0", "0", "0"]);
    stop.store(true, Ordering::Relaxed);
    for caller in callers {
        caller.await?;
    }
    Ok(())
}
