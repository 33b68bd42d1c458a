//! `--keep-old`: the old table stays current after the swap, and `schema revert` swaps it back.

use galera_schema::sandbox::{Error, Sandbox};
use serde_json::Value;

use super::shop::{Shop, WIDEN};
use super::tripwire::{End, NewSteps, Step, Tripwire};
use super::{apply, is_swap, keeping};
use crate::folders::{assert_says, value};
use crate::running::{assert_equal, cluster};
use crate::sites::backup::{Copy, dump};
use crate::soak::watch::watched;
use crate::support::{Test, caught_up, database, schema, shared, until};

pub fn tests() -> Vec<Test> {
    vec![
        test!(Long, a_family_is_swapped_back_under_writes),
        test!(Search, resumed_after_a_kill_at_every_step),
        test!(Search, aborted_after_a_kill_at_every_step),
        test!(Long, a_write_that_does_not_fit_ends_it),
        test!(Long, no_write_is_lost_during_the_swap_back),
        test!(Long, what_has_expired_is_dropped),
        test!(Long, a_later_change_asks_first),
        test!(Long, a_replica_follows),
        test!(Long, a_large_replaced_table_is_left_to_purge),
    ]
}

const TABLE: &str = "CREATE TABLE t (id INT AUTO_INCREMENT PRIMARY KEY, n INT, price DECIMAL(6,2), word VARCHAR(3));
    INSERT INTO t SELECT seq, seq, seq / 4, 'a' FROM seq_1_to_20";
const WIDEN_ALL: &str = "ALTER TABLE t MODIFY n BIGINT, MODIFY price DECIMAL(9,3), MODIFY word VARCHAR(300)";

/// The revert of [`WIDEN`] without an old table. It is partial on paper, because FLOAT to DECIMAL may round.
const COPY_BACK: [&str; 5] = ["revert", "--method", "shadow-table", "--accept", "partial-revert"];

/// Makes the table `t`, and widens its columns.
async fn widened(sandbox: &Sandbox, name: &str, time: &str) -> Result<(), Error> {
    database(sandbox, name).await;
    sandbox.nodes()[0].execute_in(name, TABLE).await?;
    let apply = keeping(time, name, WIDEN_ALL);
    assert_says(&schema(sandbox, &[&apply[..], &["--dry-run"]].concat()), &["can swap the old table back for"]);
    schema(sandbox, &apply).expect_code(0);
    Ok(())
}

fn old_tables(sandbox: &Sandbox) -> Vec<Value> {
    let status: Value = serde_json::from_str(&schema(sandbox, &["status", "--format", "json"]).stdout).unwrap();
    assert_eq!(status["leftovers"], serde_json::json!([]));
    status["old_tables"].as_array().unwrap().clone()
}

/// The number of the program's own tables and triggers in a database.
async fn own_objects(sandbox: &Sandbox, name: &str) -> Result<String, Error> {
    let tables = format!("information_schema.tables WHERE table_schema = '{name}' AND table_name LIKE 'galera%'");
    let triggers =
        format!("information_schema.triggers WHERE trigger_schema = '{name}' AND trigger_name LIKE 'galera%'");
    value(sandbox, &format!("SELECT (SELECT COUNT(*) FROM {tables}) + (SELECT COUNT(*) FROM {triggers})")).await
}

fn copies_rows(step: &Step) -> bool {
    step.sql.starts_with("INSERT INTO `st_") && step.sql.contains("SELECT")
}

async fn a_family_is_swapped_back_under_writes() -> Result<(), Error> {
    let sandbox = shared().await;
    let (wire, shop) = (Tripwire::before(&sandbox).await, Shop::open(&sandbox, "st_back").await);
    let there_and_back = async {
        wire.finish(&keeping("30m", "st_back", WIDEN)).await;
        shop.serve_a_round().await;
        let kept = old_tables(&sandbox);
        assert_eq!(kept[0]["tables"], serde_json::json!(["st_back.orders", "st_back.item"]));
        assert!(kept[0]["obstacle"].is_null(), "{kept:?}");
        Ok(wire.run(&["revert"], copies_rows).await)
    };
    let end = watched(&sandbox, there_and_back).await.unwrap_or_else(|harm| panic!("{harm}"));
    assert!(matches!(end, End::Exit(0)), "{end:?}");
    shop.close("").await;
    assert_eq!((old_tables(&sandbox).len(), own_objects(&sandbox, "st_back").await?.as_str()), (0, "0"));
    Ok(())
}

/// The last revert has no old table, and copies the rows.
async fn resumed_after_a_kill_at_every_step() -> Result<(), Error> {
    let sandbox = shared().await;
    let (wire, shop) = (Tripwire::before(&sandbox).await, Shop::open(&sandbox, "st_back").await);
    let kill_at_every_step = async |arguments: &[&str]| {
        let steps = NewSteps::default();
        let mut end = wire.run(arguments, steps.choice()).await;
        while let End::Killed(step) = &end {
            eprintln!("killed at node {}: {:.150}", step.node, step.sql);
            shop.serve_a_round().await;
            end = wire.run(&["resume"], steps.choice()).await;
        }
        assert!(matches!(end, End::Exit(0)) && steps.count() > 30, "{end:?} after {} kills", steps.count());
    };
    kill_at_every_step(&keeping("1h", "st_back", WIDEN)).await;
    assert_eq!(old_tables(&sandbox)[0]["obstacle"], Value::Null);
    kill_at_every_step(&["revert"]).await;
    wire.finish(&apply("st_back", WIDEN)).await;
    kill_at_every_step(&COPY_BACK).await;
    shop.close("").await;
    assert_eq!(own_objects(&sandbox, "st_back").await?, "0");
    Ok(())
}

async fn aborted_after_a_kill_at_every_step() -> Result<(), Error> {
    let sandbox = shared().await;
    let (wire, shop) = (Tripwire::before(&sandbox).await, Shop::open(&sandbox, "st_back").await);
    let steps = NewSteps::default();
    loop {
        wire.finish(&keeping("1h", "st_back", WIDEN)).await;
        let (mut is_new, before) = (steps.choice(), assert_equal(&sandbox, "st_back.orders").await);
        let end = wire.run(&["revert"], move |step| is_new(step) || is_swap(&step.sql)).await;
        let End::Killed(step) = end else { panic!("{end:?}") };
        eprintln!("killed at node {}: {:.150}", step.node, step.sql);
        if is_swap(&step.sql) {
            break;
        }
        wire.finish(&["abort"]).await;
        assert_eq!(assert_equal(&sandbox, "st_back.orders").await, before);
        assert_eq!(own_objects(&sandbox, "st_back").await?, "0");
        wire.finish(&COPY_BACK).await;
    }
    assert!(steps.count() > 10, "{} kills", steps.count());
    wire.finish(&["resume"]).await;
    shop.close("").await;
    Ok(())
}

async fn a_write_that_does_not_fit_ends_it() -> Result<(), Error> {
    let sandbox = shared().await;
    for (write, mend, words) in [
        ("UPDATE t SET n = 1 << 40 WHERE id = 1", "UPDATE t SET n = 1 WHERE id = 1", "can hold 1 write(s)"),
        // The server would round this value without an error.
        ("UPDATE t SET price = 1.234 WHERE id = 1", "UPDATE t SET price = 1 WHERE id = 1", "can hold 1 write(s)"),
        ("SET sql_mode = ''; INSERT IGNORE INTO t VALUES (0, 0, 0, 'long')", "UPDATE t SET word = ''", "can hold 1"),
        ("TRUNCATE t", "DO 0", "truncated"),
    ] {
        widened(&sandbox, "st_unfit", "1h").await?;
        caught_up(&sandbox.nodes()[1]).await;
        sandbox.nodes()[1].execute_in("st_unfit", write).await?;
        assert_says(&schema(&sandbox, &["status"]), &["can no longer be swapped back", words]);
        sandbox.nodes()[1].execute_in("st_unfit", mend).await?;
        let rows =
            "SELECT CONCAT(COUNT(*), IFNULL(SUM(CRC32(CONCAT(id, n, ROUND(price, 2), word))), '')) FROM st_unfit.t";
        let before = value(&sandbox, rows).await?;
        assert_says(&schema(&sandbox, &["revert", "--yes"]).expect_code(0), &["cannot be swapped back"]);
        assert!(assert_equal(&sandbox, "st_unfit.t").await.contains("varchar(3)"));
        assert_eq!((value(&sandbox, rows).await?, own_objects(&sandbox, "st_unfit").await?), (before, "0".to_owned()));
    }
    Ok(())
}

/// Once the old table is found to be complete, a write that it cannot hold must fail.
async fn no_write_is_lost_during_the_swap_back() -> Result<(), Error> {
    let sandbox = shared().await;
    widened(&sandbox, "st_late", "1h").await?;
    let (wire, node) = (Tripwire::before(&sandbox).await, &sandbox.nodes()[1]);
    let end = wire.hold_back(&["revert"], |step| is_swap(&step.sql)).await;
    assert!(matches!(end, End::Killed(_)), "{end:?}");
    caught_up(node).await;
    let too_large = "UPDATE st_late.t SET n = 1 << 40 WHERE id = 1";
    let refused = node.execute(too_large).await.expect_err("it would be lost").to_string();
    assert!(refused.contains("1205") && refused.contains("being reverted"), "{refused}");
    wire.finish(&["abort"]).await;

    widened(&sandbox, "st_late", "1h").await?;
    let end = wire.hold_back(&["revert"], |step| step.sql.starts_with("RENAME TABLE")).await;
    assert!(matches!(end, End::Killed(_)), "{end:?}");
    caught_up(node).await;
    node.execute(too_large).await?;
    let end = wire.run(&["resume"], |_| false).await;
    assert!(matches!(end, End::Exit(5)), "{end:?}");
    assert_eq!(value(&sandbox, "SELECT n >> 40 FROM st_late.t WHERE id = 1").await?, "1");
    assert_says(&schema(&sandbox, &["revert", "--yes"]).expect_code(3), &["values of `n` outside", "such as (1)"]);
    Ok(())
}

async fn what_has_expired_is_dropped() -> Result<(), Error> {
    let sandbox = shared().await;
    let (purge, next_run) = (["purge", "--yes"], ["apply", "-e", "CREATE TABLE st_over.u (id INT PRIMARY KEY)"]);
    for command in [&purge[..], &next_run] {
        widened(&sandbox, "st_over", "1s").await?;
        until("the time is over", async || old_tables(&sandbox)[0]["expired"] == true).await;
        assert_says(&schema(&sandbox, &["status"]), &["has expired"]);
        schema(&sandbox, command).expect_code(0);
        assert_eq!((old_tables(&sandbox).len(), own_objects(&sandbox, "st_over").await?.as_str()), (0, "0"));
    }
    Ok(())
}

async fn a_later_change_asks_first() -> Result<(), Error> {
    let sandbox = shared().await;
    widened(&sandbox, "st_later", "1h").await?;
    let run = |sql: &str, options: &[&str]| {
        schema(&sandbox, &[&["apply", "--database", "st_later", "-e", sql], options].concat())
    };
    assert_says(&schema(&sandbox, &["purge", "--yes"]).expect_code(0), &["Nothing is to be removed yet"]);
    run("UPDATE t SET n = n + 1; CREATE TABLE u (id INT PRIMARY KEY)", &[]).expect_code(0);
    assert!(old_tables(&sandbox)[0]["obstacle"].is_null());
    assert_says(&run("ALTER TABLE t DROP PRIMARY KEY, ADD PRIMARY KEY (id, n)", &[]).expect_code(3), &["old table"]);
    run("ALTER TABLE t RENAME COLUMN n TO m", &["--yes"]).expect_code(0);
    sandbox.nodes()[0].execute("INSERT INTO st_later.t (m) VALUES (1)").await?;
    assert_eq!((old_tables(&sandbox).len(), own_objects(&sandbox, "st_later").await?.as_str()), (0, "0"));

    widened(&sandbox, "st_later", "1h").await?;
    assert_says(&schema(&sandbox, &["purge", "st_later.t", "--dry-run"]).expect_code(0), &["would be dropped"]);
    assert_eq!(old_tables(&sandbox).len(), 1);
    schema(&sandbox, &["purge", "st_later.t", "--yes"]).expect_code(0);
    assert_eq!(own_objects(&sandbox, "st_later").await?, "0");
    Ok(())
}

async fn a_replica_follows() -> Result<(), Error> {
    let sandbox = cluster().await;
    let source = &sandbox.nodes()[2];
    database(&sandbox, "app").await;
    caught_up(source).await;
    let counts = "CREATE TABLE accounts (client INT PRIMARY KEY, balance INT); INSERT INTO accounts VALUES (0, 0);
        CREATE TRIGGER counts AFTER UPDATE ON t FOR EACH ROW UPDATE accounts SET balance = balance + 1";
    source.execute_in("app", &format!("{TABLE}; {counts}")).await?;
    let replica = Copy::of(&dump(source).await, 101).await;
    replica.follow(&sandbox, source).await;
    for command in
        [keeping("1h", "app", WIDEN_ALL), vec!["revert"], keeping("1h", "app", WIDEN_ALL), vec!["purge", "app.t"]]
    {
        schema(&sandbox, &command).expect_code(0);
        source.execute("SET wsrep_sync_wait = 7; UPDATE app.t SET n = n + 1").await?;
        replica.catch_up(source).await;
        // Replicas get the rows that the mirror writes, but never its triggers.
        if old_tables(&sandbox).is_empty() {
            replica.assert_equal(source, command[0]).await;
        }
    }
    Ok(())
}

/// The table that waits for its drop must not hold on to parents, nor to the names of triggers.
async fn a_large_replaced_table_is_left_to_purge() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "st_purge").await;
    let (wire, node) = (Tripwire::before(&sandbox).await, &sandbox.nodes()[0]);
    let tables = "CREATE TABLE p (id INT PRIMARY KEY); INSERT INTO p VALUES (1), (2);
        CREATE TABLE t (id INT PRIMARY KEY, p INT, n INT, pad BLOB, FOREIGN KEY (p) REFERENCES p (id));
        INSERT INTO t VALUES (0, 2, 0, ''); CREATE TRIGGER counts BEFORE UPDATE ON t FOR EACH ROW SET NEW.n = NEW.n + 1";
    node.execute_in("st_purge", tables).await?;
    let before = assert_equal(&sandbox, "st_purge.t").await;
    wire.finish(&keeping("1h", "st_purge", "ALTER TABLE t MODIFY n BIGINT")).await;
    // Each of these values takes a page of 16 KB.
    node.execute_in("st_purge", "INSERT INTO t SELECT seq, 1, 0, REPEAT('x', 8200) FROM seq_1_to_2200").await?;
    let sets_aside = |step: &Step| {
        step.sql.starts_with("RENAME TABLE") && step.sql.matches("_old_").count() == 1 && step.sql.contains("_draft`")
    };
    let end = wire.run(&["revert"], sets_aside).await;
    assert!(matches!(end, End::Killed(_)), "{end:?}");
    wire.finish(&["resume"]).await;
    assert_eq!(assert_equal(&sandbox, "st_purge.t").await, before);
    node.execute_in("st_purge", "UPDATE t SET p = 1 WHERE id = 0; DELETE FROM p WHERE id = 2").await?;
    assert_eq!(old_tables(&sandbox)[0]["expired"], true);
    schema(&sandbox, &["purge", "--yes"]).expect_code(0);
    assert_eq!((old_tables(&sandbox).len(), own_objects(&sandbox, "st_purge").await?.as_str()), (0, "0"));
    assert_eq!(value(&sandbox, "SELECT CONCAT(COUNT(*), ' ', SUM(n)) FROM st_purge.t").await?, "2201 1");
    Ok(())
}
