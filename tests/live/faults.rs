//! Faults in the middle of a roll, under an application's load. Each ends with all nodes Synced, in rotation and equal,
//! and no acknowledged write lost, after at most one `schema resume`. `docs/concepts/guarantees.md` shows what was seen.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use galera_schema::sandbox::workload::{Profile, Window, Workload, fill, prepare};
use galera_schema::sandbox::{Error, Node, Sandbox};
use libtest_mimic::Completion;
use mysql_async::prelude::Queryable;
use nix::sys::signal::Signal;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::members::rig::gate::Gate;
use crate::resume::{Running, quick_config};
use crate::running::{assert_all_home, assert_equal, cluster, definition};
use crate::support::relay::listen;
use crate::support::{PATIENCE, Test, all_caught_up, database, program, schema_with, until};

/// The tests of this area.
pub fn tests() -> Vec<Test> {
    vec![
        test!(Long, the_node_under_ddl_is_killed),
        test!(Long, another_node_is_killed),
        test!(Long, stopped_while_another_node_is_down),
        test!(Long, a_full_state_transfer_during_the_roll),
        test!(Long, the_balancer_is_gone),
        test!(Long, the_network_is_cut_and_slow),
        test!(Long, a_node_is_gone_for_good),
        test!(Long, a_node_that_was_left_out_is_back_too_early),
        test!(Full, the_disk_is_full_on_one_node),
        test!(Long, a_second_tool_and_a_person),
        test!(Full, rsu_that_does_not_begin_is_caught),
        test!(Long, the_holder_is_frozen_and_woken),
    ]
}

/// A sandbox with a table worth a rebuild, under load.
pub struct Scene<'a> {
    sandbox: &'a Sandbox,
    config: tempfile::NamedTempFile,
    workload: Workload,
    started: Instant,
}

/// The index on so many rows does not fit the sort buffer, so the server writes sort files.
const ROWS: u64 = 30_000;
const SQL: &str = "alter table fault.orders add index by_fault (note, placed)";

impl<'a> Scene<'a> {
    pub async fn set(sandbox: &'a Sandbox) -> Result<Self, Error> {
        let pace = Duration::from_millis(50);
        let profile = Profile { database: "fault".into(), rows: ROWS, clients: 4, pace, ..Profile::default() };
        sandbox.nodes()[0].execute("drop database if exists fault").await?;
        prepare(sandbox, &profile.database, profile.clients).await?;
        fill(sandbox, &profile.database, profile.rows, |_| ()).await?;
        let config = quick_config(sandbox);
        let workload = Workload::start(sandbox.app_opts()?, profile).unwrap();
        until("the application writes", async || {
            workload.figures(Window { from: Duration::ZERO, to: workload.now() }).writes > 50
        })
        .await;
        Ok(Self { sandbox, config, workload, started: Instant::now() })
    }

    /// What the clients were told so far, and how often.
    pub fn failed(&self) -> BTreeMap<String, usize> {
        self.workload.figures(Window { from: Duration::ZERO, to: self.workload.now() }).failed
    }

    fn apply(&self) -> Running {
        Running::in_step(self.config.path(), &["apply", "--method", "rsu", "-e", SQL])
    }

    /// Begins the roll. Ends when a first node, which it gives, has its statement.
    async fn under_ddl(&self) -> (Running, Node) {
        let (run, node) = self.held_under_ddl().await;
        run.let_go();
        (run, node)
    }

    /// The same, and the run does not leave that node before it is let go or read on.
    pub async fn held_under_ddl(&self) -> (Running, Node) {
        let run = after(self.apply(), "ddl_started", 1).await;
        (run, away(self.sandbox).await)
    }

    /// Lets the run end, resumes once when it stopped half-way, and looks at what is left.
    pub async fn survive(self, name: &str, run: Running) -> Result<(), Error> {
        let ended = tokio::task::spawn_blocking(move || run.end()).await.unwrap();
        self.settle(name, ended).await
    }

    async fn settle(self, name: &str, ended: i32) -> Result<(), Error> {
        for node in self.sandbox.nodes() {
            node.wait_synced(PATIENCE).await?;
        }
        assert!(
            matches!(ended, 0 | 5 | 6),
            "{name}: a run is done, undone or can be resumed, but it ended with {ended}"
        );
        let resumed = if matches!(ended, 0 | 5) { None } else { Some(resume(self.config.path()).await) };
        let failed = self.workload.figures(Window { from: Duration::ZERO, to: self.workload.now() }).failed;
        let (_, ledger) = self.workload.stop();
        assert_all_home(self.sandbox).await;
        let schema = assert_equal(self.sandbox, "fault.orders").await;
        eprintln!(
            "{name}: ended with {ended}, resume with {resumed:?}, clients' failures {failed:?}, {:.1} s, index {}",
            self.started.elapsed().as_secs_f64(),
            if schema.contains("by_fault") { "there" } else { "not there" }
        );
        for node in self.sandbox.nodes() {
            let losses = ledger.check(node, "fault").await?;
            assert!(losses.is_none(), "{name}, {}: {losses:?}", node.name());
        }
        assert!(matches!(resumed, None | Some(0 | 5)), "{name}: resume ended with {resumed:?}");
        assert_eq!(schema.contains("by_fault"), ended == 0 || resumed == Some(0), "{name}");
        Ok(())
    }
}

async fn resume(config: &Path) -> i32 {
    let mut command = program();
    command.arg("--config").arg(config).arg("resume");
    let output = tokio::task::spawn_blocking(move || command.output().unwrap()).await.unwrap();
    let code = output.status.code().unwrap_or(-1);
    if code != 0 {
        eprintln!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    }
    code
}

/// Reads events without holding the runtime up.
pub async fn after(mut run: Running, kind: &'static str, times: usize) -> Running {
    tokio::task::spawn_blocking(move || {
        assert!(run.until(kind, times), "no {kind} number {times}");
        run
    })
    .await
    .unwrap()
}

/// The node that is away now.
async fn away(sandbox: &Sandbox) -> Node {
    for node in sandbox.nodes() {
        if node.value("select @@global.wsrep_desync").await.unwrap().as_deref() == Some("1") {
            return node.clone();
        }
    }
    panic!("no node is away");
}

async fn the_node_under_ddl_is_killed() -> Result<(), Error> {
    let sandbox = cluster().await;
    let scene = Scene::set(&sandbox).await?;
    let (run, node) = scene.held_under_ddl().await;
    node.kill().await?;
    run.let_go();
    // What a node that dies in RSU gets incrementally begins at a wrong seqno at times: it is given everything.
    std::fs::remove_file(node.data_dir().join("grastate.dat")).unwrap();
    start_again(&node).await?;
    scene.survive("node under DDL killed", run).await
}

/// What docs/troubleshooting/nodes-that-leave-and-join.md asks for before a full state transfer. The server would undo the DDL in
/// which it crashed on the files of its donor, and so drop a table that the others have.
pub fn prepare_state_transfer(node: &Node) {
    let state = std::fs::read_to_string(node.data_dir().join("grastate.dat")).unwrap_or_default();
    let seqno = state.lines().find_map(|line| line.strip_prefix("seqno:"));
    if seqno.is_none_or(|seqno| seqno.trim() == "-1") {
        let _ = std::fs::remove_file(node.data_dir().join("ddl_recovery.log"));
    }
}

/// Starts a node as a service manager does: again when the server gives up. Galera's own joins fail at times (an IST
/// that starts at a wrong seqno, a port that is not free yet), and that is not what is tested here.
pub async fn start_again(node: &Node) -> Result<(), Error> {
    prepare_state_transfer(node);
    for attempt in 1..3 {
        match node.start().await {
            Ok(()) => return Ok(()),
            Err(error) => eprintln!("start {attempt} of {} failed: {error}", node.name()),
        }
        if node.is_running() {
            node.kill().await?;
        }
    }
    node.start().await
}

async fn another_node_is_killed() -> Result<(), Error> {
    let sandbox = cluster().await;
    let scene = Scene::set(&sandbox).await?;
    let (run, under) = scene.held_under_ddl().await;
    let other = sandbox.nodes().iter().find(|node| node.name() != under.name()).unwrap();
    other.kill().await?;
    run.let_go();
    start_again(other).await?;
    scene.survive("another node killed", run).await
}

/// The run ends without a node that nobody starts again. What it says then is what is done here.
async fn a_node_is_gone_for_good() -> Result<(), Error> {
    let sandbox = cluster().await;
    let scene = Scene::set(&sandbox).await?;
    let (run, under) = scene.held_under_ddl().await;
    let other = sandbox.nodes().iter().find(|node| node.name() != under.name()).unwrap();
    other.kill().await?;
    let ended = tokio::task::spawn_blocking(move || run.end()).await.unwrap();
    assert_eq!(ended, 6);
    let resume = |node: &Node| schema_with(scene.config.path(), &["resume", "--yes", "--gone-node", node.name()]);
    assert!(resume(&under).expect_code(3).stderr.contains("is in the cluster"));
    resume(other).expect_code(0);
    std::fs::remove_file(other.data_dir().join("grastate.dat")).unwrap();
    start_again(other).await?;
    other.wait_synced(PATIENCE).await?;
    schema_with(scene.config.path(), &["balancer", "check", "--yes", "--admit", other.name()]).expect_code(0);
    scene.settle("a node is gone for good", 0).await
}

async fn a_node_that_was_left_out_is_back_too_early() -> Result<(), Error> {
    let sandbox = cluster().await;
    let scene = Scene::set(&sandbox).await?;
    let (run, under) = scene.held_under_ddl().await;
    let other = sandbox.nodes().iter().find(|node| node.name() != under.name()).unwrap();
    other.kill().await?;
    assert_eq!(tokio::task::spawn_blocking(move || run.end()).await.unwrap(), 6);
    let without = Running::in_step(scene.config.path(), &["resume", "--yes", "--gone-node", other.name()]);
    let without = after(without, "ddl_finished", 1).await;
    without.signal(Signal::SIGKILL);
    without.end();
    std::fs::remove_file(other.data_dir().join("grastate.dat")).unwrap();
    start_again(other).await?;
    schema_with(scene.config.path(), &["resume", "--yes"]).expect_code(0);
    scene.settle("a node that was left out is back", 0).await
}

/// The run is asked to stop while a node is down that it has nothing to do with: its own node comes home all the same.
async fn stopped_while_another_node_is_down() -> Result<(), Error> {
    let sandbox = cluster().await;
    let scene = Scene::set(&sandbox).await?;
    let (run, under) = scene.held_under_ddl().await;
    let other = sandbox.nodes().iter().find(|node| node.name() != under.name()).unwrap();
    other.kill().await?;
    run.signal(Signal::SIGINT);
    let ended = tokio::task::spawn_blocking(move || run.end()).await.unwrap();
    assert_eq!(under.value("select @@global.wsrep_desync").await?.as_deref(), Some("0"), "ended with {ended}");
    let nodes = [under];
    sandbox.haproxy().unwrap().wait_up(&nodes, PATIENCE).await?;
    start_again(other).await?;
    scene.settle("stopped while another node is down", ended).await
}

async fn a_full_state_transfer_during_the_roll() -> Result<(), Error> {
    let sandbox = cluster().await;
    let scene = Scene::set(&sandbox).await?;
    let (run, first) = scene.under_ddl().await;
    let run = after(run, "drain_started", 1).await;
    first.stop().await?;
    std::fs::remove_file(first.data_dir().join("grastate.dat")).unwrap();
    start_again(&first).await?;
    scene.survive("full state transfer", run).await
}

async fn the_balancer_is_gone() -> Result<(), Error> {
    let sandbox = cluster().await;
    let scene = Scene::set(&sandbox).await?;
    let run = after(scene.apply(), "ddl_started", 1).await;
    let haproxy = sandbox.haproxy().unwrap();
    haproxy.stop().await?;
    let ended = tokio::task::spawn_blocking(move || run.end()).await.unwrap();
    assert_eq!(ended, 6, "the node cannot be given back to a balancer that is not there");
    haproxy.start().await?;
    scene.settle("balancer gone", ended).await
}

/// A way to one node that can be cut and slowed.
struct Line {
    port: u16,
    /// Milliseconds that every packet takes; `u64::MAX` cuts.
    delay: Arc<AtomicU64>,
    /// How many connections were cut or refused.
    cuts: Arc<AtomicU64>,
}

impl Line {
    async fn to(port: u16) -> Self {
        let (delay, cuts) = (Arc::<AtomicU64>::default(), Arc::<AtomicU64>::default());
        let of_tasks = (Arc::clone(&delay), Arc::clone(&cuts));
        let serve = move |client: TcpStream| {
            let (delay, cuts) = of_tasks.clone();
            async move {
                let is_cut = || delay.load(Ordering::Relaxed) == u64::MAX;
                if !is_cut()
                    && let Ok(server) = TcpStream::connect(("127.0.0.1", port)).await
                {
                    let (client, server) = (client.into_split(), server.into_split());
                    tokio::select! {
                        () = pass(client.0, server.1, &delay) => {}
                        () = pass(server.0, client.1, &delay) => {}
                    }
                }
                cuts.fetch_add(is_cut().into(), Ordering::Relaxed);
            }
        };
        Self { port: listen(serve).await.port(), delay, cuts }
    }
}

async fn pass(mut from: tokio::net::tcp::OwnedReadHalf, mut to: tokio::net::tcp::OwnedWriteHalf, delay: &AtomicU64) {
    let mut buffer = vec![0; 65536];
    loop {
        let read = tokio::time::timeout(Duration::from_millis(50), from.read(&mut buffer)).await;
        match delay.load(Ordering::Relaxed) {
            u64::MAX => return,
            millis => tokio::time::sleep(Duration::from_millis(millis)).await,
        }
        match read {
            Err(_) => {}
            Ok(Ok(0) | Err(_)) => return,
            Ok(Ok(count)) => {
                if to.write_all(&buffer[..count]).await.is_err() {
                    return;
                }
            }
        }
    }
}

async fn the_network_is_cut_and_slow() -> Result<(), Error> {
    let sandbox = cluster().await;
    let scene = Scene::set(&sandbox).await?;
    let mut toml = std::fs::read_to_string(scene.config.path()).unwrap();
    let mut lines = Vec::new();
    for node in sandbox.nodes() {
        let line = Line::to(node.port()).await;
        toml = toml.replace(&format!("127.0.0.1:{}\"", node.port()), &format!("127.0.0.1:{}\"", line.port));
        lines.push(line);
    }
    std::fs::write(scene.config.path(), toml).unwrap();
    for line in &lines {
        line.delay.store(20, Ordering::Relaxed);
    }
    let run = after(scene.apply(), "ddl_started", 1).await;
    for line in &lines {
        line.delay.store(u64::MAX, Ordering::Relaxed);
    }
    run.let_go();
    tokio::time::sleep(Duration::from_secs(2)).await;
    assert!(lines.iter().any(|line| line.cuts.load(Ordering::Relaxed) > 0), "the run has lost no connection");
    for line in &lines {
        line.delay.store(0, Ordering::Relaxed);
    }
    scene.survive("network cut and slow", run).await
}

async fn the_disk_is_full_on_one_node() -> Result<Completion, Error> {
    let sandbox = cluster().await;
    // The sort files of an index build go to the node's folder for temporary files. So do large transactions on their way
    // into the binary log: the table is filled first.
    let scene = Scene::set(&sandbox).await?;
    let full = sandbox.nodes()[1].tmp_dir();
    let mount = |arguments: &[&str]| {
        std::process::Command::new(arguments[0]).args(&arguments[1..]).arg(&full).status().unwrap().success()
    };
    if !mount(&["mount", "-t", "tmpfs", "-o", "size=64k,mode=777", "tmpfs"]) {
        return Ok(Completion::ignored_with("no file system can be mounted"));
    }
    let run = scene.apply();
    let ended = tokio::task::spawn_blocking(move || run.end()).await.unwrap();
    assert!(mount(&["umount", "-l"]));
    assert_eq!(ended, 5, "what was done is undone");
    scene.settle_undone("disk full", ended).await?;
    Ok(Completion::Completed)
}

impl Scene<'_> {
    async fn settle_undone(self, name: &str, ended: i32) -> Result<(), Error> {
        let (_, ledger) = self.workload.stop();
        assert_all_home(self.sandbox).await;
        let schema = assert_equal(self.sandbox, "fault.orders").await;
        eprintln!("{name}: ended with {ended}");
        assert!(!schema.contains("by_fault"));
        for node in self.sandbox.nodes() {
            let losses = ledger.check(node, "fault").await?;
            assert!(losses.is_none(), "{name}, {}: {losses:?}", node.name());
        }
        Ok(())
    }
}

async fn a_second_tool_and_a_person() -> Result<(), Error> {
    let sandbox = cluster().await;
    let scene = Scene::set(&sandbox).await?;
    let run = after(scene.apply(), "admitted", 1).await;
    // A run that stands still does not renew its lease.
    run.let_go();
    let mut second = program();
    second.arg("--config").arg(scene.config.path()).args(["apply", "-e", "alter table fault.orders force"]);
    let refused = tokio::task::spawn_blocking(move || second.output().unwrap()).await.unwrap();
    assert_eq!(refused.status.code(), Some(3), "{}", String::from_utf8_lossy(&refused.stderr));
    for node in sandbox.nodes() {
        // A person on the first node that takes it: one that is away would hang.
        if node.value("select @@global.wsrep_desync").await?.as_deref() == Some("0") {
            node.execute("alter table fault.orders add column person int").await?;
            break;
        }
    }
    scene.survive("second tool and a person", run).await?;
    assert!(assert_equal(&sandbox, "fault.orders").await.contains("person int"));
    Ok(())
}

async fn the_holder_is_frozen_and_woken() -> Result<(), Error> {
    let sandbox = cluster().await;
    let scene = Scene::set(&sandbox).await?;
    let run = after(scene.apply(), "ddl_started", 1).await;
    run.signal(Signal::SIGSTOP);
    let resumed = resume(scene.config.path()).await;
    assert_eq!(resumed, 0, "the run is taken over when its holder's time is over");
    run.signal(Signal::SIGCONT);
    let woken = tokio::task::spawn_blocking(move || run.end()).await.unwrap();
    assert_eq!(woken, 6, "the frozen holder does nothing more");
    scene.settle("holder frozen", 0).await
}

/// RSU waits 5 ms for commits in flight on its node. After that the server runs the statement without RSU, and only logs it.
async fn rsu_that_does_not_begin_is_caught() -> Result<(), Error> {
    let sandbox = cluster().await;
    database(&sandbox, "fault_rsu").await;
    for table in ["t", "earlier", "later"] {
        sandbox.nodes()[0]
            .execute_in("fault_rsu", &format!("create table {table} (id int primary key, a int)"))
            .await?;
    }
    all_caught_up(&sandbox).await;
    let (config, gate) = (quick_config(&sandbox), Gate::default());
    let mut toml = std::fs::read_to_string(config.path()).unwrap();
    for node in sandbox.nodes() {
        toml = toml.replace(&format!("{}\"", node.address()), &format!("{}\"", gate.address(node).await));
    }
    std::fs::write(config.path(), toml).unwrap();
    let is_the_statement = |sql: &str| sql.starts_with("ALTER") && sql.contains("by_fault");
    let first_attempt = gate.hold(is_the_statement);
    let sql = "ALTER TABLE fault_rsu.t ADD INDEX by_fault (a)";
    let run = Running::start(config.path(), &["apply", "--method", "rsu", "-e", sql]);
    let first_attempt = first_attempt.await.unwrap();

    // A commit stays in flight while the node cannot apply an earlier write set. Renewals of the lease in between would
    // occupy the node's other applier, and the commit would not get past certification.
    run.signal(Signal::SIGSTOP);
    let node = away(&sandbox).await;
    let other = sandbox.nodes().iter().find(|other| other.name() != node.name()).unwrap();
    let mut holder = node.connect().await?;
    holder.query_drop("lock tables fault_rsu.earlier write").await.unwrap();
    other.execute("insert into fault_rsu.earlier values (1, 1)").await?;
    // The node's counters of write sets also count renewals of the lease, so its threads are asked.
    let has_thread = async |condition: &str| {
        let sql = format!("select id from information_schema.processlist where {condition}");
        node.value(&sql).await.unwrap().is_some()
    };
    let applier_waits = "user = 'system user' and state like '%metadata lock'";
    until("the applier waits for the table", async || has_thread(applier_waits).await).await;
    let writer = node.clone();
    let commit = tokio::spawn(async move { writer.execute("insert into fault_rsu.later values (1, 1)").await });
    let commit_waits = "info like 'insert into fault_rsu.later%' and time_ms > 300";
    until("the commit waits for its turn", async || has_thread(commit_waits).await).await;
    let is_replicated = async || other.value("select id from fault_rsu.later").await.unwrap().is_some();
    until("the commit is replicated", is_replicated).await;
    run.signal(Signal::SIGCONT);
    let second_attempt = gate.hold(is_the_statement);
    drop(first_attempt);

    let run = after(run, "retry", 1).await;
    assert!(run.last_event().contains("RSU did not begin"), "{}", run.last_event());
    assert_eq!(run.times_seen("ddl_started"), 0);
    assert!(!definition(&node, "fault_rsu.t").await.contains("by_fault"), "the statement has worked outside of RSU");
    holder.disconnect().await.unwrap();
    commit.await.unwrap()?;
    drop(second_attempt.await.unwrap());
    assert_eq!(tokio::task::spawn_blocking(move || run.end()).await.unwrap(), 0);
    assert_all_home(&sandbox).await;
    assert!(assert_equal(&sandbox, "fault_rsu.t").await.contains("by_fault"));
    Ok(())
}
