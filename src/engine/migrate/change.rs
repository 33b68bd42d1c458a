//! Handles one change that a migration tool has sent: skips it if already completed, or else plans, confirms and runs it.

use super::care::sent_schema_change;
use super::empty_tables::strike_losses_of_empty_tables;
use super::question::{Inquiry, StatementName};
use super::record::Entry;
use super::refusal::{self, ClientError, ErrorSource, RefusalKind};
use super::resent::Resent;
use super::shortcut::Shortcut;
use super::sources::Care;
use super::statement_plan::{plan_alone, request_for, warnings_of};
use super::tool_session::{ClientAccount, ToolSession, broken_session_failure, optimize_table_reply};
use super::{Migration, lost_commit, unreplicated_names, without_run};
use crate::consent::{Question, Risk};
use crate::ddl::Reason;
use crate::ddl::ast::Kind;
use crate::endpoint::run_once::{Doubt, Stop, Verdict};
use crate::endpoint::{Change, Committed, Endpoint, Reply, Write};
use crate::engine::Signals;
use crate::engine::apply::context::tool_request::{ClientSession, ToolRequest};
use crate::engine::apply::safeguard::speller;
use crate::engine::apply::start;
use crate::engine::planner::{self, Planned, Request};
use crate::engine::runtime::reporter::{Listener, report_without_run};
use crate::event::Event;
use crate::failure::Failure;
use crate::plan::check::Finding;
use crate::plan::{LateWatch, Method, NewNames, NewTables, Plan, PlannedStatement, WITHOUT_FOREIGN_KEY_CHECKS};
use crate::reason_code::ReasonCode;
use crate::repetition::Answer;
use crate::report::run::one_line;
use crate::run::{Ending, Outcome};
use crate::server_error;
use crate::sql::without_secrets;

impl Migration<'_> {
    /// Plans and runs what a client asks for. The answer is for the client.
    pub(super) async fn change(
        &mut self,
        change: &Change,
        endpoint: &Endpoint,
        sink: &mut dyn Listener,
        signals: &mut Signals,
    ) -> Reply {
        let answer = match &self.halted {
            _ if self.unverified.is_some() => {
                Err(Failure::refused("The nodes are not known to agree.").next("schema verify").into())
            }
            Some(why) => Err(Failure::refused(why.clone()).next("schema resume").into()),
            None if change.of_rows => self.change_rows(change, endpoint, sink, signals).await,
            None => self.change_schema(change, endpoint, sink, signals).await,
        };
        self.refusal = None;
        let kind = answer.as_ref().err().map_or(RefusalKind::Other, |error| error.kind);
        let reply = answer.unwrap_or_else(|error| self.refuse(error, sink));
        if reply.error.is_some() && !change.of_rows && kind != RefusalKind::InDoubt {
            let digest = crate::endpoint::digest(&change.sql, change.dialect, &[]);
            let stop = Some(Stop { digest, needs_consent: kind == RefusalKind::NeedsConsent });
            self.record(Entry { refused: true, stop, ..Entry::default() }).await;
        }
        reply
    }

    /// Reports a refusal, keeps it for the end of the command, and returns the client's error.
    pub(super) fn refuse(&mut self, error: ClientError, sink: &mut dyn Listener) -> Reply {
        crate::engine::report_refusal(&error.failure, sink);
        let reply = error.reply();
        self.refusal = Some(error);
        reply
    }

    async fn change_schema(
        &mut self,
        change: &Change,
        endpoint: &Endpoint,
        sink: &mut dyn Listener,
        signals: &mut Signals,
    ) -> Result<Reply, ClientError> {
        let sql = change.sql.as_str();
        let session = match read_session_and_commit(change).await? {
            Ok(session) => session,
            Err(refused) => return Ok(refused),
        };
        if let Some(exposure) = &change.exposure
            && let Some(objection) = Box::pin(lost_commit::objection(self.connector, endpoint.node(), exposure)).await
        {
            let in_doubt = |write: &Write| Write { doubt: Some(Doubt::Unconfirmed), ..write.clone() };
            self.record_writes(change.writes.iter().map(in_doubt).collect(), endpoint).await;
            return Ok(objection);
        }
        self.record_writes(change.writes.clone(), endpoint).await;
        self.sources.committed(&change.commits).await;
        self.settle(&change.settles).await;
        if let Some(command) = &mut self.command {
            command.databases.insert(session.default_database().to_owned());
        }
        let home = session.default_database();
        let resent = Resent::of(home, sql, change.dialect, endpoint);
        if let Verdict::Done(_) = resent.verdict {
            return Ok(skip_completed_statement(&resent, sink));
        }
        let (name, sent) = (self.repetitions.name_of(change, home), sent_schema_change(change, &session));
        let own = self.own_sessions(endpoint).await;
        self.sources.set_aside(own);
        let mut care = self.examine(sent.clone(), change.dialect).await?;
        loop {
            let may_be_overtaken =
                care.may_be_overtaken() && self.terms.inquire(&name, &care.risks).questions.is_empty();
            let missing_index = care.missing_index_hint();
            let mut ran = self.plan_and_run((change, &session), &resent, care, endpoint, sink, signals).await;
            if let Some(error) = ran.as_mut().err().filter(|error| error.code == server_error::DUP_ENTRY) {
                error.failure.hints.extend(missing_index);
            }
            let values_differ = match &ran {
                Ok(reply) if reply.error.is_none() => {
                    self.sources.committed(&[Committed { digest: sent.digest, is_sure: true }]).await;
                    return ran;
                }
                Err(error) if error.kind == RefusalKind::ValuesDiffer => Some(error.failure.message.clone()),
                _ if may_be_overtaken && self.halted.is_none() => None,
                _ => return ran,
            };
            if let Some(found) = &values_differ {
                self.ask_to_keep_values(&name, found, endpoint, sink, signals).await?;
            }
            // A write that came after the first look may have stopped the run. The user is then asked, as if it had come earlier.
            care = self.examine(sent.clone(), change.dialect).await?;
            if values_differ.is_none() && self.terms.inquire(&name, &care.risks).questions.is_empty() {
                return ran;
            }
        }
    }

    async fn plan_and_run(
        &mut self,
        (change, session): (&Change, &ToolSession),
        resent: &Resent<'_>,
        care: Care,
        endpoint: &Endpoint,
        sink: &mut dyn Listener,
        signals: &mut Signals,
    ) -> Result<Reply, ClientError> {
        let sql = change.sql.as_str();
        let (name, mut in_doubt) =
            (self.repetitions.name_of(change, session.default_database()), resent.doubtful_repetition());
        // A statement that an earlier attempt has run needs a full plan: if the server would now refuse it, it is skipped.
        if resent.verdict == Verdict::New
            && care.needs_nothing()
            && let Some(reply) = self.take_shortcut(change, session, endpoint, sink).await?
        {
            self.note_care(care, change.dialect).await;
            return Ok(self.note_schema_change(reply, resent, false, change, session));
        }
        // The server adds a key that some rows break only if it does not look at them.
        let mut text = sql.to_owned();
        if care.meets_orphans {
            self.require(&self.terms.inquire(&name, &care.risks), endpoint, sink, signals).await?;
            text = format!("{WITHOUT_FOREIGN_KEY_CHECKS}{sql}");
        }
        let Planned { plan, findings, profile, .. } = loop {
            let planned = self
                .plan_with(endpoint, session, &StatementName { sql: &text, ..name.clone() }, &care.watches, None)
                .await?;
            if let Some(rejected) = refusal::rejected_by_server(&planned.plan) {
                if resent.verdict != Verdict::New {
                    return Ok(skip_completed_statement(resent, sink));
                }
                match refusal::server_error_source(sql, change.dialect, rejected) {
                    Some(ErrorSource::Server(text)) => {
                        // A statement takes its locks before it fails.
                        let request = speller::Request::of_migration(&text, &rejected.source);
                        return Ok(self.send_without_run(request, &name, change, endpoint).await?);
                    }
                    Some(ErrorSource::Nobody(number)) => return Err(refusal::server_style_error(rejected, number)),
                    None => {}
                }
                if let Some(why) = change.needs_own_session {
                    return Err(refusal::session_dependent_error(why));
                }
            }
            if let Some(repetition) =
                in_doubt.take().filter(|_| !planned.plan.passes.is_empty() || planned.plan.refused().next().is_some())
            {
                match self.decide_skip_or_rerun(&repetition, endpoint, sink, signals).await? {
                    Answer::PassOver => return Ok(skip_completed_statement(resent, sink)),
                    // The cluster may have changed while the person thought.
                    Answer::RunAgain => continue,
                }
            }
            let mut shown = planned.plan.shown();
            strike_losses_of_empty_tables(self.connector, &mut shown, |_| false).await;
            self.locks.check().await;
            let mut risks = care.risks.clone();
            if let Some(why) = self.locks.why_not_fenced(change.backend.lock().await.thread()) {
                let cause = "The session has locked tables, and other writers cannot be kept out during this change.";
                risks.push((Risk::LockReleased, format!("{cause} {why}")));
            }
            let is_strict = session.is_strict().unwrap_or_else(|| planned.profile.is_strict());
            let refused = || refusal::refused_plan_error(&shown, sql, is_strict);
            let mut inquiry =
                Inquiry::of_plan(&name, &shown, &risks, &self.terms, self.settings).ok_or_else(refused)?;
            if inquiry.questions.is_empty() {
                let Some(failure) = planner::failure(&planned.findings) else { break planned };
                if failure.questions.is_empty() {
                    return Err(failure.into());
                }
                // These are about the site or the cluster, and keep their ids.
                inquiry.questions = failure.questions;
            }
            if self.terms.has_answered(&inquiry) {
                return Err(refused());
            }
            // The cluster may have changed while the person thought, so the statement is planned anew after a yes.
            if let Err(mut error) = self.require(&inquiry, endpoint, sink, signals).await {
                if change.needs_own_session.is_none() {
                    error.apply_command =
                        refusal::apply_command(&inquiry, &session.script(&text), session.database.as_deref());
                }
                return Err(error);
            }
        };
        self.warn(&plan, &findings, sink);
        self.note_care(care, change.dialect).await;
        let changes_nothing = plan.passes.is_empty();
        let (version, home) = (plan.server_version.clone(), &self.settings.journal.database);
        let shortcut = self.shortcut.get_or_insert_with(|| Shortcut::new(NewTables::new(profile, version), home));
        shortcut.speller.invalidate_graph();
        shortcut.needs_purge_pause |= plan.pauses_purge;
        let reply = if changes_nothing {
            // The plan has no pass, but the client expects the server's answer.
            let source = plan.statements.last().map(|statement| &statement.source);
            let request = speller::Request { sql, source, is_own: false, former_writers: &[] };
            self.send_without_run(request, &name, change, endpoint).await?
        } else {
            let request = ToolRequest { fingerprints: self.sources.fingerprints.clone(), ..ToolRequest::default() };
            self.run(plan, change, endpoint, request, sink, signals).await?
        };
        Ok(self.note_schema_change(reply, resent, changes_nothing, change, session))
    }

    /// Reports the warnings of a plan, because nobody sees the plan itself.
    pub(super) fn warn(&mut self, plan: &Plan, findings: &[Finding], sink: &mut dyn Listener) {
        for Reason { code, text } in warnings_of(plan, findings) {
            let text = format!("{text} [{code}]");
            if self.warned.insert(text.clone()) {
                report_without_run(Event::Hint { node: None, text }, sink);
            }
        }
    }

    async fn send_without_run(
        &self,
        request: speller::Request<'_>,
        name: &StatementName<'_>,
        change: &Change,
        endpoint: &Endpoint,
    ) -> Result<Reply, Failure> {
        let mut speller = speller::Speller::new(&self.settings.journal.database);
        let may_hang = |cause| self.terms.consent.require(Question::new(Risk::ClusterHang, &name.subject(), cause));
        without_run::send(&mut speller, self.connector, endpoint, change, request, &may_hang).await?
    }

    /// Tracks a successful schema change, for skipping repeats and for knowing which tables are new. Passes `reply` through.
    fn note_schema_change(
        &mut self,
        reply: Reply,
        resent: &Resent<'_>,
        changed_nothing: bool,
        change: &Change,
        session: &ToolSession,
    ) -> Reply {
        if reply.error.is_none() {
            resent.note_run(changed_nothing);
            // A statement without effect has no plan in the journal, so a later start could not count it.
            if !changed_nothing {
                self.repetitions.count(change, session.default_database());
            }
            self.shortcut
                .iter_mut()
                .for_each(|it| it.tables.follow(&change.sql, change.dialect, session.database.as_deref()));
        }
        reply
    }

    /// The node and thread id of the tool's sessions, and of those that hold its locks and the lease.
    pub(super) async fn own_sessions(&self, endpoint: &Endpoint) -> Vec<(String, u64)> {
        let waiting = endpoint.sessions().into_iter().map(|thread| (endpoint.node().name.clone(), thread));
        let mut all = Vec::from_iter(waiting.chain(self.locks.threads()));
        if let Some(command) = &self.command {
            all.extend(command.writer.thread().await);
        }
        all
    }

    /// Plans one statement with the answers given for it. Earlier ones may need `watches` before it, or have `made` what it fills.
    pub(super) async fn plan_with(
        &mut self,
        endpoint: &Endpoint,
        session: &ToolSession,
        name: &StatementName<'_>,
        watches: &[LateWatch],
        made: Option<NewNames>,
    ) -> Result<Planned, Failure> {
        let (aside, late_watches) = (self.own_sessions(endpoint).await, watches.to_vec());
        let request = Request { aside, late_watches, made, ..request_for(session, name.sql, name.answers) };
        plan_alone(self.connector, self.settings, &self.terms, &mut self.carried, name, request).await
    }

    pub(super) async fn run(
        &mut self,
        plan: Plan,
        change: &Change,
        endpoint: &Endpoint,
        request: ToolRequest,
        sink: &mut dyn Listener,
        signals: &mut Signals,
    ) -> Result<Reply, ClientError> {
        let plan = Plan { sent: Some(without_secrets(&change.sql).into_owned()), ..plan };
        let at_once = plan.passes.iter().all(|pass| pass.method == Method::Toi);
        let mut client = ClientSession::new(&endpoint.node().name, change.backend.clone());
        // Check the client's privileges for what our account will run. For the rest, the server checks the client's own session.
        let by_the_run = !at_once || plan.statements.iter().any(|statement| statement.effect.kind.is_of_trigger());
        if by_the_run && let Some(why) = change.needs_own_session {
            return Err(refusal::session_dependent_error(why));
        }
        if by_the_run && !change.of_rows {
            ClientAccount::read(&mut *change.backend.lock().await).await?.check_privileges(&plan)?;
        }
        // Why the run's account may not send a statement in the client's place.
        let mut objection = None;
        let is_respelled = |it: &PlannedStatement| {
            it.drops_node_by_node() || it.reasons.iter().any(|reason| reason.is(ReasonCode::ConnectedTables))
        };
        if at_once && plan.statements.iter().any(is_respelled) {
            let denial = ClientAccount::read(&mut *change.backend.lock().await).await?.check_privileges(&plan).err();
            objection = denial.or(change.needs_own_session.map(refusal::session_dependent_error));
            client.is_entitled = objection.is_none();
        }
        let mut rebuilt = Vec::new();
        if crate::ddl::parse(&change.sql, change.dialect).kind == Kind::OptimizeTable
            && (!at_once || plan.statements.iter().any(|it| it.source.written.is_some()))
        {
            rebuilt.extend(plan.statements.iter().flat_map(|it| it.effect.names.clone()));
        }
        if !at_once && !change.of_rows {
            let asker = change.backend.lock().await.thread();
            endpoint.pause_sessions(asker).await;
        }
        let request = ToolRequest { client: at_once.then(|| client.clone()), takes_errors: change.of_rows, ..request };
        let ended = self.apply(plan, endpoint, request, sink, signals).await;
        endpoint.resume_sessions();
        let ending = ended?;
        match client.answer() {
            _ if ending.outcome == Outcome::Done && !rebuilt.is_empty() => {
                Ok(optimize_table_reply(&mut *change.backend.lock().await, &rebuilt).await?)
            }
            None if ending.outcome.is_final()
                && ending.outcome != Outcome::Done
                && ending.question.as_ref().is_some_and(|question| question.risk == Risk::ClusterHang) =>
            {
                Err(objection.unwrap_or_else(|| refusal::incomplete_run_error(ending, change.of_rows)))
            }
            answer if ending.outcome == Outcome::Done => Ok(answer.unwrap_or_else(Reply::done)),
            Some(answer) if answer.error.is_some() && ending.outcome.is_final() => {
                Ok(refusal::answer_of_run(answer, ending, change.of_rows))
            }
            _ => Err(refusal::incomplete_run_error(ending, change.of_rows)),
        }
    }

    /// Runs a plan as a nested run, under the lease that `migrate` holds. If it stops half-way, all further changes are refused.
    pub(super) async fn apply(
        &mut self,
        plan: Plan,
        endpoint: &Endpoint,
        request: ToolRequest,
        sink: &mut dyn Listener,
        signals: &mut Signals,
    ) -> Result<Ending, Failure> {
        let request = ToolRequest { aside: self.own_sessions(endpoint).await, ..request };
        let keeps_engine = |one: &PlannedStatement| {
            let has = |word: &str| one.execute.to_ascii_uppercase().contains(word);
            matches!(one.effect.kind, Kind::AlterTable | Kind::CreateIndex | Kind::DropIndex)
                && !["ENGINE", "RENAME", "PARTITION"].into_iter().any(has)
        };
        let changes = plan.statements.iter().filter(|one| one.rows().is_none() && !keeps_engine(one));
        let tables: Vec<_> = changes.flat_map(|one| one.effect.names.clone()).collect();
        let stall_and_fences = request.stall_and_fences.clone();
        sink.tool_statement(&plan);
        let around = self.command.as_mut().map(|command| &mut command.writer);
        let ended = start(
            (plan.clone(), self.settings.pacing.clone()),
            self.connector,
            self.settings,
            request,
            around,
            sink,
            signals,
        )
        .await;
        match unreplicated_names(self.connector, endpoint.node(), Some(&tables)).await {
            Ok(names) => endpoint.add_unreplicated_tables(names),
            Err(error) => tracing::warn!("The engines of the changed tables could not be read: {error}"),
        }
        let ending = ended?;
        if !ending.outcome.is_final() {
            self.halted = Some(format!("An earlier schema change of this command is not finished: {}", ending.text));
        }
        if let Some(command) = &mut self.command {
            let (stall, fences) = stall_and_fences.take().unwrap_or_default();
            command.tally.note_stall(stall.as_secs_f64());
            command.tally.fenced_seconds += fences.as_secs_f64();
            command.note_run(plan, ending.outcome == Outcome::Done);
        }
        Ok(ending)
    }
}

/// Reads the client's session settings, and commits its open transaction as the DDL would. The inner `Err` is the server's reply
/// if the transaction has lost a conflict, or if the statement does not parse, which leaves it open.
pub(super) async fn read_session_and_commit(change: &Change) -> Result<Result<ToolSession, Reply>, Failure> {
    let mut backend = change.backend.lock().await;
    let mut session = ToolSession::read(&mut backend, if change.of_rows { "DO 0" } else { &change.sql }).await?;
    if let Ok(session) = &mut session {
        session.add_collation(&mut backend, change).await?;
    }
    if let Some(abort) = backend.take_abort() {
        return Ok(Err(abort));
    }
    if session.is_ok() && backend.is_in_transaction() {
        let committed = backend.ask("COMMIT").await.map_err(broken_session_failure)?;
        if committed.error.is_some() {
            return Ok(Err(committed));
        }
    }
    Ok(session)
}

/// Reports that a statement is skipped, and replies OK. An earlier command completed it, but ended before the tool noted that.
fn skip_completed_statement(resent: &Resent<'_>, sink: &mut dyn Listener) -> Reply {
    resent.note_skipped();
    let text = format!("Skipped, because an earlier start has run it: {}", one_line(&without_secrets(resent.sql)));
    report_without_run(Event::Hint { node: None, text }, sink);
    Reply::done()
}
