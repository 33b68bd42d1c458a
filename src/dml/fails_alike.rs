//! The list of UPDATEs that fail on their first row or on none, so that a trial need not see the others.

use sqlparser::ast::{BinaryOperator, Expr, Statement, UnaryOperator, Value};

use super::parser::{column_of, name, parse, targets};
use crate::ddl::model::{BaseType, Column, Table};

/// Whether an UPDATE of `table` alone stores constants or equal values in columns on which nothing depends. Triggers are the
/// caller's concern.
pub(super) fn fails_alike(sql: &str, table: &Table) -> bool {
    let Some(Statement::Update(update)) = parse(sql).and_then(|mut all| all.pop()) else { return false };
    let is_plain = !table.incomplete
        && table.checks.is_empty()
        && table.periods.is_empty()
        && table.partitioning.is_none()
        && table.columns.iter().all(|column| column.generated.is_none());
    // Both ends of a foreign key have an index.
    let has_no_index =
        |column: &&Column| table.keys.iter().flat_map(|key| &key.parts).all(|part| part.column != column.id);
    let are_values_alike = update.assignments.iter().all(|assignment| {
        let [target] = targets(assignment) else { return false };
        let Some(target) = table.column(&name(target).1).filter(has_no_index) else { return false };
        let fits = |source: &Column| {
            source.data_type == target.data_type
                && target.nullable
                && (source.data_type.base.is_integer() || is_text(source))
        };
        constant(&assignment.value).is_some() || column(&assignment.value, table).is_some_and(fits)
    });
    is_plain
        && are_values_alike
        && update.table.joins.is_empty()
        && update.selection.is_none_or(|it| converts_nothing(&it, table))
}

/// Whether a condition converts no stored value. Under strict mode that can fail, as `name = 0` does on a word.
fn converts_nothing(condition: &Expr, table: &Table) -> bool {
    use BinaryOperator::{And, Eq, Gt, GtEq, Lt, LtEq, NotEq, Or};
    let compares = |stored: &Expr, given: &Expr| match (column(stored, table), constant(given)) {
        (Some(column), Some(Value::Number(..) | Value::Boolean(_))) => column.data_type.base.is_integer(),
        (Some(column), Some(Value::SingleQuotedString(_))) => is_text(column),
        _ => false,
    };
    match condition {
        Expr::Nested(inner) => converts_nothing(inner, table),
        Expr::BinaryOp { left, op: And | Or, right } => converts_nothing(left, table) && converts_nothing(right, table),
        Expr::IsNull(stored) | Expr::IsNotNull(stored) => column(stored, table).is_some(),
        Expr::BinaryOp { left, op: Eq | NotEq | Lt | LtEq | Gt | GtEq, right } => compares(left, right),
        Expr::Between { expr, low, high, .. } => compares(expr, low) && compares(expr, high),
        Expr::InList { expr, list, .. } => list.iter().all(|given| compares(expr, given)),
        _ => false,
    }
}

fn column<'t>(expr: &Expr, table: &'t Table) -> Option<&'t Column> {
    table.column(column_of(expr, &table.name)?)
}

fn is_text(column: &Column) -> bool {
    matches!(column.data_type.base, BaseType::Char | BaseType::VarChar | BaseType::Text)
}

/// Text in double quotes is none: under ANSI_QUOTES it is a column.
fn constant(expr: &Expr) -> Option<&Value> {
    match expr {
        Expr::UnaryOp { op: UnaryOperator::Minus, expr } => constant(expr).filter(|it| matches!(it, Value::Number(..))),
        Expr::Value(it) => Some(&it.value).filter(|it| {
            matches!(it, Value::Number(..) | Value::SingleQuotedString(_) | Value::Boolean(_) | Value::Null)
        }),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ddl::model::{Catalog, Settings};

    #[test]
    fn only_what_no_single_row_can_fail_is_listed() {
        for (more, rest, expected) in [
            ("", "s = 'en', a = -1 WHERE s IS NULL OR (s = '' AND id BETWEEN 1 AND 9)", true),
            ("", "a = id", true),
            ("", "a = s", false),
            ("", "a = a + 1", false),
            ("", "a = \"s\"", false),
            ("", "a = 1 WHERE s = 0", false),
            ("", "a = 1 WHERE 1 / a IS NULL", false),
            (", b INT NOT NULL", "b = a", false),
            (", KEY (s, a)", "a = 1", false),
            (", b INT CHECK (b > a)", "a = 1", false),
            (", b TINYINT AS (a + id) STORED", "a = 1", false),
        ] {
            let create = format!("CREATE TABLE d.t (id INT PRIMARY KEY, a INT, s VARCHAR(9){more});");
            let catalog = Catalog::from_dump(&create, Settings::of("10.11.19".parse().unwrap()));
            let table = catalog.table(Some("d"), "t").table().unwrap();
            assert_eq!(fails_alike(&format!("UPDATE t SET {rest}"), table), expected, "{more}: {rest}");
        }
    }
}
