//! Takes the migration's session back to the beginning of a transaction that has not committed.
//!
//! The session itself stays, as that of the plain client does, because not all that it holds can be put into another one. But a
//! rollback leaves the variables that the transaction has set.

use super::clock;
use super::unit::Unit;
use crate::cluster::ClusterError;
use crate::ddl::ast::{Body, Scope};
use crate::engine::apply::context::Context;
use crate::engine::apply::context::migration_session::MigrationSession;
use crate::engine::apply::context::saved_values::SavedValues;
use crate::plan::{Plan, SessionStep};

/// A session as it is before a unit.
pub(super) struct Beginning {
    done: usize,
    row_count: i64,
    /// `None` if the unit neither reads nor sets a variable.
    values: Option<SavedValues>,
}

/// The SETs and queries that run inside the transaction of a unit.
fn inner_steps<'p>(plan: &'p Plan, unit: Unit<'_>) -> impl Iterator<Item = &'p SessionStep> {
    let inner = unit.inside(plan).filter_map(|index| plan.statement(index));
    inner.flat_map(|statement| &statement.source.steps)
}

pub(super) fn uses_variables(plan: &Plan, unit: Unit<'_>) -> bool {
    unit.work().any(|rows| rows.needs_session) || inner_steps(plan, unit).next().is_some()
}

async fn run_steps_outside(cx: &Context<'_>, open: &mut MigrationSession, unit: Unit<'_>) -> Result<(), ClusterError> {
    open.run_steps_to(cx.pass, unit.inside(cx.plan).start() - 1).await?;
    open.use_database(unit.first.source.database.as_ref()).await
}

impl Beginning {
    /// Brings the session to the beginning of the unit's transaction, and notes it.
    pub(super) async fn reach(
        cx: &Context<'_>,
        open: &mut MigrationSession,
        unit: Unit<'_>,
    ) -> Result<Self, ClusterError> {
        run_steps_outside(cx, open, unit).await?;
        open.show_results(&cx.run.reporter);
        let values = if uses_variables(cx.plan, unit) { Some(open.values().await?) } else { None };
        Ok(Self { done: open.done, row_count: open.row_count, values })
    }

    /// Rolls back, and restores the variables. Settings that the unit has changed take a new session.
    pub(super) async fn go_back(
        &self,
        cx: &mut Context<'_>,
        open: &mut MigrationSession,
        unit: Unit<'_>,
    ) -> Result<(), ClusterError> {
        let changes_setting = |step: &SessionStep| match crate::ddl::parse(&step.sql, open.dialect).body {
            Body::Set(assignments) => assignments.iter().any(|it| it.scope != Scope::User),
            _ => false,
        };
        open.results.clear();
        if inner_steps(cx.plan, unit).any(changes_setting) || open.session.roll_back().await.is_err() {
            std::mem::replace(open, MigrationSession::take(cx).await?).session.close().await;
            run_steps_outside(cx, open, unit).await?;
            // The first session has shown those.
            open.results.clear();
            return Ok(());
        }
        if open.shares_clock {
            clock::restart(open).await?;
        }
        if let Some(values) = &self.values {
            let script = values.script_after(&open.values().await?);
            open.session.query(&script).await?;
        }
        (open.done, open.row_count) = (self.done, self.row_count);
        open.prevent_bulk_insert().await
    }
}
