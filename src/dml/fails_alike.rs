//! The lists of UPDATEs whose trial need not change every row: those that fail on their first row or on none, and those whose
//! failing rows a condition can find. Triggers are the caller's concern.

use sqlparser::ast::{BinaryOperator, Expr, InTarget, Statement, UnaryOperator, Value};

use super::clauses::condition_place;
use super::parser::{column_of, name, targets};
use super::tree::Tree;
use crate::ddl::model::{BaseType, Column, Table};
use crate::sql::{Dialect, quote_name};

/// The assignments of an UPDATE of `table` alone, if nothing depends on the columns that it sets, and its condition cannot fail.
fn plain_assignments<'t>(sql: &str, dialect: Dialect, table: &'t Table) -> Option<Vec<(&'t Column, Expr)>> {
    let Statement::Update(update) = Tree::read(sql, dialect)?.statement else { return None };
    let is_plain = !table.incomplete
        && table.checks.is_empty()
        && table.periods.is_empty()
        && table.partitioning.is_none()
        && table.columns.iter().all(|column| column.generated.is_none())
        && update.table.joins.is_empty()
        && update.selection.is_none_or(|it| converts_nothing(&it, table));
    // Both ends of a foreign key have an index.
    let has_no_index = |column: &&Column| table.keys.iter().all(|key| !key.has_column(column.id));
    let assignments = update.assignments.into_iter().map(|assignment| {
        let [target] = targets(&assignment) else { return None };
        Some((table.column(&name(target).1).filter(has_no_index)?, assignment.value))
    });
    if is_plain { assignments.collect() } else { None }
}

/// Whether an UPDATE stores only constants, or values of columns of the same type.
pub(super) fn fails_alike(sql: &str, dialect: Dialect, table: &Table) -> bool {
    let is_alike = |(target, value): &(&Column, Expr)| {
        let fits = |source: &Column| {
            source.data_type == target.data_type
                && target.nullable
                && (source.data_type.base.is_integer() || is_text(source))
        };
        constant(value).is_some() || column(value, table).is_some_and(fits)
    };
    plain_assignments(sql, dialect, table).is_some_and(|all| all.iter().all(is_alike))
}

/// For an UPDATE that stores sums and products of exact numbers in integers: the condition for the rows on which it can fail.
/// To change a row and roll it back costs ten times as much as to test it (10.11.19).
pub(crate) fn rows_that_may_fail(sql: &str, dialect: Dialect, table: &Table) -> Option<String> {
    let assignments = plain_assignments(sql, dialect, table)?;
    let mut all_fit = Vec::new();
    for (at, (target, value)) in assignments.iter().enumerate() {
        // A later value would read the new value of an earlier column, and the condition reads the old one.
        let is_operand = |it: &Column| {
            let is_exact = it.data_type.base.is_integer() || it.data_type.base == BaseType::Decimal;
            is_exact && assignments[..at].iter().all(|(earlier, _)| earlier.id != it.id)
        };
        if !target.data_type.base.is_integer() {
            return None;
        }
        let (value, (least, most)) = (arithmetic(value, table, &is_operand)?, target.data_type.integer_range());
        all_fit.push(format!("IFNULL({value} BETWEEN {least} AND {most}, {})", target.nullable));
    }
    let (from, to) = condition_place(sql, dialect);
    let own = if from == to { "TRUE" } else { &sql[from..to] };
    // A value may overflow in a row that the statement leaves alone.
    Some(format!("IF(({own}\n), NOT ({}), FALSE)", all_fit.join(" AND ")))
}

/// The SQL of a value that only adds, subtracts and multiplies numbers.
fn arithmetic(value: &Expr, table: &Table, is_operand: &dyn Fn(&Column) -> bool) -> Option<String> {
    use BinaryOperator::{Minus, Multiply, Plus};
    let part = |part: &Expr| arithmetic(part, table, is_operand);
    match value {
        Expr::Nested(inner) => part(inner),
        Expr::BinaryOp { left, op: op @ (Plus | Minus | Multiply), right } => {
            Some(format!("({} {op} {})", part(left)?, part(right)?))
        }
        _ if matches!(constant(value), Some(Value::Number(digits, _)) if !digits.contains(['e', 'E'])) => {
            Some(value.to_string())
        }
        _ => column(value, table).filter(|it| is_operand(it)).map(|it| quote_name(&it.name)),
    }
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
        Expr::In { expr, target: InTarget::List(list), .. } => list.iter().all(|given| compares(expr, given)),
        _ => false,
    }
}

fn column<'t>(expr: &Expr, table: &'t Table) -> Option<&'t Column> {
    table.column(column_of(expr, &table.name)?)
}

fn is_text(column: &Column) -> bool {
    matches!(column.data_type.base, BaseType::Char | BaseType::VarChar | BaseType::Text)
}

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
    fn only_a_number_that_does_not_fit_needs_a_trial() {
        let create = "CREATE TABLE d.t (id INT PRIMARY KEY, a TINYINT NOT NULL, b INT, f FLOAT);";
        let catalog = Catalog::from_dump(create, Settings::of("10.11.19".parse().unwrap()));
        let table = catalog.table(Some("d"), "t").table().unwrap();
        for (rest, expected) in [
            (
                "a = a + b * -2 WHERE b > 0",
                Some("IF(( b > 0\n), NOT (IFNULL((`a` + (`b` * -2)) BETWEEN -128 AND 127, false)), FALSE)"),
            ),
            ("a = a + 1, b = a * 2", None),
            ("a = a / b", None),
            ("a = f + 1", None),
            ("f = a + 1", None),
        ] {
            let found = rows_that_may_fail(&format!("UPDATE t SET {rest}"), catalog.settings.dialect, table);
            assert_eq!(found.as_deref(), expected, "{rest}");
        }
    }

    #[test]
    fn only_what_no_single_row_can_fail_is_listed() {
        for (more, rest, expected) in [
            ("", "s = 'en', a = -1 WHERE s IS NULL OR (s = '' AND id BETWEEN 1 AND 9)", true),
            ("", "a = id", true),
            ("", "a = s", false),
            ("", "a = a + 1", false),
            ("", "a = @a", false),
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
            assert_eq!(
                fails_alike(&format!("UPDATE t SET {rest}"), catalog.settings.dialect, table),
                expected,
                "{more}: {rest}"
            );
        }
    }
}
