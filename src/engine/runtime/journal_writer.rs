//! Writes a run's journal through a node in service, and holds the lease by a heartbeat.
//!
//! [`JournalWriter::begin`] takes the lease for a new run, [`JournalWriter::take_over`] for one that stopped or whose holder
//! died. Every write goes through one task that owns the journal's session, so beats and entries never collide. A
//! [`JournalWriter`] that is dropped without [`JournalWriter::finish`] leaves its run as a dead process would: open, to be
//! resumed.

use std::sync::Arc;
use std::time::Duration;

use serde::Deserialize;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use tokio::sync::{Notify, mpsc, oneshot, watch};
use tokio::time::{Instant, MissedTickBehavior, interval_at, timeout};

use super::finished_run::{Fills, remove_values};
use super::open_run::{lease_held_refusal, unattended_run_refusal};
use super::overtaking;
use super::recorder::Recorder;
use super::signals::Stop;
use super::wait;
use crate::balancer::Permit;
use crate::cluster::journal::{Heard, Journal, JournalEntry, NewRun, Passed, RunRow, Taken, WriteError};
use crate::cluster::lease::{BEAT, DEAD_AFTER, Holder, LeaseRow};
use crate::cluster::{ClusterError, Connector};
use crate::config::Settings;
use crate::failure::{ExitCode, Failure};
use crate::plan::files::planned::{PlannedFile, PlannedFiles};
use crate::run::Fenced;
use crate::run::pacing::{Requests, Wait};
use crate::run::{RunKind, RunState};
use crate::sql::Values;

/// How often the recorder is asked for progress to write to the journal.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);
/// How long the end of a run waits for its last progress record to be written.
const FINAL_PROGRESS_TIMEOUT: Duration = Duration::from_secs(2);
/// The interval for polling the heartbeat of another lease holder.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Writes the journal of a run that holds the lease.
#[derive(Debug)]
pub struct JournalWriter {
    run: String,
    /// The id of the enclosing `migrate` run, which keeps the lease when this run ends.
    around: Option<String>,
    database: String,
    token: u64,
    seq: u64,
    /// The migration files to record when the run ends.
    files: Vec<PlannedFile>,
    /// The databases whose own tables get these records too.
    histories: Vec<String>,
    contents: Contents,
    orders: mpsc::Sender<Order>,
    lost: watch::Receiver<Option<String>>,
    heard: watch::Receiver<Heard>,
    /// Wakes the journal task to read pause and stop requests when it is idle.
    look: Arc<Notify>,
}

fn describe(error: &WriteError) -> String {
    match error {
        WriteError::Lost(_) => "Another run has taken the lease.".to_owned(),
        WriteError::Cluster(error) => error.to_string(),
    }
}

/// What a run's records may hold of the user's data.
#[derive(Debug)]
struct Contents {
    kind: RunKind,
    values: Arc<Values>,
    is_taken_over: bool,
}

impl Contents {
    fn of(kind: RunKind, plan: &Value, is_taken_over: bool) -> Self {
        Self { kind, values: Arc::new(Values::of(plan)), is_taken_over }
    }

    /// Whether a run that ends in this state must lose its values. The text of an error can have some, also after DDL.
    fn are_removed_at(&self, state: RunState) -> bool {
        let may_have_values = match self.kind {
            RunKind::Apply => !self.values.is_empty() || self.is_taken_over || state != RunState::Done,
            kind => kind == RunKind::Migrate,
        };
        may_have_values && !RunState::OPEN.contains(&state)
    }
}

/// Two ways to renew the lease. They differ where no node takes the write.
pub(crate) struct Heartbeat {
    pub(crate) is_written: Permit,
    pub(crate) is_not_lost: Permit,
}

/// Tells other commands which fences are up, without waiting for the journal.
pub(crate) struct FenceNotice(mpsc::WeakSender<Order>);

impl FenceNotice {
    /// False if the journal is too busy to take it now.
    pub(crate) fn post(&self, fences: Vec<Fenced>) -> bool {
        self.0.upgrade().is_some_and(|orders| orders.try_send(Order::SayFences(fences)).is_ok())
    }
}

enum Order {
    SayFences(Vec<Fenced>),
    Begin {
        run: String,
        new: NewRun,
        done: oneshot::Sender<Result<(), WriteError>>,
    },
    Write {
        run: String,
        seq: u64,
        step: String,
        body: Value,
        done: oneshot::Sender<Result<(), WriteError>>,
    },
    ChangePlan {
        run: String,
        plan: Value,
        entry: Option<(u64, Value)>,
        done: oneshot::Sender<Result<(), WriteError>>,
    },
    Finish {
        run: String,
        around: Option<String>,
        state: RunState,
        summary: Value,
        /// The number and the body of the last entry.
        last: Option<(u64, Value)>,
        files: Vec<PlannedFile>,
        histories: Vec<String>,
        removes_values: bool,
        done: oneshot::Sender<Result<(), WriteError>>,
    },
    Avoid {
        node: Option<String>,
        done: oneshot::Sender<()>,
    },
    Thread {
        done: oneshot::Sender<Option<(String, u64)>>,
    },
    Beat {
        done: oneshot::Sender<Result<(), WriteError>>,
    },
    Look {
        done: oneshot::Sender<Result<(), WriteError>>,
    },
    SayWait {
        wait: Option<Wait>,
        hold: bool,
        done: oneshot::Sender<Result<(), WriteError>>,
    },
    Record {
        run: String,
        recorder: Recorder,
        done: oneshot::Sender<()>,
    },
}

/// Why an entry was not written.
#[derive(Debug)]
pub enum JournalError {
    /// Another run holds the lease; nothing more may be done.
    Lost(String),
    /// The journal could not be written through any node.
    Unwritable(String),
}

impl std::fmt::Display for JournalError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Lost(text) => f.write_str(text),
            Self::Unwritable(text) => write!(f, "The journal could not be written: {text}"),
        }
    }
}

/// An open run and its last journal entry, as `resume` and `abort` find them.
#[derive(Debug)]
pub struct FoundRun {
    pub run: RunRow,
    pub last: Option<JournalEntry>,
}

impl FoundRun {
    /// The failure (exit 7) for a stopped run whose journal entries are gone, so that its effects are unknown.
    pub(crate) fn lost_steps_failure(&self) -> Option<Failure> {
        (self.last.is_none() && !self.run.summary.is_null()).then(|| {
            let text = format!("The journal has lost the steps of run {}: what it has done is not known.", self.run.id);
            Failure::new(ExitCode::Unknown, text)
                .hint(
                    "`schema verify` shows where the nodes differ, and the DDL that repairs it. `schema status` \
                       shows nodes that are out of rotation.",
                )
                .hint("Once both are in order, `schema abort --forget` closes the run.")
                .next("schema verify")
        })
    }
}

impl JournalWriter {
    /// Takes the lease for a new run. A run that is open must be resumed or aborted first.
    ///
    /// # Errors
    /// When another run holds the lease or is open (exit 3), or when the journal cannot be used (exit 4).
    pub async fn begin(connector: &Connector, settings: &Settings, new: NewRun) -> Result<Self, Failure> {
        Self::begin_if(connector, settings, (new, &PlannedFiles::default()), async |_| Ok(())).await
    }

    /// Like [`JournalWriter::begin`], but only if `may_begin` passes. No other run can come between that check and this run.
    pub(crate) async fn begin_if(
        connector: &Connector,
        settings: &Settings,
        (new, files): (NewRun, &PlannedFiles),
        may_begin: impl AsyncFn(&mut Journal) -> Result<(), Failure>,
    ) -> Result<Self, Failure> {
        let mut journal = Journal::new(connector.clone(), &settings.journal.database);
        Box::pin(journal.prove_replication()).await?;
        let is_change = new.kind == RunKind::Apply;
        // The runs of `migrate` do not begin here, and their quiet moments need the table `version`.
        let needs_latest = is_change || new.kind == RunKind::Migrate;
        if is_change {
            journal.prefetch_for_lease_take().await.map_err(|error| unusable_journal_failure(&error, settings))?;
        }
        let created = if needs_latest { journal.create_latest().await } else { journal.create().await };
        created.map_err(|error| unusable_journal_failure(&error, settings))?;
        let run = new_id();
        loop {
            let first = journal.lease().await?;
            let passes = is_change && first.can_be_overtaken();
            let seen = if passes { first } else { wait_for_free_lease(&mut journal, first).await? };
            if passes {
                overtaking::refuse_conflict(&mut journal, &seen, &new.plan).await?;
            } else if new.kind != RunKind::Lock
                && let Some(open) = journal.open_run(None).await?
            {
                // The open run may be a paused one that is about to take its lease back, and can then be passed.
                if journal.settled_lease().await? != seen {
                    continue;
                }
                return Err(unattended_run_refusal(&mut journal, open).await?);
            }
            may_begin(&mut journal).await?;
            match journal.take(&run, Some(&new), &seen).await? {
                Taken::Ours(token) => {
                    let histories = Box::pin(journal.begin_histories((token, &run), files, is_change)).await;
                    let contents = Contents::of(new.kind, &new.plan, false);
                    let mut writer = Self::start(journal, run, token, 0, contents);
                    return match histories {
                        Ok(histories) => Ok(Self { histories, ..writer }),
                        Err(error) => {
                            let text = format!(
                                "The files could not be noted in their database. {} Nothing was changed.",
                                describe(&error)
                            );
                            // If that fails the lease times out by itself, and `abort` closes the run.
                            let _ = writer
                                .finish(RunState::Unobservable, &json!({ "outcome": "unobservable", "text": text }))
                                .await;
                            Err(Failure::unobservable(text))
                        }
                    };
                }
                // The paused run's heartbeat changed the lease row since it was read. Try again.
                Taken::Held(lease) if passes && lease.can_be_overtaken() => {}
                Taken::Held(lease) => return Err(lease_held_refusal(&mut journal, &lease).await),
                // Another run came and went, and may have left something open.
                Taken::Moved => {}
            }
        }
    }

    /// Takes the lease for the open run of that kind, if there is one. Fails as [`JournalWriter::begin`] does.
    pub async fn take_over(
        connector: &Connector,
        settings: &Settings,
        kind: RunKind,
    ) -> Result<Option<(Self, FoundRun)>, Failure> {
        let mut journal = Journal::new(connector.clone(), &settings.journal.database);
        if !journal.exists().await? {
            return Ok(None);
        }
        loop {
            if journal.open_run(Some(kind)).await?.is_none() {
                return Ok(None);
            }
            let seen = lease_or_wait(&mut journal).await?;
            // Read the run again: the previous lease holder may have finished it.
            let Some(run) = journal.open_run(Some(kind)).await? else { return Ok(None) };
            Box::pin(async { journal.check_same_lease(&journal.members().await).await }).await?;
            match journal.take(&run.id, None, &seen).await? {
                Taken::Ours(token) => {
                    // Read the last entry only now: until we held the lease, somebody else could write.
                    let last = journal.last_entry(&run.id).await?;
                    let seq = last.as_ref().map_or(0, |entry| entry.seq);
                    let files = PlannedFiles::deserialize(&run.plan).unwrap_or_default();
                    // A drained node must come back whatever becomes of this. The files then stay in doubt, and the next run asks.
                    let histories = Box::pin(journal.begin_histories((token, &run.id), &files, true))
                        .await
                        .unwrap_or_else(|error| {
                            tracing::warn!(
                                "The files of this run will not be recorded in their database. {}",
                                describe(&error)
                            );
                            Vec::new()
                        });
                    let writer = Self::start(journal, run.id.clone(), token, seq, Contents::of(kind, &run.plan, true));
                    return Ok(Some((Self { histories, ..writer }, FoundRun { run, last })));
                }
                Taken::Held(lease) => return Err(lease_held_refusal(&mut journal, &lease).await),
                Taken::Moved => {}
            }
        }
    }

    /// The open run of that kind, without taking it over. Fails (exit 3) if its process is still alive.
    pub async fn find_run(
        connector: &Connector,
        settings: &Settings,
        kind: RunKind,
    ) -> Result<Option<FoundRun>, Failure> {
        let mut journal = Journal::new(connector.clone(), &settings.journal.database);
        if !journal.exists().await? || journal.open_run(Some(kind)).await?.is_none() {
            return Ok(None);
        }
        lease_or_wait(&mut journal).await?;
        let Some(run) = journal.open_run(Some(kind)).await? else { return Ok(None) };
        let last = journal.last_entry(&run.id).await?;
        journal.close().await;
        Ok(Some(FoundRun { run, last }))
    }

    fn start(journal: Journal, run: String, token: u64, seq: u64, contents: Contents) -> Self {
        let database = journal.database().to_owned();
        let (orders, inbox) = mpsc::channel(8);
        let (loss, lost) = watch::channel(None);
        let (heard, look) = (journal.requests(), Arc::default());
        tokio::spawn(run_journal_task(journal, (run.clone(), token), inbox, Arc::clone(&look), loss));
        Self {
            run,
            around: None,
            database,
            token,
            seq,
            files: Vec::new(),
            histories: Vec::new(),
            contents,
            orders,
            lost,
            heard,
            look,
        }
    }

    /// Begins a run nested in this one. This process keeps the lease when the inner run ends.
    pub(crate) async fn begin_inner(&mut self, new: NewRun) -> Result<Self, JournalError> {
        let run = new_id();
        let (begun, contents) = (run.clone(), Contents::of(new.kind, &new.plan, false));
        self.send_write_order(|done| Order::Begin { run: begun, new, done }).await?;
        Ok(Self {
            run,
            around: Some(self.run.clone()),
            database: self.database.clone(),
            token: self.token,
            seq: 0,
            files: Vec::new(),
            histories: Vec::new(),
            contents,
            orders: self.orders.clone(),
            lost: self.lost.clone(),
            heard: self.heard.clone(),
            look: Arc::clone(&self.look),
        })
    }

    /// The quoted name of the journal's database.
    pub fn database(&self) -> &str {
        &self.database
    }

    pub fn run(&self) -> &str {
        &self.run
    }

    /// The fencing token with which the lease was taken. It makes writes of a former holder fail.
    pub fn token(&self) -> u64 {
        self.token
    }

    /// Writes the next entry: the step that is about to be done, and what another process needs to go on from there.
    pub async fn write(&mut self, step: &str, body: &Value) -> Result<(), JournalError> {
        self.seq += 1;
        let (run, seq, step, body) = (self.run.clone(), self.seq, step.to_owned(), body.clone());
        self.send_write_order(|done| Order::Write { run, seq, step, body, done }).await
    }

    /// Queues a journal entry without waiting, for entries that no action depends on. The order of entries is kept.
    pub(crate) async fn write_behind(&mut self, step: &str, body: Value) {
        self.seq += 1;
        let (done, _) = oneshot::channel();
        let _ = self
            .orders
            .send(Order::Write { run: self.run.clone(), seq: self.seq, step: step.to_owned(), body, done })
            .await;
    }

    /// Replaces the run's plan and writes its state `body` in one transaction. `body` is `None` if nothing was done yet.
    pub(crate) async fn change_plan(&mut self, plan: Value, body: Option<Value>) -> Result<(), JournalError> {
        self.seq += 1;
        let (run, entry) = (self.run.clone(), body.map(|body| (self.seq, body)));
        self.send_write_order(|done| Order::ChangePlan { run, plan, entry, done }).await
    }

    /// Starts saving the recorder's progress in the journal, best effort. Returns once its table exists, so that the run's own
    /// statements do not meet that CREATE TABLE.
    pub(crate) async fn start_saving_progress(&self, recorder: Recorder) {
        recorder.hide(Arc::clone(&self.contents.values));
        self.order(|done| Order::Record { run: self.run.clone(), recorder, done }).await;
    }

    /// The pause, stop and throttle requests for this process, as last read from the lease.
    pub(crate) fn requests(&self) -> Requests {
        self.heard.borrow().1.clone()
    }

    /// Reads the pause, stop and throttle requests now. On failure, the previous ones stay in force.
    pub(crate) async fn refresh_requests(&self) {
        self.order(|done| Order::Look { done }).await;
    }

    /// Makes the journal task read pause, stop and throttle requests, without waiting for it.
    pub(crate) fn refresh_requests_soon(&self) {
        self.look.notify_one();
    }

    /// Writes into the lease why the run waits, or that it no longer does. With `hold`, it is paused until `schema resume`.
    pub(crate) async fn write_wait_reason(&mut self, wait: Option<Wait>, hold: bool) -> Result<(), JournalError> {
        self.send_write_order(|done| Order::SayWait { wait, hold, done }).await
    }

    /// Routes journal writes away from this node. `None` allows all nodes again.
    pub(crate) async fn avoid_node(&self, node: Option<&str>) {
        self.order(|done| Order::Avoid { node: node.map(str::to_owned), done }).await;
    }

    /// The node and thread id of the journal's session, so that a drain does not count it as a client.
    pub async fn thread(&self) -> Option<(String, u64)> {
        self.order(|done| Order::Thread { done }).await?
    }

    /// Sets the migration files to record as applied, in the transaction that ends the run.
    pub(crate) fn record_at_the_end(&mut self, files: Vec<PlannedFile>) {
        self.files = files;
    }

    /// Leaves the tables of applied files in these databases as they are.
    pub(crate) fn record_nothing_in(&mut self, is_meant: impl Fn(&String) -> bool) {
        self.histories.retain(|database| !is_meant(database));
    }

    /// Ends the run and gives the lease back.
    pub async fn finish(&mut self, state: RunState, summary: &Value) -> Result<(), JournalError> {
        self.finish_with(None, state, summary).await
    }

    /// Ends the run and releases the lease, writing `last` as the final entry in the same transaction.
    pub(crate) async fn finish_with(
        &mut self,
        last: Option<Value>,
        state: RunState,
        summary: &Value,
    ) -> Result<(), JournalError> {
        self.seq += 1;
        let (run, around, summary) = (self.run.clone(), self.around.clone(), summary.clone());
        let last = last.map(|body| (self.seq, body));
        let (files, removes_values) = (std::mem::take(&mut self.files), self.contents.are_removed_at(state));
        let histories = if RunState::OPEN.contains(&state) { Vec::new() } else { self.histories.clone() };
        self.send_write_order(|done| Order::Finish {
            run,
            around,
            state,
            summary,
            last,
            files,
            histories,
            removes_values,
            done,
        })
        .await
    }

    /// Closes a run that a person has ended by hand.
    pub async fn forget(mut self) -> Result<(), Failure> {
        let summary = json!({ "outcome": "forgotten", "text": "Closed by hand with `schema abort --forget`." });
        let ended = self.finish(RunState::Forgotten, &summary).await;
        ended.map_err(|error| Failure::new(ExitCode::Resumable, format!("The run could not be closed. {error}")))
    }

    /// Releases the lease of a run that does not go on because of this failure; the run stays open.
    pub(crate) async fn leave_open(mut self, run: &RunRow, why: impl Into<Failure>) -> Failure {
        let state = if run.state == RunState::Unknown { run.state } else { RunState::Stopped };
        // If that fails the lease times out by itself, and the run is open as well.
        let _ = self.finish(state, &run.summary).await;
        why.into()
    }

    /// Resolves when the lease is lost, with a message that names the new holder.
    pub fn lost(&self) -> impl Future<Output = String> + use<> {
        let mut lost = self.lost.clone();
        async move {
            match lost.wait_for(Option::is_some).await.map(|text| text.clone()) {
                Ok(text) => text.unwrap_or_default(),
                // The task that writes is gone because the run is finished.
                Err(_) => std::future::pending().await,
            }
        }
    }

    /// A callback that confirms by a heartbeat that the lease is still ours. If no node answers, it counts as held.
    pub(crate) fn permit(&self) -> Permit {
        self.heartbeat_permit(|beat| !matches!(beat, Some(Err(WriteError::Lost(_)))))
    }

    pub(crate) fn heartbeat(&self) -> Heartbeat {
        Heartbeat { is_written: self.heartbeat_permit(|beat| matches!(beat, Some(Ok(())))), is_not_lost: self.permit() }
    }

    pub(crate) fn fence_notice(&self) -> FenceNotice {
        FenceNotice(self.orders.downgrade())
    }

    fn heartbeat_permit(&self, is_held: fn(Option<Result<(), WriteError>>) -> bool) -> Permit {
        // Hold only a weak sender, so that the journal task ends when the writer is dropped.
        let (orders, lost) = (self.orders.downgrade(), self.lost.clone());
        Arc::new(move || {
            let (orders, lost) = (orders.upgrade(), lost.clone());
            Box::pin(async move {
                let (done, answer) = oneshot::channel();
                let Some(orders) = orders.filter(|_| lost.borrow().is_none()) else { return false };
                orders.send(Order::Beat { done }).await.is_ok() && is_held(answer.await.ok())
            })
        })
    }

    async fn send_write_order(
        &mut self,
        order: impl FnOnce(oneshot::Sender<Result<(), WriteError>>) -> Order,
    ) -> Result<(), JournalError> {
        if let Some(text) = self.lost.borrow().clone() {
            return Err(JournalError::Lost(text));
        }
        match self.order(order).await {
            Some(Ok(())) => Ok(()),
            Some(Err(WriteError::Lost(lease))) => Err(JournalError::Lost(lease_lost_message(&lease))),
            Some(Err(WriteError::Cluster(error))) => Err(JournalError::Unwritable(error.to_string())),
            None => Err(JournalError::Unwritable("the task that writes the journal has ended".to_owned())),
        }
    }

    /// Gives the task an order and waits for its answer. `None` when the task has ended.
    async fn order<T>(&self, order: impl FnOnce(oneshot::Sender<T>) -> Order) -> Option<T> {
        let (done, answer) = oneshot::channel();
        self.orders.send(order(done)).await.ok()?;
        answer.await.ok()
    }
}

/// The task that owns the journal's session.
async fn run_journal_task(
    mut journal: Journal,
    (own_run, mut token): (String, u64),
    mut inbox: mpsc::Receiver<Order>,
    look: Arc<Notify>,
    loss: watch::Sender<Option<String>>,
) {
    let mut beats = interval_at(Instant::now() + BEAT, BEAT);
    beats.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut parts = interval_at(Instant::now() + PROGRESS_INTERVAL, PROGRESS_INTERVAL);
    parts.set_missed_tick_behavior(MissedTickBehavior::Delay);
    // For nested runs, this is the inner run's recorder.
    let mut recorder: Option<(String, Recorder)> = None;
    let mut has_track = false;
    // Progress records are numbered from the lease token, so a process that takes over uses higher numbers.
    let mut part = token << 24;
    // Whether the lease row may show this run as paused. Another run may then borrow the lease, which is no loss of it.
    let mut waits = false;
    loop {
        let outcome = tokio::select! {
            biased;
            order = inbox.recv() => match order {
                None => break,
                Some(Order::Avoid { node, done }) => {
                    journal.avoid(node).await;
                    let _ = done.send(());
                    continue;
                }
                Some(Order::Thread { done }) => {
                    let _ = done.send(journal.thread());
                    continue;
                }
                Some(Order::Record { run, recorder: recording, done }) => {
                    match if has_track { Ok(()) } else { journal.create_track().await } {
                        Ok(()) => (recorder, has_track) = (Some((run, recording)), true),
                        Err(error) => tracing::info!("No record of the run is kept: {error}"),
                    }
                    let _ = done.send(());
                    continue;
                }
                Some(Order::Begin { run, new, done }) => {
                    beats.reset();
                    (journal.begin_inner(token, &run, &new).await, Some(done))
                }
                Some(Order::Beat { done }) => {
                    beats.reset();
                    (journal.beat(token).await, Some(done))
                }
                Some(Order::Look { done }) => (journal.poll_requests(token).await, Some(done)),
                Some(Order::SayFences(fences)) => (journal.publish_fences(token, &fences).await, None),
                Some(Order::SayWait { wait, hold, done }) => {
                    beats.reset();
                    let said = journal.publish_wait(token, wait.as_ref(), hold).await;
                    waits = wait.is_some() || waits && said.is_err();
                    (said, Some(done))
                }
                Some(Order::Write { run, seq, step, body, done }) => {
                    beats.reset();
                    // Clear the paused state first: an interrupted run cleans up next, and must not lend its lease meanwhile.
                    let mut written = if waits { journal.publish_wait(token, None, false).await } else { Ok(()) };
                    if written.is_ok() {
                        waits = false;
                        written = journal.write(token, &run, seq, &step, &body).await;
                    }
                    (written, Some(done))
                }
                Some(Order::ChangePlan { run, plan, entry, done }) => {
                    (journal.change_plan(token, &run, &plan, entry.as_ref()).await, Some(done))
                }
                Some(Order::Finish { run, around: Some(around), state, summary, last, removes_values, done, .. }) => {
                    beats.reset();
                    last.iter().for_each(|(seq, body)| journal.write_with_next(token, &run, *seq, "end", body));
                    let outcome = journal.finish(token, &run, Some(&around), state, &summary).await;
                    // Reply first, so that the migration tool can go on while the last progress record is written.
                    let (outcome, done) = match outcome {
                        Ok(()) => (done.send(Ok(())).or(Ok(())), None),
                        failed => (failed, Some(done)),
                    };
                    if let Some((of, recorder)) = recorder.take() {
                        let _ = timeout(FINAL_PROGRESS_TIMEOUT, recorder.write(&mut journal, &of, &mut part, true)).await;
                    }
                    if removes_values && outcome.is_ok() {
                        Box::pin(remove_values(&mut journal, &run, Fills::KeepForSecondStart)).await;
                    }
                    (outcome, done)
                }
                Some(Order::Finish { run, around: None, state, summary, last, files, histories, removes_values, done }) => {
                    let outcome = Box::pin(async {
                        last.iter().for_each(|(seq, body)| journal.write_with_next(token, &run, *seq, "end", body));
                        journal.close_histories((token, &run), &histories, &files, state).await?;
                        journal.record_with_next(token, &run, &files);
                        journal.finish(token, &run, None, state, &summary).await
                    }).await;
                    if let Some((of, recorder)) = &recorder {
                        let _ = timeout(FINAL_PROGRESS_TIMEOUT, recorder.write(&mut journal, of, &mut part, true)).await;
                    }
                    if removes_values && outcome.is_ok() {
                        Box::pin(remove_values(&mut journal, &run, Fills::KeepForSecondStart)).await;
                    }
                    // The program may end as soon as it has the answer.
                    journal.close().await;
                    let _ = done.send(outcome);
                    return;
                }
            },
            _ = beats.tick() => match &recorder {
                Some((_, recorder)) => (recorder.timed(journal.beat(token)).await, None),
                None => (journal.beat(token).await, None),
            },
            _ = parts.tick(), if recorder.is_some() => {
                if let Some((of, recorder)) = &recorder {
                    recorder.write(&mut journal, of, &mut part, false).await;
                }
                continue;
            }
            () = look.notified() => match journal.poll_requests(token).await {
                // Ignore the error: the next heartbeat reports it, and switches to another node.
                Err(WriteError::Cluster(_)) => continue,
                seen => (seen, None),
            },
        };
        if let (Err(WriteError::Lost(lease)), _) = &outcome {
            match if waits { journal.try_reclaim_lease(&own_run, token).await } else { Ok(Passed::Never) } {
                Ok(Passed::Never) => drop(loss.send(Some(lease_lost_message(lease)))),
                Ok(Passed::Back(next)) => token = next,
                // The next heartbeat asks again.
                Ok(Passed::Still) | Err(_) => {}
            }
        }
        match outcome {
            (outcome, Some(done)) => {
                if let Err(Err(WriteError::Cluster(error))) = done.send(outcome) {
                    tracing::warn!("The journal could not be written: {error}");
                }
            }
            (Err(WriteError::Cluster(error)), None) => tracing::warn!("The lease's heartbeat failed: {error}"),
            _ => {}
        }
    }
}

fn lease_lost_message(lease: &LeaseRow) -> String {
    match &lease.run {
        Some(run) => format!("The lease was taken over by {} for run {run}; this run stops here.", lease.who()),
        None => "The lease was taken over, and given back since; this run stops here.".to_owned(),
    }
}

/// Returns the lease once it is free or its holder has proved dead. Refuses if the holder's heartbeat moves.
async fn lease_or_wait(journal: &mut Journal) -> Result<LeaseRow, Failure> {
    let first = journal.settled_lease().await?;
    wait_for_free_lease(journal, first).await
}

/// Like [`lease_or_wait`], for a lease that was just read.
async fn wait_for_free_lease(journal: &mut Journal, first: LeaseRow) -> Result<LeaseRow, Failure> {
    if first.is_free() {
        return Ok(first);
    }
    let mut wait = wait::Wait::new("the next heartbeat", DEAD_AFTER, Stop::BY_DROP).announced();
    journal
        .connector()
        .report_wait(format!("checking whether {}, which holds the lease, is still running", first.who()));
    tracing::info!("The lease is held by {}; checking whether it is still running.", first.who());
    while wait.pause(POLL_INTERVAL).await.is_ok() {
        let now = journal.lease().await?;
        if now.run.is_none() {
            return Ok(now);
        }
        if now != first {
            return Err(lease_held_refusal(journal, &now).await);
        }
    }
    Ok(first)
}

fn unusable_journal_failure(error: &ClusterError, settings: &Settings) -> Failure {
    if let ClusterError::NotReplicated(_) | ClusterError::NewerJournal(_) = error {
        return error.clone().into();
    }
    let database = &settings.journal.database;
    let failure =
        Failure::new(ExitCode::Unobservable, format!("The journal in database {database} cannot be used: {error}"));
    if error.is_denied() {
        failure.hint(format!(
            "The user needs CREATE, SELECT, INSERT, UPDATE on {database}.*; `[journal] database` names another database."
        ))
    } else {
        failure
    }
}

/// An id that sorts by time and that two processes do not share: UTC to the second, then six digits drawn from
/// the process, the host, the time to the nanosecond and chance.
fn new_id() -> String {
    let now = jiff::Timestamp::now();
    let drawn = format!("{:?} {}", Holder::this(), now.as_nanosecond());
    let digits = hex::encode(&Sha256::digest(drawn)[..3]);
    format!("{}-{digits}", now.strftime("%Y%m%d-%H%M%S"))
}
