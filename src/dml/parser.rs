//! sqlparser, and the parts of its trees that several readers need.

use sqlparser::ast::{
    Assignment, AssignmentTarget, BinaryOperator, Expr, ObjectName, Statement, TableFactor, TableWithJoins,
};
use sqlparser::dialect::MySqlDialect;
use sqlparser::parser::Parser;

/// A table as a statement names it: its database, where one is written, and its name.
pub type Name = (Option<String>, String);

/// A parser at the beginning of the text; `None` where the text has no valid tokens.
pub(crate) fn parser(sql: &str) -> Option<Parser<'static>> {
    Parser::new(&MySqlDialect {}).with_recursion_limit(200).try_with_sql(sql).ok()
}

/// The statements of a text; `None` where the parser does not know all of it.
pub(crate) fn parse(sql: &str) -> Option<Vec<Statement>> {
    parser(sql)?.parse_statements().ok()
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

/// The conditions that AND joins.
pub(super) fn conjuncts(condition: &Expr) -> Vec<&Expr> {
    match condition {
        Expr::BinaryOp { left, op: BinaryOperator::And, right } => [conjuncts(left), conjuncts(right)].concat(),
        Expr::Nested(inner) => conjuncts(inner),
        other => vec![other],
    }
}

#[derive(Clone)]
pub(super) struct JoinedTable {
    pub(super) name: Name,
    /// The alias or name that qualifies the table's columns; `None` where it is the only table.
    pub(super) shown: Option<String>,
}

/// The tables of a FROM list, leaving out derived tables.
pub(super) fn joined_tables(list: &[TableWithJoins]) -> Vec<JoinedTable> {
    let alone = list.len() == 1 && list.iter().all(|table| table.joins.is_empty());
    let all = list.iter().flat_map(factors);
    all.filter_map(|factor| match factor {
        TableFactor::Table { name: table, alias, .. } => {
            let name = name(table);
            let shown = alias.as_ref().map_or_else(|| name.1.clone(), |alias| alias.name.value.clone());
            Some(JoinedTable { name, shown: (!alone).then_some(shown) })
        }
        _ => None,
    })
    .collect()
}

/// Whether a FROM list has no derived table, which would be computed again for each chunk.
pub(super) fn holds_no_query(list: &[TableWithJoins]) -> bool {
    list.iter().flat_map(factors).all(|factor| matches!(factor, TableFactor::Table { .. }))
}
