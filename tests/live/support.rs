//! What the areas' tests share: the cluster, a runtime, and the program under test.

use std::collections::VecDeque;
use std::fmt::Debug;
use std::future::Future;
use std::ops::Deref;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::sync::{Mutex, MutexGuard, PoisonError, RwLock};
use std::time::{Duration, Instant};

use galera_schema::sandbox::{Options, Sandbox, Scoped};
use galera_schema::sql::quote_name;
use libtest_mimic::{Completion, Failed, Trial};

use crate::servers;

/// Every test holds it while it runs: most together, those that measure alone.
static MACHINE: RwLock<()> = RwLock::new(());

/// A test whose body is asynchronous. It fails when the body panics or gives an error. Others run beside it.
pub fn trial<F, R, T, E>(name: &str, body: F) -> Trial
where
    F: FnOnce() -> R + Send + 'static,
    R: Future<Output = Result<T, E>>,
    T: Ended,
    E: Debug,
{
    test(name, || MACHINE.read().unwrap_or_else(PoisonError::into_inner), body)
}

/// The same for a test that measures how long the application waits: nothing else runs meanwhile.
pub fn alone<F, R, T, E>(name: &str, body: F) -> Trial
where
    F: FnOnce() -> R + Send + 'static,
    R: Future<Output = Result<T, E>>,
    T: Ended,
    E: Debug,
{
    test(name, || MACHINE.write().unwrap_or_else(PoisonError::into_inner), body).with_kind(ALONE)
}

/// What a test's body gives: nothing, or that it could not do anything here.
pub trait Ended {
    fn completion(self) -> Completion;
}

impl Ended for () {
    fn completion(self) -> Completion {
        Completion::Completed
    }
}

impl Ended for Completion {
    fn completion(self) -> Completion {
        self
    }
}

/// The kind of the tests that run alone.
pub const ALONE: &str = "alone";

/// A cluster that hangs must not hold up the tests after it. The slowest test takes five minutes on two cores.
const LONGEST: Duration = Duration::from_secs(20 * 60);

fn test<G, F, R, T, E>(name: &str, take: fn() -> G, body: F) -> Trial
where
    G: 'static,
    F: FnOnce() -> R + Send + 'static,
    R: Future<Output = Result<T, E>>,
    T: Ended,
    E: Debug,
{
    let clock = name.to_owned();
    Trial::ignorable_test(name, move || {
        let _taken = take();
        let _clock = Clock(clock, Instant::now());
        match block_on(async { tokio::time::timeout(LONGEST, body()).await }) {
            Ok(ended) => ended.map(Ended::completion).map_err(|error| Failed::from(format!("{error:?}"))),
            Err(_) => Err(Failed::from(format!("The test has not ended after {} s.", LONGEST.as_secs()))),
        }
    })
}

/// Notes how long a test took, also one that panics.
struct Clock(String, Instant);

static TOOK: Mutex<Vec<(Duration, String)>> = Mutex::new(Vec::new());

impl Drop for Clock {
    fn drop(&mut self) {
        lock(&TOOK).push((self.1.elapsed(), std::mem::take(&mut self.0)));
    }
}

/// The slowest tests with their seconds, the slowest first.
pub fn slowest(count: usize) -> String {
    let mut all = lock(&TOOK);
    all.sort_by(|one, other| other.cmp(one));
    all.iter().take(count).map(|(took, name)| format!("{:7.1} s  {name}\n", took.as_secs_f64())).collect()
}

pub fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Runs a future to its end on a runtime of its own.
pub fn block_on<T>(work: impl Future<Output = T>) -> T {
    tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap().block_on(work)
}

/// Clusters that no test uses at the moment.
static IDLE: Mutex<VecDeque<Scoped>> = Mutex::new(VecDeque::new());

/// A cluster that tests use one after the other. It goes back when this is dropped.
pub struct Shared(Option<Scoped>);

impl Deref for Shared {
    type Target = Sandbox;

    fn deref(&self) -> &Sandbox {
        self.0.as_ref().unwrap()
    }
}

impl Shared {
    /// Takes the cluster down, so that no other test gets it.
    pub fn discard(&mut self) {
        self.0 = None;
    }
}

impl Drop for Shared {
    fn drop(&mut self) {
        lock(&IDLE).extend(self.0.take());
    }
}

/// `SCHEMA_TEST_SERVER=PREFIX`: the server of `tests/fetch-servers` that the shared cluster runs, instead of the system's.
pub fn other_server() -> Option<PathBuf> {
    std::env::var_os("SCHEMA_TEST_SERVER").map(Into::into)
}

/// A cluster for this test alone, healthy and without databases: one that another test has done with, or else a new one.
/// What a test changes besides databases it puts back.
pub async fn shared() -> Shared {
    loop {
        // The oldest first, so that none keeps its tables for long: on 10.11.19 the purge of a table with an indexed virtual
        // column can loop and take memory until that table is dropped.
        let idle = lock(&IDLE).pop_front();
        let Some(sandbox) = idle else { break };
        match cleared(&sandbox).await {
            Ok(()) => return Shared(Some(sandbox)),
            Err(why) => eprintln!("a shared cluster is replaced: {why}"),
        }
    }
    let options = Options { server_dir: other_server(), ..Options::default() };
    let sandbox = Scoped::up("live", &options).await.unwrap();
    // No application needs time to come back where nobody measures it.
    let config = std::fs::read_to_string(sandbox.schema_toml()).unwrap();
    std::fs::write(sandbox.schema_toml(), config.replace("settle = \"2s\"", "settle = \"300ms\"")).unwrap();
    Shared(Some(sandbox))
}

/// Sees that a cluster is healthy, and drops what the test before has made.
async fn cleared(sandbox: &Sandbox) -> Result<(), galera_schema::sandbox::Error> {
    for node in sandbox.nodes() {
        node.wait_synced(Duration::from_secs(5)).await?;
    }
    for haproxy in sandbox.haproxies() {
        haproxy.wait_up(sandbox.nodes(), Duration::from_secs(5)).await?;
    }
    let node = &sandbox.nodes()[0];
    let made = "select schema_name from information_schema.schemata where schema_name not in ('mysql', 'sys', \
                'information_schema', 'performance_schema') limit 1";
    while let Some(name) = node.value(made).await? {
        node.execute(&format!("drop database {}", quote_name(&name))).await?;
    }
    Ok(())
}

/// Makes an empty database of that name, dropping what was there.
pub async fn database(sandbox: &Sandbox, name: &str) {
    let node = &sandbox.nodes()[0];
    // Foreign keys between its own tables stand in the way of CREATE OR REPLACE.
    node.execute(&format!("drop database if exists `{name}`")).await.unwrap();
    node.execute(&format!("create database `{name}`")).await.unwrap();
    // A client of the load balancer may come to a node that has yet to apply it.
    for other in &sandbox.nodes()[1..] {
        let _ = other.value("set statement wsrep_sync_wait = 1 for select 1").await;
    }
}

/// Awaits a condition; fails with `what` when it does not hold in time.
pub async fn until<F, R>(what: &str, limit: Duration, mut holds: F)
where
    F: FnMut() -> R,
    R: Future<Output = bool>,
{
    let deadline = Instant::now() + limit;
    while !holds().await {
        assert!(Instant::now() < deadline, "not within {limit:?}: {what}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

/// What the program did.
pub struct Ran {
    pub code: i32,
    pub stdout: String,
    pub stderr: String,
}

impl From<Output> for Ran {
    fn from(output: Output) -> Self {
        Self {
            // A signal has no code; no code of the program is negative.
            code: output.status.code().unwrap_or(-1),
            stdout: String::from_utf8_lossy(&output.stdout).into_owned(),
            stderr: String::from_utf8_lossy(&output.stderr).into_owned(),
        }
    }
}

impl Ran {
    /// Fails unless the program ended with this code, and shows what it said.
    pub fn expect_code(self, code: i32) -> Self {
        let Self { stdout, stderr, .. } = &self;
        assert_eq!(self.code, code, "exit code\n--- stdout\n{stdout}\n--- stderr\n{stderr}");
        self
    }
}

/// The program under test.
pub const BINARY: &str = env!("CARGO_BIN_EXE_schema");

/// The program under test, with nothing of the caller's configuration, and without the terminal on which it would ask.
/// `SCHEMA_TEST_BINARY=FILE` names another build, such as one in which a test must find a fault.
pub fn program() -> Command {
    let mut command = Command::new("/usr/bin/setsid");
    command.arg(std::env::var_os("SCHEMA_TEST_BINARY").unwrap_or_else(|| BINARY.into()));
    for name in ["SCHEMA_CONFIG", "SCHEMA_SANDBOX", "SCHEMA_LOG", "MYSQL_PWD"] {
        command.env_remove(name);
    }
    command.env("NO_COLOR", "1").current_dir(std::env::temp_dir());
    command
}

/// Runs the program with the sandbox's configuration.
pub fn schema(sandbox: &Sandbox, arguments: &[&str]) -> Ran {
    schema_with(&sandbox.schema_toml(), arguments)
}

/// Runs the program with a configuration file.
pub fn schema_with(config: &Path, arguments: &[&str]) -> Ran {
    program().arg("--config").arg(config).args(arguments).output().unwrap().into()
}

/// The command lines of this machine's processes, without this one's, that hold a text.
pub fn processes(text: &str) -> Vec<String> {
    let entries = std::fs::read_dir("/proc").unwrap().flatten();
    let pids = entries.filter_map(|entry| entry.file_name().to_str()?.parse::<u32>().ok());
    let others = pids.filter(|pid| *pid != std::process::id());
    let lines = others.filter_map(|pid| std::fs::read(format!("/proc/{pid}/cmdline")).ok());
    lines.map(|line| String::from_utf8_lossy(&line).replace('\0', " ")).filter(|line| line.contains(text)).collect()
}

/// Whether the server's plugin `disks` sees the file system that holds a folder. In a container or a chroot it may not.
pub fn disks_show(folder: &Path) -> bool {
    let mounted = std::fs::read_to_string("/etc/mtab").unwrap_or_default();
    let shown = mounted.lines().any(|line| {
        let mut words = line.split(' ');
        words.next().is_some_and(|device| device.starts_with('/'))
            && words.next().is_some_and(|at| folder.starts_with(at))
    });
    if !shown {
        servers::note(
            "What a plan says of free disk was not tested: the server's plugin `disks` sees no file system here.",
        );
    }
    shown
}
