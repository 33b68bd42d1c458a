//! Nothing is destroyed on a trigger's word alone. Most tests break the triggers on purpose, or write past a stopped fence.

mod main_job;

use std::time::Duration;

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
        test!(Quick, a_clients_value_is_kept_or_computed_again_as_the_user_says),
        test!(Full, an_answer_in_advance_covers_only_the_values_of_clients),
        test!(Full, a_value_from_before_the_triggers_is_a_clients),
        test!(Long, the_columns_beside_a_clients_value_are_filled),
        test!(Long, a_move_goes_around_the_rows_that_clients_have_copied),
        test!(Full, a_replay_comes_before_a_new_constraint),
        test!(Full, a_replay_repairs_rows_under_the_mirror_of_a_new_check),
        test!(Long, a_replay_comes_before_the_row_check_of_a_roll),
        test!(Full, a_unique_value_may_pass_from_one_row_to_another),
        test!(Full, a_cascade_into_the_source_is_replayed),
        test!(Long, moved_columns_are_computed_again_in_both_directions),
        test!(Full, a_clients_write_to_the_new_table_is_kept),
        test!(Full, a_clients_value_survives_a_cascade_of_its_key_and_the_replay_of_nulls),
        test!(Quick, a_fenced_source_is_compared_with_its_start),
        test!(Long, a_backfill_without_a_check_goes_by_the_signs),
        test!(Full, a_stopped_fence_records_writes),
        test!(Full, writes_past_a_stopped_fence_are_not_replayed_through_a_trigger),
        test!(Quick, a_kept_table_is_compared_before_it_is_swapped_back),
        test!(Search, main_job::a_ledger_shows_each_write).within(Duration::from_secs(3600)),
    ]
}

const KEEP: [&str; 2] = ["--accept", "keep-client-values"];
const RECOMPUTE: [&str; 2] = ["--accept", "recompute-values"];
const TO_CENTS: &str = "ALTER TABLE t ADD cents INT; UPDATE t SET cents = total * 100; ALTER TABLE t DROP total";

const ORDERS: &str = "CREATE TABLE t (id VARBINARY(9) PRIMARY KEY, total DECIMAL(9,3), note TEXT);
    INSERT INTO t SELECT seq, seq + 0.005, NULL FROM seq_1_to_300";

/// Runs `writes` while the program's triggers in a database do nothing. They stay broken.
async fn past_the_triggers(sandbox: &Sandbox, database: &str, writes: &str) -> Outcome {
    let emptied = format!(
        "SELECT GROUP_CONCAT('CREATE OR REPLACE TRIGGER ', trigger_name, ' AFTER ', event_manipulation, ' ON t FOR EACH ROW DO 0' \
         SEPARATOR '; ') FROM information_schema.triggers WHERE trigger_schema = '{database}' AND event_object_table = 't' \
         AND trigger_name LIKE 'galera%'"
    );
    let emptied = value(sandbox, &emptied).await?;
    assert!(!emptied.is_empty());
    sandbox.nodes()[0].execute_in(database, &format!("{emptied}; {writes}")).await?;
    all_caught_up(sandbox).await;
    Ok(())
}

/// Lets a held run go on. It must stop, and say these words.
fn stops(sandbox: &Sandbox, run: Running, words: &[&str]) {
    schema(sandbox, &["resume"]).expect_code(0);
    let (code, last) = run.end_with_reason();
    assert!(code == 6 && words.iter().all(|words| last.contains(words)), "{last}");
}

/// Resumes a stopped run through its hold. Returns its exit code and its last event.
fn resumed(sandbox: &Sandbox, options: &[&str]) -> (i32, String) {
    let mut run = Running::start(&sandbox.schema_toml(), &[&["resume", "--yes"], options].concat());
    if !run.until("paused", 1) {
        let last = run.last_event().to_owned();
        return (run.end(), last);
    }
    schema(sandbox, &["resume"]).expect_code(0);
    run.end_with_reason()
}

async fn cents(sandbox: &Sandbox, database: &str, ids: &str) -> String {
    all_caught_up(sandbox).await;
    let found = format!("SELECT GROUP_CONCAT(IFNULL(cents, '-') ORDER BY id) FROM {database}.t WHERE id IN ({ids})");
    value(sandbox, &found).await.unwrap()
}

async fn a_replayed_backfill_is_computed_again() -> Outcome {
    let sandbox = shared().await;
    let config = quick_config(&sandbox);
    for backfill in [
        "UPDATE t SET cents = total * 100 WHERE total > 0; UPDATE t SET cents = -1 WHERE cents IS NULL",
        // The copy of a range has no index, so this one is checked on the table itself.
        "UPDATE t FORCE INDEX (PRIMARY) SET cents = total * 100",
    ] {
        loaded(&sandbox, "sc_replay", ORDERS).await;
        let sql = format!("ALTER TABLE t ADD cents INT; {backfill}; ALTER TABLE t DROP total");
        let run = held(config.path(), "sc_replay", &[], &sql);
        let writes = "UPDATE t SET total = 1000 WHERE id = '7'; INSERT INTO t (id, total) VALUES ('new', 2000)";
        past_the_triggers(&sandbox, "sc_replay", writes).await?;
        stops(
            &sandbox,
            run,
            &["2 row(s) of", "in doubt", "stored is cents = 701; the backfill computes cents = 100000"],
        );
        assert_eq!(resumed(&sandbox, &[]).0, 6);
        assert_eq!(cents(&sandbox, "sc_replay", "'7', 'new'").await, "701,-", "a plain resume overwrites nothing");
        // The stop has mended the triggers.
        sandbox.nodes()[2].execute_in("sc_replay", "UPDATE t SET total = 3 WHERE id = '8'").await?;
        assert_eq!(resumed(&sandbox, &RECOMPUTE).0, 0);
        assert_eq!(cents(&sandbox, "sc_replay", "'7', '8', 'new'").await, "100000,300,200000");
    }
    Ok(())
}

async fn a_clients_value_is_kept_or_computed_again_as_the_user_says() -> Outcome {
    const IDS: &str = "'1', '2', '3', '4', '5', '6', 'alike', 'moved', 'new'";
    let sandbox = shared().await;
    let writes = "UPDATE t SET cents = 1 WHERE id = '1'; UPDATE t SET total = 8 WHERE id = '1';
        REPLACE INTO t VALUES ('2', 9, NULL, 201); UPDATE t SET total = 9 WHERE id = '3'; DELETE FROM t WHERE id = '4';
        UPDATE t SET total = 7, cents = NULL WHERE id = '5'; UPDATE t SET total = 6, cents = 600 WHERE id = '6';
        UPDATE t SET cents = 2 WHERE id = '7'; UPDATE t SET id = 'moved' WHERE id = '7';
        INSERT INTO t (id, total, cents) VALUES ('alike', 4, 400), ('new', 9, 5)";
    for (answer, expected) in [(KEEP, "1,201,900,-,600,400,2,5"), (RECOMPUTE, "800,900,900,700,600,400,701,900")] {
        loaded(&sandbox, "sc_own", ORDERS).await;
        let run = held(quick_config(&sandbox).path(), "sc_own", &[], TO_CENTS);
        sandbox.nodes()[1].execute_in("sc_own", writes).await?;
        let row = "id = 0x32: stored is cents = 201; the backfill computes cents = 900";
        stops(&sandbox, run, &["5 row(s) of sc_own.t", row, &KEEP.join(" "), &RECOMPUTE.join(" ")]);
        assert_eq!(value(&sandbox, "SELECT total FROM sc_own.t WHERE id = '2'").await?, "9.000");
        assert_eq!(resumed(&sandbox, &answer).0, 0);
        assert_eq!(cents(&sandbox, "sc_own", IDS).await, expected);
    }
    Ok(())
}

async fn an_answer_in_advance_covers_only_the_values_of_clients() -> Outcome {
    let sandbox = shared().await;
    let writes = "UPDATE t SET cents = 1 WHERE id = '1'; UPDATE t SET total = 9 WHERE id = '2'";
    loaded(&sandbox, "sc_advance", ORDERS).await;
    let run = held(quick_config(&sandbox).path(), "sc_advance", &KEEP, TO_CENTS);
    sandbox.nodes()[1].execute_in("sc_advance", writes).await?;
    schema(&sandbox, &["resume"]).expect_code(0);
    assert_eq!(run.end(), 0);
    assert_eq!(cents(&sandbox, "sc_advance", "'1', '2'").await, "1,900");
    // The write set of a statement that was prepared under the triggers names this table, and is lost if the table is gone.
    assert_eq!(value(&sandbox, "SELECT COUNT(*) FROM galera_schema.written_key").await?, "0");

    loaded(&sandbox, "sc_advance", ORDERS).await;
    let run = held(quick_config(&sandbox).path(), "sc_advance", &KEEP, TO_CENTS);
    let reload = "CREATE TABLE u LIKE t; INSERT INTO u SELECT * FROM t; RENAME TABLE t TO was, u TO t;
        UPDATE t SET total = 9 WHERE id = '2'; INSERT INTO t (id, total) VALUES ('new', 5)";
    sandbox.nodes()[0].execute_in("sc_advance", reload).await?;
    stops(&sandbox, run, &["1 row(s) of", "past the run's triggers, because the table"]);
    assert_eq!(cents(&sandbox, "sc_advance", "'2', 'new'").await, "201,500", "only a default is replayed unasked");
    assert_eq!(resumed(&sandbox, &RECOMPUTE).0, 0);
    assert_eq!(cents(&sandbox, "sc_advance", "'2', 'new'").await, "900,500");
    Ok(())
}

async fn a_value_from_before_the_triggers_is_a_clients() -> Outcome {
    let sandbox = shared().await;
    loaded(&sandbox, "sc_early", ORDERS).await;
    let sql = "ALTER TABLE t ADD cents INT; ALTER TABLE t ALTER cents SET DEFAULT 0; ALTER TABLE t DROP note; \
               UPDATE t SET cents = total * 100; ALTER TABLE t DROP total";
    let mut run = held(quick_config(&sandbox).path(), "sc_early", &KEEP, sql);
    let writes = "UPDATE t SET cents = 1 WHERE id = '1'; INSERT INTO t (id, total) VALUES ('0', 5)";
    sandbox.nodes()[1].execute_in("sc_early", writes).await?;
    schema(&sandbox, &["resume"]).expect_code(0);
    assert!(run.until("paused", 1));
    schema(&sandbox, &["resume"]).expect_code(0);
    assert_eq!(run.end(), 0);
    assert_eq!(cents(&sandbox, "sc_early", "'0', '1'").await, "500,1");
    Ok(())
}

async fn a_cascade_into_the_source_is_replayed() -> Outcome {
    let sandbox = shared().await;
    let tables = "CREATE TABLE rate (factor INT PRIMARY KEY); INSERT INTO rate VALUES (10), (100);
        CREATE TABLE t (id INT PRIMARY KEY, total INT, factor INT, FOREIGN KEY (factor) REFERENCES rate (factor) ON UPDATE CASCADE);
        INSERT INTO t SELECT seq, seq, IF(seq = 1, 10, 100) FROM seq_1_to_300";
    loaded(&sandbox, "sc_cascade", tables).await;
    let run = held(quick_config(&sandbox).path(), "sc_cascade", &[], &TO_CENTS.replace("100", "factor"));
    sandbox.nodes()[1].execute_in("sc_cascade", "UPDATE rate SET factor = 20 WHERE factor = 10").await?;
    schema(&sandbox, &["resume"]).expect_code(0);
    assert_eq!(run.end(), 0);
    assert_eq!(cents(&sandbox, "sc_cascade", "1, 2").await, "20,200");
    Ok(())
}

async fn moved_columns_are_computed_again_in_both_directions() -> Outcome {
    let sandbox = shared().await;
    let tables = "CREATE TABLE t (id INT PRIMARY KEY, town VARCHAR(9)); INSERT INTO t SELECT seq, 'a' FROM seq_1_to_60000; ANALYZE TABLE t";
    loaded(&sandbox, "sc_moved", tables).await;
    let sql = "CREATE TABLE place (id INT AUTO_INCREMENT PRIMARY KEY, t INT, town VARCHAR(9), at DATETIME(6) DEFAULT NOW(6), KEY (t)); \
               INSERT INTO place (t, town) SELECT id, town FROM t WHERE town <> ''; ALTER TABLE t DROP town";
    let run = held(quick_config(&sandbox).path(), "sc_moved", &[], sql);
    let writes =
        "UPDATE t SET town = 'b' WHERE id = 1; UPDATE t SET town = '' WHERE id = 30000; INSERT INTO t VALUES (0, 'c');
        DELETE FROM t WHERE id IN (3, 60000)";
    past_the_triggers(&sandbox, "sc_moved", writes).await?;
    stops(&sandbox, run, &["5 row(s) of", "t = 60000: stored is t = 60000, town = 'a'; the backfill computes no row"]);
    assert_eq!(resumed(&sandbox, &RECOMPUTE).0, 0);
    let found = "SELECT GROUP_CONCAT(t, town ORDER BY t) FROM sc_moved.place WHERE t IN (0, 1, 2, 3, 30000, 60000)";
    assert_eq!(value(&sandbox, found).await?, "0c,1b,2a");
    Ok(())
}

/// Applies a migration whose statement `GATE` fails, lets a client write, and resumes.
async fn written_during_a_stop(sandbox: &Sandbox, database: &str, sql: &str, writes: &str) -> Outcome {
    sandbox.nodes()[0]
        .execute_in(database, "CREATE TABLE gate (id INT PRIMARY KEY); INSERT INTO gate VALUES (1)")
        .await?;
    let sql = sql.replace("GATE", "INSERT INTO gate VALUES (1)");
    let stopped = schema(sandbox, &[&["apply", "--yes", "--database", database, "-e", &sql][..], &KEEP].concat());
    assert_says(&stopped.expect_code(6), &["Duplicate"]);
    sandbox.nodes()[1].execute_in(database, &format!("DELETE FROM gate; {writes}")).await?;
    schema(sandbox, &["resume", "--yes"]).expect_code(0);
    Ok(())
}

async fn a_clients_write_to_the_new_table_is_kept() -> Outcome {
    let sandbox = shared().await;
    loaded(&sandbox, "sc_copies", ORDERS).await;
    let sql = "CREATE TABLE u (id VARBINARY(9) PRIMARY KEY, cents INT); INSERT INTO u SELECT id, total * 100 FROM t; GATE; \
               ALTER TABLE t DROP total";
    let writes = "UPDATE u SET cents = 1 WHERE id = '1'; UPDATE t SET total = 9 WHERE id IN ('1', '2');
        INSERT INTO t (id) VALUES ('new'); INSERT INTO u VALUES ('new', 42)";
    written_during_a_stop(&sandbox, "sc_copies", sql, writes).await?;
    let found = "SELECT GROUP_CONCAT(cents ORDER BY id) FROM sc_copies.u WHERE id IN ('1', '2', 'new')";
    assert_eq!(value(&sandbox, found).await?, "1,900,42");
    Ok(())
}

async fn the_columns_beside_a_clients_value_are_filled() -> Outcome {
    let sandbox = shared().await;
    let (add, fill) = ("ALTER TABLE t ADD a INT, ADD b INT, ADD c INT", "UPDATE t SET a = n, b = 2 * n, c = 3 * n");
    // An alias, a column without its table, and an old column beside the new ones.
    let joined = "UPDATE t x JOIN gate ON gate.id = 1 SET x.a = n, b = 2 * n, c = 3 * n, n = -n";
    let writes = "UPDATE t SET a = 0 WHERE id = 1; UPDATE t SET b = 0, c = 0 WHERE id = 2; UPDATE t SET a = 0, b = 0, c = 0 WHERE id = 3; \
                  INSERT INTO t (id, n, c) VALUES (0, 7, 0)";
    for (rows, sql, expected) in [
        (300, format!("{add}; GATE; ALTER TABLE gate COMMENT ''; {fill}"), "7 14 0,0 2 3,2 0 0,0 0 0,4 8 12"),
        (60_000, format!("{add}; GATE; {fill}"), "7 14 0,0 2 3,2 0 0,0 0 0,4 8 12"),
        (300, format!("{add}; GATE; ALTER TABLE gate COMMENT ''; {joined}"), "7 14 0,0 2 3,2 0 0,0 0 0,4 8 12"),
        (300, format!("{add}; {fill}; GATE; ALTER TABLE t DROP n"), "7 14 0,0 2 3,2 0 0,0 0 0,4 8 12"),
    ] {
        let tables =
            format!("CREATE TABLE t (id INT PRIMARY KEY, n INT); INSERT INTO t SELECT seq, seq FROM seq_1_to_{rows}");
        loaded(&sandbox, "sc_beside", &tables).await;
        written_during_a_stop(&sandbox, "sc_beside", &sql, writes).await?;
        let found = "SELECT GROUP_CONCAT(CONCAT_WS(' ', a, b, c) ORDER BY id) FROM sc_beside.t WHERE id < 5";
        assert_eq!(value(&sandbox, found).await?, expected, "{sql}");
    }
    Ok(())
}

async fn a_move_goes_around_the_rows_that_clients_have_copied() -> Outcome {
    let sandbox = shared().await;
    let sql = "CREATE TABLE u (id INT PRIMARY KEY, n INT); GATE; INSERT INTO u SELECT id, n FROM t AS source; ALTER TABLE t DROP n";
    for rows in [300, 60_000] {
        let tables =
            format!("CREATE TABLE t (id INT PRIMARY KEY, n INT); INSERT INTO t SELECT seq, seq FROM seq_1_to_{rows}");
        loaded(&sandbox, "sc_around", &tables).await;
        written_during_a_stop(&sandbox, "sc_around", sql, &format!("INSERT INTO u VALUES (2, 2), ({rows}, {rows})"))
            .await?;
        assert_eq!(value(&sandbox, "SELECT SUM(n = id) FROM sc_around.u").await?, rows.to_string());
    }
    // A duplicate that is the statement's own still fails it.
    loaded(&sandbox, "sc_around", ORDERS).await;
    let sql = "CREATE TABLE u (id VARBINARY(9) PRIMARY KEY, one INT UNIQUE); INSERT INTO u SELECT id, 1 FROM t";
    let failed = schema(&sandbox, &["apply", "--yes", "--database", "sc_around", "-e", sql]);
    assert_says(&failed.expect_code(6), &["Duplicate"]);
    schema(&sandbox, &["abort", "--yes"]).expect_code(0);
    Ok(())
}

async fn a_replay_comes_before_a_new_constraint() -> Outcome {
    let sandbox = shared().await;
    loaded(&sandbox, "sc_unique", ORDERS).await;
    let sql = "ALTER TABLE t ADD cents INT NOT NULL DEFAULT 0; UPDATE t SET cents = total * 100; GATE; \
               ALTER TABLE t ADD UNIQUE (cents); INSERT INTO gate VALUES (2); ALTER TABLE t DROP total";
    let writes = "INSERT INTO t (id, total) VALUES ('a', 1000), ('b', 2000)";
    written_during_a_stop(&sandbox, "sc_unique", sql, writes).await?;
    assert_eq!(cents(&sandbox, "sc_unique", "'a', 'b'").await, "100000,200000");
    Ok(())
}

async fn a_replay_repairs_rows_under_the_mirror_of_a_new_check() -> Outcome {
    let sandbox = shared().await;
    loaded(&sandbox, "sc_mirror", ORDERS).await;
    let sql = "ALTER TABLE t ADD cents INT NOT NULL DEFAULT 0; UPDATE t SET cents = total * 100; \
               ALTER TABLE t ADD CHECK (cents > 0); ALTER TABLE t DROP total";
    let config = quick_config(&sandbox);
    let apply = ["apply", "--yes", "--database", "sc_mirror", "--method", "shadow-table", "-e", sql];
    let mut run = Running::start(config.path(), &apply);
    assert!(run.until("rows_finished", 1));
    // The client goes on until the mirror rejects its rows.
    let (mut inserted, insert) = (0, |n: u32| format!("INSERT INTO t (id, total) VALUES ('new{n}', 1)"));
    while sandbox.nodes()[1].execute_in("sc_mirror", &insert(inserted)).await.is_ok() {
        inserted += 1;
    }
    assert_eq!(run.end(), 0);
    assert_eq!(value(&sandbox, "SELECT COUNT(*) FROM sc_mirror.t WHERE cents = 100").await?, inserted.to_string());
    Ok(())
}

async fn a_replay_comes_before_the_row_check_of_a_roll() -> Outcome {
    let sandbox = shared().await;
    loaded(
        &sandbox,
        "sc_narrow",
        &format!("{ORDERS}; CREATE TABLE gate (id INT PRIMARY KEY); INSERT INTO gate VALUES (1)"),
    )
    .await;
    let sql = "ALTER TABLE t ADD cents BIGINT DEFAULT -1; UPDATE t SET cents = total * 100; INSERT INTO gate VALUES (1); \
               ALTER TABLE t MODIFY cents INT UNSIGNED; ALTER TABLE t DROP total";
    let config = crate::migrate::config(&sandbox, "1ms");
    let stopped = schema_with(
        &config,
        &["apply", "--yes", "--accept", "conversion-window", "--database", "sc_narrow", "-e", sql],
    );
    assert_says(&stopped.expect_code(6), &["Duplicate"]);
    sandbox.nodes()[1].execute_in("sc_narrow", "DELETE FROM gate; INSERT INTO t (id, total) VALUES ('new', 1)").await?;
    assert_says(&schema_with(&config, &["resume", "--yes"]).expect_code(0), &["out of rotation"]);
    assert_eq!(cents(&sandbox, "sc_narrow", "'new'").await, "100");
    Ok(())
}

async fn a_unique_value_may_pass_from_one_row_to_another() -> Outcome {
    let sandbox = shared().await;
    loaded(&sandbox, "sc_passed", ORDERS).await;
    let run = held(quick_config(&sandbox).path(), "sc_passed", &[], &TO_CENTS.replace("INT", "INT UNIQUE"));
    let writes = "UPDATE t SET total = 1000 WHERE id = '3'; UPDATE t SET total = total + 1 WHERE id IN ('1', '2'); \
                  UPDATE t SET total = 9.005 WHERE id = '8'";
    sandbox.nodes()[1].execute_in("sc_passed", writes).await?;
    stops(&sandbox, run, &["Duplicate entry '901'", "in the row id = 0x38"]);
    assert_eq!(cents(&sandbox, "sc_passed", "'1', '2', '3'").await, "201,301,100000");
    sandbox.nodes()[1].execute_in("sc_passed", "UPDATE t SET total = 2000 WHERE id = '8'").await?;
    assert_eq!(resumed(&sandbox, &[]).0, 0);
    assert_eq!(cents(&sandbox, "sc_passed", "'8'").await, "200000");
    Ok(())
}

async fn a_clients_value_survives_a_cascade_of_its_key_and_the_replay_of_nulls() -> Outcome {
    let sandbox = shared().await;
    let tables = "CREATE TABLE p (id INT PRIMARY KEY); INSERT INTO p SELECT seq FROM seq_1_to_9;
        CREATE TABLE t (id INT PRIMARY KEY, total INT, FOREIGN KEY (id) REFERENCES p (id) ON UPDATE CASCADE);
        INSERT INTO t SELECT seq, seq FROM seq_1_to_8";
    loaded(&sandbox, "sc_survives", tables).await;
    let sql = TO_CENTS.replace("ALTER TABLE t DROP", "GATE; ALTER TABLE t DROP");
    let writes = "UPDATE t SET cents = 7 WHERE id = 1; UPDATE p SET id = 0 WHERE id = 1";
    written_during_a_stop(&sandbox, "sc_survives", &sql, writes).await?;
    assert_eq!(cents(&sandbox, "sc_survives", "0, 2").await, "7,200");

    loaded(
        &sandbox,
        "sc_survives",
        &format!("{tables}; CREATE TABLE gate (id INT PRIMARY KEY); INSERT INTO gate VALUES (1)"),
    )
    .await;
    let sql = "ALTER TABLE t ADD n INT, ADD cents INT; UPDATE t SET n = total, cents = total * 100; INSERT INTO gate VALUES (1); \
               ALTER TABLE t MODIFY n INT NOT NULL";
    schema(&sandbox, &["apply", "--yes", "--database", "sc_survives", "-e", sql]).expect_code(6);
    sandbox.nodes()[1]
        .execute_in("sc_survives", "DELETE FROM gate; INSERT INTO t (id, total, cents) VALUES (9, 1, 7)")
        .await?;
    assert_says(&schema(&sandbox, &["resume", "--yes"]).expect_code(6), &["id = 9: stored is n = NULL, cents = 7"]);
    schema(&sandbox, &["abort", "--yes"]).expect_code(0);
    Ok(())
}

/// No run pauses behind a fence, so the events of these statements hold it.
const MEANWHILE: &str =
    "CREATE TABLE a (id INT PRIMARY KEY); INSERT INTO a VALUES (1); CREATE TABLE b (id INT PRIMARY KEY)";

async fn a_fenced_source_is_compared_with_its_start() -> Outcome {
    let sandbox = shared().await;
    let config = quick_config(&sandbox);
    let sql = format!("UPDATE t SET note = total; {MEANWHILE}; ALTER TABLE t DROP total");
    for (writes, code) in [("DELETE FROM t WHERE id = '1'", 0), ("UPDATE t SET total = 0 WHERE id = '1'", 6)] {
        loaded(&sandbox, "sc_fence", ORDERS).await;
        let mut run = Running::in_step(config.path(), &["apply", "--yes", "--database", "sc_fence", "-e", &sql]);
        assert!(run.until("rows_finished", 1));
        for fenced in ["UPDATE t SET id = 'x' WHERE id = '2'", "INSERT INTO t (id) VALUES ('y')"] {
            let answer = sandbox.nodes()[2].execute_in("sc_fence", fenced).await;
            assert!(answer.is_err_and(|error| error.to_string().contains("holds this table")), "{fenced}");
        }
        // The triggers let the migration's own session pass.
        sandbox.nodes()[1].execute_in("sc_fence", &format!("SET @galera_schema_run = 1; {writes}")).await?;
        run.let_go();
        let (ended, last) = run.end_with_reason();
        assert_eq!((ended, last.contains("1 row(s) of sc_fence.t were written past")), (code, code == 6), "{last}");
    }
    assert_says(
        &schema_with(config.path(), &["resume", "--yes"]).expect_code(6),
        &["written past", "Next: schema abort"],
    );
    schema_with(config.path(), &["abort", "--yes"]);
    assert_eq!(value(&sandbox, "SELECT total FROM sc_fence.t WHERE id = '1'").await?, "0.000");
    Ok(())
}

async fn a_backfill_without_a_check_goes_by_the_signs() -> Outcome {
    let sandbox = shared().await;
    // The migration's own rebuild gives the table another id too.
    let sql = "ALTER TABLE t ADD token TEXT; UPDATE t SET token = CONCAT(total, UUID()); ALTER TABLE t FORCE; ALTER TABLE t DROP total";
    let local_drop =
        "SELECT trigger_name INTO @name FROM information_schema.triggers WHERE trigger_schema = 'sc_signs' LIMIT 1;
        SET wsrep_on = 0; EXECUTE IMMEDIATE CONCAT('DROP TRIGGER ', @name)";
    for (meanwhile, sign) in [
        ("UPDATE t SET total = 1 WHERE id = '2'", None),
        ("TRUNCATE t", Some("replaced, truncated or rebuilt")),
        (local_drop, Some("node n2 has lost one of the run's triggers")),
    ] {
        loaded(&sandbox, "sc_signs", ORDERS).await;
        let plan = schema(&sandbox, &["plan", "--database", "sc_signs", "-e", sql]);
        assert_says(&plan, &["cannot be checked before its source goes, because it gives other values each time"]);
        let run = held(quick_config(&sandbox).path(), "sc_signs", &[], sql);
        sandbox.nodes()[1].execute_in("sc_signs", meanwhile).await?;
        let Some(sign) = sign else {
            schema(&sandbox, &["resume"]).expect_code(0);
            assert_eq!(run.end(), 0);
            continue;
        };
        stops(&sandbox, run, &[sign]);
        assert!(resumed(&sandbox, &[]).1.contains(sign), "the sign stays on record");
        assert_eq!(resumed(&sandbox, &["--accept", "copied-meanwhile"]).0, 0);
    }
    Ok(())
}

async fn a_stopped_fence_records_writes() -> Outcome {
    let sandbox = shared().await;
    let tables = "CREATE TABLE p (id INT PRIMARY KEY); INSERT INTO p VALUES (1), (2);
        CREATE TABLE t (id INT PRIMARY KEY, p INT, stock CHAR(9), CONSTRAINT of_p FOREIGN KEY (p) REFERENCES p (id) ON DELETE CASCADE);
        INSERT INTO t VALUES (1, 1, '500'), (2, 2, 'n/a')";
    let fails = "UPDATE t SET p = p + 0 * stock";
    for (sql, write) in [
        (
            "ALTER TABLE t RENAME COLUMN stock TO was; ALTER TABLE t ADD stock INT; UPDATE t SET stock = was"
                .to_owned(),
            "UPDATE t SET stock = 1",
        ),
        (format!("LOCK TABLES t WRITE; DELETE FROM t WHERE id = 3; {fails}; UNLOCK TABLES"), "UPDATE t SET stock = 1"),
        (
            format!(
                "ALTER TABLE t DROP FOREIGN KEY of_p; {fails}; ALTER TABLE t ADD FOREIGN KEY (p) REFERENCES p (id) ON DELETE CASCADE"
            ),
            "REPLACE INTO p VALUES (1); UPDATE t SET stock = 1",
        ),
    ] {
        loaded(&sandbox, "sc_stop", tables).await;
        schema(&sandbox, &["apply", "--yes", "--database", "sc_stop", "-e", &sql]).expect_code(6);
        sandbox.nodes()[1].execute_in("sc_stop", write).await?;
        assert_says(&schema(&sandbox, &["resume", "--yes"]).expect_code(6), &["while the run stood still"]);
        schema(&sandbox, &["abort", "--yes"]).expect_code(0);
    }
    Ok(())
}

async fn writes_past_a_stopped_fence_are_not_replayed_through_a_trigger() -> Outcome {
    let sandbox = shared().await;
    loaded(
        &sandbox,
        "sc_after",
        &format!("{ORDERS}; CREATE TRIGGER seen AFTER UPDATE ON t FOR EACH ROW SET @seen = 1"),
    )
    .await;
    let sql = TO_CENTS.replace("ALTER TABLE t DROP", "INSERT INTO late VALUES (1); ALTER TABLE t DROP");
    sandbox.nodes()[0]
        .execute_in("sc_after", "CREATE TABLE late (id INT PRIMARY KEY); INSERT INTO late VALUES (1)")
        .await?;
    assert_says(
        &schema(&sandbox, &["apply", "--yes", "--database", "sc_after", "-e", &sql]).expect_code(6),
        &["Duplicate"],
    );
    let writes = "DELETE FROM late; UPDATE t SET total = 9, id = '0' WHERE id = '1'; INSERT INTO t (id, total) VALUES ('new', 5)";
    sandbox.nodes()[1].execute_in("sc_after", writes).await?;
    assert_says(&schema(&sandbox, &["resume", "--yes"]).expect_code(6), &["Clients have written 2 row(s)"]);
    schema(&sandbox, &["abort", "--yes"]);
    assert_eq!(value(&sandbox, "SELECT total FROM sc_after.t WHERE id = 'new'").await?.parse(), Ok(5.0));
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
