//! DDL on a table with triggers leaves no cached instance of it on which writes fail (docs/reference/hangs-details.md).

use galera_schema::sandbox::{Node, Sandbox};
use mysql_async::Conn;
use mysql_async::prelude::Queryable;
use nix::sys::signal::Signal;

use crate::resume::{Running, quick_config};
use crate::sites::Outcome;
use crate::support::{Test, caught_up, database, schema_with, shared, until};

pub fn tests() -> Vec<Test> {
    vec![
        test!(Quick, a_drop_of_a_trigger_leaves_the_others),
        test!(Quick, a_broken_instance_does_not_outlast_the_run),
        test!(Quick, clients_parse_no_trigger_after_a_change),
        test!(Quick, a_batch_that_is_counted_is_reloaded),
    ]
}

/// Makes the table `t` with three triggers, of which `b` takes long to parse.
pub async fn with_table(sandbox: &Sandbox, name: &str) {
    database(sandbox, name).await;
    let table = format!(
        "CREATE TABLE t (id INT AUTO_INCREMENT PRIMARY KEY); CREATE TRIGGER a BEFORE INSERT ON t FOR EACH ROW DO 1; \
         CREATE TRIGGER b BEFORE UPDATE ON t FOR EACH ROW DO {}1; CREATE TRIGGER c AFTER UPDATE ON t FOR EACH ROW DO 1",
        "1, ".repeat(20_000)
    );
    sandbox.nodes()[0].execute_in(name, &table).await.unwrap();
}

/// Keeps the table in use. It reads no row, so InnoDB knows no transaction for which a run would wait beforehand.
async fn hold(node: &Node, database: &str) -> Conn {
    caught_up(node).await;
    let mut holder = node.connect().await.unwrap();
    holder.query_drop(format!("START TRANSACTION READ ONLY; SELECT 1 FROM {database}.t LIMIT 0")).await.unwrap();
    holder
}

/// A time limit interrupts the parsing of `b`, as an applier would.
pub async fn break_instance(node: &Node, database: &str) {
    until("the cache has a broken instance", async || {
        node.execute_in(database, "FLUSH LOCAL TABLES t").await.unwrap();
        let _ = node.execute_in(database, "SET max_statement_time = 0.001; SELECT 1 FROM t").await;
        let written = node.execute_in(database, "INSERT INTO t VALUES ()").await;
        written.is_err_and(|error| error.to_string().contains("Trigger 'b' has an error in its body"))
    })
    .await;
}

async fn trigger_count(node: &Node, database: &str) -> String {
    let sql = format!("SELECT COUNT(*) FROM information_schema.triggers WHERE trigger_schema = '{database}'");
    node.value(&sql).await.unwrap().unwrap()
}

/// Every node has six instances of the table in its cache, so a client that needs as many opens none.
async fn assert_cached(sandbox: &Sandbox, table: &str, after: &str) -> Outcome {
    for node in sandbox.nodes() {
        let mut client = node.connect().await?;
        client
            .query_drop(format!("SELECT 1 FROM {table} a, {table} b, {table} c, {table} d, {table} e, {table} f"))
            .await?;
        let opened: Option<(String, u64)> = client.query_first("SHOW SESSION STATUS LIKE 'Opened_tables'").await?;
        assert_eq!(opened.unwrap().1, 0, "on {} after {after}", node.name());
        client.disconnect().await?;
    }
    Ok(())
}

async fn a_drop_of_a_trigger_leaves_the_others() -> Outcome {
    let sandbox = shared().await;
    let nodes = sandbox.nodes();
    with_table(&sandbox, "tc_drop").await;
    // The run is held on the first node, after it has read the triggers of all.
    let holder = hold(&nodes[0], "tc_drop").await;
    let mut run = Running::start(&sandbox.schema_toml(), &["apply", "--yes", "-e", "DROP TRIGGER tc_drop.a"]);
    assert!(run.until("toi_sent", 1));
    break_instance(&nodes[1], "tc_drop").await;
    holder.disconnect().await?;
    assert!(run.until("verified", 1) && run.until("run_finished", 1));
    for node in nodes {
        assert_eq!(trigger_count(node, "tc_drop").await, "2");
    }
    nodes[1].execute("INSERT INTO tc_drop.t VALUES ()").await?;
    Ok(nodes[0].execute("DROP DATABASE tc_drop").await?)
}

async fn a_broken_instance_does_not_outlast_the_run() -> Outcome {
    let sandbox = shared().await;
    let nodes = sandbox.nodes();
    with_table(&sandbox, "tc_broken").await;
    // The run is held on the last node, after it has changed the others.
    let holder = hold(&nodes[2], "tc_broken").await;
    let create = "CREATE TRIGGER tc_broken.d AFTER INSERT ON tc_broken.t FOR EACH ROW DO 1";
    let mut run = Running::start(&sandbox.schema_toml(), &["apply", "--yes", "-e", create]);
    assert!(run.until("toi_sent", 1));
    until("two nodes have the trigger", async || trigger_count(&nodes[1], "tc_broken").await == "4").await;
    break_instance(&nodes[1], "tc_broken").await;
    let never_free = hold(&nodes[0], "tc_broken").await;
    holder.disconnect().await?;
    // The run gives up on the first node, and says so.
    assert!(["toi_finished", "hint", "run_finished"].iter().all(|kind| run.until(kind, 1)));
    nodes[1].execute("INSERT INTO tc_broken.t VALUES ()").await?;
    never_free.disconnect().await?;
    Ok(nodes[0].execute("DROP DATABASE tc_broken").await?)
}

async fn clients_parse_no_trigger_after_a_change() -> Outcome {
    let sandbox = shared().await;
    with_table(&sandbox, "tc_warm").await;
    let config = quick_config(&sandbox);
    // Enough for a batch.
    let many: String = (0..25).map(|number| format!("ALTER TABLE u ADD c{number} INT;")).collect();
    for (method, sql) in [
        ("toi", "DROP TRIGGER b; RENAME TABLE t TO u"),
        ("toi", "ALTER TABLE u ADD n INT"),
        ("toi", "DROP TRIGGER c"),
        ("rsu", "CREATE INDEX by_n ON u (n)"),
        ("rsu", "ALTER TABLE u ADD CHECK (n > 0)"),
        ("auto", &many),
        // The triggers that watch client writes go after the last statement.
        ("auto", "UPDATE u SET c0 = c1; ALTER TABLE u DROP c1"),
    ] {
        let apply = ["apply", "--yes", "--accept", "data-loss", "--database", "tc_warm", "--method", method, "-e", sql];
        schema_with(config.path(), &apply).expect_code(0);
        assert_cached(&sandbox, "tc_warm.u", sql).await?;
    }
    Ok(())
}

/// A run counts a batch's statements after a kill, but also when a node is slow to finish the last one.
async fn a_batch_that_is_counted_is_reloaded() -> Outcome {
    let sandbox = shared().await;
    with_table(&sandbox, "tc_counted").await;
    let config = quick_config(&sandbox);
    let others: String = (0..25).map(|number| format!("CREATE TABLE u{number} (id INT PRIMARY KEY);")).collect();
    let sql = format!("ALTER TABLE t ADD n INT; {others}");
    let mut run = Running::in_step(config.path(), &["apply", "--yes", "--database", "tc_counted", "-e", &sql]);
    assert!(run.until("toi_sent", 3));
    assert_eq!(run.times_seen("verified"), 0, "the statements are no batch");
    run.signal(Signal::SIGKILL);
    run.end();
    schema_with(config.path(), &["resume", "--yes"]).expect_code(0);
    assert_cached(&sandbox, "tc_counted.t", "resume").await
}
