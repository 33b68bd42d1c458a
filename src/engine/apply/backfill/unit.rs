//! The row changes that commit together.

use crate::plan::{PlannedStatement, RowWork};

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

    /// The work of the last statement, if the unit can run in chunks along its key.
    pub(super) fn divisible(self) -> Option<&'a RowWork> {
        self.last.rows().filter(|rows| (self.statements.len() == 1 || rows.archives) && rows.parts.is_some())
    }

    /// The INSERT .. SELECT of an archiving.
    pub(super) fn copied_first(self) -> Option<&'a PlannedStatement> {
        self.last.rows().filter(|rows| rows.archives && self.statements.len() > 1).map(|_| self.first)
    }
}
