//! Runs that are killed, interrupted, resumed and aborted.

use std::fs::File;
use std::io::{BufRead, BufReader};
use std::os::fd::OwnedFd;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use galera_schema::cluster::Connector;
use galera_schema::cluster::journal::NewRun;
use galera_schema::engine::runtime::journal_writer::JournalWriter;
use galera_schema::run::{RunKind, RunState};
use galera_schema::sandbox::{Error, Sandbox};
use nix::fcntl::{FcntlArg, OFlag, fcntl};
use nix::sys::signal::{Signal, kill};
use nix::unistd::{Pid, pipe2};

use crate::running::{assert_all_home, assert_equal, cluster, definition, settings};
use crate::support::{PATIENCE, POLICY, Ran, Test, database, program, until};

/// The tests of this area.
pub fn tests() -> Vec<Test> {
    vec![
        test!(Full, killed_at_every_step),
        test!(Long, aborted_after_a_kill),
        test!(Quick, signals_leave_every_node_in_rotation),
        test!(Quick, toi_killed),
        test!(Long, toi_killed_and_aborted),
        test!(Full, a_state_transfer_in_between),
        test!(Full, nothing_to_do),
        test!(Quick, other_balancers_are_refused),
        test!(Quick, an_interrupted_drain_is_undone),
        test!(Long, globals_of_the_server_change_nothing),
        test!(Quick, everybody_is_told_first_of_a_dead_run),
        test!(Long, everybody_is_told_first_of_others_at_work),
    ]
}

/// The sandbox's configuration with other limits.
pub fn quick_config(sandbox: &Sandbox) -> tempfile::NamedTempFile {
    let toml = std::fs::read_to_string(sandbox.schema_toml()).unwrap();
    let (before, _) = toml.split_once("[policy]").unwrap();
    let policy = "max_stall = \"5s\"\ndrain_timeout = \"10s\"\nafter_drain_timeout = \"close-idle\"\nsettle = \"0s\"\n";
    let file = tempfile::Builder::new().suffix(".toml").tempfile().unwrap();
    std::fs::write(file.path(), format!("{before}{POLICY}{policy}")).unwrap();
    file
}

/// `schema apply` in the background, read line by line. A test that fails shows what it has read.
pub struct Running {
    pub child: Child,
    lines: std::io::Lines<BufReader<File>>,
    pipe: OwnedFd,
    read: Vec<String>,
}

impl Drop for Running {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("{}", self.read.join("\n"));
        }
    }
}

impl Running {
    pub fn start(config: &Path, arguments: &[&str]) -> Self {
        Self::printing_to(pipe2(OFlag::O_CLOEXEC).unwrap(), config, arguments)
    }

    /// A run that cannot get ahead of the test, however busy the machine is: it stands still when it reports the second
    /// event after the last one that was read. Its pipe keeps each write apart, and has room for one (pipe(7)).
    pub fn in_step(config: &Path, arguments: &[&str]) -> Self {
        let pipe = pipe2(OFlag::O_CLOEXEC | OFlag::O_DIRECT).unwrap();
        fcntl(&pipe.0, FcntlArg::F_SETPIPE_SZ(1)).unwrap();
        Self::printing_to(pipe, config, arguments)
    }

    /// Whether a run that is in step has come as far as it can.
    pub fn stands_still(&self) -> bool {
        let threads = std::fs::read_dir(format!("/proc/{}/task", self.child.id())).unwrap().flatten();
        let mut waits = threads.flat_map(|thread| std::fs::read_to_string(thread.path().join("wchan")));
        waits.any(|function| function.contains("pipe_w"))
    }

    /// Lets a run that was in step go on by itself, for 256 events.
    pub fn let_go(&self) {
        fcntl(&self.pipe, FcntlArg::F_SETPIPE_SZ(1 << 20)).unwrap();
    }

    fn printing_to((pipe, stdout): (OwnedFd, OwnedFd), config: &Path, arguments: &[&str]) -> Self {
        let mut child = program()
            .arg("--config")
            .arg(config)
            .args(arguments)
            .args(["--format", "ndjson"])
            .stdout(stdout)
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        crate::support::capture::follow(child.stderr.take().unwrap());
        let lines = BufReader::new(File::from(pipe.try_clone().unwrap())).lines();
        Self { child, lines, pipe, read: Vec::new() }
    }

    /// Reads until the event has come that many times. False when the program ended before.
    pub fn until(&mut self, kind: &str, times: usize) -> bool {
        let mark = format!("\"kind\":\"{kind}\"");
        let mut seen = 0;
        for line in self.lines.by_ref().map_while(Result::ok) {
            seen += usize::from(line.contains(&mark));
            self.read.push(line);
            if seen == times {
                return true;
            }
        }
        false
    }

    /// How many events of a kind have been read.
    pub fn times_seen(&self, kind: &str) -> usize {
        self.read.iter().filter(|line| line.contains(&format!("\"kind\":\"{kind}\""))).count()
    }

    /// The event that was read last.
    pub fn last_event(&self) -> &str {
        self.read.last().map_or("", String::as_str)
    }

    /// Reads one event. False when the program has ended.
    pub fn next_event(&mut self) -> bool {
        self.lines.next().and_then(Result::ok).map(|line| self.read.push(line)).is_some()
    }

    pub fn signal(&self, signal: Signal) {
        kill(Pid::from_raw(self.child.id().cast_signed()), signal).unwrap();
    }

    pub fn end(self) -> i32 {
        self.end_with_reason().0
    }

    /// The exit code, and the last event: it says why the run ended.
    pub fn end_with_reason(mut self) -> (i32, String) {
        let last = self.lines.by_ref().map_while(Result::ok).last().unwrap_or_default();
        eprintln!("{last}");
        (self.child.wait().unwrap().code().unwrap_or(-1), last)
    }
}

/// A configuration of a test's own.
struct Config(tempfile::NamedTempFile);

impl Config {
    fn new(toml: &str) -> Self {
        let file = tempfile::Builder::new().suffix(".toml").tempfile().unwrap();
        std::fs::write(file.path(), toml).unwrap();
        Self(file)
    }

    fn path(&self) -> &Path {
        self.0.path()
    }
}

fn schema(config: &Path, arguments: &[&str]) -> Ran {
    program().arg("--config").arg(config).args(arguments).output().unwrap().into()
}

/// Each journalled step of a roll, by the event that stands before or after it.
const STEPS: &[(&str, usize)] = &[
    ("run_started", 1),
    ("drain_started", 1),
    ("drained", 1),
    ("rsu_proven", 1),
    ("ddl_started", 1),
    ("ddl_finished", 1),
    ("verified", 1),
    ("caught_up", 1),
    ("admitted", 1),
    ("drain_started", 2),
    ("ddl_started", 2),
    ("ddl_finished", 3),
    ("admitted", 3),
];

async fn killed_at_every_step() -> Result<(), Error> {
    let sandbox = cluster().await;
    let config = quick_config(&sandbox);
    for (step, times) in STEPS {
        database(&sandbox, "re_kill").await;
        sandbox.nodes()[0].execute("create table re_kill.t (id int primary key, a int)").await?;
        sandbox.nodes()[0].execute("insert into re_kill.t select seq, seq from re_kill.seq_1_to_1000").await?;
        let sql = "alter table re_kill.t add index ia (a)";
        let mut run = Running::in_step(config.path(), &["apply", "--method", "rsu", "-e", sql]);
        assert!(run.until(step, *times), "no {step} number {times}");
        run.signal(Signal::SIGKILL);
        run.end();
        let resumed = schema(config.path(), &["resume"]);
        eprintln!("killed at {step} {times}: resume ended with {}", resumed.code);
        resumed.expect_code(0);
        assert!(assert_equal(&sandbox, "re_kill.t").await.contains("ia a"), "killed at {step} {times}");
        for node in sandbox.nodes() {
            let through_index = "select concat(count(*), ' ', sum(a)) from re_kill.t force index (ia) where a = id";
            assert_eq!(node.value(through_index).await?.as_deref(), Some("1000 500500"), "killed at {step} {times}");
        }
        assert_all_home(&sandbox).await;
    }
    Ok(())
}

async fn aborted_after_a_kill() -> Result<(), Error> {
    let sandbox = cluster().await;
    let config = quick_config(&sandbox);
    for (step, times) in [("drained", 1), ("ddl_started", 1), ("ddl_finished", 1), ("drained", 2), ("ddl_finished", 2)]
    {
        database(&sandbox, "re_abort").await;
        sandbox.nodes()[0].execute("create table re_abort.t (id int primary key, a int)").await?;
        let before = assert_equal(&sandbox, "re_abort.t").await;
        let sql = "alter table re_abort.t add index ia (a)";
        let mut run = Running::in_step(config.path(), &["apply", "--method", "rsu", "-e", sql]);
        assert!(run.until(step, times), "no {step} number {times}");
        run.signal(Signal::SIGKILL);
        run.end();
        schema(config.path(), &["abort"]).expect_code(0);
        assert_eq!(assert_equal(&sandbox, "re_abort.t").await, before, "killed at {step} {times}");
        assert_all_home(&sandbox).await;
        schema(config.path(), &["resume"]).expect_code(0);
    }
    Ok(())
}

async fn signals_leave_every_node_in_rotation() -> Result<(), Error> {
    let sandbox = cluster().await;
    let config = quick_config(&sandbox);
    for (signal, step, code) in [
        (Signal::SIGINT, "drain_started", 5),
        (Signal::SIGTERM, "drained", 5),
        (Signal::SIGINT, "ddl_started", 5),
        (Signal::SIGHUP, "admitted", 6),
    ] {
        database(&sandbox, "re_signal").await;
        sandbox.nodes()[0].execute("create table re_signal.t (id int primary key auto_increment, a char(200))").await?;
        sandbox.nodes()[0].execute("insert into re_signal.t select seq, seq from re_signal.seq_1_to_1000").await?;
        // An index on this column takes a minute: each value is a hash over 16 MB. So the signal meets the statement.
        let slow = "alter table re_signal.t add slow char(128) as (sha2(repeat(rpad(a, 200), 80000), 512)) virtual";
        let sql = if step == "ddl_started" {
            sandbox.nodes()[0].execute(slow).await?;
            "alter table re_signal.t add index ia (slow)"
        } else {
            "alter table re_signal.t add index ia (a)"
        };
        let before = assert_equal(&sandbox, "re_signal.t").await;
        let mut run =
            Running::in_step(config.path(), &["apply", "--method", "rsu", "--accept", "purge-stops", "-e", sql]);
        assert!(run.until(step, 1), "no {step}");
        run.signal(signal);
        let ended = run.end();
        assert_all_home(&sandbox).await;
        assert_eq!(ended, code, "{signal} at {step}");
        if code == 5 {
            assert_eq!(assert_equal(&sandbox, "re_signal.t").await, before);
        } else {
            schema(config.path(), &["apply", "-e", "alter table re_signal.t force"]).expect_code(3);
            schema(config.path(), &["resume"]).expect_code(0);
            assert!(assert_equal(&sandbox, "re_signal.t").await.contains("ia a"));
            assert_all_home(&sandbox).await;
        }
    }
    Ok(())
}

async fn toi_killed() -> Result<(), Error> {
    let sandbox = cluster().await;
    let config = quick_config(&sandbox);
    for step in ["run_started", "toi_sent", "toi_finished"] {
        database(&sandbox, "re_toi").await;
        sandbox.nodes()[0].execute("create table re_toi.t (id int primary key, a int)").await?;
        let sql = "alter table re_toi.t add column b int";
        let mut run = Running::in_step(config.path(), &["apply", "--method", "toi", "-e", sql]);
        assert!(run.until(step, 1), "no {step}");
        run.signal(Signal::SIGKILL);
        run.end();
        schema(config.path(), &["resume"]).expect_code(0);
        assert!(assert_equal(&sandbox, "re_toi.t").await.contains("b int"), "killed at {step}");
        assert_all_home(&sandbox).await;
    }
    Ok(())
}

/// The tool dies while the nodes copy the table for a column in its middle. `abort` and `resume` come when one node has
/// done it, wait for the slower ones, and neither takes a node out of rotation: rows of one shape do not fit the other.
async fn toi_killed_and_aborted() -> Result<(), Error> {
    let sandbox = cluster().await;
    let config = quick_config(&sandbox);
    for (command, clause, code) in [
        ("abort", "add column c int after a", 0),
        ("resume", "add column c int after a", 0),
        // The way back would copy the table, and nobody has weighed that: the server is asked not to.
        ("abort", "modify a bigint", 6),
    ] {
        database(&sandbox, "re_undo").await;
        let first = &sandbox.nodes()[0];
        first.execute("create table re_undo.t (id int primary key auto_increment, a int, b char(200))").await?;
        assert_equal(&sandbox, "re_undo.t").await;
        // The other nodes still apply this when the first one has changed the table, and their process lists name no DDL.
        first.execute("insert into re_undo.t (a, b) select seq, seq from re_undo.seq_1_to_60000").await?;
        let before = assert_equal(&sandbox, "re_undo.t").await;
        let sql = format!("alter table re_undo.t {clause}, algorithm=copy");
        let mut run =
            Running::in_step(config.path(), &["apply", "--method", "toi", "--accept", "write-stall", "-e", &sql]);
        assert!(run.until("toi_sent", 1));
        let running = "select id from information_schema.processlist where command = 'Query' and info like 'alter %'";
        until("the statement runs", async || first.value(running).await.unwrap().is_some()).await;
        run.signal(Signal::SIGKILL);
        run.end();
        // DDL in TOI may abort a SHOW CREATE TABLE that is in its way, so the definition is read only afterwards.
        until("the statement has ended", async || first.value(running).await.unwrap().is_none()).await;
        assert_ne!(definition(first, "re_undo.t").await, before);
        // The way back drops a column, and somebody may have written to it.
        let ended = schema(config.path(), &[command, "--yes", "--format", "ndjson"]);
        eprintln!("toi killed, {command}: {}{}", ended.stdout, ended.stderr);
        let ended = ended.expect_code(code);
        assert!(!ended.stdout.contains("drain_started"), "{}", ended.stdout);
        let times = ended.stdout.matches("\"toi_sent\"").count();
        let after = assert_equal(&sandbox, "re_undo.t").await;
        match (command, code) {
            ("abort", 0) => assert!(after == before && times == 1, "{times} {after}"),
            ("abort", _) => {
                assert!(after.contains("a bigint") && ended.stdout.contains("was not undone"), "{after}");
                schema(config.path(), &["resume"]).expect_code(0);
            }
            _ => assert!(after.contains("c int") && times == 0, "{times} {after}"),
        }
        assert_all_home(&sandbox).await;
    }
    Ok(())
}

/// The first node holds the change, then gets its data anew from a node that does not.
async fn a_state_transfer_in_between() -> Result<(), Error> {
    let sandbox = cluster().await;
    let config = quick_config(&sandbox);
    database(&sandbox, "re_sst").await;
    sandbox.nodes()[0].execute("create table re_sst.t (id int primary key, a int)").await?;
    let sql = "alter table re_sst.t add index ia (a)";
    let mut run = Running::in_step(config.path(), &["apply", "--method", "rsu", "-e", sql]);
    assert!(run.until("admitted", 1));
    run.signal(Signal::SIGKILL);
    run.end();
    let has = "select count(*) from information_schema.statistics where table_schema = 're_sst' and index_name = 'ia'";
    let mut moved = None;
    for node in sandbox.nodes() {
        if node.value(has).await?.as_deref() == Some("1") {
            moved = Some(node);
        }
    }
    let moved = moved.expect("one node holds the index");
    moved.stop().await?;
    std::fs::remove_file(moved.data_dir().join("grastate.dat")).unwrap();
    moved.start().await?;
    moved.wait_synced(PATIENCE).await?;
    assert_eq!(moved.value(has).await?.as_deref(), Some("0"), "the state transfer took the index away");
    schema(config.path(), &["resume"]).expect_code(0);
    assert!(assert_equal(&sandbox, "re_sst.t").await.contains("ia a"));
    assert_all_home(&sandbox).await;
    Ok(())
}

async fn nothing_to_do() -> Result<(), Error> {
    let sandbox = cluster().await;
    let config = quick_config(&sandbox);
    for command in ["resume", "abort"] {
        let ran = schema(config.path(), &[command]).expect_code(0);
        assert!(ran.stdout.contains("No run is open"), "{}", ran.stdout);
        let told = schema(config.path(), &[command, "--format", "ndjson"]).expect_code(0).stdout;
        assert!(told.contains(r#""kind":"run_finished""#), "{told}");
    }
    assert!(schema(config.path(), &["history"]).expect_code(0).stdout.contains("No run yet"));
    Ok(())
}

/// A run that is taken over where its balancers are not known could neither see nor end its drain.
async fn other_balancers_are_refused() -> Result<(), Error> {
    let sandbox = cluster().await;
    let config = quick_config(&sandbox);
    let toml = std::fs::read_to_string(config.path()).unwrap();
    let mut table: toml::Table = toml.parse().unwrap();
    let balancer = &mut table["balancer"].as_array_mut().unwrap()[0];
    balancer.as_table_mut().unwrap().insert("name".into(), "edge".into());
    let other = Config::new(&table.to_string());
    table.remove("balancer").unwrap();
    let without = Config::new(&table.to_string());

    database(&sandbox, "re_other").await;
    sandbox.nodes()[0].execute("create table re_other.t (id int primary key, a int)").await?;
    let before = assert_equal(&sandbox, "re_other.t").await;
    let sql = "alter table re_other.t add index ia (a)";
    let mut run = Running::in_step(config.path(), &["apply", "--method", "rsu", "-e", sql]);
    assert!(run.until("drained", 1));
    run.signal(Signal::SIGKILL);
    run.end();
    for config in [&other, &without] {
        for arguments in [&["resume"][..], &["abort"], &["abort", "--forget"]] {
            let ran = schema(config.path(), arguments).expect_code(3);
            assert!(ran.stderr.contains("haproxy unix:") && ran.stderr.contains("--config"), "{}", ran.stderr);
        }
    }
    // The refusals gave the lease back, and the run is as it was.
    let ran = schema(config.path(), &["abort"]).expect_code(0);
    assert!(ran.stdout.contains("admitted") || ran.stderr.contains("back in"), "{} {}", ran.stdout, ran.stderr);
    assert_eq!(assert_equal(&sandbox, "re_other.t").await, before);
    assert_all_home(&sandbox).await;

    // With no node out of rotation, the balancers must still be there for those that are to be drained.
    let mut run = Running::in_step(config.path(), &["apply", "--method", "rsu", "-e", sql]);
    assert!(run.until("run_started", 1));
    run.signal(Signal::SIGKILL);
    run.end();
    let ran = schema(without.path(), &["resume"]).expect_code(3);
    assert!(ran.stderr.contains("No load balancer is configured"), "{}", ran.stderr);
    schema(config.path(), &["abort"]).expect_code(0);
    assert_all_home(&sandbox).await;
    Ok(())
}

/// A balancer that takes its time: the order is carried out to its end, and only then taken back.
async fn an_interrupted_drain_is_undone() -> Result<(), Error> {
    let sandbox = cluster().await;
    let config = quick_config(&sandbox);
    let folder = tempfile::tempdir().unwrap();
    let script = folder.path().join("balancer");
    let text = r#"#!/bin/sh
cd "$(dirname "$0")" || exit 1
case $1 in
    state) echo "{\"state\": \"$(cat "$2.state" 2>/dev/null || echo serving)\"}" ;;
    drain) echo "drain $2" >> log
        while [ -e hold ]; do sleep 0.05; done
        sleep 1; echo draining > "$2.state"; echo drained >> log ;;
    admit) echo "admit $2" >> log; echo serving > "$2.state" ;;
esac
"#;
    std::fs::write(&script, text).unwrap();
    std::fs::set_permissions(&script, std::fs::Permissions::from_mode(0o755)).unwrap();
    let toml = std::fs::read_to_string(config.path()).unwrap();
    let two = Config::new(&format!(
        "{toml}\n[[balancer]]\nname = \"edge\"\nkind = \"command\"\ncommand = [\"{}\"]\n",
        script.display()
    ));
    let log = || std::fs::read_to_string(folder.path().join("log")).unwrap_or_default();
    // While this file exists, the order to drain is given but not carried out.
    let hold = folder.path().join("hold");

    database(&sandbox, "re_cut").await;
    sandbox.nodes()[0].execute("create table re_cut.t (id int primary key, a int)").await?;
    let before = assert_equal(&sandbox, "re_cut.t").await;
    let sql = "alter table re_cut.t add index ia (a)";
    std::fs::write(&hold, "").unwrap();
    let run = Running::start(two.path(), &["apply", "--method", "rsu", "-e", sql]);
    until("the order is given", async || log().contains("drain ")).await;
    run.signal(Signal::SIGINT);
    std::fs::remove_file(&hold).unwrap();
    assert_eq!(run.end(), 5);
    let node = log().split_whitespace().nth(1).unwrap().to_owned();
    assert_eq!(log(), format!("drain {node}\ndrained\nadmit {node}\n"));
    assert_all_home(&sandbox).await;

    // Killed before the balancer shows anything: what is remembered is put back, whatever the balancer says.
    std::fs::write(&hold, "").unwrap();
    std::fs::remove_file(folder.path().join("log")).unwrap();
    let run = Running::start(two.path(), &["apply", "--method", "rsu", "-e", sql]);
    until("the order is given", async || log().contains("drain ")).await;
    run.signal(Signal::SIGKILL);
    run.end();
    schema(two.path(), &["abort"]).expect_code(0);
    assert!(log().contains(&format!("admit {node}")), "{}", log());
    std::fs::remove_file(&hold).unwrap();
    // Nobody has ended the balancer's command: it still drains the node, and a person puts it back.
    until("the command has ended", async || log().contains("drained")).await;
    assert!(Command::new(&script).args(["admit", &node]).status().unwrap().success());
    assert_eq!(assert_equal(&sandbox, "re_cut.t").await, before);
    assert_all_home(&sandbox).await;

    // The balancer itself goes away for good: the run ends where a person says so, and only then.
    std::fs::remove_file(folder.path().join("log")).unwrap();
    let run = Running::start(two.path(), &["apply", "--method", "rsu", "-e", sql]);
    until("the node is drained", async || log().contains("drained")).await;
    run.signal(Signal::SIGKILL);
    run.end();
    std::fs::remove_file(&script).unwrap();
    schema(two.path(), &["abort"]).expect_code(4);
    let ran = schema(config.path(), &["abort"]).expect_code(3);
    assert!(ran.stderr.contains("--gone-balancer 'edge'"), "{}", ran.stderr);
    let ran = schema(config.path(), &["abort", "--gone-balancer", "edgy"]).expect_code(3);
    assert!(ran.stderr.contains("Nodes are out of rotation in:"), "{}", ran.stderr);
    schema(config.path(), &["abort", "--gone-balancer", "edge"]).expect_code(0);
    assert_eq!(assert_equal(&sandbox, "re_cut.t").await, before);
    assert_all_home(&sandbox).await;
    Ok(())
}

/// Limits and modes that a site sets for its application: texts are quoted otherwise, statements and sessions are ended after
/// a second, nothing is committed by itself, and a query gives one row. The database has a dot in its name, and the table a
/// backquote.
async fn globals_of_the_server_change_nothing() -> Result<(), Error> {
    const GLOBALS: [(&str, &str); 6] = [
        ("sql_mode", "'NO_BACKSLASH_ESCAPES,ANSI_QUOTES'"),
        ("max_statement_time", "1"),
        ("autocommit", "0"),
        ("sql_select_limit", "1"),
        ("wait_timeout", "2"),
        ("idle_transaction_timeout", "1"),
    ];
    let sandbox = cluster().await;
    let toml = std::fs::read_to_string(quick_config(&sandbox).path()).unwrap();
    let config = Config::new(&toml.replace("max_stall = \"5s\"", "max_stall = \"1h\""));
    database(&sandbox, "re.glob").await;
    let node = &sandbox.nodes()[0];
    // Its index takes seconds: each row's value is a hash over a megabyte.
    node.execute(
        "create table `re.glob`.`t``t` (id int primary key, a varchar(200), b varchar(128) as (sha2(repeat(a, 5000), 512)) virtual)",
    )
    .await?;
    node.execute("insert into `re.glob`.`t``t` (id, a) select seq, repeat('x', 200) from mysql.seq_1_to_800").await?;
    for node in sandbox.nodes() {
        for (name, value) in GLOBALS {
            node.execute(&format!("set global {name} = {value}")).await?;
        }
    }
    let sql = "alter table `re.glob`.`t``t` add index ib (b) comment 'say \"it\" with a \\'";
    let mut run = Running::in_step(config.path(), &["apply", "--method", "rsu", "--accept", "purge-stops", "-e", sql]);
    let proven = run.lines.by_ref().map_while(Result::ok).find(|line| line.contains("\"kind\":\"rsu_proven\""));
    assert!(proven.is_some_and(|line| line.contains("\"gated\":true")), "RSU is proven at the gate");
    assert!(run.until("ddl_started", 1));
    run.signal(Signal::SIGKILL);
    run.end();
    let started = Instant::now();
    let resumed = schema(config.path(), &["resume"]);
    let took = started.elapsed();
    let sql = "alter table `re.glob`.`t``t` add column c varchar(128) as (sha2(repeat(a, 5000), 512)) persistent";
    let started = Instant::now();
    let sent = schema(config.path(), &["apply", "--method", "toi", "-e", sql]);
    let sent_took = started.elapsed();
    for node in sandbox.nodes() {
        for (name, _) in GLOBALS {
            node.execute(&format!("set global {name} = default")).await?;
        }
    }
    resumed.expect_code(0);
    sent.expect_code(0);
    assert!(
        took > Duration::from_secs(3) && sent_took > Duration::from_secs(1),
        "too quick to tell: {took:?} {sent_took:?}"
    );
    for node in sandbox.nodes() {
        let made = "select count(*) from information_schema.statistics where table_schema = 're.glob' and index_comment = \
                    'say \"it\" with a \\\\'";
        assert_eq!(node.value(made).await?.as_deref(), Some("1"), "{}", node.name());
    }
    assert_all_home(&sandbox).await;
    node.execute("drop database `re.glob`").await?;
    Ok(())
}

/// Every command says first which run is open, and none proposes what would take its work back.
fn assert_told_first(config: &Path, commands: &[(&[&str], i32)], words: &[&str]) {
    for (arguments, code) in commands {
        let Ran { stdout, stderr, .. } = schema(config, arguments).expect_code(*code);
        let told = |text: &str| {
            let first = text.trim_start_matches("schema: ");
            first.starts_with("Run ") && words.iter().all(|word| first.contains(word))
        };
        assert!(told(&stdout) || told(&stderr), "{arguments:?}\n{stdout}\n{stderr}");
        for wrong in ["wsrep_desync", "Wait until it is Synced", "SET SESSION wsrep_OSU_method", "DROP KEY"] {
            assert!(!stdout.contains(wrong) && !stderr.contains(wrong), "{arguments:?}\n{stdout}\n{stderr}");
        }
    }
}

async fn everybody_is_told_first_of_a_dead_run() -> Result<(), Error> {
    let sandbox = cluster().await;
    let config = quick_config(&sandbox);
    database(&sandbox, "re_open").await;
    sandbox.nodes()[0].execute("create table re_open.t (id int primary key, a int)").await?;
    let sql = "alter table re_open.t add index ia (a)";
    let mut run = Running::in_step(config.path(), &["apply", "--method", "rsu", "-e", sql]);
    assert!(run.until("rsu_proven", 2));
    run.signal(Signal::SIGKILL);
    run.end();
    let next = "alter table re_open.t add column b int";
    let commands: &[(&[&str], i32)] = &[
        (&["status"], 0),
        (&["verify", "--database", "re_open"], 1),
        (&["apply", "--yes", "-e", next], 3),
        (&["apply", "--dry-run", "-e", next], 3),
        (&["balancer", "check"], 3),
        (&["upgrade", "run", "--to", "99.1.1"], 3),
        (&["upgrade", "resume"], 3),
        (&["history"], 0),
        (&["lock", "--", "true"], 0),
    ];
    let words = ["re_open.t", "has ended", "node n2 out of service", "schema resume"];
    assert_told_first(config.path(), commands, &words);
    // The plan shows what is wrong with the nodes, and that to end the run comes first.
    let Ran { stdout, stderr, .. } = schema(config.path(), &["plan", "-e", next]).expect_code(3);
    assert!(stdout.starts_with("Run ") && words.iter().all(|word| stdout.contains(word)), "{stdout}");
    assert!(stderr.contains("schema resume") && !stdout.contains("Wait until it is Synced"), "{stdout}{stderr}");
    let verified = schema(config.path(), &["verify", "--format", "json"]).expect_code(1);
    let verified: serde_json::Value = serde_json::from_str(&verified.stdout).unwrap();
    assert_eq!(verified["differences"][0]["repair"], serde_json::json!([]));
    assert_eq!(verified["run"]["out_of_service"], serde_json::json!(["n2"]));
    schema(config.path(), &["resume"]).expect_code(0);
    assert_all_home(&sandbox).await;
    schema(config.path(), &["verify"]).expect_code(0);
    Ok(())
}

async fn everybody_is_told_first_of_others_at_work() -> Result<(), Error> {
    let sandbox = cluster().await;
    let settings = settings(&sandbox);
    let connector = Connector::open(&settings).await.unwrap();
    let new = |kind| NewRun { kind, title: "the work".into(), plan: serde_json::Value::Null };
    let sql = "create database re_others";
    let commands: &[(&[&str], i32)] = &[(&["verify", "--system"], 0), (&["apply", "--yes", "-e", sql], 3)];

    let mut writer = JournalWriter::begin(&connector, &settings, new(RunKind::Apply)).await.unwrap();
    let config = sandbox.schema_toml();
    // The heartbeat goes on meanwhile, on a thread of the runtime.
    let words = ["the work", "in progress", "Wait"];
    assert_told_first(&config, commands, &words);
    assert_told_first(&config, &[(&["resume"], 3), (&["abort"], 3)], &words);
    writer.finish(RunState::Done, &serde_json::Value::Null).await.unwrap();

    let mut writer = JournalWriter::begin(&connector, &settings, new(RunKind::Upgrade)).await.unwrap();
    writer.finish(RunState::Stopped, &serde_json::Value::Null).await.unwrap();
    assert_told_first(&config, commands, &["(upgrade)", "stopped half-way", "schema upgrade resume"]);
    assert_told_first(
        &config,
        &[(&["resume"], 3), (&["upgrade", "plan", "--to", "99.1.1"], 1)],
        &["schema upgrade resume"],
    );
    sandbox.nodes()[0].execute("drop database galera_schema").await?;
    Ok(())
}
