//! MyISAM and Aria tables become InnoDB node by node, behind a fence.

use std::io::{BufRead, BufReader};
use std::process::Stdio;

use galera_schema::sandbox::{Error, Sandbox};
use mysql_async::prelude::Queryable;

use crate::folders::{assert_says, in_shop, value};
use crate::running::{assert_all_home, assert_equal, assert_same_rows};
use crate::support::{Spawned, Test, all_caught_up, database, program, schema, shared, until};

pub fn tests() -> Vec<Test> {
    vec![
        test!(Full, only_the_table_rejects_writes_meanwhile),
        test!(Full, rows_that_differ_behind_the_fence_are_not_converted),
        test!(Quick, a_table_that_a_trigger_writes_is_not_converted_node_by_node),
        test!(Long, a_killed_conversion_is_resumed_or_undone),
    ]
}

const CONVERT: [&str; 5] = ["--database=shop", "--method", "rsu", "-e", "ALTER TABLE log ENGINE=InnoDB"];

/// Each node gets the same rows by itself.
async fn fill(sandbox: &Sandbox, engine: &str) -> Result<(), Error> {
    database(sandbox, "shop").await;
    let tables =
        format!("CREATE TABLE log (id INT PRIMARY KEY, n INT) ENGINE={engine}; CREATE TABLE t (id INT PRIMARY KEY)");
    sandbox.nodes()[0].execute_in("shop", &tables).await?;
    all_caught_up(sandbox).await;
    for node in sandbox.nodes() {
        node.execute_in("shop", "SET wsrep_on = OFF; INSERT INTO log SELECT seq, seq FROM seq_1_to_5000").await?;
    }
    Ok(())
}

/// Starts the conversion, and returns when it is held after so many nodes have changed.
fn held(sandbox: &Sandbox, changed: usize) -> Spawned {
    until_held(sandbox, &[&["apply", "--hold-before", "node"], &CONVERT[..]].concat(), changed)
}

/// Starts a command, releases so many holds, and returns at the next one.
fn until_held(sandbox: &Sandbox, arguments: &[&str], released: usize) -> Spawned {
    let mut command = program();
    command.arg("--config").arg(sandbox.schema_toml()).args(arguments).arg("--format=ndjson");
    let mut run = Spawned(command.stdout(Stdio::piped()).spawn().unwrap());
    let mut events = BufReader::new(run.0.stdout.take().unwrap()).lines().map(Result::unwrap);
    for hold in 0..=released {
        assert!(events.any(|event| event.contains(r#""kind":"paused""#)));
        if hold < released {
            schema(sandbox, &["resume", "--yes"]).expect_code(0);
        }
    }
    std::thread::spawn(|| events.count());
    run
}

/// Lets a run go on whenever it is held, and returns its exit code.
async fn release(sandbox: &Sandbox, mut run: Spawned) -> i32 {
    until("the run has ended", || {
        schema(sandbox, &["resume", "--yes"]);
        std::future::ready(run.0.try_wait().unwrap().is_some())
    })
    .await;
    run.0.wait().unwrap().code().unwrap()
}

async fn only_the_table_rejects_writes_meanwhile() -> Result<(), Error> {
    let sandbox = shared().await;
    fill(&sandbox, "Aria").await?;
    let plan = schema(&sandbox, &[&["plan", "-v"], &CONVERT[..]].concat()).expect_code(0);
    assert_says(&plan, &["Until all nodes have changed (about", "every write to `log`"]);
    let mut client = sandbox.nodes()[2].connect().await?;
    let cached = client.prep("UPDATE shop.log SET n = n + ?").await.unwrap();
    client.exec_drop(&cached, (0,)).await.unwrap();
    let run = held(&sandbox, 1);
    assert!(client.exec_drop(&cached, (1,)).await.unwrap_err().to_string().contains("1036"));
    for (id, node) in sandbox.nodes().iter().enumerate() {
        for write in ["INSERT INTO log VALUES (0, 0)", "DELETE FROM log"] {
            assert!(node.execute_in("shop", write).await.unwrap_err().to_string().contains("read only"));
        }
        node.execute(&format!("INSERT INTO shop.t VALUES ({id})")).await?;
    }
    assert_eq!(release(&sandbox, run).await, 0);
    // No node was drained, so this connection has lasted.
    client.query_drop("SELECT 1 FROM shop.log LIMIT 1").await.unwrap();
    drop(client);
    assert!(assert_equal(&sandbox, "shop.log").await.contains("InnoDB"));
    sandbox.nodes()[1].execute("DELETE FROM shop.log WHERE id > 10").await?;
    assert_same_rows(&sandbox, "shop.log").await;
    assert_eq!(value(&sandbox, "select sum(n) from shop.log").await?, "55");
    Ok(())
}

async fn a_table_that_a_trigger_writes_is_not_converted_node_by_node() -> Result<(), Error> {
    let sandbox = shared().await;
    fill(&sandbox, "MyISAM").await?;
    let node = &sandbox.nodes()[0];
    node.execute_in("shop", "CREATE PROCEDURE note(id INT) INSERT INTO log VALUES (-id, 0)").await?;
    let apply = [&["apply", "--yes"], &CONVERT[..]].concat();
    for body in ["INSERT INTO log SELECT -NEW.id, 0 FROM DUAL WHERE NEW.id < 0", "CALL note(NEW.id)"] {
        node.execute_in("shop", &format!("CREATE OR REPLACE TRIGGER audit AFTER UPDATE ON t FOR EACH ROW {body}"))
            .await?;
        all_caught_up(&sandbox).await;
        assert_says(&schema(&sandbox, &apply).expect_code(3), &["A trigger of shop.t can write", "cluster-hang"]);
    }
    schema(&sandbox, &[&["plan", "--accept", "cluster-hang"], &CONVERT[..]].concat()).expect_code(0);
    schema(&sandbox, &["apply", "--yes", CONVERT[0], "--method", "toi", "-e", CONVERT[4]]).expect_code(0);
    assert!(assert_equal(&sandbox, "shop.log").await.contains("InnoDB"));
    Ok(())
}

async fn a_killed_conversion_is_resumed_or_undone() -> Result<(), Error> {
    let sandbox = shared().await;
    for (command, engine) in [("resume", "InnoDB"), ("abort", "MyISAM")] {
        fill(&sandbox, "MyISAM").await?;
        drop(held(&sandbox, 1));
        let code = match command {
            "resume" => release(&sandbox, until_held(&sandbox, &["resume", "--yes"], 0)).await,
            _ => schema(&sandbox, &["abort", "--yes"]).code,
        };
        assert_eq!(code, 0, "{command}");
        assert!(assert_equal(&sandbox, "shop.log").await.contains(engine));
        sandbox.nodes()[2].execute("UPDATE shop.log SET n = n WHERE id = 1").await?;
    }
    Ok(())
}

async fn rows_that_differ_behind_the_fence_are_not_converted() -> Result<(), Error> {
    let sandbox = shared().await;
    fill(&sandbox, "MyISAM").await?;
    let run = held(&sandbox, 0);
    // The plan has found the rows equal, and the fence is not up yet.
    sandbox.nodes()[1].execute("UPDATE shop.log SET n = 0 WHERE id = 7").await?;
    assert_ne!(release(&sandbox, run).await, 0);
    assert!(assert_equal(&sandbox, "shop.log").await.contains("MyISAM"));
    assert_eq!(
        value(&sandbox, "select count(*) from information_schema.triggers where trigger_schema = 'shop'").await?,
        "0"
    );
    assert_all_home(&sandbox).await;
    assert_says(&in_shop(&sandbox, &["plan", "-e", CONVERT[4]]).expect_code(1), &["different rows"]);
    Ok(())
}
