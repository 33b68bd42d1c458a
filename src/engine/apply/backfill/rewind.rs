//! Takes the migration's session back to the beginning of a transaction that has not committed.
//!
//! The session itself stays, as that of the plain client does, because not all that it holds can be put into another one. But a
//! rollback leaves the variables that the transaction has set.

use super::clock;
use super::unit::Unit;
use crate::cluster::ClusterError;
use crate::ddl::ast::{Body, Scope};
use crate::dml::last_sequence_values;
use crate::engine::apply::context::Context;
use crate::engine::apply::context::migration_session::{MigrationSession, lost_sequence_value_error};
use crate::engine::apply::context::saved_values::SavedValues;
use crate::plan::{Plan, SessionStep};
use crate::sql::tokens;

/// A session as it is before a unit.
pub(super) struct Beginning {
    done: usize,
    row_count: i64,
    /// `None` if the unit neither reads nor sets a variable.
    values: Option<SavedValues>,
    /// The last values of sequences that the unit reads, by their expressions. No statement can restore one.
    drawn: Vec<(String, Option<i64>)>,
}

/// The SETs and queries that run inside the transaction of a unit.
fn inner_steps<'p>(plan: &'p Plan, unit: Unit<'_>) -> impl Iterator<Item = &'p SessionStep> {
    let inner = unit.inside(plan).filter_map(|index| plan.statement(index));
    inner.flat_map(|statement| &statement.source.steps)
}

pub(super) fn uses_variables(plan: &Plan, unit: Unit<'_>) -> bool {
    unit.work().any(|rows| rows.needs_session || rows.fires_triggers || rows.runs_programs)
        || inner_steps(plan, unit).next().is_some()
}

/// The last values of the sequences that a unit reads before it has drawn from them itself.
async fn drawn_before(
    plan: &Plan,
    open: &mut MigrationSession,
    unit: Unit<'_>,
) -> Result<Vec<(String, Option<i64>)>, ClusterError> {
    let inside = unit.inside(plan);
    let statements = (unit.first.index.min(*inside.start())..=*inside.end()).filter_map(|index| plan.statement(index));
    let (mut draws, mut drawn) = (String::new(), Vec::new());
    let texts = statements.flat_map(|it| it.source.steps.iter().map(|step| &step.sql).chain([&it.execute]));
    for sql in texts {
        for value in last_sequence_values(sql, open.dialect) {
            let name = value.trim_end_matches([')', '`', ' ']).rsplit(['(', '`', ' ', '.']).next().unwrap_or_default();
            if !draws.contains(&name.to_lowercase()) {
                drawn.push((value.to_owned(), open.last_value(value).await?));
            }
        }
        let after_next = tokens(sql, open.dialect).into_iter().find(|word| word.is_any(sql, &["NEXT", "NEXTVAL"]));
        draws.extend(after_next.map(|word| sql[word.span.start as usize..].to_lowercase()));
    }
    Ok(drawn)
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
        let drawn = if values.is_some() { drawn_before(cx.plan, open, unit).await? } else { Vec::new() };
        Ok(Self { done: open.done, row_count: open.row_count, values, drawn })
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
        // Where there was none yet, the unit has drawn it itself, by the default of a column.
        for (value, before) in self.drawn.iter().filter(|(_, before)| before.is_some()) {
            if open.last_value(value).await? != *before {
                return Err(lost_sequence_value_error(value, "an attempt that was rolled back"));
            }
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
