//! Nothing that the program holds on a node, or in its own process, grows with the time that it works or waits.
//!
//! Each test takes the [`Holdings`] early, and again after a known amount of work. `tests/tools/hold-copy` holds the copy for
//! as long as wanted.

mod holdings;

use std::io::{BufRead, BufReader, Write};
use std::process::Stdio;
use std::time::{Duration, Instant};

use galera_schema::sandbox::workload::{self, Figures, Profile, Workload};
use galera_schema::sandbox::{Error, Node, Sandbox};
use mysql_async::prelude::Queryable;
use mysql_async::{Conn, Opts, OptsBuilder};

use self::holdings::Holdings;
use crate::migrate::line_with;
use crate::resume::Running;
use crate::running::{assert_all_home, assert_equal, assert_same_rows};
use crate::support::{POLICY, Spawned, Test, all_caught_up, database, program, schema, shared, until};

/// How often a waiting run reads a node's status between the early and the late look.
const POLLS: u64 = 20;

pub fn tests() -> Vec<Test> {
    vec![
        test!(Long, each_kind_of_leak_is_seen),
        test!(Quick, a_waiting_copy_and_its_follower_stay_level).within(hold_time() + Duration::from_secs(20 * 60)),
        test!(Long, a_roll_stays_level),
        test!(Long, a_backfill_stays_level),
        test!(Long, a_listening_migrate_stays_level),
    ]
}

/// `SCHEMA_SOAK_HOLD_SECONDS`: the least time for which the copy is held.
pub fn hold_time() -> Duration {
    Duration::from_secs(super::number("SCHEMA_SOAK_HOLD_SECONDS").unwrap_or(0))
}

/// Waits until the program has read the node's status [`POLLS`] more times. The tests and their clients send no SHOW STATUS.
async fn await_polls(node: &Node) {
    let polls = async || node.status("Com_show_status").await.unwrap().unwrap().parse::<u64>().unwrap();
    let enough = polls().await + POLLS;
    until("the run polls the node", async || {
        tokio::time::sleep(Duration::from_millis(250)).await;
        polls().await >= enough
    })
    .await;
}

/// Makes `app.t`.
async fn create_table(sandbox: &Sandbox, rows: u32) -> Result<(), Error> {
    database(sandbox, "app").await;
    let create = format!(
        "CREATE TABLE t (id INT PRIMARY KEY, a INT NOT NULL); INSERT INTO t SELECT seq, 0 FROM seq_1_to_{rows}"
    );
    sandbox.nodes()[0].execute_in("app", &create).await?;
    all_caught_up(sandbox).await;
    Ok(())
}

fn start(sandbox: &Sandbox, options: &[&str], sql: &str) -> Running {
    Running::start(&sandbox.schema_toml(), &[&["apply", "--yes", "-e", sql], options].concat())
}

/// Otherwise a level count would say nothing.
async fn each_kind_of_leak_is_seen() -> Result<(), Error> {
    let sandbox = shared().await;
    create_table(&sandbox, 1).await?;
    let leak = "read -r _; exec 3< /dev/null; text=$(head -c 20000000 /dev/zero | tr '\\0' x); echo; read -r _";
    let mut shell = crate::deadline::command("bash");
    let mut shell = Spawned(shell.args(["-c", leak]).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap());
    let processes = [("shell", shell.0.id())];
    let early = Holdings::take(&sandbox, &processes).await;

    shell.0.stdin.as_mut().unwrap().write_all(b"\n").unwrap();
    BufReader::new(shell.0.stdout.as_mut().unwrap()).read_line(&mut String::new()).unwrap();
    let leak = "PREPARE s FROM 'DO 1'; CREATE TEMPORARY TABLE app.kept (a INT); SET @text = REPEAT('x', 2000000)";
    let mut conn = sandbox.nodes()[1].connect().await?;
    conn.query_drop(leak).await.unwrap();
    // The early look may have counted one of its own connections that was about to end.
    let _second = sandbox.nodes()[1].connect().await?;
    assert_eq!(
        Holdings::take(&sandbox, &processes).await.grown_since(&early),
        [
            "n2 connections",
            "n2 prepared statements",
            "n2 session memory, kB",
            "n2 temporary tables, pages",
            "shell memory, kB",
            "shell open files"
        ]
    );
    Ok(())
}

async fn a_waiting_copy_and_its_follower_stay_level() -> Result<(), Error> {
    let sandbox = shared().await;
    let profile = Profile { clients: 4, rows: 2_000, ..Profile::default() }.at_rate(40);
    workload::prepare(&sandbox, "app", profile.clients).await?;
    workload::fill(&sandbox, "app", profile.rows, drop).await?;
    let clients = Workload::start(sandbox.app_opts()?, profile).unwrap();
    let options = ["--method", "shadow-table", "--hold-before", "swap"];
    let mut run = start(&sandbox, &options, "ALTER TABLE app.orders MODIFY customer BIGINT NOT NULL");
    assert!(run.until("paused", 1));
    let mut follower = program();
    follower.arg("--config").arg(sandbox.schema_toml()).args(["status", "--follow"]);
    let mut follower = Spawned(follower.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap());
    line_with(&mut follower.0, "Held before");

    let processes = [("apply", run.child.id()), ("status --follow", follower.0.id())];
    // The run's events are read meanwhile, so that it never waits for its pipe.
    let run = std::thread::spawn(move || run.end());
    let (early, held_since) = (Holdings::take(&sandbox, &processes).await, Instant::now());
    await_polls(&sandbox.nodes()[1]).await;
    tokio::time::sleep(hold_time().saturating_sub(held_since.elapsed())).await;
    let (late, held_for) = (Holdings::take(&sandbox, &processes).await, held_since.elapsed());

    schema(&sandbox, &["resume"]).expect_code(0);
    assert_eq!(run.join().unwrap(), 0);
    assert!(follower.0.wait().unwrap().success());
    let (recording, ledger) = clients.stop();
    let failed = Figures::of(&recording, recording.whole()).failed;
    eprintln!("Held for {held_for:.0?}, and swapped. {} writes; failed: {failed:?}", ledger.acknowledged());
    late.assert_level_with(&early);
    assert!(ledger.acknowledged() > 0 && failed.keys().all(|error| error.starts_with("1213")));
    assert!(assert_equal(&sandbox, "app.orders").await.contains("customer bigint"));
    assert_same_rows(&sandbox, "app.orders").await;
    for node in sandbox.nodes() {
        assert_eq!(ledger.check(node, "app").await?, Default::default(), "{}", node.name());
    }
    Ok(())
}

/// Two rolls are compared at the same place. Between them lie three turns, and a drain that waits for a client.
async fn a_roll_stays_level() -> Result<(), Error> {
    let sandbox = shared().await;
    create_table(&sandbox, 10).await?;
    let sql = "DELETE FROM app.t WHERE id = 1; CREATE INDEX i ON app.t (a); \
               DELETE FROM app.t WHERE id = 2; CREATE INDEX j ON app.t (a, id)";
    let mut run = start(&sandbox, &["--method", "rsu", "--hold-before", "node"], sql);
    let processes = [("apply", run.child.id())];
    let go_on = |run: &mut Running, event: &str| {
        schema(&sandbox, &["resume"]).expect_code(0);
        assert!(run.until(event, 1), "no {event}");
    };
    assert!(run.until("paused", 1));
    go_on(&mut run, "paused");
    assert!(run.last_event().contains("statement 2 on n2"));
    let early = Holdings::take(&sandbox, &processes).await;

    let mut client = sandbox.nodes()[1].connect().await?;
    client.query_drop("BEGIN; SELECT 1 FROM mysql.wsrep_cluster").await.unwrap();
    go_on(&mut run, "drain_started");
    await_polls(&sandbox.nodes()[1]).await;
    client.disconnect().await.unwrap();
    assert!(run.until("paused", 1));
    go_on(&mut run, "paused");
    go_on(&mut run, "paused");
    assert!(run.last_event().contains("statement 4 on n2"));
    let late = Holdings::take(&sandbox, &processes).await;

    go_on(&mut run, "paused");
    go_on(&mut run, "run_finished");
    assert_eq!(run.end(), 0);
    assert_all_home(&sandbox).await;
    late.assert_level_with(&early);
    Ok(())
}

/// A throttle keeps the backfill near its beginning for the early look, and a locked row before its end for the late one.
async fn a_backfill_stays_level() -> Result<(), Error> {
    const ROWS: u32 = 60_000;
    let sandbox = shared().await;
    create_table(&sandbox, ROWS).await?;
    let (first, config) = (&sandbox.nodes()[0], sandbox.dir().join("small-chunks.toml"));
    // With a trigger the chunks are not tried first, which takes long under the throttle.
    first.execute("CREATE TRIGGER app.any BEFORE DELETE ON app.t FOR EACH ROW DO 0").await?;
    all_caught_up(&sandbox).await;
    let toml = std::fs::read_to_string(sandbox.schema_toml()).unwrap();
    std::fs::write(&config, format!("{}{POLICY}max_stall = '1ms'", toml.split_once("[policy]").unwrap().0)).unwrap();
    let mut run = Running::start(&config, &["apply", "--yes", "--throttle", "1%", "-e", "UPDATE app.t SET a = a + 1"]);
    let processes = [("apply", run.child.id())];
    let reaches = async |row: u32| {
        let is_changed = format!("SELECT 1 FROM app.t WHERE id = {row} AND a = 1");
        until("the backfill goes on", async || first.value(&is_changed).await.unwrap().is_some()).await;
    };
    assert!(run.until("rows_started", 1));
    reaches(1).await;
    let mut holder = first.connect().await?;
    holder.query_drop(format!("BEGIN; SELECT 1 FROM app.t WHERE id = {ROWS} FOR UPDATE")).await.unwrap();
    let early = Holdings::take(&sandbox, &processes).await;

    schema(&sandbox, &["throttle", "100%"]).expect_code(0);
    reaches(ROWS - 1).await;
    let late = Holdings::take(&sandbox, &processes).await;
    holder.disconnect().await.unwrap();
    assert_eq!(run.end(), 0);
    late.assert_level_with(&early);
    Ok(())
}

async fn a_listening_migrate_stays_level() -> Result<(), Error> {
    let sandbox = shared().await;
    create_table(&sandbox, 10).await?;
    let mut service = program();
    service.arg("--config").arg(sandbox.schema_toml()).args(["migrate", "--yes", "--listen", "127.0.0.1:0"]);
    let mut service = Spawned(service.stderr(Stdio::piped()).spawn().unwrap());
    let port = line_with(&mut service.0, "Listening on ").split([':', ';']).nth(1).unwrap().parse().unwrap();
    let login = OptsBuilder::from_opts(sandbox.nodes()[0].opts()?).db_name(Some("app")).stmt_cache_size(0);
    let login = Opts::from(login.tcp_port(port));

    let mut pooled = Conn::new(login.clone()).await.unwrap();
    let mut holdings_after = async |rounds: std::ops::Range<u32>| {
        for round in rounds {
            use_endpoint(&mut pooled, &login, round).await.unwrap();
        }
        // The service has sessions of its own for as long as it holds the lease.
        schema(&sandbox, &["lock", "--wait", "3m", "--", "true"]).expect_code(0);
        Holdings::take(&sandbox, &[("migrate", service.0.id())]).await
    };
    let early = holdings_after(0..3).await;
    holdings_after(3..13).await.assert_level_with(&early);
    Ok(())
}

/// One connection stays, changes the schema and cleans up after itself. Another leaves all that it has made.
async fn use_endpoint(pooled: &mut Conn, login: &Opts, round: u32) -> mysql_async::Result<()> {
    pooled.query_drop(format!("ALTER TABLE t ADD c{round} INT; UPDATE t SET c{round} = a")).await?;
    let statement = pooled.prep(format!("UPDATE t SET c{round} = ? WHERE id = 1")).await?;
    pooled.exec_drop(&statement, (round,)).await?;
    pooled.close(statement).await?;
    // The endpoint keeps a copy of a prepared text, and this one is long enough to show in its memory.
    pooled.query_drop(format!("PREPARE s{round} FROM CONCAT('DO 1 -- ', REPEAT('x', 2000000))")).await?;
    pooled.query_drop(format!("DEALLOCATE PREPARE s{round}")).await?;

    let mut passing = Conn::new(login.clone()).await?;
    passing.query_drop("CREATE TEMPORARY TABLE own (a INT)").await?;
    passing.exec_drop("INSERT INTO own SELECT a FROM t WHERE id = ?", (round,)).await?;
    passing.disconnect().await
}
