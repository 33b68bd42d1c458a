//! sqlparser, and the parts of its trees that several readers need.

use sqlparser::ast::{Assignment, AssignmentTarget, Expr, ObjectName, Statement, TableFactor, TableWithJoins};
use sqlparser::dialect::MySqlDialect;

use super::depth::shallow_tree;

/// A table as a statement names it: its database, where one is written, and its name.
pub type Name = (Option<String>, String);

/// The statements of a text, for their names only: operators may be bound wrongly. `None` where the parser does not know all of it.
pub(crate) fn parse(sql: &str) -> Option<Vec<Statement>> {
    shallow_tree(&MySqlDialect {}, sql, |parser| parser.parse_statements())
}

/// Splits a parsed name into its optional qualifier and its last part.
pub(crate) fn name(name: &ObjectName) -> Name {
    let mut parts = name.0.iter().rev().filter_map(|part| part.as_ident()).map(|ident| ident.value.clone());
    let last = parts.next().unwrap_or_default();
    (parts.next(), last)
}

/// The first table or subquery of a join, and those that are joined to it.
pub(crate) fn factors(table: &TableWithJoins) -> impl Iterator<Item = &TableFactor> {
    std::iter::once(&table.relation).chain(table.joins.iter().map(|join| &join.relation))
}

/// The columns that an assignment sets.
pub(crate) fn targets(assignment: &Assignment) -> &[ObjectName] {
    match &assignment.target {
        AssignmentTarget::ColumnName(column) => std::slice::from_ref(column),
        AssignmentTarget::Tuple(columns) => columns,
    }
}

/// The name of the column that an expression is, if it is bare or qualified by `table`.
pub(super) fn column_of<'e>(expr: &'e Expr, table: &str) -> Option<&'e str> {
    match expr {
        Expr::Identifier(column) => Some(&column.value),
        Expr::CompoundIdentifier(parts) => match parts.as_slice() {
            [of, column] if of.value == table => Some(&column.value),
            _ => None,
        },
        _ => None,
    }
}
