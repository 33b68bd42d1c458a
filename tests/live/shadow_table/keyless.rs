//! A table without a unique key gets its first one, while transactions on all nodes change its rows.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use galera_schema::sandbox::Error;
use mysql_async::Conn;
use mysql_async::prelude::Queryable;

use super::tripwire::{End, Tripwire};
use super::{apply, is_swap, loaded};
use crate::folders::{assert_says, value};
use crate::support::{Test, caught_up, schema, shared};

pub fn tests() -> Vec<Test> {
    vec![
        test!(Long, equal_rows_stay_as_many),
        test!(Full, the_rows_choose_the_index),
        test!(Full, the_ids_must_suffice),
    ]
}

/// `twin` gets the same writes as `heap`, and `turn` puts those of one `k` into one order.
const TABLES: &str = "
    CREATE TABLE turn (k INT PRIMARY KEY, n INT); INSERT INTO turn SELECT seq, 0 FROM seq_0_to_2999;
    CREATE TABLE heap (k INT NOT NULL, v INT, KEY (k)); INSERT INTO heap SELECT seq % 3000, seq % 7 > 3 FROM seq_1_to_15000;
    CREATE TABLE twin (id INT AUTO_INCREMENT PRIMARY KEY, k INT, v INT, KEY (k)); INSERT INTO twin SELECT NULL, k, v FROM heap";

const WRITES: [&str; 4] = [
    "UPDATE {t} SET v = v + 1 WHERE k = {k} ORDER BY v LIMIT 1",
    "DELETE FROM {t} WHERE k = {k} ORDER BY v LIMIT 1",
    "INSERT INTO {t} (k, v) VALUES ({k}, 0)",
    "UPDATE {t} SET v = 1 WHERE k = {k}",
];

/// Returns how many transactions have committed.
async fn client(mut conn: Conn, mut round: usize, stop: Arc<AtomicBool>) -> Result<usize, mysql_async::Error> {
    conn.query_drop("USE st_keyless; SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED").await?;
    let mut committed = 0;
    while !stop.load(Ordering::Relaxed) {
        round += 1;
        let k = (round * 1_237 % 2_999).to_string();
        let [heap, twin] = ["heap", "twin"].map(|table| WRITES[round % 4].replace("{t}", table).replace("{k}", &k));
        let transaction = async {
            for sql in ["BEGIN", &format!("UPDATE turn SET n = n + 1 WHERE k = {k}"), &heap, &twin] {
                conn.query_drop(sql).await?;
            }
            // A chunk of another node is to come between the write and its commit.
            tokio::time::sleep(Duration::from_millis(20)).await;
            conn.query_drop("COMMIT").await
        };
        match transaction.await {
            Ok(()) => committed += 1,
            Err(mysql_async::Error::Server(error)) if [1205, 1213].contains(&error.code) => {
                let _ = conn.query_drop("ROLLBACK").await;
            }
            Err(error) => return Err(error),
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    Ok(committed)
}

async fn equal_rows_stay_as_many() -> Result<(), Error> {
    const OTHER_TABLES: &str = "SELECT COUNT(*) - 3 FROM information_schema.tables WHERE table_schema = 'st_keyless'";
    let sandbox = shared().await;
    loaded(&sandbox, "st_keyless", TABLES).await;
    let (wire, stop) = (Tripwire::before(&sandbox).await, Arc::new(AtomicBool::new(false)));
    let mut clients = Vec::new();
    for (at, node) in sandbox.nodes().iter().enumerate() {
        clients.push(tokio::spawn(client(node.connect().await?, at * 1_000, stop.clone())));
    }
    let change = numbering("st_keyless", "ALTER TABLE heap ADD id BIGINT AUTO_INCREMENT PRIMARY KEY FIRST");
    assert!(matches!(wire.run(&change, super::is_chunk).await, End::Killed(_)));
    wire.finish(&["abort"]).await;
    assert_eq!(value(&sandbox, OTHER_TABLES).await?, "0");
    assert!(matches!(wire.run(&change, super::is_chunk).await, End::Killed(_)));
    assert!(matches!(wire.run(&["resume"], |step| is_swap(&step.sql)).await, End::Killed(_)));
    wire.finish(&["resume"]).await;
    stop.store(true, Ordering::Relaxed);
    for client in clients {
        assert!(client.await.unwrap().unwrap() > 20);
    }
    caught_up(&sandbox.nodes()[0]).await;
    let rows =
        |table: &str| format!("SELECT CONCAT(COUNT(id), ' ', SUM(CRC32(CONCAT(k, ' ', v)))) FROM st_keyless.{table}");
    assert_eq!(value(&sandbox, &rows("heap")).await?, value(&sandbox, &rows("twin")).await?);
    assert_eq!(value(&sandbox, OTHER_TABLES).await?, "0");
    schema(&sandbox, &["verify", "--rows", "--database", "st_keyless"]).expect_code(0);
    Ok(())
}

/// The command for a first key, whose numbers may follow an index.
fn numbering<'a>(database: &'a str, sql: &'a str) -> Vec<&'a str> {
    [&apply(database, sql)[..], &["--accept", "values-change"]].concat()
}

async fn the_rows_choose_the_index() -> Result<(), Error> {
    const TABLE: &str = "CREATE TABLE t (deleted_at DATETIME, request BIGINT, KEY (deleted_at), KEY (request));
        INSERT INTO t SELECT NULL, seq FROM seq_1_to_6000";
    let sandbox = shared().await;
    loaded(&sandbox, "st_ties", TABLE).await;
    let change = numbering("st_ties", "ALTER TABLE t ADD id INT AUTO_INCREMENT PRIMARY KEY");
    schema(&sandbox, &[&change[..], &["--yes"]].concat()).expect_code(0);
    assert_eq!(value(&sandbox, "SELECT COUNT(id) FROM st_ties.t").await?, "6000");
    Ok(())
}

async fn the_ids_must_suffice() -> Result<(), Error> {
    const TABLE: &str = "CREATE TABLE t (k INT, KEY (k)); INSERT INTO t SELECT seq FROM seq_1_to_100";
    let sandbox = shared().await;
    loaded(&sandbox, "st_ids", TABLE).await;
    let change = numbering("st_ids", "ALTER TABLE t ADD id TINYINT AUTO_INCREMENT PRIMARY KEY");
    assert_says(&schema(&sandbox, &[&change[..], &["--yes"]].concat()).expect_code(3), &["Use BIGINT"]);
    Ok(())
}
