//! What `tests/bench/large-table` measures. It asserts only that the results are right.

use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

use galera_schema::sandbox::workload::{Profile, Shop, Window, Workload, broken_invariants};
use galera_schema::sandbox::{Error, Options, Sandbox, Scoped, Shape};
use libtest_mimic::Trial;
use nix::sys::signal::Signal;
use serde_json::Value;

use super::{apply, loaded};
use crate::folders::value;
use crate::resume::Running;
use crate::soak::watch::watched;
use crate::support::{caught_up, program, schema, schema_with, trial_within};

pub fn tests() -> Vec<Trial> {
    let limit = Duration::from_secs(6 * 3600);
    vec![
        trial_within("shadow_table::benchmark::copy", limit, copy),
        trial_within("shadow_table::benchmark::children", limit, children),
    ]
}

/// With the three secondary indexes, a row then takes about 400 bytes.
const WIDE_ORDERS: &str = "ALTER TABLE orders ADD address VARCHAR(200) NOT NULL DEFAULT (REPEAT('x', 140)), \
                           ADD KEY (placed), ADD KEY (note(32)), FORCE; ANALYZE TABLE orders";

async fn copy() -> Result<(), Error> {
    let megabytes: u32 = std::env::var("SCHEMA_BENCH_MB").unwrap().parse().unwrap();
    let options =
        Options { buffer_pool_mb: (megabytes / 4).max(32), shapes: vec![Shape::NoBinlog], ..Options::default() };
    let sandbox = Scoped::up("large", &options).await?;
    let profile = Profile { rows: u64::from(megabytes) * 2_500, clients: 6, ..Profile::default() }.at_rate(60);
    let shop = Arc::new(Shop::create(&sandbox, &profile).await?);
    sandbox.nodes()[0].execute_in("app", WIDE_ORDERS).await?;
    for node in sandbox.nodes() {
        caught_up(node).await;
    }
    let file = std::fs::metadata(sandbox.nodes()[0].data_dir().join("app/orders.ibd")).unwrap();
    eprintln!("{} rows, {} MB on disk", profile.rows, file.len() / 1_000_000);

    let rows = profile.rows;
    let workload = Workload::start_with(sandbox.app_opts()?, profile, shop.clone()).unwrap();
    for (way, digits) in std::env::var("SCHEMA_BENCH_WAYS").unwrap().split(',').zip(12..) {
        let clause = format!("MODIFY total DECIMAL({digits},2) NOT NULL");
        if way == "stopped" {
            stopped_twice(&sandbox, &clause, rows).await?;
            continue;
        }
        let command = if way == "pt-osc" { pt_osc(&sandbox, &clause) } else { shadow_table(&sandbox, way, &clause) };
        let from = workload.now();
        let seen = watched(&sandbox, observed(&sandbox, command)).await;
        let (seconds, clients) =
            ((workload.now() - from).as_secs(), workload.figures(Window { from, to: workload.now() }));
        eprintln!(
            "{way}: {seconds} s, {} writes, failed {:?}, p99 {:.0?}, slowest write {:.2?}, gap {:.2?} at {:.0?}",
            clients.writes,
            clients.failed,
            clients.p99,
            clients.slowest,
            clients.longest_write_gap,
            clients.gap.from - from
        );
        eprintln!("  {}", seen.unwrap_or_else(|harm| panic!("{harm}")));
        let _pause = workload.pause().await;
        let broken = broken_invariants(&sandbox.nodes()[..1], &shop.invariants()).await?;
        // pt-osc moves triggers and foreign keys while clients write.
        assert!(broken.is_empty() || way == "pt-osc", "{broken:?}");
    }
    Ok(())
}

/// Sends SIGTERM in the backfill and in the proof, and prints how many of the table's `rows` each resume goes over again.
async fn stopped_twice(sandbox: &Sandbox, clause: &str, rows: u64) -> Result<(), Error> {
    let (config, sql) = (sandbox.schema_toml(), format!("ALTER TABLE orders {clause}"));
    let number = async |query: &str| Ok::<_, Error>(value(sandbox, query).await?.parse::<i64>().unwrap());
    let stop = async |run: Running| {
        // Events come just after a progress mark, and the worst moment is just before the next one.
        tokio::time::sleep(Duration::from_millis(900)).await;
        run.signal(Signal::SIGTERM);
        assert_eq!(run.end(), 6);
    };

    let mut run = Running::start(&config, &apply("app", &sql));
    assert!(run.until("rows_progress", 5));
    stop(run).await;
    let shadow = value(sandbox, "SHOW TABLES FROM app LIKE 'galera%'").await?;
    let marked = number("SELECT changed FROM galera_schema.change_mark WHERE NOT done").await?;
    let again = number(&format!("SELECT COUNT(*) FROM app.{shadow}")).await? - marked;
    eprintln!("stopped in the backfill: at most {again} of {rows} rows lie beyond the progress mark");

    let mut run = Running::start(&config, &["resume"]);
    assert!(run.until("scan_progress", 2));
    stop(run).await;
    let proven = number("SELECT JSON_VALUE(body, '$.rows') FROM galera_schema.proven_rows").await?;
    let mut run = Running::start(&config, &["resume"]);
    assert!(run.until("scan_progress", 1));
    let first = serde_json::from_str::<Value>(run.last_event()).unwrap()["rows"].as_i64().unwrap();
    assert!(first > proven && run.times_seen("rows_started") == 0, "the proof goes on at row {proven}, not {first}");
    eprintln!("stopped in the proof: {proven} rows stay proven, and the next report is at {first}");
    assert_eq!(run.end(), 0);
    Ok(())
}

/// Prints the plan's estimate, and returns the command.
fn shadow_table(sandbox: &Sandbox, way: &str, clause: &str) -> Command {
    let mut config = sandbox.schema_toml();
    if way == "no-balancer" {
        let toml = std::fs::read_to_string(&config).unwrap();
        config.set_file_name("no-balancer.toml");
        std::fs::write(&config, toml.split_once("[[balancer]]").unwrap().0).unwrap();
    }
    let sql = format!("ALTER TABLE orders {clause}");
    let change = apply("app", &sql);
    let plan =
        schema_with(&config, &[&["plan", "--calibrate", "--format", "json"], &change[1..]].concat()).expect_code(0);
    let plan: Value = serde_json::from_str(&plan.stdout).unwrap();
    eprintln!("{way}: the plan says {:.0} s", plan["statements"][0]["estimate"]["total_seconds"].as_f64().unwrap());
    let mut command = program();
    command.arg("--config").arg(config).args(change).args(["--yes", "--format", "ndjson"]);
    command
}

fn pt_osc(sandbox: &Sandbox, clause: &str) -> Command {
    let mut command = Command::new("pt-online-schema-change");
    command
        .args([
            "--alter",
            clause,
            "--execute",
            "--preserve-triggers",
            "--alter-foreign-keys-method",
            "rebuild_constraints",
        ])
        // Its chunks conflict with clients, and by default it gives up after ten tries.
        .args([
            "--tries",
            "copy_rows:200:0.05",
            "--max-flow-ctl",
            "50",
            "--recursion-method",
            "none",
            "--no-version-check",
        ])
        .arg(format!("F={},D=app,t=orders", sandbox.nodes()[0].client_home().join("my.cnf").display()));
    command
}

/// Runs a command, and describes its memory, its longest transaction and its events.
async fn observed(sandbox: &Sandbox, mut command: Command) -> Result<String, String> {
    const OLDEST: &str = "SELECT MAX(TIMESTAMPDIFF(SECOND, trx_started, NOW())) FROM information_schema.innodb_trx JOIN \
                          information_schema.processlist ON id = trx_mysql_thread_id WHERE user = 'schema' AND \
                          IFNULL(info, '') NOT LIKE 'ALTER%NOCOPY'";
    let output = tempfile::NamedTempFile::new().unwrap();
    let mut child = command.stdin(Stdio::null()).stdout(output.reopen().unwrap()).spawn().unwrap();
    let (mut memory, mut oldest) = (String::new(), 0);
    while child.try_wait().unwrap().is_none() {
        let status = std::fs::read_to_string(format!("/proc/{}/status", child.id())).unwrap_or_default();
        if let Some(peak) = status.lines().find_map(|line| line.strip_prefix("VmHWM:")) {
            peak.trim().clone_into(&mut memory);
        }
        for node in sandbox.nodes() {
            oldest = oldest.max(node.value(OLDEST).await.ok().flatten().map_or(0, |it| it.parse::<i64>().unwrap()));
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    let output = std::fs::read_to_string(output).unwrap();
    if !child.wait().unwrap().success() {
        return Err(output);
    }
    let (mut last, mut silence, mut steps) = (0.0, 0.0, Vec::<(String, u64)>::new());
    for event in output.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok()) {
        let (at, kind) = (event["at"].as_f64().unwrap(), event["kind"].as_str().unwrap());
        (last, silence) = (at, f64::max(silence, at - last));
        let begins = ["scan_progress", "rows_started", "drain_started", "ddl_finished", "toi_sent"].contains(&kind);
        if begins && steps.last().is_none_or(|(previous, _)| previous != kind) {
            steps.push((kind.to_owned(), at as u64));
        }
    }
    Ok(format!("memory {memory}, longest transaction {oldest} s, longest silence {silence:.1} s, {steps:?}"))
}

async fn children() -> Result<(), Error> {
    let sandbox = Scoped::up("children", &Options { shapes: vec![Shape::NoBinlog], ..Options::default() }).await?;
    let tables = |range: std::ops::Range<u32>, key: &str| {
        String::from_iter(range.map(|number| format!("CREATE TABLE t{number} (id INT PRIMARY KEY{key});")))
    };
    let parent = "CREATE TABLE p (id INT PRIMARY KEY, n INT); INSERT INTO p SELECT seq, seq FROM seq_1_to_1000;";
    loaded(&sandbox, "app", &(parent.to_owned() + &tables(0..100, ", FOREIGN KEY (id) REFERENCES p (id)"))).await;
    for (others, digits) in [(100..499, 20), (499..4999, 30)] {
        sandbox.nodes()[0].execute_in("app", &tables(others, "")).await?;
        let count =
            value(&sandbox, "SELECT COUNT(*) FROM information_schema.tables WHERE table_schema = 'app'").await?;
        let started = Instant::now();
        schema(&sandbox, &apply("app", &format!("ALTER TABLE p MODIFY n DECIMAL({digits})"))).expect_code(0);
        eprintln!("a parent of 100 children among {count} tables: {:.1?}", started.elapsed());
    }
    Ok(())
}
