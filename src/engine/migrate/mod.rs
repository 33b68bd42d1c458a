//! Schema changes that a migration tool sends through the endpoint: each is planned and run like one of `schema apply`, and
//! the tool gets the answer when all nodes have it. `docs/migrate.md` has the whole order.

mod already_applied;
mod locks;
mod refusal;
mod still_applied;
mod unreplicated;

use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use already_applied::{CompletedChange, Repeats};
use locks::TableLocks;
use refusal::{ClientError, ErrorSource, NOT_ALLOWED};
use still_applied::stands;
pub(crate) use unreplicated::unreplicated_names;

use super::apply::apply_for;
use super::apply::session::saved_values::{NAMES, SavedValues};
use super::apply::tool_request::{ClientSession, ToolRequest};
use super::planner::{self, Request};
use super::runtime::journal_writer::JournalWriter;
use super::runtime::node_state::provider;
use super::runtime::notify::{News, message, send};
use super::runtime::reporter::{Listener, report_without_run};
use super::{Signals, Way};
use crate::cluster::journal::{Journal, NewRun, RunRow, WITHIN};
use crate::cluster::{ClusterError, Connector, Session, quote_name};
use crate::config::{Address, Node, Settings};
use crate::ddl::ast::Kind;
use crate::endpoint::{BackendConnection, Change, Endpoint, Lock, Reply};
use crate::event::Event;
use crate::failure::{ExitCode, Failure};
use crate::migration::Text;
use crate::plan::{DATA_LOSS, Grant, LOCK_RELEASED, Method, Override, Plan, Strategy, When};
use crate::report::track::Board;
use crate::run::{Outcome, RunKind, RunState};
use crate::sql::{Cursor, Dialect, tokens, without_secrets};

/// How often is looked whether the lease is free.
const LOOK: Duration = Duration::from_millis(500);
/// The entry that says that rows of the tool are there to stay.
const NOTED: &str = "noted";
/// In that entry: what earlier commands have done counts no more.
const ANEW: &str = "anew";
/// How many earlier commands are looked at.
const EARLIER: u32 = 50;

/// Settings of a session that decide what a statement does.
const SETTINGS: &[&str] = &[
    "alter_algorithm",
    "block_encryption_mode",
    "character_set_collations",
    "check_constraint_checks",
    "default_storage_engine",
    "default_week_format",
    "div_precision_increment",
    "explicit_defaults_for_timestamp",
    "foreign_key_checks",
    "group_concat_max_len",
    "innodb_strict_mode",
    "lc_time_names",
    "old_mode",
    "sql_mode",
    "system_versioning_alter_history",
    "time_zone",
    "unique_checks",
];

/// What the user allows the tool's statements.
#[derive(Clone, Debug, Default)]
pub struct Terms {
    /// The codes that were accepted.
    pub accepted: Vec<String>,
    /// `--method`.
    pub wanted: Override,
}

/// The work for one command, or for a service.
pub struct Migration<'a> {
    connector: &'a Connector,
    settings: &'a Settings,
    terms: Terms,
    /// The run that holds the lease meanwhile; a service holds it only while something changes.
    writer: Option<JournalWriter>,
    /// The same run, for the messages of its beginning and its end.
    board: Board,
    repeats: Repeats,
    locks: TableLocks,
    /// How many statements were completed, and how many when rows were last noted.
    done: usize,
    noted: (usize, usize),
    /// Somebody has cleaned up after earlier commands.
    anew: bool,
    /// Why nothing more is changed.
    halted: Option<String>,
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
    /// Takes the lease for a command, and waits for it for so long. A run that an earlier command left half-way is finished
    /// first.
    ///
    /// # Errors
    /// When somebody else holds the lease, or has left something open (exit 3).
    pub async fn begin(
        connector: &'a Connector,
        settings: &'a Settings,
        terms: Terms,
        title: &str,
        wait: Duration,
        sink: &mut dyn Listener,
        signals: &mut Signals,
    ) -> Result<Self, Failure> {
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
        let (repeats, anew) = earlier_changes(connector, settings, title, writer.run()).await?;
        let board = Board {
            run: writer.run().to_owned(),
            command: RunKind::Migrate.to_string(),
            title: title.to_owned(),
            ..Board::default()
        };
        sink.recorder().has_begun();
        send(&settings.notify, &message(News::Started, &board, title));
        let mut migration =
            Self { writer: Some(writer), board, repeats, anew, ..Self::service(connector, settings, terms) };
        if anew {
            migration.write_note().await;
        }
        Ok(migration)
    }

    /// For a service, which takes the lease for each change.
    pub fn service(connector: &'a Connector, settings: &'a Settings, terms: Terms) -> Self {
        Self {
            connector,
            settings,
            terms,
            writer: None,
            board: Board::default(),
            repeats: Repeats::default(),
            locks: TableLocks::default(),
            done: 0,
            noted: (0, 0),
            anew: false,
            halted: None,
        }
    }

    /// Ends once the lease is lost, and says to whom.
    pub async fn lost(&mut self) -> String {
        match &mut self.writer {
            Some(writer) => writer.lost().await,
            None => std::future::pending().await,
        }
    }

    /// Gives the lease back. Why that could not be written down, where it could not.
    pub async fn end(mut self, exit_code: i32) -> Option<String> {
        self.locks.unlock_all(self.connector).await;
        let writer = self.writer.as_mut()?;
        let (state, text) = match exit_code {
            0 => (RunState::Done, String::new()),
            code => (RunState::Failed, format!("The command ended with exit code {code}.")),
        };
        // What is half-way is a run of its own, and open.
        let outcome = if self.halted.is_some() { "resumable".to_owned() } else { state.to_string() };
        let text = [text].into_iter().chain(self.halted).filter(|text| !text.is_empty()).collect::<Vec<_>>().join(" ");
        let summary = json!({ "exit_code": exit_code, "text": text });
        self.board.finish(&outcome, u8::try_from(exit_code).unwrap_or(u8::MAX), &text);
        send(&self.settings.notify, &message(News::Finished, &self.board, &text));
        writer.finish(state, &summary).await.err().map(|error| error.to_string())
    }

    /// Rows that the tool wrote are there to stay: what was changed before them is not sent again.
    pub async fn note(&mut self) {
        let now = (self.done, self.repeats.answered());
        if now == self.noted {
            return;
        }
        self.noted = now;
        self.write_note().await;
    }

    async fn write_note(&mut self) {
        if let Some(writer) = &mut self.writer {
            let body = json!({ "done": self.noted.0, "owed": self.noted.1, ANEW: self.anew });
            if let Err(error) = writer.write(NOTED, &body).await {
                tracing::info!("{error}");
            }
        }
    }

    /// Keeps other writers out of the tables that a client locks, in the place of those that it held before.
    pub async fn lock(&mut self, lock: Lock) {
        self.locks.unlock(self.connector, lock.thread).await;
        let may_fence = self.settings.policy.allows(Strategy::Guards);
        self.locks.lock(self.connector, lock.thread, lock.tables.clone(), may_fence).await;
    }

    /// Plans and runs what a client asks for. The answer is for the client.
    pub async fn change(
        &mut self,
        change: &Change,
        endpoint: &Endpoint,
        sink: &mut dyn Listener,
        signals: &mut Signals,
    ) -> Reply {
        if let Some(why) = &self.halted {
            return ClientError::from(Failure::refused(why.clone()).next("schema resume")).reply();
        }
        let carried_out = match change.of_rows {
            true => self.change_rows(change, endpoint, sink, signals).await,
            false => self.carry_out(change, endpoint, sink, signals).await,
        };
        carried_out.unwrap_or_else(|error| {
            super::report_refusal(&error.failure, sink);
            error.reply()
        })
    }

    async fn carry_out(
        &mut self,
        change: &Change,
        endpoint: &Endpoint,
        sink: &mut dyn Listener,
        signals: &mut Signals,
    ) -> Result<Reply, ClientError> {
        let sql = change.sql.as_str();
        let (database, settings) = {
            let mut backend = change.backend.lock().await;
            // What the server cannot read it refuses itself, before the transaction is touched.
            if let Some(refused) = backend.read(sql).await.map_err(gone)? {
                return Ok(refused);
            }
            if backend.is_in_transaction() {
                let committed = backend.ask("COMMIT").await.map_err(gone)?;
                if committed.error.is_some() {
                    return Ok(committed);
                }
            }
            session_of(&mut backend).await.map_err(gone)?
        };
        if change.wrote {
            self.note().await;
        }
        let again = self.repeats.next(sql, database.as_deref()).map(|(at, done)| (at, done.noted || done.runs_again));
        if let Some((place, false)) = again {
            return Ok(self.done_before(place, sink));
        }
        let planned = self.planned(format!("{settings}{sql}"), database.clone()).await?;
        let plan = planned.plan;
        if let Some(misfit) = refusal::misfit(&plan) {
            if let Some((place, true)) = again {
                return Ok(self.done_before(place, sink));
            }
            match refusal::for_the_server(sql, change.dialect, misfit) {
                Some(ErrorSource::Server(text)) => {
                    return Ok(change.backend.lock().await.ask(&text).await.map_err(gone)?);
                }
                Some(ErrorSource::Nobody(number)) => return Err(refusal::as_a_server(misfit, number)),
                None => {}
            }
        }
        match again {
            // That nothing is done, or a table is emptied again, implies nothing about the statements after it.
            Some((place, _)) if plan.passes.is_empty() || is_harmless(sql, change.dialect) => self.repeats.pass(place),
            None if plan.passes.is_empty() || is_harmless(sql, change.dialect) => {}
            _ => self.repeats.end(),
        }
        refusal::of_plan(&plan, sql, database.as_deref())?;
        if let Some(failure) = planner::failure(&planned.findings) {
            return Err(failure.into());
        }
        if plan.destroys().next().is_some() && !plan.accepts(DATA_LOSS) {
            return Err(refusal::destroys(&plan));
        }
        let thread = change.backend.lock().await.thread();
        if let Some(why) = self.locks.unfenced(thread).filter(|_| !plan.accepts(LOCK_RELEASED)) {
            let text = format!(
                "The session has locked tables, and other writers cannot be kept out during this change. {why}"
            );
            return Err(Failure::refused(text)
                .next(format!("schema migrate --accept {LOCK_RELEASED} -- COMMAND"))
                .into());
        }
        if plan.passes.is_empty() {
            // Nothing of it concerns the other nodes.
            return Ok(change.backend.lock().await.ask(sql).await.map_err(gone)?);
        }
        self.run(plan, change, endpoint, ToolRequest::default(), sink, signals).await
    }

    async fn planned(&self, text: String, database: Option<String>) -> Result<planner::Planned, Failure> {
        let Terms { accepted, wanted } = self.terms.clone();
        let request = Request { accepted, wanted, ..Request::new(vec![Text::new("statement", text)], database) };
        planner::plan(self.connector, self.settings, &request).await
    }

    /// Changes many rows as `schema apply` does: in parts that clients do not notice, or in one transaction that is tried again
    /// when it loses against them. What cannot be run so runs as the client sent it.
    async fn change_rows(
        &mut self,
        change: &Change,
        endpoint: &Endpoint,
        sink: &mut dyn Listener,
        signals: &mut Signals,
    ) -> Result<Reply, ClientError> {
        let sql = change.sql.as_str();
        if crate::ddl::parse(sql, change.dialect).kind == Kind::Call {
            return self.call(change).await;
        }
        let (database, settings, grants, values) = {
            let mut backend = change.backend.lock().await;
            // Nothing was written in it; it may have read.
            if backend.is_in_transaction() {
                backend.ask("COMMIT").await.map_err(gone)?;
            }
            let (database, settings) = session_of(&mut backend).await.map_err(gone)?;
            (
                database,
                settings,
                backend.values("SHOW GRANTS").await.map_err(gone)?,
                values_of(&mut backend).await.map_err(gone)?,
            )
        };
        if let Some(place) = self.repeats.next_rows(sql, database.as_deref()) {
            return Ok(self.done_before(place, sink));
        }
        let planned = self.planned(format!("{settings}{sql}"), database).await?;
        let only_rows = planned.plan.passes.iter().all(|pass| pass.method == Method::Rows);
        if planned.plan.passes.is_empty()
            || !only_rows
            || planned.plan.refused().next().is_some()
            || planner::failure(&planned.findings).is_some()
            || may(&planned.plan, &grants, &ClientAccount { trusted: true, account: String::new() }).is_err()
            || triggers_ask_who(self.connector, endpoint.node(), &planned.plan).await?
        {
            return Ok(change.backend.lock().await.ask(sql).await.map_err(gone)?);
        }
        let request = ToolRequest { values: Some(values.script), ..ToolRequest::default() };
        let left = request.rows_left.clone();
        let reply = self.run(planned.plan, change, endpoint, request, sink, signals).await?;
        let Some(left) = left.take().filter(|_| reply.error.is_none()) else { return Ok(reply) };
        let mut backend = change.backend.lock().await;
        backend.ask(&left.values.script).await.map_err(gone)?;
        let id = if left.values.last_id == values.last_id { 0 } else { left.values.last_id };
        Ok(backend.changed(left.changed, left.matched, id))
    }

    /// Runs a CALL in the client's session. One that only changes rows, and not too many, is tried again when it loses against
    /// clients.
    async fn call(&self, change: &Change) -> Result<Reply, ClientError> {
        let mut backend = change.backend.lock().await;
        let (database, settings) = session_of(&mut backend).await.map_err(gone)?;
        let planned = self.planned(format!("{settings}{}", change.sql), database).await;
        let call = planned.as_ref().ok().and_then(|planned| planned.plan.statements.last());
        let may_repeat = call.is_some_and(|call| {
            call.method == Method::Rows
                && call.effect.kind == Kind::Call
                && call.rows.as_ref().is_some_and(|rows| {
                    !rows.commits_itself() && rows.routine.as_ref().is_some_and(|routine| routine.sets.is_empty())
                })
        });
        let reply =
            if may_repeat { backend.until_committed(&change.sql).await } else { backend.ask(&change.sql).await };
        Ok(reply.map_err(gone)?)
    }

    async fn run(
        &mut self,
        plan: Plan,
        change: &Change,
        endpoint: &Endpoint,
        request: ToolRequest,
        sink: &mut dyn Listener,
        signals: &mut Signals,
    ) -> Result<Reply, ClientError> {
        let plan = Plan { sent: Some(without_secrets(&change.sql).into_owned()), ..plan };
        let node = &endpoint.node().name;
        let at_once = plan.passes.iter().all(|pass| pass.method == Method::Toi);
        let client = ClientSession::new(node, change.backend.clone());
        // The client's own session runs the others, and its server says what it may.
        let by_the_run = !at_once || plan.statements.iter().any(|statement| statement.effect.kind.is_of_trigger());
        if by_the_run && !change.of_rows {
            let mut backend = change.backend.lock().await;
            let grants = backend.values("SHOW GRANTS").await.map_err(gone)?;
            let who = backend.values("SELECT @@GLOBAL.log_bin_trust_function_creators, CURRENT_USER()").await;
            let who = who.map_err(gone)?.into_iter().next().unwrap_or_default();
            let column = |at: usize| who.get(at).cloned().flatten().unwrap_or_default();
            may(&plan, &grants, &ClientAccount { trusted: column(0) == "1", account: column(1) })?;
        }
        if !at_once && !change.of_rows {
            let asker = change.backend.lock().await.thread();
            endpoint.close_doors(asker).await;
        }
        let request = ToolRequest {
            client: at_once.then(|| client.clone()),
            aside: endpoint
                .sessions()
                .into_iter()
                .map(|thread| (node.clone(), thread))
                .chain(self.locks.threads())
                .collect(),
            takes_errors: change.of_rows,
            ..request
        };
        let tables: Vec<_> =
            plan.statements.iter().filter(|one| one.rows.is_none()).flat_map(|one| one.effect.names.clone()).collect();
        let around = self.writer.as_mut();
        let ended = apply_for(plan, self.connector, self.settings, request, around, sink, signals).await;
        match unreplicated_names(self.connector, endpoint.node(), Some(&tables)).await {
            Ok(names) => endpoint.beware_of(names),
            Err(error) => tracing::warn!("The engines of the changed tables could not be read: {error}"),
        }
        endpoint.open_doors();
        let ending = ended?;
        let answer = client.answer();
        if ending.outcome == Outcome::Done {
            self.done += 1;
            return Ok(answer.unwrap_or_else(Reply::done));
        }
        if !ending.outcome.is_final() {
            self.halted = Some(format!("An earlier schema change of this command is not finished: {}", ending.text));
        }
        match answer {
            Some(answer) if answer.error.is_some() && ending.outcome.is_final() => Ok(answer),
            _ => Err(refusal::of_run(ending, change.of_rows)),
        }
    }

    /// An earlier command has completed this very statement, and ended before the tool could note it.
    fn done_before(&mut self, place: usize, sink: &mut dyn Listener) -> Reply {
        self.repeats.pass(place);
        let text = "An earlier command has completed this statement, and did not come to its end. It is not run again."
            .to_owned();
        report_without_run(Event::Hint { node: None, text }, sink);
        Reply::done()
    }
}

/// Whether a statement leaves the schema as it is where it has run before, and whatever came after it.
fn is_harmless(sql: &str, dialect: Dialect) -> bool {
    let kind = crate::ddl::parse(sql, dialect).kind;
    let only_once = Cursor::new(sql, dialect, &tokens(sql, dialect)).find_phrase(&["IF", "NOT", "EXISTS"]).is_some();
    kind == Kind::TruncateTable || kind.name().starts_with("create_") && only_once
}

/// The variables of a client's session, and what else decides how its texts compare.
async fn values_of(backend: &mut BackendConnection) -> std::io::Result<SavedValues> {
    let names = backend.values(NAMES).await?;
    let mut values = SavedValues::of(&names, &backend.values(&SavedValues::query(&names)).await?);
    if let Some(collation) =
        backend.values("SELECT @@collation_connection").await?.into_iter().flatten().flatten().next()
    {
        values.script.push_str(&format!(", SESSION collation_connection = {}", quote_name(&collation)));
    }
    Ok(values)
}

/// Whether a trigger of the plan's tables asks who is connected. It would get another answer in a session of the run.
async fn triggers_ask_who(connector: &Connector, node: &Node, plan: &Plan) -> Result<bool, Failure> {
    const BODIES: &str = "SELECT action_statement FROM information_schema.triggers WHERE event_object_schema = ? AND event_object_table = ?";
    const WHO: &[&str] = &["CONNECTION_ID", "SESSION_USER", "SYSTEM_USER", "USER"];
    let asks = |body: &str| {
        tokens(body, plan.dialect()).windows(2).any(|two| two[0].is_any(body, WHO) && two[1].is_punct(b'('))
    };
    let look = async |session: &mut Session| {
        for table in plan.statements.iter().flat_map(|statement| &statement.effect.names) {
            for row in session.query_with(BODIES, (&table.database, &table.table)).await?.iter() {
                if asks(&row.get::<String>(0)?) {
                    return Ok(true);
                }
            }
        }
        Ok(false)
    };
    Ok(connector.observe(node, look).await?)
}

fn gone(error: std::io::Error) -> Failure {
    Failure::unobservable(format!("The client's session with its node broke: {error}."))
}

/// The default database of a session, and the SET statement that gives another session its settings.
async fn session_of(backend: &mut BackendConnection) -> std::io::Result<(Option<String>, String)> {
    let names: Vec<String> = SETTINGS.iter().map(|name| format!("'{name}'")).collect();
    let database = backend.values("SELECT DATABASE()").await?.into_iter().flatten().flatten().next();
    let rows = backend
        .values(&format!(
            "SELECT LOWER(VARIABLE_NAME), SESSION_VALUE, VARIABLE_TYPE FROM information_schema.SYSTEM_VARIABLES WHERE VARIABLE_NAME IN \
             ({}) AND SESSION_VALUE <> GLOBAL_VALUE ORDER BY 1",
            names.join(", ")
        ))
        .await?;
    let mut settings = String::new();
    for row in rows {
        let [Some(name), Some(value), Some(kind)] = &row[..] else { continue };
        let value = if kind.starts_with("BOOL") || kind.contains("INT") {
            value.clone()
        } else {
            format!("'{}'", value.replace('\'', "''"))
        };
        settings.push_str(&format!("SET {name} = {value}; "));
    }
    Ok((database, settings))
}

/// The client for whom something is done.
struct ClientAccount {
    /// `log_bin_trust_function_creators` is ON.
    trusted: bool,
    /// `user@host`.
    account: String,
}

impl ClientAccount {
    fn needs(&self, when: &When) -> bool {
        match when {
            When::Always => true,
            When::NotBy(account) => !account.replace('\'', "").eq_ignore_ascii_case(&self.account),
            When::Untrusted | When::UntrustedInLog => !self.trusted,
        }
    }
}

/// The tool's account only does for a client what that client could have done.
fn may(plan: &Plan, grants: &[Vec<Option<String>>], asker: &ClientAccount) -> Result<(), ClientError> {
    let grants: Vec<Grant> = grants.iter().flatten().flatten().filter_map(|line| Grant::read(line)).collect();
    let needs = plan.statements.iter().flat_map(|statement| &statement.effect.needs);
    for need in needs.filter(|need| asker.needs(&need.when)) {
        let allowed = |right: &crate::plan::Right| grants.iter().any(|grant| grant.allows(&right.privilege, &right.on));
        if let Some(first) = need.any.first()
            && !need.any.iter().any(allowed)
        {
            let what = format!("{} ON {}", first.privilege, first.on);
            let failure = Failure::refused(format!("The account of this session lacks {what}. Nothing was changed."));
            return Err(ClientError::new(NOT_ALLOWED, failure.next(format!("GRANT {what} TO the account"))));
        }
    }
    Ok(())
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

/// What earlier commands of this title have completed since one of them came to its end, or somebody cleaned up after it. And whether
/// that has been done since the last one: then everything runs again.
async fn earlier_changes(
    connector: &Connector,
    settings: &Settings,
    title: &str,
    own: &str,
) -> Result<(Repeats, bool), Failure> {
    /// A command that a signal ended has a code from here on.
    const SIGNAL: i64 = 128;
    let mut journal = Journal::new(connector.clone(), &settings.journal.database);
    let mut commands = Vec::new();
    let mut all: Vec<Plan> = Vec::new();
    let earlier = journal.like(RunKind::Migrate, title, EARLIER).await?;
    let code = |run: &RunRow| run.summary.get("exit_code").and_then(Value::as_i64);
    for run in earlier.iter().filter(|run| run.id != own).take_while(|run| code(run) != Some(0)) {
        let inner = journal.inner_runs(&run.id).await?;
        let done = inner.iter().filter(|run| run.state == RunState::Done);
        let done = done.filter_map(|inner| {
            let plan: Plan = serde_json::from_value(inner.plan.clone()).ok()?;
            // Whoever sends rows again after an error means it, unless it is that statement which was finished later.
            let for_good = code(run).is_some_and(|code| code < SIGNAL) && inner.summary["command"] != "resume";
            Some((plan, for_good))
        });
        let (plans, for_good): (Vec<Plan>, Vec<bool>) = done.unzip();
        let noted = journal.last_entry(&run.id).await?.map(|(_, _, body)| body).unwrap_or_default();
        let number = |name: &str| noted[name].as_u64().and_then(|number| usize::try_from(number).ok()).unwrap_or(0);
        commands.push((
            plans.iter().zip(for_good).filter_map(|(plan, for_good)| CompletedChange::of(plan, for_good)).collect(),
            number("done"),
            number("owed"),
        ));
        all.splice(0..0, plans);
        if noted[ANEW] == true {
            break;
        }
    }
    journal.close().await;
    commands.reverse();
    if !stands(connector, &all).await? {
        return Ok((Repeats::default(), true));
    }
    Ok((Repeats::of(commands), false))
}
