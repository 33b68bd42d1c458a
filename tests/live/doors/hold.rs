//! DDL without a safe form runs while the writes to its connected tables are held on all nodes.

use galera_schema::sandbox::Sandbox;
use mysql_async::prelude::Queryable;

use crate::folders::{assert_says, value};
use crate::shadow_table::loaded;
use crate::sites::Outcome;
use crate::support::{Ran, Test, all_caught_up, program, shared, until};

pub fn tests() -> Vec<Test> {
    vec![test!(Full, a_write_that_begins_just_then_waits), test!(Full, tables_that_cannot_be_held_are_a_question)]
}

const TABLES: &str =
    "CREATE TABLE customer (id INT PRIMARY KEY, n INT); INSERT INTO customer SELECT seq, 0 FROM seq_1_to_3;
    CREATE TABLE sale (id INT PRIMARY KEY, n INT, FOREIGN KEY (id) REFERENCES customer (id));
    INSERT INTO sale SELECT * FROM customer; CREATE PROCEDURE upgrade() CREATE INDEX by_n ON customer (n)";
const HAS_INDEX: &str =
    "SELECT COUNT(*) FROM information_schema.statistics WHERE table_schema = 'door_hold' AND index_name = 'by_n'";

/// Runs the procedure through `migrate`.
fn call(sandbox: &Sandbox) -> tokio::task::JoinHandle<Ran> {
    let mut migrate = program();
    migrate.arg("--config").arg(sandbox.schema_toml()).env("MYSQL_HOME", sandbox.nodes()[0].client_home());
    migrate.args(["migrate", "--yes", "--forget", "--", "mariadb", "-h{host}", "-P{port}", "door_hold"]);
    migrate.args(["-e", "CALL upgrade()"]);
    tokio::task::spawn_blocking(move || Ran::from(migrate.output().unwrap()))
}

/// A lock keeps the statement unfinished on n3 after the others have run it, so each write begins beside it.
async fn a_write_that_begins_just_then_waits() -> Outcome {
    const WAITS: &str = "SELECT 1 FROM information_schema.processlist WHERE info LIKE 'UPDATE sale%' AND state LIKE 'Waiting for table%'";
    let sandbox = shared().await;
    loaded(&sandbox, "door_hold", TABLES).await;
    let mut late = sandbox.nodes()[2].connect().await?;
    late.query_drop("LOCK TABLES door_hold.customer READ").await?;
    let called = call(&sandbox);
    let first = &sandbox.nodes()[0];
    until("the first node has the index", async || first.value(HAS_INDEX).await.unwrap().unwrap() == "1").await;
    let mut writes = Vec::new();
    for (id, node) in (1..).zip(&sandbox.nodes()[..2]) {
        let mut client = node.connect().await?;
        client.query_drop("USE door_hold").await?;
        writes.push(tokio::spawn(async move {
            client.query_drop(format!("UPDATE sale SET n = 1 WHERE id = {id}")).await.and(client.disconnect().await)
        }));
        until("the write waits", async || node.value(WAITS).await.unwrap().is_some()).await;
    }
    late.disconnect().await?;
    called.await?.expect_code(0);
    for write in writes {
        write.await??;
    }
    all_caught_up(&sandbox).await;
    for node in sandbox.nodes() {
        assert_eq!(node.value("SELECT SUM(n) FROM door_hold.sale").await?.unwrap(), "2");
    }
    Ok(())
}

async fn tables_that_cannot_be_held_are_a_question() -> Outcome {
    let sandbox = shared().await;
    loaded(&sandbox, "door_hold", TABLES).await;
    let mut open = sandbox.nodes()[1].connect().await?;
    open.query_drop("BEGIN; UPDATE door_hold.sale SET n = 1 WHERE id = 1").await?;
    assert_says(&call(&sandbox).await?.expect_code(1), &["could not be held", "--accept cluster-hang"]);
    open.query_drop("COMMIT").await?;
    assert_eq!(value(&sandbox, HAS_INDEX).await?, "0");
    Ok(open.disconnect().await?)
}
