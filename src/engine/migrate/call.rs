//! A CALL or a block runs as it is, in the tool's session. Its statements are planned only to find what must be asked first.

use std::collections::BTreeSet;

use super::Migration;
use super::question::StatementName;
use super::refusal::ClientError;
use super::tool_session::{ToolSession, broken_session_failure};
use super::without_run::{self, CallProtection};
use crate::cluster::{ClusterError, Session};
use crate::consent::{Question, Risk, Subject};
use crate::ddl::ast::Kind;
use crate::endpoint::{Change, Endpoint, Reply, digest};
use crate::engine::Signals;
use crate::engine::apply::safeguard::write_hold::Exposed;
use crate::engine::runtime::reporter::Listener;
use crate::failure::{ExitCode, Failure};
use crate::plan::check::names;
use crate::plan::past::Sent;
use crate::plan::{Method, Plan, PlannedStatement};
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
                (Risk::DataLoss, format!("{UNKNOWN_CONTENT} {why}")),
                (Risk::CopiedMeanwhile, "It may lose writes with the source of a fill.".to_owned()),
                (Risk::WriteStall, "It may stop all writes for longer than max_stall.".to_owned()),
                (Risk::ClusterHang, "It may have DDL that can hang the cluster.".to_owned()),
            ];
            let name = self.name_of_call((change, &session), None, endpoint).await?;
            return self.ask_about_call(&name, &unknown, endpoint, sink, signals).await;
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
        let exposed = exposed.unwrap_or_default();
        let name = match exposed.tables.is_empty() {
            true => StatementName::of(change, session.default_database()),
            false => self.name_of_call((change, session), plan.as_ref(), endpoint).await?,
        };
        let may_hang = |cause| self.terms.consent.require(Question::new(Risk::ClusterHang, &name.subject(), cause));
        let hold = without_run::hold_writes(self.connector, exposed, &may_hang).await.map_err(Failure::from)?;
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
        let as_sent = StatementName::of(change, session.default_database());
        let planned = match self.plan_with(endpoint, session, &as_sent, &[], None).await {
            Err(failure) if failure.code == ExitCode::Usage => return Ok(None),
            planned => planned?,
        };
        session.refuse_settings_of_one_node(&planned.plan)?;
        let known = (&planned.plan, self.shortcut.as_ref().map(|shortcut| &shortcut.tables));
        let (exposed, hang) =
            match without_run::protection_of_call(self.connector, self.settings, endpoint, known, can_hold).await? {
                CallProtection::Hold(exposed) => (exposed, None),
                CallProtection::None(warning) => (Exposed::default(), Some(warning)),
            };
        let mut risks = Vec::from_iter(planned.plan.shown().statements.iter().flat_map(unprotected));
        risks.extend(self.sources_at_risk((change, session), &planned.plan).await?);
        risks.extend(hang.map(|text| (Risk::ClusterHang, text)));
        if !risks.is_empty() {
            let name = self.name_of_call((change, session), Some(&planned.plan), endpoint).await?;
            self.ask_about_call(&name, &risks, endpoint, sink, signals).await?;
        }
        Ok(Some((planned.plan, exposed)))
    }

    /// The risks of the DDL of a CALL that removes what the tool has read before. No replay and no fence can stand inside it.
    async fn sources_at_risk(
        &mut self,
        (change, session): (&Change, &ToolSession),
        plan: &Plan,
    ) -> Result<Vec<(Risk, String)>, Failure> {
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
                found.push((Risk::CopiedMeanwhile, text));
            }
        }
        Ok(found)
    }

    /// The name of a CALL in its questions. Migrations reuse the names of their procedures, so its id covers what it runs: the
    /// statements of its `plan`, and the texts of the procedures, since a plan may not see all.
    async fn name_of_call<'c>(
        &self,
        (change, session): (&'c Change, &ToolSession),
        plan: Option<&Plan>,
        endpoint: &Endpoint,
    ) -> Result<StatementName<'c>, Failure> {
        const PROCEDURES: &str = "SELECT routine_name, COALESCE(routine_definition, '') FROM information_schema.routines \
                                  WHERE routine_type = 'PROCEDURE' AND routine_schema NOT IN ('mysql', 'sys') ORDER BY 1, 2";
        let read = async |session: &mut Session| -> Result<Vec<(String, String)>, ClusterError> {
            session.query(PROCEDURES).await?.iter().map(|row| Ok((row.get(0)?, row.get(1)?))).collect()
        };
        let mut uncalled = self.connector.observe(endpoint.node(), read).await?;
        let name = StatementName::of(change, session.default_database());
        let (mut parts, mut callers) = (BTreeSet::from([name.id.clone()]), vec![change.sql.clone()]);
        while let Some(caller) = callers.pop() {
            for (_, text) in uncalled.extract_if(.., |(procedure, _)| names(&caller, procedure)) {
                parts.insert(digest(&text, change.dialect, &[]));
                callers.push(text);
            }
        }
        let statements = plan.iter().flat_map(|plan| &plan.statements).filter(|statement| !statement.idle);
        parts.extend(statements.map(|statement| statement.source.subject().id().into_owned()));
        let id = Subject::named(&Vec::from_iter(parts.iter().map(String::as_str))).id().into_owned();
        Ok(StatementName { id, ..name })
    }

    async fn ask_about_call(
        &mut self,
        name: &StatementName<'_>,
        risks: &[(Risk, String)],
        endpoint: &Endpoint,
        sink: &mut dyn Listener,
        signals: &mut Signals,
    ) -> Result<(), ClientError> {
        let hint =
            "A procedure or a block runs as it is. `schema apply` runs its statements one by one, and protects them.";
        let answered = self.require(&self.terms.inquire(name, risks), endpoint, sink, signals).await;
        answered.map_err(|mut error| {
            error.failure.hints.push(hint.to_owned());
            error
        })
    }
}

/// What `apply` would ask about a statement of a procedure, or would prevent: each risk, and why.
fn unprotected(statement: &PlannedStatement) -> Vec<(Risk, String)> {
    let sql = one_line(&statement.source.sql);
    let mut found = Vec::from_iter(statement.destroys.iter().map(|loss| (Risk::DataLoss, loss.to_string())));
    if statement.watches.iter().any(|watch| !watch.destroys_nothing) {
        found.push((Risk::CopiedMeanwhile, format!("What clients write before `{sql}` can be lost with it.")));
    }
    let stalls = statement.decided_by.iter().any(|code| code.starts_with("stall-") && code != "stall-within-policy");
    if stalls || matches!(statement.method(), Method::Rsu | Method::ShadowTable) {
        found.push((Risk::WriteStall, format!("`{sql}` stops all writes for longer than max_stall.")));
    }
    if statement.decided_by.iter().any(|code| code == "not-followed") {
        found.push((Risk::DataLoss, format!("{UNKNOWN_CONTENT} {}", statement.why())));
    }
    found
}
