//! Runs a row change or a CALL that the endpoint has handed over: by a plan, or else in the tool's own session.

use super::change::read_session_and_commit;
use super::early_commit::is_chunkable;
use super::question::statement_id;
use super::refusal::ClientError;
use super::tool_session::{
    ClientAccount, ToolSession, broken_session_failure, triggers_use_session_identity, values_of,
};
use super::{Migration, without_run};
use crate::ddl::ast::Kind;
use crate::endpoint::{Change, Endpoint, Reply};
use crate::engine::apply::context::tool_request::ToolRequest;
use crate::engine::runtime::reporter::{Listener, report_without_run};
use crate::engine::{Signals, planner};
use crate::event::Event;
use crate::plan::Method;
use crate::text::thousands;

impl Migration<'_> {
    /// Runs a large row change as `schema apply` does: in chunks, or in one transaction that is retried on conflicts. A statement
    /// that cannot run this way is passed through in the client's session.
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
        let planned =
            self.plan(endpoint, &session, sql, &statement_id(session.default_database(), sql, change.dialect)).await?;
        let only_rows = planned.plan.passes.iter().all(|pass| pass.method == Method::Rows);
        if planned.plan.passes.is_empty()
            || !only_rows
            || change.expects_rollback && !planned.plan.statements.iter().any(is_chunkable)
            || planned.plan.refused().next().is_some()
            || planner::failure(&planned.findings).is_some()
            || account.check_privileges(&planned.plan).is_err()
            || triggers_use_session_identity(self.connector, endpoint.node(), &planned.plan).await?
        {
            return Ok(change.backend.lock().await.ask(sql).await.map_err(broken_session_failure)?);
        }
        self.warn(&planned.plan, &planned.findings, sink);
        let early = match change.expects_rollback {
            true => Some(self.begin_early_commit(change, session.default_database(), sink).await),
            false => None,
        };
        let request = ToolRequest { values: Some(values.script), ..ToolRequest::default() };
        let left = request.rows_left.clone();
        let ran = self.run(planned.plan, change, endpoint, request, sink, signals).await;
        let left = left.take().filter(|_| ran.as_ref().is_ok_and(|reply| reply.error.is_none()));
        let early = match early {
            Some(early) => self.finish_early_commit(early, left.as_ref().map(|left| left.changed)).await,
            None => None,
        };
        let Some(left) = left else { return Ok(ran?.marked_recorded()) };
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
