//! Runs a row change or a CALL that the endpoint has handed over: by a plan where that can divide it.

use super::change::read_session_and_commit;
use super::early_commit::is_chunkable;
use super::question::statement_id;
use super::refusal::ClientError;
use super::stall::size_of;
use super::tool_session::{
    ClientAccount, ToolSession, broken_session_failure, triggers_use_session_identity, values_of,
};
use super::{Migration, without_run};
use crate::ddl::ast::Kind;
use crate::endpoint::{Change, Endpoint, Reply, Stall, WriteSet};
use crate::engine::apply::context::tool_request::ToolRequest;
use crate::engine::runtime::reporter::{Listener, report_without_run};
use crate::engine::{Signals, planner};
use crate::event::Event;
use crate::plan::check::Finding;
use crate::plan::{Method, Plan};
use crate::sql::TableName;
use crate::text::thousands;

/// How the plan and this file begin to say why a statement runs whole.
const NO_CHUNKS: &str = "It cannot run in chunks";

fn no_chunks(why: &str) -> String {
    format!("{NO_CHUNKS}: {why}.")
}

/// Why the plan of a row change does not let it run in chunks, as sentences.
pub(super) fn why_not_chunked(plan: &Plan, findings: &[Finding]) -> Option<String> {
    if let Some(refused) = plan.refused().next() {
        // `apply` refuses it and `migrate` does not, so the advice at the end does not hold.
        let why = refused.why();
        let why =
            why.split_once("--accept").and_then(|(head, _)| head.rfind(". ")).map_or(&why[..], |end| &why[..=end]);
        return Some(why[why.find(NO_CHUNKS).unwrap_or(0)..].to_owned());
    }
    if let Some(failure) = planner::failure(findings) {
        return Some(format!("{NO_CHUNKS} now. {}", failure.message));
    }
    if plan.passes.is_empty() || plan.passes.iter().any(|pass| pass.method != Method::Rows) {
        return Some(no_chunks("its plan is not a plain change of rows"));
    }
    let whole = plan.statements.iter().find_map(|statement| statement.rows()?.whole.as_deref());
    (!plan.statements.iter().any(is_chunkable)).then(|| no_chunks(whole.unwrap_or("no key divides its rows")))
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
            return self.call(change, &session, endpoint).await;
        }
        let (account, values) = {
            let mut backend = change.backend.lock().await;
            (ClientAccount::read(&mut backend).await?, values_of(&mut backend).await.map_err(broken_session_failure)?)
        };
        let id = statement_id(session.default_database(), sql, change.dialect);
        let planned = match self.plan(endpoint, &session, sql, &id).await {
            Ok(planned) => planned,
            Err(failure) => return Ok(Reply::hand_back(format!("It could not be planned. {}", failure.message))),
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
            true => Some(self.begin_early_commit(change, session.default_database(), sink).await),
            false => None,
        };
        let request =
            ToolRequest { values: Some(values.script), was_too_large: change.was_too_large, ..ToolRequest::default() };
        let left = request.rows_left.clone();
        let ran = self.run(planned.plan, change, endpoint, request, sink, signals).await;
        let left = left.take().filter(|_| ran.as_ref().is_ok_and(|reply| reply.error.is_none()));
        let early = match early {
            Some(early) => self.finish_early_commit(early, left.as_ref().map(|left| left.changed)).await,
            None => None,
        };
        let Some(left) = left else { return Ok(ran?.marked_recorded()) };
        if let Some(table) = table.filter(|_| left.chunks == 0) {
            self.report_whole_run(table, left.changed, endpoint, sink).await;
        }
        let mut backend = change.backend.lock().await;
        backend.ask(&left.values.script).await.map_err(broken_session_failure)?;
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

    /// Runs a CALL in the client's session. If it only changes rows, and not too many, it is retried on conflicts with clients.
    async fn call(
        &mut self,
        change: &Change,
        session: &ToolSession,
        endpoint: &Endpoint,
    ) -> Result<Reply, ClientError> {
        let planned = self
            .plan(
                endpoint,
                session,
                &change.sql,
                &statement_id(session.default_database(), &change.sql, change.dialect),
            )
            .await;
        if let Ok(planned) = &planned {
            without_run::refuse_hanging_ddl(self.connector, self.settings, endpoint, &planned.plan).await?;
        }
        let call = planned.as_ref().ok().and_then(|planned| planned.plan.statements.last());
        let may_repeat = call.is_some_and(|call| {
            call.method() == Method::Rows
                && call.effect.kind == Kind::Call
                && call.rows().is_some_and(|rows| {
                    !rows.commits_itself() && rows.routine.as_ref().is_some_and(|routine| routine.sets.is_empty())
                })
        });
        let mut backend = change.backend.lock().await;
        let reply =
            if may_repeat { backend.until_committed(&change.sql).await } else { backend.ask(&change.sql).await };
        Ok(reply.map_err(broken_session_failure)?)
    }
}
