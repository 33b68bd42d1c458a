//! Runs a row change that the endpoint has handed over: by a plan where that can divide it.

use super::Migration;
use super::change::read_session_and_commit;
use super::question::StatementName;
use super::refusal::ClientError;
use super::row_way::{HandedOver, RowWay, no_chunks};
use super::stall::size_of;
use super::tool_session::{
    ClientAccount, broken_session_failure, triggers_use_session_identity, values_of, why_only_in_own_session,
};
use crate::ddl::ast::Kind;
use crate::dml::timestamp_setting;
use crate::endpoint::{Change, Committed, Endpoint, Occasion, Reply, Stall, WriteSet, digest};
use crate::engine::Signals;
use crate::engine::apply::context::tool_request::ToolRequest;
use crate::engine::runtime::reporter::{Listener, report_without_run};
use crate::event::Event;
use crate::sql::TableName;
use crate::text::thousands;

impl Migration<'_> {
    /// Runs a row change as `schema apply` does, or hands it back to the endpoint with the reason. `row_way.rs` decides.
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
        let handed_over =
            HandedOver { name: &name, occasion: change.occasion, expects_rollback: change.expects_rollback };
        let planned = loop {
            let planned = match self.plan_with(endpoint, &session, &name, &[], made.clone()).await {
                Ok(planned) => planned,
                Err(failure) => return Ok(Reply::hand_back(format!("It could not be planned. {}", failure.message))),
            };
            match handed_over.way(&planned, &self.terms) {
                RowWay::ByPlan => break planned,
                RowWay::Asks(inquiry) => self.require(&inquiry, endpoint, sink, signals).await?,
                RowWay::AsWritten(why) => return Ok(Reply::hand_back(why)),
                RowWay::Lost(text) => {
                    report_without_run(Event::Hint { node: None, text: text.clone() }, sink);
                    return Ok(Reply::hand_back(text));
                }
            }
        };
        if account.check_privileges(&planned.plan).is_err() {
            return Ok(Reply::hand_back(no_chunks("the grants of the tool's account do not show that it may run it")));
        }
        if triggers_use_session_identity(self.connector, endpoint.node(), &planned.plan).await? {
            return Ok(Reply::hand_back(no_chunks("a trigger asks which session runs it")));
        }
        let table = planned.plan.statements.last().and_then(|last| last.effect.names.first()).cloned();
        self.warn(&planned.plan, &planned.findings, sink);
        let early = match change.expects_rollback {
            true => Some(self.begin_early_commit((change, &session), sink).await),
            false => None,
        };
        let clock = self.sources.clock_of(&digest).map(|time| format!(", {}", timestamp_setting(time)));
        let request = ToolRequest {
            values: Some(values.script + &clock.unwrap_or_default()),
            is_too_large: change.occasion == Occasion::IsTooLarge,
            fill: self.sources.fill_of(&digest),
            fingerprints: self.sources.fingerprints.clone(),
            ..ToolRequest::default()
        };
        let (left, filled) = (request.rows_left.clone(), request.filled.clone());
        let ran = self.run(planned.plan, change, endpoint, request, sink, signals).await;
        self.sources.note_chunks(&digest, filled.take());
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
