//! Runs one test: on a runtime of its own, with a time limit, and with its clusters checked afterwards.

use std::fmt::Debug;
use std::io::Write;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use libtest_mimic::{Completion, Failed, Trial};

use super::{capture, incidents, pool};

/// A cluster that hangs must not hold up the tests after it.
const LONGEST: Duration = Duration::from_secs(20 * 60);
/// As much as a main thread has: some tests run the engine in their own process.
const STACK_BYTES: usize = 8 << 20;

/// What a test's body returns: nothing, or that it could not run on this machine.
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

/// A test whose body is asynchronous. It fails when the body panics or returns an error, leaves a shared cluster
/// changed, or has [`incidents`] that it has not planned.
pub fn trial<F, R, T, E>(name: &str, body: F) -> Trial
where
    F: FnOnce() -> R + Send + 'static,
    R: Future<Output = Result<T, E>>,
    T: Ended,
    E: Debug,
{
    trial_within(name, LONGEST, body)
}

/// A test that may take up to `limit`.
pub fn trial_within<F, R, T, E>(name: &str, limit: Duration, body: F) -> Trial
where
    F: FnOnce() -> R + Send + 'static,
    R: Future<Output = Result<T, E>>,
    T: Ended,
    E: Debug,
{
    let timed = name.to_owned();
    let run = move || {
        let _stopwatch = Stopwatch { test: timed, started: Instant::now() };
        let clusters = pool::UsedClusters;
        let test = async {
            let ended = tokio::time::timeout(limit, body()).await;
            let ended = ended.map_err(|_| format!("The test has not ended after {} s.", limit.as_secs()))?;
            let completion = ended.map_err(|error| format!("{error:?}"))?.completion();
            clusters.hand_on().await?;
            Ok::<_, Failed>(completion)
        };
        let ended = catch_unwind(AssertUnwindSafe(|| block_on(test)));
        // An incident explains whatever else went wrong.
        incidents::judge()?;
        ended.unwrap_or_else(|panic| resume_unwind(panic))
    };
    // A panic names its thread, and so its test.
    let thread = std::thread::Builder::new().name(name.to_owned()).stack_size(STACK_BYTES);
    let test = name.to_owned();
    Trial::ignorable_test(name, move || {
        capture::begin(&test);
        let ended = thread.spawn(run)?.join();
        capture::end(&test, matches!(ended, Ok(Ok(_))));
        ended.unwrap_or_else(|panic| resume_unwind(panic))
    })
}

/// Runs a future to its end on a runtime of its own.
fn block_on<T>(work: impl Future<Output = T>) -> T {
    let mut runtime = tokio::runtime::Builder::new_multi_thread();
    runtime
        .thread_name(std::thread::current().name().unwrap())
        .worker_threads(2)
        .enable_all()
        .build()
        .unwrap()
        .block_on(work)
}

/// The file that gets a line for each test: its seconds, a tab, its name.
pub fn times_file() -> PathBuf {
    Path::new(env!("CARGO_TARGET_TMPDIR")).join("test-times.tsv")
}

/// Writes down how long a test took, also one that panics.
struct Stopwatch {
    test: String,
    started: Instant,
}

impl Drop for Stopwatch {
    fn drop(&mut self) {
        let line = format!("{:.1}\t{}\n", self.started.elapsed().as_secs_f64(), self.test);
        let file = std::fs::File::options().create(true).append(true).open(times_file());
        if let Err(error) = file.and_then(|mut file| file.write_all(line.as_bytes())) {
            eprintln!("{}: {error}", times_file().display());
        }
    }
}
