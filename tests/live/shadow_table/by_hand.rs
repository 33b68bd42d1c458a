//! A run is killed, and the plain client ends it with the statements of `status -v`.

use std::io::Write;

use galera_schema::sandbox::Sandbox;
use mysql_async::prelude::Queryable;
use tokio::process::Command;

use super::shop::{Shop, WIDEN};
use super::tripwire::{End, NewSteps, Step, Tripwire};
use super::{apply, is_swap, keeping, loaded};
use crate::referee::snapshot::Snapshot;
use crate::resume::{Running, quick_config};
use crate::support::{Ran, Test, all_caught_up, schema, schema_with, shared};

pub fn tests() -> Vec<Test> {
    vec![
        test!(Long, after_a_kill_at_every_step),
        test!(Long, around_the_swap_under_writes),
        test!(Long, a_large_table_and_a_kept_one),
        test!(Full, pasted_into_one_client),
        test!(Long, a_roll),
    ]
}

const DATABASE: &str = "st_hand";
/// The first trigger has what a client or a terminal would change, and an older collation than its database.
const TABLES: &str = "CREATE TABLE p (id INT PRIMARY KEY); INSERT INTO p VALUES (1); \
    CREATE TABLE t (id INT PRIMARY KEY, p INT, n INT, s TEXT, CONSTRAINT up FOREIGN KEY (p) REFERENCES p (id)); \
    CREATE TABLE c (id INT PRIMARY KEY, CONSTRAINT down FOREIGN KEY (id) REFERENCES t (id) ON DELETE CASCADE); \
    INSERT INTO t VALUES (1, 1, 1, ''); INSERT INTO c VALUES (1); \
    CREATE TRIGGER b BEFORE UPDATE ON t FOR EACH ROW BEGIN -- why\r\n SET NEW.s = 'é\\n'; END; \
    ALTER DATABASE COLLATE utf8mb4_bin; \
    CREATE TRIGGER a BEFORE UPDATE ON t FOR EACH ROW SET NEW.s = /* é */ CONCAT(NEW.s, 'é')";
const CHANGE: &str = "ALTER TABLE t MODIFY n BIGINT";

/// Sends the steps of the first way whose heading begins with `way`. Returns whether it leaves the new schema.
async fn repair(sandbox: &Sandbox, way: &str) -> bool {
    repair_in_parts(sandbox, way, [usize::MAX; 20].into_iter()).await
}

/// The same for a person who stops after so many statements each time, and asks for the rest.
async fn repair_in_parts(sandbox: &Sandbox, way: &str, parts: impl Iterator<Item = usize>) -> bool {
    'list: for mut left in parts {
        let status = schema(sandbox, &["status", "-v"]).stdout;
        let script =
            status.split("\n-- To ").skip(1).find(|it| it.starts_with(way)).unwrap_or_else(|| panic!("{status}"));
        for step in script.split("\n-- Step ").skip(1) {
            let (heading, sql) = step.split_once('\n').unwrap();
            for node in sandbox.nodes().iter().filter(|node| heading.contains(node.name())) {
                let statements = Vec::from_iter(sql.match_indices("\nSET @sql = ").map(|(at, _)| at));
                let end = statements.get(left).copied();
                left = left.saturating_sub(statements.len());
                let mut file = tempfile::NamedTempFile::new().unwrap();
                file.write_all(&sql.as_bytes()[..end.unwrap_or(sql.len())]).unwrap();
                let mut client = Command::new("mariadb");
                client.env("MYSQL_HOME", node.client_home()).env_remove("MYSQL_PWD").stdin(file.reopen().unwrap());
                let ran = Ran::from(client.output().await.unwrap());
                // An applier has ended a statement. The script says to ask for the rest then.
                if ["ERROR 1213", "ERROR 1317"].iter().any(|it| ran.stderr.contains(it)) {
                    continue 'list;
                }
                assert_eq!(ran.code, 0, "{script}\nstep {heading} {}", ran.stderr);
                if end.is_some() {
                    continue 'list;
                }
            }
        }
        all_caught_up(sandbox).await;
        return script.starts_with("finish");
    }
    panic!("appliers end every attempt");
}

/// The database before and after the plain statement.
async fn expected(sandbox: &Sandbox, tables: &str, change: &str) -> [Snapshot; 2] {
    let node = &sandbox.nodes()[0];
    loaded(sandbox, DATABASE, tables).await;
    let old = Snapshot::with_surroundings(node, DATABASE, &[]).await.unwrap();
    node.execute_in(DATABASE, change).await.unwrap();
    [old, Snapshot::with_surroundings(node, DATABASE, &[]).await.unwrap()]
}

async fn assert_holds(sandbox: &Sandbox, expected: &Snapshot) {
    for node in sandbox.nodes() {
        let found = Snapshot::with_surroundings(node, DATABASE, &[]).await.unwrap();
        assert_eq!(found.unlike(expected), [""; 0], "{}", node.name());
    }
}

/// The schema must be right before the program closes the run, and afterwards.
async fn repair_and_close(sandbox: &Sandbox, way: &str, expected: &[Snapshot; 2]) -> bool {
    let is_new = repair(sandbox, way).await;
    assert_holds(sandbox, &expected[usize::from(is_new)]).await;
    schema_with(quick_config(sandbox).path(), &[if is_new { "resume" } else { "abort" }, "--yes"]).expect_code(0);
    assert_holds(sandbox, &expected[usize::from(is_new)]).await;
    is_new
}

async fn after_a_kill_at_every_step() -> Result<(), String> {
    let sandbox = shared().await;
    let (wire, steps) = (Tripwire::before(&sandbox).await, NewSteps::default());
    let expected = expected(&sandbox, TABLES, CHANGE).await;
    let mut outcomes = Vec::new();
    loop {
        loaded(&sandbox, DATABASE, TABLES).await;
        let (mut is_new, mut is_swapped) = (steps.choice(), false);
        // A statement for each node is cut off after the first one. The next step finds it on all.
        let choice = move |step: &Step| {
            is_swapped |= is_swap(&step.sql);
            step.node == 0 && is_new(&Step { node: is_swapped.into(), ..step.clone() })
        };
        let End::Killed(step) = wire.run(&apply(DATABASE, CHANGE), choice).await else { break };
        eprintln!("killed at {:.150}", step.sql);
        outcomes.push(repair_and_close(&sandbox, "", &expected).await);
    }
    assert_holds(&sandbox, &expected[1]).await;
    let undone = outcomes.partition_point(|is_new| !is_new);
    assert!(outcomes.is_sorted() && undone > 15 && outcomes.len() - undone > 15, "{outcomes:?}");
    Ok(())
}

/// Each trigger fires once for each write, and each key is in force, also during the repair.
async fn around_the_swap_under_writes() -> Result<(), String> {
    let sandbox = shared().await;
    let (wire, shop) = (Tripwire::before(&sandbox).await, Shop::open(&sandbox, DATABASE).await);
    assert!(matches!(wire.hold_back(&apply(DATABASE, WIDEN), |step| is_swap(&step.sql)).await, End::Killed(_)));
    repair_in_parts(&sandbox, "undo", (1..150).step_by(3)).await;
    shop.serve_a_round().await;
    wire.finish(&["abort", "--forget"]).await;
    assert!(matches!(wire.run(&apply(DATABASE, WIDEN), |step| is_swap(&step.sql)).await, End::Killed(_)));
    repair_in_parts(&sandbox, "finish", (1..150).step_by(3)).await;
    shop.close(WIDEN).await;
    wire.finish(&["abort", "--forget"]).await;
    Ok(())
}

async fn a_large_table_and_a_kept_one() -> Result<(), String> {
    let sandbox = shared().await;
    let wire = Tripwire::before(&sandbox).await;
    let expected = expected(&sandbox, TABLES, CHANGE).await;
    loaded(&sandbox, DATABASE, TABLES).await;
    let keep = keeping("1h", DATABASE, CHANGE);
    assert!(matches!(wire.hold_back(&keep, |step| is_swap(&step.sql)).await, End::Killed(_)));
    repair_and_close(&sandbox, "undo", &expected).await;
    assert!(matches!(wire.run(&keep, |step| is_swap(&step.sql)).await, End::Killed(_)));
    repair(&sandbox, "finish").await;
    wire.finish(&["resume"]).await;
    wire.finish(&["revert"]).await;
    assert_holds(&sandbox, &expected[0]).await;

    let node = &sandbox.nodes()[0];
    let grow = "INSERT INTO t SELECT seq, 1, 1, REPEAT('x', 60000) FROM seq_2_to_400; ANALYZE TABLE t";
    node.execute_in(DATABASE, grow).await.unwrap();
    assert!(matches!(wire.run(&apply(DATABASE, CHANGE), |step| is_swap(&step.sql)).await, End::Killed(_)));
    node.execute_in(DATABASE, "DELETE FROM t WHERE id > 1").await.unwrap();
    assert!(schema(&sandbox, &["status", "-v"]).stdout.contains("galera_schema_shadow_discarded_at_"));
    repair_and_close(&sandbox, "finish", &expected).await;
    Ok(())
}

/// One session on each node gets all steps. It begins outside of replication, and must end as a new one.
async fn pasted_into_one_client() -> Result<(), String> {
    const SESSION: &str = "SELECT CONCAT_WS(' ', @@wsrep_on, @@sql_log_bin, @@gtid_domain_id, @@sql_mode, \
                           @@foreign_key_checks, @@lock_wait_timeout)";
    let sandbox = shared().await;
    let wire = Tripwire::before(&sandbox).await;
    let expected = expected(&sandbox, TABLES, CHANGE).await;
    loaded(&sandbox, DATABASE, TABLES).await;
    assert!(matches!(wire.run(&apply(DATABASE, CHANGE), |step| is_swap(&step.sql)).await, End::Killed(_)));
    let mut clients = Vec::new();
    for node in sandbox.nodes() {
        let mut client = node.connect().await.unwrap();
        client.query_drop("SET wsrep_on = 0").await.unwrap();
        clients.push((node, client));
    }
    let status = schema(&sandbox, &["status", "-v"]).stdout;
    for step in status.split("\n-- Step ").skip(1) {
        let (heading, sql) = step.split_once('\n').unwrap();
        for (node, client) in clients.iter_mut().filter(|(node, _)| heading.contains(node.name())) {
            client.query_drop(sql).await.unwrap();
            assert_eq!(client.query_first(SESSION).await.unwrap(), node.value(SESSION).await.unwrap(), "{step}");
        }
    }
    all_caught_up(&sandbox).await;
    assert_holds(&sandbox, &expected[1]).await;
    wire.finish(&["resume"]).await;
    Ok(())
}

async fn a_roll() -> Result<(), String> {
    const TABLE: &str = "CREATE TABLE t (id INT PRIMARY KEY, n INT); INSERT INTO t VALUES (1, 1)";
    const ROLLED: &str = "ALTER TABLE t MODIFY n BIGINT, ADD m INT";
    let sandbox = shared().await;
    let config = quick_config(&sandbox);
    for (change, way) in [
        (ROLLED, "finish"),
        (ROLLED, "undo"),
        ("ALTER TABLE t ADD INDEX (n); ALTER TABLE t ADD INDEX (n, id)", "finish"),
    ] {
        let expected = expected(&sandbox, TABLE, change).await;
        loaded(&sandbox, DATABASE, TABLE).await;
        let arguments =
            ["apply", "--yes", "-D", DATABASE, "--method", "rsu", "--accept=conversion-window", "-e", change];
        let mut run = Running::in_step(config.path(), &arguments);
        assert!(run.until("ddl_finished", 1));
        run.child.kill().unwrap();
        run.child.wait().unwrap();
        repair_and_close(&sandbox, way, &expected).await;
        for node in sandbox.nodes() {
            let settings = node.value("SELECT CONCAT(@@wsrep_desync, @@slave_type_conversions)").await.unwrap();
            assert_eq!(settings.as_deref(), Some("OFF"));
        }
    }
    Ok(())
}
