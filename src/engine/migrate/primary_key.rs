//! Galera cannot replicate a table without a primary key safely. A tool that drops the key in one statement and adds the new one
//! in another may stop between the two. The old key is then put back, and the next start drops it again.

use super::Migration;
use super::record::default_database;
use crate::cluster::facts::{Tables, tables};
use crate::ddl::ast::Operation;
use crate::endpoint::Endpoint;
use crate::engine::Signals;
use crate::engine::apply::context::tool_request::ToolRequest;
use crate::engine::planner::{self, Request};
use crate::engine::runtime::reporter::Listener;
use crate::failure::Failure;
use crate::migration::Text;
use crate::plan::facts::TableName;
use crate::plan::{Plan, PlannedStatement};
use crate::run::Outcome;

/// The statement of a plan that leaves its table without a primary key.
fn drops_key(plan: &Plan) -> Option<&PlannedStatement> {
    let is_it = |statement: &&PlannedStatement| {
        let tree = crate::ddl::parse(&statement.source.sql, plan.dialect());
        tree.operations().iter().any(|operation| matches!(operation, Operation::DropPrimaryKey { .. }))
    };
    plan.statements.iter().find(is_it)
}

impl Migration<'_> {
    /// Rolls back each DROP PRIMARY KEY of this command whose table still has no key. Returns notes for the user.
    /// A tool that `has_gone_on` would not drop the key again.
    pub(super) async fn restore_keys(
        &mut self,
        has_gone_on: bool,
        endpoint: &Endpoint,
        sink: &mut dyn Listener,
        signals: &mut Signals,
    ) -> Vec<String> {
        let Some(command) = self.command.as_ref().filter(|_| self.halted.is_none()) else { return Vec::new() };
        let dropped = command.plans.iter().enumerate().filter_map(|(at, plan)| {
            let is_noted = has_gone_on || at < command.noted.get(default_database(plan)).copied().unwrap_or(0);
            Some((drops_key(plan)?.table()?, plan.clone(), is_noted))
        });
        let mut said = Vec::new();
        for (table, plan, is_noted) in dropped.collect::<Vec<_>>().into_iter().rev() {
            if self.has_key(endpoint, &table).await {
                continue;
            }
            let restored = match is_noted {
                true => Err(Failure::refused("The tool has noted that step as done.")),
                false => self.restore_key(&plan, endpoint, sink, signals).await,
            };
            said.push(match restored {
                Ok(()) => format!("{table} has its old primary key again. The next start drops it anew."),
                Err(why) => format!("{table} has no primary key now: finish the migration soon. {}", why.message),
            });
        }
        said
    }

    /// Whether the table has a primary key. True also if it is gone or unreadable, since nothing can be restored then.
    async fn has_key(&self, endpoint: &Endpoint, table: &TableName) -> bool {
        let names = [table.clone()];
        let seen =
            self.connector.observe(endpoint.node(), async |session| tables(session, Tables::Named(&names)).await);
        seen.await.map_or(true, |seen| seen.tables.values().all(|facts| facts.primary_key))
    }

    async fn restore_key(
        &mut self,
        dropped: &Plan,
        endpoint: &Endpoint,
        sink: &mut dyn Listener,
        signals: &mut Signals,
    ) -> Result<(), Failure> {
        let whole = drops_key(dropped).filter(|_| dropped.passes.len() == 1 && dropped.destroys().next().is_none());
        let Some(sql) = whole.and_then(|statement| statement.rollback.as_ref()?.sql.clone()) else {
            return Err(Failure::refused("The statement that dropped it cannot be rolled back."));
        };
        let database = Some(default_database(dropped).to_owned()).filter(|name| !name.is_empty());
        // Consent to the statement covers its rollback, as in any run.
        let request = Request {
            wanted: dropped.wanted,
            consent: dropped.accepted.clone(),
            ..Request::new(vec![Text::new(Text::OF_A_TOOL, sql)], database)
        };
        let request = Request { aside: self.own_sessions(endpoint).await, ..request };
        let planned = planner::plan(self.connector, self.settings, &request).await?;
        if let Some(refused) = planned.plan.refused().next() {
            return Err(Failure::refused(format!("It cannot be rolled back. {}", refused.why())));
        }
        planner::failure(&planned.findings).map_or(Ok(()), Err)?;
        // The journal then counts the tool's statement as not run.
        let plan = Plan { sent: dropped.sent.clone(), rolls_back: true, ..planned.plan };
        let ending = self.apply(plan, endpoint, ToolRequest::default(), sink, signals).await?;
        if ending.outcome == Outcome::Done { Ok(()) } else { Err(Failure::new(ending.outcome.code(), ending.text)) }
    }
}
