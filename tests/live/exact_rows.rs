//! A large row change is exact, or it asks first. Under a `max_stall` of 20 ms, a few thousand rows are large.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use galera_schema::sandbox::Sandbox;
use mysql_async::prelude::Queryable;
use serde_json::Value;
use tokio::task::JoinHandle;

use crate::cached_statements::held;
use crate::folders::{assert_says, value};
use crate::resume::quick_config;
use crate::shadow_table::tripwire::{End, Tripwire};
use crate::shadow_table::{loaded, schema_under};
use crate::sites::Outcome;
use crate::support::{Ran, Test, schema, shared};

pub fn tests() -> Vec<Test> {
    vec![
        test!(Quick, only_the_listed_shapes_run_without_a_fence),
        test!(Quick, a_long_fence_asks_only_beside_writers_and_tears_no_transfer),
        test!(Long, an_unplanned_fence_notices_writes_during_a_stop),
        test!(Quick, a_statement_that_fails_leaves_no_row_changed),
        test!(Quick, what_weakens_the_sql_is_asked),
        test!(Quick, archiving_leaves_each_row_in_one_table),
        test!(Full, a_condition_that_is_always_true_is_none),
        test!(Full, a_new_table_is_a_picture_of_one_instant),
        test!(Long, a_fill_leaves_a_clients_value_alone_whatever_the_default),
        test!(Full, a_fill_reaches_the_rows_that_clients_move),
        test!(Long, fills_that_divide_the_rows_leave_none_out),
        test!(Full, a_cleared_value_is_a_clients),
        test!(Full, a_file_that_is_corrected_after_an_abort_asks_before_its_source_goes),
    ]
}

const ROWS: u64 = 6000;
const LOCK_WAIT_TIMEOUT: u16 = 1205;
const TABLES: &str = "CREATE TABLE bank (id INT PRIMARY KEY); INSERT INTO bank VALUES (1), (2);
    CREATE TABLE t (id INT PRIMARY KEY, bank INT, v INT, code VARCHAR(9) UNIQUE);
    INSERT INTO t SELECT seq, 1, 100, CONCAT('c', seq) FROM seq_1_to_6000; ANALYZE TABLE t; CREATE TABLE old LIKE t;
    CREATE TABLE log (id INT AUTO_INCREMENT PRIMARY KEY, v INT);";
const LOGGED: &str = "CREATE TRIGGER logs AFTER UPDATE ON t FOR EACH ROW INSERT INTO log (v) VALUES (NEW.id)";

fn run(sandbox: &Sandbox, database: &str, command: &[&str], sql: &str) -> Ran {
    schema_under(sandbox, "max_stall = \"20ms\"", &[command, &["--database", database, "-e", sql]].concat())
}

/// A client that sends one statement after another.
pub struct Writer {
    is_stopped: Arc<AtomicBool>,
    task: JoinHandle<Writes>,
}

#[derive(Debug, Default)]
pub struct Writes {
    changed_rows: u64,
    rejected: u64,
}

impl Writer {
    /// `statement` gets a row's id, which goes all over the table.
    pub async fn start(sandbox: &Sandbox, database: &str, statement: fn(u64) -> String) -> Self {
        let mut client = sandbox.nodes()[0].connect().await.unwrap();
        client.query_drop(format!("USE {database}")).await.unwrap();
        let is_stopped = Arc::new(AtomicBool::new(false));
        let must_stop = is_stopped.clone();
        let task = tokio::spawn(async move {
            let mut writes = Writes::default();
            for turn in (0..).take_while(|_| !must_stop.load(Ordering::Relaxed)) {
                match client.query_drop(statement(1 + turn * 2477 % ROWS)).await {
                    Ok(()) => writes.changed_rows += client.affected_rows(),
                    Err(mysql_async::Error::Server(error)) if error.code == LOCK_WAIT_TIMEOUT => writes.rejected += 1,
                    Err(mysql_async::Error::Server(error)) if error.code == 1213 => {}
                    Err(error) => panic!("{error}"),
                }
                tokio::time::sleep(std::time::Duration::from_millis(3)).await;
            }
            writes
        });
        Self { is_stopped, task }
    }

    pub async fn stop(self) -> Writes {
        self.is_stopped.store(true, Ordering::Relaxed);
        self.task.await.unwrap()
    }
}

/// The tables of a plan's fences against ordinary writes, once for each fence.
fn fenced_tables(plan: &Value) -> String {
    let watches = plan["statements"].as_array().unwrap().iter().filter_map(|it| it["watches"].as_array()).flatten();
    let is_fence =
        |it: &&Value| it["narrow"] != true && (it["replay"].is_null() || it["replays_only_after_stop"] == true);
    let mut tables = Vec::from_iter(watches.filter(is_fence).map(|it| it["table"]["table"].as_str().unwrap()));
    tables.sort_unstable();
    tables.join(" ")
}

async fn only_the_listed_shapes_run_without_a_fence() -> Outcome {
    const CASCADES: &str =
        "ALTER TABLE t ADD FOREIGN KEY (bank) REFERENCES bank (id) ON UPDATE CASCADE ON DELETE SET NULL";
    const FILL: &str = "ALTER TABLE t ADD w INT; UPDATE t SET w = v * 100";
    let sandbox = shared().await;
    let renumbering = (1..=20).map(|it| format!("UPDATE t SET v = v + {it};")).collect::<String>();
    let fill_and_drop = format!("{FILL}; ALTER TABLE t DROP v");
    let on_plain_table = [
        (FILL, ""),
        (&fill_and_drop, ""),
        ("DELETE FROM t WHERE v > 0", ""),
        ("UPDATE t SET note = FLOOR(RAND() * 9) WHERE note IS NULL", ""),
        ("UPDATE t SET note = IF(RAND() < 0.5, 1, NULL) WHERE note IS NULL", "t"),
        (
            "CREATE TRIGGER clears BEFORE UPDATE ON t FOR EACH ROW SET NEW.note = NULLIF(NEW.note, 0);
             UPDATE t SET note = v WHERE note IS NULL",
            "t",
        ),
        ("INSERT INTO old SELECT * FROM t WHERE v > 0; SELECT COUNT(*) FROM old; DELETE FROM t WHERE v > 0", ""),
        (
            "INSERT INTO old SELECT * FROM t WHERE v > 0; SELECT (SELECT id FROM old); DELETE FROM t WHERE v > 0",
            "old t",
        ),
        ("UPDATE t SET v = 7 WHERE v = 100", "t"),
        ("UPDATE t SET code = UPPER(code)", "t"),
        ("CREATE TABLE n (id INT PRIMARY KEY, v INT); INSERT INTO n SELECT id, v FROM t", ""),
        ("INSERT INTO old SELECT * FROM t WHERE v > 0; DELETE FROM t WHERE v > 0", ""),
        ("INSERT INTO old SELECT s.* FROM t AS s WHERE s.V > 0; DELETE FROM `t` WHERE (`v` > 0)", ""),
        ("UPDATE t SET v = v * 100", "t"),
        ("ALTER TABLE t ADD at TIMESTAMP NULL ON UPDATE NOW(); UPDATE t SET at = FROM_UNIXTIME(v)", "t"),
        (
            "CREATE TRIGGER counts BEFORE INSERT ON old FOR EACH ROW SET NEW.v = (SELECT MIN(id) FROM t);
             INSERT INTO old SELECT * FROM t WHERE v > 0; DELETE FROM t WHERE v > 0",
            "old t",
        ),
        ("UPDATE t SET v = v * 100, bank = 2 WHERE bank = 1", "t"),
        (&renumbering, "t"),
        ("UPDATE t SET v = 7 WHERE v = 100; UPDATE t SET v = 100 WHERE v = 7 AND bank = 1", "t"),
        ("ALTER TABLE t CHANGE v was INT, ADD v INT; UPDATE t SET v = was * 2", "t"),
        ("INSERT INTO old SELECT * FROM t WHERE v > 0; DELETE FROM t WHERE v > 1", "old t"),
        ("INSERT INTO old SELECT * FROM t; RENAME TABLE t TO was", "old t"),
    ];
    let beside_trigger =
        [(FILL, ""), (&fill_and_drop, "t"), (&format!("DROP TRIGGER logs; UPDATE t SET bank = 2; {LOGGED}"), "t")];
    let with_parent = [("UPDATE t SET v = v + bank", "bank t")];
    for (more, cases) in [
        ("ALTER TABLE t ADD note INT; ALTER TABLE old ADD note INT", &on_plain_table[..]),
        (LOGGED, &beside_trigger),
        (CASCADES, &with_parent),
    ] {
        loaded(&sandbox, "er_shapes", &format!("{TABLES} {more}")).await;
        for (sql, fenced) in cases {
            let plan = run(&sandbox, "er_shapes", &["plan", "--format", "json", "--accept", "writes-rejected"], sql);
            assert_eq!(fenced_tables(&serde_json::from_str(&plan.expect_code(0).stdout)?), *fenced, "{more}: {sql}");
        }
    }
    Ok(())
}

async fn a_long_fence_asks_only_beside_writers_and_tears_no_transfer() -> Outcome {
    const SCALE: &str = "UPDATE t SET v = v * 100";
    const TOTAL: &str = "SELECT SUM(v) FROM er_bank.t";
    let sandbox = shared().await;
    loaded(&sandbox, "er_bank", TABLES).await;
    assert_says(&run(&sandbox, "er_bank", &["plan"], SCALE).expect_code(0), &["Writes to er_bank.t fail for about"]);
    assert_says(&run(&sandbox, "er_bank", &["apply", "--yes"], SCALE).expect_code(0), &["Fences rejected writes for"]);
    let transfer = |id| format!("UPDATE t SET v = v + IF(id = {id}, 5, -5) WHERE id IN ({id}, {})", ROWS + 1 - id);
    let writer = Writer::start(&sandbox, "er_bank", transfer).await;
    let asked = run(&sandbox, "er_bank", &["apply", "--yes"], SCALE).expect_code(3);
    assert_says(&asked, &["--accept writes-rejected", "--accept row-by-row"]);
    assert_eq!(value(&sandbox, TOTAL).await?, "60000000");
    run(&sandbox, "er_bank", &["apply", "--yes", "--accept", "writes-rejected"], SCALE).expect_code(0);
    let writes = writer.stop().await;
    assert!(writes.changed_rows > 0 && writes.rejected > 0, "{writes:?}");
    assert_eq!(value(&sandbox, TOTAL).await?, "6000000000");
    Ok(())
}

async fn an_unplanned_fence_notices_writes_during_a_stop() -> Outcome {
    const MIGRATION: &str = "ALTER TABLE `st_stop`.old COMMENT 'x'; UPDATE `st_stop`.t SET v = v * 2";
    let sandbox = shared().await;
    let (wire, node) = (Tripwire::before(&sandbox).await, &sandbox.nodes()[0]);
    const REPLACED: &str = "CREATE TABLE new LIKE t; INSERT INTO new SELECT * FROM t; RENAME TABLE t TO gone, new TO t";
    const TRANSFER: &str = "UPDATE t SET v = v + IF(id = 1, 5, -5) WHERE id IN (1, 60000)";
    for meanwhile in [None, Some((TRANSFER, "written 2 row(s)")), Some((REPLACED, "was without the run's triggers"))] {
        loaded(&sandbox, "st_stop", TABLES).await;
        // The plan takes the UPDATE for small. The table grows before it runs.
        let apply = ["apply", "--accept", "writes-rejected", "-D", "st_stop", "-e", MIGRATION];
        assert!(matches!(wire.hold_back(&apply, |step| step.sql.starts_with("ALTER TABLE")).await, End::Killed(_)));
        node.execute("USE st_stop; INSERT INTO t (id, v) SELECT seq, 100 FROM seq_6001_to_60000; ANALYZE TABLE t")
            .await?;
        // A write before the first chunk does no harm, although the fence's triggers are there during the trial.
        assert!(matches!(wire.hold_back(&["resume"], |step| step.sql.contains("BETWEEN")).await, End::Killed(_)));
        node.execute("UPDATE st_stop.t SET bank = 2 WHERE id = 1").await?;
        // The chunks of the trial test for an overflow. The run is killed at the second real one.
        let is_later_chunk =
            |sql: &str| sql.starts_with("UPDATE") && sql.contains("`id` >") && !sql.contains("BETWEEN");
        let end = wire.hold_back(&["resume"], move |step| is_later_chunk(&step.sql)).await;
        assert!(matches!(end, End::Killed(_)), "{end:?}");
        assert_eq!(value(&sandbox, "SELECT COUNT(DISTINCT v) FROM st_stop.t").await?, "2");
        if let Some((sql, words)) = meanwhile {
            node.execute_in("st_stop", sql).await?;
            let mut resume = vec!["resume"];
            if sql == REPLACED {
                assert_says(&schema(&sandbox, &["resume", "--yes"]).expect_code(3), &["was made anew"]);
                resume.push("--accept=pass-over");
            }
            let stopped = schema(&sandbox, &[&resume[..], &["--yes"]].concat()).expect_code(6);
            assert_says(&stopped, &[words, "stood still"]);
            assert!(sql != TRANSFER || stopped.stdout.contains("Triggers named"), "{}", stopped.stdout);
            resume.push("--accept=copied-meanwhile");
            wire.finish(&resume).await;
        } else {
            wire.finish(&["resume"]).await;
            assert_eq!(value(&sandbox, "SELECT SUM(v) FROM st_stop.t").await?, "12000000");
        }
        assert_eq!(
            value(&sandbox, "SELECT COUNT(*) FROM information_schema.triggers WHERE trigger_schema = 'st_stop'")
                .await?,
            "0"
        );
    }
    Ok(())
}

async fn a_statement_that_fails_leaves_no_row_changed() -> Outcome {
    const PICKY: &str = "CREATE TRIGGER picky BEFORE UPDATE ON t FOR EACH ROW
        IF NEW.id = 5999 THEN SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = 'not this row'; END IF";
    let sandbox = shared().await;
    for (more, sql, error) in [
        ("DO 0", "UPDATE t SET v = 1, code = CONCAT('d', IF(id = 5999, 1, id))", "Duplicate entry"),
        (PICKY, "UPDATE t SET v = 1", "not this row"),
        (LOGGED, "UPDATE t SET v = IF(id = 5999, 1e12, 1)", "Out of range"),
    ] {
        loaded(&sandbox, "er_fails", &format!("{TABLES} {more}")).await;
        assert_says(&run(&sandbox, "er_fails", &["apply", "--yes"], sql).expect_code(5), &[error]);
        assert_eq!(value(&sandbox, "SELECT SUM(v <> 100) FROM er_fails.t").await?, "0", "{sql}");
    }
    Ok(())
}

async fn what_weakens_the_sql_is_asked() -> Outcome {
    let sandbox = shared().await;
    loaded(&sandbox, "er_asks", &format!("{TABLES} CREATE SEQUENCE numbers INCREMENT BY 0")).await;
    for (sql, code) in [
        ("REPLACE INTO old SELECT * FROM t", "no-rollback"),
        ("UPDATE t SET v = NEXTVAL(numbers)", "no-rollback"),
        ("CREATE TEMPORARY TABLE mine (id INT PRIMARY KEY); INSERT INTO mine VALUES (1)", "temporary-table"),
    ] {
        assert_says(&run(&sandbox, "er_asks", &["apply", "--yes"], sql).expect_code(3), &[&format!("--accept {code}")]);
        run(&sandbox, "er_asks", &["apply", "--yes", "--accept", code], sql).expect_code(0);
    }
    Ok(())
}

async fn a_condition_that_is_always_true_is_none() -> Outcome {
    let sandbox = shared().await;
    loaded(&sandbox, "er_all", TABLES).await;
    for sql in ["DELETE FROM bank WHERE 1 = 1", "DELETE FROM bank WHERE true"] {
        assert_says(&run(&sandbox, "er_all", &["apply"], sql).expect_code(3), &["--accept data-loss"]);
    }
    run(&sandbox, "er_all", &["apply"], "DELETE bank FROM bank JOIN (SELECT 2 AS id) one USING (id)").expect_code(0);
    assert_eq!(value(&sandbox, "SELECT GROUP_CONCAT(id) FROM er_all.bank").await?, "1");
    Ok(())
}

async fn archiving_leaves_each_row_in_one_table() -> Outcome {
    const ARCHIVE: &str = "INSERT INTO old SELECT * FROM t WHERE id % 10; DELETE FROM t WHERE id % 10";
    const LEDGER: &str = "SELECT CONCAT_WS(' ', COUNT(*), COUNT(DISTINCT id), SUM(v - 100)) \
                          FROM (SELECT * FROM er_archive.t UNION ALL SELECT * FROM er_archive.old) every";
    let sandbox = shared().await;
    loaded(&sandbox, "er_archive", TABLES).await;
    let writer = Writer::start(&sandbox, "er_archive", |id| format!("UPDATE t SET v = v + 1 WHERE id = {id}")).await;
    assert_says(
        &run(&sandbox, "er_archive", &["apply", "--yes"], ARCHIVE).expect_code(0),
        &["5400 rows changed", "chunks"],
    );
    let writes = writer.stop().await;
    assert_eq!(writes.rejected, 0);
    assert_eq!(value(&sandbox, LEDGER).await?, format!("{ROWS} {ROWS} {}", writes.changed_rows));
    assert_eq!(value(&sandbox, "SELECT COUNT(*) FROM er_archive.t").await?, "600");
    Ok(())
}

async fn a_new_table_is_a_picture_of_one_instant() -> Outcome {
    const COPY: &str = "CREATE TABLE n (id INT PRIMARY KEY, v INT); INSERT INTO n SELECT id, v FROM t";
    let sandbox = shared().await;
    loaded(&sandbox, "er_picture", TABLES).await;
    let transfer =
        |id| format!("UPDATE t SET v = v + IF(id = {id}, {id}, -{id}) WHERE id IN ({id}, {})", ROWS + 1 - id);
    let writer = Writer::start(&sandbox, "er_picture", transfer).await;
    run(&sandbox, "er_picture", &["apply", "--yes"], COPY).expect_code(0);
    assert!(writer.stop().await.changed_rows > 0);
    assert_eq!(value(&sandbox, "SELECT CONCAT(COUNT(*), ' ', SUM(v)) FROM er_picture.n").await?, "6000 600000");
    Ok(())
}

async fn a_fill_leaves_a_clients_value_alone_whatever_the_default() -> Outcome {
    let sandbox = shared().await;
    for default in ["NULL", "'MINE'", "'no one'", "(CONCAT('no', 'ne'))"] {
        loaded(&sandbox, "er_values", TABLES).await;
        let fill = format!("ALTER TABLE t ADD label VARCHAR(9) DEFAULT {default}; UPDATE t SET label = code");
        // The handler lets the new release start before its column is there.
        let store = |id| {
            format!(
                "BEGIN NOT ATOMIC DECLARE EXIT HANDLER FOR 1054 DO 0; UPDATE t SET label = 'mine', v = 0 WHERE id = {id}; END"
            )
        };
        let writer = Writer::start(&sandbox, "er_values", store).await;
        run(&sandbox, "er_values", &["apply", "--yes", "--method", "toi", "--accept", "write-stall"], &fill)
            .expect_code(0);
        writer.stop().await;
        let wrong = "SELECT SUM(NOT label <=> IF(v, code, 'mine')) FROM er_values.t";
        assert_eq!(value(&sandbox, wrong).await?, "0", "{default}");
    }
    Ok(())
}

async fn a_fill_reaches_the_rows_that_clients_move() -> Outcome {
    const FOLLOWS: &str = "CREATE TABLE head (id INT PRIMARY KEY) SELECT id FROM t; CREATE TABLE neck (id INT PRIMARY KEY) SELECT id FROM t;
        ALTER TABLE neck ADD FOREIGN KEY (id) REFERENCES head (id) ON UPDATE CASCADE;
        ALTER TABLE t ADD FOREIGN KEY (id) REFERENCES neck (id) ON UPDATE CASCADE";
    let sandbox = shared().await;
    let directly: fn(u64) -> String = |id| format!("UPDATE t SET id = -id WHERE id = {id}");
    let by_cascade: fn(u64) -> String = |id| format!("UPDATE head SET id = -id WHERE id = {id}");
    for (more, moves) in [("DO 0", directly), (FOLLOWS, by_cascade)] {
        loaded(&sandbox, "er_moved", &format!("{TABLES} {more}")).await;
        let writer = Writer::start(&sandbox, "er_moved", moves).await;
        let apply = ["apply", "--yes", "--method", "toi", "--accept", "write-stall"];
        run(&sandbox, "er_moved", &apply, "ALTER TABLE t ADD w INT; UPDATE t SET w = v").expect_code(0);
        let writes = writer.stop().await;
        assert!(writes.changed_rows > 0 && writes.rejected > 0, "{writes:?}");
        assert_eq!(value(&sandbox, "SELECT SUM(w IS NULL) FROM er_moved.t").await?, "0", "{more}");
    }
    Ok(())
}

async fn fills_that_divide_the_rows_leave_none_out() -> Outcome {
    const FILLS: &str = "ALTER TABLE t ADD w INT; UPDATE t SET w = 1 WHERE v <= 100; UPDATE t SET w = 2 WHERE v > 100";
    let sandbox = shared().await;
    loaded(&sandbox, "er_divided", &format!("{TABLES} UPDATE t SET v = 200 WHERE id % 2")).await;
    let writer = Writer::start(&sandbox, "er_divided", |id| format!("UPDATE t SET v = 300 - v WHERE id = {id}")).await;
    let apply = ["apply", "--yes", "--method", "toi", "--accept", "write-stall"];
    assert_says(&run(&sandbox, "er_divided", &apply, FILLS).expect_code(0), &["It was replayed on them"]);
    writer.stop().await;
    assert_eq!(value(&sandbox, "SELECT SUM(w IS NULL) FROM er_divided.t").await?, "0");
    Ok(())
}

const FILL_AND_DROP: &str = "ALTER TABLE t ADD w INT; UPDATE t SET w = v * 2; ALTER TABLE t DROP v";

async fn a_cleared_value_is_a_clients() -> Outcome {
    let sandbox = shared().await;
    loaded(&sandbox, "er_cleared", TABLES).await;
    let run = held(quick_config(&sandbox).path(), "er_cleared", &["--accept", "keep-client-values"], FILL_AND_DROP);
    let writes = "UPDATE t SET w = NULL WHERE id = 1; UPDATE t SET v = 4 WHERE id = 2";
    sandbox.nodes()[1].execute_in("er_cleared", writes).await?;
    schema(&sandbox, &["resume"]).expect_code(0);
    assert_eq!(run.end(), 0);
    let found = "SELECT GROUP_CONCAT(IFNULL(w, '-') ORDER BY id) FROM er_cleared.t WHERE id <= 3";
    assert_eq!(value(&sandbox, found).await?, "-,8,200");
    Ok(())
}

async fn a_file_that_is_corrected_after_an_abort_asks_before_its_source_goes() -> Outcome {
    let sandbox = shared().await;
    loaded(&sandbox, "er_corrected", TABLES).await;
    let file = tempfile::Builder::new().suffix(".sql").tempfile()?;
    let apply = |id: u32| {
        let failing = format!("INSERT INTO bank VALUES ({id}); ALTER TABLE t DROP v");
        std::fs::write(&file, FILL_AND_DROP.replace("ALTER TABLE t DROP v", &failing)).unwrap();
        schema(&sandbox, &["apply", "--yes", "--database", "er_corrected", file.path().to_str().unwrap()])
    };
    apply(1).expect_code(6);
    schema(&sandbox, &["abort", "--yes"]);
    sandbox.nodes()[0].execute_in("er_corrected", "UPDATE t SET v = 4 WHERE id = 2").await?;
    assert_says(&apply(3).expect_code(3), &["copied-meanwhile"]);
    assert_eq!(value(&sandbox, "SELECT v FROM er_corrected.t WHERE id = 2").await?, "4");
    Ok(())
}
