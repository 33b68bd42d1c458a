//! What `tests/bench/large-table` measures. It asserts only that the results are right.

use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

use galera_schema::sandbox::workload::{
    Application, Cycle, Profile, Request, Shop, Window, Workload, broken_invariants, prepare,
};
use galera_schema::sandbox::{Error, Options, Sandbox, Scoped, Shape};
use nix::sys::signal::Signal;
use serde_json::Value;

use super::{apply, loaded};
use crate::folders::value;
use crate::resume::Running;
use crate::soak::watch::watched;
use crate::support::{POLICY, Test, caught_up, program, schema, schema_with};

pub fn tests() -> Vec<Test> {
    let limit = Duration::from_secs(6 * 3600);
    vec![test!(Script, copy).within(limit), test!(Script, children).within(limit)]
}

/// With the three secondary indexes, a row then takes about 400 bytes.
const WIDE_ORDERS: &str = "ALTER TABLE orders ADD address VARCHAR(200) NOT NULL DEFAULT (REPEAT('x', 140)), \
                           ADD KEY (placed), ADD KEY (note(32)), FORCE; ANALYZE TABLE orders";

/// A table without triggers and foreign keys, whose clients write single rows. A row takes about 340 bytes.
struct Plain;

impl Plain {
    async fn create(sandbox: &Sandbox, profile: &Profile) -> Result<Self, Error> {
        const TABLE: &str = "CREATE TABLE orders (id INT AUTO_INCREMENT PRIMARY KEY, k INT NOT NULL, g INT NOT NULL, \
                             token CHAR(40) NOT NULL, total DECIMAL(10,2) NOT NULL, note VARCHAR(200))";
        const INDEXES: &str = "ALTER TABLE orders ADD KEY (k), ADD KEY (g), ADD KEY (token); ANALYZE TABLE orders";
        prepare(sandbox, "app", profile.clients).await?;
        let node = &sandbox.nodes()[0];
        node.execute_in("app", &format!("DROP TABLE orders; {TABLE}")).await?;
        for first in (1..=profile.rows).step_by(20_000) {
            let values = "seq, CRC32(seq) % 1000000, seq % 1000, SHA1(seq), 1, REPEAT('x', 150)";
            let last = profile.rows.min(first + 19_999);
            node.execute_in("app", &format!("INSERT INTO orders SELECT {values} FROM seq_{first}_to_{last}")).await?;
        }
        node.execute_in("app", INDEXES).await?;
        Ok(Self)
    }
}

impl Application for Plain {
    fn requests(&self, cycle: Cycle<'_>) -> Vec<Request> {
        let id = cycle.dice.up_to(cycle.profile.rows);
        vec![Request::Write(match cycle.dice.below(10) {
            0 => format!("INSERT INTO app.orders (k, g, token, total) VALUES ({id}, 0, SHA1(-{id}), 1)"),
            1 => format!("DELETE FROM app.orders WHERE id = {id}"),
            _ => format!("UPDATE app.orders SET k = k + 1 WHERE id = {id}"),
        })]
    }
}

async fn copy() -> Result<(), Error> {
    let megabytes: u32 = std::env::var("SCHEMA_BENCH_MB").unwrap().parse().unwrap();
    let is_plain = std::env::var("SCHEMA_BENCH_SHAPE").unwrap() == "plain";
    let (pool_percent, rows_per_mb, rate) = if is_plain { (38, 2_968, 300) } else { (25, 2_500, 60) };
    let buffer_pool_mb = (megabytes * pool_percent / 100).max(32);
    let options = Options { buffer_pool_mb, shapes: vec![Shape::NoBinlog], ..Options::default() };
    let sandbox = Scoped::up("large", &options).await?;
    let profile = Profile { rows: u64::from(megabytes) * rows_per_mb, clients: 6, ..Profile::default() }.at_rate(rate);
    let (invariants, application): (_, Arc<dyn Application>) = if is_plain {
        (Vec::new(), Arc::new(Plain::create(&sandbox, &profile).await?))
    } else {
        let shop = Shop::create(&sandbox, &profile).await?;
        sandbox.nodes()[0].execute_in("app", WIDE_ORDERS).await?;
        (shop.invariants(), Arc::new(shop))
    };
    for node in sandbox.nodes() {
        caught_up(node).await;
    }
    let file = std::fs::metadata(sandbox.nodes()[0].data_dir().join("app/orders.ibd")).unwrap();
    eprintln!("{} rows, {} MB on disk", profile.rows, file.len() / 1_000_000);

    // The script ends with its input, and so with this function.
    let _distance = std::env::var("SCHEMA_BENCH_DISTANCE").ok().map(|milliseconds| {
        let mut script = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/bench/distance.py"));
        script.arg(sandbox.schema_toml().parent().unwrap()).arg(milliseconds).stdin(Stdio::piped()).spawn().unwrap()
    });

    let rows = profile.rows;
    let workload = Workload::start_with(sandbox.app_opts()?, profile, application).unwrap();
    for (way, digits) in std::env::var("SCHEMA_BENCH_WAYS").unwrap().split(',').zip(12..) {
        let clause = format!("MODIFY total DECIMAL({digits},2) NOT NULL");
        if way == "stopped" {
            stopped_twice(&sandbox, &clause, rows).await?;
            continue;
        }
        let command = match way {
            "pt-osc" => pt_osc(&sandbox, &clause),
            "rsu" => rolled_index(&sandbox),
            _ => shadow_table(&sandbox, way, &clause),
        };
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
        let broken = broken_invariants(&sandbox.nodes()[..1], &invariants).await?;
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
        std::fs::write(&config, toml.split_once("[[balancer]]").unwrap().0.to_owned() + POLICY).unwrap();
    }
    if way == "checked" {
        let toml = std::fs::read_to_string(&config).unwrap();
        config.set_file_name("checked.toml");
        std::fs::write(&config, toml + "verify_rows = 'always'\n").unwrap();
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

fn rolled_index(sandbox: &Sandbox) -> Command {
    let mut command = program();
    command
        .arg("--config")
        .arg(sandbox.schema_toml())
        .args(["apply", "--yes", "--format", "ndjson", "--method", "rsu"]);
    command.args(["-e", "ALTER TABLE app.orders ADD KEY (total)"]);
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

/// Runs a command, and describes its memory, its longest transaction and its phases.
async fn observed(sandbox: &Sandbox, mut command: Command) -> Result<String, String> {
    const OLDEST: &str = "SELECT MAX(TIMESTAMPDIFF(SECOND, trx_started, NOW())) FROM information_schema.innodb_trx JOIN \
                          information_schema.processlist ON id = trx_mysql_thread_id WHERE user = 'schema' AND \
                          IFNULL(info, '') NOT LIKE 'ALTER%NOCOPY'";
    let idle_before = idle_seconds();
    let mut child = command.stdin(Stdio::null()).stdout(Stdio::piped()).spawn().unwrap();
    let lines = BufReader::new(child.stdout.take().unwrap()).lines();
    let output = std::thread::spawn(|| Vec::from_iter(lines.map_while(Result::ok).map(|line| (line, idle_seconds()))));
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
    let output = output.join().unwrap();
    if !child.wait().unwrap().success() {
        return Err(String::from_iter(output.into_iter().map(|(line, _)| line + "\n")));
    }
    let idle = idle_seconds() - idle_before;
    Ok(format!("memory {memory}, longest transaction {oldest} s, idle {idle:.0} s{}", phases(&output)))
}

/// Describes the phases of a run. Each line of its output comes with [`idle_seconds`] at that moment.
fn phases(output: &[(String, f64)]) -> String {
    let events = Vec::from_iter(output.iter().filter_map(|(line, idle)| Some((line.parse::<Value>().ok()?, *idle))));
    let (mut silence, mut phase, mut totals) = (0.0, 0, [(0.0, 0.0); PHASES.len()]);
    for ((event, idle), (next, next_idle)) in events.iter().zip(events.iter().skip(1)) {
        if event["scan"] != "preflight" {
            phase = PHASES.iter().position(|(kind, _)| event["kind"] == *kind).unwrap_or(phase);
        }
        let seconds = next["at"].as_f64().unwrap() - event["at"].as_f64().unwrap();
        silence = f64::max(silence, seconds);
        totals[phase].0 += seconds;
        totals[phase].1 += next_idle - idle;
    }
    let seen = PHASES.iter().zip(totals).filter(|(_, (seconds, _))| *seconds > 0.0);
    let lines = seen.map(|((_, name), (seconds, idle))| format!("\n  {seconds:6.1} s {name} (idle {idle:.1} s)"));
    format!(", longest silence {silence:.1} s{}", String::from_iter(lines))
}

/// For how long the machine's average core has had nothing to run. Waiting for the disk counts.
fn idle_seconds() -> f64 {
    const TICKS_A_SECOND: f64 = 100.0;
    let stat = std::fs::read_to_string("/proc/stat").unwrap();
    let cores = stat.lines().filter(|line| line.starts_with("cpu")).count() - 1;
    let idle_and_iowait = stat.split_whitespace().skip(4).take(2).map(|ticks| ticks.parse::<f64>().unwrap());
    idle_and_iowait.sum::<f64>() / TICKS_A_SECOND / cores as f64
}

/// The event with which each phase begins. A proof first reports after a second.
const PHASES: [(&str, &str); 10] = [
    ("run_started", "row checks and mirror"),
    ("rows_started", "backfill"),
    ("scan_progress", "proof"),
    ("drain_started", "drains"),
    ("ddl_started", "index builds"),
    ("ddl_finished", "catching up"),
    ("checking_indexes", "index checks, and catching up again"),
    ("caught_up", "settling"),
    ("toi_sent", "swap and clean-up"),
    ("comparing_rows", "comparing the nodes"),
];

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
