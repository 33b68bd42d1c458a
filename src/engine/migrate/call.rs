//! A CALL or a block runs as it is, in the tool's session. Its statements are planned only to find what must be asked first.

use super::Migration;
use super::question::{Question, statement_id};
use super::refusal::{self, ClientError};
use super::tool_session::{ToolSession, broken_session_failure};
use super::without_run::{self, CallProtection};
use crate::ddl::ast::Kind;
use crate::endpoint::{Change, Endpoint, Reply, digest};
use crate::engine::Signals;
use crate::engine::apply::safeguard::write_hold::Exposed;
use crate::engine::runtime::reporter::Listener;
use crate::failure::{ExitCode, Failure};
use crate::ordering::CLUSTER_HANG;
use crate::plan::past::Sent;
use crate::plan::{COPIED_MEANWHILE, DATA_LOSS, Method, Plan, PlannedStatement, WRITE_STALL};
use crate::report::run::one_line;

const UNKNOWN_CONTENT: &str = "It is unknown what it runs, so it may destroy data.";

impl Migration<'_> {
    /// Refuses a CALL or a block that must not run, or asks about it. The client's transaction stays open.
    pub(super) async fn inspect_call(
        &mut self,
        change: &Change,
        endpoint: &Endpoint,
        sink: &mut dyn Listener,
        signals: &mut Signals,
    ) -> Result<(), ClientError> {
        let Ok(session) = ToolSession::read(&mut *change.backend.lock().await, "DO 0").await? else { return Ok(()) };
        if let Some(why) = change.needs_own_session {
            let unknown = vec![
                (DATA_LOSS, format!("{UNKNOWN_CONTENT} {why}")),
                (COPIED_MEANWHILE, "It may lose writes with the source of a fill.".to_owned()),
                (WRITE_STALL, "It may stop all writes for longer than max_stall.".to_owned()),
                (CLUSTER_HANG, "It may have DDL that can hang the cluster.".to_owned()),
            ];
            return self.ask_about_call((change, &session), unknown, endpoint, sink, signals).await;
        }
        self.plan_and_ask((change, &session), false, endpoint, sink, signals).await.map(drop)
    }

    /// Runs a CALL. If it only changes rows, and not too many, it is retried on conflicts with clients.
    pub(super) async fn call(
        &mut self,
        (change, session): (&Change, &ToolSession),
        endpoint: &Endpoint,
        sink: &mut dyn Listener,
        signals: &mut Signals,
    ) -> Result<Reply, ClientError> {
        let (plan, exposed) = self.plan_and_ask((change, session), true, endpoint, sink, signals).await?.unzip();
        let may_repeat = plan.as_ref().and_then(|plan| plan.statements.last()).is_some_and(|call| {
            call.effect.kind == Kind::Call
                && call.rows().is_some_and(|rows| {
                    !rows.commits_itself() && rows.routine.as_ref().is_some_and(|routine| routine.sets.is_empty())
                })
        });
        let hold =
            without_run::hold_writes(self.connector, exposed.unwrap_or_default()).await.map_err(Failure::from)?;
        let mut backend = change.backend.lock().await;
        let hold = hold.for_call(&endpoint.node().name, backend.thread().into());
        let called = async {
            if may_repeat { backend.until_committed(&change.sql).await } else { backend.ask(&change.sql).await }
        };
        Ok(Box::pin(hold.during(called)).await.map_err(broken_session_failure)?)
    }

    /// The plan, and the writes that the caller must hold if it `can_hold` any. `None` if it cannot be read. The server has a
    /// better error for that.
    async fn plan_and_ask(
        &mut self,
        (change, session): (&Change, &ToolSession),
        can_hold: bool,
        endpoint: &Endpoint,
        sink: &mut dyn Listener,
        signals: &mut Signals,
    ) -> Result<Option<(Plan, Exposed)>, ClientError> {
        let (sql, id) = (&change.sql, statement_id(session.default_database(), &change.sql, change.dialect));
        let planned = match self.plan(endpoint, session, sql, &id).await {
            Err(failure) if failure.code == ExitCode::Usage => return Ok(None),
            planned => planned?,
        };
        session.refuse_settings_of_one_node(&planned.plan)?;
        let known = (&planned.plan, self.shortcut.as_ref().map(|shortcut| &shortcut.tables));
        let (exposed, hang) =
            match without_run::protection_of_call(self.connector, self.settings, endpoint, known, can_hold).await? {
                CallProtection::Hold(exposed) => (exposed, None),
                CallProtection::Question(warning) => (Exposed::default(), Some(warning)),
            };
        let mut conditions = Vec::from_iter(planned.plan.shown().statements.iter().flat_map(unprotected));
        conditions.extend(self.sources_at_risk((change, session), &planned.plan).await?);
        conditions.extend(hang.map(|text| (CLUSTER_HANG, text)));
        self.ask_about_call((change, session), conditions, endpoint, sink, signals).await?;
        Ok(Some((planned.plan, exposed)))
    }

    /// The conditions for the DDL of a CALL that removes what the tool has read before. No replay and no fence can stand inside it.
    async fn sources_at_risk(
        &mut self,
        (change, session): (&Change, &ToolSession),
        plan: &Plan,
    ) -> Result<Vec<(&'static str, String)>, Failure> {
        let mut found = Vec::new();
        for statement in plan.statements.iter().filter(|it| it.rows().is_none() && !it.destroys.is_empty()) {
            let (sql, database) = (statement.source.sql.clone(), statement.source.database.clone());
            let text = format!(
                "`{}` removes what the tool has read, and can lose what clients have written since.",
                one_line(&sql)
            );
            let sent = Sent {
                digest: digest(&sql, change.dialect, &[]),
                sql,
                database,
                settings: session.sets(),
                ..Sent::default()
            };
            if !self.examine(sent, change.dialect).await?.needs_nothing() {
                found.push((COPIED_MEANWHILE, text));
            }
        }
        Ok(found)
    }

    /// Asks about those `conditions` that the user has not accepted yet: each code, and why.
    async fn ask_about_call(
        &mut self,
        (change, session): (&Change, &ToolSession),
        conditions: Vec<(&'static str, String)>,
        endpoint: &Endpoint,
        sink: &mut dyn Listener,
        signals: &mut Signals,
    ) -> Result<(), ClientError> {
        let (sql, id) = (&change.sql, statement_id(session.default_database(), &change.sql, change.dialect));
        let mut question = Question::about(&id, sql);
        for (code, text) in conditions {
            if !self.terms.accepts(code, &id) {
                question.add(code, text);
            }
        }
        if !question.conditions.is_empty() && !self.is_accepted(&question, sink, signals).await {
            let retry = self.terms.next([&question], &endpoint.seen());
            let mut error = refusal::unanswered_error(&question, retry, sql, session.database.as_deref());
            let hint = "A procedure or a block runs as it is. `schema apply` runs its statements one by one, and protects them.";
            error.failure.hints.push(hint.to_owned());
            return Err(error);
        }
        self.terms.accepted.extend(question.answers());
        Ok(())
    }
}

/// What `apply` would ask about a statement of a procedure, or would prevent: each code, and why.
fn unprotected(statement: &PlannedStatement) -> Vec<(&'static str, String)> {
    let sql = one_line(&statement.source.sql);
    let mut found = Vec::from_iter(statement.destroys.iter().map(|loss| (DATA_LOSS, loss.to_string())));
    if statement.watches.iter().any(|watch| !watch.destroys_nothing) {
        found.push((COPIED_MEANWHILE, format!("What clients write before `{sql}` can be lost with it.")));
    }
    let stalls = statement.decided_by.iter().any(|code| code.starts_with("stall-") && code != "stall-within-policy");
    if stalls || matches!(statement.method(), Method::Rsu | Method::ShadowTable) {
        found.push((WRITE_STALL, format!("`{sql}` stops all writes for longer than max_stall.")));
    }
    if statement.decided_by.iter().any(|code| code == "not-followed") {
        found.push((DATA_LOSS, format!("{UNKNOWN_CONTENT} {}", statement.why())));
    }
    found
}
