//! Tables that are changed through a shadow table, with their triggers and foreign keys, while clients write on all nodes.

mod aborts;
mod benchmark;
mod by_hand;
mod faults;
mod interrupted;
mod keep_old;
mod keyless;
mod large;
mod late_indexes;
mod parent_keys;
mod readers;
mod shop;
mod surroundings;
pub mod tripwire;

use std::time::{Duration, Instant};

use galera_schema::sandbox::{Node, Sandbox};
use mysql_async::Error;
use mysql_async::prelude::Queryable;
use tokio::task::JoinSet;

use self::shop::{Shop, WIDEN};
use self::tripwire::{End, NewSteps, Step, Tripwire};
use crate::running::assert_equal;
use crate::support::{POLICY, Ran, Test, all_caught_up, caught_up, database, schema, schema_with, shared};

pub fn tests() -> Vec<Test> {
    let own = vec![
        test!(Quick, a_family_is_swapped_under_writes),
        test!(Long, a_killed_revert_brings_a_family_back),
        test!(Search, resumed_after_a_kill_at_every_step),
        test!(Search, aborted_after_a_kill_at_every_step),
        test!(Long, updates_of_connected_tables_do_not_hang_the_cluster),
        test!(Quick, nothing_is_cut_and_no_id_comes_twice),
        test!(Full, cascades_within_a_table_whose_key_changes),
        test!(Long, the_advised_migration_widens_a_family),
        test!(Full, truncated_rows_do_not_come_back),
        test!(Quick, a_row_written_after_the_plan_is_checked),
        test!(Quick, a_row_mirrored_just_before_its_chunk),
    ];
    [
        own,
        aborts::tests(),
        benchmark::tests(),
        by_hand::tests(),
        faults::tests(),
        interrupted::tests(),
        keep_old::tests(),
        keyless::tests(),
        large::tests(),
        late_indexes::tests(),
        parent_keys::tests(),
        readers::tests(),
        surroundings::tests(),
    ]
    .into_iter()
    .flatten()
    .collect()
}

pub fn apply<'a>(database: &'a str, sql: &'a str) -> [&'a str; 7] {
    ["apply", "--method", "shadow-table", "--database", database, "-e", sql]
}

pub fn keeping<'a>(time: &'a str, database: &'a str, sql: &'a str) -> Vec<&'a str> {
    [&apply(database, sql)[..], &["--keep-old", time]].concat()
}

/// Runs the program with more lines in `[policy]`.
pub fn schema_under(sandbox: &Sandbox, policy: &str, arguments: &[&str]) -> Ran {
    let toml = std::fs::read_to_string(sandbox.schema_toml()).unwrap();
    let config = tempfile::Builder::new().suffix(".toml").tempfile().unwrap();
    std::fs::write(&config, format!("{}{POLICY}{policy}\n", toml.split_once("[policy]").unwrap().0)).unwrap();
    schema_with(config.path(), arguments)
}

/// Makes a database with these tables, and waits until all nodes have them.
pub async fn loaded(sandbox: &Sandbox, name: &str, tables: &str) {
    database(sandbox, name).await;
    sandbox.nodes()[0].execute(&format!("USE `{name}`; {tables}")).await.unwrap();
    all_caught_up(sandbox).await;
}

pub fn is_chunk(step: &Step) -> bool {
    step.sql.starts_with("INSERT INTO")
}

/// The first step after the proof.
fn is_analyze(step: &Step) -> bool {
    step.sql.starts_with("ANALYZE")
}

pub fn is_swap(sql: &str) -> bool {
    sql.starts_with("RENAME TABLE") && sql.contains("galera_schema_old_")
}

/// The run is also killed with everything prepared for the swap and then aborted, and killed at the swap and then resumed.
async fn a_family_is_swapped_under_writes() -> Result<(), String> {
    let sandbox = shared().await;
    let (wire, shop) = (Tripwire::before(&sandbox).await, Shop::open(&sandbox, "st_family").await);
    let last_before_swap = |sql: &str| sql.starts_with("ALTER TABLE `st_family`.`item` DROP FOREIGN KEY");
    let end = wire.run(&apply("st_family", WIDEN), move |step| last_before_swap(&step.sql)).await;
    assert!(matches!(end, End::Killed(_)), "{end:?}");
    shop.serve_a_round().await;
    wire.finish(&["abort"]).await;
    let end = wire.run(&apply("st_family", WIDEN), |step| is_swap(&step.sql)).await;
    assert!(matches!(end, End::Killed(_)), "{end:?}");
    shop.serve_a_round().await;
    wire.finish(&["resume"]).await;
    shop.close(WIDEN).await;
    Ok(())
}

/// The revert is partial on paper, because FLOAT to DECIMAL may round. These values lose nothing.
async fn a_killed_revert_brings_a_family_back() -> Result<(), String> {
    let sandbox = shared().await;
    let (wire, shop) = (Tripwire::before(&sandbox).await, Shop::open(&sandbox, "st_revert").await);
    wire.finish(&apply("st_revert", WIDEN)).await;
    shop.serve_a_round().await;
    let end = wire
        .run(&["revert", "--method", "shadow-table", "--accept", "partial-revert"], |step| is_swap(&step.sql))
        .await;
    assert!(matches!(end, End::Killed(_)), "{end:?}");
    wire.finish(&["resume"]).await;
    shop.close("").await;
    Ok(())
}

async fn resumed_after_a_kill_at_every_step() -> Result<(), String> {
    let sandbox = shared().await;
    let (wire, shop) = (Tripwire::before(&sandbox).await, Shop::open(&sandbox, "st_resume").await);
    let steps = NewSteps::default();
    let mut end = wire.run(&apply("st_resume", WIDEN), steps.choice()).await;
    while let End::Killed(step) = &end {
        eprintln!("killed at node {}: {:.150}", step.node, step.sql);
        shop.serve_a_round().await;
        end = wire.run(&["resume"], steps.choice()).await;
    }
    assert!(matches!(end, End::Exit(0)) && steps.count() > 60, "{end:?} after {} kills", steps.count());
    shop.close(WIDEN).await;
    Ok(())
}

async fn aborted_after_a_kill_at_every_step() -> Result<(), String> {
    let sandbox = shared().await;
    let (wire, shop) = (Tripwire::before(&sandbox).await, Shop::open(&sandbox, "st_abort").await);
    let (steps, before) = (NewSteps::default(), assert_equal(&sandbox, "st_abort.orders").await);
    loop {
        let mut is_new = steps.choice();
        let end = wire.run(&apply("st_abort", WIDEN), move |step| is_new(step) || is_swap(&step.sql)).await;
        let End::Killed(step) = end else { panic!("{end:?}") };
        eprintln!("killed at node {}: {:.150}", step.node, step.sql);
        if is_swap(&step.sql) {
            break;
        }
        wire.finish(&["abort"]).await;
        assert_eq!(assert_equal(&sandbox, "st_abort.orders").await, before);
    }
    assert!(steps.count() > 30, "{} kills", steps.count());
    wire.finish(&["resume"]).await;
    shop.close(WIDEN).await;
    Ok(())
}

/// Prints a node's threads and lock waits every 20 s. Once a wait has timed out, nothing shows who held the lock.
async fn show_long_waits(node: &Node) -> ! {
    let waits = "SELECT GROUP_CONCAT(CONCAT_WS(' ', id, user, time, state, LEFT(info, 200), lock_mode, lock_type, lock_table) \
        SEPARATOR '\n') FROM information_schema.processlist LEFT JOIN information_schema.innodb_trx ON trx_mysql_thread_id = id \
        LEFT JOIN information_schema.innodb_locks ON lock_trx_id = trx_id";
    loop {
        tokio::time::sleep(Duration::from_secs(20)).await;
        eprintln!("a write waits on {}: {:?}", node.name(), node.value(waits).await);
    }
}

/// These write sets have no key for a table that is renamed, and yet need it. Only the RENAME's own keys keep them apart.
async fn updates_of_connected_tables_do_not_hang_the_cluster() -> Result<(), String> {
    let sandbox = shared().await;
    database(&sandbox, "st_hang").await;
    let mut tables = String::new();
    for (name, parent) in
        [("parent", None), ("t", Some("parent")), ("child", Some("t")), ("sibling", Some("parent")), ("other", None)]
    {
        let key = parent.map(|parent| format!(", FOREIGN KEY (p) REFERENCES {parent} (id)")).unwrap_or_default();
        tables += &format!(
            "CREATE TABLE {name} (id INT AUTO_INCREMENT PRIMARY KEY, p INT, n INT{key}) AUTO_INCREMENT = 100; \
             INSERT INTO {name} SELECT seq, NULL, 0 FROM seq_1_to_3;"
        );
    }
    tables += "CREATE TRIGGER never AFTER UPDATE ON other FOR EACH ROW DELETE FROM t WHERE NEW.n < 0";
    sandbox.nodes()[0].execute_in("st_hang", &tables).await.unwrap();
    for node in sandbox.nodes() {
        caught_up(node).await;
    }
    let plan = schema(&sandbox, &["plan", "-v", "--database", "st_hang", "-e", "ALTER TABLE t ADD a INT"]);
    assert!(plan.stdout.contains("st_hang.other"), "{}{}", plan.stdout, plan.stderr);
    let mut clients = JoinSet::new();
    for (id, node) in (1..).zip(sandbox.nodes()) {
        let (mut conn, node) = (node.connect().await.unwrap(), node.clone());
        clients.spawn(async move {
            for table in ["parent", "t", "child", "sibling", "other"].iter().cycle() {
                let (sql, began) = (format!("UPDATE st_hang.{table} SET n = n + 1 WHERE id = {id}"), Instant::now());
                let updated = tokio::select! {
                    updated = conn.query_drop(&sql) => updated,
                    never = show_long_waits(&node) => never,
                };
                assert!(
                    updated.is_ok() || matches!(&updated, Err(Error::Server(it)) if it.code == 1213),
                    "{sql}, after {:?}: {updated:?}",
                    began.elapsed()
                );
            }
        });
    }
    let wire = Tripwire::before(&sandbox).await;
    let add = apply("st_hang", "ALTER TABLE t ADD a INT");
    for _ in 0..2 {
        wire.finish(&[&apply("st_hang", "ALTER TABLE t MODIFY n BIGINT")[..], &["--keep-old", "1h"]].concat()).await;
        wire.finish(&["revert"]).await;
        assert!(matches!(wire.hold_back(&add, |step| is_swap(&step.sql)).await, End::Killed(_)));
        wire.finish(&["abort"]).await;
    }
    wire.finish(&add).await;
    assert!(clients.try_join_next().is_none(), "a client has got an error");
    clients.shutdown().await;
    assert!(assert_equal(&sandbox, "st_hang.t").await.contains("a int"));
    Ok(())
}

async fn nothing_is_cut_and_no_id_comes_twice() -> Result<(), String> {
    let sandbox = shared().await;
    database(&sandbox, "st_cut").await;
    let node = &sandbox.nodes()[0];
    let tables = "CREATE TABLE t (id INT AUTO_INCREMENT PRIMARY KEY, word VARCHAR(20), code INT, day DATE INVISIBLE); \
                  INSERT INTO t VALUES (1, 'a', 1), (2, 'b', 2), (9000, 'c', 3); DELETE FROM t WHERE id = 9000";
    node.execute_in("st_cut", tables).await.unwrap();
    let wire = Tripwire::before(&sandbox).await;
    let narrow = apply("st_cut", "ALTER TABLE t MODIFY word VARCHAR(3), ADD UNIQUE KEY (code)");
    // Each node gets the counter by a statement of its own. The last node has not got it at this kill.
    let end = wire.run(&narrow, |step| step.node == 1 && step.sql.contains(" AUTO_INCREMENT = ")).await;
    assert!(matches!(end, End::Killed(_)), "{end:?}");
    for (sql, error) in [
        ("INSERT INTO t VALUES (3, 'too long', 3)", "1406"),
        ("INSERT IGNORE INTO t VALUES (3, 'too long', 3)", "1406"),
        ("SET sql_mode = ''; UPDATE IGNORE t SET word = 'too long'", "1406"),
        ("INSERT INTO t VALUES (3, 'c', 1)", "1062"),
        ("UPDATE IGNORE t SET code = 1", "1062"),
    ] {
        let refused = sandbox.nodes()[1].execute_in("st_cut", sql).await.expect_err(sql).to_string();
        assert!(refused.contains(error), "{sql}: {refused}");
    }
    wire.finish(&["resume"]).await;
    for node in sandbox.nodes() {
        node.execute_in("st_cut", "SET wsrep_sync_wait = 7; INSERT INTO t (word) VALUES ('new')").await.unwrap();
    }
    let rows = "SELECT GROUP_CONCAT(IF(id > 9000, 'later', id), word ORDER BY id) FROM st_cut.t";
    let rows = sandbox.nodes()[2].value(rows).await.unwrap();
    assert_eq!(rows.as_deref(), Some("1a,2b,laternew,laternew,laternew"));
    schema(&sandbox, &["verify", "--rows", "--database", "st_cut"]).expect_code(0);
    Ok(())
}

/// The rows are deleted when the shadow table is full and has no foreign key yet.
async fn cascades_within_a_table_whose_key_changes() -> Result<(), String> {
    let sandbox = shared().await;
    let (wire, node) = (Tripwire::before(&sandbox).await, &sandbox.nodes()[0]);
    for (action, left) in [("CASCADE", "1:-,5:1"), ("SET NULL", "1:-,3:-,4:3,5:1")] {
        database(&sandbox, "st_tree").await;
        let key = format!("CONSTRAINT up FOREIGN KEY (up) REFERENCES t (id) ON DELETE {action}");
        let table = format!(
            "CREATE TABLE t (id INT PRIMARY KEY, up INT, {key}); INSERT INTO t VALUES (1, NULL), (2, 1), (3, 2), (4, 3), (5, 1)"
        );
        node.execute_in("st_tree", &table).await.unwrap();
        let widen = format!(
            "ALTER TABLE t DROP FOREIGN KEY up; ALTER TABLE t MODIFY id BIGINT, MODIFY up BIGINT; ALTER TABLE t ADD {key}"
        );
        let end =
            wire.hold_back(&apply("st_tree", &widen), |step| step.sql.contains("ADD CONSTRAINT `up!galera")).await;
        assert!(matches!(end, End::Killed(_)), "{end:?}");
        node.execute_in("st_tree", "DELETE FROM t WHERE id = 2").await.unwrap();
        wire.finish(&["resume"]).await;
        let defined = assert_equal(&sandbox, "st_tree.t").await;
        assert!(defined.contains("up bigint") && defined.contains("CONSTRAINT `up` FOREIGN KEY"), "{defined}");
        let rows =
            node.value("SELECT GROUP_CONCAT(id, ':', IFNULL(up, '-') ORDER BY id) FROM st_tree.t").await.unwrap();
        assert_eq!(rows.as_deref(), Some(left));
    }
    Ok(())
}

async fn the_advised_migration_widens_a_family() -> Result<(), String> {
    let sandbox = shared().await;
    let tables = "CREATE TABLE p (id SMALLINT AUTO_INCREMENT PRIMARY KEY); INSERT INTO p VALUES (30000); \
        CREATE TABLE c (p SMALLINT PRIMARY KEY COMMENT 'kept', FOREIGN KEY (p) REFERENCES p (id) ON DELETE CASCADE); \
        CREATE TABLE g (id INT PRIMARY KEY, c SMALLINT, FOREIGN KEY (c) REFERENCES c (p)); \
        INSERT INTO c VALUES (30000); INSERT INTO g VALUES (1, 30000)";
    let json = |arguments: &[&str]| -> serde_json::Value {
        serde_json::from_str(&schema(&sandbox, &[arguments, &["--format", "json"]].concat()).stdout).unwrap()
    };
    for refused in [Some("ALTER TABLE p MODIFY id BIGINT AUTO_INCREMENT"), Some("ALTER TABLE g MODIFY c BIGINT"), None]
    {
        database(&sandbox, "st_advice").await;
        sandbox.nodes()[0].execute_in("st_advice", tables).await.unwrap();
        let migration = match refused {
            Some(sql) => {
                let plan = json(&["plan", "--database", "st_advice", "-e", sql]);
                let advice =
                    plan["statements"][0]["alternatives"][0]["text"].as_str().unwrap_or_else(|| panic!("{plan}"));
                advice.split_once(":\n").unwrap().1.to_owned()
            }
            None => {
                let scarce = &json(&["status"])["scarce_ids"][0];
                assert!((900..=922).contains(&scarce["rows_left"].as_u64().unwrap()), "{scarce}");
                scarce["migration"].as_str().unwrap().to_owned()
            }
        };
        schema(&sandbox, &[&apply("st_advice", &migration)[..], &["--yes"]].concat()).expect_code(0);
        for (table, kept) in
            [("p", "AUTO_INCREMENT"), ("c", "COMMENT 'kept'"), ("c", "ON DELETE CASCADE"), ("g", "g_ibfk_1")]
        {
            let defined = assert_equal(&sandbox, &format!("st_advice.{table}")).await;
            assert!(defined.contains(kept) && !defined.contains("smallint"), "{migration}\n{defined}");
        }
    }
    assert_eq!(json(&["status"])["scarce_ids"], serde_json::json!([]));
    Ok(())
}

async fn truncated_rows_do_not_come_back() -> Result<(), String> {
    let sandbox = shared().await;
    database(&sandbox, "st_empty").await;
    let (wire, node) = (Tripwire::before(&sandbox).await, &sandbox.nodes()[0]);
    let table = "CREATE TABLE t (at TIMESTAMP PRIMARY KEY, n INT); INSERT INTO t SELECT FROM_UNIXTIME(seq), seq FROM seq_1_to_900";
    node.execute_in("st_empty", table).await.unwrap();
    let before = assert_equal(&sandbox, "st_empty.t").await;
    let end = wire.run(&apply("st_empty", "ALTER TABLE t MODIFY n TEXT"), is_analyze).await;
    assert!(matches!(end, End::Killed(_)), "{end:?}");
    node.execute_in("st_empty", "TRUNCATE t").await.unwrap();
    let end = wire.run(&["resume"], |_| false).await;
    assert!(matches!(end, End::Exit(5)), "{end:?}");
    assert_eq!(assert_equal(&sandbox, "st_empty.t").await, before);
    assert_eq!(node.value("SELECT COUNT(*) FROM st_empty.t").await.unwrap().as_deref(), Some("0"));
    Ok(())
}

/// The row is found before the copy begins, and not by the proof at its end.
async fn a_row_written_after_the_plan_is_checked() -> Result<(), String> {
    let sandbox = shared().await;
    database(&sandbox, "st_late").await;
    let (wire, node) = (Tripwire::before(&sandbox).await, &sandbox.nodes()[0]);
    node.execute_in("st_late", "CREATE TABLE t (id INT PRIMARY KEY, n TEXT); INSERT INTO t VALUES (1, '1')")
        .await
        .unwrap();
    let change = apply("st_late", "ALTER TABLE t MODIFY n INT");
    let end = wire.run(&change, |step| step.sql.starts_with("CREATE TABLE `st_late`")).await;
    assert!(matches!(end, End::Killed(_)), "{end:?}");
    node.execute_in("st_late", "INSERT INTO t VALUES (2, '2.5')").await.unwrap();
    let stopped = schema(&sandbox, &["resume", "--yes"]).expect_code(5);
    assert!(stopped.stdout.contains("not begun"), "{}", stopped.stdout);
    node.execute_in("st_late", "UPDATE t SET n = id").await.unwrap();
    caught_up(&sandbox.nodes()[1]).await;
    caught_up(&sandbox.nodes()[2]).await;
    schema(&sandbox, &change).expect_code(0);
    assert!(assert_equal(&sandbox, "st_late.t").await.contains("n int"));
    Ok(())
}

/// A client without strict mode writes after the chunk has asked for the mirrored rows. The chunk's own mode rejects the value.
async fn a_row_mirrored_just_before_its_chunk() -> Result<(), String> {
    let sandbox = shared().await;
    let (wire, node) = (Tripwire::before(&sandbox).await, &sandbox.nodes()[0]);
    let change = apply("st_overtaken", "SET sql_mode = 'TRADITIONAL'; ALTER TABLE t MODIFY v BIGINT");
    let write = "SET sql_mode = ''; UPDATE st_overtaken.t SET n = 0 WHERE id = 2";
    let mut failed = Vec::new();
    for columns in [
        "n INT",
        "n INT, r INT AS (id / n) VIRTUAL",
        "n INT, r INT AS (id / n) STORED",
        "n INT, CHECK (id / n < 9)",
        "n DATE",
    ] {
        let table = format!(
            "CREATE TABLE t (id INT PRIMARY KEY, v INT, {columns}); INSERT INTO t (id, n) SELECT seq, 20200101 FROM seq_1_to_3"
        );
        loaded(&sandbox, "st_overtaken", &table).await;
        if wire.intrude(&change, (node, write), is_chunk).await != 0 {
            failed.push(columns);
            continue;
        }
        assert!(assert_equal(&sandbox, "st_overtaken.t").await.contains("v bigint"), "{columns}");
        for node in sandbox.nodes() {
            let values = node.value("SELECT GROUP_CONCAT(n + 0 ORDER BY id) FROM st_overtaken.t").await.unwrap();
            assert_eq!(values.as_deref(), Some("20200101,0,20200101"), "{columns}");
        }
    }
    assert_eq!(failed, [""; 0]);
    Ok(())
}
