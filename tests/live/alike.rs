//! Statements that each node would run in its own way: after `schema apply` all nodes hold the same rows, or nothing has changed.

use super::guards::impatient;
use super::support::{Shared, Test, database, schema, schema_with, shared};

pub fn tests() -> Vec<Test> {
    vec![
        test!(Long, all_nodes_get_the_same_rows),
        test!(Long, no_time_zone_stays_in_an_applier),
        test!(Full, rows_of_one_node_are_neither_written_nor_converted),
        test!(Long, the_key_of_a_foreign_key_gives_way),
    ]
}

/// What is added to a table with a primary key.
const ADDED: &[&str] = &[
    "ADD COLUMN x CHAR(36) NOT NULL DEFAULT (UUID())",
    "ADD COLUMN x DOUBLE DEFAULT (RAND()), ADD COLUMN y INT NOT NULL DEFAULT 3",
    "ADD COLUMN x DATETIME(6) NOT NULL DEFAULT CURRENT_TIMESTAMP(6) ON UPDATE CURRENT_TIMESTAMP(6)",
    "ADD COLUMN x TIMESTAMP(3) NULL DEFAULT CURRENT_TIMESTAMP(3) AFTER id",
    "ADD COLUMN x BIGINT NOT NULL DEFAULT (NEXT VALUE FOR numbers)",
    "ADD COLUMN x VARCHAR(200) DEFAULT (CURRENT_USER())",
    "ADD COLUMN x DATETIME NOT NULL DEFAULT CURRENT_TIMESTAMP",
];

/// A digest of the rows of a table on each node.
async fn digests(sandbox: &Shared, table: &str, columns: &str) -> Vec<String> {
    let mut found = Vec::new();
    for node in sandbox.nodes() {
        let sql = format!(
            "SET STATEMENT wsrep_sync_wait = 1, group_concat_max_len = 10000000 FOR \
             SELECT MD5(GROUP_CONCAT(CONCAT_WS('|', {columns}) ORDER BY id)) FROM alike.{table}"
        );
        found.push(node.value(&sql).await.unwrap().unwrap());
    }
    found
}

fn are_equal(found: &[String]) -> bool {
    found.iter().all(|one| *one == found[0])
}

async fn all_nodes_get_the_same_rows() -> Result<(), String> {
    let sandbox = shared().await;
    database(&sandbox, "alike").await;
    let node = sandbox.node("n1").unwrap();
    let run = async |sql: &str| node.execute_in("alike", sql).await.unwrap();
    run("CREATE SEQUENCE numbers INCREMENT BY 0").await;
    for (at, clauses) in ADDED.iter().enumerate() {
        let table = format!("t{at}");
        run(&format!("CREATE TABLE {table} (id INT PRIMARY KEY, seen DATETIME DEFAULT '2020-01-01' ON UPDATE NOW())"))
            .await;
        run(&format!("INSERT INTO {table} (id) SELECT seq FROM seq_1_to_300")).await;
        schema(&sandbox, &["apply", "--database", "alike", "-e", &format!("ALTER TABLE {table} {clauses}")])
            .expect_code(0);
        let found = digests(&sandbox, &table, "id, seen, x").await;
        assert!(are_equal(&found), "{clauses}: {found:?}");
        let touched = format!("SELECT COUNT(*) FROM alike.{table} WHERE seen <> '2020-01-01' OR x IS NULL");
        assert_eq!(node.value(&touched).await.unwrap().as_deref(), Some("0"), "{clauses}");
    }
    // What it takes would run the triggers of the table.
    run("CREATE TABLE watched (id INT PRIMARY KEY, n INT)").await;
    run("INSERT INTO watched VALUES (1, 1)").await;
    run("CREATE TRIGGER watch BEFORE UPDATE ON watched FOR EACH ROW SET NEW.n = OLD.n + 1").await;
    let sql = "ALTER TABLE watched ADD COLUMN x CHAR(36) DEFAULT (UUID())";
    let ran = schema(&sandbox, &["apply", "--method", "toi", "--database", "alike", "-e", sql]).expect_code(3);
    assert!(ran.stderr.contains("would run the triggers"), "{}", ran.stderr);
    // A shadow table runs none of them.
    schema(&sandbox, &["apply", "--database", "alike", "-e", sql]).expect_code(0);
    assert!(are_equal(&digests(&sandbox, "watched", "id, n, x").await));
    assert_eq!(node.value("SELECT n FROM alike.watched WHERE x LIKE '%-%'").await.unwrap().as_deref(), Some("1"));
    // Without a primary key each node keeps the rows in an order of its own, once several nodes write.
    for table in ["plain", "ours"] {
        run(&format!("CREATE TABLE {table} (n INT, name VARCHAR(9) COLLATE utf8mb4_general_ci) CHARACTER SET utf8mb4"))
            .await;
        let writes = sandbox.nodes().iter().map(|node| async move {
            for at in 0..150 {
                let name = if at % 2 == 0 { "a" } else { "A" };
                let sql = format!("INSERT INTO {table} VALUES ({}, '{name}')", at % 5);
                // Another node may not have the table yet, or a write meets its creation.
                let _ = node.execute_in("alike", &sql).await;
            }
        });
        futures_util::future::join_all(writes).await;
        let rows = node.value(&format!("SELECT COUNT(*) FROM alike.{table}")).await.unwrap().unwrap();
        assert!(rows.parse::<u32>().unwrap() > 300, "{rows} rows");
    }
    let clause = "ADD COLUMN id INT NOT NULL AUTO_INCREMENT PRIMARY KEY FIRST";
    schema(&sandbox, &["apply", "--database", "alike", "-e", &format!("ALTER TABLE ours {clause}")]).expect_code(0);
    run(&format!("ALTER TABLE plain {clause}")).await;
    let found = digests(&sandbox, "ours", "id, n, HEX(name)").await;
    assert!(are_equal(&found), "{found:?}");
    // The reason for it all.
    let found = digests(&sandbox, "plain", "id, n, HEX(name)").await;
    assert!(!are_equal(&found), "A plain ALTER TABLE numbers the rows alike, so this test shows nothing: {found:?}");
    Ok(())
}

/// What a query says on each node.
async fn answers(sandbox: &Shared, sql: &str) -> Vec<String> {
    let mut found = Vec::new();
    for node in sandbox.nodes() {
        let sql = format!("SET STATEMENT wsrep_sync_wait = 1, time_zone = '+00:00' FOR {sql}");
        found.push(node.value(&sql).await.unwrap().unwrap_or_default());
    }
    found
}

async fn no_time_zone_stays_in_an_applier() -> Result<(), String> {
    let sandbox = shared().await;
    database(&sandbox, "zones").await;
    let run = async |sql: &str| sandbox.nodes()[0].execute_in("zones", sql).await.unwrap();
    run("CREATE TABLE t (id INT PRIMARY KEY, dt DATETIME)").await;
    run("INSERT INTO t VALUES (1, '2020-01-01 12:00:00')").await;
    let config = crate::resume::quick_config(&sandbox);
    let apply = |sql: &str| schema_with(config.path(), &["apply", "--yes", "--database", "zones", "-e", sql]);
    apply(
        "SET STATEMENT time_zone = '+05:45' FOR ALTER TABLE t ADD n INT; SET time_zone = '+02:45'; ALTER TABLE t ADD made \
         DATETIME NOT NULL DEFAULT NOW(); ALTER TABLE t ADD ts TIMESTAMP NULL DEFAULT '2020-01-01 12:00:00'",
    )
    .expect_code(0);
    let row = "SELECT CONCAT(ts, ' ', ROUND(TIMESTAMPDIFF(MINUTE, NOW(), made) / 15)) FROM zones.t";
    assert_eq!(answers(&sandbox, row).await, ["2020-01-01 09:15:00 11"; 3]);
    let event = apply("SET time_zone = '+02:45'; CREATE EVENT e ON SCHEDULE EVERY 1 DAY DO DO 1").expect_code(3);
    assert!(event.stderr.contains("SET time_zone = DEFAULT"), "{}", event.stderr);
    // The applier threads take turns.
    for _ in 0..8 {
        run("CREATE OR REPLACE TABLE later (ts TIMESTAMP NULL DEFAULT '2020-01-01 12:00:00')").await;
        let sql = "SELECT column_default FROM information_schema.columns WHERE table_schema = 'zones' AND table_name = 'later'";
        answers(&sandbox, "SELECT COUNT(*) FROM zones.t").await;
        let found = answers(&sandbox, sql).await;
        assert!(are_equal(&found), "{found:?}");
    }
    run("ALTER TABLE t DROP ts").await;
    let other = &sandbox.nodes()[2];
    other.execute("SET GLOBAL time_zone = '+05:45'").await.unwrap();
    let (depends, free) = (apply("ALTER TABLE t MODIFY dt TIMESTAMP NULL"), apply("ALTER TABLE t ADD m INT"));
    other.execute("SET GLOBAL time_zone = DEFAULT").await.unwrap();
    assert!(depends.expect_code(3).stderr.contains("05:45/05:45"));
    free.expect_code(0);
    Ok(())
}

async fn rows_of_one_node_are_neither_written_nor_converted() -> Result<(), String> {
    let sandbox = shared().await;
    database(&sandbox, "engines").await;
    let run = async |sql: &str| sandbox.nodes()[0].execute_in("engines", sql).await.unwrap();
    run("CREATE TABLE m (id INT PRIMARY KEY) ENGINE=MyISAM").await;
    run("CREATE TABLE log (id INT) ENGINE=Aria").await;
    run("CREATE TABLE t (id INT PRIMARY KEY)").await;
    run("CREATE TRIGGER r AFTER DELETE ON t FOR EACH ROW INSERT INTO log VALUES (OLD.id)").await;
    run("INSERT INTO m VALUES (1)").await;
    answers(&sandbox, "SELECT COUNT(*) FROM engines.t").await;
    let apply = |sql: &str| schema(&sandbox, &["apply", "--yes", "--database", "engines", "-e", sql]);
    for (sql, why) in [
        ("INSERT INTO m VALUES (2)", "MyISAM"),
        ("DELETE FROM t", "engines.log"),
        ("CREATE TABLE n ENGINE=MEMORY SELECT * FROM t", "MEMORY"),
        ("ALTER TABLE m ENGINE=InnoDB", "mariadb-dump"),
        ("INSERT INTO t SELECT * FROM m", "mariadb-dump"),
    ] {
        let refused = apply(sql).expect_code(3);
        assert!(refused.stderr.contains(why), "{sql}: {}", refused.stderr);
    }
    for node in &sandbox.nodes()[1..] {
        node.execute_in("engines", "INSERT INTO m VALUES (1)").await.unwrap();
    }
    apply("ALTER TABLE m ENGINE=InnoDB; INSERT INTO m VALUES (2)").expect_code(0);
    assert_eq!(answers(&sandbox, "SELECT SUM(id) FROM engines.m").await, ["3"; 3]);
    Ok(())
}

async fn the_key_of_a_foreign_key_gives_way() -> Result<(), String> {
    let sandbox = shared().await;
    database(&sandbox, "implicit").await;
    let run = async |sql: &str| sandbox.nodes()[0].execute_in("implicit", sql).await.unwrap();
    run("CREATE TABLE p (id INT PRIMARY KEY)").await;
    run("CREATE TABLE c (id INT PRIMARY KEY, a INT, b INT, FOREIGN KEY (a) REFERENCES p (id))").await;
    run("INSERT INTO c (id) SELECT seq FROM seq_1_to_5000").await;
    let config = impatient(&sandbox);
    // Each is a migration of its own.
    for sql in [
        "ALTER TABLE c ADD CONSTRAINT fb FOREIGN KEY (b) REFERENCES p (id)",
        "ALTER TABLE c ADD n INT, ADD CONSTRAINT fn FOREIGN KEY (n) REFERENCES p (id) ON DELETE RESTRICT",
        "CREATE INDEX a ON c (a, id); CREATE INDEX by_b ON c (b); CREATE INDEX by_n ON c (n)",
    ] {
        schema_with(config.path(), &["apply", "--yes", "--database", "implicit", "-e", sql]).expect_code(0);
    }
    answers(&sandbox, "SELECT COUNT(*) FROM implicit.p").await;
    let keys = "SELECT GROUP_CONCAT(index_name, '.', column_name ORDER BY index_name, seq_in_index) FROM \
                information_schema.statistics WHERE table_schema = 'implicit' AND table_name = 'c'";
    assert_eq!(answers(&sandbox, keys).await, ["a.a,a.id,by_b.b,by_n.n,PRIMARY.id"; 3]);
    let rules = "SELECT GROUP_CONCAT(constraint_name, ' ', delete_rule ORDER BY constraint_name) FROM \
                 information_schema.referential_constraints WHERE constraint_schema = 'implicit' AND constraint_name LIKE 'f_'";
    assert_eq!(answers(&sandbox, rules).await, ["fb RESTRICT,fn RESTRICT"; 3]);
    Ok(())
}
