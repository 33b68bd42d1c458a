//! The steps of a pass. Methods borrow each other's steps: a copy can roll, and TOI can drop a table on each node. So
//! checks, estimates, holds and verification ask what the steps need, and not for the method. The state machine takes the
//! shape of a pass from them, and the printed script its order.
//!
//! The list is derived from the plan, and never stored.

mod needs;

pub(crate) use super::shadow_table::steps::{CopyStage, CopyStep};
pub(crate) use needs::{NewIndexes, StepNeeds};

use std::collections::BTreeSet;

use super::{ConversionWindow, LateIndexes, Method, Plan, PlannedStatement, ShadowTable, TableGuards};
use crate::sql::TableName;

#[derive(Clone, Copy, Debug)]
pub(crate) enum PassStep<'p> {
    /// Old tables that an earlier run keeps are dropped, because the pass would leave them stale.
    DropKept,
    /// The statement runs on all nodes at once.
    Toi(&'p PlannedStatement),
    OpenWindow(&'p ConversionWindow),
    Guard(&'p PlannedStatement, &'p TableGuards),
    /// The steps from here to [`Self::Readmit`] are a node's turn, which the nodes take one after the other.
    Drain,
    Roll(&'p PlannedStatement),
    /// The guards that name what only a changed node has.
    GuardLocally(&'p PlannedStatement, &'p TableGuards),
    Readmit,
    CloseWindow,
    Unguard,
    ChangeRows(&'p PlannedStatement),
    /// A copy is begun, and [`Self::Copy`] follows.
    Fill,
    Copy(CopyStep<'p>),
    /// The copy takes the original's place on all nodes at once.
    Swap,
    CleanUp,
    /// The statement has no method, but would need its disk space with any.
    Refused(&'p PlannedStatement),
}

/// The steps of statements that run together, in order.
fn steps_for<'p>(statements: &[&'p PlannedStatement]) -> Vec<PassStep<'p>> {
    let Some(first) = statements.first() else { return Vec::new() };
    let each = || statements.iter().copied();
    let mut steps = Vec::from_iter(each().any(|it| !it.ends_kept.is_empty()).then_some(PassStep::DropKept));
    match first.method() {
        Method::Toi => steps.extend(each().map(PassStep::Toi)),
        Method::Rsu => {
            let window = each().find_map(PlannedStatement::conversion_window);
            let guarded = || each().filter_map(|it| Some((it, it.guards()?)));
            steps.extend(window.map(PassStep::OpenWindow));
            steps.extend(guarded().map(|(it, guards)| PassStep::Guard(it, guards)));
            let drains = !first.rolls_in_service();
            steps.extend(drains.then_some(PassStep::Drain));
            steps.extend(each().map(PassStep::Roll));
            let local = guarded().filter(|(_, guards)| !guards.local.is_empty());
            steps.extend(local.map(|(it, guards)| PassStep::GuardLocally(it, guards)));
            steps.extend(drains.then_some(PassStep::Readmit));
            steps.extend(window.and(Some(PassStep::CloseWindow)));
            steps.extend(guarded().next().and(Some(PassStep::Unguard)));
        }
        Method::Refuse => steps.extend(each().map(PassStep::Refused)),
        Method::Rows => steps.extend(each().map(PassStep::ChangeRows)),
        Method::ShadowTable | Method::Retired(_) => {
            steps.push(PassStep::Fill);
            steps.extend(CopyStep::all(first.shadow_tables()).into_iter().map(PassStep::Copy));
            steps.extend([PassStep::Swap, PassStep::CleanUp]);
        }
    }
    steps
}

fn needs_for(statements: Vec<&PlannedStatement>) -> impl Iterator<Item = StepNeeds<'_>> {
    steps_for(&statements).into_iter().map(move |step| step.needs(&statements))
}

impl Plan {
    pub(crate) fn steps_of(&self, pass: usize) -> Vec<PassStep<'_>> {
        steps_for(&self.statements_of(pass))
    }

    pub(crate) fn needs_of(&self, pass: usize) -> impl Iterator<Item = StepNeeds<'_>> {
        needs_for(self.statements_of(pass))
    }

    /// What each step of the plan needs. A refused plan has no passes, so there each statement counts by itself.
    pub(crate) fn needs(&self) -> impl Iterator<Item = StepNeeds<'_>> {
        let alone = if self.passes.is_empty() { &self.statements[..] } else { &[] };
        let alone = alone.iter().filter(|it| it.touches_cluster()).flat_map(|it| needs_for(vec![it]));
        (0..self.passes.len()).flat_map(|pass| self.needs_of(pass)).chain(alone)
    }

    /// Whether a pass takes nodes out of rotation.
    pub(crate) fn rolls(&self) -> bool {
        !self.passes.is_empty() && self.needs().any(|needs| needs.drains)
    }

    /// Whether a roll builds the indexes of a shadow table.
    pub(crate) fn rolls_indexes(&self) -> bool {
        self.needs().any(|needs| needs.only_saves_time)
    }

    /// Whether the application's tables get triggers of the run.
    pub(crate) fn adds_triggers(&self) -> bool {
        let mut steps = (0..self.passes.len()).flat_map(|pass| self.steps_of(pass));
        self.statements.iter().any(|it| !it.watches.is_empty())
            || steps.any(|step| matches!(step, PassStep::Guard(..) | PassStep::Fill))
    }

    /// The tables that get them.
    pub(crate) fn tables_with_triggers(&self) -> BTreeSet<TableName> {
        let mut tables = BTreeSet::new();
        for statement in &self.statements {
            tables.extend(statement.watches.iter().map(|watch| watch.table.clone()));
            tables.extend(statement.guards().into_iter().flat_map(|it| it.tables_with_triggers(self.dialect())));
            tables.extend(statement.shadow_tables().iter().map(|it| it.table.clone()));
        }
        tables
    }

    /// Whether any DDL runs on each node by itself, which IST does not bring to a node that is away.
    pub(crate) fn runs_node_by_node(&self) -> bool {
        // The triggers of a watch span several passes, and belong to none.
        self.statements.iter().any(|it| !it.watches.is_empty()) || self.needs().any(|needs| needs.local_ddl)
    }

    /// The shadow tables of a pass whose indexes a roll builds, in the order of a node's turn.
    pub(crate) fn index_builds(&self, pass: usize) -> Vec<(&ShadowTable, &LateIndexes)> {
        let builds = self.steps_of(pass).into_iter().filter_map(|step| match step {
            PassStep::Copy(CopyStep::BuildIndexes(table, late)) => Some((table, late)),
            _ => None,
        });
        builds.collect()
    }

    /// The estimated seconds that a node spends in RSU in its turn of a pass.
    pub(crate) fn node_turn_seconds(&self, pass: usize) -> f64 {
        self.needs_of(pass).map(|needs| needs.turn_seconds).sum()
    }
}
