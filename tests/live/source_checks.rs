//! Nothing is destroyed on a trigger's word alone. Each test breaks the triggers on purpose.

use galera_schema::sandbox::Sandbox;

use crate::cached_statements::held;
use crate::folders::{assert_says, value};
use crate::resume::{Running, quick_config};
use crate::shadow_table::{keeping, loaded};
use crate::sites::Outcome;
use crate::support::{Test, all_caught_up, schema, schema_with, shared};

pub fn tests() -> Vec<Test> {
    vec![
        test!(Quick, a_replayed_backfill_is_computed_again),
        test!(Quick, what_clients_may_write_is_no_difference),
        test!(Long, moved_columns_are_computed_again),
        test!(Quick, a_fenced_source_is_compared_with_its_start),
        test!(Quick, a_kept_table_is_compared_before_it_is_swapped_back),
    ]
}

const ORDERS: &str = "CREATE TABLE t (id VARBINARY(9) PRIMARY KEY, total DECIMAL(9,3), note TEXT);
    INSERT INTO t SELECT seq, seq + 0.005, NULL FROM seq_1_to_300";

/// Runs `writes` while the program's triggers in a database do nothing. They stay broken.
async fn past_the_triggers(sandbox: &Sandbox, database: &str, writes: &str) -> Outcome {
    let emptied = format!(
        "SELECT GROUP_CONCAT('CREATE OR REPLACE TRIGGER ', trigger_name, ' AFTER ', event_manipulation, ' ON t FOR EACH ROW DO 0' \
         SEPARATOR '; ') FROM information_schema.triggers WHERE trigger_schema = '{database}' AND trigger_name LIKE 'galera%'"
    );
    let emptied = value(sandbox, &emptied).await?;
    assert!(!emptied.is_empty());
    sandbox.nodes()[0].execute_in(database, &format!("{emptied}; {writes}")).await?;
    all_caught_up(sandbox).await;
    Ok(())
}

/// The run must stop for so many rows, and `resume` must replay them.
fn stops_and_goes_on(sandbox: &Sandbox, run: Running, rows: usize) {
    schema(sandbox, &["resume"]).expect_code(0);
    let (code, last) = run.end_with_reason();
    assert!(
        code == 6 && last.contains(&format!("{rows} row(s) of")) && last.contains("past the run's triggers"),
        "{last}"
    );
    let mut resumed = Running::start(&sandbox.schema_toml(), &["resume", "--yes"]);
    if resumed.until("paused", 1) {
        schema(sandbox, &["resume"]).expect_code(0);
    }
    assert_eq!(resumed.end(), 0);
}

async fn a_replayed_backfill_is_computed_again() -> Outcome {
    let sandbox = shared().await;
    let config = quick_config(&sandbox);
    for backfill in [
        "UPDATE t SET cents = total * 100",
        "UPDATE t SET cents = total * 100 WHERE total > 0; UPDATE t SET cents = -1 WHERE cents IS NULL",
        // The copy of a range has no index, so this one is checked on the table itself.
        "UPDATE t FORCE INDEX (PRIMARY) SET cents = total * 100",
    ] {
        loaded(&sandbox, "sc_replay", ORDERS).await;
        let run = held(
            config.path(),
            "sc_replay",
            &[],
            &format!("ALTER TABLE t ADD cents INT; {backfill}; ALTER TABLE t DROP total"),
        );
        let writes = "UPDATE t SET total = 1000 WHERE id = '7'; INSERT INTO t (id, total) VALUES ('new', 2000)";
        past_the_triggers(&sandbox, "sc_replay", writes).await?;
        stops_and_goes_on(&sandbox, run, 2);
        assert_eq!(value(&sandbox, "SELECT SUM(cents) FROM sc_replay.t WHERE id IN ('7', 'new')").await?, "300000");
    }
    Ok(())
}

async fn what_clients_may_write_is_no_difference() -> Outcome {
    let sandbox = shared().await;
    loaded(&sandbox, "sc_own", ORDERS).await;
    let sql = "ALTER TABLE t ADD cents INT; UPDATE t SET cents = total * 100; INSERT INTO t (id, total) VALUES ('own', 5); \
               ALTER TABLE t DROP total";
    let run = held(quick_config(&sandbox).path(), "sc_own", &[], sql);
    let writes = "UPDATE t SET cents = 1 WHERE id = '1'; UPDATE t SET total = 9, cents = 2 WHERE id = '2';
        UPDATE t SET total = 9 WHERE id = '3'; DELETE FROM t WHERE id = '4'; INSERT INTO t (id, total, cents) VALUES ('new', 9, 5)";
    sandbox.nodes()[1].execute_in("sc_own", writes).await?;
    schema(&sandbox, &["resume"]).expect_code(0);
    assert_eq!(run.end(), 0);
    let found = "SELECT GROUP_CONCAT(IFNULL(cents, '-') ORDER BY id) FROM sc_own.t WHERE id IN ('1', '2', '3', '4', 'new', 'own')";
    assert_eq!(value(&sandbox, found).await?, "1,2,900,5,-");

    let volatile = "ALTER TABLE t ADD token TEXT; UPDATE t SET token = CONCAT(note, UUID()); ALTER TABLE t DROP note";
    let plan = schema(&sandbox, &["plan", "--database", "sc_own", "-e", volatile]);
    assert_says(&plan, &["cannot be checked before its source goes, because it gives other values each time"]);
    Ok(())
}

async fn moved_columns_are_computed_again() -> Outcome {
    let sandbox = shared().await;
    let tables = "CREATE TABLE t (id INT PRIMARY KEY, town VARCHAR(9)); INSERT INTO t SELECT seq, 'a' FROM seq_1_to_60000; ANALYZE TABLE t";
    loaded(&sandbox, "sc_moved", tables).await;
    let sql = "CREATE TABLE place (id INT AUTO_INCREMENT PRIMARY KEY, t INT, town VARCHAR(9), at DATETIME(6) DEFAULT NOW(6), KEY (t)); \
               INSERT INTO place (t, town) SELECT id, town FROM t WHERE town <> ''; ALTER TABLE t DROP town";
    let run = held(quick_config(&sandbox).path(), "sc_moved", &[], sql);
    let writes = "UPDATE t SET town = 'b' WHERE id = 1; UPDATE t SET town = '' WHERE id = 30000; INSERT INTO t VALUES (70000, 'c')";
    past_the_triggers(&sandbox, "sc_moved", writes).await?;
    stops_and_goes_on(&sandbox, run, 3);
    let found = "SELECT GROUP_CONCAT(t, town ORDER BY t) FROM sc_moved.place WHERE t IN (1, 2, 30000, 70000)";
    assert_eq!(value(&sandbox, found).await?, "1b,2a,70000c");
    Ok(())
}

async fn a_fenced_source_is_compared_with_its_start() -> Outcome {
    let sandbox = shared().await;
    let config = quick_config(&sandbox);
    // No run pauses behind a fence, so the events of these statements hold it.
    let sql = "UPDATE t SET note = total; CREATE TABLE a (id INT PRIMARY KEY); INSERT INTO a VALUES (1); \
               CREATE TABLE b (id INT PRIMARY KEY); ALTER TABLE t DROP total";
    for (writes, code) in [
        ("DELETE FROM t WHERE id = '1'; UPDATE t SET id = 'x' WHERE id = '2'; INSERT INTO t (id) VALUES ('y')", 0),
        ("UPDATE t SET total = 0 WHERE id = '1'", 6),
    ] {
        loaded(&sandbox, "sc_fence", ORDERS).await;
        let mut run = Running::in_step(config.path(), &["apply", "--yes", "--database", "sc_fence", "-e", sql]);
        assert!(run.until("rows_finished", 1));
        // The triggers let the migration's own session pass.
        sandbox.nodes()[1].execute_in("sc_fence", &format!("SET @galera_schema_run = 1; {writes}")).await?;
        run.let_go();
        let (ended, last) = run.end_with_reason();
        assert_eq!((ended, last.contains("1 row(s) of sc_fence.t were written past")), (code, code == 6), "{last}");
    }
    assert_says(&schema_with(config.path(), &["resume", "--yes"]).expect_code(6), &["written past"]);
    schema_with(config.path(), &["abort", "--yes"]);
    assert_eq!(value(&sandbox, "SELECT total FROM sc_fence.t WHERE id = '1'").await?, "0.000");
    Ok(())
}

async fn a_kept_table_is_compared_before_it_is_swapped_back() -> Outcome {
    let sandbox = shared().await;
    loaded(&sandbox, "sc_kept", ORDERS).await;
    let widen = keeping("1h", "sc_kept", "ALTER TABLE t MODIFY total DECIMAL(12,3)");
    schema(&sandbox, &[&widen[..], &["--yes"]].concat()).expect_code(0);
    past_the_triggers(&sandbox, "sc_kept", "UPDATE t SET total = 0 WHERE id = '1'").await?;
    let refused = schema(&sandbox, &["revert", "--yes"]).expect_code(5);
    assert_says(&refused, &["Its rows differ from those of sc_kept.t", "The next revert copies the rows"]);
    schema(&sandbox, &["revert", "--yes", "--method", "shadow-table"]).expect_code(0);
    assert_eq!(value(&sandbox, "SELECT total FROM sc_kept.t WHERE id = '1'").await?, "0.000");
    Ok(())
}
