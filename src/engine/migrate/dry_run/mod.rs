//! `migrate --dry-run`: the tool runs against a throwaway server with samples of the tables, and each statement is decided as it
//! comes, by the functions of the real run. Only the facts differ: `tables.rs` knows how large the real tables would be by then.

mod forecast;
mod foresight;
mod key_gaps;
mod row_changes;
mod row_size;
mod tables;
mod throwaway;

use std::time::{Duration, Instant};

use forecast::Timeline;
pub use forecast::{Commits, Forecast, RowForecast, Size, Step};
use foresight::Foresight;
use key_gaps::{Key, KeyGaps, read_keys};
use row_changes::RowChanges;
use throwaway::ThrowawayServer;

use super::care::{sent_schema_change, sent_statement};
use super::change::read_session_and_commit;
use super::doubt;
use super::history::{CommandLine, History};
use super::question::{Inquiry, StatementName, Terms};
use super::resent::Resent;
use super::sources::Sources;
use super::stall::size_of;
use super::tool_session::{ToolSession, broken_session_failure};
use crate::cluster::{Connector, Session};
use crate::config::{Node, Settings};
use crate::ddl::ast::Kind;
use crate::endpoint::run_once::Verdict;
use crate::endpoint::{
    Announced, Announcement, Change, Committed, Endpoint, Refused, Repetition, Reply, Request, Throwaway, Trial,
    Weighing,
};
use crate::failure::Failure;
use crate::plan::facts::TableName;
use crate::plan::{Method, Plan};
use crate::repetition::Answer;

/// A dry run under way.
pub struct DryRun<'a> {
    server: ThrowawayServer,
    foresight: Foresight<'a>,
    timeline: Timeline,
    row_changes: RowChanges,
    key_gaps: KeyGaps,
    sources: Sources<'a>,
    /// The session of the last schema change. Reading that of a row change would replace its warnings and its row count.
    session: ToolSession,
    failure: Option<Failure>,
}

impl<'a> DryRun<'a> {
    /// Starts the throwaway server and copies `databases` (all, if empty) now: during the tool's login, its driver would time out.
    pub async fn start(
        connector: &'a Connector,
        settings: &'a Settings,
        terms: &Terms,
        node: &Node,
        databases: &[String],
    ) -> Result<Self, Failure> {
        let mut server = ThrowawayServer::start(connector, node).await?;
        let mut foresight = Foresight::new(connector, settings, terms.clone(), server.connector(connector));
        let all = async |session: &mut Session| session.query("SHOW DATABASES").await?.column();
        let mut databases = if databases.is_empty() { connector.observe(node, all).await? } else { databases.to_vec() };
        databases.retain(|name| *name != settings.journal.database);
        server.copy(connector, node, databases, &mut foresight.tables).await?;
        Ok(Self {
            server,
            foresight,
            timeline: Timeline::new(),
            row_changes: RowChanges::default(),
            key_gaps: KeyGaps::default(),
            sources: Sources::new(connector, true),
            session: ToolSession::default(),
            failure: None,
        })
    }

    /// Where the endpoint sends its clients.
    pub fn target(&self) -> Throwaway {
        self.server.target()
    }

    /// Tells the endpoint which statements earlier attempts at the migration have completed, so that it can skip them.
    pub async fn recall(&mut self, command_line: &CommandLine, endpoint: &Endpoint) -> Result<(), Failure> {
        let Foresight { connector, settings, ref terms, .. } = self.foresight;
        if !terms.forgets {
            let history = History::read(connector, settings, command_line, "").await?;
            endpoint.run_once().load(history.memories);
            self.foresight.repetitions.inherit(history.repetitions);
            endpoint.run_once().stranded = history.stranded;
            self.sources.inherit(history.ledger, !history.changed.is_empty());
        }
        Ok(())
    }

    /// Does what a client asks for, on the throwaway server.
    pub async fn serve(&mut self, request: Request, endpoint: &Endpoint) {
        let mut served = Ok(());
        match request {
            Request::Copy(databases, _client) => served = self.copy(databases, endpoint.node()).await,
            Request::Change(change) => served = self.change(&change, endpoint).await.map(|reply| change.answer(reply)),
            Request::Tried(trial) => self.follow(trial, endpoint.node()).await,
            Request::Overwrites(overwrite, client) => {
                // Without an answer it runs, so that the forecast has it.
                let given = doubt::answer_to_overwrite(&overwrite, &self.foresight.terms.consent);
                let answer = self.answer_or(given, Answer::RunAgain);
                let _ = client.send(Ok(answer));
            }
            Request::Repeats(repetition, client) => {
                let _ = client.send(Ok(self.decide_skip_or_rerun(&repetition, endpoint)));
            }
            Request::Weigh(Weighing::Size(table, client)) => {
                let _ = client.send(size_of(&self.foresight.throwaway, &self.server.node(), &table).await);
            }
            Request::Announce(announcement, turn) => {
                let client = turn.begin();
                served =
                    self.hear(announcement).await.map(|reply| client.map_or((), |client| drop(client.send(reply))));
            }
            Request::Wrote(writes, _client) => self.sources.note_writes(&writes),
            Request::Commits(..)
            | Request::Failed(..)
            | Request::Inspect(_)
            | Request::Lock(..)
            | Request::Settled(..)
            | Request::Stranded(..)
            | Request::Weigh(_) => {}
        }
        self.failure = self.failure.take().or(served.err());
    }

    async fn copy(&mut self, mut databases: Vec<String>, node: &Node) -> Result<(), Failure> {
        let (began, Foresight { connector, settings, tables, .. }) = (Instant::now(), &mut self.foresight);
        databases.retain(|name| *name != settings.journal.database);
        self.server.show_only(connector, node, databases, tables).await?;
        self.timeline.skip(began.elapsed());
        Ok(())
    }

    async fn follow(&mut self, trial: Trial, node: &Node) {
        match trial {
            Trial::Read(tables) => self.row_changes.note_read(tables),
            Trial::Ended { session, is_committed } => self.row_changes.end_transaction(session, is_committed),
            Trial::Wrote(write, client) => {
                self.session.database = Some(write.database.clone()).filter(|name| !name.is_empty());
                let _ = client.send(self.row_changes.add(&write, &self.session, &mut self.foresight, node).await);
            }
        }
    }

    async fn hear(&mut self, announcement: Announcement) -> Result<Reply, Failure> {
        match announcement {
            Announcement::Statement(statement) => return self.before_statement(statement).await,
            Announcement::Commit { digests, holds_locks } => {
                self.sources.note_locks(holds_locks);
                self.sources.before_commit(&digests).await;
            }
            Announcement::Committed(statements) => self.sources.committed(&statements).await,
            Announcement::Unreadable => self.sources.forbid_replays(),
            Announcement::Filled(_) => {}
        }
        Ok(Reply::done())
    }

    /// Finds the care for a query or a row change. Its step gets that once the statement has run on the samples.
    async fn before_statement(&mut self, statement: Announced) -> Result<Reply, Failure> {
        self.foresight.answers.clone_from(&statement.answers);
        self.sources.note_locks(statement.holds_locks);
        let (dialect, sent) = (statement.dialect, sent_statement(statement).await);
        let sql = sent.sql.clone();
        let name =
            StatementName::new(sent.database.as_deref().unwrap_or_default(), &sql, dialect, &self.foresight.answers);
        let care = Box::pin(self.sources.examine(sent, dialect)).await?;
        let question = self.foresight.terms.inquire(&name, &care.risks);
        self.foresight.terms.accept(&question);
        self.foresight.made = Some(care.made().clone());
        self.row_changes.expect(question, care.notes.clone());
        let reply = care.reply();
        Box::pin(self.sources.note(care, dialect)).await;
        Ok(reply)
    }

    /// Decides by the user's answers whether a repeated statement is rerun. Without an answer it is skipped, and the question is reported.
    fn decide_skip_or_rerun(&mut self, repetition: &Repetition, endpoint: &Endpoint) -> Answer {
        let given = doubt::answer_or_question(repetition, &self.foresight.terms.consent, endpoint);
        let answer = self.answer_or(given, Answer::PassOver);
        endpoint.run_once().apply_answer(&repetition.database, repetition.place, repetition.doubt, answer);
        answer
    }

    /// The answer that the user has given. Without one, the question is reported.
    fn answer_or(&mut self, given: Result<Answer, Inquiry>, assumed: Answer) -> Answer {
        given.unwrap_or_else(|question| {
            let doubts = &mut self.timeline.forecast.doubts;
            if doubts.iter().all(|known| known.id != question.id) {
                doubts.push(question);
            }
            assumed
        })
    }

    /// Plans a schema change on the tables as they are before it, and then runs it on the samples.
    async fn change(&mut self, change: &Change, endpoint: &Endpoint) -> Result<Reply, Failure> {
        let session = match read_session_and_commit(change).await? {
            Ok(session) => session,
            Err(refused) => return Ok(refused),
        };
        self.row_changes.flush(&mut self.foresight, &mut self.timeline);
        self.sources.note_writes(&change.writes);
        self.sources.committed(&change.commits).await;
        let resent = Resent::of(session.default_database(), &change.sql, change.dialect, endpoint);
        let pass_over = || {
            resent.note_skipped();
            Ok(Reply::done())
        };
        if let Verdict::Done(_) = resent.verdict {
            return pass_over();
        }
        let sent = sent_schema_change(change, &session);
        let care = Box::pin(self.sources.examine(sent.clone(), change.dialect)).await?;
        let (mut step, plan) = self.foresight.schema_change(change, &session, &care).await?;
        let keys_before = self.keys_of(&plan).await;
        let began = Instant::now();
        let reply = self.run_on_samples(change, &plan, &mut step).await?;
        let took = began.elapsed();
        if reply.error.is_some() {
            return if resent.verdict == Verdict::New { Ok(reply) } else { pass_over() };
        }
        self.foresight.follow(change, &session, &plan, reply.counts().map_or(0, |(rows, _)| rows));
        let in_doubt = resent.doubtful_repetition();
        if let Some(repetition) = in_doubt
            && self.decide_skip_or_rerun(&repetition, endpoint) == Answer::PassOver
        {
            return pass_over();
        }
        Box::pin(self.sources.note(care, change.dialect)).await;
        self.sources.committed(&[Committed { digest: sent.digest, is_sure: true }]).await;
        let changes_nothing = plan.passes.is_empty() && step.refusal.is_none();
        resent.note_run(changes_nothing);
        if !changes_nothing {
            self.foresight.repetitions.count(change, session.default_database());
        }
        let at = self.timeline.push(step, began, took);
        if let Some(((origin, before), (_, after))) = keys_before.zip(self.keys_of(&plan).await) {
            self.key_gaps.follow(&origin, &before, &after, at, &mut self.timeline.forecast);
        }
        self.session = session;
        Ok(reply.marked_recorded())
    }

    async fn run_on_samples(&self, change: &Change, plan: &Plan, step: &mut Step) -> Result<Reply, Failure> {
        let mut backend = change.backend.lock().await;
        let reply = backend.ask(&change.sql).await.map_err(broken_session_failure)?;
        let mut tables = plan.statements.iter().flat_map(|it| self.foresight.tables.among(&it.effect.tables));
        let may_lack_values = tables.any(|table| table.may_lack_values);
        let again = self.server.target().retry(&mut backend, &change.sql, &reply, may_lack_values).await;
        let Some((reply, error)) = again.map_err(broken_session_failure)? else { return Ok(reply) };
        // A missing parent is to be expected in a sample, and the plan has a check of its own for that.
        if may_lack_values && plan.statements.iter().all(|statement| statement.late_checks.is_empty()) {
            step.note_error_on_sample(&error);
        }
        Ok(reply)
    }

    /// The origin and the present keys of the table that a plan alters, if the cluster has it today.
    async fn keys_of(&self, plan: &Plan) -> Option<(TableName, Vec<Key>)> {
        let alters = |kind| matches!(kind, Kind::AlterTable | Kind::CreateIndex | Kind::DropIndex);
        let table = plan.statements.iter().find(|statement| alters(statement.effect.kind))?.table()?;
        let origin = self.foresight.tables.get(&table)?.origin.clone()?;
        let read = async |session: &mut Session| read_keys(session, &table).await;
        Some((origin, self.foresight.throwaway.observe(&self.server.node(), read).await.ok()?))
    }

    /// Takes the throwaway server down, after the command has ended with the exit code `code`.
    ///
    /// # Errors
    /// When the copy has failed, or too little of the cluster could be seen.
    pub fn end(mut self, code: i32, ended: Instant, endpoint: &Endpoint) -> Result<Forecast, Failure> {
        self.failure.map_or(Ok(()), Err)?;
        self.row_changes.end_sessions();
        self.row_changes.flush(&mut self.foresight, &mut self.timeline);
        // The endpoint refuses some statements by itself, as it does in the real run.
        for Refused { statement, refusal, .. } in endpoint.refused() {
            let (seconds, refusal) = (Some(0.0), Some(refusal.failure.message));
            let step = Step { statement, methods: vec![Method::Refuse], seconds, refusal, ..Step::default() };
            self.timeline.push(step, ended, Duration::ZERO);
        }
        let failed = format!("The command ended with exit code {code}. What it sends after that point is unknown.");
        let limits = (code != 0).then_some(failed).into_iter().chain(self.server.limits()).collect();
        Ok(Forecast { limits, not_ready: self.foresight.not_ready, ..self.timeline.end(ended) })
    }
}
