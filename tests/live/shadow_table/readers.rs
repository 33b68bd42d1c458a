//! Dumps and replicas during a copy.

use galera_schema::sandbox::{Error, Node, Sandbox};
use mysql_async::Conn;
use mysql_async::prelude::Queryable;

use super::tripwire::{End, Tripwire};
use super::{apply, is_chunk, keeping, loaded, schema_under};
use crate::folders::{assert_says, value};
use crate::sites::backup::{Copy, dump, run};
use crate::support::{Test, database, schema, shared};

pub fn tests() -> Vec<Test> {
    vec![
        test!(Full, a_dump_from_the_middle_of_the_copy_has_all_rows),
        test!(Quick, replicas_are_named_checked_and_waited_for),
        test!(Full, a_dump_with_a_kept_table_restores_under_another_name),
    ]
}

const TABLE: &str = "CREATE TABLE t (id INT PRIMARY KEY, n INT); INSERT INTO t SELECT seq, 0 FROM seq_1_to_50;
    CREATE TRIGGER own BEFORE INSERT ON t FOR EACH ROW SET NEW.n = 7";

/// Opens a snapshot on `server` while the shadow table is empty. The swap must wait for it, and keep its copy.
async fn the_swap_waits_for(server: &Node, sandbox: &Sandbox, database: &str) {
    let wire = Tripwire::before(sandbox).await;
    let end = wire.hold_back(&apply(database, "ALTER TABLE t MODIFY n BIGINT"), is_chunk).await;
    assert!(matches!(end, End::Killed(_)), "{end:?}");
    let mut reader: Conn = server.connect().await.unwrap();
    reader.query_drop("START TRANSACTION WITH CONSISTENT SNAPSHOT").await.unwrap();
    let stopped = schema_under(sandbox, "drain_timeout = \"3s\"", &["resume", "--yes"]).expect_code(6);
    assert_says(&stopped, &["older than the copy", &format!("(thread {})", reader.id())]);
    assert_eq!(reader.query_first(format!("SELECT COUNT(*) FROM {database}.t")).await.unwrap(), Some(50));
    reader.disconnect().await.unwrap();
    let end = wire.run(&["resume"], is_chunk).await;
    assert!(matches!(end, End::Exit(0)), "{end:?}");
}

/// With this plugin, the wait for lock holders passes over a transaction that has not come to the table yet.
async fn a_dump_from_the_middle_of_the_copy_has_all_rows() -> Result<(), Error> {
    let sandbox = shared().await;
    sandbox.nodes()[0].execute("INSTALL SONAME 'metadata_lock_info'").await?;
    loaded(&sandbox, "st_dump", TABLE).await;
    the_swap_waits_for(&sandbox.nodes()[1], &sandbox, "st_dump").await;
    sandbox.nodes()[0].execute("UNINSTALL SONAME 'metadata_lock_info'").await
}

async fn replicas_are_named_checked_and_waited_for() -> Result<(), Error> {
    let sandbox = shared().await;
    let source = &sandbox.nodes()[1];
    loaded(
        &sandbox,
        "app",
        "CREATE TABLE accounts (client INT PRIMARY KEY, balance INT); INSERT INTO accounts VALUES (0, 0)",
    )
    .await;
    let replica = Copy::of(&dump(source).await, 101).await;
    replica.follow(&sandbox, source).await;
    loaded(&sandbox, "st_replica", TABLE).await;
    let filter = async |settings: &str| {
        replica.node().execute(&format!("STOP SLAVE; SET GLOBAL {settings}; START SLAVE")).await.unwrap();
        replica.catch_up(source).await;
    };
    filter("replicate_do_table = 'st_replica.t'").await;
    let change = ["apply", "--yes", "--method", "shadow-table", "-e", "ALTER TABLE st_replica.t MODIFY id BIGINT"];
    let plan = schema(&sandbox, &[&["plan", "-v"], &change[2..]].concat()).expect_code(0);
    assert_says(&plan, &["(server_id 101) of node n2 cannot be seen"]);

    replica.take_password_of(&sandbox).await;
    assert_says(&schema(&sandbox, &change).expect_code(3), &["replicate_wild_do_table"]);

    filter("replicate_do_table = '', GLOBAL replicate_do_db = 'st_replica'").await;
    schema(&sandbox, &[&change[..], &["--keep-old", "1h"]].concat()).expect_code(0);
    schema(&sandbox, &["purge", "--yes", "st_replica.t"]).expect_code(0);
    the_swap_waits_for(replica.node(), &sandbox, "st_replica").await;
    replica.catch_up(source).await;
    replica.node().execute("INSERT INTO st_replica.t VALUES (1 << 40, 0)").await?;
    let state = "SELECT CONCAT_WS(' ', COUNT(*), SUM(n), (SELECT COUNT(*) FROM information_schema.tables WHERE \
        table_schema = 'st_replica')) FROM st_replica.t";
    assert_eq!(replica.node().value(state).await?.as_deref(), Some("51 7 1"));
    // The node would list the replica until its next write, and so in the next test.
    source.execute("FOR it IN (SELECT id FROM information_schema.processlist WHERE command = 'Binlog Dump') DO KILL it.id; END FOR").await
}

async fn a_dump_with_a_kept_table_restores_under_another_name() -> Result<(), Error> {
    let sandbox = shared().await;
    let node = &sandbox.nodes()[0];
    loaded(&sandbox, "st_live", TABLE).await;
    schema(&sandbox, &keeping("1h", "st_live", "ALTER TABLE t MODIFY id BIGINT")).expect_code(0);
    database(&sandbox, "st_staging").await;
    run("mariadb", node, &["st_staging"], &run("mariadb-dump", node, &["--single-transaction", "st_live"], b"").await)
        .await;
    node.execute_in("st_staging", "DELETE FROM t WHERE id > 1; UPDATE t SET n = 1; INSERT INTO t VALUES (1 << 40, 0)")
        .await?;
    assert_says(&schema(&sandbox, &["revert", "--yes", "-v"]).expect_code(0), &["galera_schema_old_k"]);
    assert_eq!(value(&sandbox, "SELECT CONCAT(COUNT(*), ' ', SUM(n)) FROM st_live.t").await?, "50 0");
    Ok(())
}
