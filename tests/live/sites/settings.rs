//! Settings of the servers that change what a run may do, and what runs leave.

use galera_schema::sandbox::{Sandbox, Shape};

use super::methods::{CHANGES, Terms, ends_well, load, more_writes, tables};
use super::{Outcome, WIDER, add_options, config, killed_after_the_first_node, says, schema, site};
use crate::referee::servers::mariadb;
use crate::referee::snapshot::Snapshot;
use crate::support::{Test, all_caught_up, caught_up, database, shared};

pub fn tests() -> Vec<Test> {
    vec![
        test!(Quick, the_plan_knows_what_wsrep_mode_refuses),
        test!(Long, each_method_under_the_limits_of_a_site),
        test!(Long, each_method_where_a_primary_key_is_required),
        test!(Full, truncate_where_a_primary_key_is_required),
        test!(Quick, leftovers_are_named_and_purged),
        test!(Long, an_account_without_read_only_admin_needs_only_the_writer),
        test!(Long, a_node_that_restarts_in_a_conversion_window_rejoins_as_advised),
    ]
}

async fn set_everywhere(sandbox: &Sandbox, settings: &str) {
    for node in sandbox.nodes() {
        node.execute(&format!("SET GLOBAL {settings}")).await.unwrap();
    }
}

/// The server is the referee.
async fn the_plan_knows_what_wsrep_mode_refuses() -> Outcome {
    let sandbox = site(&[]).await;
    let (first, config) = (&sandbox.nodes()[0], config(&sandbox, ""));
    first
        .execute("CREATE DATABASE app; USE app; CREATE TABLE t (a INT PRIMARY KEY); CREATE TABLE keyless (a INT)")
        .await?;
    first.execute_in("app", "CREATE TABLE old (a INT PRIMARY KEY) ENGINE=MyISAM").await?;
    set_everywhere(&sandbox, "wsrep_mode = 'STRICT_REPLICATION,REQUIRED_PRIMARY_KEY'").await;
    for (sql, mode) in [
        ("CREATE TABLE n (a INT)", Some("REQUIRED_PRIMARY_KEY")),
        ("CREATE TABLE n (a INT NOT NULL UNIQUE)", Some("REQUIRED_PRIMARY_KEY")),
        ("CREATE TABLE n LIKE t", Some("REQUIRED_PRIMARY_KEY")),
        ("CREATE TABLE n (a INT PRIMARY KEY) ENGINE=MyISAM", Some("STRICT_REPLICATION")),
        ("ALTER TABLE t ENGINE=Aria", Some("STRICT_REPLICATION")),
        ("ALTER TABLE old ADD b INT", Some("STRICT_REPLICATION")),
        ("DROP TABLE old", Some("STRICT_REPLICATION")),
        ("CREATE TABLE n (a INT, PRIMARY KEY (a))", None),
        ("ALTER TABLE keyless ADD b INT", None),
        ("ALTER TABLE old ENGINE=InnoDB", None),
    ] {
        let planned =
            schema(&config, &["plan", "--database", "app", "-e", sql]).await.expect_code(i32::from(mode.is_some()));
        mode.inspect(|mode| says(&planned, mode));
        assert_eq!(mariadb(first, sql).await?.stderr.contains("ERROR 4165"), mode.is_some(), "{sql}");
    }
    set_everywhere(&sandbox, "wsrep_mode = 'BINLOG_ROW_FORMAT_ONLY,STRICT_REPLICATION,REPLICATE_MYISAM'").await;
    for (sql, is_rejected) in [
        ("RENAME TABLE t TO u", true),
        ("CREATE VIEW v AS SELECT 1", true),
        ("CREATE DATABASE other", true),
        ("CREATE PROCEDURE p() DO 1", true),
        ("CREATE USER u", true),
        ("OPTIMIZE TABLE t", true),
        ("TRUNCATE TABLE t", false),
        ("CREATE TABLE m (a INT PRIMARY KEY) ENGINE=MyISAM", false),
    ] {
        schema(&config, &["plan", "--database", "app", "-e", sql]).await.expect_code(is_rejected.into());
        assert_eq!(mariadb(first, sql).await?.stderr.contains("ERROR 4165"), is_rejected, "{sql}");
    }
    for (method, words) in [("toi", "forbids CREATE DATABASE"), ("shadow-table", "needs RENAME TABLE")] {
        let change = ["apply", "--yes", "--method", method, "-e", "ALTER TABLE app.t MODIFY a BIGINT"];
        says(&schema(&config, &change).await.expect_code(3), words);
    }
    set_everywhere(&sandbox, "wsrep_mode = ''; SET GLOBAL wsrep_forced_binlog_format = STATEMENT").await;
    says(
        &schema(&config, &["apply", "-e", "INSERT INTO app.t VALUES (1)"]).await.expect_code(3),
        "forced_binlog_format",
    );
    set_everywhere(&sandbox, "wsrep_forced_binlog_format = NONE").await;
    set_everywhere(&sandbox, "wsrep_mode = 'DISALLOW_LOCAL_GTID'").await;
    let roll = ["apply", "--yes", "--method", "rsu", "-e", "CREATE INDEX b ON app.keyless (b)"];
    says(&schema(&config, &roll).await.expect_code(3), "--accept not-in-binlog");
    let unlogged = schema(&config, &[&roll[..], &["--accept", "not-in-binlog"]].concat()).await.expect_code(0);
    says(&unlogged, "The change is not in the binary log of n3");
    set_everywhere(&sandbox, "wsrep_mode = 'BF_ABORT_MARIABACKUP'").await;
    let add = ["apply", "--yes", "-e", "ALTER TABLE app.t ADD c INT"];
    says(&schema(&config, &add).await.expect_code(4), "BF_ABORT_MARIABACKUP");
    first.execute("INSTALL SONAME 'metadata_lock_info'").await?;
    for node in sandbox.nodes() {
        node.value("SET STATEMENT wsrep_sync_wait = 1 FOR SELECT 1").await?;
    }
    schema(&config, &add).await.expect_code(0);
    Ok(())
}

async fn each_method_where_a_primary_key_is_required() -> Outcome {
    let sandbox = site(&[]).await;
    tables(&sandbox).await?;
    set_everywhere(&sandbox, "wsrep_mode = 'STRICT_REPLICATION,REQUIRED_PRIMARY_KEY'").await;
    for change in &CHANGES {
        change.run(&sandbox, &Terms::default()).await;
    }
    ends_well(&sandbox).await
}

/// A trigger writes to these tables, so their TRUNCATE swaps an empty copy in. The plain statement is the referee.
async fn truncate_where_a_primary_key_is_required() -> Outcome {
    const TABLES: &str = r"CREATE TABLE t (id INT PRIMARY KEY);
        CREATE TABLE `a (` (id INT AUTO_INCREMENT PRIMARY KEY, f FLOAT DEFAULT 1.2345678, b BINARY(2) DEFAULT x'ff00',
            s VARCHAR(9) DEFAULT '😀''\\', at TIMESTAMP NULL, CHECK (f > 0), KEY (s)) CHARSET utf8mb4 COMMENT 'AUTO_INCREMENT=5';
        CREATE TABLE keyless (n INT, KEY (n));
        CREATE TABLE parts (n INT PRIMARY KEY) PARTITION BY HASH (n) PARTITIONS 2;
        CREATE TRIGGER logs AFTER INSERT ON t FOR EACH ROW BEGIN
            INSERT INTO `a (` (id) VALUES (NEW.id); INSERT INTO keyless VALUES (1); INSERT INTO parts VALUES (NEW.id); END;
        INSERT INTO t VALUES (500)";
    const TRUNCATE: &str = "TRUNCATE `a (`; TRUNCATE keyless; TRUNCATE parts";
    let sandbox = shared().await;
    let first = &sandbox.nodes()[0];
    for name in ["app", "plain"] {
        database(&sandbox, name).await;
        first.execute_in(name, TABLES).await?;
    }
    all_caught_up(&sandbox).await;
    set_everywhere(&sandbox, "wsrep_mode = 'REQUIRED_PRIMARY_KEY'").await;
    first.execute_in("plain", TRUNCATE).await?;
    let apply = ["apply", "--yes", "--format", "ndjson", "-D", "app", "-e", TRUNCATE];
    let ran = schema(&sandbox.schema_toml(), &apply).await.expect_code(0);
    let swaps = ran.stdout.lines().filter(|line| line.contains("\"toi_sent\"") && line.contains("RENAME TABLE"));
    assert_eq!(swaps.count(), 3, "{}", ran.stdout);
    set_everywhere(&sandbox, "wsrep_mode = ''").await;
    let counter =
        "SELECT auto_increment FROM information_schema.tables WHERE table_schema = 'app' AND table_name = 'a ('";
    assert_eq!(first.value(counter).await?.as_deref(), Some("1"));
    first.execute("INSERT INTO app.t VALUES (1); INSERT INTO plain.t VALUES (1)").await?;
    let expected = Snapshot::take(first, "plain", &[]).await?;
    for node in sandbox.nodes() {
        assert_eq!(Snapshot::take(node, "app", &[]).await?.unlike(&expected), [""; 0], "{}", node.name());
    }
    Ok(())
}

async fn each_method_under_the_limits_of_a_site() -> Outcome {
    let sandbox = site(&[]).await;
    tables(&sandbox).await?;
    let limits = "wsrep_max_ws_rows = 200, innodb_snapshot_isolation = ON";
    set_everywhere(&sandbox, limits).await;
    for change in &CHANGES[..2] {
        change.run(&sandbox, &Terms::default()).await;
    }
    // The test's own clients would not survive these.
    set_everywhere(&sandbox, "sql_safe_updates = 1, completion_type = 'RELEASE'").await;
    for change in &CHANGES[1..] {
        change.run(&sandbox, &Terms { without_load: true, ..Terms::default() }).await;
    }
    set_everywhere(&sandbox, "sql_safe_updates = 0, completion_type = DEFAULT").await;
    ends_well(&sandbox).await
}

async fn leftovers_are_named_and_purged() -> Outcome {
    let sandbox = site(&[]).await;
    tables(&sandbox).await?;
    let (nodes, config) = (sandbox.nodes(), config(&sandbox, ""));
    let guard = "SET wsrep_on = OFF, sql_log_bin = 0; CREATE TRIGGER app.galera_schema_guard_0a_1 BEFORE INSERT ON app.kinds \
                 FOR EACH ROW SIGNAL SQLSTATE '45000'";
    caught_up(&nodes[2]).await;
    nodes[2].execute(guard).await?;
    nodes[0].execute("ALTER TABLE app.kinds ADD galera_schema_new_1 INT INVISIBLE").await?;
    // No run has these digits, so it is somebody's own table.
    nodes[0].execute("CREATE TABLE app._kinds_abc123_old (a INT PRIMARY KEY)").await?;
    for command in ["status", "verify"] {
        let ran = schema(&config, &[command]).await.expect_code(0);
        says(
            &ran,
            "trigger app.galera_schema_guard_0a_1, column app.kinds.galera_schema_new_1. `schema purge --leftovers`",
        );
    }
    schema(&config, &["purge", "--leftovers", "--yes"]).await.expect_code(0);
    nodes[2].execute("INSERT INTO app.kinds VALUES (0, 'open'); INSERT INTO app._kinds_abc123_old VALUES (1)").await?;
    ends_well(&sandbox).await
}

async fn an_account_without_read_only_admin_needs_only_the_writer() -> Outcome {
    let sandbox = site(&[Shape::ReadOnlyStandbys]).await;
    tables(&sandbox).await?;
    let account = "CREATE USER dba@'%' IDENTIFIED BY 'dba'; GRANT ALL ON *.* TO dba@'%'; REVOKE READ_ONLY ADMIN ON *.* FROM dba@'%'";
    sandbox.nodes()[0].execute(account).await?;
    let (file, password) = (config(&sandbox, "max_stall = '1h'"), sandbox.dir().join("dba"));
    std::fs::write(&password, "dba")?;
    let mut text: toml::Table = std::fs::read_to_string(&file)?.parse()?;
    text["cluster"]["nodes"].as_array_mut().unwrap().reverse();
    text["cluster"]["user"] = "dba".into();
    text["cluster"]["password_file"] = password.to_str().unwrap().into();
    std::fs::write(&file, text.to_string())?;
    let sql = "ALTER TABLE app.kinds ADD n INT; UPDATE app.kinds SET n = 1; ALTER TABLE app.kinds MODIFY n INT NOT NULL; \
               CREATE TRIGGER app.one BEFORE INSERT ON app.kinds FOR EACH ROW SET NEW.n = 1";
    schema(&file, &["apply", "--yes", "-e", sql]).await.expect_code(0);
    let by_tool = [
        "migrate",
        "--",
        "mariadb",
        "-h{host}",
        "-P{port}",
        "-udba",
        "-pdba",
        "-e",
        "DELETE FROM app.kinds WHERE id = 1",
    ];
    schema(&file, &by_tool).await.expect_code(0);
    let roll =
        ["apply", "--yes", "--method", "rsu", "--accept", "read-only-lifted", "-e", "CREATE INDEX n ON app.kinds (n)"];
    says(&schema(&file, &roll).await.expect_code(4), "READ_ONLY ADMIN");
    ends_well(&sandbox).await
}

async fn a_node_that_restarts_in_a_conversion_window_rejoins_as_advised() -> Outcome {
    const SETTING: &str = "slave_type_conversions=ALL_NON_LOSSY,ALL_LOSSY";
    let sandbox = site(&[]).await;
    tables(&sandbox).await?;
    let planned = schema(&config(&sandbox, ""), &["plan", "--method", "rsu", "-e", WIDER]).await.expect_code(3);
    says(&planned, &format!("put {SETTING} into each node's option file"));
    killed_after_the_first_node(&sandbox, WIDER).await;
    let away = &sandbox.nodes()[2];
    away.stop().await?;
    sandbox.nodes()[0].execute("UPDATE app.orders SET customer = 7 WHERE id = 1").await?;
    let stopped = schema(&config(&sandbox, "drain_timeout = '1s'"), &["resume", "--yes"]).await.expect_code(6);
    says(&stopped, &format!("Start n3 with {SETTING} in its option file"));

    add_options(away, SETTING);
    away.start().await?;
    let workload = load(&sandbox).await;
    schema(&config(&sandbox, ""), &["resume", "--yes"]).await.expect_code(0);
    more_writes(&workload).await;
    workload.stop();
    ends_well(&sandbox).await
}
