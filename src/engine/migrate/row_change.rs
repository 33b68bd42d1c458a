//! Runs a row change that the endpoint has handed over: by a plan where that can divide it.

use super::Migration;
use super::change::read_session_and_commit;
use super::early_commit::{Stored, fill_to_reset, is_chunkable, reset_of};
use super::question::{Inquiry, StatementName};
use super::refusal::ClientError;
use super::stall::size_of;
use super::tool_session::{
    ClientAccount, broken_session_failure, triggers_use_session_identity, values_of, why_only_in_own_session,
};
use crate::consent::{Question, Risk, advice};
use crate::ddl::ast::Kind;
use crate::dml::timestamp_setting;
use crate::endpoint::{Change, Committed, Endpoint, Reply, Stall, WriteSet, digest};
use crate::engine::apply::context::tool_request::ToolRequest;
use crate::engine::runtime::reporter::{Listener, report_without_run};
use crate::engine::{Signals, planner};
use crate::event::Event;
use crate::plan::check::Finding;
use crate::plan::{Method, Plan};
use crate::sql::{TableName, is_withheld};
use crate::text::thousands;

/// How the plan and this file begin to say why a statement runs whole.
const NO_CHUNKS: &str = "It cannot run in chunks";

fn no_chunks(why: &str) -> String {
    format!("{NO_CHUNKS}: {why}.")
}

/// Why the plan of a row change does not let it run in chunks, as sentences.
pub(super) fn why_not_chunked(plan: &Plan, findings: &[Finding]) -> Option<String> {
    if let Some(refused) = plan.refused().next() {
        let why = refused.questions.first().map_or_else(|| refused.why(), |question| question.cause.clone());
        return Some(why[why.find(NO_CHUNKS).unwrap_or(0)..].to_owned());
    }
    if let Some(failure) = planner::failure(findings) {
        let advice = String::from_iter(advice::sentences(&failure.questions).iter().map(|line| format!(" {line}")));
        return Some(format!("{NO_CHUNKS} now. {}{advice}", failure.message));
    }
    if plan.passes.is_empty() || plan.passes.iter().any(|pass| pass.method != Method::Rows) {
        return Some(no_chunks("its plan is not a plain change of rows"));
    }
    let whole = plan.statements.iter().find_map(|statement| statement.rows()?.whole.as_deref());
    (!plan.statements.iter().any(is_chunkable)).then(|| no_chunks(whole.unwrap_or("no key divides its rows")))
}

/// Why a statement of the tool's transaction runs whole: its chunks could not be rolled back, and nobody has accepted that.
pub(super) fn why_rollback_needs_it_whole(plan: &Plan, expects_rollback: bool, name: &StatementName) -> Option<String> {
    let could_be_chunked = plan.statements.iter().any(is_chunkable) || question_on_chunks(name, plan).is_some();
    if !expects_rollback || !could_be_chunked || reset_of(plan).is_some() {
        return None;
    }
    why_whole_without_answer(plan, name, "It runs whole, so that the tool can roll it back.")
}

/// The same for a statement that the journal cannot keep. If its chunks stopped half-way, no second start could finish it.
fn why_secret_needs_it_whole(plan: &Plan, name: &StatementName) -> Option<String> {
    if !is_withheld(name.sql) || !plan.statements.iter().any(is_chunkable) {
        return None;
    }
    why_whole_without_answer(
        plan,
        name,
        "It runs whole, because it may hold a secret, so the journal cannot keep it for a second start.",
    )
}

fn why_whole_without_answer(plan: &Plan, name: &StatementName, why: &str) -> Option<String> {
    let question = plan.accepted.require(Question::new(Risk::NoRollback, &name.subject(), why)).err()?;
    Some(format!("{why} {}", advice::ways_on(&question)))
}

/// The question before the chunks of a row change. One that cannot run in chunks at all has none: it runs whole.
pub(super) fn question_on_chunks(name: &StatementName, plan: &Plan) -> Option<Inquiry> {
    let questions = plan.questions();
    if questions.is_empty() || questions.iter().any(|question| question.risk == Risk::LargeWriteSet) {
        return None;
    }
    let mut inquiry = name.inquiry();
    questions.into_iter().for_each(|question| inquiry.add(question));
    Some(inquiry)
}

impl Migration<'_> {
    /// Runs a row change as `schema apply` does: in chunks if it is large or keeps losing conflicts. A statement that cannot run
    /// in chunks is handed back to the endpoint, with the reason.
    pub(super) async fn change_rows(
        &mut self,
        change: &Change,
        endpoint: &Endpoint,
        sink: &mut dyn Listener,
        signals: &mut Signals,
    ) -> Result<Reply, ClientError> {
        let sql = change.sql.as_str();
        // Committing the client's transaction is harmless here: the endpoint hands over no statement of one that has begun.
        let session = match read_session_and_commit(change).await? {
            Ok(session) => session,
            Err(refused) => return Ok(refused),
        };
        if crate::ddl::parse(sql, change.dialect).kind == Kind::Call {
            return self.call((change, &session), endpoint, sink, signals).await;
        }
        let (account, values) = {
            let mut backend = change.backend.lock().await;
            (ClientAccount::read(&mut backend).await?, values_of(&mut backend).await.map_err(broken_session_failure)?)
        };
        let name = StatementName::of(change, session.default_database());
        if let Some(why) = why_only_in_own_session(&mut *change.backend.lock().await).await? {
            return Ok(Reply::hand_back(no_chunks(why)));
        }
        let digest = digest(sql, change.dialect, &[]);
        let made = self.sources.made_before(&digest);
        let planned = loop {
            let planned = match self.plan_with(endpoint, &session, &name, &[], made.clone()).await {
                Ok(planned) => planned,
                Err(failure) => return Ok(Reply::hand_back(format!("It could not be planned. {}", failure.message))),
            };
            if let Some(why) = why_rollback_needs_it_whole(&planned.plan, change.expects_rollback, &name) {
                return Ok(Reply::hand_back(why));
            }
            if let Some(why) = why_secret_needs_it_whole(&planned.plan, &name) {
                return Ok(Reply::hand_back(why));
            }
            let Some(inquiry) = question_on_chunks(&name, &planned.plan.shown()) else { break planned };
            self.require(&inquiry, endpoint, sink, signals).await?;
        };
        if let Some(why) = why_not_chunked(&planned.plan.shown(), &planned.findings) {
            return Ok(Reply::hand_back(why));
        }
        if account.check_privileges(&planned.plan).is_err() {
            return Ok(Reply::hand_back(no_chunks("the grants of the tool's account do not show that it may run it")));
        }
        if triggers_use_session_identity(self.connector, endpoint.node(), &planned.plan).await? {
            return Ok(Reply::hand_back(no_chunks("a trigger asks which session runs it")));
        }
        let table = planned.plan.statements.last().and_then(|last| last.effect.names.first()).cloned();
        self.warn(&planned.plan, &planned.findings, sink);
        let early = match change.expects_rollback {
            true => Some(self.begin_early_commit((change, &session), &planned.plan, sink).await),
            false => None,
        };
        let (of_source, to_reset) =
            (self.sources.fill_of(&digest), early.as_ref().and_then(|early| fill_to_reset(&planned.plan, &early.id)));
        let (has_source, can_be_reset) = (of_source.is_some(), to_reset.is_some());
        let fill = of_source.or(to_reset);
        let clock = self.sources.clock_of(&digest).map(|time| format!(", {}", timestamp_setting(time)));
        let request = ToolRequest {
            values: Some(values.script + &clock.unwrap_or_default()),
            // Only chunks take fingerprints before a client can write over the fill's values.
            takes_chunks: change.was_too_large || fill.is_some(),
            fill: fill.clone(),
            fingerprints: self.sources.fingerprints.clone(),
            ..ToolRequest::default()
        };
        let (left, filled) = (request.rows_left.clone(), request.filled.clone());
        let ran = self.run(planned.plan, change, endpoint, request, sink, signals).await;
        let filled = filled.take();
        if can_be_reset && let (Some(early), Some(fill), Some(filled)) = (&early, fill, &filled) {
            self.stored.insert(early.id.clone(), Stored::new(fill, filled.clone()));
        }
        self.sources.note_chunks(&digest, filled.filter(|_| has_source));
        let left = left.take().filter(|_| ran.as_ref().is_ok_and(|reply| reply.error.is_none()));
        let early = match early {
            Some(early) => self.finish_early_commit(early, left.as_ref().map(|left| left.changed)).await,
            None => None,
        };
        let Some(left) = left else { return Ok(ran?.marked_recorded()) };
        if left.chunks > 0 {
            self.sources.note_as_chunked(&digest);
        }
        if let Some(table) = table.filter(|_| left.chunks == 0) {
            self.report_whole_run(table, left.changed, endpoint, sink).await;
        }
        let mut backend = change.backend.lock().await;
        if let Err(error) = backend.ask(&left.values.script).await {
            // The endpoint reports a commit with the tool's answer, and the tool gets none now.
            self.sources.committed(&[Committed { digest, is_sure: true }]).await;
            return Err(broken_session_failure(error).into());
        }
        if let Some(first) = left.first_warning.as_ref().filter(|_| left.warnings > 0) {
            let text = format!("The statement gave {} warning(s). The first: {first}", thousands(left.warnings));
            report_without_run(Event::Hint { node: None, text }, sink);
            // The client's own session then answers SHOW WARNINGS with it.
            backend.ask(&first.signal_sql()).await.map_err(broken_session_failure)?;
        }
        let id = if left.values.last_id == values.last_id { 0 } else { left.values.last_id };
        let mut reply = backend.row_change_reply(left.changed, left.matched, id).marked_recorded();
        reply.set_warnings(left.warnings);
        reply.early_commit = early.map(Box::new);
        Ok(reply)
    }

    /// Reports the stall of a statement that its run has sent whole after all, as where a chunk would meet a duplicate key.
    async fn report_whole_run(&mut self, table: TableName, rows: u64, endpoint: &Endpoint, sink: &mut dyn Listener) {
        let row = size_of(self.connector, endpoint.node(), &table).await.unwrap_or_default().row;
        if let Some(stall) = WriteSet::of(Some(table), rows, row.bytes(rows)).stall(self.settings.policy.max_stall) {
            self.announce(Stall { is_past: true, ..stall }, sink).await;
        }
    }
}
