//! Random migrations with random faults, on live clusters under load, from a seed. Up to three faults strike one
//! migration, also while `resume` or `abort` brings it home. After each migration holds what `docs/concepts/guarantees.md`
//! promises: every acknowledged write is there, the shop's invariants hold, no node was voted out, all nodes hold the
//! same schema and rows, are in rotation and Synced, nothing is left over, and the exit codes were true.
//!
//! Only the set-up of a round is ever repeated. Once the migration has begun, the first failure counts.
//!
//! `tests/tools/chaos` runs as many as wanted; among the other live tests it is left out.

mod members;
mod replica;
mod waits;

use std::collections::VecDeque;
use std::fmt::Write;
use std::panic::AssertUnwindSafe;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use futures_util::FutureExt;
use galera_schema::sandbox::workload::{Dice, Habit, Ledger, Profile, Shop, Window, Workload, broken_invariants};
use galera_schema::sandbox::{Node, Sandbox, Scoped, Shape};
use libtest_mimic::Completion;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use tokio::task::JoinHandle;

use self::replica::StoppedReplica;
use self::waits::Then;
use crate::faults::prepare_state_transfer;
use crate::long_runs::closed_window;
use crate::referee::snapshot::Snapshot;
use crate::resume::quick_config;
use crate::running::{assert_all_home, assert_equal};
use crate::servers::note;
use crate::sites::clients::agent;
use crate::sites::site;
use crate::support::error_logs::{ErrorLogs, Harm};
use crate::support::{Ran, Test, Tier, incidents, program, schema_with, until};

/// Three clusters take turns with the seeds, because a round mostly waits.
pub fn tests() -> Vec<Test> {
    let name = |number| format!("chaos::random_faults_in_random_migrations_{number}");
    let faults = (1..=3)
        .map(|number| Test::new(Tier::Script, &name(number), random_faults_in_random_migrations).within(Duration::MAX));
    faults.chain(members::tests()).collect()
}

/// The number in an environment variable.
fn number(name: &str) -> Option<u64> {
    std::env::var(name).ok()?.parse().ok()
}

/// The longest that one command may take, faults included.
const HANGS: Duration = Duration::from_secs(240);
const ROWS: u64 = 30_000;
const DATABASE: &str = "app";
const TABLE: &str = "app.orders";

/// How many clusters there are, how many rounds have begun, and how many faults were survived.
static LANES: AtomicU64 = AtomicU64::new(0);
static BEGUN: AtomicU64 = AtomicU64::new(0);
static SURVIVED: AtomicU64 = AtomicU64::new(0);
static FAILED: AtomicBool = AtomicBool::new(false);

/// The shape of the cluster for a seed. Neighbours share one, so that a cluster serves more than one round.
fn shapes(seed: u64) -> &'static [Shape] {
    const ALL: [&[Shape]; 6] = [
        &[],
        &[Shape::OneWriter, Shape::OneGtidDomain],
        &[Shape::NoGtidMode],
        &[Shape::ReadOnlyStandbys],
        &[Shape::LowerCaseNames],
        &[Shape::NoBinlog],
    ];
    ALL[(seed / 4) as usize % ALL.len()]
}

/// A change, and the words by which it shows in the table's definition.
struct Migration {
    table: &'static str,
    statements: Vec<String>,
    method: &'static str,
    mark: String,
    /// The column that counts how often the migration has changed a row.
    counter: Option<String>,
    /// It changes a column's type node by node: meanwhile the nodes need `slave_type_conversions`.
    converts: bool,
}

impl Migration {
    fn roll(dice: &mut Dice, round: u64) -> Self {
        let mark = format!("c{round}");
        let (change, method) = match dice.below(8) {
            0 => (format!("add index {mark} (note, placed)"), "rsu"),
            1 => (format!("add index {mark} (placed)"), "auto"),
            2 => (format!("add column {mark} int"), "toi"),
            3 => (format!("add column {mark} int, add index {mark}_i (note)"), "rsu"),
            4 => (format!("add column {mark} varchar(20) not null default 'x', force"), "rsu"),
            5 => (format!("add column {mark} int, force"), "shadow-table"),
            // Guards keep the old range meanwhile.
            6 => {
                let statements = vec![format!("alter table {TABLE} modify views bigint not null default 0")];
                let mark = "views bigint(20)".into();
                return Self { table: TABLE, statements, method: "rsu", mark, counter: None, converts: true };
            }
            _ => {
                let statements = vec![
                    format!("alter table {TABLE} add column {mark} int not null default 0"),
                    format!("update {TABLE} set {mark} = {mark} + 1"),
                ];
                return Self {
                    table: TABLE,
                    statements,
                    method: "auto",
                    counter: Some(mark.clone()),
                    mark,
                    converts: false,
                };
            }
        };
        let statements = vec![format!("alter table {TABLE} {change}")];
        Self { table: TABLE, statements, method, mark, counter: None, converts: false }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fault {
    /// The tool gets a signal.
    Signal(Signal),
    /// The tool stands still for so many seconds.
    FrozenTool(u64),
    /// A node dies, and its service manager starts it again.
    KilledNode(usize),
    /// A node is restarted in order.
    StoppedNode(usize),
    /// A node answers nobody for so many seconds.
    FrozenNode(usize, u64),
    /// A node answers clients, and not the other nodes.
    CutNode(usize, u64),
    /// Two of three nodes answer nobody: the third has no quorum.
    LostQuorum(usize, u64),
    /// A node has no room for sort files.
    FullDisk(usize, u64),
    /// Every session through the balancer ends, and it starts again.
    RestartedBalancer,
    /// Somebody else runs the tool.
    SecondTool,
    /// Somebody changes the same table with a client. A column or an index that a person adds in the middle of a roll that adds
    /// one as well comes before it on some nodes and after it on others: that needs a person again.
    Person(usize),
    /// Somebody pauses the run twice.
    Paused(Then),
}

impl Fault {
    fn roll(dice: &mut Dice) -> Self {
        let node = dice.below(3) as usize;
        match dice.below(24) {
            0..=3 => Self::Signal(Signal::SIGKILL),
            4 => Self::Signal(Signal::SIGINT),
            5 => Self::Signal(Signal::SIGTERM),
            6 => Self::Signal(Signal::SIGHUP),
            7 => Self::FrozenTool(2 + dice.below(12)),
            8..=10 => Self::KilledNode(node),
            11 => Self::StoppedNode(node),
            12..=14 => Self::FrozenNode(node, 1 + dice.below(12)),
            15..=16 => Self::CutNode(node, 1 + dice.below(12)),
            17 => Self::LostQuorum(node, 3 + dice.below(10)),
            18..=19 => Self::FullDisk(node, 1 + dice.below(8)),
            20 => Self::RestartedBalancer,
            21 => Self::SecondTool,
            _ => Self::Person(node),
        }
    }
}

/// The faults of one migration, each with the time since the one before.
type Faults = VecDeque<(Duration, Fault)>;

/// One migration with its faults.
struct Round<'a> {
    sandbox: &'a Sandbox,
    config: &'a Path,
    story: String,
    /// It is the only round: somebody looks on.
    alone: bool,
    /// How many faults struck while a command ran.
    struck: u64,
    /// How often a node had to be started again that was voted out, late, for a fault of before.
    healed: u64,
    logs: &'a mut ErrorLogs,
    /// The nodes that were started again while a column's type rolled.
    without_conversions: Vec<String>,
    converts: bool,
    replica: Option<StoppedReplica>,
    /// The run is paused or held, or has a window.
    may_wait: bool,
    /// It was aborted while it waited.
    aborted: bool,
}

async fn random_faults_in_random_migrations() -> Result<Completion, String> {
    let Some(wanted) = number("SCHEMA_CHAOS_FAULTS") else {
        return Ok(Completion::ignored_with("see tests/tools/chaos"));
    };
    // Each round judges the votes itself, because one is a known limit.
    incidents::plan(Harm::VotedOut);
    let first = number("SCHEMA_CHAOS_SEED").unwrap_or(1);
    let until = Duration::from_secs(number("SCHEMA_CHAOS_SECONDS").unwrap_or(u64::MAX >> 8));
    let started = Instant::now();
    let lane = LANES.fetch_add(1, Ordering::Relaxed);
    if wanted == 1 && lane > 0 {
        return Ok(Completion::ignored_with("one cluster is enough for one fault"));
    }
    let mut kept: Option<(&[Shape], Scoped, ErrorLogs)> = None;
    let goes_on = || SURVIVED.load(Ordering::Relaxed) < wanted && !FAILED.load(Ordering::Relaxed);
    while goes_on() && started.elapsed() < until {
        // Each from a seed of its own, so that one alone can be run again.
        let seed = first + BEGUN.fetch_add(1, Ordering::Relaxed);
        let failed = |why: String| {
            // The other clusters may still be at work for minutes.
            eprintln!("chaos: seed {seed} FAILED\n{why}");
            FAILED.store(true, Ordering::Relaxed);
            format!("Seed {seed} has failed, see above. Again: tests/tools/chaos --faults 1 {seed}")
        };
        let begun = Instant::now();
        let has_pools = shapes(seed).contains(&Shape::OneWriter);
        let (mut sandbox, mut logs) = match kept.take().filter(|(of, ..)| *of == shapes(seed)) {
            Some((_, sandbox, logs)) => (sandbox, logs),
            None => {
                let sandbox = site(shapes(seed)).await;
                let logs = ErrorLogs::of(&sandbox);
                (sandbox, logs)
            }
        };
        let mut workload = set_up(&sandbox, seed, has_pools).await;
        if let Some(vote) = logs.new_incidents().first() {
            return Err(failed(format!("Before the migration began: {vote}")));
        }
        if let Err(why) = &workload {
            note(&format!("chaos: seed {seed} was set up a second time: {why}"));
            // One that is not healthy is replaced.
            drop(sandbox);
            sandbox = site(shapes(seed)).await;
            logs = ErrorLogs::of(&sandbox);
            workload = set_up(&sandbox, seed, has_pools).await;
        }
        let (shop, workload) = workload.map_err(failed)?;
        let _exporter = agent(&sandbox, "exporter", "PROCESS, SELECT").await;
        let config = quick_config(&sandbox);
        std::fs::write(&config, format!("{}move_pools = {has_pools}\n", std::fs::read_to_string(&config).unwrap()))
            .unwrap();
        let has_replica = seed.is_multiple_of(3) && !shapes(seed).contains(&Shape::NoBinlog);
        let replica = if has_replica { Some(StoppedReplica::of(&sandbox, seed).await) } else { None };
        let mut round = Round {
            sandbox: &sandbox,
            config: config.path(),
            story: format!("seed {seed} {:?}: ", shapes(seed)),
            struck: 0,
            healed: 0,
            alone: wanted == 1,
            logs: &mut logs,
            without_conversions: Vec::new(),
            converts: false,
            replica,
            may_wait: false,
            aborted: false,
        };
        // A check that panics must say which seed it was, too.
        let lived = AssertUnwindSafe(round.live(seed, &shop, workload)).catch_unwind().await;
        let lived = lived.unwrap_or_else(|_| Err("A check failed, see above.".to_owned()));
        // A vote explains whatever else went wrong.
        let lived = round.nobody_was_voted_out().and(lived);
        let survived = SURVIVED.fetch_add(round.struck, Ordering::Relaxed) + round.struck;
        eprintln!("chaos {survived} {:.1} s  {}", begun.elapsed().as_secs_f64(), round.story);
        lived.map_err(|why| failed(format!("{}\n{why}", round.story)))?;
        kept = Some((shapes(seed), sandbox, logs));
    }
    eprintln!("chaos: {} faults in {:.0} s", SURVIVED.load(Ordering::Relaxed), started.elapsed().as_secs_f64());
    Ok(Completion::Completed)
}

/// Fills the tables and starts the application. The tool has no part in it.
async fn set_up(sandbox: &Sandbox, seed: u64, has_pools: bool) -> Result<(Arc<Shop>, Workload), String> {
    let hour = Duration::from_secs(3600);
    let profile = Profile {
        renew: if has_pools { (hour, hour) } else { Profile::default().renew },
        database: DATABASE.into(),
        rows: ROWS,
        clients: 6,
        pace: Duration::from_millis(80),
        patience: Duration::from_secs(20),
        ..Profile::default()
    };
    let shop = Arc::new(Shop::create(sandbox, &profile).await.map_err(|error| error.to_string())?);
    let habits = Habit::draw(&mut Dice(!seed), profile.clients);
    let profile = profile.with_habits(habits, sandbox, &*shop).await.map_err(|error| error.to_string())?;
    let workload = Workload::start_with(sandbox.app_opts().unwrap(), profile, shop.clone()).unwrap();
    while workload.figures(Window { from: Duration::ZERO, to: workload.now() }).writes <= 20 {
        if workload.now() > Duration::from_secs(30) {
            return Err("The application does not write.".to_owned());
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    Ok((shop, workload))
}

impl<'a> Round<'a> {
    fn tell(&mut self, what: impl std::fmt::Display) {
        if self.alone {
            eprintln!("{what}");
        }
        let _ = write!(self.story, "{what}; ");
    }

    async fn live(&mut self, seed: u64, shop: &Shop, workload: Workload) -> Result<(), String> {
        let login = self.sandbox.app_opts().unwrap();
        let readers = (seed % 3 == 2).then(|| crate::busy::readers::start(&login, DATABASE));
        let mut dice = Dice(seed);
        let migration = Migration::roll(&mut dice, seed);
        let mut faults: Faults = (0..=dice.below(3))
            .map(|_| (Duration::from_millis(50 + dice.below(3000)), Fault::roll(&mut dice)))
            .collect();
        let mut way_home = if dice.below(3) == 0 { "abort" } else { "resume" };
        self.tell(format!("{} ({})", migration.statements.join("; "), migration.method));
        self.converts = migration.converts;

        let mut arguments = vec!["apply", "--yes", "--accept", "read-only-lifted", "--method", migration.method];
        if migration.converts {
            arguments.extend(["--accept", "conversion-window"]);
        }
        arguments.extend(migration.statements.iter().flat_map(|sql| ["-e", sql]));
        let (window, waits) = (closed_window(), dice.below(13));
        self.may_wait = waits < 5;
        match [Then::Resumed, Then::Killed, Then::Aborted].get(waits as usize) {
            Some(then) => faults.push_front((Duration::from_millis(300 + dice.below(2000)), Fault::Paused(*then))),
            None if waits == 3 && migration.method == "rsu" => arguments.extend(["--hold-before", "node"]),
            None if waits == 3 && migration.method == "shadow-table" => arguments.extend(["--hold-before", "swap"]),
            None if waits == 4 => arguments.extend(["--window", &window]),
            None => {}
        }
        let mut said = String::new();
        let done = loop {
            let before = (self.struck, self.healed);
            let ran = self.command(&arguments, &mut faults).await?;
            self.tell(format!("{} ended with {}", arguments[0], ran.code));
            let _ = write!(said, "--- {}\n{}{}", arguments[0], ran.stdout, ran.stderr);
            let lost = self.heal(&arguments, ran.code).await.map_err(|why| format!("{why}\n{said}"))?;
            let came = self.came(&migration, arguments[0], &ran).await;
            if let Some(done) = came {
                break done;
            }
            // What cannot be undone says so, and is finished.
            if ran.stdout.contains("cannot be undone") {
                way_home = "resume";
            } else if (self.struck, self.healed) == before && arguments[0] != "apply" {
                let differ = schema_with(self.config, &["verify"]);
                return Err(format!("one command does not bring it home\n{said}--- verify\n{}", differ.stdout));
            }
            arguments = vec![way_home, "--yes"];
            arguments.extend(lost.iter().flat_map(|node| ["--gone-node", node.name()]));
        };
        drop(readers);
        let (_, ledger) = workload.stop();
        self.look(&migration, done, shop, &ledger).await.map_err(|why| format!("{why}\n{said}"))
    }

    /// Whether the change was made, by what the command said. None when another command must end the run.
    async fn came(&self, migration: &Migration, command: &str, ran: &Ran) -> Option<bool> {
        match (command, ran.code) {
            ("apply", 0) => Some(true),
            ("apply", 3..=5) | ("resume", 5) => Some(false),
            // Rows that were changed stay so.
            ("abort", 0) if migration.counter.is_some() => Some(false),
            (_, 0) if self.aborted && migration.counter.is_some() => Some(false),
            // The command before it was killed before the run began, or after its end.
            (_, 0) if ran.stdout.contains("No run is open") => Some(self.shows(migration).await),
            ("resume", 0) => Some(true),
            // What had reached all nodes and has no way back stays, and is said.
            ("abort", 0) => {
                let stays = ran.stdout.contains("Left:") || ran.stdout.contains("Done:");
                Some(stays && self.shows(migration).await)
            }
            _ => None,
        }
    }

    /// Runs the tool to its end; the faults strike as long as it runs.
    async fn command(&mut self, arguments: &[&str], faults: &mut Faults) -> Result<Ran, String> {
        let mut tool = program();
        tool.arg("--config").arg(self.config).args(arguments).stdout(Stdio::piped()).stderr(Stdio::piped());
        let tool = tool.spawn().unwrap();
        let pid = Pid::from_raw(tool.id().cast_signed());
        let mut ended = tokio::task::spawn_blocking(move || Ran::from(tool.wait_with_output().unwrap()));
        while let Some((after, fault)) = faults.front().copied() {
            tokio::time::sleep(after).await;
            if ended.is_finished() {
                break;
            }
            faults.pop_front();
            self.struck += 1;
            self.tell(format!("{fault:?} after {:.1} s", after.as_secs_f64()));
            self.strike(fault, pid, &ended).await;
            self.let_go(pid, &ended).await;
        }
        let since = Instant::now();
        while since.elapsed() < HANGS {
            if let Ok(ran) = tokio::time::timeout(Duration::from_millis(300), &mut ended).await {
                return Ok(ran.unwrap());
            }
            self.let_go(pid, &ended).await;
        }
        let _ = kill(pid, Signal::SIGKILL);
        Err(format!("{} has not ended within {HANGS:?}", arguments[0]))
    }

    async fn strike(&mut self, fault: Fault, tool: Pid, ended: &JoinHandle<Ran>) {
        let nodes = self.sandbox.nodes();
        match fault {
            Fault::Signal(signal) => {
                let _ = kill(tool, signal);
                // Its end is what the next fault would miss.
                until("the tool has ended", async || ended.is_finished()).await;
            }
            Fault::FrozenTool(seconds) => {
                let _ = kill(tool, Signal::SIGSTOP);
                tokio::time::sleep(Duration::from_secs(seconds)).await;
                let _ = kill(tool, Signal::SIGCONT);
            }
            Fault::KilledNode(node) => {
                let _ = nodes[node].kill().await;
                self.start_again(&nodes[node]).await;
            }
            Fault::StoppedNode(node) => {
                let _ = nodes[node].stop().await;
                self.start_again(&nodes[node]).await;
            }
            Fault::FrozenNode(node, seconds) => frozen(&[&nodes[node]], seconds).await,
            Fault::CutNode(node, seconds) => {
                let isolate = |on: u8| format!("set global wsrep_provider_options = 'gmcast.isolate={on}'");
                let _ = nodes[node].execute(&isolate(1)).await;
                tokio::time::sleep(Duration::from_secs(seconds)).await;
                let _ = nodes[node].execute(&isolate(0)).await;
            }
            Fault::LostQuorum(node, seconds) => {
                frozen(&[&nodes[(node + 1) % 3], &nodes[(node + 2) % 3]], seconds).await;
            }
            Fault::FullDisk(node, seconds) => {
                let folder = nodes[node].tmp_dir();
                let run = |program: &str, arguments: &[&str]| {
                    Command::new(program).args(arguments).arg(&folder).status().is_ok_and(|status| status.success())
                };
                if run("mount", &["-t", "tmpfs", "-o", "size=64k,mode=777", "tmpfs"]) {
                    tokio::time::sleep(Duration::from_secs(seconds)).await;
                    assert!(run("umount", &["-l"]));
                } else {
                    self.struck -= 1;
                    self.tell("no file system can be mounted here");
                }
            }
            Fault::Paused(then) => self.pause(then, tool, ended).await,
            Fault::RestartedBalancer => {
                if let Some(haproxy) = self.sandbox.haproxy() {
                    let _ = haproxy.stop().await;
                    let _ = haproxy.start().await;
                }
            }
            Fault::SecondTool => {
                let config = self.config.to_owned();
                let sql = format!("alter table {TABLE} add column second int");
                let other = tokio::task::spawn_blocking(move || schema_with(&config, &["apply", "--yes", "-e", &sql]));
                let code = other.await.unwrap().code;
                self.tell(format!("the second tool ended with {code}"));
            }
            Fault::Person(node) => {
                let sql = format!("alter table {TABLE} comment 'a person was here'");
                let told = tokio::time::timeout(Duration::from_secs(60), nodes[node].execute(&sql)).await;
                self.tell(format!("the person saw {}", told.map_or("nothing".to_owned(), |said| format!("{said:?}"))));
            }
        }
    }

    /// As a service manager does: again when the server gives up. Its log keeps any vote.
    async fn start_again(&mut self, node: &Node) {
        if self.converts {
            self.without_conversions.push(node.name().to_owned());
        }
        for _ in 0..4 {
            prepare_state_transfer(node);
            if node.start().await.is_ok() {
                return;
            }
            let _ = node.kill().await;
        }
    }

    /// Fails when a node was voted out as inconsistent, or had a BF-BF conflict.
    ///
    /// One vote is a known limit (docs/concepts/fallbacks.md), and is reported instead: a node that restarts while a column's type
    /// rolls has lost `slave_type_conversions`, and refuses rows of the other type.
    fn nobody_was_voted_out(&mut self) -> Result<(), String> {
        for vote in self.logs.new_incidents() {
            if !(vote.is_about_a_conversion() && self.without_conversions.contains(&vote.node)) {
                return Err(vote.to_string());
            }
            // Each start of the node ends in a vote of its own.
            let told = format!("{} was voted out with error 1677", vote.node);
            if !self.story.contains(&told) {
                note(&format!("chaos: known limit: it restarted during a roll of a type. {}{told}", self.story));
                self.tell(told);
            }
        }
        Ok(())
    }

    /// What a person would start again is started again. Gives the nodes that do not come back as long as the others have
    /// different schemas.
    async fn heal(&mut self, command: &[&str], code: i32) -> Result<Vec<&'a Node>, String> {
        let sandbox = self.sandbox;
        self.nobody_was_voted_out()?;
        self.bootstrap_where_nobody_is_primary().await;
        for node in sandbox.nodes() {
            if command.contains(&node.name()) {
                // As the run has said: a full state transfer, and only after its end.
                if !matches!(code, 0 | 5) {
                    continue;
                }
                let _ = std::fs::remove_file(node.data_dir().join("grastate.dat"));
            }
            let state = node.status("wsrep_local_state_comment").await.ok().flatten();
            if node.is_running() && state.as_deref() == Some("Inconsistent") {
                self.nobody_was_voted_out()?;
                if !self.without_conversions.iter().any(|name| name == node.name()) {
                    return Err(format!("{} is Inconsistent", node.name()));
                }
                self.healed += 1;
                let _ = node.kill().await;
            }
            if !node.is_running() {
                self.start_again(node).await;
            }
        }
        let (here, lost): (Vec<&Node>, Vec<&Node>) = sandbox.nodes().iter().partition(|node| node.is_running());
        for node in &lost {
            self.tell(format!("{} does not come back", node.name()));
        }
        for node in here {
            let primary = Instant::now() + Duration::from_secs(30);
            // A node that has just thawed says Synced and Primary until it learns that it was evicted. A causal read
            // needs an answer of the others.
            while node.value("set statement wsrep_sync_wait = 1 for select 1").await.is_err()
                || node.status("wsrep_cluster_status").await.ok().flatten().as_deref() != Some("Primary")
            {
                if Instant::now() > primary {
                    self.tell(format!("{} is not in the primary component", node.name()));
                    break;
                }
                tokio::time::sleep(Duration::from_millis(200)).await;
            }
        }
        Ok(lost)
    }

    /// Two nodes that went at the same moment leave no primary component, and Galera does not form one by itself then.
    async fn bootstrap_where_nobody_is_primary(&mut self) {
        let deadline = Instant::now() + Duration::from_secs(20);
        while Instant::now() < deadline {
            for node in self.sandbox.nodes() {
                if node.status("wsrep_cluster_status").await.ok().flatten().as_deref() == Some("Primary") {
                    return;
                }
            }
            tokio::time::sleep(Duration::from_millis(500)).await;
        }
        self.tell("no node is in a primary component: bootstrapped by hand");
        // Any other than the most advanced one would lose writes.
        let mut positions = Vec::new();
        for node in self.sandbox.nodes() {
            let position = node.status("wsrep_last_committed").await.ok().flatten();
            positions
                .extend(position.and_then(|position| position.parse::<i64>().ok()).map(|position| (position, node)));
        }
        if let Some((_, node)) = positions.into_iter().max_by_key(|(position, _)| *position) {
            let _ = node.execute("set global wsrep_provider_options = 'pc.bootstrap=YES'").await;
        }
    }

    async fn shows(&self, Migration { table, mark, .. }: &Migration) -> bool {
        assert_equal(self.sandbox, table).await.contains(&format!("{mark} "))
    }

    /// What holds after every run.
    async fn look(&mut self, migration: &Migration, done: bool, shop: &Shop, ledger: &Ledger) -> Result<(), String> {
        for node in self.sandbox.nodes() {
            schema_with(self.config, &["balancer", "check", "--yes", "--admit", node.name()]).expect_code(0);
        }
        assert_all_home(self.sandbox).await;
        let shows = self.shows(migration).await;
        // Of a migration with several statements, the first ones may stay when it stops.
        if shows != done && (done || migration.counter.is_none()) {
            return Err(format!("the exit codes say done = {done}, and the table does not"));
        }
        let config = self.config.to_owned();
        let (verify, status) = tokio::task::spawn_blocking(move || {
            (schema_with(&config, &["verify"]), schema_with(&config, &["status", "--format", "json"]))
        })
        .await
        .unwrap();
        if verify.code != 0 || status.code != 0 {
            return Err(format!("verify or status are not content:\n{}{}", verify.stdout, status.stdout));
        }
        if !matches!(serde_json::from_str::<serde_json::Value>(&status.stdout).unwrap()["run"], serde_json::Value::Null)
        {
            return Err(format!("a run is still open:\n{}", status.stdout));
        }
        let lifted = "select variable_value from information_schema.global_variables where variable_name = 'read_only'";
        for node in &self.sandbox.nodes()[1..] {
            let is_standby = std::fs::read_to_string(node.my_cnf()).unwrap().contains("read_only = ON");
            if is_standby && node.value(lifted).await.map_err(|error| error.to_string())?.as_deref() != Some("ON") {
                return Err(format!("read_only has stayed off on {}", node.name()));
            }
        }
        let first = Snapshot::take(&self.sandbox.nodes()[0], DATABASE, &[]).await.map_err(|error| error.to_string())?;
        if !first.corruption().is_empty() {
            return Err(format!("the first node has a corrupt table: {:?}", first.corruption()));
        }
        for node in &self.sandbox.nodes()[1..] {
            let differences =
                Snapshot::take(node, DATABASE, &[]).await.map_err(|error| error.to_string())?.unlike(&first);
            if !differences.is_empty() {
                return Err(format!("{} differs from the first node: {differences:#?}", node.name()));
            }
        }
        let broken =
            broken_invariants(self.sandbox.nodes(), &shop.invariants()).await.map_err(|error| error.to_string())?;
        if !broken.is_empty() {
            return Err(broken.join("\n"));
        }
        for node in self.sandbox.nodes() {
            let losses = ledger.check(node, DATABASE).await.map_err(|error| error.to_string())?;
            if !losses.lost.is_empty() {
                return Err(format!("acknowledged writes are missing on {}: {losses:?}", node.name()));
            }
            let ask = async |sql: &str| node.value(sql).await.map_err(|error| error.to_string());
            if let Some(left) = ask(LEFT_OVER).await? {
                return Err(format!("left over on {}: {left}", node.name()));
            }
            if let Some(counter) = migration.counter.as_ref().filter(|_| shows) {
                let times = format!("select concat(min({counter}), max({counter})) from {TABLE} where id <= {ROWS}");
                let times = ask(&times).await?;
                if !matches!((times.as_deref(), done), (Some("11"), _) | (Some("00" | "01"), false)) {
                    return Err(format!("rows were changed {times:?} times on {}, done = {done}", node.name()));
                }
            }
        }
        if let Some(replica) = self.replica.take() {
            let told = replica.ends_equal(self.sandbox).await;
            self.tell(told);
        }
        Ok(())
    }
}

/// Scratch databases, guards, and what the copying tool makes.
const LEFT_OVER: &str = "select group_concat(name) from (
    select schema_name name from information_schema.schemata where schema_name like 'galera\\_schema\\_%'
    union all select trigger_name from information_schema.triggers
        where trigger_schema = 'app' and trigger_name <> 'shipped'
    union all select table_name from information_schema.tables
        where table_schema = 'app' and table_name not in ('orders', 'accounts', 'ledger', 'customers', 'districts',
            'products', 'items', 'payments', 'tills', 'shipments')
    ) left_over";

async fn frozen(nodes: &[&Node], seconds: u64) {
    for node in nodes {
        let _ = node.pause();
    }
    tokio::time::sleep(Duration::from_secs(seconds)).await;
    for node in nodes {
        let _ = node.unpause();
    }
}
