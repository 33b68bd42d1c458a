//! What the areas' tests share: the cluster, a runtime, and the program under test.

pub mod capture;
pub mod error_logs;
pub mod incidents;
pub mod order;
mod pool;
pub mod relay;
pub mod statistics;
mod test;
mod tier;

use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use galera_schema::sandbox::{Node, Sandbox};

pub use self::pool::{Shared, UsedClusters, shared, shared_for, unused};
pub use self::test::{Need, Test, times_file};
pub use self::tier::Tier;
use crate::{deadline, servers};

/// The limit of every wait for a condition. It is generous, so that only a fault reaches it and never a busy machine.
pub const PATIENCE: Duration = Duration::from_secs(180);

pub fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Prints times that were measured. A test asserts nothing about them; `tests/bench/time-limits` does, on a quiet machine.
pub fn measured(times: &[(&str, Duration)]) {
    let times: Vec<String> = times.iter().map(|(name, time)| format!("{name}={:.3}", time.as_secs_f64())).collect();
    eprintln!("\nmeasured: {}", times.join(" "));
}

/// `SCHEMA_GOLDEN=write`: recordings are written, and not only compared.
pub fn writes_golden_files() -> bool {
    std::env::var("SCHEMA_GOLDEN").is_ok_and(|value| value == "write")
}

/// The files of a folder that end so, in order.
pub fn files(folder: &Path, extension: &str) -> Vec<PathBuf> {
    let all = std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    let mut files: Vec<PathBuf> = all.filter(|file| file.extension().is_some_and(|end| end == extension)).collect();
    files.sort();
    files
}

/// The rows of a table whose size a benchmark sets with `SCHEMA_TEST_ROWS`.
pub fn rows_or(usual: u64) -> u64 {
    std::env::var("SCHEMA_TEST_ROWS").map_or(usual, |rows| rows.parse().expect("SCHEMA_TEST_ROWS is a number"))
}

/// `SCHEMA_TEST_SERVER=PREFIX`: the server of `tests/tools/fetch-servers` that the shared cluster runs, instead of the system's.
pub fn other_server() -> Option<PathBuf> {
    std::env::var_os("SCHEMA_TEST_SERVER").map(Into::into)
}

/// Makes an empty database of that name, dropping what was there.
pub async fn database(sandbox: &Sandbox, name: &str) {
    let node = &sandbox.nodes()[0];
    // Foreign keys between its own tables stand in the way of CREATE OR REPLACE.
    node.execute(&format!("drop database if exists `{name}`")).await.unwrap();
    node.execute(&format!("create database `{name}`")).await.unwrap();
    all_caught_up(sandbox).await;
}

/// Ends a test's set-up. A statement returns before the other nodes have applied it, and a client may come to any of them.
pub async fn all_caught_up(sandbox: &Sandbox) {
    for node in sandbox.nodes() {
        caught_up(node).await;
    }
}

/// Waits until a node has applied what the cluster has committed so far.
pub async fn caught_up(node: &Node) {
    node.value("set statement wsrep_sync_wait = 1 for select 1").await.unwrap();
}

/// Awaits a condition; fails with `what` when it does not hold in time.
pub async fn until<F, R>(what: &str, mut holds: F)
where
    F: FnMut() -> R,
    R: Future<Output = bool>,
{
    let deadline = Instant::now() + PATIENCE;
    while !holds().await {
        assert!(Instant::now() < deadline, "not within {PATIENCE:?}: {what}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

/// Awaits a status value. The members learn of a node's absence later than it stops, and each at its own time.
pub async fn until_status(node: &Node, name: &str, value: &str) {
    let what = format!("{name} is {value} on {}", node.name());
    until(&what, async || node.status(name).await.unwrap().as_deref() == Some(value)).await;
}

/// A process that is killed when it is dropped, so that a test which fails leaves none waiting.
pub struct Spawned(pub Child);

impl Drop for Spawned {
    fn drop(&mut self) {
        let _ = self.0.kill().and_then(|()| self.0.wait());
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
    #[track_caller]
    pub fn expect_code(self, code: i32) -> Self {
        let Self { stdout, stderr, .. } = &self;
        assert_eq!(self.code, code, "exit code\n--- stdout\n{stdout}\n--- stderr\n{stderr}");
        self
    }

    /// The command of the last `Next:` line, without the remark after it.
    #[track_caller]
    pub fn next_command(&self) -> String {
        let said = format!("{}{}", self.stderr, self.stdout);
        let (_, next) = said.rsplit_once("Next: ").unwrap_or_else(|| panic!("there is no next command: {said}"));
        let is_outside_quotes = |end: &usize| next[..*end].replace(r"'\''", "").matches('\'').count().is_multiple_of(2);
        let end = next.match_indices('\n').map(|(at, _)| at).find(is_outside_quotes).unwrap_or(next.len());
        next[..end].to_owned()
    }

    /// Pastes that command into a shell, as a person would.
    #[track_caller]
    pub fn follow_next(&self) -> Self {
        let path = format!("{}:/usr/bin:/bin", Path::new(BINARY).parent().unwrap().display());
        let mut shell = deadline::command("/usr/bin/setsid");
        shell
            .args(["sh", "-c", &self.next_command()])
            .env("PATH", path)
            .env("NO_COLOR", "1")
            .env_remove("SCHEMA_CONFIG");
        shell.current_dir(std::env::temp_dir()).output().unwrap().into()
    }
}

/// The program under test.
pub const BINARY: &str = env!("CARGO_BIN_EXE_schema");

/// The program under test, with nothing of the caller's configuration, and without the terminal on which it would ask.
/// `SCHEMA_TEST_BINARY=FILE` names another build, such as one in which a test must find a fault.
pub fn program() -> Command {
    let mut command = deadline::command("/usr/bin/setsid");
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

/// The first lines of a `[policy]` that replaces the sandbox's own. Its servers do not show what their clients do.
pub const POLICY: &str = "[policy]\naccept = ['insert-id-lost', 'lock-released', 'replication-stops']\n";
