//! Migrations as people and frameworks write them: schema changes and row changes in one file.

use mysql_async::prelude::Queryable;
use nix::sys::signal::Signal;

use crate::faults::after;
use crate::resume::{Running, quick_config};
use crate::support::{Ran, Shared, Test, all_caught_up, database, program, schema, schema_with, shared, until};

pub fn tests() -> Vec<Test> {
    vec![
        test!(Long, a_migration_runs_as_it_was_written),
        test!(Quick, each_row_changes_once_however_often_the_tool_is_killed),
        test!(Quick, a_refused_row_change_leaves_nothing),
        test!(Long, clients_that_write_meanwhile_lose_nothing),
        test!(Long, a_join_fills_a_large_table_in_parts),
    ]
}

async fn table(sandbox: &Shared, name: &str, rows: usize) {
    database(sandbox, name).await;
    let node = &sandbox.nodes()[0];
    for sql in [
        "CREATE TABLE t (id INT PRIMARY KEY, n INT NOT NULL DEFAULT 0, name VARCHAR(40))".to_owned(),
        format!("INSERT INTO t SELECT seq * 3, 0, CONCAT('name ', seq) FROM seq_1_to_{rows}"),
        "CREATE TABLE version (v VARCHAR(32) NOT NULL PRIMARY KEY)".to_owned(),
    ] {
        node.execute_in(name, &sql).await.unwrap();
    }
    all_caught_up(sandbox).await;
}

/// What a query gives on each node, once the node has applied what was committed before.
async fn everywhere(sandbox: &Shared, name: &str, sql: &str) -> Vec<String> {
    let mut answers = Vec::new();
    for node in sandbox.nodes() {
        let sql = format!("SET STATEMENT wsrep_sync_wait = 1 FOR {}", sql.replace("DB.", &format!("{name}.")));
        answers.push(node.value(&sql).await.unwrap().unwrap_or_default());
    }
    answers
}

const MIGRATION: &str = "-- as Alembic prints it
BEGIN;
SET NAMES utf8mb4;
SELECT GET_LOCK('alembic', 10);
ALTER TABLE t ADD COLUMN state VARCHAR(10) NULL;
UPDATE t SET state = 'new' WHERE state IS NULL;
ALTER TABLE t MODIFY state VARCHAR(10) NOT NULL;
INSERT INTO version (v) VALUES ('a1');
UPDATE version SET v = 'a2' WHERE v = 'a1';
COMMIT;
CREATE TABLE parent (id INT AUTO_INCREMENT PRIMARY KEY, name VARCHAR(9));
CREATE TABLE child (parent INT NOT NULL, name VARCHAR(9), PRIMARY KEY (parent));
INSERT INTO parent (name) VALUES ('one');
INSERT INTO child VALUES (LAST_INSERT_ID(), 'of one');
";

async fn a_migration_runs_as_it_was_written() -> Result<(), String> {
    let sandbox = shared().await;
    table(&sandbox, "rows_written", 60_000).await;
    schema(&sandbox, &["apply", "--yes", "--database", "rows_written", "-e", MIGRATION]).expect_code(0);
    for (sql, expected) in [
        ("SELECT COUNT(*) FROM DB.t WHERE state = 'new'", "60000"),
        ("SELECT v FROM DB.version", "a2"),
        ("SELECT COUNT(*) FROM DB.parent JOIN DB.child ON child.parent = parent.id", "1"),
    ] {
        assert_eq!(everywhere(&sandbox, "rows_written", sql).await, [expected; 3], "{sql}");
    }
    Ok(())
}

async fn each_row_changes_once_however_often_the_tool_is_killed() -> Result<(), String> {
    let sandbox = shared().await;
    table(&sandbox, "rows_once", 10_000).await;
    let config = quick_config(&sandbox);
    let policy = std::fs::read_to_string(&config).unwrap();
    // More than 1,000 rows then run in chunks, and the throttle keeps the run from ending before it is killed.
    std::fs::write(&config, policy.replace("max_stall = \"5s\"", "max_stall = \"1ms\"")).unwrap();
    // A resumed run must keep the variable: asked again, it would be 2.
    let sql = "SET @by = (SELECT MAX(n) + 1 FROM t); UPDATE t SET n = n + @by WHERE name LIKE 'name %'";
    let mut command = vec!["apply", "--yes", "--throttle", "5%", "--database", "rows_once", "-e", sql];
    let changed = async || everywhere(&sandbox, "rows_once", "SELECT SUM(n) FROM DB.t").await.swap_remove(0);
    for _ in 0..3 {
        let before = changed().await;
        let run = Running::in_step(config.path(), &command);
        let run = after(run, "rows_started", 1).await;
        until("another chunk has committed", async || changed().await != before).await;
        run.signal(Signal::SIGKILL);
        run.end();
        assert_ne!(changed().await, "10000", "the run was killed half-way");
        command = vec!["resume", "--yes"];
    }
    let run = after(Running::in_step(config.path(), &command), "rows_started", 1).await;
    schema_with(config.path(), &["throttle", "100%"]).expect_code(0);
    assert_eq!(run.end(), 0);
    let counts = everywhere(&sandbox, "rows_once", "SELECT CONCAT(MIN(n), ' ', MAX(n)) FROM DB.t").await;
    assert_eq!(counts, ["1 1"; 3]);
    Ok(())
}

async fn a_refused_row_change_leaves_nothing() -> Result<(), String> {
    let sandbox = shared().await;
    table(&sandbox, "rows_refused", 10).await;
    let sql = "BEGIN; INSERT INTO t (id) VALUES (1); INSERT INTO t (id) VALUES (3); COMMIT";
    let ran = schema(&sandbox, &["apply", "--yes", "--database", "rows_refused", "-e", sql]).expect_code(5);
    assert!(ran.stderr.contains("Duplicate entry '3'") || ran.stdout.contains("Duplicate entry '3'"), "{}", ran.stderr);
    assert_eq!(everywhere(&sandbox, "rows_refused", "SELECT COUNT(*) FROM DB.t").await, ["10"; 3]);
    // What clients write while ten rows are copied is no reason to refuse anything.
    let rebuilt = "CREATE TABLE u LIKE t; INSERT INTO u SELECT * FROM t; DROP TABLE t";
    let planned = schema(&sandbox, &["plan", "--database", "rows_refused", "-e", rebuilt]);
    assert!(
        planned.stdout.contains("DROP TABLE t") && !planned.stdout.contains("copied-meanwhile"),
        "{}",
        planned.stdout
    );
    Ok(())
}

/// Clients know the old columns only. They add rows without the new one, and go on changing one that the migration drops.
async fn clients_that_write_meanwhile_lose_nothing() -> Result<(), String> {
    let sandbox = shared().await;
    table(&sandbox, "rows_meanwhile", 100_000).await;
    let path = sandbox.schema_toml().to_owned();
    let migration = "ALTER TABLE t ADD COLUMN title VARCHAR(50) NULL, ADD COLUMN country VARCHAR(2) NULL; \
                     UPDATE t SET country = 'NO' WHERE country IS NULL; UPDATE t SET title = CONCAT(name, '!'); \
                     ALTER TABLE t MODIFY country VARCHAR(2) NOT NULL; ALTER TABLE t DROP COLUMN name";
    let run = tokio::task::spawn_blocking(move || {
        let mut command = program();
        command.arg("--config").arg(path).args(["apply", "--yes", "--database", "rows_meanwhile", "-e", migration]);
        Ran::from(command.output().unwrap())
    });
    let mut conn = mysql_async::Conn::new(sandbox.app_opts().unwrap()).await.unwrap();
    let (mut changed, mut added) = (0, 0);
    while !run.is_finished() {
        // Each third number is taken.
        let sql = format!("UPDATE rows_meanwhile.t SET name = 'new' WHERE id = {}", 3 * (changed + 1));
        changed += usize::from(conn.query_drop(sql).await.is_ok());
        let sql = format!("INSERT INTO rows_meanwhile.t (id, name) VALUES ({}, 'own')", 3 * added + 1);
        added += usize::from(conn.query_drop(sql).await.is_ok());
        // As a pool does. A node that is to be emptied waits for that.
        if changed % 100 == 0 || conn.ping().await.is_err() {
            conn = mysql_async::Conn::new(sandbox.app_opts().unwrap()).await.unwrap();
        }
    }
    let ran = run.await.unwrap().expect_code(0);
    assert!(changed > 200 && added > 200, "{changed} {added}");
    // What is written while the last statement is on its way is lost on any server.
    let lost = format!("SELECT COUNT(*) FROM DB.t WHERE id % 3 = 0 AND id <= {} AND title <> 'new!'", 3 * changed);
    for lost in everywhere(&sandbox, "rows_meanwhile", &lost).await {
        assert!(lost.parse::<usize>().unwrap() * 10 < changed, "{lost} of {changed} are lost: {}", ran.stderr);
    }
    let filled = "SELECT COUNT(*) FROM DB.t WHERE country = 'NO'";
    assert_eq!(everywhere(&sandbox, "rows_meanwhile", filled).await, [(100_000 + added).to_string().as_str(); 3]);
    // A copy is brought up to date so only if an index finds its rows.
    let split = "CREATE TABLE names (id INT PRIMARY KEY, title VARCHAR(50)); INSERT INTO names SELECT id, title FROM t; \
                 ALTER TABLE t DROP COLUMN title";
    let plan = |sql: &str| schema(&sandbox, &["plan", "-v", "--database", "rows_meanwhile", "-e", sql]);
    let replayed = plan(split).expect_code(0);
    assert!(replayed.stdout.contains("backfill-replayed"), "{}", replayed.stdout);
    let fenced = plan(&split.replace("id INT PRIMARY KEY", "id INT")).stdout;
    assert!(fenced.contains("[writes-fenced]") && !fenced.contains("backfill-replayed"), "{fenced}");
    Ok(())
}

async fn a_join_fills_a_large_table_in_parts() -> Result<(), String> {
    let sandbox = shared().await;
    table(&sandbox, "rows_join", 60_000).await;
    // Two migrations: in one, the DELETE would take away rows that the INSERT has read, and the plan would ask.
    let copy = "CREATE TABLE names (id INT PRIMARY KEY, of INT, title VARCHAR(50)); INSERT INTO names SELECT id, id, CONCAT('a ', id) FROM t";
    schema(&sandbox, &["apply", "--yes", "--database", "rows_join", "-e", copy]).expect_code(0);
    let sql = "UPDATE t AS x JOIN names ON names.of = x.id SET x.name = names.title WHERE x.n = 0 OR x.n = 1; \
               DELETE x FROM t AS x JOIN names ON names.id = x.id WHERE names.id > 90000; \
               CREATE TABLE sums (n INT PRIMARY KEY, many INT); INSERT INTO sums SELECT n, COUNT(*) FROM t GROUP BY n";
    let ran = schema(&sandbox, &["apply", "--yes", "--database", "rows_join", "-e", sql]).expect_code(0);
    let right = "SELECT CONCAT(COUNT(*), ' ', SUM(name = CONCAT('a ', id)), ' ', (SELECT many FROM DB.sums)) FROM DB.t";
    assert_eq!(everywhere(&sandbox, "rows_join", right).await, ["30000 30000 30000"; 3], "{}", ran.stderr);
    Ok(())
}
