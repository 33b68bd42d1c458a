//! Schema changes that a migration tool sends through the endpoint: each is planned and run like one of `schema apply`, and
//! the tool gets the answer when all nodes have it. `docs/migrate.md` has the whole order.

mod answer;
mod bypass;
mod change;
mod dry_run;
mod locks;
mod primary_key;
mod question;
mod record;
mod refusal;
mod still_applied;
mod throwaway;
mod tool_session;
mod unreplicated;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde_json::json;
use tokio::time::{Instant, sleep, sleep_until};

pub use answer::{Asking, OpenQuestion};
pub use bypass::Baseline;
pub use dry_run::{DryRun, Forecast};
use locks::TableLocks;
pub use question::{Question, Terms};
use record::{Entry, History, Summary, home};
use refusal::ClientError;
pub(crate) use unreplicated::unreplicated_names;

use super::planner::Carried;
use super::runtime::journal_writer::JournalWriter;
use super::runtime::node_state::provider;
use super::runtime::notify::{News, message, send};
use super::runtime::reporter::{Listener, report_without_run};
use super::{Signals, Way};
use crate::cluster::journal::{NewRun, RunRow, WITHIN};
use crate::cluster::{ClusterError, Connector};
use crate::config::{Address, Node, Settings};
use crate::endpoint::{Endpoint, Request, Write};
use crate::event::Event;
use crate::failure::{ExitCode, Failure};
use crate::plan::{Plan, Strategy};
use crate::report::track::Board;
use crate::run::{Outcome, RunKind, RunState};

/// How often is looked whether the lease is free.
const LOOK: Duration = Duration::from_millis(500);
/// How long a service keeps the lease after a change. The next one of the same migration comes sooner.
const LINGER: Duration = Duration::from_secs(1);
/// The title of a service's runs.
const SERVICE: &str = "service";

/// The work for one command, or for a service.
pub struct Migration<'a> {
    connector: &'a Connector,
    settings: &'a Settings,
    terms: Terms,
    asking: Asking,
    /// What earlier commands are found by. `None` for a service, which holds the lease only while changes come.
    title: Option<String>,
    command: Option<Command>,
    /// The plans of earlier commands whose statements may come again.
    earlier: Vec<Plan>,
    /// The databases in which somebody has cleaned up after them, until the journal has it.
    cleaned: Vec<String>,
    locks: TableLocks,
    /// What the plan of the last statement has found out for the next one.
    carried: Option<Carried>,
    /// Why the last change was refused.
    refusal: Option<Failure>,
    /// Why nothing more is changed.
    halted: Option<String>,
}

/// The run that holds the lease: a command, or one stretch of a service.
struct Command {
    writer: JournalWriter,
    /// The same run, for the messages of its beginning and its end.
    board: Board,
    /// The plans that it has completed.
    plans: Vec<Plan>,
    /// Those that it has begun, and not completed.
    failed: Vec<Plan>,
    /// By default database: how many plans were complete when the tool last wrote to its version table.
    noted: BTreeMap<String, usize>,
    /// The default databases in which it has changed something, or tried to.
    databases: BTreeSet<String>,
    /// The writes without a digest that the journal has since the last plan. Once more they would say nothing new.
    known_writes: Vec<Write>,
    questions: usize,
    /// The session that sent the last change, and when it got its answer.
    last_change: (u32, Instant),
}

impl Command {
    fn has_run(&mut self, plan: Plan, is_done: bool) {
        self.databases.insert(home(&plan).to_owned());
        self.known_writes.clear();
        if is_done { &mut self.plans } else { &mut self.failed }.push(plan);
    }
}

/// What a person must know when a command has ended.
#[derive(Debug, Default)]
pub struct Ended {
    /// The refusal that it has failed at.
    pub refusal: Option<Failure>,
    /// Everything else, a sentence each.
    pub notes: Vec<String>,
}

/// The node that the tool's sessions are with: it is in service, and has applied all that the cluster has committed. It is the
/// `writer`, if that can be had.
///
/// # Errors
/// When there is none (exit 4).
pub(crate) async fn choose_node(connector: &Connector, writer: Option<&str>) -> Result<Node, Failure> {
    let mut failure = Failure::unobservable("No node is in service for the command.");
    let mut nodes: Vec<&Node> = connector.nodes().iter().collect();
    nodes.sort_by_key(|node| Some(node.name.as_str()) != writer);
    for node in nodes {
        if let Address::Unix(_) = node.address {
            // The server would take each client of the endpoint for the user that runs this program.
            failure =
                failure.hint(format!("{} has the address of a unix socket. Give it a host and a port.", node.name));
            continue;
        }
        let look = async || -> Result<bool, ClusterError> {
            let mut session = connector.session(node).await?;
            let now = provider(&mut session).await?;
            let serves = now.state == 4 && !now.desync && now.ready && now.primary;
            if serves {
                session.query_all("SET SESSION wsrep_sync_wait = 1; SELECT 1").await?;
            }
            session.close().await;
            Ok(serves)
        };
        match look().await {
            Ok(true) => return Ok(node.clone()),
            Ok(false) => failure = failure.hint(format!("{} is not Synced.", node.name)),
            Err(error) => failure = failure.hint(error.to_string()),
        }
    }
    Err(failure.next("schema status"))
}

impl<'a> Migration<'a> {
    /// For the command of that title, or without one for a service.
    pub fn new(
        connector: &'a Connector,
        settings: &'a Settings,
        terms: Terms,
        asking: Asking,
        title: Option<String>,
    ) -> Self {
        let (command, earlier, cleaned, locks, carried, refusal, halted) = Default::default();
        Self { connector, settings, terms, asking, title, command, earlier, cleaned, locks, carried, refusal, halted }
    }

    /// Takes the lease, and waits for it for so long. A run that an earlier command left half-way is finished first.
    ///
    /// # Errors
    /// When somebody else holds the lease, or has left something open (exit 3).
    pub async fn begin(
        &mut self,
        wait: Duration,
        sink: &mut dyn Listener,
        signals: &mut Signals,
    ) -> Result<(), Failure> {
        let Self { connector, settings, .. } = *self;
        let title = self.title.as_deref().unwrap_or(SERVICE);
        let deadline = Instant::now() + wait;
        let mut reported = false;
        let writer = loop {
            let new = NewRun { kind: RunKind::Migrate, title: title.to_owned(), plan: json!({}) };
            let failure = match JournalWriter::begin(connector, settings, new).await {
                Ok(writer) => break writer,
                Err(failure) if failure.code == ExitCode::Refused => failure,
                Err(failure) => return Err(failure),
            };
            match JournalWriter::find_run(connector, settings, RunKind::Apply).await {
                Ok(Some(found)) if found.run.plan.get(WITHIN).is_some() => {
                    finish(connector, settings, &found.run, sink, signals).await?;
                    continue;
                }
                Ok(Some(_)) => return Err(failure),
                Ok(None) | Err(_) => {}
            }
            if Instant::now() >= deadline {
                return Err(failure);
            }
            if !std::mem::replace(&mut reported, true) {
                let text = format!("{} Waiting for it.", failure.message);
                report_without_run(Event::Waiting { text }, sink);
            }
            tokio::select! {
                () = sleep(LOOK) => {}
                () = signals.next() => return Err(Failure::refused("Stopped while waiting. Nothing was changed.")),
            }
        };
        let board = Board {
            run: writer.run().to_owned(),
            command: RunKind::Migrate.to_string(),
            title: title.to_owned(),
            ..Board::default()
        };
        sink.recorder().has_begun();
        send(&settings.notify, &message(News::Started, &board, title));
        let (plans, failed, noted, databases, known_writes, questions) = Default::default();
        let last_change = (0, Instant::now());
        self.command =
            Some(Command { writer, board, plans, failed, noted, databases, known_writes, questions, last_change });
        self.record_cleaned().await;
        Ok(())
    }

    /// Sees that a service may begin. A run that an earlier one left half-way is finished first.
    ///
    /// # Errors
    /// As [`Migration::begin`].
    pub async fn may_serve(&self, sink: &mut dyn Listener, signals: &mut Signals) -> Result<(), Failure> {
        let found = JournalWriter::find_run(self.connector, self.settings, RunKind::Apply).await?;
        if let Some(found) = found.filter(|found| found.run.plan.get(WITHIN).is_some()) {
            finish(self.connector, self.settings, &found.run, sink, signals).await?;
        }
        super::may_begin(self.connector, self.settings).await
    }

    /// Tells the endpoint what earlier commands have completed.
    ///
    /// # Errors
    /// When the journal or the tables cannot be read.
    pub async fn recall(&mut self, endpoint: &Endpoint) -> Result<(), Failure> {
        let own = self.command.as_ref().map_or("", |command| command.writer.run());
        let history =
            History::read(self.connector, self.settings, self.title.as_deref().unwrap_or(SERVICE), own).await?;
        endpoint.replay().load(history.completed);
        (self.earlier, self.cleaned) = (history.plans, history.cleaned);
        self.record_cleaned().await;
        Ok(())
    }

    async fn record_cleaned(&mut self) {
        if self.command.is_some() && !self.cleaned.is_empty() {
            let cleaned = std::mem::take(&mut self.cleaned);
            self.record(Entry { cleaned, ..Entry::default() }).await;
        }
    }

    /// Does what a client asks for. Where that ends a stretch of a service, returns how.
    pub async fn serve(
        &mut self,
        request: Request,
        endpoint: &Endpoint,
        sink: &mut dyn Listener,
        signals: &mut Signals,
    ) -> Option<Ended> {
        let change = match request {
            Request::Change(change) => change,
            Request::Wrote(writes, _client) => {
                self.record_writes(writes, endpoint).await;
                return None;
            }
            Request::Lock(lock, _client) => {
                self.locks.unlock(self.connector, lock.thread).await;
                let may_fence = self.settings.policy.allows(Strategy::Guards);
                self.locks.lock(self.connector, lock.thread, lock.tables, may_fence).await;
                return None;
            }
            Request::Copy(..) => return None,
        };
        if self.command.is_none()
            && let Err(failure) = self.begin(Duration::ZERO, sink, signals).await
        {
            change.answer(ClientError::from(failure.clone()).reply());
            return Some(Ended { refusal: Some(failure), notes: Vec::new() });
        }
        let reply = self.change(&change, endpoint, sink, signals).await;
        let thread = change.backend.lock().await.thread();
        self.command.iter_mut().for_each(|command| command.last_change = (thread, Instant::now()));
        // The client of a service may start again at once, and must find the record then.
        let mut ended = None;
        if self.title.is_none() && self.refusal.is_some() {
            let mut stretch = self.release(1, endpoint, sink, signals).await;
            stretch.notes.extend(self.recall(endpoint).await.err().map(|failure| failure.message));
            ended = Some(stretch);
        }
        change.answer(reply);
        ended
    }

    /// Ends once the lease is lost, and says to whom.
    pub fn lost(&self) -> impl Future<Output = String> + use<> {
        let lost = self.command.as_ref().map(|command| command.writer.lost());
        async move {
            match lost {
                Some(lost) => lost.await,
                None => std::future::pending().await,
            }
        }
    }

    /// Ends when a service holds the lease and has nothing more to change.
    pub fn is_idle(&self) -> impl Future<Output = ()> + use<> {
        let since = self.command.as_ref().filter(|_| self.title.is_none()).map(|command| command.last_change.1);
        async move {
            match since {
                Some(since) => sleep_until(since + LINGER).await,
                None => std::future::pending().await,
            }
        }
    }

    /// The plans that this command has begun.
    pub fn plans(&self) -> Vec<Plan> {
        self.command.iter().flat_map(|command| command.plans.iter().chain(&command.failed)).cloned().collect()
    }

    /// Lets writers into the tables that clients have locked.
    pub async fn unlock_all(&mut self) {
        self.locks.unlock_all(self.connector).await;
    }

    /// Gives the lease back after a command has ended with this code. One that has failed leaves a record for the next start.
    pub async fn release(
        &mut self,
        exit_code: i32,
        endpoint: &Endpoint,
        sink: &mut dyn Listener,
        signals: &mut Signals,
    ) -> Ended {
        let mut ended = Ended { refusal: self.refusal.take().filter(|_| exit_code != 0), notes: Vec::new() };
        if ended.refusal.is_some() {
            ended.notes = self.restore_keys(endpoint, sink, signals).await;
        }
        let (skipped, repeated) = {
            let mut replay = endpoint.replay();
            (std::mem::take(&mut replay.skipped_writes), replay.databases().cloned().collect::<Vec<_>>())
        };
        if skipped > 0 {
            let text = format!("Row changes that an earlier command has completed were not run again: {skipped}.");
            report_without_run(Event::Hint { node: None, text }, sink);
        }
        let Some(command) = &mut self.command else { return ended };
        command.databases.extend(repeated);
        let mut summary = Summary {
            goes_on: self.title.is_none() && endpoint.sessions().contains(&command.last_change.0.into()),
            ..Summary::default()
        };
        // A run that is half-way will change more.
        for database in command.databases.iter().filter(|_| exit_code != 0 && self.halted.is_none()) {
            let plans: Vec<&Plan> =
                self.earlier.iter().chain(&command.plans).filter(|plan| home(plan) == database).collect();
            let left = still_applied::left_now(self.connector, &plans).await;
            summary.left_by_database.extend(left.ok().map(|left| (database.clone(), left)));
        }
        match summary.goes_on {
            true => self.earlier.extend(command.plans.iter().cloned()),
            false => self.earlier.clear(),
        }
        ended.notes.extend(self.end(exit_code, summary).await);
        ended
    }

    /// Gives the lease back where the command could not be started.
    pub async fn give_up(&mut self, failure: &Failure) {
        self.end(failure.code.number().into(), Summary::default()).await;
    }

    /// Ends the command's run. Why that could not be written down, where it could not.
    async fn end(&mut self, exit_code: i32, summary: Summary) -> Option<String> {
        self.connector.close_kept_sessions().await;
        self.carried = None;
        let Command { mut writer, mut board, databases, .. } = self.command.take()?;
        let (state, text) = match exit_code {
            0 => (RunState::Done, None),
            code => (RunState::Failed, Some(format!("The command ended with exit code {code}."))),
        };
        // What is half-way is a run of its own, and open. The next command finishes it.
        let halted = self.halted.take();
        let outcome = if halted.is_some() { "resumable".to_owned() } else { state.to_string() };
        let text = text.into_iter().chain(halted).collect::<Vec<_>>().join(" ");
        board.finish(&outcome, u8::try_from(exit_code).unwrap_or(u8::MAX), &text);
        send(&self.settings.notify, &message(News::Finished, &board, &text));
        let summary = Summary { exit_code: Some(exit_code), text, databases: Some(databases), ..summary };
        writer.finish(state, &json!(summary)).await.err().map(|error| error.to_string())
    }

    /// Rows that the tool wrote are there to stay.
    async fn record_writes(&mut self, mut writes: Vec<Write>, endpoint: &Endpoint) {
        let Some(command) = &mut self.command else {
            return writes.iter().for_each(|write| endpoint.replay().note_unrecorded(write));
        };
        writes.retain(|write| !command.known_writes.contains(write));
        let Some(first) = writes.first() else { return };
        let is_behind = endpoint.replay().is_behind(&first.database);
        for write in &writes {
            command.databases.insert(write.database.clone());
            match write.digest {
                Some(_) => command.known_writes.clear(),
                None => command.known_writes.push(write.clone()),
            }
            if self.refusal.is_none() && endpoint.replay().is_state(write) {
                command.noted.insert(write.database.clone(), command.plans.len());
            }
        }
        self.record(Entry { writes: Some(writes), is_behind, ..Entry::default() }).await;
    }

    async fn record(&mut self, entry: Entry) {
        let Some(command) = &mut self.command else { return };
        let entry = Entry { done: command.plans.len(), ..entry };
        if let Err(error) = command.writer.write("noted", &json!(entry)).await {
            tracing::info!("{error}");
        }
    }
}

/// Finishes what a command that was cut off has left.
async fn finish(
    connector: &Connector,
    settings: &Settings,
    run: &RunRow,
    sink: &mut dyn Listener,
    signals: &mut Signals,
) -> Result<(), Failure> {
    let text = format!("An earlier command was cut off in run {}, which is finished first.", run.id);
    report_without_run(Event::Hint { node: None, text }, sink);
    let ended = super::take_over(
        Way::Forward,
        &super::LostMembers::default(),
        Some(&run.id),
        connector,
        settings,
        sink,
        signals,
    )
    .await?;
    match ended {
        Some(ending) if ending.outcome != Outcome::Done => {
            Err(Failure::new(ending.outcome.code(), format!("Run {} could not be finished: {}", run.id, ending.text))
                .next("schema resume"))
        }
        _ => Ok(()),
    }
}
