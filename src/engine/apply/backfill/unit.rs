//! The row changes that commit together.

use std::ops::RangeInclusive;

use crate::ddl::ast::Kind;
use crate::plan::{Plan, PlannedStatement, RowWork};

/// One statement under autocommit, the two of an archiving, or a transaction of the migration.
#[derive(Clone, Copy)]
pub(super) struct Unit<'a> {
    pub(super) statements: &'a [&'a PlannedStatement],
    pub(super) first: &'a PlannedStatement,
    pub(super) last: &'a PlannedStatement,
}

impl<'a> Unit<'a> {
    pub(super) fn of(statements: &'a [&'a PlannedStatement]) -> Option<Self> {
        Some(Self { statements, first: statements.first()?, last: statements.last()? })
    }

    pub(super) fn work(self) -> impl Iterator<Item = &'a RowWork> {
        self.statements.iter().filter_map(|statement| statement.rows())
    }

    /// The numbers of the statements whose SETs and queries run inside its transaction. In one of the migration's own, these
    /// include those after the BEGIN and before the COMMIT: such a query may lock rows, or fail and so undo the transaction.
    pub(super) fn inside(self, plan: &Plan) -> RangeInclusive<usize> {
        let Some(begun) = self.first.rows().and_then(|rows| rows.transaction) else {
            return self.first.index + 1..=self.last.index;
        };
        // `SET autocommit`, which may commit, has no step.
        let is_inside = |it: &&PlannedStatement| {
            matches!(it.effect.kind, Kind::Query | Kind::Show | Kind::ChecksumTable | Kind::Do | Kind::Set)
                && !it.touches_cluster()
                && !it.source.steps.is_empty()
        };
        let after = (self.last.index + 1..).map_while(|index| plan.statement(index).filter(is_inside));
        begun..=self.last.index + after.count()
    }

    /// The work of the last statement, if the unit can run in chunks along its key.
    pub(super) fn divisible(self) -> Option<&'a RowWork> {
        self.last.rows().filter(|rows| (self.statements.len() == 1 || rows.archives) && rows.chunks.is_some())
    }

    /// The INSERT .. SELECT of an archiving.
    pub(super) fn copied_first(self) -> Option<&'a PlannedStatement> {
        self.last.rows().filter(|rows| rows.archives && self.statements.len() > 1).map(|_| self.first)
    }
}
