//! `max_stall` is never exceeded in silence. The test is the tool here.

use std::path::PathBuf;

use galera_schema::sandbox::{Error, Sandbox};
use mysql_async::Value;
use mysql_async::consts::StatusFlags;
use mysql_async::prelude::Queryable;

use super::config;
use super::transactions::{Deploy, NEEDS_ANSWER, error_code, send, tables};
use crate::folders::{assert_says, value};
use crate::support::{Test, shared};

pub fn tests() -> Vec<Test> {
    vec![
        test!(Quick, the_count_decides_what_runs_in_chunks),
        test!(Full, long_rows_lower_the_limit),
        test!(Quick, bound_values_and_variables_reach_the_chunks),
        test!(Quick, every_commit_of_too_many_rows_is_announced),
        test!(Quick, what_cannot_run_in_chunks_says_why),
        test!(Quick, what_makes_no_large_write_set_is_not_announced),
        test!(Full, rows_of_foreign_keys_count),
        test!(Quick, the_policy_makes_a_stall_a_question),
    ]
}

/// It lets 1,000 rows commit as one write set.
const MAX_STALL: &str = "20ms";
const ROWS: u32 = 1_500;
const ANNOUNCED: &str = "commit as one write set: writes of the whole cluster wait about";
const ADD_ONE: &str = "UPDATE t SET v = v + 1";

fn start(sandbox: &Sandbox, database: &str) -> Deploy {
    Deploy::under(&config(sandbox, MAX_STALL), sandbox, database, &[])
}

async fn sum(sandbox: &Sandbox, database: &str) -> Result<String, Error> {
    value(sandbox, &format!("SELECT SUM(v) FROM {database}.t")).await
}

async fn the_count_decides_what_runs_in_chunks() -> Result<(), Error> {
    let sandbox = shared().await;
    tables(&sandbox, "stall_count", ROWS).await?;
    let deploy = start(&sandbox, "stall_count");
    // InnoDB expects half of the table in a range.
    let in_range = "UPDATE t SET v = v + 1 WHERE id > 0";
    for sql in [ADD_ONE, in_range] {
        assert_eq!(deploy.session(&[sql]).await.affected_rows(), u64::from(ROWS), "{sql}");
    }
    // These examine too many rows, and change few.
    let few = "UPDATE t SET v = v + 1 WHERE id % 100 = 0";
    deploy.session(&["SET autocommit = 0", few, "ROLLBACK"]).await;
    let mut tool = deploy.session(&[few]).await;
    let status = tool.last_ok_packet().unwrap().status_flags();
    assert!(status.contains(StatusFlags::SERVER_STATUS_AUTOCOMMIT));
    assert!(!status.contains(StatusFlags::SERVER_STATUS_IN_TRANS));
    assert_eq!(tool.query_first("SELECT ROW_COUNT(), @@autocommit").await.unwrap(), Some((15, 1)));
    let said = deploy.exit(0).expect_code(0).stderr;
    assert!(said.matches(" chunks\n").count() == 2 && !said.contains("write set"), "{said}");
    assert_eq!(sum(&sandbox, "stall_count").await?, "3015");
    Ok(())
}

async fn long_rows_lower_the_limit() -> Result<(), Error> {
    let sandbox = shared().await;
    tables(&sandbox, "stall_long", 1).await?;
    let deploy = Deploy::start(&sandbox, "stall_long", &["--accept", "large-write-set"]);
    let fill = "INSERT INTO t SELECT seq, 0, '', REPEAT('x', 5000) FROM seq_2_to_4000";
    let mut tool = deploy.session(&[ADD_ONE, "ALTER TABLE t ADD body TEXT", fill, "ANALYZE TABLE t"]).await;
    send(&mut tool, &[ADD_ONE, "BEGIN", ADD_ONE, "COMMIT"]).await;
    assert_says(&deploy.exit(0).expect_code(0), &[" chunks", &format!("4,000 rows of stall_long.t {ANNOUNCED} 1.")]);
    Ok(())
}

/// Each value is stored twice: by chunks in `t`, and by the server's own binding in `u`.
async fn bound_values_and_variables_reach_the_chunks() -> Result<(), Error> {
    let sandbox = shared().await;
    tables(&sandbox, "stall_bound", ROWS).await?;
    let values = [
        Value::NULL,
        Value::Int(-5),
        Value::UInt(u64::MAX),
        Value::Float(0.1),
        Value::Double(1e-7 / 3.0),
        Value::from("ü'\\\0?\"\n"),
        Value::Date(2024, 2, 29, 1, 2, 3, 40),
        Value::Date(2024, 2, 29, 0, 0, 0, 0),
        Value::Time(true, 2, 1, 2, 3, 0),
    ];
    let list = |each: &dyn Fn(usize) -> String| Vec::from_iter((0..values.len()).map(each)).join(", ");
    let add = list(&|at| format!("ADD c{at} VARBINARY(40) DEFAULT 'x'"));
    let sql = format!("ALTER TABLE t {add}; ALTER TABLE u {add}; INSERT INTO u (id, v) VALUES (1, 0)");
    sandbox.nodes()[0].execute_in("stall_bound", &sql).await?;
    let (set, stored) = (list(&|at| format!("c{at} = ?")), list(&|at| format!("QUOTE(c{at})")));
    let update = |table: &str| format!("UPDATE {table} SET v = v + 1, {set}");
    for code in [1, 0] {
        // The second start must know the statement again.
        let deploy = Deploy::under(&config(&sandbox, MAX_STALL), &sandbox, "stall_bound", &["--accept=pass-over"]);
        let mut tool = deploy.session(&["SET @step = 10", "UPDATE t SET v = v + @step"]).await;
        tool.exec_drop(update("t"), values.to_vec()).await.unwrap();
        tool.exec_drop(update("u"), values.to_vec()).await.unwrap();
        let said = deploy.exit(code).expect_code(code).stderr;
        assert_eq!(said.matches(" chunks\n").count(), if code == 1 { 2 } else { 0 }, "{said}");
    }
    let of = |table: &str| format!("SELECT GROUP_CONCAT(DISTINCT {stored}) FROM stall_bound.{table}");
    assert_eq!(value(&sandbox, &of("t")).await?, value(&sandbox, &of("u")).await?);
    assert_eq!(sum(&sandbox, "stall_bound").await?, "16500");
    Ok(())
}

async fn every_commit_of_too_many_rows_is_announced() -> Result<(), Error> {
    let sandbox = shared().await;
    tables(&sandbox, "stall_commits", ROWS).await?;
    let deploy = start(&sandbox, "stall_commits");
    let halves =
        ["SET autocommit = 0", "UPDATE t SET v = v + 1 WHERE id <= 750", "UPDATE t SET v = v + 1 WHERE id > 750"];
    let commits = ["COMMIT", "BEGIN", "SET autocommit = 1", "ALTER TABLE u ADD added INT", "LOCK TABLES u READ"];
    for commit in commits {
        deploy.session(&[&halves[..], &[commit]].concat()).await.disconnect().await.unwrap();
    }
    deploy.session(&halves).await.exec_drop("COMMIT", ()).await.unwrap();
    deploy.session(&[&halves[..], &["CHECK TABLE u"]].concat()).await;
    let mut tool = deploy.session(&["BEGIN"]).await;
    tool.exec_batch("UPDATE t SET v = v + 1 WHERE id = ?", (1..=ROWS).map(|id| (id,))).await.unwrap();
    send(&mut tool, &["COMMIT"]).await;
    let said = deploy.exit(0).expect_code(0).stderr;
    assert_eq!(said.matches(&format!("1,500 rows of stall_commits.t {ANNOUNCED}")).count(), 7, "{said}");
    assert_eq!(said.matches("1,500 rows of stall_commits.t committed as one write set").count(), 1, "{said}");
    assert_eq!(sum(&sandbox, "stall_commits").await?, "12000");
    Ok(())
}

async fn what_cannot_run_in_chunks_says_why() -> Result<(), Error> {
    let sandbox = shared().await;
    tables(&sandbox, "stall_whole", ROWS).await?;
    let deploy = start(&sandbox, "stall_whole");
    let listed = Vec::from_iter((1..=ROWS).map(|id| format!("({id})"))).join(",");
    let statements = [
        "UPDATE t JOIN (SELECT id, ROW_NUMBER() OVER (ORDER BY id DESC) n FROM t) r USING (id) SET t.v = r.n",
        "SET @n = 0",
        "UPDATE t SET v = (@n := @n + 1)",
        "EXECUTE IMMEDIATE 'UPDATE t SET v = v + ?' USING 1",
        "LOCK TABLES u WRITE",
        &format!("INSERT INTO u (id) VALUES {listed}"),
    ];
    let mut tool = deploy.session(&statements).await;
    assert_eq!(error_code(tool.query_drop("SELECT 1 FROM t").await), Some(1100), "the table lock is gone");
    send(&mut tool, &["UNLOCK TABLES"]).await;
    let said = deploy.exit(0).expect_code(0).stderr;
    assert!(said.matches(ANNOUNCED).count() == 4 && said.contains("It cannot run in chunks: "), "{said}");
    assert_eq!(value(&sandbox, "SELECT COUNT(*) FROM stall_whole.t WHERE v = id + 1").await?, "1500");
    Ok(())
}

async fn what_makes_no_large_write_set_is_not_announced() -> Result<(), Error> {
    let sandbox = shared().await;
    tables(&sandbox, "stall_none", ROWS).await?;
    let deploy = start(&sandbox, "stall_none");
    for statements in [
        &["BEGIN", ADD_ONE, "ROLLBACK", "COMMIT"][..],
        &["BEGIN", "SAVEPOINT s", ADD_ONE, "ROLLBACK TO SAVEPOINT s", "COMMIT"],
        &["BEGIN", "UPDATE t SET v = 0", "COMMIT"],
        &["CREATE TEMPORARY TABLE own LIKE t", "INSERT INTO own SELECT * FROM t"],
    ] {
        deploy.session(statements).await;
    }
    // The server counts each statement of the session, those of the endpoint too.
    let mut tool = deploy.session(&[]).await;
    let asked = "SELECT variable_value FROM information_schema.session_status WHERE variable_name = 'questions'";
    let round = ["UPDATE t SET v = 1 WHERE id = 1", "DELETE FROM t WHERE id = 2"];
    // The first rounds of a loop are looked at, for the protection of sources.
    for _ in 0..12 {
        tool.query_drop(asked).await.unwrap();
        send(&mut tool, &round).await;
    }
    let before: u32 = tool.query_first(asked).await.unwrap().unwrap();
    send(&mut tool, &round).await;
    assert_eq!(tool.query_first(asked).await.unwrap(), Some(before + 3));
    let said = deploy.exit(0).expect_code(0).stderr;
    assert!(!said.contains("write set") && !said.contains("chunks"), "{said}");
    Ok(())
}

async fn rows_of_foreign_keys_count() -> Result<(), Error> {
    let sandbox = shared().await;
    tables(&sandbox, "stall_cascade", 1).await?;
    let sql = "CREATE TABLE c (id INT PRIMARY KEY, t INT, FOREIGN KEY (t) REFERENCES t (id) ON DELETE CASCADE);
               INSERT INTO c SELECT seq, 1 FROM seq_1_to_20000";
    sandbox.nodes()[0].execute_in("stall_cascade", sql).await?;
    crate::support::all_caught_up(&sandbox).await;
    let deploy = start(&sandbox, "stall_cascade");
    // Beside so fast a reader, InnoDB never renews `innodb_trx`.
    let mut monitor = sandbox.nodes()[0].connect().await?;
    let reads = async {
        while monitor.query_drop("SELECT COUNT(*), SLEEP(0.01) FROM information_schema.innodb_trx").await.is_ok() {}
    };
    tokio::select! {
        () = reads => panic!("the monitor has failed"),
        _ = deploy.session(&["DELETE FROM t WHERE id = 1"]) => {}
    }
    assert_says(&deploy.exit(0).expect_code(0), &["20,001 rows of stall_cascade.t and of what", ANNOUNCED]);
    Ok(())
}

fn confirming(sandbox: &Sandbox) -> PathBuf {
    let text = std::fs::read_to_string(config(sandbox, MAX_STALL)).unwrap();
    let path = sandbox.schema_toml().with_file_name("migrate-confirming.toml");
    std::fs::write(&path, text.replace("[policy]", "[policy]\nconfirm_large_write_set = true")).unwrap();
    path
}

async fn the_policy_makes_a_stall_a_question() -> Result<(), Error> {
    let sandbox = shared().await;
    tables(&sandbox, "stall_asks", ROWS).await?;
    let deploy = Deploy::under(&confirming(&sandbox), &sandbox, "stall_asks", &["--yes"]);
    for (before, commit) in [
        (&["BEGIN", ADD_ONE][..], "COMMIT"),
        (&["BEGIN", ADD_ONE], "ALTER TABLE u ADD added INT"),
        (&[], "UPDATE t SET v = v + 1 + 0 * CONNECTION_ID()"),
    ] {
        let mut tool = deploy.session(before).await;
        assert_eq!(error_code(tool.query_drop(commit).await), Some(NEEDS_ANSWER), "{commit}");
        assert_eq!(tool.query_first("SELECT @@in_transaction, @@autocommit").await.unwrap(), Some((0, 1)), "{commit}");
    }
    let asked = deploy.exit(1).expect_code(1);
    assert_says(&asked, &["was rolled back", ANNOUNCED]);
    assert_eq!(sum(&sandbox, "stall_asks").await?, "0");

    // A later COMMIT does not bring those rows back.
    let deploy = Deploy::under(&confirming(&sandbox), &sandbox, "stall_asks", &[]);
    let mut tool = deploy.session(&["BEGIN", ADD_ONE]).await;
    assert_eq!(error_code(tool.query_drop("COMMIT").await), Some(NEEDS_ANSWER));
    send(&mut tool, &["BEGIN", "INSERT INTO u (id) VALUES (1)", "COMMIT"]).await;
    assert_says(&deploy.exit(0).expect_code(7), &["`COMMIT of the rows of stall_asks.t`"]);

    let said = &asked.stderr;
    let answer =
        said.split([' ', '`']).find(|word| word.starts_with("large-write-set@")).unwrap_or_else(|| panic!("{said}"));
    let deploy = Deploy::under(&confirming(&sandbox), &sandbox, "stall_asks", &["--accept", answer]);
    deploy.session(&["BEGIN", ADD_ONE, "ALTER TABLE u ADD added INT"]).await;
    assert_says(&deploy.exit(0).expect_code(0), &[ANNOUNCED]);
    assert_eq!(sum(&sandbox, "stall_asks").await?, "1500");
    Ok(())
}
