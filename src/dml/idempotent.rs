//! The list of UPDATEs that leave a row as it is when they run a second time. It holds row by row: `SET n = n * 100 WHERE NOT done`
//! is not on it, because a transfer between a row that is done and one that is not would make money.

use std::ops::ControlFlow;

use sqlparser::ast::{
    BinaryOperator, CaseWhen, Expr, FunctionArg, FunctionArgExpr, FunctionArguments, InTarget, JoinConstraint, Value,
    visit_expressions,
};

use super::parser::{name, targets};
use super::selection::Constant;
use super::tree::{Tree, conjuncts};
use crate::ddl::model::same_name;
use crate::sql::{Dialect, Function};

/// Functions of one argument that change nothing the second time, also inside each other.
const NORMALIZING: [&str; 6] = ["LCASE", "LOWER", "LTRIM", "RTRIM", "UCASE", "UPPER"];
/// Functions that change nothing the second time if their first argument is the column itself, and the others stay as they are.
const LIMITING: [&str; 8] = ["ABS", "COALESCE", "GREATEST", "IFNULL", "LEAST", "LEFT", "RIGHT", "ROUND"];

/// `is_changed` knows the columns of the updated table that the statement changes, also without naming them.
/// `shown` qualifies them, where the statement has several tables.
pub(crate) fn is_idempotent(
    sql: &str,
    dialect: Dialect,
    shown: Option<&str>,
    is_changed: &dyn Fn(&str) -> bool,
) -> bool {
    let Some(tree) = Tree::read(sql, dialect) else { return false };
    let tables = tree.tables();
    let update = Update { own: shown.or_else(|| tables.all.first()?.alias_or_name()), is_changed };
    let mut conditions = Vec::from_iter(tree.condition().into_iter().flat_map(conjuncts));
    // A row that has got its value no longer matches, so that value may be drawn at random.
    let fills_nulls = conditions.iter().any(|it| matches!(it, Expr::IsNull(column) if update.reads_change(column)));
    let are_values_stable = tree.assignments().iter().all(|assignment| {
        let ([target], value) = (targets(assignment), &assignment.value) else { return false };
        let column = name(target).1;
        update.is_column(value, &column)
            || (fills_nulls || !is_random(value)) && (!update.reads_change(value) || update.normalizes(value, &column))
    });
    // A join by a changed column would find another partner the second time.
    for constraint in &tables.constraints {
        match constraint {
            JoinConstraint::On(on) => conditions.extend(conjuncts(on)),
            JoinConstraint::Using(columns) if columns.iter().all(|it| !is_changed(&name(it).1)) => {}
            JoinConstraint::None => {}
            _ => return false,
        }
    }
    are_values_stable && (tables.all.len() == 1 || conditions.iter().all(|it| update.only_filters(it)))
}

struct Update<'a> {
    /// The name that qualifies the columns of the updated table.
    own: Option<&'a str>,
    is_changed: &'a dyn Fn(&str) -> bool,
}

impl Update<'_> {
    /// The name of the column that an expression is, unless that is certainly one of another table.
    fn own_column<'e>(&self, expr: &'e Expr) -> Option<&'e str> {
        match expr {
            Expr::Identifier(column) => Some(&column.value),
            Expr::CompoundIdentifier(parts) => match parts.as_slice() {
                [.., of, column] if self.own.is_none_or(|own| same_name(own, &of.value)) => Some(&column.value),
                _ => None,
            },
            _ => None,
        }
    }

    fn is_column(&self, expr: &Expr, column: &str) -> bool {
        self.own_column(expr).is_some_and(|it| same_name(it, column))
    }

    fn reads_change(&self, expr: &Expr) -> bool {
        has_part(expr, |part| self.own_column(part).is_some_and(self.is_changed))
    }

    /// Whether a condition can only take rows out of the join, and cannot give a row another partner.
    fn only_filters(&self, condition: &Expr) -> bool {
        let is_constant = |expr: &Expr| matches!(expr, Expr::Value(_));
        let is_name = |expr: &Expr| matches!(expr, Expr::Identifier(_) | Expr::CompoundIdentifier(_));
        let is_about_own_row = |expr: &Expr| !has_part(expr, |part| is_name(part) && !self.reads_change(part));
        match condition {
            Expr::Nested(inner) => self.only_filters(inner),
            Expr::BinaryOp { left, op: BinaryOperator::Or, right } => {
                self.only_filters(left) && self.only_filters(right)
            }
            Expr::BinaryOp { op: BinaryOperator::NotEq, .. } => true,
            Expr::IsNull(tested) | Expr::IsNotNull(tested) if is_about_own_row(tested) => true,
            Expr::BinaryOp { left, right, .. } if is_constant(right) && is_about_own_row(left) => true,
            Expr::In { expr, target: InTarget::List(list), .. }
                if list.iter().all(is_constant) && is_about_own_row(expr) =>
            {
                true
            }
            _ => !self.reads_change(condition),
        }
    }

    /// Whether a value brings `column` into a form that it then keeps.
    fn normalizes(&self, value: &Expr, column: &str) -> bool {
        let is_own = |expr: &Expr| self.is_column(expr, column);
        let are_stable = |rest: &[&Expr]| !rest.iter().any(|it| self.reads_change(it));
        // An index would name another element once the first has gone.
        let is_member = |path: &&Expr| text(path).is_some_and(|path| !path.contains('['));
        match (value, call(value).as_ref().map(|(function, arguments)| (function.as_str(), arguments.as_slice()))) {
            (Expr::BinaryOp { left, op: BinaryOperator::BitwiseOr | BinaryOperator::BitwiseAnd, right }, _) => {
                is_own(left) && are_stable(&[right])
            }
            (Expr::Case { operand, conditions, else_result: Some(kept), .. }, _) if is_own(kept) => {
                match (operand, conditions.as_slice()) {
                    (None, [only]) => self.replaces_once(&only.condition, &only.result, column),
                    (Some(operand), _) => is_own(operand) && maps_once(conditions),
                    _ => false,
                }
            }
            (_, Some(("IF", [condition, one, other]))) => [(one, other), (other, one)]
                .iter()
                .any(|(kept, new)| is_own(kept) && self.replaces_once(condition, new, column)),
            (_, Some(("REPLACE", [own, from, to]))) => {
                is_own(own) && text(from).zip(text(to)).is_some_and(|(from, to)| is_gone_for_good(from, to))
            }
            (_, Some(("JSON_SET", [own, path, new]))) => is_own(own) && is_member(path) && are_stable(&[new]),
            (_, Some(("JSON_REMOVE", [own, paths @ ..]))) => is_own(own) && paths.iter().all(is_member),
            (_, Some(("NULLIF", [first, second]))) => self.is_trimmed_or_folded(first, column) && are_stable(&[second]),
            (_, Some((function, [own, rest @ ..]))) if LIMITING.contains(&function) => is_own(own) && are_stable(rest),
            _ => self.is_trimmed_or_folded(value, column),
        }
    }

    /// Whether a choice between `column` itself and a `new` value ends the same the second time.
    fn replaces_once(&self, condition: &Expr, new: &Expr, column: &str) -> bool {
        let is_other_change =
            |part: &Expr| self.own_column(part).is_some_and(self.is_changed) && !self.is_column(part, column);
        !has_part(condition, is_other_change) && !self.reads_change(new)
    }

    fn is_trimmed_or_folded(&self, value: &Expr, column: &str) -> bool {
        match (value, call(value)) {
            (Expr::Nested(inner) | Expr::Trim { expr: inner, trim_what: None, trim_characters: None, .. }, _) => {
                self.is_trimmed_or_folded(inner, column)
            }
            (_, Some((function, arguments))) => {
                NORMALIZING.contains(&function.as_str())
                    && matches!(arguments[..], [only] if self.is_trimmed_or_folded(only, column))
            }
            _ => self.is_column(value, column),
        }
    }
}

/// Whether no result of a CASE is among the values that it replaces.
fn maps_once(branches: &[CaseWhen]) -> bool {
    let constants = |it: &CaseWhen| Constant::of(&it.condition).zip(Constant::of(&it.result));
    let pairs: Option<Vec<_>> = branches.iter().map(constants).collect();
    pairs.is_some_and(|pairs| pairs.iter().all(|(old, _)| pairs.iter().all(|(_, new)| old.differs_from(new))))
}

/// Whether no `from` can be left, or come about, where each has been replaced by `to`.
fn is_gone_for_good(from: &str, to: &str) -> bool {
    let overlaps = |one: &str, other: &str| one.char_indices().any(|(at, _)| other.starts_with(&one[at..]));
    match to.is_empty() {
        true => from.chars().count() == 1,
        false => !(to.contains(from) || from.contains(to) || overlaps(from, to) || overlaps(to, from)),
    }
}

/// All chunks share one reading of the clock, so that does not count.
fn is_random(value: &Expr) -> bool {
    let varies = |name: &str| Function::Volatile.applies_to(name) && !Function::Clock.applies_to(name);
    has_part(value, |part| matches!(part, Expr::Function(function) if varies(&function.name.to_string())))
}

fn has_part(expr: &Expr, is_it: impl Fn(&Expr) -> bool) -> bool {
    visit_expressions(expr, |part| if is_it(part) { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
        .is_break()
}

/// The name of the function that an expression calls, in upper case, and its arguments.
fn call(expr: &Expr) -> Option<(String, Vec<&Expr>)> {
    let Expr::Function(function) = expr else { return None };
    let FunctionArguments::List(list) = &function.args else { return None };
    let arguments = list.args.iter().map(|argument| match argument {
        FunctionArg::Unnamed(FunctionArgExpr::Expr(expr)) => Some(expr),
        _ => None,
    });
    Some((function.name.to_string().to_uppercase(), arguments.collect::<Option<_>>()?))
}

fn text(expr: &Expr) -> Option<&str> {
    let Expr::Value(it) = expr else { return None };
    if let Value::SingleQuotedString(text) = &it.value { Some(text) } else { None }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sql::ServerVersion;

    #[test]
    fn only_what_keeps_its_result_the_second_time_is_listed() {
        for (rest, expected) in [
            ("t SET a = 'open' WHERE a = 'new'", true),
            ("t SET a = b * 100, at = at", true),
            ("t SET a = NOW() WHERE b", true),
            ("t SET a = UUID() WHERE a IS NULL", true),
            ("t SET a = LOWER(TRIM(t.a))", true),
            ("t SET a = IFNULL(a, b)", true),
            ("t SET a = REPLACE(a, 'http://', 'https://')", true),
            ("t JOIN u ON u.id = t.b SET t.a = u.a WHERE t.a IS NULL OR t.a <> u.a", true),
            ("u JOIN t ON u.id = t.b SET t.a = u.a", true),
            ("t SET a = NULLIF(TRIM(a), ''), c = c | 4", true),
            ("t SET a = IF(a IS NULL, '', a)", true),
            ("t SET a = CASE a WHEN 'new' THEN 'open' WHEN 'old' THEN 'done' ELSE a END", true),
            ("t SET a = JSON_SET(a, '$.b.c', b), c = JSON_REMOVE(c, '$.x', '$.y')", true),
            ("t SET a = CASE a WHEN 1 THEN 2 WHEN 2 THEN 3 ELSE a END", false),
            ("t SET a = IF(c, 0, a), c = 1", false),
            ("t SET a = IF(a > 0, a - 1, a)", false),
            ("t SET a = JSON_REMOVE(a, '$[0]')", false),
            ("t JOIN u ON u.id - t.a = 0 SET t.a = u.id + 1", false),
            ("t SET a = a * 100", false),
            ("t SET a = a * 100, c = 1 WHERE c IS NULL", false),
            ("t SET a = c, c = b", false),
            ("t SET a = UUID()", false),
            ("t SET a = at", false),
            ("t SET a = LOWER(CONCAT(a, 'x'))", false),
            ("t SET a = REPLACE(a, 'x', 'xy')", false),
            ("t SET a = REPLACE(a, 'ab', 'a')", false),
            ("t SET a = REPLACE(a, 'ab', '')", false),
            ("t JOIN u ON u.old = t.a SET t.a = u.new", false),
            ("u JOIN t ON u.old = t.a SET t.a = u.new", false),
            ("t JOIN u USING (a) SET t.a = u.new", false),
            ("t SET a = (SELECT new FROM u WHERE old = t.a)", false),
        ] {
            let (sql, dialect) = (format!("UPDATE {rest}"), Dialect::new(ServerVersion::new(10, 11, 19)));
            let is_changed = |column: &str| ["a", "c", "at"].contains(&column);
            assert_eq!(is_idempotent(&sql, dialect, Some("t"), &is_changed), expected, "{sql}");
        }
    }
}
