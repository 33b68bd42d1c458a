//! A client that an applier aborts inside a mirror trigger gets error 1213, and loses its whole transaction.

use std::time::Duration;

use galera_schema::plan::FORMAT;
use galera_schema::sandbox::{Error, Sandbox};
use mysql_async::prelude::Queryable;

use super::tripwire::{End, Tripwire};
use super::{apply, is_analyze, is_chunk, keeping, loaded};
use crate::cached_statements::with_handlers_of_format_7;
use crate::folders::value;
use crate::support::{Test, all_caught_up, schema, shared};

pub fn tests() -> Vec<Test> {
    vec![
        test!(Quick, in_a_mirror),
        test!(Full, in_the_mirror_of_a_kept_table),
        test!(Full, in_a_resumed_mirror_of_format_6),
    ]
}

/// Because of the date, the mirror has a handler that repeats a failed write.
const TABLES: &str = "CREATE TABLE hot (id INT PRIMARY KEY, n INT); INSERT INTO hot VALUES (1, 0);
    CREATE TABLE t (id INT PRIMARY KEY, n INT, placed DATE); INSERT INTO t VALUES (1, 0, '2020-01-01')";
const WIDEN: &str = "ALTER TABLE t MODIFY n BIGINT";
/// Only an abort between two instructions of a trigger reaches its handlers. On an idle machine most do.
const ROUNDS: usize = 50;

async fn in_a_mirror() -> Result<(), Error> {
    let sandbox = shared().await;
    loaded(&sandbox, "st_aborts", TABLES).await;
    let wire = Tripwire::before(&sandbox).await;
    assert!(matches!(wire.run(&apply("st_aborts", WIDEN), is_chunk).await, End::Killed(_)));
    assert_aborts_are_whole(&sandbox, "st_aborts").await?;
    wire.finish(&["abort"]).await;
    Ok(())
}

async fn in_the_mirror_of_a_kept_table() -> Result<(), Error> {
    let sandbox = shared().await;
    loaded(&sandbox, "st_aborts_kept", TABLES).await;
    schema(&sandbox, &[&keeping("1h", "st_aborts_kept", WIDEN)[..], &["--yes"]].concat()).expect_code(0);
    assert_aborts_are_whole(&sandbox, "st_aborts_kept").await?;
    schema(&sandbox, &["revert", "--yes"]).expect_code(0);
    Ok(())
}

/// The recorded runs of that format have no such handler, so today's is turned into it.
async fn in_a_resumed_mirror_of_format_6() -> Result<(), Error> {
    const ADDED: &str = "SET galera_schema_fits = FALSE; ";
    const TRIGGER: &str = "SELECT CONCAT('CREATE OR REPLACE TRIGGER ', trigger_name, ' AFTER UPDATE ON t FOR EACH ROW ', \
        action_statement) FROM information_schema.triggers WHERE trigger_schema = 'st_aborts_old' AND event_manipulation = 'UPDATE'";
    let sandbox = shared().await;
    loaded(&sandbox, "st_aborts_old", TABLES).await;
    let wire = Tripwire::before(&sandbox).await;
    assert!(matches!(wire.run(&apply("st_aborts_old", WIDEN), is_chunk).await, End::Killed(_)));
    let trigger = with_handlers_of_format_7(&value(&sandbox, TRIGGER).await?);
    assert!(trigger.contains(ADDED), "{trigger}");
    let older = format!(
        "UPDATE galera_schema.run SET plan = REPLACE(REPLACE(plan, '{ADDED}', ''), '\"format\":{FORMAT}', '\"format\":6')"
    );
    for sql in [trigger.replace(ADDED, ""), older] {
        sandbox.nodes()[0].execute_in("st_aborts_old", &sql).await?;
    }
    all_caught_up(&sandbox).await;
    assert!(matches!(wire.run(&["resume"], is_analyze).await, End::Killed(_)));
    assert_aborts_are_whole(&sandbox, "st_aborts_old").await?;
    wire.finish(&["resume"]).await;
    Ok(())
}

/// Holds a client of n1 in the mirror's write, until a write of n2 aborts it.
async fn assert_aborts_are_whole(sandbox: &Sandbox, database: &str) -> Result<(), Error> {
    let mirrored = format!(
        "SELECT table_name FROM information_schema.columns WHERE table_schema = '{database}' AND table_name <> 't' AND \
         column_name = 'placed'"
    );
    // A write that is repeated passes.
    let hold = format!(
        "CREATE TRIGGER hold AFTER UPDATE ON {} FOR EACH ROW BEGIN DECLARE turn INT DEFAULT 0; IF @holds THEN \
         SET @holds = FALSE; LOOP SET turn = 1 - turn; END LOOP; END IF; END",
        value(sandbox, &mirrored).await?
    );
    let [first, second, ..] = sandbox.nodes() else { panic!("one node has no applier") };
    let (mut client, mut rival) = (first.connect().await?, second.connect().await?);
    // The UPDATE has the triggers parsed while nothing aborts it.
    client.query_drop(format!("USE {database}; {hold}; UPDATE t SET n = n + 1")).await.unwrap();
    for round in 1..=ROUNDS {
        client.query_drop("SET @holds = TRUE, wsrep_sync_wait = 1; BEGIN; UPDATE hot SET n = n + 1").await.unwrap();
        let (updated, ()) = tokio::join!(client.query_drop("UPDATE t SET n = n + 1"), async {
            tokio::time::sleep(Duration::from_millis(5)).await;
            rival.query_drop(format!("UPDATE {database}.hot SET n = n + 1")).await.unwrap();
        });
        let is_aborted = matches!(&updated, Err(mysql_async::Error::Server(error)) if error.code == 1213);
        assert!(is_aborted, "round {round}: {updated:?}");
        let is_open = client.query_first("SELECT @@in_transaction").await.unwrap();
        assert_eq!(is_open, Some(false), "round {round}");
    }
    first.execute_in(database, "DROP TRIGGER hold").await?;
    all_caught_up(sandbox).await;
    Ok(())
}
