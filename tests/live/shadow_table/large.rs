//! What matters for large tables: work that survives, the proof by ranges, late indexes, and drops outside of TOI.

use std::sync::Arc;

use galera_schema::sandbox::workload::{Figures, Profile, Shop, Workload, broken_invariants};
use galera_schema::sandbox::{Error, Sandbox};
use nix::sys::signal::Signal;

use super::tripwire::{End, Step, Tripwire};
use super::{apply, is_analyze, is_chunk, is_swap, loaded, schema_under};
use crate::folders::{assert_says, value};
use crate::resume::{Running, quick_config};
use crate::running::{assert_all_home, assert_equal, assert_same_rows};
use crate::support::statistics::claim_size;
use crate::support::{Test, caught_up, schema, shared};

pub fn tests() -> Vec<Test> {
    vec![
        test!(Quick, errors_are_retried_or_keep_the_copy),
        test!(Quick, the_proof_repairs_or_refuses_a_range),
        test!(Full, an_odd_value_keeps_the_copy),
        test!(Long, chunks_follow_a_descending_key),
        test!(Full, a_slow_journal_shrinks_no_range),
        test!(Long, sigterm_keeps_the_work),
        test!(Long, a_roll_builds_the_indexes),
        test!(Long, no_file_is_deleted_in_toi),
    ]
}

const WIDEN: &str = "ALTER TABLE t MODIFY n BIGINT";

fn numbers(rows: u64) -> String {
    format!("CREATE TABLE t (id INT PRIMARY KEY, n INT); INSERT INTO t SELECT 2 * seq, seq FROM seq_1_to_{rows}")
}

async fn shadow_of(sandbox: &Sandbox, database: &str) -> Result<String, Error> {
    Ok(format!("{database}.{}", value(sandbox, &format!("SHOW TABLES FROM {database} LIKE 'galera%'")).await?))
}

/// The answer that all nodes give.
async fn on_all(sandbox: &Sandbox, query: &str) -> Result<String, Error> {
    let mut answers = Vec::new();
    for node in sandbox.nodes() {
        caught_up(node).await;
        answers.push(node.value(query).await?.unwrap_or_default());
        assert_eq!(answers.first(), answers.last(), "{query}");
    }
    Ok(answers.swap_remove(0))
}

/// Where the binary logs stand in the program's own domain.
const OWN_GTID: &str = "SELECT REGEXP_SUBSTR(@@gtid_binlog_pos, '1[0-9]{9}-[0-9-]+')";

async fn errors_are_retried_or_keep_the_copy() -> Result<(), Error> {
    const KILLED: u16 = 1317;
    const ERROR_OF_THE_ENGINE: u16 = 1030;
    let sandbox = shared().await;
    let (wire, change) = (Tripwire::before(&sandbox).await, apply("st_survive", WIDEN));
    let at_swap: fn(&Step) -> bool = |step| is_swap(&step.sql);
    for moment in [is_chunk, at_swap] {
        loaded(&sandbox, "st_survive", &numbers(900)).await;
        assert!(matches!(wire.fail(&change, KILLED, moment).await, (0, Some(_))));
    }
    loaded(&sandbox, "st_survive", &numbers(900)).await;
    assert_eq!(wire.fail(&change, ERROR_OF_THE_ENGINE, is_chunk).await.0, 6);
    assert_eq!(wire.fail(&["resume"], ERROR_OF_THE_ENGINE, at_swap).await.0, 6);
    let end = wire.run(&["resume"], is_chunk).await;
    assert!(matches!(end, End::Exit(0)), "no row is copied again: {end:?}");
    assert!(assert_equal(&sandbox, "st_survive.t").await.contains("bigint"));
    assert_eq!(on_all(&sandbox, "SELECT COUNT(*) FROM st_survive.t").await?, "900");
    Ok(())
}

async fn the_proof_repairs_or_refuses_a_range() -> Result<(), Error> {
    let sandbox = shared().await;
    let (wire, node) = (Tripwire::before(&sandbox).await, &sandbox.nodes()[0]);
    let change = apply("st_ranges", WIDEN);
    let after_first_range = |step: &Step| step.sql.starts_with("REPLACE INTO `galera_schema`.proven_rows");
    loaded(&sandbox, "st_ranges", &numbers(9000)).await;
    for (damage, code) in [
        ("UPDATE {} SET n = NULL WHERE id = 5000", 5),
        ("INSERT INTO {} VALUES (5001, 0)", 5),
        ("DELETE FROM {} WHERE id IN (5000, 18000)", 0),
    ] {
        assert!(matches!(wire.run(&change, after_first_range).await, End::Killed(_)));
        node.execute(&damage.replace("{}", &shadow_of(&sandbox, "st_ranges").await?)).await?;
        schema(&sandbox, &["resume", "--yes"]).expect_code(code);
        assert_eq!(on_all(&sandbox, "SELECT CONCAT(COUNT(*), ' ', SUM(n)) FROM st_ranges.t").await?, "9000 40504500");
    }

    // The ids show a TRUNCATE that comes after the proof.
    loaded(&sandbox, "st_ranges", &numbers(9)).await;
    assert_eq!(wire.intrude(&change, (node, "TRUNCATE st_ranges.t"), is_analyze).await, 6);
    schema(&sandbox, &["resume", "--yes"]).expect_code(5);
    assert_eq!(on_all(&sandbox, "SELECT COUNT(*) FROM st_ranges.t").await?, "0");
    Ok(())
}

async fn an_odd_value_keeps_the_copy() -> Result<(), Error> {
    let sandbox = shared().await;
    let (wire, node) = (Tripwire::before(&sandbox).await, &sandbox.nodes()[0]);
    loaded(&sandbox, "st_odd", &numbers(9).replace("n INT", "n VARCHAR(9)")).await;
    let write = "UPDATE st_odd.t SET n = '1.5' WHERE id = 2";
    assert_eq!(wire.intrude(&apply("st_odd", WIDEN), (node, write), is_chunk).await, 6);
    node.execute("UPDATE st_odd.t SET n = '101' WHERE id = 2").await?;
    let end = wire.run(&["resume"], is_chunk).await;
    assert!(matches!(end, End::Exit(0)), "no row is copied again: {end:?}");
    assert_eq!(on_all(&sandbox, "SELECT MAX(n) FROM st_odd.t").await?, "101");
    Ok(())
}

async fn chunks_follow_a_descending_key() -> Result<(), Error> {
    const SORTED: &str =
        "SELECT variable_value FROM information_schema.global_status WHERE variable_name = 'SORT_ROWS'";
    let sandbox = shared().await;
    let sorted = async || value(&sandbox, SORTED).await.unwrap().parse::<u64>().unwrap();
    for key in ["a, b DESC", "a DESC, b"] {
        let rows = "INSERT INTO t SELECT seq % 7, seq, 0 FROM seq_1_to_20000";
        loaded(&sandbox, "st_desc", &format!("CREATE TABLE t (a INT, b INT, n INT, PRIMARY KEY ({key})); {rows}"))
            .await;
        let before = sorted().await;
        schema(&sandbox, &[&apply("st_desc", WIDEN)[..], &["--yes"]].concat()).expect_code(0);
        schema(&sandbox, &["apply", "--yes", "-e", "UPDATE st_desc.t SET n = n + 1"]).expect_code(0);
        assert_eq!(on_all(&sandbox, "SELECT SUM(n = 1) FROM st_desc.t").await?, "20000");
        let sorted = sorted().await - before;
        assert!(sorted < 10_000, "{key}: {sorted} rows were sorted");
    }
    Ok(())
}

/// Each save of the proof takes as long as from afar.
async fn a_slow_journal_shrinks_no_range() -> Result<(), Error> {
    let sandbox = shared().await;
    loaded(&sandbox, "st_far", &numbers(20_000)).await;
    let mut saves = 0;
    let at_tenth_save = move |step: &Step| {
        if step.sql.starts_with("REPLACE INTO `galera_schema`.proven_rows") {
            saves += 1;
            std::thread::sleep(std::time::Duration::from_millis(300));
        }
        saves == 10
    };
    let end = Tripwire::before(&sandbox).await.run(&apply("st_far", WIDEN), at_tenth_save).await;
    assert!(matches!(end, End::Exit(0)), "{end:?}");
    Ok(())
}

async fn sigterm_keeps_the_work() -> Result<(), Error> {
    let sandbox = shared().await;
    loaded(&sandbox, "st_term", &numbers(100_000)).await;
    let config = sandbox.schema_toml();
    let mut run = Running::start(&config, &[&apply("st_term", WIDEN)[..], &["--throttle", "10%"]].concat());
    assert!(run.until("rows_progress", 1));
    run.signal(Signal::SIGTERM);
    let (code, last_words) = run.end_with_reason();
    assert!(code == 6 && last_words.contains("its mirror is still on"), "{last_words}");

    let shadow = shadow_of(&sandbox, "st_term").await?;
    sandbox.nodes()[1].execute("UPDATE st_term.t SET n = 0 WHERE id = 200000").await?;
    assert_eq!(on_all(&sandbox, &format!("SELECT SUM(n) FROM {shadow} WHERE id IN (4, 200000)")).await?, "2");
    schema(&sandbox, &["abort", "--yes"]).expect_code(0);
    assert_eq!(on_all(&sandbox, "SHOW TABLES FROM st_term LIKE 'galera%'").await?, "");
    Ok(())
}

async fn a_roll_builds_the_indexes() -> Result<(), Error> {
    let sandbox = shared().await;
    let profile = Profile { database: "st_roll".into(), rows: 5_000, clients: 3, retries: 50, ..Profile::default() };
    let shop = Arc::new(Shop::create(&sandbox, &profile).await?);
    // `by_id` is needed for the counter, and stands between two that can wait. The rebuild gives the table a new id, so
    // that a recalculation which the load has queued cannot replace the statistics below.
    let indexes =
        "ALTER TABLE orders ADD KEY by_id (id, total), ADD KEY `by nöte` (note(9) DESC), STATS_AUTO_RECALC = 0, FORCE";
    sandbox.nodes()[0].execute_in("st_roll", indexes).await?;
    let before = assert_equal(&sandbox, "st_roll.orders").await;
    claim_size(&sandbox, "st_roll", "orders", 4_000_000, 20_000).await?;
    let change = apply("st_roll", "ALTER TABLE orders MODIFY total DECIMAL(12,2) NOT NULL");
    let dry_run = [&change[..], &["--dry-run", "-v"]].concat();
    for (policy, rolls) in
        [("settle = '0s'", true), ("settle = '0s'\nforbid = ['rsu']", false), ("settle = '1h'", false)]
    {
        let plan = schema_under(&sandbox, policy, &dry_run).expect_code(0).stdout;
        assert_eq!(plan.contains("indexes-last"), rolls, "{policy}: {plan}");
    }

    let workload = Workload::start_with(sandbox.app_opts()?, profile.at_rate(30), shop.clone()).unwrap();
    let config = quick_config(&sandbox);
    let mut run = Running::start(config.path(), &change);
    assert!(run.until("ddl_started", 1));
    run.signal(Signal::SIGKILL);
    run.end();
    let mut run = Running::start(config.path(), &["resume"]);
    assert!(run.until("drain_started", 1));
    run.signal(Signal::SIGTERM);
    assert_eq!(run.end(), 6);
    assert_all_home(&sandbox).await;
    assert_eq!(Running::start(config.path(), &["resume"]).end(), 0);

    let (recording, ledger) = workload.stop();
    assert!(Figures::of(&recording, recording.whole()).writes > 50);
    assert!(ledger.check(&sandbox.nodes()[0], "st_roll").await?.is_none());
    assert_eq!(broken_invariants(sandbox.nodes(), &shop.invariants()).await?, [""; 0]);
    assert_eq!(assert_equal(&sandbox, "st_roll.orders").await, before.replace("decimal(10,2)", "decimal(12,2)"));
    assert_same_rows(&sandbox, "st_roll.orders").await;
    schema(&sandbox, &["verify", "--rows", "--indexes", "st_roll.orders"]).expect_code(0);
    on_all(&sandbox, OWN_GTID).await.map(drop)
}

async fn no_file_is_deleted_in_toi() -> Result<(), Error> {
    const TABLES: &str = "CREATE TABLE p (id INT PRIMARY KEY);
        CREATE TABLE t (id INT PRIMARY KEY, n INT, p INT, body LONGBLOB, FOREIGN KEY (p) REFERENCES p (id));
        INSERT INTO t SELECT seq, seq, NULL, REPEAT('x', 500000) FROM seq_1_to_60;
        CREATE TABLE u LIKE t; INSERT INTO u SELECT * FROM t";
    let sandbox = shared().await;
    loaded(&sandbox, "st_files", TABLES).await;
    let wire = Tripwire::before(&sandbox).await;
    // The first chunk would hold all rows, were it not limited by bytes.
    let end = wire.run(&apply("st_files", WIDEN), is_chunk).await;
    assert!(matches!(&end, End::Killed(chunk) if chunk.sql.contains("`id` <= 9)")), "{end:?}");
    let drops_on_second_node = |step: &Step| step.node == 1 && step.sql.starts_with("DROP TABLE IF EXISTS");
    assert!(matches!(wire.hold_back(&["resume"], drops_on_second_node).await, End::Killed(_)));
    wire.finish(&["resume"]).await;

    let remove = ["apply", "--yes", "--format", "ndjson", "--database", "st_files", "-e", "DROP TABLE t; TRUNCATE u"];
    let ran = schema_under(&sandbox, "max_stall = '10ms'", &remove).expect_code(0);
    assert_says(&ran, &["RENAME TABLE"]);
    assert_eq!(ran.stdout.lines().filter(|it| it.contains("toi_sent") && it.contains("_discarded_at_")).count(), 2);
    let tables =
        "SELECT GROUP_CONCAT(table_name ORDER BY 1) FROM information_schema.tables WHERE table_schema = 'st_files'";
    assert_eq!(on_all(&sandbox, tables).await?, "p,u");
    assert_eq!(on_all(&sandbox, "SELECT COUNT(*) FROM st_files.u").await?, "0");
    on_all(&sandbox, OWN_GTID).await.map(drop)
}
