//! Schema changes that a migration tool sends through the endpoint: each is planned and run like one of `schema apply`, and
//! the tool gets the answer when all nodes have it. `docs/guides/frameworks.md` is the user's view.
//!
//! `record.rs` says what the journal keeps of a command. Row changes, and DDL that needs no run, are recorded with a digest in
//! the place of their text. A statement is planned with the rates of the one before it and a short look at the nodes. It is
//! planned again with the full look unless the result is TOI. In a dry run, a real node checks the tool's password, and the tool
//! sees only the databases that its account can see. If the command has a password, the line that is to be run next shows the
//! variable that holds it, or `$PASSWORD`.
//!
//! # How each statement is handled
//!
//! - Reads, row changes, transactions, temporary tables and `LOAD DATA LOCAL` pass unchanged.
//! - A change of more rows or bytes than `apply` sends whole becomes a backfill, unless the tool has begun a transaction. Where
//!   EXPLAIN leaves a doubt, it runs in the tool's session first, and is rolled back if its count is too high. Bound values are
//!   written into its text. A backfill sees the tool's user variables, and answers with the server's row count, insert id, number
//!   of warnings and first warning. It is not used where a trigger asks for `USER()`; `row_change.rs` has all such reasons.
//! - All other rows are added up for each transaction. Before a commit over the limit, `stall.rs` says how long writes will wait,
//!   and asks if that is over `max_stall`. A commit that the endpoint does not see coming is reported after it.
//! - Under `autocommit = 0` only a fill of new columns becomes a backfill, because `early_commit.rs` can reset it at a ROLLBACK.
//!   Any other does so after the answer `no-rollback`, and the rows that stay are reported.
//! - If a smaller one fails with 1213 and nothing came before it in its transaction, it is run as a backfill too; under
//!   `autocommit = 0` only above 1,000 rows. Otherwise the tool gets the error. `endpoint/transaction.rs` decides all this.
//! - Outside of a transaction, any other row change and `CALL` of a procedure that only changes rows are tried again after 1213,
//!   up to 20 times. Not what sets user variables, nor a procedure that commits or may change over 50,000 rows.
//! - A new table, and additions to it while it has at most 100 rows, are sent in TOI as they are. They get no rehearsal and no
//!   run of their own in `schema history`, and the nodes are compared once for each batch of them, which lasts up to 10 s.
//! - TOI statements run in the tool's session. Rolls run under the account of `schema`, while the tool's sessions wait; their
//!   open transactions get five seconds to end.
//! - If the tool's session cannot send the form of a statement that prevents a hang, the run's own session sends it. Then the
//!   tool gets the row count, but not the server's notes. After a roll or a copy the count is 0.
//! - Names and literals get the bytes that the tool's character set gives them, by every method. DDL must be valid UTF-8, even on
//!   a latin1 connection. Plans and reports show it as the server reads it: `grÃ¼n` for `grün` over latin1.
//! - DROP TABLE may list temporary tables among others. RENAME, OPTIMIZE, ANALYZE and REPAIR with such a list are refused, and so
//!   is a lasting table made from a temporary one by LIKE or SELECT.
//! - Before a schema change the open transaction is committed. From LOCK TABLES to UNLOCK, a fence keeps other writers out.
//! - Prepared statements and multi-statement packets are inspected. DDL inside `CALL` or `BEGIN NOT ATOMIC` runs in plain
//!   TOI. `call.rs` first refuses what could hang the cluster, and asks about other harm; not under LOCK TABLES, or in a
//!   prepared CALL.
//! - Binary log dumps are refused, and so is `LOAD DATA LOCAL` in one packet with DDL.
//!
//! # Tools that go past the endpoint
//!
//! A tool may go past the endpoint, by a socket or port of its own configuration. So `migrate` takes socket options out of the
//! URL, answers `SELECT @@socket` with a path that does not exist, and exits with 7 if DDL has bypassed it. Such DDL goes
//! unnoticed on a table that was also changed through the endpoint, and once the tool has run a procedure or a statement that may
//! touch several objects.

mod answer;
mod bypass;
mod call;
mod care;
mod change;
mod doubt;
mod dry_run;
mod early_commit;
mod empty_tables;
mod history;
mod interrupted;
mod locks;
mod lost_commit;
mod never_ran;
mod primary_key;
mod question;
mod record;
mod refusal;
mod resent;
mod row_change;
mod row_way;
mod shortcut;
mod sources;
mod stall;
mod statement_plan;
mod statements;
mod tool_session;
mod unreplicated;
mod without_run;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde_json::json;
use tokio::sync::oneshot;
use tokio::time::Instant;

pub use answer::{Asking, Decision, OpenQuestion};
pub use bypass::Baseline;
pub use dry_run::{Commits, DryRun, Forecast, RowForecast, Size, Step};
pub(crate) use early_commit::NO_ROLLBACK;
pub use history::CommandLine;
use history::History;
pub(crate) use history::remove_values_of_failed_starts;
use locks::TableLocks;
use question::Repetitions;
pub use question::{Inquiry, Terms};
use record::{Entry, Header, Summary, default_database};
use refusal::{ClientError, RefusalKind};
use shortcut::Shortcut;
use sources::Sources;
pub(crate) use statements::{Journalled, statements_of};
pub(crate) use unreplicated::unreplicated_names;

use super::planner::Carried;
use super::runtime::finished_run::{Fills, remove_values, sent_digest};
use super::runtime::hang::last_look;
use super::runtime::journal_writer::JournalWriter;
use super::runtime::node_state::provider;
use super::runtime::notify::{News, message, send};
use super::runtime::open_run::plan_of;
use super::runtime::reporter::{Listener, report_without_run};
use super::runtime::still_applied::Definitions;
use super::{Signals, now};
use crate::cluster::journal::{ENCLOSING_RUN_FIELD, Journal, NewRun};
use crate::cluster::{ClusterError, Connector};
use crate::config::{Address, Node, Settings};
use crate::consent::{Question, Risk, Subject, advice};
use crate::endpoint::run_once::{EarlyCommit, Stop, list_id};
use crate::endpoint::{Endpoint, Refused, Reply, Request, Write};
use crate::engine::runtime::signals;
use crate::engine::runtime::wait::Wait;
use crate::event::Event;
use crate::failure::{ExitCode, Failure};
use crate::plan::Plan;
use crate::repetition::{Answer, Evidence, Trace, evidence};
use crate::report::run::Deploy;
use crate::report::track::RunProgress;
use crate::run::{RunKind, RunState, Tally};

/// The interval for polling whether the lease is free.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// How long service mode keeps the lease after a change, so that the migration's next change need not take it again.
const LINGER: Duration = Duration::from_secs(1);
/// The title of runs in service mode, which has no tool command to name them after.
const SERVICE: &str = "service";

/// The state of `schema migrate`. It either runs one tool command, or keeps listening for applications that migrate (service mode).
pub struct Migration<'a> {
    connector: &'a Connector,
    settings: &'a Settings,
    terms: Terms,
    repetitions: Repetitions,
    asking: Asking,
    /// `None` for a service, which holds the lease only during changes.
    command_line: Option<CommandLine>,
    command: Option<Command>,
    /// The plans that earlier attempts have completed, and whose statements the tool may send again.
    earlier: Vec<Plan>,
    /// The plan that an earlier attempt had left half-way, and that this one has finished.
    resumed: Option<Plan>,
    /// The runs whose fills the journal keeps with their values, because a second start may replay them.
    runs_with_fills: BTreeSet<String>,
    /// The databases whose definitions somebody has changed since the last attempt. Held here until that is journalled.
    changed: Vec<String>,
    /// The databases for which `--forget` is already journalled, so that it is written once for each.
    forgotten: BTreeSet<String>,
    locks: TableLocks,
    /// Facts from planning the last statement that the next plan can reuse.
    carried: Option<Carried>,
    shortcut: Option<Shortcut>,
    /// Set if the nodes differ, or could not be compared, after DDL on the fast path ([`Shortcut`]). Blocks further changes.
    unverified: Option<Failure>,
    /// Why the last change was refused.
    refusal: Option<ClientError>,
    /// Set when a run has stopped half-way: the reason for refusing all further changes.
    halted: Option<String>,
    /// The warnings that were reported under this lease. The plans of many statements repeat the same.
    warned: BTreeSet<String>,
    /// The early commits whose transactions the tool has not committed, so far.
    unsettled: Vec<EarlyCommit>,
    /// How many stalls were announced, under this lease and those before it.
    stalls_announced: usize,
    sources: Sources<'a>,
    /// The journal may hold fingerprints that an earlier start has left.
    has_stored_fingerprints: bool,
}

/// The run that holds the lease: one tool command, or one burst of changes in a service.
struct Command {
    writer: JournalWriter,
    /// The run's status, for the notifications of its start and end.
    progress: RunProgress,
    began: std::time::Instant,
    /// The plans that this command has completed.
    plans: Vec<Plan>,
    /// The plans that this command has begun but not completed.
    failed: Vec<Plan>,
    /// By default database: how many plans were complete when the tool last wrote to its version table.
    noted: BTreeMap<String, usize>,
    /// The default databases in which this command has changed something, or tried to.
    databases: BTreeSet<String>,
    /// Writes without a digest that were journalled since the last plan. Repeats of them are not journalled again.
    known_writes: Vec<Write>,
    /// This run has discarded (`--forget`) or taken over the recorded progress of earlier attempts.
    changes_memory: bool,
    /// The tool has committed a row change that is not known to be its bookkeeping.
    has_written: bool,
    questions: usize,
    tally: Tally,
    /// The session that sent the last change, and when it got its answer.
    last_change: (u32, Instant),
}

impl Command {
    /// The answer that lets the next start skip what this one has completed, if it would ask about any of that.
    fn answer_for_next_start(&self) -> Option<Question> {
        let trace = |plan: &Plan| Some(Trace::of(plan.sent.as_ref()?, plan.dialect(), default_database(plan)));
        let traces = Vec::from_iter(self.plans.iter().filter_map(trace));
        let would_ask = self.has_written || evidence(&Vec::from_iter(&traces)).iter().any(|it| *it != Evidence::Shown);
        would_ask.then(|| Question::new(Risk::PassOver, &Subject::with_id(&list_id(self.writer.run())), ""))
    }

    fn note_run(&mut self, plan: Plan, is_done: bool) {
        self.databases.insert(default_database(&plan).to_owned());
        self.known_writes.clear();
        if is_done && !plan.rolls_back {
            self.tally.count(plan.main_method().name());
        }
        if is_done { &mut self.plans } else { &mut self.failed }.push(plan);
    }
}

/// What a person must know when a command has ended.
#[derive(Debug, Default)]
pub struct Ended {
    /// The refusal that made the command fail.
    pub refusal: Option<Failure>,
    /// The nodes are not known to agree, whatever the command's exit code.
    pub unverified: Option<Failure>,
    /// Rows stay changed that the tool has not committed, so the command has failed whatever its exit code.
    pub stranded: Option<Failure>,
    /// Statements were refused and have not run since, so the command has failed whatever its exit code.
    pub never_ran: Option<Failure>,
    /// Other notes for the user, one sentence each.
    pub notes: Vec<String>,
    /// What the command has done. `None` for a service that held no lease.
    pub deploy: Option<Deploy>,
}

impl Ended {
    /// The exit code, for a tool that has exited with `code`.
    pub fn exit_code(&self, code: i32) -> i32 {
        match self.never_ran.as_ref().or(self.stranded.as_ref()) {
            Some(failure) if code == 0 => failure.code.number().into(),
            _ => code,
        }
    }
}

/// Chooses the node for the tool's sessions: one that is in service and has applied all that the cluster has committed,
/// preferably `writer`. Fails with exit 4 if there is none.
pub(crate) async fn choose_node(connector: &Connector, writer: Option<&str>) -> Result<Node, Failure> {
    let mut failure = Failure::unobservable("No node is in service for the command.");
    let mut nodes: Vec<&Node> = connector.nodes().iter().collect();
    nodes.sort_by_key(|node| Some(node.name.as_str()) != writer);
    for node in nodes {
        if let Address::Unix(_) = node.address {
            // Over a unix socket, the server would take every client of the endpoint for the OS user that runs this program.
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
    /// `command_line` is that of the migration tool; `None` selects service mode.
    pub fn new(
        connector: &'a Connector,
        settings: &'a Settings,
        terms: Terms,
        asking: Asking,
        command_line: Option<CommandLine>,
    ) -> Self {
        let (command, earlier, changed, forgotten, locks, carried, shortcut, unverified, refusal, halted) =
            Default::default();
        let terms_forget = terms.forgets;
        Self {
            connector,
            settings,
            terms,
            repetitions: Repetitions::default(),
            asking,
            command_line,
            command,
            earlier,
            resumed: None,
            runs_with_fills: BTreeSet::new(),
            changed,
            forgotten,
            locks,
            carried,
            shortcut,
            unverified,
            refusal,
            halted,
            warned: BTreeSet::new(),
            unsettled: Vec::new(),
            stalls_announced: 0,
            sources: Sources::new(connector, false),
            has_stored_fingerprints: terms_forget,
        }
    }

    fn identity(&self) -> CommandLine {
        self.command_line
            .clone()
            .unwrap_or_else(|| CommandLine { title: SERVICE.to_owned(), digest: SERVICE.to_owned() })
    }

    fn is_service(&self) -> bool {
        self.command_line.is_none()
    }

    /// Takes the lease, waiting up to `wait` for it. A run that an earlier command left half-way is finished first.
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
        let CommandLine { ref title, digest } = self.identity();
        let header = json!(Header { command: digest });
        let mut wait = Wait::new("the lease", wait, signals::Stop::BY_DROP).announced();
        let mut reported = false;
        let writer = loop {
            let new = NewRun { kind: RunKind::Migrate, title: title.to_owned(), plan: header.clone() };
            let failure = match JournalWriter::begin(connector, settings, new).await {
                Ok(writer) => break writer,
                Err(failure) if failure.code == ExitCode::Refused => failure,
                Err(failure) => return Err(failure),
            };
            match JournalWriter::find_run(connector, settings, RunKind::Apply).await {
                Ok(Some(found)) if found.run.plan.get(ENCLOSING_RUN_FIELD).is_some() => {
                    self.end_interrupted_run(&found.run, sink, signals).await?;
                    self.resumed = plan_of(&found.run);
                    continue;
                }
                Ok(Some(_)) => return Err(failure),
                Ok(None) | Err(_) => {}
            }
            if wait.is_overdue() {
                return Err(failure);
            }
            if !std::mem::replace(&mut reported, true) {
                let text = format!("{} Waiting for it.", failure.message);
                report_without_run(Event::Waiting { text }, sink);
            }
            tokio::select! {
                _ = wait.pause(POLL_INTERVAL) => {}
                () = signals.next() => return Err(Failure::refused("Stopped while waiting. Nothing was changed.")),
            }
        };
        let progress = RunProgress {
            run: writer.run().to_owned(),
            command: RunKind::Migrate.to_string(),
            title: title.to_owned(),
            began: now(),
            ..RunProgress::default()
        };
        sink.recorder().begin_enclosing(&progress, &settings.notify);
        send(&settings.notify, &message(News::Started, &progress, title));
        let (plans, failed, noted, databases, known_writes, changes_memory, questions) = Default::default();
        let last_change = (0, Instant::now());
        self.command = Some(Command {
            writer,
            progress,
            began: std::time::Instant::now(),
            plans,
            failed,
            noted,
            databases,
            known_writes,
            changes_memory,
            has_written: false,
            questions,
            tally: Tally::default(),
            last_change,
        });
        self.record_changed().await;
        Ok(())
    }

    /// Fails if another run is open, before service mode begins to listen. A run that an earlier `migrate` left half-way is finished.
    pub async fn may_serve(&self, sink: &mut dyn Listener, signals: &mut Signals) -> Result<(), Failure> {
        let found = JournalWriter::find_run(self.connector, self.settings, RunKind::Apply).await?;
        if let Some(found) = found.filter(|found| found.run.plan.get(ENCLOSING_RUN_FIELD).is_some()) {
            self.end_interrupted_run(&found.run, sink, signals).await?;
        }
        super::may_begin(self.connector, self.settings).await
    }

    /// Tells the endpoint which statements earlier commands have completed, so that it can skip them.
    pub async fn recall(&mut self, endpoint: &Endpoint) -> Result<(), Failure> {
        self.sources.begin(&endpoint.node().name);
        let run = self.command.as_ref().map_or("", |command| command.writer.run());
        if self.terms.forgets {
            let mut journal = Journal::new(self.connector.clone(), &self.settings.journal.database);
            let open = history::open_runs(&mut journal, &self.identity(), run).await;
            journal.close().await;
            self.runs_with_fills.extend(open.unwrap_or_default());
            return Ok(());
        }
        let history = History::read(self.connector, self.settings, &self.identity(), run).await?;
        self.runs_with_fills.extend(history.open_runs);
        self.repetitions.inherit(history.repetitions);
        endpoint.run_once().load(history.memories);
        if let Some(plan) = self.resumed.take() {
            endpoint.run_once().note_resumed(default_database(&plan), &sent_digest(&plan).unwrap_or_default());
        }
        endpoint.run_once().stranded = history.stranded;
        if history.ledger.is_some() {
            self.load_fingerprints().await?;
        }
        self.sources.inherit(history.ledger, !history.changed.is_empty());
        (self.earlier, self.changed) = (history.plans, history.changed);
        self.record_changed().await;
        Ok(())
    }

    async fn record_changed(&mut self) {
        if self.command.is_some() && !self.changed.is_empty() {
            let changed = std::mem::take(&mut self.changed);
            self.record(Entry { changed, ..Entry::default() }).await;
        }
    }

    /// Journals whose recorded progress this run has taken over, and in which databases `--forget` has discarded it.
    async fn record_inherited_progress(&mut self, endpoint: &Endpoint) {
        let Some(command) = &mut self.command else { return };
        let used = endpoint.seen().databases.into_iter().chain(command.databases.iter().cloned());
        let cleaned: Vec<String> =
            used.filter(|name| self.terms.forgets && self.forgotten.insert(name.clone())).collect();
        let adopted = std::mem::take(&mut endpoint.run_once().adopted);
        if !(cleaned.is_empty() && adopted.is_empty()) {
            command.changes_memory = true;
            self.record(Entry { cleaned, adopted, ..Entry::default() }).await;
        }
    }

    /// Handles one request from the endpoint. Returns `Some` if a refusal made a service release the lease.
    pub async fn serve(
        &mut self,
        request: Request,
        endpoint: &Endpoint,
        sink: &mut dyn Listener,
        signals: &mut Signals,
    ) -> Option<Ended> {
        self.record_inherited_progress(endpoint).await;
        let change = match request {
            Request::Change(change) => change,
            Request::Commits(commits, _client) => {
                self.record(Entry { commits, ..Entry::default() }).await;
                return None;
            }
            Request::Failed(write, _client) => {
                let stop = write.digest.map(|digest| Stop { digest, needs_consent: false });
                self.record(Entry { refused: true, stop, ..Entry::default() }).await;
                return None;
            }
            Request::Repeats(repetition, client) => {
                let answer = self.decide_skip_or_rerun(&repetition, endpoint, sink, signals).await;
                return self.send_answer(answer, client, sink);
            }
            Request::Overwrites(overwrite, client) => {
                let answer = self.decide_overwrite(&overwrite, sink, signals).await;
                return self.send_answer(answer, client, sink);
            }
            Request::Settled(early_commits, _client) => {
                self.settle_under_lease(&early_commits, sink, signals).await;
                return None;
            }
            Request::Stranded(early_commits, _client) => {
                early_commits.iter().for_each(|early| self.note_unsettled(early.clone()));
                // A command may still try again and commit, so its rows are reported at its end.
                return if self.is_service() {
                    Some(self.end_failed_burst(endpoint, sink, signals).await)
                } else {
                    None
                };
            }
            Request::Wrote(writes, _client) => {
                self.record_writes(writes, endpoint).await;
                return None;
            }
            Request::Lock(lock, _client) => {
                self.locks.unlock(self.connector, self.settings, lock.thread).await;
                self.locks.lock(self.connector, self.settings, lock.thread, lock.tables).await;
                return None;
            }
            Request::Inspect(change) => {
                let inspected = self.inspect_call(&change, endpoint, sink, signals).await;
                change.answer(inspected.map_or_else(|error| self.refuse(error, sink), |()| Reply::done()));
                return None;
            }
            Request::Weigh(request) => return self.weigh(request, endpoint, sink, signals).await,
            Request::Announce(announcement, turn) => {
                return Box::pin(self.hear((announcement, turn), endpoint, sink, signals)).await;
            }
            Request::Copy(..) | Request::Tried(_) => return None,
        };
        if self.command.is_none()
            && let Err(failure) = self.begin(Duration::ZERO, sink, signals).await
        {
            change.answer(ClientError::from(failure.clone()).reply());
            return Some(Ended { refusal: Some(failure), ..Ended::default() });
        }
        let reply = self.change(&change, endpoint, sink, signals).await;
        let thread = change.backend.lock().await.thread();
        self.command.iter_mut().for_each(|command| command.last_change = (thread, Instant::now()));
        // Journal the refusal before replying: a service's client may restart at once, and must find the record.
        let mut ended = None;
        if self.is_service() && self.refusal.is_some() {
            ended = Some(self.end_failed_burst(endpoint, sink, signals).await);
        }
        change.answer(reply);
        ended
    }

    /// Gives a client the answer to a skip-or-run question, or its refusal. Returns that too, if a service must report it now.
    fn send_answer(
        &mut self,
        answer: Result<Answer, ClientError>,
        client: oneshot::Sender<Result<Answer, Reply>>,
        sink: &mut dyn Listener,
    ) -> Option<Ended> {
        let _ = client.send(answer.map_err(|error| self.refuse(error, sink)));
        let refusal = if self.is_service() { self.refusal.take() } else { None };
        refusal.map(|refusal| Ended { refusal: Some(*refusal.failure), ..Ended::default() })
    }

    /// Ends a service's run as failed, so that its client's next attempt finds what this one has completed.
    async fn end_failed_burst(&mut self, endpoint: &Endpoint, sink: &mut dyn Listener, signals: &mut Signals) -> Ended {
        let mut ended = self.release(1, endpoint, sink, signals).await;
        ended.notes.extend(self.recall(endpoint).await.err().map(|failure| failure.message));
        ended
    }

    /// Resolves when the lease is lost, with a message that names the new holder.
    pub fn lost(&self) -> impl Future<Output = String> + use<> {
        let lost = self.command.as_ref().map(|command| command.writer.lost());
        async move {
            match lost {
                Some(lost) => lost.await,
                None => std::future::pending().await,
            }
        }
    }

    /// Resolves when a service has held the lease for `LINGER` without a change. It keeps the lease for an open early commit.
    pub fn is_idle(&self) -> impl Future<Output = ()> + use<> {
        let may_release = self.is_service() && self.unsettled.is_empty();
        let since = self.command.as_ref().filter(|_| may_release).map(|command| command.last_change.1);
        async move {
            match since {
                Some(since) => {
                    Wait::new("the next change", LINGER.saturating_sub(since.elapsed()), signals::Stop::BY_DROP)
                        .sit_out()
                        .await
                }
                None => std::future::pending().await,
            }
        }
    }

    /// The plans that this command has begun.
    pub fn plans(&self) -> Vec<Plan> {
        self.command.iter().flat_map(|command| command.plans.iter().chain(&command.failed)).cloned().collect()
    }

    /// Removes the fences on all tables that clients have locked.
    pub async fn unlock_all(&mut self) {
        self.locks.unlock_all(self.connector, self.settings).await;
    }

    /// Releases the lease after the tool has exited. After a failure, records what was completed for the next start.
    pub async fn release(
        &mut self,
        exit_code: i32,
        endpoint: &Endpoint,
        sink: &mut dyn Listener,
        signals: &mut Signals,
    ) -> Ended {
        self.record_inherited_progress(endpoint).await;
        // A failure is kept in `unverified`.
        let _ = self.verify_shortcuts().await;
        let refusal = self.refusal.take().filter(|_| exit_code != 0);
        let mut refused = endpoint.refused();
        refused.retain(|one| self.command.as_ref().is_some_and(|command| one.at >= command.began));
        // The refusal that has ended the tool is reported by itself.
        let is_reported =
            |one: &mut Refused| refusal.as_ref().is_some_and(|it| it.failure.message == one.refusal.failure.message);
        while refused.pop_if(is_reported).is_some() {}
        let has_ignored_refusal = exit_code == 0 && refused.iter().any(|one| one.has_gone_on);
        let mut ended = Ended {
            refusal: refusal.map(|error| self.with_advice(error, endpoint)),
            unverified: self.unverified.take(),
            stranded: self.take_stranded(),
            never_ran: self.never_ran(&refused, endpoint),
            ..Ended::default()
        };
        // Only a failed command is remembered.
        let exit_code = ended.exit_code(exit_code);
        if ended.refusal.is_some() || ended.never_ran.is_some() {
            ended.notes = self.restore_keys(has_ignored_refusal, endpoint, sink, signals).await;
        }
        self.save_sources(exit_code != 0).await;
        self.store_fingerprints(exit_code != 0).await;
        let is_service = self.is_service();
        let (skipped, progressed) = {
            let mut run_once = endpoint.run_once();
            (std::mem::take(&mut run_once.skipped_writes), std::mem::take(&mut run_once.progressed))
        };
        if skipped > 0 {
            let text = format!("Row changes that were skipped, because an earlier start has run them: {skipped}.");
            report_without_run(Event::Hint { node: None, text }, sink);
        }
        let Some(command) = &mut self.command else { return ended };
        command.databases.extend(progressed.iter().cloned());
        ended.deploy = Some(Deploy {
            run: command.writer.run().to_owned(),
            seconds: now() - command.progress.began,
            tally: command.tally.clone(),
            is_half_way: self.halted.is_some(),
        });
        let mut summary = Summary {
            text: Vec::from_iter(ended.stranded.iter().chain(&ended.never_ran).map(|it| it.message.as_str())).join(" "),
            has_ignored_refusal,
            progressed,
            goes_on: is_service && endpoint.sessions().contains(&command.last_change.0.into()),
            ..Summary::default()
        };
        // After a failure, fingerprint the changed objects. Not if a run stopped half-way, since it will change them further.
        for database in command.databases.iter().filter(|_| exit_code != 0 && self.halted.is_none()) {
            let plans: Vec<&Plan> =
                self.earlier.iter().chain(&command.plans).filter(|plan| default_database(plan) == database).collect();
            let Some(dialect) = plans.last().map(|plan| plan.dialect()) else { continue };
            let now = Definitions::read(self.connector, plans.iter().flat_map(|plan| &plan.statements), dialect).await;
            summary.left_by_database.extend(now.ok().map(|now| (database.clone(), now.left())));
        }
        if summary.goes_on {
            self.earlier.extend(command.plans.iter().cloned());
        } else {
            self.earlier.clear();
        }
        self.sources.end_run(summary.goes_on);
        let problems = last_look(self.connector, self.connector.nodes(), &sink.recorder()).await.problems;
        ended.notes.extend(problems.clone());
        ended.notes.extend(self.end(exit_code, summary, problems).await);
        sink.recorder().end_enclosing();
        ended
    }

    /// Adds hints to the refusal that ended the tool: the repair it needs before a retry, and how to see all questions in advance.
    fn with_advice(&self, error: ClientError, endpoint: &Endpoint) -> Failure {
        let mut failure = *error.failure;
        let goes_on = match failure.next.as_deref() {
            None => failure.code == ExitCode::Unobservable,
            Some(next) => next == "schema resume" && failure.code == ExitCode::Resumable,
        };
        if let Some(command) = self.terms.again(&endpoint.seen(), "").filter(|_| goes_on) {
            let hint = "Starting the same command again finishes this statement, and goes on with the others.";
            failure = failure.hint(hint).next(command);
        }
        let completed = self.command.as_ref().and_then(Command::answer_for_next_start);
        if let Some(answer) = completed.filter(|_| error.kind == RefusalKind::NeedsConsent) {
            let (option, (_, tail)) = (advice::option([&answer]), (self.terms.command_line)(&endpoint.seen()));
            failure.hints.push(format!(
                "At the next start, `{option}` skips the row changes that this one has completed. Leave it out if you undo or \
                 correct one of them."
            ));
            if let Some(head) = failure.next.as_ref().and_then(|next| next.strip_suffix(&tail)) {
                failure.next = Some(format!("{head} {option}{tail}"));
            }
        }
        let is_first = error.kind == RefusalKind::NeedsConsent && self.earlier.is_empty() && !self.is_service();
        let avoid = "A later statement may ask too. `--dry-run` shows all questions at once, and `--wait-for-answer 30m` holds the \
                     tool until you have answered.";
        let repair = endpoint.seen().repair_step.map(str::to_owned);
        repair.into_iter().chain(is_first.then(|| avoid.to_owned())).fold(failure, Failure::hint)
    }

    /// Releases the lease when the migration tool could not be started.
    pub async fn give_up(&mut self, failure: &Failure) {
        self.end(failure.code.number().into(), Summary::default(), None).await;
    }

    /// Ends the command's run in the journal. Returns the error if that could not be written.
    async fn end(&mut self, exit_code: i32, summary: Summary, node_problems: Option<String>) -> Option<String> {
        self.connector.close_kept_sessions().await;
        (self.carried, self.shortcut) = (None, None);
        self.warned.clear();
        let Command { mut writer, mut progress, databases, changes_memory, tally, .. } = self.command.take()?;
        let (state, text) = match exit_code {
            0 => (RunState::Done, None),
            code => (RunState::Failed, Some(format!("The command ended with exit code {code}."))),
        };
        // A change that stopped half-way is an open run of its own, which the next command finishes.
        let halted = self.halted.take();
        let outcome = if halted.is_some() { "resumable".to_owned() } else { state.to_string() };
        progress.lacks_node = node_problems.is_some();
        let failures = Some(summary.text.clone()).filter(|text| !text.is_empty());
        let text = failures.into_iter().chain(text).chain(halted).chain(node_problems).collect::<Vec<_>>().join(" ");
        progress.finish(&outcome, u8::try_from(exit_code).unwrap_or(u8::MAX), &text);
        send(&self.settings.notify, &message(News::Finished, &progress, &text));
        let summary =
            Summary { exit_code: Some(exit_code), text, databases: Some(databases), changes_memory, tally, ..summary };
        let error = writer.finish(state, &json!(summary)).await.err().map(|error| error.to_string());
        if summary.goes_on {
            self.runs_with_fills.insert(writer.run().to_owned());
        } else if (exit_code == 0 || changes_memory) && !self.runs_with_fills.is_empty() {
            Box::pin(self.remove_values_of_fills()).await;
        }
        error
    }

    /// Takes the values out of the earlier attempts that no second start needs any more.
    async fn remove_values_of_fills(&mut self) {
        let mut journal = Journal::new(self.connector.clone(), &self.settings.journal.database);
        match history::open_runs(&mut journal, &self.identity(), "").await {
            Ok(open) => {
                for run in Vec::from_iter(self.runs_with_fills.extract_if(.., |run| !open.contains(run))) {
                    remove_values(&mut journal, &run, Fills::Remove).await;
                }
            }
            Err(failure) => tracing::warn!("The journal may keep values of earlier starts. {}", failure.message),
        }
        journal.close().await;
    }

    /// Journals the row changes that the tool has committed, so that a restart knows of them.
    async fn record_writes(&mut self, mut writes: Vec<Write>, endpoint: &Endpoint) {
        self.sources.note_writes(&writes);
        for write in &mut writes {
            let mut run_once = endpoint.run_once();
            write.was_queried = !write.tables.is_empty() && run_once.is_progress_note(write);
            run_once.note_written(write);
        }
        let Some(command) = &mut self.command else { return };
        writes.retain(|write| !command.known_writes.contains(write));
        let Some(first) = writes.first() else { return };
        let is_behind = endpoint.run_once().is_behind(&first.database);
        for write in &writes {
            command.databases.insert(write.database.clone());
            match write.digest {
                Some(_) => command.known_writes.clear(),
                None => {
                    // The order of notes and other writes shows which of those are pending.
                    command.known_writes.retain(|known| known.was_queried == write.was_queried);
                    command.known_writes.push(write.clone());
                }
            }
            command.has_written |= write.digest.is_some() && !write.was_queried;
            if self.refusal.is_none() && write.was_queried {
                command.noted.insert(write.database.clone(), command.plans.len());
            }
        }
        self.record(Entry { writes, is_behind, ..Entry::default() }).await;
    }

    /// Appends an entry to this run's journal. Returns false if no lease is held or the write fails.
    async fn record(&mut self, entry: Entry) -> bool {
        let Some(command) = &mut self.command else { return false };
        let entry = Entry { done: command.plans.len(), ..entry };
        command.writer.write("noted", &json!(entry)).await.inspect_err(|error| tracing::info!("{error}")).is_ok()
    }
}
