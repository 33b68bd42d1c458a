//! A chunk that meets a client's row lock lets go of its other rows, so the client never loses a deadlock to it.

use galera_schema::sandbox::{Error, Sandbox};
use mysql_async::prelude::Queryable;

use crate::facts::connector;
use crate::resume::{Running, quick_config};
use crate::shadow_table::tripwire::{End, Tripwire};
use crate::shadow_table::{apply, is_chunk, loaded};
use crate::support::{Test, all_caught_up, schema, shared, until};

pub fn tests() -> Vec<Test> {
    vec![
        test!(Full, a_copy_yields),
        test!(Full, a_copy_without_a_unique_key_yields),
        test!(Long, a_trial_yields),
        test!(Full, an_update_yields),
        test!(Full, a_delete_yields),
        test!(Full, rows_that_stay_locked_end_the_trial),
        test!(Full, an_aborted_chunk_rolls_back),
        test!(Full, a_whole_update_misses_no_moved_row),
    ]
}

const DATABASE: &str = "st_row_locks";
/// A backfill of a table with a trigger has no trial.
const NO_TRIAL: &str = "CREATE TRIGGER idle BEFORE INSERT ON t FOR EACH ROW DO 0";

/// It needs no fence, so it meets the locks of clients.
const FILL: &str = "UPDATE t SET m = SIGN(id) WHERE m IS NULL";

fn table(key: &str, rows: usize) -> String {
    format!(
        "CREATE TABLE t (id INT NOT NULL, n INT, m INT, {key} (id)) STATS_AUTO_RECALC = 0; \
         INSERT INTO t (id, n) SELECT seq, 1 FROM seq_1_to_{rows};"
    )
}

/// More rows than run as one transaction, by the statistics too.
fn chunked_table() -> String {
    table("PRIMARY KEY", 80_000) + "ANALYZE TABLE t;"
}

async fn a_copy_yields() -> Result<(), Error> {
    copy("PRIMARY KEY", "ALTER TABLE t MODIFY n BIGINT").await
}

async fn a_copy_without_a_unique_key_yields() -> Result<(), Error> {
    copy("KEY", "ALTER TABLE t ADD k INT AUTO_INCREMENT PRIMARY KEY").await
}

async fn copy(key: &str, sql: &str) -> Result<(), Error> {
    let sandbox = shared().await;
    loaded(&sandbox, DATABASE, &table(key, 500)).await;
    let change = [&apply(DATABASE, sql)[..], &["--accept", "values-change"]].concat();
    assert!(matches!(Tripwire::before(&sandbox).await.hold_back(&change, is_chunk).await, End::Killed(_)));
    beside_a_client(&sandbox, &["resume", "--yes"], "502").await
}

async fn a_trial_yields() -> Result<(), Error> {
    backfill("", FILL, "160002").await
}

async fn an_update_yields() -> Result<(), Error> {
    backfill(NO_TRIAL, FILL, "160002").await
}

async fn a_delete_yields() -> Result<(), Error> {
    backfill(NO_TRIAL, "DELETE FROM t WHERE id DIV 8 > 0", "7").await
}

async fn backfill(setup: &str, sql: &str, sum: &str) -> Result<(), Error> {
    let sandbox = shared().await;
    loaded(&sandbox, DATABASE, &(chunked_table() + setup)).await;
    beside_a_client(&sandbox, &["apply", "--yes", "-D", DATABASE, "-e", sql], sum).await
}

async fn rows_that_stay_locked_end_the_trial() -> Result<(), Error> {
    let sandbox = shared().await;
    loaded(&sandbox, DATABASE, &chunked_table()).await;
    let node = &sandbox.nodes()[0];
    let mut client = node.connect().await?;
    client.query_drop(format!("BEGIN; UPDATE {DATABASE}.t SET n = 0 WHERE id BETWEEN 1000 AND 1010")).await.unwrap();
    let sql = &format!("SET innodb_lock_wait_timeout = 0; {FILL}");
    let ran = schema(&sandbox, &["apply", "--yes", "-D", DATABASE, "-e", sql]).expect_code(5);
    assert!(ran.stdout.contains("Lock wait timeout"), "{}", ran.stdout);
    client.query_drop("ROLLBACK").await.unwrap();
    assert_eq!(node.value(&format!("SELECT MAX(n + IFNULL(m, 0)) FROM {DATABASE}.t")).await?.as_deref(), Some("1"));
    Ok(())
}

/// A chunk that has met a lock still holds its other rows, so an applier can abort it before it rolls back.
async fn an_aborted_chunk_rolls_back() -> Result<(), Error> {
    let sandbox = shared().await;
    loaded(&sandbox, DATABASE, &table("PRIMARY KEY", 1)).await;
    let connector = connector(&sandbox).await;
    let mut session = connector.session(&connector.nodes()[0]).await.unwrap();
    for is_plain in [true, false] {
        session.query(&format!("BEGIN; UPDATE {DATABASE}.t SET n = 0")).await.unwrap();
        sandbox.nodes()[1].execute_in(DATABASE, "UPDATE t SET n = n + 1").await?;
        all_caught_up(&sandbox).await;
        match is_plain {
            true => assert_eq!(session.query("ROLLBACK").await.unwrap_err().code(), Some(1213)),
            false => session.roll_back().await.unwrap(),
        }
    }
    let left = session.query(&format!("SELECT n + @@in_transaction FROM {DATABASE}.t")).await.unwrap();
    assert_eq!(left.scalar::<u64>().unwrap(), Some(3));
    Ok(())
}

/// While the UPDATE waits for the second row, a client on another node moves the third to the front.
async fn a_whole_update_misses_no_moved_row() -> Result<(), Error> {
    let sandbox = shared().await;
    loaded(&sandbox, DATABASE, &table("PRIMARY KEY", 3)).await;
    let (node, config) = (&sandbox.nodes()[0], quick_config(&sandbox));
    let mut holder = node.connect().await?;
    holder.query_drop(format!("BEGIN; SELECT n FROM {DATABASE}.t WHERE id = 2 FOR UPDATE")).await.unwrap();
    let run = Running::start(config.path(), &["apply", "--yes", "-D", DATABASE, "-e", "UPDATE t SET n = n * 2"]);
    let waits = async || node.status("Innodb_row_lock_current_waits").await.unwrap().as_deref() != Some("0");
    until("the run waits for the row", waits).await;
    sandbox.nodes()[1].execute_in(DATABASE, "UPDATE t SET id = 0 WHERE id = 3").await?;
    all_caught_up(&sandbox).await;
    holder.disconnect().await.unwrap();
    assert_eq!(run.end(), 0);
    assert_eq!(node.value(&format!("SELECT SUM(n) FROM {DATABASE}.t")).await?.as_deref(), Some("6"));
    Ok(())
}

/// The client holds a row of the first chunk. Once the run waits for that, it takes an earlier row.
async fn beside_a_client(sandbox: &Sandbox, arguments: &[&str], sum: &str) -> Result<(), Error> {
    let (node, config) = (&sandbox.nodes()[0], quick_config(sandbox));
    let raise = |id: usize| format!("UPDATE {DATABASE}.t SET n = n + 1 WHERE id = {id}");
    let mut client = node.connect().await?;
    client.query_drop(format!("BEGIN; {}", raise(100))).await.unwrap();
    let run = Running::start(config.path(), arguments);
    let waits = async || node.status("Innodb_row_lock_current_waits").await.unwrap().as_deref() != Some("0");
    until("the run waits for the row", waits).await;
    let outcome = client.query_drop(format!("{}; COMMIT", raise(90))).await;
    assert_eq!(run.end(), 0);
    outcome.unwrap();
    all_caught_up(sandbox).await;
    for node in sandbox.nodes() {
        assert_eq!(node.value(&format!("SELECT SUM(n + IFNULL(m, 0)) FROM {DATABASE}.t")).await?.as_deref(), Some(sum));
    }
    Ok(())
}
