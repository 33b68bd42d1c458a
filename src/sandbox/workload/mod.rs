//! An application to run against a sandbox, and an honest record of what it went through.
//!
//! The clients behave like the connections of an application's pool: they come through HAProxy, work at a steady
//! pace, and renew their connection every few seconds. An [`Application`] chooses what they send, and their
//! [`Habits`] how.
//!
//! Every statement's start, latency and error are recorded ([`Recording`]), [`Figures`] says what they come to in a
//! stretch of time, and the [`Ledger`] knows which writes were acknowledged, to show that none was lost.

mod application;
mod client;
mod dice;
mod figures;
mod habits;
mod ledger;
mod own_rows;
mod record;
mod shop;
mod tables;
mod template;

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use mysql_async::Opts;

use super::{Error, Sandbox};

pub use application::{Application, Cycle, Invariant, Request, broken_invariants};
pub use dice::Dice;
pub use figures::Figures;
pub use habits::{Connection, Habit, Habits};
pub use ledger::{Ledger, Losses};
pub use record::{Kind, Recording, Sample, Window};
pub use shop::Shop;
pub use tables::{definitions, fill, prepare};

/// What the clients do.
#[derive(Clone, Debug)]
pub struct Profile {
    /// How many connections the pool holds.
    pub clients: u32,
    /// The time from one cycle of a client to its next; a cycle is a few statements.
    pub pace: Duration,
    /// A client that is late by no more than this makes up for the cycles that it has missed.
    pub catch_up: Duration,
    /// How often a client repeats a transaction after error 1213. With 0, each conflict shows as a failed statement.
    pub retries: u32,
    /// The least and the greatest age at which a connection is renewed, between two cycles.
    pub renew: (Duration, Duration),
    /// How long a client waits for one statement before it gives its connection up.
    pub patience: Duration,
    /// The database, made by [`prepare`].
    pub database: String,
    /// Rows of the big table that the clients read and change, as filled by [`fill`].
    pub rows: u64,
    pub habits: Habits,
}

impl Default for Profile {
    fn default() -> Self {
        Self {
            clients: 12,
            pace: Duration::from_millis(20),
            catch_up: Duration::ZERO,
            retries: 0,
            renew: (Duration::from_secs(2), Duration::from_secs(4)),
            patience: Duration::from_secs(60),
            database: "app".into(),
            rows: 0,
            habits: Habits::default(),
        }
    }
}

impl Profile {
    /// Paces the clients to so many cycles a second in all. They keep that rate across short stalls.
    #[must_use]
    pub fn at_rate(self, per_second: u32) -> Self {
        Self { pace: Duration::from_secs(self.clients.into()) / per_second, catch_up: Duration::from_secs(5), ..self }
    }

    /// Gives the clients these habits, in turn. Their procedures are those for what `application` sends in many cycles.
    ///
    /// # Errors
    /// A node cannot be reached or refuses.
    pub async fn with_habits(
        self,
        habits: Vec<Habit>,
        sandbox: &Sandbox,
        application: &dyn Application,
    ) -> Result<Self, Error> {
        let mut dice = Dice(0);
        let cycle = |number| application.requests(Cycle { profile: &self, client: 0, number, dice: &mut dice });
        let statements = (1..=2_000).flat_map(cycle).flat_map(Request::into_statements);
        let habits = Habits::install(habits, &sandbox.nodes()[0], &self.database, statements).await?;
        tables::wait_until_applied(sandbox).await?;
        Ok(Self { habits, ..self })
    }
}

/// Running clients, on a thread of their own so that whatever else this process does disturbs them little.
#[derive(Debug)]
pub struct Workload {
    shared: Arc<Shared>,
    thread: Option<JoinHandle<()>>,
}

/// What the clients and their owner share.
#[derive(Debug)]
struct Shared {
    started: Instant,
    stop: AtomicBool,
    /// Ends the clients in the middle of whatever they are at.
    abandon: tokio::sync::Notify,
    /// Each client holds it for reading during a cycle.
    pause: tokio::sync::RwLock<()>,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    recording: Recording,
    ledger: Ledger,
}

impl Workload {
    /// Starts clients that each write rows of their own, in the tables of [`prepare`]. `opts` is how they log in, such
    /// as [`super::Sandbox::app_opts`].
    ///
    /// # Errors
    /// The thread or its runtime cannot be started.
    pub fn start(opts: Opts, profile: Profile) -> std::io::Result<Self> {
        Self::start_with(opts, profile, Arc::new(own_rows::OwnRows))
    }

    /// Starts the clients of another application.
    ///
    /// # Errors
    /// As [`Workload::start`].
    pub fn start_with(opts: Opts, profile: Profile, application: Arc<dyn Application>) -> std::io::Result<Self> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let shared = Arc::new(Shared {
            started: Instant::now(),
            stop: AtomicBool::new(false),
            abandon: tokio::sync::Notify::new(),
            pause: tokio::sync::RwLock::new(()),
            state: Mutex::new(State::default()),
        });
        let of_thread = Arc::clone(&shared);
        let thread = std::thread::Builder::new().name("workload".into()).spawn(move || {
            let clients =
                (0..profile.clients).map(|number| client::run(number, &opts, &profile, &*application, &of_thread));
            runtime.block_on(async {
                tokio::select! {
                    _ = futures_util::future::join_all(clients) => {}
                    () = of_thread.abandon.notified() => {}
                }
            });
        })?;
        Ok(Self { shared, thread: Some(thread) })
    }

    /// The time since the start.
    pub fn now(&self) -> Duration {
        self.shared.started.elapsed()
    }

    /// What was recorded so far.
    pub fn recording(&self) -> Recording {
        self.shared.with(|state| state.recording.clone())
    }

    /// The figures of a stretch of time.
    pub fn figures(&self, window: Window) -> Figures {
        self.shared.with(|state| Figures::of(&state.recording, window))
    }

    /// Waits until no client is in a cycle. None begins another until the result is dropped.
    pub async fn pause(&self) -> tokio::sync::RwLockWriteGuard<'_, ()> {
        self.shared.pause.write().await
    }

    /// Lets the clients finish what they are at, and gives what they recorded.
    pub fn stop(mut self) -> (Recording, Ledger) {
        self.end();
        self.shared.with(|state| (std::mem::take(&mut state.recording), std::mem::take(&mut state.ledger)))
    }

    fn end(&mut self) {
        self.shared.stop.store(true, Ordering::Relaxed);
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

/// Whoever drops a workload is in no mood to wait: statements may hang for a long time in a stalled cluster.
impl Drop for Workload {
    fn drop(&mut self) {
        self.shared.abandon.notify_one();
        self.end();
    }
}

impl Shared {
    fn with<T>(&self, work: impl FnOnce(&mut State) -> T) -> T {
        work(&mut self.state.lock().unwrap_or_else(PoisonError::into_inner))
    }

    fn stopping(&self) -> bool {
        self.stop.load(Ordering::Relaxed)
    }
}
