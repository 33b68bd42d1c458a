//! Which row changes run in chunks, how these are cut, and what a run says about its time.

use galera_schema::sandbox::{Error, Sandbox};
use mysql_async::prelude::Queryable;

use crate::folders::{assert_says, value};
use crate::shadow_table::tripwire::{End, NewSteps, Step, Tripwire};
use crate::shadow_table::{apply, is_chunk, loaded, schema_under};
use crate::support::{Ran, Test, all_caught_up, schema, shared};

pub fn tests() -> Vec<Test> {
    vec![
        test!(Long, long_rows_are_divided),
        test!(Full, only_the_rows_that_an_index_finds_are_locked),
        test!(Long, a_constant_is_tried_once),
        test!(Long, a_purge_is_cut_by_the_children_that_it_reaches),
        test!(Long, a_locked_one_is_postponed),
        test!(Long, in_flight_are_killed_at_some_steps),
        test!(Long, in_flight_are_killed_at_every_step),
        test!(Long, the_report_has_the_stall_and_the_whole_copy),
    ]
}

const DATABASE: &str = "st_chunks";

fn run(sandbox: &Sandbox, sql: &str) -> Ran {
    schema(sandbox, &["apply", "--yes", "-D", DATABASE, "-e", sql])
}

/// A table of 60,000 short rows, which is too many for one transaction.
async fn large(sandbox: &Sandbox, more: &str) {
    let table = "CREATE TABLE t (id INT PRIMARY KEY, k INT, n TINYINT, KEY (k)) STATS_AUTO_RECALC = 0;
        INSERT INTO t SELECT seq, seq % 200, NULL FROM seq_1_to_60000; ANALYZE TABLE t";
    loaded(sandbox, DATABASE, &format!("{table}; {more}")).await;
}

/// A trigger that notes in `chunk` which statement has changed each row.
fn noting(event: &str) -> String {
    format!(
        "CREATE TABLE chunk (id INT PRIMARY KEY, at DATETIME(6));
         CREATE TRIGGER note AFTER {event} ON t FOR EACH ROW INSERT INTO chunk VALUES (OLD.id, NOW(6))"
    )
}

async fn largest_chunk(sandbox: &Sandbox) -> Result<u64, Error> {
    Ok(value(sandbox, "SELECT COUNT(*) FROM st_chunks.chunk GROUP BY at ORDER BY 1 DESC LIMIT 1")
        .await?
        .parse()
        .unwrap())
}

async fn long_rows_are_divided() -> Result<(), Error> {
    let sandbox = shared().await;
    let table = "CREATE TABLE t (id INT PRIMARY KEY, n INT, body MEDIUMTEXT);
        INSERT INTO t SELECT seq, 0, REPEAT('x', 100000) FROM seq_1_to_150; ANALYZE TABLE t";
    loaded(&sandbox, DATABASE, &format!("{table}; {}", noting("UPDATE"))).await;
    let whole = schema(&sandbox, &["plan", "-D", DATABASE, "-e", "UPDATE t SET n = 1 ORDER BY n"]).expect_code(0);
    assert_says(&whole, &["Writes wait for"]);
    run(&sandbox, "UPDATE t SET n = n + 1").expect_code(0);
    assert!(largest_chunk(&sandbox).await? < 50);
    assert_eq!(value(&sandbox, "SELECT SUM(n) FROM st_chunks.t").await?, "150");
    Ok(())
}

async fn only_the_rows_that_an_index_finds_are_locked() -> Result<(), Error> {
    let sandbox = shared().await;
    large(&sandbox, &format!("INSERT INTO t SELECT -id, -1, 0 FROM t; ANALYZE TABLE t; {}", noting("DELETE"))).await;
    let mut clients = Vec::new();
    for id in -6..0 {
        let mut client = sandbox.nodes()[0].connect().await?;
        client.query_drop(format!("BEGIN; UPDATE {DATABASE}.t SET n = 1 WHERE id = {id}")).await.unwrap();
        clients.push(client);
    }
    let purge = "SET innodb_lock_wait_timeout = 0; DELETE FROM t WHERE k BETWEEN 7 AND 10";
    schema_under(&sandbox, "max_stall = '1ms'", &["apply", "--yes", "-D", DATABASE, "-e", purge]).expect_code(0);
    for mut client in clients {
        client.query_drop("COMMIT").await.unwrap();
    }
    assert!(largest_chunk(&sandbox).await? < 1_200);
    assert_eq!(value(&sandbox, "SELECT COUNT(*) FROM st_chunks.t").await?, "118800");
    Ok(())
}

async fn a_constant_is_tried_once() -> Result<(), Error> {
    let sandbox = shared().await;
    large(&sandbox, "DO 0").await;
    assert_says(&run(&sandbox, "UPDATE t SET n = 999 WHERE id > 9000 OR n = 5").expect_code(5), &["Out of range"]);
    let updates = async || sandbox.nodes()[0].status("Handler_update").await.unwrap().unwrap().parse::<u64>().unwrap();
    let before = updates().await;
    run(&sandbox, "UPDATE t SET n = 1 WHERE n IS NULL").expect_code(0);
    assert!(updates().await - before < 90_000);
    // Of a sum, only the rows are tried in which it does not fit.
    assert_says(&run(&sandbox, "UPDATE t SET n = n + id * 0.0025").expect_code(5), &["Out of range"]);
    let before = updates().await;
    run(&sandbox, "UPDATE t SET n = n + 1").expect_code(0);
    assert!(updates().await - before < 90_000);
    assert_eq!(value(&sandbox, "SELECT SUM(n) FROM st_chunks.t").await?, "120000");
    Ok(())
}

/// Two neighbours have more children each than any chunk may hold, so each must end one.
async fn a_purge_is_cut_by_the_children_that_it_reaches() -> Result<(), Error> {
    let sandbox = shared().await;
    let children = "CREATE TABLE c (id INT PRIMARY KEY, t INT, FOREIGN KEY (t) REFERENCES t (id) ON DELETE CASCADE);
        INSERT INTO c SELECT seq, 10 + seq % 2 FROM seq_1_to_62000";
    large(&sandbox, &format!("{children}; {}", noting("DELETE"))).await;
    run(&sandbox, "DELETE FROM t WHERE id DIV 2 = 5").expect_code(0);
    assert_eq!(largest_chunk(&sandbox).await?, 1);
    assert_eq!(value(&sandbox, "SELECT COUNT(*) FROM st_chunks.c").await?, "0");
    Ok(())
}

async fn in_flight_are_killed_at_some_steps() -> Result<(), Error> {
    in_flight_are_killed(false).await
}

async fn in_flight_are_killed_at_every_step() -> Result<(), Error> {
    in_flight_are_killed(true).await
}

/// The proof would copy a missing row again, so this looks for one below the progress mark after each kill.
async fn in_flight_are_killed(at_every_step: bool) -> Result<(), Error> {
    let sandbox = shared().await;
    large(&sandbox, "DO 0").await;
    let (wire, steps) = (Tripwire::before(&sandbox).await, NewSteps::default());
    let (change, mut sessions, mut kills) = (apply(DATABASE, "ALTER TABLE t MODIFY n BIGINT"), 0, 0);
    loop {
        wire.slow_commits();
        let (mut is_new, mut chunks) = (steps.choice(), 0);
        let choice = move |step: &Step| {
            chunks += usize::from(is_chunk(step));
            at_every_step && is_new(step) || chunks == 6 + 12 * kills
        };
        let end = wire.hold_back(if kills == 0 { &change[..] } else { &["resume"] }, choice).await;
        sessions = sessions.max(wire.chunk_sessions());
        if let End::Exit(code) = end {
            assert_eq!(code, 0);
            break;
        }
        kills += 1;
        let node = &sandbox.nodes()[0];
        node.execute("UPDATE st_chunks.t SET n = IFNULL(n, 0) + 1 WHERE k = 7").await?;
        if matches!(&end, End::Killed(step) if is_chunk(step)) {
            let shadow = value(&sandbox, "SHOW TABLES FROM st_chunks LIKE 'galera%'").await?;
            let upto =
                value(&sandbox, "SELECT IFNULL(JSON_VALUE(upto, '$[0]'), 0) FROM galera_schema.change_mark").await?;
            assert_eq!(
                value(&sandbox, &format!("SELECT COUNT(*) FROM st_chunks.{shadow} WHERE id <= {upto}")).await?,
                upto
            );
        }
    }
    assert!(kills > 0 && sessions > 1, "{kills} kills, {sessions} sessions");
    all_caught_up(&sandbox).await;
    for node in sandbox.nodes() {
        let found = node.value("SELECT CONCAT(COUNT(*), ' ', SUM(n)) FROM st_chunks.t").await?;
        assert_eq!(found, Some(format!("60000 {}", 300 * kills)));
    }
    Ok(())
}

async fn a_locked_one_is_postponed() -> Result<(), Error> {
    let sandbox = shared().await;
    large(&sandbox, "DO 0").await;
    let (node, wire) = (&sandbox.nodes()[0], Tripwire::before(&sandbox).await);
    wire.hold_back(&apply(DATABASE, "ALTER TABLE t MODIFY n BIGINT"), is_chunk).await;
    let mut client = node.connect().await?;
    client.query_drop("BEGIN; SELECT 1 FROM st_chunks.t WHERE id = 5 FOR UPDATE").await.unwrap();
    // A range also locks the row after it, so the copy comes no further than this.
    let end = wire.hold_back(&["resume"], |step| is_chunk(step) && step.sql.contains("`id` > 3)")).await;
    assert!(matches!(end, End::Killed(_)), "{end:?}");
    client.query_drop("COMMIT").await.unwrap();
    let shadow = value(&sandbox, "SHOW TABLES FROM st_chunks LIKE 'galera%'").await?;
    assert_ne!(value(&sandbox, &format!("SELECT COUNT(*) FROM st_chunks.{shadow} WHERE id > 5")).await?, "0");
    assert_eq!(node.value("SELECT upto FROM galera_schema.change_mark").await?, None);
    wire.finish(&["resume"]).await;
    assert_eq!(value(&sandbox, "SELECT COUNT(*) FROM st_chunks.t").await?, "60000");
    Ok(())
}

async fn the_report_has_the_stall_and_the_whole_copy() -> Result<(), Error> {
    let sandbox = shared().await;
    loaded(&sandbox, DATABASE, "CREATE TABLE t (id INT PRIMARY KEY) SELECT 1 AS id").await;
    let page = tempfile::tempdir().unwrap();
    let report = |name: &str| {
        let file = page.path().join(name);
        schema(&sandbox, &["report", "--out", file.to_str().unwrap()]).expect_code(0);
        std::fs::read_to_string(file).unwrap()
    };
    schema(&sandbox, &apply(DATABASE, "ALTER TABLE t ADD n INT FIRST")).expect_code(0);
    assert!(report("copy.html").contains("the whole copy"));

    // No estimate knows that an expression hashes 400 MB.
    let slow = "ALTER TABLE t ADD h CHAR(128) AS (SHA2(REPEAT(id, 2000000), 512)) STORED";
    sandbox.nodes()[0].execute_in(DATABASE, "INSERT INTO t (id) SELECT seq FROM seq_1000_to_1050").await?;
    let ran = schema_under(&sandbox, "max_stall = '250ms'", &["apply", "--yes", "-D", DATABASE, "-e", slow]);
    assert_says(&ran.expect_code(0), &["longer than max_stall", "--calibrate"]);
    assert!(report("stall.html").contains("The stall limit was exceeded"));
    Ok(())
}
