//! Statements on new and tiny tables, and small row changes, which `apply` sends in batches.

use galera_schema::sandbox::{Error, Sandbox};
use mysql_async::prelude::Queryable;
use nix::sys::signal::Signal;
use serde_json::Value;

use crate::resume::{Running, quick_config};
use crate::running::assert_equal;
use crate::support::{Test, all_caught_up, database, schema, shared, until};

pub fn tests() -> Vec<Test> {
    vec![
        test!(Full, killed_and_resumed),
        test!(Quick, killed_and_aborted),
        test!(Full, frozen_and_taken_over),
        test!(Full, tiny_tables_of_a_long_plan),
        test!(Full, the_triggers_of_each_table_are_reloaded),
        test!(Quick, a_failure_ends_one),
        test!(Full, ctrl_c_frees_the_rows_of_a_waiting_transaction),
        test!(Full, row_changes_run_once_whenever_the_run_is_killed),
        test!(Full, a_failed_row_change_is_not_sent_twice),
        test!(Full, rows_are_checked_within_one),
        test!(Quick, a_filled_table_is_left_out),
        test!(Quick, a_long_transaction_is_waited_for),
    ]
}

/// The index without a name would be added again by a statement that is sent twice. The SET changes what the last ALTER means.
const INSTALL: &str = "CREATE TABLE a (id INT PRIMARY KEY, n INT); ALTER TABLE a ADD KEY (n); CREATE TABLE b (id INT PRIMARY KEY, a INT); \
    ALTER TABLE b ADD FOREIGN KEY (a) REFERENCES a (id); ALTER TABLE a ADD KEY (n); SET sql_mode = 'REAL_AS_FLOAT'; ALTER TABLE b ADD r REAL";
const APPLY: [&str; 6] = ["apply", "--yes", "--database", "batch", "-e", INSTALL];

async fn definitions(sandbox: &Sandbox) -> [String; 2] {
    [assert_equal(sandbox, "batch.a").await, assert_equal(sandbox, "batch.b").await]
}

/// The `state` of each statement that the last run sends.
fn states(sandbox: &Sandbox) -> Vec<String> {
    let history = schema(sandbox, &["history", "--format", "json"]).expect_code(0).stdout;
    let history: Value = serde_json::from_str(&history).unwrap();
    let statements = history["runs"][0]["statements"].as_array().unwrap().iter();
    statements.filter_map(|statement| statement["state"].as_str().map(str::to_owned)).collect()
}

async fn kill_after(sandbox: &Sandbox, statements: usize) {
    database(sandbox, "batch").await;
    let config = quick_config(sandbox);
    let mut run = Running::in_step(config.path(), &APPLY);
    assert!(run.until("toi_sent", statements));
    assert_eq!(run.times_seen("verified"), 0, "the statements are no batch");
    run.signal(Signal::SIGKILL);
    run.end();
}

async fn killed_and_resumed() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "batch").await;
    sandbox.nodes()[0].execute(&format!("USE batch; {INSTALL}")).await?;
    let expected = definitions(&sandbox).await;
    for statements in [1, 2, 5] {
        kill_after(&sandbox, statements).await;
        assert_eq!(states(&sandbox), ["partly_applied"; 6]);
        schema(&sandbox, &["resume", "--yes"]).expect_code(0);
        assert_eq!(definitions(&sandbox).await, expected, "killed at statement {statements}");
    }
    Ok(())
}

async fn killed_and_aborted() -> Result<(), Error> {
    let sandbox = shared().await;
    kill_after(&sandbox, 3).await;
    schema(&sandbox, &["abort", "--yes"]).expect_code(0);
    let count =
        "SELECT COUNT(DISTINCT table_name, index_name) FROM information_schema.statistics WHERE table_schema = 'batch'";
    // Each of the first statements adds one index.
    let have_run: usize = sandbox.nodes()[0].value(count).await?.unwrap().parse().unwrap();
    assert_eq!(states(&sandbox), [vec!["applied"; have_run], vec!["not_run"; 6 - have_run]].concat());
    Ok(())
}

async fn frozen_and_taken_over() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "batch").await;
    let config = quick_config(&sandbox);
    let mut run = Running::in_step(config.path(), &APPLY);
    assert!(run.until("toi_finished", 3));
    let keys = "SELECT COUNT(*) FROM information_schema.referential_constraints WHERE constraint_schema = 'batch'";
    until("statement 4 has run", async || sandbox.nodes()[0].value(keys).await.ok().flatten().as_deref() == Some("1"))
        .await;
    run.signal(Signal::SIGSTOP);
    schema(&sandbox, &["resume", "--yes"]).expect_code(0);
    let expected = definitions(&sandbox).await;
    run.signal(Signal::SIGCONT);
    run.let_go();
    assert_eq!((run.end(), definitions(&sandbox).await), (6, expected));
    Ok(())
}

async fn a_failure_ends_one() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "batch").await;
    let config = quick_config(&sandbox);
    let mut run = Running::in_step(config.path(), &APPLY);
    assert!(run.until("run_started", 1));
    sandbox.nodes()[0].execute("CREATE TABLE batch.b (other INT PRIMARY KEY)").await?;
    run.let_go();
    let (code, reason) = run.end_with_reason();
    assert!(code == 6 && reason.contains("already exists"), "{reason}");
    assert_eq!(states(&sandbox), [&["applied"; 2][..], &["not_run"; 4]].concat());
    schema(&sandbox, &["abort", "--yes"]).expect_code(0);
    Ok(())
}

/// Each statement adds one to [`steps_taken`].
const COUNTING: &str = "CREATE TABLE a (id INT PRIMARY KEY, n INT); INSERT INTO a VALUES (1, 1); UPDATE a SET n = n + 1; \
    CREATE TABLE b (id INT PRIMARY KEY); UPDATE a SET n = n + 1; UPDATE a SET n = n + 1; CREATE TABLE c (id INT PRIMARY KEY)";

async fn steps_taken(sandbox: &Sandbox) -> Result<usize, Error> {
    all_caught_up(sandbox).await;
    let sum = "SELECT COUNT(*) + (SELECT IFNULL(SUM(n), 0) FROM batch.a) FROM information_schema.tables WHERE table_schema = 'batch'";
    Ok(sandbox.nodes()[0].value(sum).await?.unwrap().parse().unwrap())
}

async fn row_changes_run_once_whenever_the_run_is_killed() -> Result<(), Error> {
    let sandbox = shared().await;
    let config = quick_config(&sandbox);
    for (event, times, way_on) in
        [("rows_started", 2, "resume"), ("rows_finished", 3, "resume"), ("rows_finished", 2, "abort")]
    {
        database(&sandbox, "batch").await;
        let mut run = Running::in_step(config.path(), &["apply", "--yes", "--database", "batch", "-e", COUNTING]);
        assert!(run.until(event, times));
        assert_eq!(run.times_seen("verified"), 0, "the statements are no batch");
        run.signal(Signal::SIGKILL);
        run.end();
        schema(&sandbox, &[way_on, "--yes"]).expect_code(0);
        let taken = steps_taken(&sandbox).await?;
        assert!(taken == 7 || way_on == "abort", "{taken} steps after {event} {times}");
        assert_eq!(states(&sandbox), [vec!["applied"; taken], vec!["not_run"; 7 - taken]].concat());
    }
    Ok(())
}

async fn a_failed_row_change_is_not_sent_twice() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "batch").await;
    let sql = "CREATE TABLE a (id INT AUTO_INCREMENT PRIMARY KEY, n INT UNIQUE); INSERT INTO a (n) VALUES (1); \
               INSERT INTO a (n) VALUES (1); UPDATE a SET n = 2";
    let ran = schema(&sandbox, &["apply", "--yes", "--database", "batch", "-e", sql]).expect_code(6);
    assert!(format!("{}{}", ran.stdout, ran.stderr).contains("Duplicate entry"), "{}", ran.stderr);
    schema(&sandbox, &["abort", "--yes"]).expect_code(0);
    assert_eq!(states(&sandbox), ["applied", "applied", "not_run", "not_run"]);
    all_caught_up(&sandbox).await;
    // A second attempt would have drawn a later id.
    let first = "SELECT GROUP_CONCAT(id <= @@auto_increment_increment, ':', n) FROM batch.a";
    assert_eq!(sandbox.nodes()[0].value(first).await?.as_deref(), Some("1:1"));
    Ok(())
}

async fn ctrl_c_frees_the_rows_of_a_waiting_transaction() -> Result<(), Error> {
    let sandbox = shared().await;
    let node = &sandbox.nodes()[0];
    database(&sandbox, "batch").await;
    node.execute("CREATE TABLE batch.a (id INT PRIMARY KEY, n INT); INSERT INTO batch.a VALUES (1, 0), (2, 0)").await?;
    let mut client = node.connect().await?;
    client.query_drop("BEGIN; UPDATE batch.a SET n = 9 WHERE id = 2").await.unwrap();
    let sql = "BEGIN; INSERT INTO a VALUES (3, 0); COMMIT; INSERT INTO a VALUES (4, ROW_COUNT()); \
               BEGIN; UPDATE a SET n = 1 WHERE id = 1; UPDATE a SET n = 1 WHERE id = 2; COMMIT";
    let config = quick_config(&sandbox);
    let run = Running::start(config.path(), &["apply", "--yes", "--database", "batch", "-e", sql]);
    let waiting = "SELECT COUNT(*) FROM information_schema.processlist WHERE info = 'UPDATE a SET n = 1 WHERE id = 2'";
    until("it waits for the client", async || node.value(waiting).await.unwrap().as_deref() == Some("1")).await;
    run.signal(Signal::SIGINT);
    assert_eq!(run.end(), 6);
    node.execute("SET innodb_lock_wait_timeout = 5; UPDATE batch.a SET n = 5 WHERE id = 1").await?;
    client.query_drop("COMMIT").await.unwrap();
    assert_eq!(node.value("SELECT GROUP_CONCAT(n ORDER BY id) FROM batch.a").await?.as_deref(), Some("5,9,0,0"));
    schema(&sandbox, &["abort", "--yes"]).expect_code(0);
    Ok(())
}

async fn a_filled_table_is_left_out() -> Result<(), Error> {
    let sandbox = shared().await;
    let config = quick_config(&sandbox);
    for (rows, comparisons) in [(100, 2), (101, 3)] {
        database(&sandbox, "batch").await;
        let sql = format!(
            "CREATE TABLE a (id INT PRIMARY KEY); INSERT INTO a SELECT seq FROM seq_1_to_{rows}; ALTER TABLE a ADD b INT; ALTER TABLE a ADD c INT"
        );
        let mut run = Running::start(config.path(), &["apply", "--yes", "--database", "batch", "-e", &sql]);
        assert!(run.until("run_finished", 1));
        assert_eq!((run.times_seen("verified"), run.end()), (comparisons, 0), "{rows} rows");
    }
    Ok(())
}

async fn a_long_transaction_is_waited_for() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "batch").await;
    sandbox.nodes()[0].execute("CREATE TABLE batch.a (id INT PRIMARY KEY, n INT)").await?;
    all_caught_up(&sandbox).await;
    let mut client = sandbox.nodes()[1].connect().await?;
    client.query_drop("BEGIN; INSERT INTO batch.a VALUES (1, 1); DO SLEEP(2)").await.unwrap();

    let (config, changes) = (quick_config(&sandbox), "ALTER TABLE a ADD KEY (n);".repeat(25));
    let mut run = Running::start(config.path(), &["apply", "--yes", "--database", "batch", "-e", &changes]);
    assert!(run.until("waiting", 1));
    assert_eq!(run.times_seen("toi_sent"), 0);
    client.query_drop("COMMIT").await.unwrap();
    assert_eq!(run.end(), 0);
    Ok(())
}

async fn the_triggers_of_each_table_are_reloaded() -> Result<(), Error> {
    let sandbox = shared().await;
    let node = &sandbox.nodes()[0];
    let for_each_table = |sql: &str| String::from_iter((0..26).map(|number| sql.replace('#', &number.to_string())));
    database(&sandbox, "batch").await;
    let tables =
        "CREATE TABLE t# (id INT PRIMARY KEY); CREATE TRIGGER r# BEFORE INSERT ON t# FOR EACH ROW SET @seen = 1;";
    node.execute_in("batch", &for_each_table(tables)).await?;
    all_caught_up(&sandbox).await;
    node.execute("SET wsrep_on = 0, sql_log_bin = 0; TRUNCATE mysql.general_log").await?;
    node.execute("SET GLOBAL log_output = 'TABLE', general_log = 1").await?;
    let ran = schema(
        &sandbox,
        &["apply", "--yes", "--database", "batch", "-e", &for_each_table("ALTER TABLE t# ADD n INT;")],
    );
    node.execute("SET GLOBAL general_log = 0, log_output = DEFAULT").await?;
    ran.expect_code(0);
    let reloaded = "SELECT COUNT(DISTINCT REGEXP_SUBSTR(argument, '`t[0-9]+`')) FROM mysql.general_log \
        WHERE argument REGEXP 'FLUSH LOCAL TABLES.*`t[0-9]+`' AND user_host LIKE 'schema%'";
    assert_eq!(node.value(reloaded).await?.as_deref(), Some("26"));
    Ok(())
}

async fn tiny_tables_of_a_long_plan() -> Result<(), Error> {
    let sandbox = shared().await;
    let tables = "CREATE OR REPLACE TABLE a (id INT AUTO_INCREMENT PRIMARY KEY, n INT); CREATE OR REPLACE TABLE b LIKE a; \
        INSERT INTO a (n) VALUES (1), (2)";
    let changes = "ALTER TABLE a ADD KEY (n); ALTER TABLE b ADD KEY (n);".repeat(13);
    database(&sandbox, "batch").await;
    sandbox.nodes()[0].execute_in("batch", &format!("{tables}; {changes}")).await?;
    let (expected, config) = (definitions(&sandbox).await, quick_config(&sandbox));
    for statements in [1, 4] {
        sandbox.nodes()[0].execute_in("batch", tables).await?;
        let mut run = Running::in_step(config.path(), &["apply", "--yes", "--database", "batch", "-e", &changes]);
        assert!(run.until("toi_sent", statements));
        run.signal(Signal::SIGKILL);
        run.end();
        assert_eq!(states(&sandbox), ["partly_applied"; 26], "the statements are no batch");
        schema(&sandbox, &["resume", "--yes"]).expect_code(0);
        assert_eq!(definitions(&sandbox).await, expected, "killed at statement {statements}");
    }
    Ok(())
}

async fn rows_are_checked_within_one() -> Result<(), Error> {
    const SQL: &str = "CREATE TABLE a (id INT PRIMARY KEY, n INT); INSERT INTO a VALUES (1, 1), (2, 1); \
        ALTER TABLE a ADD b INT; ALTER TABLE a ADD UNIQUE (id, n); ALTER TABLE a ADD UNIQUE (n)";
    let sandbox = shared().await;
    database(&sandbox, "batch").await;
    let config = quick_config(&sandbox);
    let mut run = Running::start(config.path(), &["apply", "--yes", "--database", "batch", "-e", SQL]);
    assert!(run.until("run_finished", 1));
    assert!(run.last_event().contains("Statement 5 was not sent"), "{}", run.last_event());
    assert_eq!((run.times_seen("toi_sent"), run.times_seen("verified"), run.end()), (3, 1, 6));
    schema(&sandbox, &["abort", "--yes"]).expect_code(0);
    Ok(())
}
