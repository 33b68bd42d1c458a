//! The pass that a run is at, and the SQL that it sends.

use crate::plan::{Method, Plan, PlannedStatement};
use crate::run::Direction;
use crate::sql::{SessionSetup, TableName};

/// The pass that the present action belongs to.
#[derive(Clone, Copy)]
pub(crate) struct CurrentPass<'a> {
    pub(crate) plan: &'a Plan,
    /// Its position in [`Plan::passes`].
    pub(crate) number: usize,
}

impl<'a> CurrentPass<'a> {
    /// `None` after the last pass.
    pub(crate) fn method(self) -> Option<Method> {
        self.plan.passes.get(self.number).map(|pass| pass.method)
    }

    pub(crate) fn statements(self) -> Vec<&'a PlannedStatement> {
        self.plan.statements_of(self.number)
    }

    /// The statement at this zero-based position of the pass.
    pub(crate) fn statement(self, place: usize) -> Option<&'a PlannedStatement> {
        self.statements().get(place).copied()
    }

    /// The statement of the pass, if an earlier release has planned it for a method that is gone.
    pub(crate) fn retired_statement(self) -> Option<&'a PlannedStatement> {
        self.statement(0).filter(|statement| statement.retired_copy().is_some())
    }

    /// The number in the plan of the pass's first statement.
    pub(crate) fn first_index(self) -> usize {
        self.statement(0).map_or(0, |statement| statement.index)
    }

    /// Returns a statement's index in the plan, the SQL to send in this direction, and its session setup.
    pub(crate) fn sql_to_send(self, place: usize, direction: Direction) -> Option<(usize, String, SessionSetup)> {
        let statement = self.statement(place)?;
        Some((statement.index, sql_of(statement, direction)?.to_owned(), statement.source.setup()))
    }

    /// Like [`Self::sql_to_send`], for a node's turn in a roll. In a copy, that builds the indexes of a shadow table.
    pub(crate) fn rolled_sql_to_send(
        self,
        place: usize,
        direction: Direction,
    ) -> Option<(usize, String, SessionSetup)> {
        let Some(&(table, late)) = self.plan.index_builds(self.number).get(place) else {
            return self.sql_to_send(place, direction);
        };
        let settings = self.sql_to_send(0, Direction::Forward).map(|(.., setup)| setup).unwrap_or_default();
        let setup = settings.and(&SessionSetup::in_database(&*table.table.database));
        Some((table.statement, late.build_statement(&table.shadow()), setup))
    }

    /// The table that [`Self::rolled_sql_to_send`] changes.
    pub(crate) fn rolled_table(self, place: usize) -> Option<TableName> {
        match self.plan.index_builds(self.number).get(place) {
            Some((table, _)) => Some(table.shadow()),
            None => self.statement(place)?.table(),
        }
    }
}

/// `None` for a statement without an inverse, and for one that the journal has not kept because of a secret.
pub(crate) fn sql_of(statement: &PlannedStatement, direction: Direction) -> Option<&str> {
    let sql = match direction {
        Direction::Forward => &statement.execute,
        Direction::Back => statement.rollback.as_ref()?.sql.as_ref()?,
    };
    (!sql.is_empty()).then_some(sql)
}
