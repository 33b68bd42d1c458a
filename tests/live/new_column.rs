//! Columns that get another type beside the old ones, while clients write on all nodes.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use galera_schema::sandbox::Sandbox;
use mysql_async::prelude::Queryable;
use nix::sys::signal::Signal;

use crate::resume::Running;
use crate::running::{assert_equal, assert_same_rows};
use crate::support::{Test, database, schema_with, shared, until};

pub fn tests() -> Vec<Test> {
    vec![
        test!(Long, values_end_as_alter_table_leaves_them),
        test!(Full, the_migrations_settings_decide_on_the_values),
        test!(Quick, no_write_is_lost_however_often_the_tool_is_killed),
    ]
}

/// A configuration that leaves no other way.
pub fn config(sandbox: &Sandbox) -> tempfile::NamedTempFile {
    let toml = std::fs::read_to_string(sandbox.schema_toml()).unwrap();
    let (before, _) = toml.split_once("[policy]").unwrap();
    let file = tempfile::Builder::new().suffix(".toml").tempfile().unwrap();
    let policy = "[policy]\nforbid = [\"toi\", \"split\", \"rsu\", \"pt-osc\"]\nsettle = \"0s\"\n";
    std::fs::write(file.path(), format!("{before}{policy}")).unwrap();
    file
}

/// What is left in a database of such a change, on any node.
async fn left(sandbox: &Sandbox, database: &str) -> Option<String> {
    let sql = format!(
        "select group_concat(name) from (select column_name as name from information_schema.columns where table_schema = '{database}' and \
         column_name like 'galera\\_schema%' union all select trigger_name from information_schema.triggers where trigger_schema = \
         '{database}') left_over"
    );
    for node in sandbox.nodes() {
        let left = node.value(&sql).await.unwrap();
        if left.is_some() {
            return left;
        }
    }
    None
}

/// The old type, the values, the new type.
const TYPES: &[(&str, &str, &str)] = &[
    ("ENUM('a','b')", "'a','b',NULL", "ENUM('a','x','b')"),
    ("ENUM('a','b') NOT NULL", "'a','b'", "ENUM('b','a') NOT NULL COMMENT 'it''s \\\\ turned'"),
    ("ENUM('a','b') NOT NULL DEFAULT 'b'", "'a','b'", "VARCHAR(9) NOT NULL DEFAULT 'b'"),
    ("SET('a','b','c')", "'a,c','','b'", "SET('c','b','a')"),
    ("VARCHAR(9) NOT NULL", "'a','b','A'", "ENUM('b','A','a') COLLATE utf8mb4_bin NOT NULL"),
    ("INT", "-7,0,NULL,2147483647", "VARCHAR(20)"),
    ("INT UNSIGNED", "4294967295,0", "DECIMAL(14,2)"),
    ("VARCHAR(20)", "'12','007','-3',NULL", "INT"),
    ("VARCHAR(20) CHARACTER SET latin1", "'é','ß ','x'", "VARCHAR(20) CHARACTER SET utf8mb4"),
    ("TEXT CHARACTER SET utf8mb4", "'é','ß ','x'", "VARCHAR(40) CHARACTER SET latin1"),
    ("VARBINARY(20)", "'x',x'C3A9',''", "VARCHAR(20) CHARACTER SET utf8mb4"),
    ("VARCHAR(20) CHARACTER SET latin1", "'é','x'", "VARBINARY(40)"),
    ("VARCHAR(20)", "'2026-01-31','1999-12-31'", "DATE"),
    ("DATE", "'2026-01-31',NULL", "DATETIME"),
    ("DATETIME", "'2026-01-31 10:11:12'", "VARCHAR(30)"),
    ("CHAR(5)", "'a','b  '", "TEXT"),
    ("INT(5) ZEROFILL NOT NULL", "7,12345", "CHAR(10) NOT NULL"),
    ("INT NOT NULL DEFAULT 0", "7,-1", "DECIMAL(14,2) NOT NULL DEFAULT 0"),
    ("INT", "7,-1", "DECIMAL(14,2) NOT NULL"),
    ("FLOAT", "1.1,1234567.8", "VARCHAR(30)"),
    ("DATETIME NOT NULL", "'2026-01-31 10:11:12'", "BIGINT NOT NULL"),
];

async fn values_end_as_alter_table_leaves_them() -> Result<(), String> {
    let sandbox = shared().await;
    database(&sandbox, "nc_types").await;
    let node = &sandbox.nodes()[0];
    let mut migration = String::new();
    for (at, (old, values, new)) in TYPES.iter().enumerate() {
        for table in [format!("plain{at}"), format!("ours{at}")] {
            let rows: Vec<String> =
                values.split(',').enumerate().map(|(id, value)| format!("({id}, {value}, 1)")).collect();
            // `a,c` is one value.
            let rows =
                if values.starts_with("'a,c'") { "(0,'a,c',1),(1,'',1),(2,'b',1)".to_owned() } else { rows.join(",") };
            for sql in [
                format!("CREATE TABLE {table} (id INT PRIMARY KEY, c {old}, z INT) CHARACTER SET utf8mb4"),
                format!("INSERT INTO {table} VALUES {rows}"),
            ] {
                node.execute_in("nc_types", &sql).await.unwrap_or_else(|error| panic!("{sql}: {error}"));
            }
        }
        let sql = format!("ALTER TABLE plain{at} MODIFY c {new}");
        node.execute_in("nc_types", &sql).await.unwrap_or_else(|error| panic!("{sql}: {error}"));
        migration.push_str(&format!("ALTER TABLE ours{at} MODIFY c {new};\n"));
    }
    let config = config(&sandbox);
    let ran =
        schema_with(config.path(), &["apply", "--yes", "--database", "nc_types", "-e", &migration]).expect_code(0);
    assert_eq!(ran.stderr.matches("answered in").count(), TYPES.len(), "{}", ran.stderr);
    for (at, (old, _, new)) in TYPES.iter().enumerate() {
        let shown = async |table: String| {
            let made = assert_equal(&sandbox, &format!("nc_types.{table}")).await;
            assert_same_rows(&sandbox, &format!("nc_types.{table}")).await;
            let rows = format!("SELECT GROUP_CONCAT(id, '=', IFNULL(HEX(c), '-') ORDER BY id) FROM nc_types.{table}");
            (made, node.value(&rows).await.unwrap())
        };
        assert_eq!(shown(format!("ours{at}")).await, shown(format!("plain{at}")).await, "{old} to {new}");
    }
    assert_eq!(left(&sandbox, "nc_types").await, None);
    Ok(())
}

async fn the_migrations_settings_decide_on_the_values() -> Result<(), String> {
    let sandbox = shared().await;
    database(&sandbox, "nc_set").await;
    let node = &sandbox.nodes()[0];
    for sql in [
        "CREATE TABLE t (e ENUM('z','a'), x FLOAT, c VARCHAR(20), at DATETIME NOT NULL, \
         updated_at DATETIME ON UPDATE NOW(), PRIMARY KEY (e, x))",
        "INSERT INTO t SELECT 1 + seq % 2, seq * 1.1, ELT(1 + seq % 3, '1.5x', '99999999999', '7'), '2020-01-01 12:00', \
         '2024-01-01' FROM seq_1_to_3000",
        "CREATE TABLE untidy (id INT PRIMARY KEY, c VARCHAR(20))",
        "INSERT INTO untidy VALUES (1, '2020-01-05'), (2, '2020/01/05')",
    ] {
        node.execute_in("nc_set", sql).await.unwrap();
    }
    let config = config(&sandbox);
    let apply = |sql: &str| schema_with(config.path(), &["apply", "--yes", "--database", "nc_set", "-e", sql]);
    apply("SET sql_mode = '', time_zone = '+02:00'; ALTER TABLE t MODIFY c INT, MODIFY at TIMESTAMP NOT NULL")
        .expect_code(0);
    let values =
        "SELECT GROUP_CONCAT(DISTINCT c, ' ', UNIX_TIMESTAMP(at), ' ', YEAR(updated_at) ORDER BY c) FROM nc_set.t";
    let expected = "1 1577872800 2024,7 1577872800 2024,2147483647 1577872800 2024";
    assert_eq!(node.value(values).await.unwrap().as_deref(), Some(expected));
    assert_same_rows(&sandbox, "nc_set.t").await;
    // The server takes it, in a way that is not on the list.
    let refused = apply("ALTER TABLE untidy MODIFY c DATE").expect_code(3).stderr;
    let refused = refused.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(refused.contains("A shadow column cannot be used") && refused.contains("(2, 2020/01/05)"), "{refused}");
    assert_eq!(left(&sandbox, "nc_set").await, None);
    Ok(())
}

/// Writes the same word into `c` and into `same`, on one node, until it is told to stop.
async fn write(
    node: galera_schema::sandbox::Node,
    ends: Arc<AtomicBool>,
    writes: Arc<AtomicUsize>,
    seed: usize,
) -> Vec<String> {
    const WORDS: [&str; 3] = ["a", "b", "c"];
    let mut conn = node.connect().await.unwrap();
    let mut failed = Vec::new();
    for number in (0usize..).map(|number| number * 7919 + seed) {
        if ends.load(Ordering::Relaxed) {
            return failed;
        }
        let (id, word) = (number * 31 % 10_000, WORDS[number % 3]);
        let sql = match number % 5 {
            0 => format!(
                "INSERT INTO nc_kill.t (id, c, same) VALUES ({id}, '{word}', '{word}') ON DUPLICATE KEY UPDATE c = '{word}', same = '{word}'"
            ),
            1 => format!("REPLACE INTO nc_kill.t VALUES ({id}, '{word}', '{word}')"),
            2 => format!("DELETE FROM nc_kill.t WHERE id = {id}"),
            _ => format!("UPDATE nc_kill.t SET c = '{word}', same = '{word}' WHERE id = {id}"),
        };
        match conn.query_drop(sql).await {
            Ok(()) => drop(writes.fetch_add(1, Ordering::Relaxed)),
            // Row conflicts between nodes.
            Err(mysql_async::Error::Server(error)) if matches!(error.code, 1213 | 1205) => {}
            Err(error) => failed.push(error.to_string()),
        }
    }
    failed
}

async fn no_write_is_lost_however_often_the_tool_is_killed() -> Result<(), String> {
    let sandbox = shared().await;
    database(&sandbox, "nc_kill").await;
    for sql in [
        "CREATE TABLE t (id INT PRIMARY KEY, c ENUM('a','b','c') NOT NULL, same CHAR(1) NOT NULL)",
        "INSERT INTO t SELECT seq, ELT(1 + seq % 3, 'a', 'b', 'c'), ELT(1 + seq % 3, 'a', 'b', 'c') FROM seq_1_to_10000",
    ] {
        sandbox.nodes()[0].execute_in("nc_kill", sql).await.unwrap();
    }
    let (ends, writes) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicUsize::new(0)));
    let clients: Vec<_> = sandbox
        .nodes()
        .iter()
        .enumerate()
        .map(|(seed, node)| tokio::spawn(write(node.clone(), ends.clone(), writes.clone(), seed)))
        .collect();
    let config = config(&sandbox);
    let before = assert_equal(&sandbox, "nc_kill.t").await;
    let migration = "ALTER TABLE t MODIFY c ENUM('a','x','b','c') NOT NULL; ALTER TABLE t MODIFY same VARCHAR(3) NOT NULL, MODIFY c \
                     ENUM('c','b','x','a') NOT NULL";
    let apply = ["apply", "--yes", "--database", "nc_kill", "-e", migration];
    // The throttle keeps the backfill from ending before a signal meets it.
    let apply = [&apply[..], &["--throttle", "5%"]].concat();
    let resume = ["resume", "--yes"];

    // Ended on request, and after a kill: nothing stays.
    let mut run = Running::start(config.path(), &apply);
    assert!(run.until("rows_progress", 1), "no progress");
    run.signal(Signal::SIGTERM);
    assert_eq!(run.end(), 5);
    assert_eq!((left(&sandbox, "nc_kill").await, assert_equal(&sandbox, "nc_kill.t").await), (None, before.clone()));
    let mut run = Running::start(config.path(), &apply);
    assert!(run.until("rows_progress", 1), "no progress");
    run.signal(Signal::SIGKILL);
    run.end();
    schema_with(config.path(), &["abort", "--yes"]).expect_code(0);
    assert_eq!((left(&sandbox, "nc_kill").await, assert_equal(&sandbox, "nc_kill.t").await), (None, before));

    // Killed on the way, and taken up again.
    for (command, event) in [(&apply[..], "rows_started"), (&resume, "rows_progress"), (&resume, "toi_sent")] {
        let mut run = Running::in_step(config.path(), command);
        if event == "toi_sent" {
            assert!(run.until("rows_progress", 1), "no progress");
            schema_with(config.path(), &["throttle", "100%"]).expect_code(0);
        }
        assert!(run.until(event, 1), "no {event}");
        run.signal(Signal::SIGKILL);
        run.end();
    }
    let mut run = Running::in_step(config.path(), &resume);
    assert!(run.until("rows_started", 1), "the second statement has no backfill");
    schema_with(config.path(), &["throttle", "100%"]).expect_code(0);
    assert_eq!(run.end(), 0);
    let so_far = writes.load(Ordering::Relaxed);
    until("clients have written to the new columns", async || writes.load(Ordering::Relaxed) > so_far + 100).await;
    ends.store(true, Ordering::Relaxed);
    for client in clients {
        let failed = client.await.unwrap();
        assert!(failed.is_empty(), "{} statements failed: {:?}", failed.len(), &failed[..failed.len().min(5)]);
    }
    assert!(so_far > 100, "{so_far} writes during the runs");
    assert!(assert_equal(&sandbox, "nc_kill.t").await.contains("enum('c','b','x','a')"));
    assert_same_rows(&sandbox, "nc_kill.t").await;
    assert_eq!(left(&sandbox, "nc_kill").await, None);
    for node in sandbox.nodes() {
        let wrong = "SET STATEMENT wsrep_sync_wait = 1 FOR SELECT COUNT(*) FROM nc_kill.t WHERE c <> same";
        assert_eq!(node.value(wrong).await.unwrap().as_deref(), Some("0"), "{}", node.name());
    }
    Ok(())
}
