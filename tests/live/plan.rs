//! `schema plan` on a live cluster: each refusal is provoked, and nothing is changed by any of them.

use std::path::{Path, PathBuf};

use galera_schema::sandbox::workload::{fill, prepare};
use galera_schema::sandbox::{Error, Node, Sandbox};
use mysql_async::prelude::Queryable;
use serde_json::Value;

use crate::class::classes;
use crate::support::{Ran, Test, caught_up, database, program, schema, schema_with, shared, until, until_status};

/// The tests of this area.
pub fn tests() -> Vec<Test> {
    vec![
        test!(Long, every_class_has_a_way_as_it_is_written),
        test!(Full, methods_follow_the_facts),
        test!(Long, a_table_that_was_just_loaded),
        test!(Long, a_quick_fulltext_key_makes_no_rebuild_cheap),
        test!(Full, a_cheaper_split_ends_in_the_same_table),
        test!(Quick, what_a_dropped_fulltext_key_left_is_seen),
        test!(Quick, what_cannot_be_read_is_told_with_its_place),
        test!(Long, rows_in_the_way_are_shown),
        test!(Full, values_that_cannot_cross_are_asked_for),
        test!(Full, tables_that_do_not_fit),
        test!(Full, a_node_with_other_settings),
        test!(Quick, holders_of_locks),
        test!(Full, a_node_that_is_down),
        test!(Quick, nodes_that_define_a_table_differently),
        test!(Full, a_change_on_its_way_is_no_difference),
        test!(Long, what_moves_no_row_may_stall_too_long),
        test!(Full, settings_that_stay_on_one_node),
        test!(Quick, a_saved_plan_goes_stale),
        test!(Full, a_saved_plan_looks_again_at_sizes_rows_and_policy),
        test!(Quick, a_roll_without_a_balancer),
        test!(Full, no_row_is_locked),
        test!(Full, warnings_follow_the_lint_rules),
        test!(Full, a_zero_date_that_the_mode_forbids_is_copied_away),
        test!(Long, nothing_real_is_touched),
        test!(Quick, conditions_are_still_followed),
        test!(Long, no_text_runs_before_it_is_asked_for),
    ]
}

/// The plan of one statement, as a program reads it.
fn planned(sandbox: &Sandbox, sql: &str, more: &[&str]) -> (Ran, Value) {
    let mut arguments = vec!["plan", "--format", "json", "-e", sql];
    arguments.extend(more);
    let ran = schema(sandbox, &arguments);
    let plan = serde_json::from_str(&ran.stdout).unwrap_or(Value::Null);
    (ran, plan)
}

/// The codes under `field` of the first statement.
pub fn codes(plan: &Value, field: &str) -> Vec<String> {
    let list = plan["statements"][0][field].as_array().cloned().unwrap_or_default();
    list.iter().filter_map(|reason| Some(reason["code"].as_str()?.to_owned())).collect()
}

/// Objects with names that meet those of databases, functions that write, and a sequence.
async fn targets(sandbox: &Sandbox) -> Result<(), Error> {
    for name in ["plan_twin", "plan_beside"] {
        database(sandbox, name).await;
    }
    for sql in [
        "CREATE TABLE plan_twin.plan_beside (id INT PRIMARY KEY, n INT, b VARCHAR(99))",
        "INSERT INTO plan_twin.plan_beside VALUES (1, 1, ''), (2, 2, '')",
        "CREATE TABLE plan_beside.c (id INT PRIMARY KEY, p INT, FOREIGN KEY (p) REFERENCES plan_twin.plan_beside (id))",
        "CREATE TABLE plan_beside.parts (id INT PRIMARY KEY) PARTITION BY HASH (id) PARTITIONS 2",
        "INSERT INTO plan_beside.parts VALUES (1), (2)",
        "CREATE TABLE plan_twin.log (id INT PRIMARY KEY AUTO_INCREMENT)",
        "CREATE TABLE plan_twin.victim (id INT PRIMARY KEY)",
        "CREATE VIEW plan_twin.v AS SELECT * FROM plan_twin.plan_beside",
        "CREATE SEQUENCE plan_twin.s NOCACHE",
        "CREATE TRIGGER plan_twin.x BEFORE UPDATE ON plan_twin.plan_beside FOR EACH ROW SET new.n = 1",
        "CREATE PROCEDURE plan_twin.p() SELECT 1",
        "CREATE FUNCTION plan_twin.writes() RETURNS INT DETERMINISTIC BEGIN INSERT INTO plan_twin.log VALUES (NULL); RETURN 1; END",
        "CREATE VIEW plan_twin.w AS SELECT plan_twin.writes() AS w",
        "CREATE FUNCTION plan_twin.`left`(a INT) RETURNS INT DETERMINISTIC BEGIN INSERT INTO plan_twin.log VALUES (NULL); RETURN 1; END",
        "CREATE PROCEDURE plan_twin.asks() BEGIN IF (SELECT COUNT(*) FROM plan_twin.victim) > 5 THEN ALTER TABLE log ADD x INT; END IF; END",
        "CREATE TABLE plan_twin.mm (id INT PRIMARY KEY) ENGINE=MyISAM",
        "CREATE EVENT plan_twin.e ON SCHEDULE EVERY 1 DAY DISABLE DO SELECT 1",
    ] {
        sandbox.nodes()[0].execute(sql).await?;
    }
    sandbox.nodes()[2].value("SET STATEMENT wsrep_sync_wait = 1 FOR SELECT 1").await?;
    Ok(())
}

/// A migration as people write it must not be refused because of that.
async fn conditions_are_still_followed() -> Result<(), Error> {
    let sandbox = shared().await;
    targets(&sandbox).await?;
    for (sql, adds) in [
        (
            "DELIMITER $$\nCREATE PROCEDURE plan_twin.once() BEGIN DECLARE n INT DEFAULT 0; SELECT COUNT(*) INTO n FROM information_schema.columns \
             WHERE table_schema = 'plan_twin' AND table_name = 'log' AND column_name = 'x'; IF n = 0 THEN ALTER TABLE plan_twin.log ADD x INT; \
             END IF; END$$\nDELIMITER ;\nCALL plan_twin.once();\nDROP PROCEDURE plan_twin.once;",
            true,
        ),
        (
            "USE plan_twin; SET @s = (SELECT IF(COUNT(*) > 0, 'DO 0', 'ALTER TABLE log ADD x INT') FROM information_schema.columns WHERE \
             table_schema = DATABASE() AND table_name = 'log' AND column_name = 'id'); PREPARE s FROM @s; EXECUTE s;",
            false,
        ),
        (
            "/*!40101 SET @OLD_SQL_MODE=@@SQL_MODE, SQL_MODE='NO_AUTO_VALUE_ON_ZERO' */; SET @n = (SELECT COUNT(*) FROM plan_twin.v); \
             ALTER TABLE plan_twin.log ADD engine VARCHAR(9), ADD x INT; /*!40101 SET SQL_MODE=@OLD_SQL_MODE */;",
            true,
        ),
    ] {
        let ran = schema(&sandbox, &["plan", "-e", sql]).expect_code(0);
        assert_eq!(ran.stdout.contains("add_column"), adds, "{sql}\n{}", ran.stdout);
    }
    Ok(())
}

/// What a plan must leave alone.
async fn real(sandbox: &Sandbox) -> Result<Vec<Option<String>>, Error> {
    let mut all = definitions(sandbox).await;
    for node in sandbox.nodes() {
        all.push(node.value("SELECT next_not_cached_value FROM plan_twin.s").await?);
        all.push(node.value("SELECT CONCAT(COUNT(*), @@GLOBAL.max_connect_errors) FROM plan_twin.log").await?);
    }
    Ok(all)
}

/// What is played on copies names its database or not, and some names are those of databases and of tables.
async fn nothing_real_is_touched() -> Result<(), Error> {
    let sandbox = shared().await;
    targets(&sandbox).await?;
    let before = real(&sandbox).await?;
    for sql in [
        "DROP TRIGGER plan_twin.x",
        "DROP TRIGGER IF EXISTS plan_twin.x",
        "CREATE OR REPLACE TRIGGER plan_twin.x BEFORE DELETE ON plan_twin.plan_beside FOR EACH ROW SET @a = 1",
        "DROP VIEW plan_twin.v",
        "ALTER VIEW plan_twin.v AS SELECT 1 AS a",
        "CREATE OR REPLACE VIEW plan_beside.v AS SELECT plan_beside.id FROM plan_twin.plan_beside",
        "DROP SEQUENCE plan_twin.s",
        "ALTER SEQUENCE plan_twin.s NOCACHE RESTART 5",
        "DROP PROCEDURE plan_twin.p",
        "DROP EVENT plan_twin.e",
        "ALTER EVENT plan_twin.e ENABLE",
        "DROP TABLE plan_beside.c",
        "ALTER TABLE plan_beside.c ADD COLUMN n INT",
        "ALTER TABLE plan_beside.c ADD COLUMN n INT NOT NULL DEFAULT (NEXTVAL(plan_twin.s))",
        "ALTER TABLE plan_twin.plan_beside ADD CHECK (plan_beside.n > 0)",
        "ALTER TABLE plan_beside.parts TRUNCATE PARTITION p0",
        "TRUNCATE TABLE plan_beside.c",
        "DROP DATABASE plan_beside",
        "EXECUTE IMMEDIATE 'DROP TRIGGER plan_twin.x'",
        "EXECUTE IMMEDIATE 'DROP VIEW plan_twin.v'",
    ] {
        for home in ["", "USE plan_beside; ", "USE mysql; "] {
            let ran = schema(&sandbox, &["plan", "-e", &format!("{home}{sql}")]);
            assert_eq!(real(&sandbox).await?, before, "{home}{sql}");
            assert!(!ran.stdout.contains("server refuses"), "{home}{sql}: {}", ran.stdout);
        }
    }
    Ok(())
}

/// Texts in which the server may find other statements than we do, and values that write when they are evaluated.
async fn no_text_runs_before_it_is_asked_for() -> Result<(), Error> {
    let sandbox = shared().await;
    targets(&sandbox).await?;
    let before = real(&sandbox).await?;
    for sql in [
        r"SET sql_mode='NO_BACKSLASH_ESCAPES'; UPDATE plan_twin.plan_beside SET b = '\' , b = '; DROP TABLE plan_twin.victim; -- ' WHERE id = 1;",
        r"SET sql_mode=1048576; SET @a = '\'; DROP TABLE plan_twin.victim; -- '; ALTER TABLE plan_twin.log ADD x INT;",
        "SET NAMES gbk; SET @a = '\u{4e2d}\\'; DROP TABLE plan_twin.victim; -- '; ALTER TABLE plan_twin.log ADD x INT;",
        "SET @a = 1 --\u{7f} '\n; DROP TABLE plan_twin.victim; -- ';\nALTER TABLE plan_twin.log ADD x INT;",
        r#"SET sql_mode='ANSI_QUOTES'; SET @"a\" = 1; DROP TABLE plan_twin.victim; -- " = 1; ALTER TABLE plan_twin.log ADD x INT;"#,
        "SET sql_mode=4; DROP TABLE \"plan_twin\".\"victim\";",
        "SET sql_mode='ANSI_' 'QUOTES'; DROP TABLE \"plan_twin\".\"victim\";",
        "SET @m='ANSI_QUOTES'; SET sql_mode=@m; ALTER TABLE \"plan_twin\".\"victim\" ADD x INT;",
        "EXECUTE IMMEDIATE 'CREATE TABLE plan_twin.n (a INT); DROP DATABASE plan_beside';",
        "DELIMITER $$\nPREPARE s FROM 'select 1'; COMMIT; DROP TABLE plan_twin.victim $$",
        r"BEGIN NOT ATOMIC SET sql_mode='NO_BACKSLASH_ESCAPES'; CREATE TABLE plan_twin.n (a INT COMMENT '\'); DROP DATABASE plan_beside; -- '); END;",
        "EXECUTE IMMEDIATE 'SET STATEMENT wsrep_on=ON FOR CREATE TABLE plan_twin.n (a INT)';",
        "SET @a = NEXTVAL(plan_twin.s); ALTER TABLE plan_twin.log ADD x INT;",
        "SELECT NEXT VALUE FOR plan_twin.s INTO @a; ALTER TABLE plan_twin.log ADD x INT;",
        "SET @a = plan_twin.writes(); ALTER TABLE plan_twin.log ADD x INT;",
        "SET group_concat_max_len = 1000 + plan_twin.writes(); ALTER TABLE plan_twin.log ADD x INT;",
        "ALTER TABLE plan_twin.log ADD CHECK (plan_twin.writes() = 1);",
        "UPDATE plan_twin.plan_beside SET n = 1 WHERE id = plan_twin.writes();",
        "INSERT INTO plan_twin.plan_beside (id) SELECT w + 5 FROM plan_twin.w;",
        "BEGIN NOT ATOMIC IF plan_twin.writes() > 0 THEN ALTER TABLE plan_twin.log ADD x INT; END IF; END;",
        "BEGIN NOT ATOMIC SELECT id INTO OUTFILE 'plan_file' FROM plan_twin.victim; END;",
        "SELECT w FROM plan_twin.w INTO @a; ALTER TABLE plan_twin.log ADD x INT;",
        "SET @a = (SELECT w FROM plan_twin.w); ALTER TABLE plan_twin.log ADD x INT;",
        "ALTER TABLE plan_twin.plan_beside ADD x BIGINT AS (plan_twin.writes()) VIRTUAL, ADD UNIQUE (x);",
        "USE plan_twin; SET @a = `left`(1); ALTER TABLE log ADD x INT;",
        "CALL plan_twin.asks(); CREATE TABLE plan_twin.n AS SELECT writes() AS w;",
        "CALL plan_twin.asks(); CREATE TABLE plan_twin.n (id INT PRIMARY KEY) ENGINE=MERGE UNION=(mm) INSERT_METHOD=LAST; TRUNCATE TABLE plan_twin.n;",
        "SET character_set_client = 28; ALTER TABLE plan_twin.log ADD x INT;",
        "ALTER TABLE plan_twin.log ADD x INT /*!99997 , DROP COLUMN id */ , ADD y INT;",
        "SELECT 1 /*!99997 + plan_twin.writes() */ + 1 INTO @a; ALTER TABLE plan_twin.log ADD x INT;",
    ] {
        for options in [&["plan"][..], &["--read-only", "plan"]] {
            let ran = schema(&sandbox, &[options, &["-e", sql]].concat());
            assert_eq!(real(&sandbox).await?, before, "{options:?} {sql}\n{}{}", ran.stdout, ran.stderr);
        }
    }
    for node in sandbox.nodes() {
        assert!(!node.data_dir().join("plan_file").exists());
    }
    Ok(())
}

/// They would stop a roll after its first node, and in TOI they are converted like any other.
async fn values_that_cannot_cross_are_asked_for() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "plan_cross").await;
    let node = &sandbox.nodes()[0];
    node.execute("CREATE TABLE plan_cross.t (id INT PRIMARY KEY, v VARCHAR(20)) CHARSET=latin1").await?;
    node.execute("INSERT INTO plan_cross.t VALUES (1, 'plain'), (2, '\u{e9}')").await?;
    let sql = "ALTER TABLE plan_cross.t CONVERT TO CHARACTER SET utf8mb4";
    let roll = ["--method", "rsu", "--accept", "conversion-window,values-fit-old-type,ascii-only"];
    let (ran, plan) = planned(&sandbox, sql, &roll);
    ran.expect_code(1);
    assert!(codes(&plan, "reasons").contains(&"rows-misfit".to_owned()), "{plan}");
    let before = definitions(&sandbox).await;
    schema(&sandbox, &[&["apply", "--yes", "-e", sql][..], &roll].concat()).expect_code(3);
    assert_eq!(definitions(&sandbox).await, before);
    let (ran, plan) = planned(&sandbox, sql, &[]);
    ran.expect_code(0);
    assert_eq!(plan["statements"][0]["method"], "TOI", "{plan}");
    node.execute("UPDATE plan_cross.t SET v = 'e' WHERE id = 2").await?;
    schema(&sandbox, &[&["apply", "--yes", "-e", sql][..], &roll].concat()).expect_code(0);
    Ok(())
}

/// Expects that a statement is refused, that `code` is among the reasons, and that `apply` says 3 and changes nothing.
async fn refused(sandbox: &Sandbox, sql: &str, code: &str) {
    let (ran, plan) = planned(sandbox, sql, &[]);
    let ran = ran.expect_code(1);
    let reasons = codes(&plan, "reasons");
    assert!(reasons.iter().any(|reason| reason == code), "{sql}: {reasons:?}\n{}", ran.stdout);
    let before = definitions(sandbox).await;
    schema(sandbox, &["apply", "--yes", "-e", sql]).expect_code(3);
    assert_eq!(definitions(sandbox).await, before, "{sql} changed something");
}

async fn definitions(sandbox: &Sandbox) -> Vec<Option<String>> {
    let parts = [
        ("columns", "table", "table_name, column_name, column_type, is_nullable"),
        ("tables", "table", "table_name, table_type, create_options"),
        ("partitions", "table", "table_name, partition_name, table_rows"),
        ("views", "table", "table_name, view_definition"),
        ("triggers", "trigger", "trigger_name, action_statement"),
        ("routines", "routine", "routine_name, routine_definition"),
        ("events", "event", "event_name, event_definition, status"),
    ];
    let part = |(view, kind, columns): (&str, &str, &str)| {
        format!(
            "(SELECT MD5(GROUP_CONCAT(CONCAT_WS('|', {kind}_schema, {columns}) ORDER BY 1)) FROM information_schema.{view} \
             WHERE {kind}_schema LIKE 'plan%')"
        )
    };
    let sql = format!("SELECT CONCAT_WS(' ', {})", parts.map(part).join(", "));
    let mut all = Vec::new();
    for node in sandbox.nodes() {
        all.push(node.value(&sql).await.unwrap());
    }
    all
}

/// The classes of the benchmark, on a table that no stall may wait for: none is refused, and none asks for a promise.
async fn every_class_has_a_way_as_it_is_written() -> Result<(), Error> {
    let sandbox = shared().await;
    prepare(&sandbox, "plan_classes", 1).await?;
    fill(&sandbox, "plan_classes", 20_000, |_| ()).await?;
    let node = &sandbox.nodes()[0];
    let run = async |sql: &str| node.execute_in("plan_classes", sql).await.unwrap();
    run("RENAME TABLE orders TO filled").await;
    run("CREATE TABLE small (id INT PRIMARY KEY, a INT)").await;
    let folder = tempfile::tempdir().unwrap();
    let strict = with_max_stall(&sandbox, folder.path(), "100ms");
    let mut classes = classes(&Path::new(env!("CARGO_MANIFEST_DIR")).join("fixtures/bench"));
    assert!(classes.len() > 60);
    classes.sort_by(|one, other| one.setup.cmp(&other.setup));
    let mut set_up = None;
    for class in &classes {
        // A plan changes nothing, so classes with the same set-up share their table.
        if set_up.replace(&class.setup) != Some(&class.setup) {
            run("CREATE OR REPLACE TABLE orders LIKE filled").await;
            run("INSERT INTO orders SELECT * FROM filled").await;
            for sql in class.setup.iter().flat_map(|sql| sql.split(';')).filter(|sql| !sql.trim().is_empty()) {
                run(sql).await;
            }
            // Statistics follow a change of the table by some seconds.
            run("ANALYZE TABLE orders").await;
        }
        let ran = schema_with(&strict, &["plan", "--database", "plan_classes", "-e", &class.sql]);
        assert_eq!(ran.code, 0, "{}: {}{}", class.name, ran.stdout, ran.stderr);
    }
    Ok(())
}

async fn methods_follow_the_facts() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "plan_methods").await;
    let node = &sandbox.nodes()[0];
    node.execute("CREATE TABLE plan_methods.big (id INT PRIMARY KEY AUTO_INCREMENT, a INT, b VARCHAR(200))").await?;
    // 45 MB/s by default, three times that as the worst: more than a second from 15 MB on.
    node.execute("INSERT INTO plan_methods.big (a, b) SELECT seq, REPEAT('x', 180) FROM mysql.seq_1_to_120000").await?;
    node.execute("ANALYZE TABLE plan_methods.big").await?;
    for other in &sandbox.nodes()[1..] {
        caught_up(other).await;
    }
    for (sql, method, algorithm) in [
        ("ALTER TABLE plan_methods.big ADD COLUMN n INT", "TOI", "INSTANT"),
        ("ALTER TABLE plan_methods.big FORCE", "RSU", "INPLACE"),
        ("ALTER TABLE plan_methods.big MODIFY a BIGINT", "SHADOW-TABLE", "COPY"),
    ] {
        let (_, plan) = planned(&sandbox, sql, &[]);
        let statement = &plan["statements"][0];
        assert_eq!(
            (statement["method"].as_str(), statement["algorithm"].as_str()),
            (Some(method), Some(algorithm)),
            "{sql}"
        );
    }
    let sql = "ALTER TABLE plan_methods.big FORCE";
    let (ran, plan) = planned(&sandbox, sql, &["--method", "toi"]);
    ran.expect_code(1);
    assert!(codes(&plan, "conditions").contains(&"write-stall".to_owned()), "{plan}");
    let (ran, plan) = planned(&sandbox, sql, &["--method", "toi", "--accept", "write-stall"]);
    ran.expect_code(0);
    assert_eq!(plan["statements"][0]["method"], "TOI");
    let sql = "ALTER TABLE plan_methods.big MODIFY a BIGINT";
    let (ran, plan) = planned(&sandbox, sql, &["--method", "rsu"]);
    assert!(ran.expect_code(3).stderr.contains("--accept conversion-window"));
    assert!(codes(&plan, "reasons").contains(&"roll-guarded".to_owned()), "{plan}");
    assert_eq!(plan["statements"][0]["guards"]["triggers"].as_array().unwrap().len(), 2);
    for (method, planned_as) in [("auto", "SHADOW-TABLE"), ("rsu", "RSU")] {
        let (ran, plan) =
            planned(&sandbox, sql, &["--method", method, "--accept", "conversion-window,values-fit-old-type"]);
        ran.expect_code(0);
        assert_eq!(plan["statements"][0]["method"], planned_as, "an answer does not choose the method");
    }
    let (ran, plan) = planned(&sandbox, "UPDATE plan_methods.big SET a = 1", &[]);
    ran.expect_code(0);
    assert_eq!(plan["statements"][0]["method"], "ROWS");
    refused(&sandbox, "CALL plan_methods.unheard_of()", "not-followed").await;
    refused(&sandbox, "SET GLOBAL wsrep_OSU_method = 'RSU'", "setting-refused").await;
    Ok(())
}

/// After a load InnoDB's statistics count all rows, and for some seconds hardly any page of them.
async fn a_table_that_was_just_loaded() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "plan_loaded").await;
    let node = &sandbox.nodes()[0];
    node.execute("CREATE TABLE plan_loaded.t (id INT PRIMARY KEY, a INT, b VARCHAR(200))").await?;
    let fill = "SELECT seq, seq, REPEAT('x', 100) FROM mysql.seq_1_to_300000";
    node.execute(&format!("INSERT INTO plan_loaded.t {fill}")).await?;
    for other in &sandbox.nodes()[1..] {
        caught_up(other).await;
    }
    let changes = ["ALTER TABLE plan_loaded.t ADD INDEX (a)", "ALTER TABLE plan_loaded.t FORCE"];
    let seconds = |sql| planned(&sandbox, sql, &[]).1["statements"][0]["estimate"]["node_seconds"].as_f64().unwrap();
    let at_once = changes.map(seconds);
    for node in sandbox.nodes() {
        node.execute("ANALYZE LOCAL TABLE plan_loaded.t").await?;
    }
    let counted = changes.map(seconds);
    for ((sql, at_once), counted) in changes.iter().zip(at_once).zip(counted) {
        assert!((0.5..=2.0).contains(&(at_once / counted)), "{sql}: {at_once} s, and {counted} s with new statistics");
    }
    Ok(())
}

/// A FULLTEXT key on few words takes a small part of its estimate. That must not send the next rebuild into TOI.
async fn a_quick_fulltext_key_makes_no_rebuild_cheap() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "plan_learned").await;
    // With fewer rows the statement is too short for a plan to learn from it.
    let fill = "CREATE TABLE t (id INT PRIMARY KEY, b VARCHAR(200)); \
                INSERT INTO t SELECT seq, REPEAT('x', 180) FROM mysql.seq_1_to_500000; ANALYZE TABLE t";
    sandbox.nodes()[0].execute_in("plan_learned", fill).await?;
    // A journal without the runs of other tests.
    let config = tempfile::NamedTempFile::new().unwrap();
    let text = std::fs::read_to_string(sandbox.schema_toml()).unwrap();
    std::fs::write(&config, format!("{text}\n[journal]\ndatabase = \"plan_learned\"\n")).unwrap();
    let run = |arguments: &[&str]| {
        Ran::from(program().arg("--config").arg(config.path()).args(arguments).output().unwrap()).expect_code(0).stdout
    };
    let factors = || {
        let plan = run(&["plan", "--format", "json", "-e", "ALTER TABLE plan_learned.t FORCE"]);
        serde_json::from_str::<serde_json::Value>(&plan).unwrap()["rates"]["factors"].clone()
    };
    let before = factors();
    assert!(before.is_array());
    run(&["apply", "--yes", "-e", "ALTER TABLE plan_learned.t ADD FULLTEXT (b)"]);
    assert_eq!(factors(), before);
    Ok(())
}

async fn a_cheaper_split_ends_in_the_same_table() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "plan_split").await;
    let node = &sandbox.nodes()[0];
    // Two clauses with which the server rebuilds or copies the table, although neither asks for that by itself.
    let cases = [
        "ADD COLUMN n INT DEFAULT 7, ADD INDEX n (n), ADD COLUMN m INT AFTER id",
        "ADD UNIQUE (a), ADD KEY am (a, m), ADD COLUMN m INT, ALTER b SET DEFAULT 'x'",
    ];
    for (at, clauses) in cases.iter().enumerate() {
        let [parts, whole] = ["parts", "whole"].map(|name| format!("plan_split.{name}{at}"));
        for table in [&parts, &whole] {
            node.execute(&format!("CREATE TABLE {table} (id INT PRIMARY KEY, a INT, b VARCHAR(200))")).await?;
            let fill = "SELECT seq, seq, REPEAT('x', 180) FROM mysql.seq_1_to_30000";
            node.execute(&format!("INSERT INTO {table} (id, a, b) {fill}")).await?;
            node.execute(&format!("ANALYZE LOCAL TABLE {table}")).await?;
        }
        let (_, plan) = planned(&sandbox, &format!("ALTER TABLE {parts} {clauses}"), &[]);
        // Where the whole would stall too long, the plan has the parts in its place.
        let planned = plan["statements"].as_array().unwrap();
        let split = if planned.len() > 1 { planned } else { planned[0]["split"]["statements"].as_array().unwrap() };
        let mut identity = innodb_id(node, &parts).await;
        let before = identity.clone();
        for part in split {
            node.execute(part["sql"].as_str().unwrap()).await?;
            identity = innodb_id(node, &parts).await;
        }
        assert!(split.len() > 1 && identity == before, "{clauses}: the parts rebuilt the table");
        let before = innodb_id(node, &whole).await;
        node.execute(&format!("ALTER TABLE {whole} {clauses}")).await?;
        assert_ne!(innodb_id(node, &whole).await, before, "{clauses}: the whole did not rebuild the table");
        let show = async |table: &str| {
            let row: Option<(String, String)> =
                node.connect().await.unwrap().query_first(format!("SHOW CREATE TABLE {table}")).await.unwrap();
            row.unwrap().1.replace(&format!("whole{at}"), &format!("parts{at}"))
        };
        assert_eq!(show(&parts).await, show(&whole).await, "{clauses}");
    }
    Ok(())
}

/// The number that InnoDB gives a table; a rebuilt table has another one.
async fn innodb_id(node: &Node, table: &str) -> Option<String> {
    let name = table.replace('.', "/");
    let sql = format!("SELECT table_id FROM information_schema.innodb_sys_tables WHERE name = '{name}'");
    node.value(&sql).await.unwrap()
}

/// No definition shows the hidden column of a FULLTEXT key that is gone, but InnoDB's dictionary does.
async fn what_a_dropped_fulltext_key_left_is_seen() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "plan_fulltext").await;
    let node = &sandbox.nodes()[0];
    let table = "plan_fulltext.t";
    node.execute(&format!("CREATE TABLE {table} (id INT PRIMARY KEY, a TEXT, n INT NOT NULL) ROW_FORMAT=REDUNDANT"))
        .await?;
    let clauses = ["ADD COLUMN c INT", "MODIFY n INT NULL", "ADD FULLTEXT f (a)"];
    let algorithms = || {
        clauses.map(|clause| {
            let (ran, plan) = planned(&sandbox, &format!("ALTER TABLE {table} {clause}"), &[]);
            let statement = &plan["statements"][0];
            let doubt = codes(&plan, "reasons").contains(&"missing-fact".to_owned());
            assert!(!doubt, "{clause}: {}", ran.stdout);
            statement["algorithm"].as_str().unwrap_or_default().to_owned()
        })
    };
    assert_eq!(algorithms(), ["INSTANT", "INSTANT", "INPLACE"]);
    node.execute(&format!("ALTER TABLE {table} ADD FULLTEXT f (a)")).await?;
    node.execute(&format!("ALTER TABLE {table} DROP KEY f")).await?;
    let left = "SELECT COUNT(*) FROM information_schema.innodb_sys_tables t \
                JOIN information_schema.innodb_sys_columns c USING (table_id) \
                WHERE t.name = 'plan_fulltext/t' AND c.name = 'FTS_DOC_ID' AND NOT EXISTS \
                (SELECT 1 FROM information_schema.statistics WHERE table_schema = 'plan_fulltext' AND index_name = 'f')";
    for node in sandbox.nodes() {
        caught_up(node).await;
        assert_eq!(node.value(left).await?.as_deref(), Some("1"), "the key has left its column");
    }
    assert_eq!(algorithms(), ["INPLACE", "INPLACE", "NOCOPY"]);
    let before = innodb_id(node, table).await;
    node.execute(&format!("ALTER TABLE {table} ADD COLUMN c INT")).await?;
    assert_ne!(innodb_id(node, table).await, before, "the server did not rebuild the table");
    Ok(())
}

async fn what_cannot_be_read_is_told_with_its_place() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "plan_syntax").await;
    sandbox.nodes()[0].execute("CREATE TABLE plan_syntax.t (id INT PRIMARY KEY)").await?;
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("m.sql");
    for (text, code, place) in [
        ("USE plan_syntax;\nALTER TABLE t\n  ADD COLUMN c INT,\n  ADD COLUMN d INT NOT EMPTY;\n", 3, "m.sql:4:24"),
        ("ALTER TABLE plan_syntax.t\n  ADD COLUMN c INT,\n  DROP COLUMN b c;\n", 3, "m.sql:3:17"),
        ("ALTER TABLE plan_syntax.t ADD COLUM d INT", 3, "m.sql:1"),
        ("\nALTER TABEL plan_syntax.t ADD COLUMN d INT", 2, "m.sql:2:1"),
        ("ALTER TABLE plan_syntax.t ADD COLUMN c VARCHAR('x)", 2, "m.sql:1:"),
        ("\\i other.sql\n", 2, "m.sql:1:1"),
    ] {
        std::fs::write(&file, text).unwrap();
        let ran = schema(&sandbox, &["apply", "--yes", file.to_str().unwrap()]).expect_code(code);
        assert!(ran.stderr.contains(place), "{place} is not in:\n{}", ran.stderr);
    }
    std::fs::write(&file, "-- nothing\n").unwrap();
    schema(&sandbox, &["apply", file.to_str().unwrap()]).expect_code(0);
    let ran = schema(&sandbox, &["apply", "/no/such/file.sql"]).expect_code(2);
    assert!(ran.stderr.contains("/no/such/file.sql"), "{}", ran.stderr);
    Ok(())
}

async fn rows_in_the_way_are_shown() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "plan_rows").await;
    let node = &sandbox.nodes()[0];
    node.execute("CREATE TABLE plan_rows.p (id INT PRIMARY KEY)").await?;
    node.execute(
        "CREATE TABLE plan_rows.t (id INT PRIMARY KEY, a INT, b VARCHAR(20) CHARACTER SET utf8mb4, e ENUM('x','y','z'), \
         n INT, big BIGINT, t TEXT, w VARCHAR(9) COLLATE utf8mb4_bin UNIQUE)",
    )
    .await?;
    node.execute(
        "INSERT INTO plan_rows.t VALUES (1, 7, 'twelve chars', 'x', NULL, 5000000000, REPEAT('x', 256), 'word'), \
         (2, 7, '\u{1f418}', 'z', 1, 1, '', 'WORD')",
    )
    .await?;
    for (clause, code) in [
        ("ADD UNIQUE u (a)", "rows-duplicates"),
        ("MODIFY a INT UNIQUE", "rows-duplicates"),
        ("MODIFY n INT NOT NULL", "rows-nulls"),
        ("ADD FOREIGN KEY (a) REFERENCES plan_rows.p (id)", "rows-orphans"),
        ("ADD CONSTRAINT c CHECK (a > 100)", "rows-violations"),
        ("MODIFY b VARCHAR(5) CHARACTER SET utf8mb4", "rows-too-long"),
        ("MODIFY t TINYTEXT", "rows-too-long"),
        ("CHANGE a b2 INT CHECK (n > 1)", "rows-violations"),
        ("MODIFY big INT", "rows-out-of-range"),
        ("MODIFY b VARCHAR(20) CHARACTER SET latin1", "rows-invalid-characters"),
        ("MODIFY e ENUM('x','y')", "rows-members-in-use"),
        ("MODIFY w VARCHAR(9) COLLATE utf8mb4_general_ci", "rows-duplicates"),
    ] {
        refused(&sandbox, &format!("ALTER TABLE plan_rows.t {clause}"), code).await;
    }
    // Names that only statements before it, or the statement itself, give to what is there.
    for (sql, code) in [
        ("ALTER TABLE plan_rows.t RENAME COLUMN a TO c, ADD UNIQUE (c)", "rows-duplicates"),
        ("ALTER TABLE plan_rows.t CHANGE a c INT, ADD UNIQUE (c)", "rows-duplicates"),
        ("ALTER TABLE plan_rows.t RENAME COLUMN a TO id, RENAME COLUMN id TO a, ADD UNIQUE (id)", "rows-duplicates"),
        ("RENAME TABLE plan_rows.t TO plan_rows.u; ALTER TABLE plan_rows.u ADD UNIQUE (a)", "rows-duplicates"),
        (
            "ALTER TABLE plan_rows.t RENAME COLUMN id TO k; ALTER TABLE plan_rows.t ADD CHECK (a > 100)",
            "rows-violations",
        ),
        ("ALTER TABLE plan_rows.t ADD c INT NOT NULL UNIQUE", "rows-duplicates"),
        ("ALTER TABLE plan_rows.t ADD c INT NOT NULL DEFAULT 3 CHECK (c > 5)", "rows-violations"),
        (
            "ALTER TABLE plan_rows.t ADD q INT NOT NULL DEFAULT 0, ADD FOREIGN KEY (q) REFERENCES plan_rows.p (id)",
            "rows-orphans",
        ),
        ("ALTER TABLE plan_rows.t MODIFY b INT, ADD UNIQUE (b)", "rows-out-of-range"),
        ("ALTER TABLE plan_rows.t MODIFY a DOUBLE(8,1), ADD UNIQUE (a)", "rows-unchecked"),
        ("SET sql_mode = 'ANSI_QUOTES'; ALTER TABLE plan_rows.t ADD CHECK (\"n\" > 5)", "rows-violations"),
    ] {
        let (ran, plan) = planned(&sandbox, sql, &[]);
        ran.expect_code(1);
        let found = plan.to_string();
        assert!(found.contains(&format!("\"code\":\"{code}\"")), "{sql}: {found}");
    }
    let (_, plan) = planned(
        &sandbox,
        "ALTER TABLE plan_rows.t MODIFY a DOUBLE(8,1), ADD UNIQUE (a)",
        &["--accept", "rows-unchecked"],
    );
    assert!(!codes(&plan, "reasons").contains(&"rows-unchecked".to_owned()), "{plan}");
    // New columns without a value, and new tables, have nothing to ask.
    for sql in [
        "ALTER TABLE plan_rows.t ADD c INT UNIQUE, ADD q INT, ADD FOREIGN KEY (q) REFERENCES plan_rows.p (id)",
        "CREATE TABLE plan_rows.v LIKE plan_rows.t; ALTER TABLE plan_rows.v ADD UNIQUE (a), MODIFY n INT NOT NULL",
    ] {
        planned(&sandbox, sql, &[]).0.expect_code(0);
    }
    // The same questions on rows that fit.
    node.execute("DELETE FROM plan_rows.t WHERE id = 1").await?;
    let (ran, _) = planned(&sandbox, "ALTER TABLE plan_rows.t ADD UNIQUE u (a)", &[]);
    ran.expect_code(0);
    Ok(())
}

async fn tables_that_do_not_fit() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "plan_fit").await;
    sandbox.nodes()[0].execute("CREATE TABLE plan_fit.t (id INT PRIMARY KEY, a INT)").await?;
    for sql in [
        "ALTER TABLE plan_fit.nosuch ADD COLUMN a INT",
        "ALTER TABLE plan_fit.t ADD COLUMN a INT",
        "ALTER TABLE plan_fit.t DROP COLUMN zz",
        "CREATE TABLE plan_fit.t (id INT PRIMARY KEY)",
        "DROP INDEX i ON plan_fit.t",
    ] {
        refused(&sandbox, sql, "does-not-fit").await;
    }
    // What the first statement makes, the second one may change.
    let (ran, plan) = planned(
        &sandbox,
        "CREATE TABLE plan_fit.u (id INT PRIMARY KEY); ALTER TABLE plan_fit.u ADD COLUMN c INT FIRST",
        &[],
    );
    ran.expect_code(0);
    assert_eq!(plan["statements"][1]["estimate"]["bytes"], 0);
    Ok(())
}

const CHEAP: &str = "ALTER TABLE plan_checks.t ADD COLUMN n INT";

/// Expects that the cheapest change is refused by one check, with this exit code, and passes again afterwards.
async fn checked(sandbox: &Sandbox, check: &str, code: i32, provoke: &str, mend: &str) {
    let node = &sandbox.nodes()[1];
    node.execute(provoke).await.unwrap();
    let ran = schema(sandbox, &["apply", "--yes", "-e", CHEAP]);
    let told = schema(sandbox, &["plan", "--format", "json", "-e", CHEAP]);
    node.execute(mend).await.unwrap();
    ran.expect_code(code);
    let plan: Value = serde_json::from_str(&told.stdout).unwrap();
    let failed = plan["checks"].as_array().unwrap().iter().any(|finding| {
        finding["check"] == check
            && finding["verdict"] == "failed"
            && !finding["advice"].as_str().unwrap_or("").is_empty()
    });
    assert!(failed, "{check} is not among the failed checks: {}", plan["checks"]);
}

async fn a_node_with_other_settings() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "plan_checks").await;
    sandbox.nodes()[0].execute("CREATE TABLE plan_checks.t (id INT PRIMARY KEY)").await?;
    for (check, variable, wrong, right) in [
        ("osu-method", "wsrep_OSU_method", "'RSU'", "'TOI'"),
        ("settings", "innodb_instant_alter_column_allowed", "'never'", "'add_drop_reorder'"),
    ] {
        let set = |value: &str| format!("SET GLOBAL {variable} = {value}");
        checked(&sandbox, check, 3, &set(wrong), &set(right)).await;
    }
    checked(&sandbox, "desync", 3, "SET GLOBAL wsrep_desync = ON", "SET GLOBAL wsrep_desync = OFF").await;
    until("the node is Synced again", async || {
        sandbox.nodes()[1].status("wsrep_local_state").await.unwrap().as_deref() == Some("4")
    })
    .await;
    schema(&sandbox, &["plan", "-e", CHEAP]).expect_code(0);
    Ok(())
}

async fn holders_of_locks() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "plan_checks").await;
    sandbox.nodes()[0].execute("CREATE TABLE plan_checks.t (id INT PRIMARY KEY)").await?;
    caught_up(&sandbox.nodes()[2]).await;
    for lock in ["FLUSH TABLES WITH READ LOCK", "LOCK TABLES plan_checks.t WRITE"] {
        let mut holder = sandbox.nodes()[2].connect().await?;
        holder.query_drop(lock).await.unwrap();
        let ran = schema(&sandbox, &["apply", "--yes", "-e", CHEAP]);
        holder.query_drop("UNLOCK TABLES").await.unwrap();
        let ran = ran.expect_code(3);
        assert!(ran.stderr.contains("n3"), "{lock}: {}", ran.stderr);
    }
    Ok(())
}

async fn a_node_that_is_down() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "plan_checks").await;
    sandbox.nodes()[0].execute("CREATE TABLE plan_checks.t (id INT PRIMARY KEY)").await?;
    sandbox.nodes()[2].stop().await?;
    for member in &sandbox.nodes()[..2] {
        until_status(member, "wsrep_cluster_size", "2").await;
    }
    let copy =
        schema(&sandbox, &["apply", "--yes", "--method", "shadow-table", "-e", "ALTER TABLE plan_checks.t FORCE"]);
    let ran = schema(&sandbox, &["apply", "--yes", "-e", CHEAP]);
    sandbox.nodes()[2].start().await?;
    let copy = copy.expect_code(4);
    assert!(copy.stderr.contains("--gone-node n3"), "{}", copy.stderr);
    let ran = ran.expect_code(0);
    assert!(ran.stderr.contains("Out of the cluster: n3"), "{}", ran.stderr);
    Ok(())
}

async fn nodes_that_define_a_table_differently() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "plan_checks").await;
    sandbox.nodes()[0].execute("CREATE TABLE plan_checks.t (id INT PRIMARY KEY)").await?;
    caught_up(&sandbox.nodes()[2]).await;
    let mut alone = sandbox.nodes()[2].connect().await?;
    alone.query_drop("SET SESSION wsrep_on = OFF").await.unwrap();
    alone.query_drop("ALTER TABLE plan_checks.t ADD COLUMN only_here INT").await.unwrap();
    let ran = schema(&sandbox, &["apply", "--yes", "-e", CHEAP]);
    alone.query_drop("ALTER TABLE plan_checks.t DROP COLUMN only_here").await.unwrap();
    let ran = ran.expect_code(3);
    assert!(ran.stderr.contains("plan_checks.t"), "{}", ran.stderr);
    Ok(())
}

/// The sandbox's configuration with another `[policy] max_stall`.
fn with_max_stall(sandbox: &Sandbox, folder: &Path, max_stall: &str) -> PathBuf {
    let text = std::fs::read_to_string(sandbox.schema_toml()).unwrap();
    let mut table: toml::Table = text.parse().unwrap();
    table["policy"].as_table_mut().unwrap().insert("max_stall".to_owned(), max_stall.into());
    let config = folder.join(format!("{max_stall}.toml"));
    std::fs::write(&config, table.to_string()).unwrap();
    config
}

async fn what_moves_no_row_may_stall_too_long() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "plan_stall").await;
    let node = &sandbox.nodes()[0];
    let columns = "(id INT PRIMARY KEY, a INT, b VARCHAR(200))";
    let parts: Vec<String> = (1..100).map(|part| format!("PARTITION p{part} VALUES LESS THAN ({part}0000)")).collect();
    for sql in [
        format!("CREATE TABLE plan_stall.big {columns}"),
        "INSERT INTO plan_stall.big SELECT seq, seq, REPEAT('x', 180) FROM mysql.seq_1_to_120000".to_owned(),
        "ANALYZE TABLE plan_stall.big".to_owned(),
        format!("CREATE TABLE plan_stall.small {columns}"),
        format!("CREATE TABLE plan_stall.parted {columns} PARTITION BY RANGE (id) ({})", parts.join(", ")),
        format!("CREATE TABLE plan_stall.whole {columns} PARTITION BY HASH (id) PARTITIONS 1"),
    ] {
        node.execute(&sql).await?;
    }
    let folder = tempfile::tempdir().unwrap();
    let strict = with_max_stall(&sandbox, folder.path(), "10ms");
    for (sql, code, alternative) in [
        ("DROP DATABASE plan_stall", "stall-over-policy", "toi-in-a-window"),
        ("ALTER TABLE plan_stall.parted ADD COLUMN n INT", "stall-over-policy", ""),
        ("ALTER TABLE plan_stall.whole EXCHANGE PARTITION p0 WITH TABLE plan_stall.big", "stall-over-policy", ""),
        ("ANALYZE TABLE plan_stall.big PERSISTENT FOR ALL", "stall-over-policy", ""),
    ] {
        let ran = schema_with(&strict, &["plan", "--format", "json", "-e", sql]);
        let plan: Value = serde_json::from_str(&ran.stdout).unwrap();
        assert_ne!(plan["statements"][0]["method"], "TOI", "{sql}");
        assert!(codes(&plan, "reasons").iter().any(|reason| reason == code), "{sql}: {}", ran.stdout);
        let alternatives = codes(&plan, "alternatives");
        assert!(
            alternative.is_empty() || alternatives.iter().any(|other| other == alternative),
            "{sql}: {alternatives:?}"
        );
    }
    for sql in ["DROP TABLE plan_stall.big", "TRUNCATE TABLE plan_stall.big"] {
        let ran = schema_with(&strict, &["plan", "-v", "-e", sql]).expect_code(0);
        assert!(ran.stdout.contains("[dropped-node-by-node]"), "{}", ran.stdout);
    }
    schema_with(&strict, &["apply", "--yes", "-e", "DROP DATABASE plan_stall"]).expect_code(3);
    assert_eq!(node.value("SELECT COUNT(*) FROM plan_stall.big").await?.as_deref(), Some("120000"));
    // Within the policy they run, with both tables compared after them.
    for sql in [
        "ALTER TABLE plan_stall.parted EXCHANGE PARTITION p1 WITH TABLE plan_stall.small",
        "CREATE TABLE plan_stall.more LIKE plan_stall.small; \
         ALTER TABLE plan_stall.parted CONVERT TABLE plan_stall.more TO PARTITION pm VALUES LESS THAN MAXVALUE",
        "ALTER TABLE plan_stall.parted CONVERT PARTITION pm TO TABLE plan_stall.more",
    ] {
        schema(&sandbox, &["apply", "--yes", "-e", sql]).expect_code(0);
    }
    // What is as short as a statement gets runs under every policy, and what is not there weighs nothing.
    for sql in [
        "ALTER TABLE plan_stall.big ADD COLUMN n INT",
        "DROP TABLE plan_stall.small",
        "DROP TABLE IF EXISTS plan_stall.nosuch",
        "DROP DATABASE IF EXISTS plan_stall_nosuch",
        "CREATE VIEW plan_stall.v AS SELECT 1; DROP VIEW plan_stall.v",
        "ANALYZE TABLE plan_stall.big",
    ] {
        let ran = schema_with(&strict, &["plan", "--format", "json", "-e", sql]).expect_code(0);
        let plan: Value = serde_json::from_str(&ran.stdout).unwrap();
        assert_eq!(plan["statements"][0]["method"], "TOI", "{sql}");
    }
    Ok(())
}

async fn settings_that_stay_on_one_node() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "plan_local").await;
    let node = &sandbox.nodes()[0];
    let compressed = "(id INT PRIMARY KEY) ROW_FORMAT=COMPRESSED KEY_BLOCK_SIZE=64";
    // The reason for it all: the nodes differ, and the client got OK.
    let mut session = node.connect().await?;
    session.query_drop("SET innodb_strict_mode = OFF").await.unwrap();
    session.query_drop(format!("CREATE TABLE plan_local.lost {compressed}")).await.unwrap();
    session.query_drop("CREATE TABLE plan_local.t (id INT PRIMARY KEY)").await.unwrap();
    let other = &sandbox.nodes()[1];
    let tables = async |name: &str| {
        let count = format!(
            "SELECT COUNT(*) FROM information_schema.tables WHERE table_schema = 'plan_local' AND table_name = '{name}'"
        );
        other.value(&count).await.unwrap()
    };
    until("the tables are there", async || tables("t").await.as_deref() == Some("1")).await;
    assert_eq!(tables("lost").await.as_deref(), Some("0"), "the setting reached the other node");
    session.query_drop("DROP TABLE plan_local.lost").await.unwrap();
    // So it is sent with the statement,
    let sql = format!("SET innodb_strict_mode = OFF; CREATE TABLE plan_local.d {compressed}");
    schema(&sandbox, &["apply", "--yes", "-e", &sql]).expect_code(0);
    assert_eq!(tables("d").await.as_deref(), Some("1"));
    // or refused where that does not help, whatever is accepted.
    let sql = "SET SESSION default_storage_engine = Aria; CREATE TABLE plan_local.c (id INT PRIMARY KEY)";
    for more in [&[][..], &["--method", "toi", "--accept", "write-stall"]] {
        let (ran, plan) = planned(&sandbox, sql, more);
        ran.expect_code(1);
        assert!(plan["statements"][1]["reasons"].to_string().contains("setting-not-replicated"), "{sql}: {plan}");
    }
    schema(&sandbox, &["apply", "--yes", "-e", sql]).expect_code(3);
    // What is written into the statement is sent with it.
    let sql = format!("SET STATEMENT innodb_strict_mode = OFF FOR CREATE TABLE plan_local.c {compressed}");
    schema(&sandbox, &["apply", "--yes", "-e", &sql]).expect_code(0);
    assert_eq!(tables("c").await.as_deref(), Some("1"));
    let (ran, plan) = planned(&sandbox, "SET innodb_strict_mode = OFF; ALTER TABLE plan_local.t FORCE", &[]);
    ran.expect_code(0);
    let sent = plan["statements"][1]["execute"].as_str().unwrap();
    assert!(sent.starts_with("SET STATEMENT innodb_strict_mode = OFF FOR "), "{sent}");
    Ok(())
}

async fn a_saved_plan_looks_again_at_sizes_rows_and_policy() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "plan_again").await;
    let node = &sandbox.nodes()[0];
    node.execute("CREATE TABLE plan_again.t (id INT PRIMARY KEY AUTO_INCREMENT, a INT, b VARCHAR(200))").await?;
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("plan.json");
    let path = file.to_str().unwrap();
    let save = |sql: &str| {
        schema(&sandbox, &["plan", "--out", path, "-e", sql]).expect_code(0);
        std::fs::read_to_string(&file).unwrap()
    };
    let apply = |config: &Path| schema_with(config, &["apply", "--yes", "--dry-run", "--plan", path]);
    let own = sandbox.schema_toml();
    // Nothing that a run goes by can be edited.
    let saved = save("SET foreign_key_checks = 0; ALTER TABLE plan_again.t ADD UNIQUE u (a)");
    for (there, edited) in [
        ("foreign_key_checks = 0\"", "foreign_key_checks = 1\""),
        ("\"min_serving\": 2", "\"min_serving\": 1"),
        ("\"accepted\": []", "\"accepted\": [\"no-balancer\"]"),
    ] {
        assert!(saved.contains(there), "{there} is not in {saved}");
        std::fs::write(&file, saved.replace(there, edited)).unwrap();
        let ran = apply(&own).expect_code(3);
        assert!(ran.stderr.contains("edited"), "{}", ran.stderr);
    }
    std::fs::write(&file, &saved).unwrap();
    // A few rows more change nothing, and a code that is accepted only now is no edit.
    node.execute("INSERT INTO plan_again.t (a) VALUES (1), (2)").await?;
    apply(&own).expect_code(0);
    schema(&sandbox, &["apply", "--dry-run", "--plan", path, "--accept", "no-balancer"]).expect_code(0);
    // Another policy.
    let ran = apply(&with_max_stall(&sandbox, folder.path(), "2s")).expect_code(3);
    assert!(ran.stderr.contains("policy max_stall was 1s and is 2s now"), "{}", ran.stderr);
    // Rows that stand in the way since.
    node.execute("INSERT INTO plan_again.t (a) VALUES (2)").await?;
    for other in &sandbox.nodes()[1..] {
        caught_up(other).await;
    }
    let ran = apply(&own).expect_code(3);
    assert!(ran.stderr.contains("method of statement 2 was TOI and is REFUSE now"), "{}", ran.stderr);
    assert!(ran.stderr.contains("rows with duplicate values of `a`"), "{}", ran.stderr);
    // A table that has outgrown the method.
    save("ALTER TABLE plan_again.t FORCE");
    apply(&own).expect_code(0);
    node.execute("INSERT INTO plan_again.t (a, b) SELECT seq, REPEAT('x', 180) FROM mysql.seq_1_to_120000").await?;
    node.execute("ANALYZE TABLE plan_again.t").await?;
    let ran = apply(&own).expect_code(3);
    assert!(ran.stderr.contains("method of statement 1 was TOI and is RSU now"), "{}", ran.stderr);
    Ok(())
}

async fn a_saved_plan_goes_stale() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "plan_stale").await;
    let node = &sandbox.nodes()[0];
    node.execute("CREATE TABLE plan_stale.t (id INT PRIMARY KEY)").await?;
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("plan.json");
    let path = file.to_str().unwrap();
    let sql = "ALTER TABLE plan_stale.t ADD COLUMN n INT";
    schema(&sandbox, &["plan", "--out", path, "-e", sql]).expect_code(0);
    let saved = std::fs::read_to_string(&file).unwrap();
    // Somebody else changes the table.
    node.execute("ALTER TABLE plan_stale.t ADD COLUMN other INT").await?;
    let ran = schema(&sandbox, &["apply", "--yes", "--plan", path]).expect_code(3);
    assert!(ran.stderr.contains("plan_stale.t"), "{}", ran.stderr);
    node.execute("ALTER TABLE plan_stale.t DROP COLUMN other").await?;
    // Somebody edits the plan.
    let edited = saved.replace("ADD COLUMN n INT", "DROP COLUMN id");
    assert_ne!(edited, saved);
    std::fs::write(&file, edited).unwrap();
    schema(&sandbox, &["apply", "--yes", "--plan", path]).expect_code(3);
    std::fs::write(&file, saved).unwrap();
    schema(&sandbox, &["apply", "--yes", "--plan", path]).expect_code(0);
    Ok(())
}

async fn a_roll_without_a_balancer() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "plan_alone").await;
    sandbox.nodes()[0].execute("CREATE TABLE plan_alone.t (id INT PRIMARY KEY)").await?;
    let folder = tempfile::tempdir().unwrap();
    let config = folder.path().join("schema.toml");
    let text = std::fs::read_to_string(sandbox.schema_toml()).unwrap();
    // Everything but the balancers.
    let mut table: toml::Table = text.parse().unwrap();
    table.remove("balancer").unwrap();
    std::fs::write(&config, table.to_string()).unwrap();
    let sql = "ALTER TABLE plan_alone.t FORCE";
    let ran = schema_with(&config, &["apply", "--yes", "--method", "rsu", "-e", sql]).expect_code(3);
    assert!(ran.stderr.contains("no-balancer"), "{}", ran.stderr);
    Ok(())
}

/// Another client's ALTER is done on the node that it asked, and held up on another for longer than one would wait blindly.
async fn a_change_on_its_way_is_no_difference() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "plan_way").await;
    let node = &sandbox.nodes()[0];
    node.execute("CREATE TABLE plan_way.t (id INT PRIMARY KEY)").await?;
    caught_up(&sandbox.nodes()[1]).await;
    let mut holder = sandbox.nodes()[1].connect().await?;
    holder.query_drop("LOCK TABLES plan_way.t READ").await.unwrap();
    node.execute("ALTER TABLE plan_way.t ADD a INT").await?;
    let behind = sandbox.nodes()[1].clone();
    let release = tokio::spawn(async move {
        let waits = "SELECT 1 FROM information_schema.processlist WHERE user = SUBSTRING_INDEX(USER(), '@', 1) AND \
                     command = 'Query' AND time_ms > 2000";
        until("the plan has waited for the node for 2 s", async || behind.value(waits).await.unwrap().is_some()).await;
        holder.query_drop("UNLOCK TABLES").await
    });
    let (_, plan) = planned(&sandbox, "ALTER TABLE plan_way.t ADD b INT", &[]);
    release.await.unwrap().unwrap();
    let same = plan["checks"].as_array().into_iter().flatten().find(|check| check["check"] == "same-definition");
    assert_eq!(same.unwrap()["verdict"], "passed", "{plan}");
    Ok(())
}

/// A client holds a row on each node, so a plan that wanted a lock on it would wait.
async fn no_row_is_locked() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "plan_locks").await;
    let made = "CREATE TABLE t (id INT PRIMARY KEY); INSERT INTO t VALUES (1); CREATE VIEW v AS SELECT id FROM t;
        CREATE PROCEDURE p(given INT) BEGIN
            DECLARE a, b INT DEFAULT (SELECT id FROM t);
            SET a := a + given, b = (SELECT id + a FROM v);
            IF b = 3 AND EXISTS (SELECT 1 FROM t) THEN ALTER TABLE t ADD called INT; END IF;
        END";
    sandbox.nodes()[0].execute_in("plan_locks", made).await?;
    let mut holders = Vec::new();
    for node in sandbox.nodes() {
        caught_up(node).await;
        let mut holder = node.connect().await?;
        holder.query_drop("BEGIN; SELECT * FROM plan_locks.t FOR UPDATE").await.unwrap();
        holders.push((node, holder, node.status("Innodb_row_lock_waits").await?));
    }
    let sql =
        "SET tx_isolation = 'SERIALIZABLE', @a = 1; /*!40101 SET @a = 5, @b = (SELECT id + @a FROM plan_locks.t) */;
        DO @c := (SELECT id FROM t); SELECT id INTO @d FROM t; CALL p((SELECT id FROM t));
        EXECUTE IMMEDIATE CONCAT('ALTER TABLE t ADD c', @a, @b, @c, @d, ' INT');
        CREATE TABLE u (PRIMARY KEY (id)) SELECT id FROM plan_locks.t";
    let (ran, _) = planned(&sandbox, sql, &["--database", "plan_locks"]);
    for (node, holder, waits) in holders {
        holder.disconnect().await.unwrap();
        assert_eq!(node.status("Innodb_row_lock_waits").await?, waits);
    }
    assert!(ran.stdout.contains("ADD called") && ran.stdout.contains("ADD c5211"), "{}{}", ran.stdout, ran.stderr);
    Ok(())
}

async fn warnings_follow_the_lint_rules() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "plan_lint").await;
    let config = sandbox.schema_toml().with_file_name("lint-rules.toml");
    let text = std::fs::read_to_string(sandbox.schema_toml()).unwrap();
    for (rules, warns) in [("missing-primary-key = 'off'", false), ("all = 'off'\nmissing-primary-key = 'error'", true)]
    {
        std::fs::write(&config, format!("{text}\n[lint.rules]\n{rules}")).unwrap();
        for offline in [&[][..], &["--server-version", "10.11"]] {
            let ran = schema_with(&config, &[&["plan", "-e", "CREATE TABLE plan_lint.t (a INT)"], offline].concat());
            assert_eq!(ran.expect_code(0).stdout.contains("lint:missing-primary-key"), warns, "{rules} {offline:?}");
        }
    }
    Ok(())
}

async fn a_zero_date_that_the_mode_forbids_is_copied_away() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "plan_zero").await;
    let made = "CREATE TABLE t (id INT PRIMARY KEY, at DATE NOT NULL DEFAULT '0000-00-00');
        CREATE TABLE child LIKE t; ALTER TABLE child ADD FOREIGN KEY (id) REFERENCES t (id);
        INSERT INTO t VALUES (1, 20200101)";
    sandbox.nodes()[0].execute_in("plan_zero", made).await?;
    let mode = sandbox.nodes()[0].value("SELECT @@GLOBAL.sql_mode").await?.unwrap();
    for node in sandbox.nodes() {
        node.execute(&format!("SET GLOBAL sql_mode = '{mode},NO_ZERO_DATE'")).await?;
    }
    let sql = "ALTER TABLE plan_zero.t MODIFY at DATETIME NULL";
    let ran = schema(&sandbox, &["apply", "--yes", "--method", "shadow-table", "-e", sql]);
    for node in sandbox.nodes() {
        node.execute(&format!("SET GLOBAL sql_mode = '{mode}'")).await?;
    }
    ran.expect_code(0);
    assert_eq!(sandbox.nodes()[2].value("SELECT at FROM plan_zero.t").await?.unwrap(), "2020-01-01 00:00:00");
    Ok(())
}
