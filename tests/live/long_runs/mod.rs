//! Runs that wait: paused, held, outside their window, throttled, detached, and without their terminal.

mod catch_up;
mod passing;
mod stall_limit;

use std::io::{BufRead, BufReader, Lines};
use std::path::{Path, PathBuf};
use std::process::{ChildStdout, Command, Stdio};
use std::time::Duration;

use galera_schema::sandbox::{Error, Sandbox};
use mysql_async::Conn;
use mysql_async::prelude::Queryable;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::Value;

use crate::running::{assert_all_home, assert_equal, assert_same_rows, cluster, definition};
use crate::sites::backup::{Copy, dump};
use crate::support::{BINARY, POLICY, Spawned, Test, database, program, schema, schema_with, until};

/// The tests of this area.
pub fn tests() -> Vec<Test> {
    let own = vec![
        test!(Long, a_roll_waits_for_its_holds_and_its_window),
        test!(Quick, a_paused_roll_finishes_its_node_and_is_aborted),
        test!(Long, a_row_change_is_paused_killed_and_resumed_detached),
        test!(Long, a_copy_is_paused_and_held_before_its_swap),
        test!(Full, a_lost_terminal_kills_no_statement),
        test!(Quick, a_roll_waits_for_a_replica),
        test!(Long, a_table_that_grows_in_the_wait_is_planned_anew),
        test!(Quick, rows_that_the_migration_adds_count_for_its_stall),
        catch_up::benchmark(),
        stall_limit::benchmark(),
    ];
    own.into_iter().chain(passing::tests()).collect()
}

const INDEX: [&str; 5] = ["apply", "--method", "rsu", "-e", "alter table app.t add index ia (a)"];

/// A window that is days away.
pub fn closed_window() -> String {
    let day = jiff::Timestamp::now() + jiff::SignedDuration::from_hours(72);
    format!("{} 01:00-05:00 UTC", day.strftime("%a"))
}

/// Makes `app.t`. The configuration waits for a client as long as a test may need it to, and notifies into the file `told`.
async fn prepared(sandbox: &Sandbox, rows: u32) -> Result<PathBuf, Error> {
    database(sandbox, "app").await;
    let first = &sandbox.nodes()[0];
    first.execute("create table app.t (id int primary key, a int not null)").await?;
    first.execute(&format!("insert into app.t select seq, 0 from app.seq_1_to_{rows}")).await?;
    assert_equal(sandbox, "app.t").await;
    assert_same_rows(sandbox, "app.t").await;
    let (config, told) = (sandbox.dir().join("long.toml"), sandbox.dir().join("told"));
    let toml = std::fs::read_to_string(sandbox.schema_toml()).unwrap();
    let (before, _) = toml.split_once("[policy]").unwrap();
    let policy = "max_stall = '100ms'\ndrain_timeout = '5m'\nsettle = '0s'\n";
    std::fs::write(&told, "").unwrap();
    std::fs::write(&config, format!("{before}{POLICY}{policy}[notify]\ncommand = 'cat >> {}'\n", told.display()))
        .unwrap();
    Ok(config)
}

/// The program at work. A test that fails leaves none waiting.
struct Run {
    child: Spawned,
    lines: Option<Lines<BufReader<ChildStdout>>>,
}

impl Run {
    fn start(config: &Path, arguments: &[&str]) -> Self {
        Self::by(program(), config, arguments)
    }

    fn by(mut command: Command, config: &Path, arguments: &[&str]) -> Self {
        command.arg("--config").arg(config).args(arguments).args(["--yes", "--format", "ndjson"]);
        let mut child = command.stdin(Stdio::null()).stdout(Stdio::piped()).spawn().unwrap();
        Self { lines: child.stdout.take().map(|stdout| BufReader::new(stdout).lines()), child: Spawned(child) }
    }

    /// The next event of this kind.
    #[track_caller]
    fn event(&mut self, kind: &str) -> Value {
        let mut last = Value::Null;
        for line in self.lines.as_mut().unwrap() {
            last = serde_json::from_str(&line.unwrap()).unwrap();
            if last["kind"] == kind {
                return last;
            }
        }
        panic!("no {kind} before {last}");
    }

    #[track_caller]
    fn waits(&mut self, reason: &str, before: &str) -> String {
        let paused = self.event("paused");
        assert_eq!([&paused["reason"], &paused["before"]], [reason, before], "{paused}");
        paused["text"].as_str().unwrap().to_owned()
    }

    /// Why it ended.
    #[track_caller]
    fn ends_with(mut self, code: i32) -> String {
        let end = self.event("run_finished");
        assert_eq!(self.child.0.wait().unwrap().code(), Some(code), "{end}");
        end["text"].as_str().unwrap().to_owned()
    }

    fn signal(&self, signal: Signal) {
        kill(Pid::from_raw(self.child.0.id().cast_signed()), signal).unwrap();
    }
}

#[track_caller]
fn says(config: &Path, arguments: &[&str], code: i32, words: &str) {
    let ran = schema_with(config, arguments).expect_code(code);
    let all = format!("{}{}", ran.stdout, ran.stderr).split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(all.contains(words), "`{words}` is not in:\n{}{}", ran.stdout, ran.stderr);
}

/// For each node, whether its definition of the table has these words.
async fn shown(sandbox: &Sandbox, words: &str) -> Vec<bool> {
    let mut shown = Vec::new();
    for node in sandbox.nodes() {
        node.value("set statement wsrep_sync_wait = 1 for select 1").await.unwrap();
        shown.push(definition(node, "app.t").await.contains(words));
    }
    shown
}

/// A client in a transaction. The turn of its node waits until it has gone.
async fn client(sandbox: &Sandbox, node: usize) -> Result<Conn, Error> {
    let mut client = sandbox.nodes()[node].connect().await?;
    client.query_drop("create table if not exists app.other (id int primary key)").await.unwrap();
    client.query_drop(format!("begin; insert into app.other values ({node})")).await.unwrap();
    Ok(client)
}

async fn a_roll_waits_for_its_holds_and_its_window() -> Result<(), Error> {
    let sandbox = cluster().await;
    let config = &prepared(&sandbox, 10).await?;
    let (window, sql) = (closed_window(), "alter table app.t modify a bigint not null");
    let apply =
        ["apply", "--method=rsu", "--accept=conversion-window", "--hold-before=node", "--window", &window, "-e", sql];
    says(
        config,
        &[&apply[..], &["--dry-run"]].concat(),
        0,
        "01:00 UTC, at worst: statement 1 on n1, statement 1 on n2",
    );
    says(config, &["apply", "--window", "Mon 01:00-02:00 Europe/Nowhere", "-e", sql], 2, "no time zone");

    let mut run = Run::start(config, &apply);
    let id = run.event("run_started")["run"].as_str().unwrap().to_owned();
    run.waits("hold", "statement 1 on n1");
    let told = || std::fs::read_to_string(sandbox.dir().join("told")).unwrap();
    until("the hold is notified", async || told().contains("Held before statement 1 on n1")).await;
    schema_with(config, &["resume"]).expect_code(0);
    run.waits("window", "statement 1 on n1");
    // Nothing is in force before the first window.
    assert_all_home(&sandbox).await;
    says(config, &["resume"], 3, "--ignore-window");
    says(config, &["resume", "--ignore-window"], 0, "goes on");
    let text = run.waits("hold", "statement 1 on n2");
    assert!(["different schemas", "Guards", "slave_type_conversions"].iter().all(|it| text.contains(it)), "{text}");
    assert_eq!(shown(&sandbox, "bigint").await, [true, false, false]);
    says(config, &["status"], 0, "modify column on app.t yes no no");
    says(config, &["apply", "-e", "alter table app.t comment 'x'"], 3, "Held before statement 1 on n2");
    schema_with(config, &["apply", "-e", "create table app.u (id int primary key, n int)"]).expect_code(0);
    says(config, &["apply", "--method", "rsu", "-e", "alter table app.u add key (n)"], 3, "only some nodes");

    // Whoever takes it over keeps its holds.
    drop(run);
    let mut run = Run::start(config, &["resume", "--ignore-window"]);
    for node in ["n2", "n3"] {
        run.waits("hold", &format!("statement 1 on {node}"));
        says(config, &["resume"], 0, "goes on");
        run.event("resumed");
    }
    run.ends_with(0);
    assert_eq!(shown(&sandbox, "bigint").await, [true; 3]);
    assert_all_home(&sandbox).await;
    says(config, &["report", &id], 0, "class=\"rest-paused\"");
    Ok(())
}

async fn a_table_that_grows_in_the_wait_is_planned_anew() -> Result<(), Error> {
    let sandbox = cluster().await;
    let config = &prepared(&sandbox, 1).await?;
    std::fs::write(config, std::fs::read_to_string(config).unwrap().replace("'100ms'", "'500ms'")).unwrap();
    let (window, sql) = (closed_window(), "alter table app.t modify a bigint not null");
    let plan: Value =
        serde_json::from_str(&schema_with(config, &["plan", "--format", "json", "-e", sql]).stdout).unwrap();
    assert_eq!(plan["statements"][0]["method"], "TOI", "{plan}");
    let mut run = Run::start(config, &["apply", "--window", &window, "-e", sql]);
    run.event("paused");
    let first = &sandbox.nodes()[0];
    first.execute("insert into app.t select seq, 0 from app.seq_2_to_300000").await?;
    first.execute("analyze table app.t").await?;
    says(config, &["resume", "--ignore-window"], 0, "goes on");
    let held_back = run.event("run_finished");
    assert!(held_back["text"].as_str().unwrap().contains("Its table has grown"), "{held_back}");
    assert_eq!(held_back["exit_code"], 3);
    run.event("rows_started");
    run.ends_with(0);
    assert_eq!(shown(&sandbox, "bigint").await, [true; 3]);
    assert_all_home(&sandbox).await;
    Ok(())
}

async fn rows_that_the_migration_adds_count_for_its_stall() -> Result<(), Error> {
    let sandbox = cluster().await;
    prepared(&sandbox, 1).await?;
    let last_method = |rows: u32| {
        let sql = format!(
            "create database shop; use shop; create table c like app.t; insert into c select seq, 0 from seq_1_to_{rows}; \
             alter table c force"
        );
        let ran = schema(&sandbox, &["plan", "--format", "json", "-e", &sql]).expect_code(0);
        let plan: Value = serde_json::from_str(&ran.stdout).unwrap();
        plan["statements"].as_array().unwrap().last().unwrap()["method"].clone()
    };
    assert_eq!([last_method(10), last_method(5_000_000)], ["TOI", "RSU"]);
    Ok(())
}

async fn a_paused_roll_finishes_its_node_and_is_aborted() -> Result<(), Error> {
    let sandbox = cluster().await;
    let config = &prepared(&sandbox, 10).await?;
    says(config, &["pause"], 0, "No run is in progress");
    let client = client(&sandbox, 0).await?;
    let mut run = Run::start(config, &INDEX);
    run.event("drain_started");
    for _ in 0..2 {
        says(config, &["pause"], 0, "finishes its present step");
    }
    client.disconnect().await.unwrap();
    run.waits("pause", "statement 1 on n2");
    assert_all_home(&sandbox).await;
    assert_eq!(shown(&sandbox, "ia a").await, [true, false, false]);
    says(config, &["abort"], 0, "Rolled back");
    assert!(run.ends_with(6).contains("Stopped by `schema abort`"));
    assert_eq!(shown(&sandbox, "ia a").await, [false; 3]);
    assert_all_home(&sandbox).await;
    Ok(())
}

async fn a_row_change_is_paused_killed_and_resumed_detached() -> Result<(), Error> {
    let sandbox = cluster().await;
    let config = &prepared(&sandbox, 30_000).await?;
    let first = &sandbox.nodes()[0];
    // With a trigger the chunks of a fill are not tried first. A fence would keep the run from pausing.
    first.execute("create trigger app.any before delete on app.t for each row do 0").await?;
    assert_equal(&sandbox, "app.t").await;
    let changed = async || {
        first.value("set statement wsrep_sync_wait = 1 for select count(b) from app.t").await.unwrap().unwrap()
    };
    let mut run = Run::start(
        config,
        &["apply", "--throttle", "1%", "-e", "alter table app.t add b int; update app.t set b = a + 1"],
    );
    run.event("rows_started");
    says(config, &["pause"], 0, "A part of the rows may have changed");
    run.waits("pause", "the next chunk of statement 2");
    let before = changed().await;
    assert!((1..30_000).contains(&before.parse::<u32>().unwrap()), "{before}");
    says(config, &["status"], 0, "begun begun begun");
    assert_eq!(changed().await, before);

    drop(run);
    // The lock on its last row keeps the run from ending before the throttle has answered.
    let mut holder = first.connect().await?;
    holder.query_drop("begin; select 1 from app.t order by id desc limit 1 for update").await.unwrap();
    let id = schema_with(config, &["resume", "--detach"]).expect_code(0).stdout;
    says(config, &["throttle", "100%"], 0, &format!("Run {} changes and copies rows 100%", id.trim()));
    holder.disconnect().await.unwrap();
    schema_with(config, &["status", "--follow"]).expect_code(0);
    says(config, &["history", id.trim()], 0, " done ");
    assert_eq!(first.value("select concat(min(b), max(b), count(b)) from app.t").await?.as_deref(), Some("1130000"));
    // What is refused is refused on the terminal, with its exit code.
    says(config, &["apply", "--detach", "-e", "drop table app.t"], 3, "destroys data");
    Ok(())
}

async fn a_copy_is_paused_and_held_before_its_swap() -> Result<(), Error> {
    let sandbox = cluster().await;
    let config = &prepared(&sandbox, 100_000).await?;
    let sql = "alter table app.t add column b int";
    let mut run = Run::start(
        config,
        &["apply", "--method", "shadow-table", "--throttle", "1%", "--hold-before", "swap", "-e", sql],
    );
    run.event("rows_started");
    says(config, &["pause"], 0, "The copy and its triggers stay");
    run.waits("pause", "the next chunk of statement 1");
    // A stop would throw the copy away.
    run.signal(Signal::SIGHUP);
    says(config, &["throttle", "100%"], 0, "100%");
    says(config, &["resume"], 0, "goes on");
    run.waits("hold", "the swap of statement 1");
    assert_eq!(shown(&sandbox, "b int").await, [false; 3]);
    sandbox.nodes()[1].execute("insert into app.t values (0, 7)").await?;
    says(config, &["resume"], 0, "goes on");
    run.ends_with(0);
    assert_eq!(shown(&sandbox, "b int").await, [true; 3]);
    assert_eq!(
        sandbox.nodes()[0].value("select concat(count(*), sum(a)) from app.t").await?.as_deref(),
        Some("1000017")
    );
    Ok(())
}

async fn a_lost_terminal_kills_no_statement() -> Result<(), Error> {
    let sandbox = cluster().await;
    let config = &prepared(&sandbox, 10).await?;
    let by_env = |option: &str| {
        let mut command = Command::new("env");
        command.args([option, BINARY]).env_remove("MYSQL_PWD");
        command
    };
    let during_the_turn_of = async |node: usize, option: &str, arguments: &[&str], happens: fn(&mut Run)| {
        let client = client(&sandbox, node).await.unwrap();
        let mut run = Run::by(by_env(option), config, arguments);
        run.event("drain_started");
        happens(&mut run);
        client.disconnect().await.unwrap();
        run
    };
    let hang_up = |run: &mut Run| run.signal(Signal::SIGHUP);
    let run = during_the_turn_of(0, "--default-signal=HUP", &INDEX, hang_up).await;
    assert!(run.ends_with(6).contains("Stopped by SIGHUP"));
    assert_eq!(shown(&sandbox, "ia a").await, [true, false, false]);

    let close = |run: &mut Run| run.lines = None;
    let mut run = during_the_turn_of(1, "--default-signal=HUP", &["resume"], close).await;
    assert_eq!(run.child.0.wait().unwrap().code(), Some(6));
    assert_eq!(shown(&sandbox, "ia a").await, [true, true, false]);
    says(config, &["history", "-n", "1"], 0, "its output was closed");
    says(config, &["abort", "--yes"], 0, "Rolled back");

    // As under nohup.
    let run = during_the_turn_of(0, "--ignore-signal=HUP", &INDEX, hang_up).await;
    run.ends_with(0);
    assert_eq!(shown(&sandbox, "ia a").await, [true; 3]);
    assert_all_home(&sandbox).await;
    Ok(())
}

async fn a_roll_waits_for_a_replica() -> Result<(), Error> {
    let sandbox = cluster().await;
    let config = &prepared(&sandbox, 10).await?;
    let source = &sandbox.nodes()[2];
    let copy = Copy::of(&dump(source).await, 101).await;
    copy.follow(&sandbox, source).await;
    let mut replica = copy.node().connect().await?;
    let password = std::fs::read_to_string(sandbox.password_file()).unwrap();
    replica.query_drop(format!("SET PASSWORD = PASSWORD('{}')", password.trim())).await.unwrap();
    replica.query_drop("STOP SLAVE; CHANGE MASTER TO MASTER_DELAY = 3600; START SLAVE").await.unwrap();
    source.execute("update app.t set a = 1").await?;
    loop {
        let status: mysql_async::Row = replica.query_first("SHOW SLAVE STATUS").await.unwrap().unwrap();
        if status.get::<Option<u64>, _>("Seconds_Behind_Master").flatten() > Some(1) {
            break;
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    let mut run = Run::start(config, &[&INDEX[..], &["--max-replica-lag", "1s"]].concat());
    let waiting = run.event("waiting").to_string();
    assert!(waiting.contains(&format!(":{} is more than 1.0 s behind", copy.node().port())), "{waiting}");
    assert_all_home(&sandbox).await;
    assert_eq!(shown(&sandbox, "ia a").await, [false; 3]);
    replica.query_drop("STOP SLAVE; CHANGE MASTER TO MASTER_DELAY = 0; START SLAVE").await.unwrap();
    run.ends_with(0);
    Ok(())
}
