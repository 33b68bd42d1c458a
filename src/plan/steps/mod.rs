//! The steps of a pass. Methods borrow each other's steps: a copy can roll, and TOI can drop a table on each node. So
//! checks, holds and verification ask what the steps need, and not for the method.
//!
//! The list is derived from the plan, and never stored.

mod needs;

pub(crate) use needs::{NewIndexes, StepNeeds};

use super::{LateIndexes, Method, Plan, PlannedStatement, ShadowTable};

#[derive(Clone, Copy, Debug)]
pub(crate) enum PassStep<'p> {
    /// The statement runs on all nodes at once.
    Toi(&'p PlannedStatement),
    /// The statement runs on one node after the other, each out of rotation.
    Roll(&'p PlannedStatement),
    /// Brief DDL runs on each node in rotation: that of triggers, and the drop of a table that was renamed away.
    EachNode,
    ChangeRows,
    /// A copy of tables or columns is created, and filled along a key.
    Fill {
        bytes: u64,
        keeps_old: bool,
    },
    /// One node after the other builds the indexes of a filled shadow table.
    RollIndexes {
        table: &'p ShadowTable,
        late: &'p LateIndexes,
        bytes: u64,
        seconds: f64,
    },
    /// The copy takes the original's place on all nodes at once.
    Swap,
    /// The statement has no method, but would need its disk space with any.
    Refused(&'p PlannedStatement),
}

/// The steps of statements that run together, in order.
fn steps_for<'p>(statements: &[&'p PlannedStatement]) -> Vec<PassStep<'p>> {
    let Some(first) = statements.first() else { return Vec::new() };
    let mut steps = Vec::new();
    if statements.iter().any(|it| it.effect.kind.is_of_trigger() || !it.ends_kept.is_empty()) {
        steps.push(PassStep::EachNode);
    }
    let each = statements.iter().copied();
    match first.method() {
        Method::Toi => steps.extend(each.map(PassStep::Toi)),
        Method::Rsu => steps.extend(each.map(PassStep::Roll)),
        Method::Refuse => steps.extend(each.map(PassStep::Refused)),
        Method::Rows => steps.push(PassStep::ChangeRows),
        Method::ShadowColumn | Method::ShadowTable | Method::PtOsc => {
            let bytes = each.filter_map(|it| it.estimate.bytes).sum();
            let keeps_old = first.shadow_tables().iter().any(|table| table.back.is_some());
            steps.extend([PassStep::EachNode, PassStep::Fill { bytes, keeps_old }]);
            steps.extend(first.shadow_tables().iter().filter_map(|table| index_roll(table, statements)));
            steps.extend([PassStep::Swap, PassStep::EachNode]);
        }
    }
    if statements.iter().any(|it| it.drops_node_by_node()) {
        steps.push(PassStep::EachNode);
    }
    steps
}

fn index_roll<'p>(table: &'p ShadowTable, statements: &[&PlannedStatement]) -> Option<PassStep<'p>> {
    let late = table.late_indexes.as_ref()?;
    let own = statements.iter().filter(|it| it.table().as_ref() == Some(&table.table));
    let bytes = own.filter_map(|it| it.estimate.bytes).max().unwrap_or(0);
    let last = statements.iter().find(|it| it.index == table.statement);
    let seconds = last.and_then(|it| it.estimate.node_seconds).unwrap_or(0.0);
    Some(PassStep::RollIndexes { table, late, bytes, seconds })
}

impl Plan {
    pub(crate) fn steps_of(&self, pass: usize) -> Vec<PassStep<'_>> {
        steps_for(&self.statements_of(pass))
    }

    pub(crate) fn needs_of(&self, pass: usize) -> impl Iterator<Item = StepNeeds<'_>> {
        self.steps_of(pass).into_iter().map(PassStep::needs)
    }

    /// What each step of the plan needs. A refused plan has no passes, so there each statement counts by itself.
    pub(crate) fn needs(&self) -> impl Iterator<Item = StepNeeds<'_>> {
        let alone = if self.passes.is_empty() { &self.statements[..] } else { &[] };
        let alone = alone.iter().filter(|it| it.touches_cluster()).flat_map(|it| steps_for(&[it]));
        (0..self.passes.len()).flat_map(|pass| self.steps_of(pass)).chain(alone).map(PassStep::needs)
    }

    /// Whether a pass takes nodes out of rotation.
    pub(crate) fn rolls(&self) -> bool {
        !self.passes.is_empty() && self.needs().any(|needs| needs.drains)
    }

    /// Whether a roll builds the indexes of a shadow table.
    pub(crate) fn rolls_indexes(&self) -> bool {
        self.needs().any(|needs| needs.only_saves_time)
    }

    /// Whether any DDL runs on each node by itself, which IST does not bring to a node that is away.
    pub(crate) fn runs_node_by_node(&self) -> bool {
        // The triggers of a watch span several passes, and belong to none.
        self.statements.iter().any(|it| !it.watches.is_empty()) || self.needs().any(|needs| needs.local_ddl)
    }

    /// The shadow tables of a pass whose indexes a roll builds, in the order of a node's turn.
    pub(crate) fn index_builds(&self, pass: usize) -> Vec<(&ShadowTable, &LateIndexes)> {
        let builds = self.steps_of(pass).into_iter().filter_map(|step| match step {
            PassStep::RollIndexes { table, late, .. } => Some((table, late)),
            _ => None,
        });
        builds.collect()
    }

    /// The estimated seconds that a node spends in RSU in its turn of a pass.
    pub(crate) fn turn_seconds(&self, pass: usize) -> f64 {
        self.needs_of(pass).map(|needs| needs.turn_seconds).sum()
    }
}
