//! What the roll within a copy needs: room to sort, a check of its indexes, and patience with replicas.

use galera_schema::sandbox::{Error, Sandbox};
use mysql_async::prelude::Queryable;

use super::{apply, loaded, schema_under};
use crate::folders::{assert_says, value};
use crate::resume::{Running, quick_config};
use crate::sites::backup::{Copy, dump};
use crate::support::statistics::claim_size;
use crate::support::{Test, shared};

pub fn tests() -> Vec<Test> {
    vec![
        test!(Full, are_chosen_beyond_the_buffer_pool),
        test!(Full, stay_as_a_saved_plan_has_them),
        test!(Long, are_read_before_the_swap),
        test!(Full, need_room_in_tmpdir),
        test!(Long, a_replica_may_still_build_them),
    ]
}

const WIDEN: &str = "ALTER TABLE t MODIFY a BIGINT";

/// A small table whose statistics claim so many pages.
async fn seemingly_large(sandbox: &Sandbox, pages: u64) -> Result<(), Error> {
    const TABLE: &str = "CREATE TABLE t (id INT PRIMARY KEY, a INT, b INT, KEY (a), KEY (b)) STATS_AUTO_RECALC = 0;
        INSERT INTO t SELECT seq, seq, seq FROM seq_1_to_50";
    loaded(sandbox, "st_last", TABLE).await;
    claim_size(sandbox, "st_last", "t", 2_000_000, pages).await
}

fn dry_run() -> Vec<&'static str> {
    [&apply("st_last", WIDEN)[..], &["--dry-run", "-v"]].concat()
}

/// The plain shape of `tests/bench/large-table`, beside a buffer pool of 128 MB.
async fn are_chosen_beyond_the_buffer_pool() -> Result<(), Error> {
    const TABLE: &str = "CREATE TABLE t (id INT PRIMARY KEY, a INT, b INT, token CHAR(40), KEY (a), KEY (b), KEY (token)) \
                         STATS_AUTO_RECALC = 0; INSERT INTO t VALUES (1, 1, 1, '')";
    let sandbox = shared().await;
    loaded(&sandbox, "st_last", TABLE).await;
    for (rows, are_late) in [(500_000, false), (1_000_000, true)] {
        claim_size(&sandbox, "st_last", "t", rows, rows / 66).await?;
        let plan = schema_under(&sandbox, "settle = '2s'", &dry_run()).expect_code(0).stdout;
        assert_eq!(plan.contains("indexes-last"), are_late, "{plan}");
    }
    Ok(())
}

async fn stay_as_a_saved_plan_has_them() -> Result<(), Error> {
    let sandbox = shared().await;
    seemingly_large(&sandbox, 20_000).await?;
    sandbox.nodes()[0].execute_in("st_last", "CREATE TABLE u LIKE t; INSERT INTO u SELECT * FROM t").await?;
    let (file, sql) = (tempfile::NamedTempFile::new().unwrap(), format!("{WIDEN}; ALTER TABLE u MODIFY a BIGINT"));
    let file = file.path().to_str().unwrap();
    let rolls = |arguments: &[&str]| {
        let ran = schema_under(&sandbox, "settle = '2s'", &[arguments, &["-v"]].concat());
        ran.expect_code(0).stdout.matches("indexes-last").count()
    };
    let plan = [&["plan"], &apply("st_last", &sql)[1..]].concat();
    assert_eq!(rolls(&[&plan[..], &["--out", file]].concat()), 1);
    claim_size(&sandbox, "st_last", "u", 2_000_000, 20_000).await?;
    assert_eq!(rolls(&plan), 2);
    assert_eq!(rolls(&["apply", "--dry-run", "--plan", file]), 1);
    Ok(())
}

async fn are_read_before_the_swap() -> Result<(), Error> {
    let sandbox = shared().await;
    seemingly_large(&sandbox, 5_000).await?;
    let change = [&apply("st_last", WIDEN)[..], &["--yes", "--format", "ndjson"]].concat();
    let events = schema_under(&sandbox, "settle = '0s'", &change).expect_code(0).stdout;
    assert!(events.contains("drain_started") && !events.contains("checking_indexes"), "{events}");

    seemingly_large(&sandbox, 5_000).await?;
    let events = schema_under(&sandbox, "settle = '0s'\nverify_rows = 'always'", &change).expect_code(0).stdout;
    let mut before_swap = events.lines().take_while(|line| !line.contains("\"toi_sent\""));
    assert!(before_swap.any(|line| line.contains("indexes_checked") && line.contains("\"read\":6")), "{events}");
    // Each node reads them in its turn, and none again.
    assert_eq!(["their tables on n", "checking_indexes"].map(|it| events.matches(it).count()), [3, 3], "{events}");

    seemingly_large(&sandbox, 5_000).await?;
    let config = quick_config(&sandbox);
    std::fs::write(&config, std::fs::read_to_string(&config).unwrap() + "verify_rows = 'always'\n").unwrap();
    let mut run = Running::in_step(config.path(), &[&apply("st_last", WIDEN)[..], &["--yes"]].concat());
    assert!(run.until("indexes_checked", 1));
    run.child.kill().unwrap();
    run.child.wait().unwrap();
    let events = schema_under(&sandbox, "", &["resume", "--yes", "--format", "ndjson"]).expect_code(0).stdout;
    assert!(!events.contains("checking_indexes"), "{events}");
    Ok(())
}

async fn need_room_in_tmpdir() -> Result<(), Error> {
    let sandbox = shared().await;
    seemingly_large(&sandbox, 1 << 31).await?;
    let node = &sandbox.nodes()[0];
    node.execute("INSTALL SONAME 'disks'").await?;
    let seen = schema_under(&sandbox, "", &["plan", "-v", "-e", "ALTER TABLE st_last.t ADD KEY (a, b)"]);
    node.execute("UNINSTALL SONAME 'disks'; DROP DATABASE st_last").await?;
    assert_says(&seen, &["free under `tmpdir`"]);
    Ok(())
}

async fn a_replica_may_still_build_them() -> Result<(), Error> {
    const ACCOUNTS: &str = "CREATE TABLE accounts (client INT KEY, balance INT); INSERT INTO accounts VALUES (0, 0)";
    const FORGET_IT: &str = "FOR it IN (SELECT id FROM information_schema.processlist WHERE command = 'Binlog Dump') DO KILL it.id; END FOR";
    let sandbox = shared().await;
    let source = &sandbox.nodes()[2];
    loaded(&sandbox, "app", ACCOUNTS).await;
    let replica = Copy::of(&dump(source).await, 102).await;
    replica.follow(&sandbox, source).await;
    replica.take_password_of(&sandbox).await;
    seemingly_large(&sandbox, 5_000).await?;
    let impatient = schema_under(&sandbox, "settle = '0s'\ndrain_timeout = '1s'", &dry_run()).expect_code(0).stdout;

    let config = quick_config(&sandbox);
    // The estimated build must fit into `drain_timeout`.
    let patient = std::fs::read_to_string(config.path()).unwrap().replace("\"10s\"", "\"40s\"");
    std::fs::write(config.path(), patient).unwrap();
    let mut run = Running::start(config.path(), &apply("st_last", WIDEN));
    assert!(run.until("drain_started", 1));
    // This lock holds the replica in its build. Under READ COMMITTED it is no snapshot for which the swap must wait.
    let shadow = value(&sandbox, "SHOW TABLES FROM st_last LIKE 'galera%'").await?;
    let mut holder = replica.node().connect().await?;
    for sql in ["SET TRANSACTION ISOLATION LEVEL READ COMMITTED", "BEGIN", &format!("SELECT 1 FROM st_last.{shadow}")] {
        holder.query_drop(sql).await.unwrap();
    }
    assert_eq!(run.end(), 0);
    holder.disconnect().await.unwrap();
    replica.catch_up(source).await;
    assert_eq!(replica.node().value("SELECT SUM(b) FROM st_last.t FORCE INDEX (b)").await?.as_deref(), Some("1275"));
    assert!(!impatient.contains("indexes-last"), "{impatient}");
    source.execute(FORGET_IT).await
}
