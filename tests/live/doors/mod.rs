//! The sender of DDL: a safe spelling does what the written statement does, and a statement without one asks first.

mod hold;
mod keys;
pub mod log_readers;
mod quiet;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use galera_schema::sandbox::{Node, Sandbox, Shape};
use mysql_async::prelude::Queryable;
use tokio::task::JoinHandle;

use crate::referee::snapshot::Snapshot;
use crate::resume::{Running, quick_config};
use crate::running::{assert_all_home, assert_equal};
use crate::sites::backup::{Copy, dump};
use crate::sites::{Outcome, site};
use crate::support::{Ran, Test, caught_up, database, program, schema_with, shared};

pub fn tests() -> Vec<Test> {
    let mut tests = vec![
        test!(Long, nodes_replicas_and_a_recovery_end_as_a_plain_server),
        test!(Quick, a_client_of_migrate_gets_the_written_statements_answers),
        test!(Quick, without_a_safe_spelling_the_run_asks),
        test!(Quick, a_lock_on_a_connected_table_is_waited_for),
        test!(Long, without_an_eviction_a_node_is_drained_for_a_trigger),
    ];
    tests.extend(hold::tests());
    tests.extend(keys::tests());
    tests.extend(log_readers::tests());
    tests.extend(quiet::tests());
    tests
}

const TABLES: &str = "SET NAMES utf8mb4;
    CREATE TABLE top (id INT PRIMARY KEY, n INT);
    CREATE TABLE `mitte ü` (id INT PRIMARY KEY, n INT, FOREIGN KEY (id) REFERENCES top (id) ON DELETE CASCADE);
    CREATE TABLE `лист` (id INT PRIMARY KEY, n INT, t TEXT, FOREIGN KEY (id) REFERENCES `mitte ü` (id));
    CREATE TABLE log (id INT AUTO_INCREMENT PRIMARY KEY, n INT) PARTITION BY RANGE (id) (PARTITION a VALUES LESS THAN (99));
    CREATE TRIGGER seldom AFTER UPDATE ON top FOR EACH ROW INSERT INTO log (n) SELECT 1 FROM dual WHERE NEW.n < 0;
    INSERT INTO top SELECT seq, 0 FROM seq_1_to_200;
    INSERT INTO `mitte ü` SELECT seq, seq FROM seq_1_to_200;
    INSERT INTO `лист` SELECT seq, seq, 'text' FROM seq_1_to_200;
    INSERT INTO log VALUES (1, 1), (2, 1)";

/// Each is sent in another spelling.
const RESPELLED: &[&str] = &[
    "CREATE INDEX by_n USING BTREE ON top (n DESC) COMMENT 'x'",
    "CREATE OR REPLACE UNIQUE INDEX by_n ON top (id, n)",
    "CREATE FULLTEXT INDEX IF NOT EXISTS words ON `лист` (t)",
    "DROP INDEX words ON `лист`",
    "ALTER TABLE top ADD (a INT NOT NULL DEFAULT 7, b INT AS (id + 1))",
    "ALTER TABLE top MODIFY a BIGINT NOT NULL, RENAME INDEX by_n TO other",
    "ALTER TABLE top DROP b",
    "SET NAMES latin1; ALTER TABLE log COMMENT 'ascii'",
    "SET sql_mode = 'ANSI_QUOTES'; ALTER TABLE \"top\" ALTER \"a\" SET DEFAULT 8",
    "/*!50000 ALTER TABLE `mitte ü` ADD CHECK (n > 0) */",
    "ALTER TABLE log PARTITION BY HASH (id) PARTITIONS 2",
    "OPTIMIZE TABLE top, `лист`",
    "RENAME TABLE `mitte ü` TO mid",
    "ALTER TABLE mid RENAME TO `mitte ü`",
    "TRUNCATE log",
    "CREATE OR REPLACE TABLE log (id INT NOT NULL AUTO_INCREMENT PRIMARY KEY, n BIGINT)",
    "CREATE TABLE twig (id INT PRIMARY KEY, n CHAR(9) NOT NULL DEFAULT '*/5', FOREIGN KEY (id) REFERENCES `mitte ü` (id))",
    "DROP TABLE IF EXISTS `лист`, missing, twig",
];

/// Clients on all nodes whose transactions write to `top`, and leave its rows as they were.
struct Clients(Arc<AtomicBool>, Vec<JoinHandle<()>>);

impl Clients {
    async fn start(sandbox: &Sandbox, database: &str) -> Self {
        let (stop, mut tasks) = (Arc::new(AtomicBool::new(false)), Vec::new());
        // Neighbours in a unique index would abort each other, and a client that is aborted just after DDL can get
        // error 1064 until the run has reloaded the triggers (`trigger_cache.rs`).
        for (id, node) in (1..).step_by(50).zip(sandbox.nodes()) {
            caught_up(node).await;
            let (mut conn, stop) = (node.connect().await.unwrap(), stop.clone());
            let set = |n: u8| format!("UPDATE {database}.top SET n = {n} WHERE id = {id}");
            let transaction = ["ROLLBACK".to_owned(), "BEGIN".to_owned(), set(1), set(0), "COMMIT".to_owned()];
            tasks.push(tokio::spawn(async move {
                while !stop.load(Ordering::Relaxed) {
                    for sql in &transaction {
                        match conn.query_drop(sql).await {
                            Err(mysql_async::Error::Server(error)) if error.code == 1213 => break,
                            done => done.unwrap(),
                        }
                    }
                    tokio::time::sleep(Duration::from_millis(10)).await;
                }
            }));
        }
        Self(stop, tasks)
    }

    async fn stop(self) {
        self.0.store(true, Ordering::Relaxed);
        for task in self.1 {
            task.await.unwrap();
        }
    }
}

async fn with_tables(sandbox: &Sandbox, name: &str) {
    database(sandbox, name).await;
    sandbox.nodes()[0].execute_in(name, TABLES).await.unwrap();
}

fn apply(sandbox: &Sandbox, database: &str, sql: &str, more: &[&str]) -> Ran {
    let arguments = ["apply", "--yes", "--format", "ndjson", "--database", database, "-e", sql];
    schema_with(quick_config(sandbox).path(), &[&arguments, more].concat())
}

async fn count(node: &Node, from: &str) -> String {
    caught_up(node).await;
    node.value(&format!("SELECT COUNT(*) FROM {from}")).await.unwrap().unwrap()
}

async fn nodes_replicas_and_a_recovery_end_as_a_plain_server() -> Outcome {
    let sandbox = site(&[Shape::OneGtidDomain]).await;
    let nodes = sandbox.nodes();
    with_tables(&sandbox, "app").await;
    // The dump, and so the replica and the recovery, lack the connected table of the other database.
    let more = "CREATE TABLE app.accounts (client INT PRIMARY KEY, balance INT); CREATE DATABASE `außen`; CREATE TABLE \
                `außen`.t (id INT PRIMARY KEY); CREATE TRIGGER `außen`.g AFTER INSERT ON `außen`.t FOR EACH ROW DELETE \
                FROM app.top";
    nodes[0].execute(more).await?;
    let before = dump(&nodes[0]).await;
    let (plain, replica, mut recovery) =
        tokio::join!(Copy::of(&before, 101), Copy::of(&before, 102), Copy::of(&before, 103));
    replica.node().execute("SET GLOBAL replicate_do_db = 'app'").await?;
    replica.follow(&sandbox, &nodes[0]).await;
    let clients = Clients::start(&sandbox, "app").await;
    for sql in RESPELLED {
        let ran = apply(&sandbox, "app", sql, &["--method", "toi"]).expect_code(0);
        assert!(ran.stdout.contains("/*!99997"), "{}", ran.stdout);
        plain.node().execute_in("app", sql).await?;
        let expected = Snapshot::take(plain.node(), "app", &[]).await.unwrap();
        for node in nodes {
            let unlike = Snapshot::take(node, "app", &[]).await.unwrap().unlike(&expected);
            assert!(unlike.is_empty(), "{sql} on {}: {unlike:?}", node.name());
        }
    }
    clients.stop().await;
    apply(&sandbox, "app", "ALTER TABLE top MODIFY n BIGINT", &["--method", "shadow-table"]).expect_code(0);
    log_readers::assert_parsers_see_no_addition(&sandbox).await;
    replica.catch_up(&nodes[0]).await;
    replica.assert_equal(&nodes[0], "the replica").await;
    recovery.roll_forward(&nodes[0]).await;
    recovery.assert_equal(&nodes[0], "the recovery").await;
    Ok(())
}

async fn a_client_of_migrate_gets_the_written_statements_answers() -> Outcome {
    const SCRIPT: &str = "CREATE INDEX by_n ON top (n); CREATE INDEX by_n ON top (n); DROP INDEX missing ON top; \
        OPTIMIZE TABLE top; RENAME TABLE `лист` TO top; RENAME TABLE `лист` TO leaf; TRUNCATE log; DROP TABLE leaf; SHOW TABLES";
    let sandbox = shared().await;
    let node = &sandbox.nodes()[0];
    let script = tempfile::NamedTempFile::new()?;
    std::fs::write(&script, SCRIPT.replace("; ", ";\n"))?;
    let source = format!("source {}", script.path().display());
    let options = ["--no-defaults", "--default-character-set=utf8mb4", "--force", "--show-warnings", "-udoors"];
    let options = [&options[..], &["-h127.0.0.1", "door_client", "-e", &source]].concat();
    // The server lets only the second account name other tables in ALTER TABLE.
    for scope in ["door_client.*", "*.*"] {
        node.execute(&format!("CREATE USER doors@'%'; GRANT ALL ON {scope} TO doors@'%'")).await?;
        with_tables(&sandbox, "door_client").await;
        let plain = crate::deadline::command("mariadb").args(&options).arg(format!("-P{}", node.port())).output()?;
        with_tables(&sandbox, "door_client").await;
        let clients = Clients::start(&sandbox, "door_client").await;
        let mut migrate = program();
        migrate.arg("--config").arg(sandbox.schema_toml()).args(["migrate", "--forget", "--accept", "data-loss"]);
        let through = migrate.args(["--", "mariadb"]).args(&options).arg("-P{port}").output()?;
        clients.stop().await;
        node.execute("DROP USER doors@'%'").await?;
        let [plain, through] = [plain, through].map(Ran::from);
        let errors =
            |ran: &Ran| ran.stderr.lines().filter(|line| line.starts_with("ERROR")).collect::<Vec<_>>().join("\n");
        assert_eq!(errors(&plain).lines().count(), 3, "{}", plain.stderr);
        assert_eq!((&through.stdout, errors(&through)), (&plain.stdout, errors(&plain)), "{scope}: {}", through.stderr);
    }
    Ok(())
}

async fn without_a_safe_spelling_the_run_asks() -> Outcome {
    let sandbox = shared().await;
    let node = &sandbox.nodes()[0];
    with_tables(&sandbox, "door_asks").await;
    node.execute("ALTER TABLE door_asks.`лист` ADD SYSTEM VERSIONING").await?;
    let clients = Clients::start(&sandbox, "door_asks").await;
    let ran = apply(&sandbox, "door_asks", "ALTER TABLE log TRUNCATE PARTITION a", &[]).expect_code(3);
    let said = ran.stdout + &ran.stderr;
    assert!(said.contains("--accept cluster-hang"), "{said}");
    // That this has no safe form shows only when its spelling is rehearsed. The run then holds the clients.
    apply(&sandbox, "door_asks", "ALTER TABLE `лист` ADD INDEX (n)", &[]).expect_code(0);
    // The server sends the DDL of a procedure that a tool calls, so it cannot be spelled differently. Nor can the clients be
    // held for a procedure that writes to their table, or for one that the endpoint only relays.
    let procedures = "CREATE PROCEDURE p() CREATE INDEX by_n ON log (n);
        CREATE PROCEDURE writes() BEGIN CALL p(); UPDATE top SET n = 0 WHERE id = 2; END";
    node.execute_in("door_asks", procedures).await?;
    for sql in ["CALL writes()", "BEGIN // CALL p()", "IF 1 THEN CREATE INDEX by_n ON log (n); END IF"] {
        let mut migrate = program();
        migrate.arg("--config").arg(sandbox.schema_toml()).env("MYSQL_HOME", node.client_home());
        migrate.args(["migrate", "--yes", "--forget", "--", "mariadb", "-h{host}", "-P{port}", "--delimiter=//"]);
        let called = Ran::from(migrate.args(["door_asks", "-e", sql]).output()?).expect_code(1);
        assert!(called.stderr.contains("--accept cluster-hang"), "{sql}: {}", called.stderr);
    }
    assert_eq!(count(node, "door_asks.log").await, "2");
    let rebuild = "ALTER TABLE door_asks.log REBUILD PARTITION a";
    let plan = ["plan", "--format", "json", "-e", rebuild];
    let plan: serde_json::Value = serde_json::from_str(&schema_with(&sandbox.schema_toml(), &plan).stdout)?;
    assert_eq!(plan["statements"][0]["method"], "RSU");
    assert_eq!(plan["statements"][0]["decided_by"][0], "roll-avoids-hang");
    // These clients bypass the balancer, so that roll would stop at its first node.
    let hasty = crate::checks::with_policies(&sandbox, [("drain_timeout", "1s".into())]);
    let asked = schema_with(hasty.path(), &["apply", "--yes", "-e", rebuild]).expect_code(3);
    assert!((asked.stdout + &asked.stderr).contains("--accept cluster-hang"));
    let truncate = ["apply", "--yes", "-e", "ALTER TABLE door_asks.log TRUNCATE PARTITION a"];
    let refused = schema_with(hasty.path(), &truncate).expect_code(3);
    assert!(
        refused.stderr.contains("--accept cluster-hang@") && !refused.stderr.contains("Next:"),
        "{}",
        refused.stderr
    );
    let accepted = ["--dry-run", "--accept", "cluster-hang"];
    apply(&sandbox, "door_asks", "ALTER TABLE log TRUNCATE PARTITION a", &accepted).expect_code(0);
    clients.stop().await;
    apply(&sandbox, "door_asks", "ALTER TABLE log TRUNCATE PARTITION a", &[]).expect_code(0);
    assert_eq!(count(node, "door_asks.log").await, "0");
    assert_all_home(&sandbox).await;
    Ok(())
}

async fn a_lock_on_a_connected_table_is_waited_for() -> Outcome {
    let sandbox = shared().await;
    with_tables(&sandbox, "door_lock").await;
    let mut backup = sandbox.nodes()[0].connect().await?;
    backup.query_drop("LOCK TABLES door_lock.log READ").await?;
    let config = quick_config(&sandbox);
    let mut run =
        Running::start(config.path(), &["apply", "--yes", "-e", "RENAME TABLE door_lock.`лист` TO door_lock.leaf"]);
    assert!(run.until("waiting", 1));
    // Had the RENAME been sent, no write of the cluster would end.
    sandbox.nodes()[0].execute("UPDATE door_lock.`лист` SET n = 0").await?;
    backup.disconnect().await?;
    assert!(run.until("run_finished", 1));
    assert_equal(&sandbox, "door_lock.leaf").await;
    Ok(())
}

async fn without_an_eviction_a_node_is_drained_for_a_trigger() -> Outcome {
    let sandbox = shared().await;
    with_tables(&sandbox, "door_busy").await;
    let triggers = "information_schema.triggers WHERE trigger_schema = 'door_busy'";
    // It reads no row, so InnoDB knows no transaction for which a run would wait beforehand.
    let mut holder = sandbox.nodes()[1].connect().await?;
    caught_up(&sandbox.nodes()[1]).await;
    holder.query_drop("USE door_busy; START TRANSACTION READ ONLY; SELECT 1 FROM top LIMIT 0").await?;
    holder.query_drop("SET GLOBAL max_write_lock_count = 1").await?;
    let config = quick_config(&sandbox);
    let create = "CREATE TRIGGER door_busy.second BEFORE INSERT ON door_busy.top FOR EACH ROW SET NEW.n = 1";
    let mut run = Running::start(config.path(), &["apply", "--yes", "-e", create]);
    assert!(run.until("drain_started", 1));
    holder.query_drop("SET GLOBAL max_write_lock_count = DEFAULT").await?;
    holder.disconnect().await?;
    assert!(run.until("run_finished", 1));
    for node in sandbox.nodes() {
        assert_eq!(count(node, triggers).await, "2");
    }
    assert_all_home(&sandbox).await;
    Ok(())
}
