//! Which rows a statement on one table takes, as far as its text shows that: the same ones as another statement, or none of them.

use std::collections::{BTreeMap, BTreeSet};
use std::mem::discriminant;
use std::ops::ControlFlow;

use sqlparser::ast::{BinaryOperator, Expr, Ident, InTarget, Value, visit_expressions_mut};

use super::chunks::{KeyColumn, KeyKind};
use super::parser::{column_of, name, targets};
use super::tree::{Tree, conjuncts};
use crate::sql::Dialect;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Selection {
    /// The parts of the WHERE between its ANDs, each in [one spelling](spelled_alike).
    conditions: BTreeSet<String>,
    /// The columns that the WHERE compares with constants, in lower case, each with the values that match.
    matches: BTreeMap<String, BTreeSet<Constant>>,
    /// The columns that an UPDATE sets, each with its value if that is a constant.
    stores: BTreeMap<String, Option<Constant>>,
}

/// A constant in a form in which no collation takes two different ones for equal.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Constant {
    Null,
    Integer(i64),
    /// An integer in quotes.
    Digits(i64),
    /// A word of ASCII letters, digits and underscores, in lower case.
    Word(String),
}

impl Constant {
    pub(super) fn of(expr: &Expr) -> Option<Self> {
        let Expr::Value(it) = expr else { return None };
        let is_word = |text: &str| {
            !text.starts_with(|first: char| first.is_ascii_digit())
                && text.chars().all(|it| it.is_ascii_alphanumeric() || it == '_')
        };
        match &it.value {
            Value::Null => Some(Self::Null),
            Value::Boolean(value) => Some(Self::Integer((*value).into())),
            Value::SingleQuotedString(text) if is_word(text) => Some(Self::Word(text.to_ascii_lowercase())),
            Value::SingleQuotedString(text) => text.parse().ok().map(Self::Digits),
            Value::Number(text, _) => text.parse().ok().map(Self::Integer),
            _ => None,
        }
    }

    /// Whether a comparison with this constant fails on a column that has matched, or was given, the `other`. Constants of two
    /// kinds can be equal: in an ENUM, or where the server reads a word as 0.
    pub(super) fn differs_from(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Digits(number), Self::Word(_)) => *number != 0,
            _ if *self == Self::Null || *other == Self::Null => self != other,
            _ => self != other && discriminant(self) == discriminant(other),
        }
    }
}

impl Selection {
    /// `None` unless the statement finds its rows in one table.
    pub(crate) fn of(sql: &str, dialect: Dialect) -> Option<Self> {
        let tree = Tree::read(sql, dialect)?;
        let [only] = tree.tables().all[..] else { return None };
        let table = only.alias_or_name()?;
        let comparison = |condition: &Expr| {
            let (column, values) = match condition {
                Expr::IsNull(column) => (column, BTreeSet::from([Constant::Null])),
                Expr::BinaryOp { left, op: BinaryOperator::Eq, right } => {
                    (left, BTreeSet::from([Constant::of(right)?]))
                }
                Expr::In { expr, target: InTarget::List(list), negated: false, .. } => {
                    (expr, list.iter().map(Constant::of).collect::<Option<_>>()?)
                }
                _ => return None,
            };
            Some((column_of(column, table)?.to_lowercase(), values))
        };
        let stores = tree.assignments().iter().flat_map(|assignment| {
            targets(assignment).iter().map(|column| (name(column).1.to_lowercase(), Constant::of(&assignment.value)))
        });
        Some(Self {
            conditions: tree.condition().into_iter().flat_map(conjuncts).map(|it| spelled_alike(it, table)).collect(),
            matches: tree.condition().into_iter().flat_map(conjuncts).filter_map(comparison).collect(),
            stores: stores.collect(),
        })
    }

    pub(crate) fn has_same_condition(&self, other: &Self) -> bool {
        self.conditions == other.conditions
    }

    /// Whether the condition gives each column of a unique key one value. A number can equal many texts, so it does not count there.
    pub(crate) fn finds_one_row(&self, key: &[KeyColumn]) -> bool {
        key.iter().all(|column| {
            let values = Vec::from_iter(self.matches.get(&column.name.to_lowercase()).into_iter().flatten());
            !column.nullable
                && matches!(
                    (&values[..], column.kind),
                    ([Constant::Integer(_)], KeyKind::Number) | ([Constant::Digits(_) | Constant::Word(_)], _)
                )
        })
    }

    /// A selection that is apart from another only if both this one and the `other` are.
    pub(crate) fn or(mut self, other: &Self) -> Self {
        self.matches.retain(|column, taken| {
            let is_kept = !self.stores.contains_key(column) && !other.stores.contains_key(column);
            other.matches.get(column).filter(|_| is_kept).map(|more| taken.extend(more.iter().cloned())).is_some()
        });
        self
    }

    /// Whether a `later` statement takes no row that this one takes, neither as it was nor as this one leaves it.
    pub(crate) fn is_apart_from(&self, later: &Self) -> bool {
        later.matches.iter().any(|(column, wanted)| {
            let is_unwanted = |value: &Constant| wanted.iter().all(|it| it.differs_from(value));
            self.matches.get(column).is_some_and(|taken| taken.is_disjoint(wanted) && samples(taken).all(is_unwanted))
                && self.stores.get(column).is_none_or(|stored| stored.as_ref().is_some_and(is_unwanted))
        })
    }
}

/// One constant of each kind. Apart from being equal, two constants differ or not by their kinds.
fn samples(all: &BTreeSet<Constant>) -> impl Iterator<Item = &Constant> {
    [Constant::Null, Constant::Integer(i64::MIN), Constant::Digits(i64::MIN), Constant::Word(String::new())]
        .into_iter()
        .filter_map(|least| all.range(least..).next())
}

/// A condition with the columns of `table` in lower case and unqualified. In a subquery that could name another column.
fn spelled_alike(condition: &Expr, table: &str) -> String {
    let mut plain = condition.clone();
    let walked = visit_expressions_mut(&mut plain, |part| {
        if matches!(part, Expr::Subquery(_) | Expr::Exists { .. } | Expr::In { target: InTarget::Subquery(_), .. }) {
            return ControlFlow::Break(());
        }
        if let Some(column) = column_of(part, table) {
            *part = Expr::Identifier(Ident::with_quote('`', column.to_lowercase()));
        }
        ControlFlow::Continue(())
    });
    if walked.is_break() { condition } else { &plain }.to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_row_is_named_only_by_values_of_its_whole_key() {
        let key = [("id", KeyKind::Number), ("Code", KeyKind::Bytes)].map(|(name, kind)| KeyColumn {
            name: name.to_owned(),
            kind,
            nullable: false,
            descending: false,
        });
        for (condition, is_one) in [
            ("id = 1 AND code = 'a' AND n > 5", true),
            ("id = 1", false),
            ("id = 1 AND code = 0", false),
            ("id IN (1, 2) AND code = 'a'", false),
            ("id = 1 AND code = 'a' OR n = 1", false),
        ] {
            let selection =
                Selection::of(&format!("DELETE FROM t WHERE {condition}"), Dialect::new("10.11.19".parse().unwrap()));
            assert_eq!(selection.unwrap().finds_one_row(&key), is_one, "{condition}");
        }
    }
    use crate::sql::ServerVersion;

    fn selection(sql: &str) -> Selection {
        Selection::of(sql, Dialect::new(ServerVersion::new(10, 11, 19))).unwrap()
    }

    #[test]
    fn two_updates_are_apart_if_no_row_can_get_both() {
        let first = selection("UPDATE t SET s = 'open' WHERE s IN ('new', 'draft') AND n = 1");
        for (condition, expected) in [
            ("s = 'done'", true),
            ("s IS NULL", true),
            ("t.n = 2 AND s = 'open'", true),
            ("s = 'OPEN'", false),
            ("s = 'draft'", false),
            ("s = 'done' OR n = 2", false),
            ("s = 2", false),
            ("s = '2'", true),
            ("s = '0'", false),
            ("n = '01'", false),
            ("other = 2", false),
        ] {
            assert_eq!(
                first.is_apart_from(&selection(&format!("UPDATE t SET s = 1 WHERE {condition}"))),
                expected,
                "{condition}"
            );
        }
    }

    #[test]
    fn conditions_are_the_same_whatever_their_layout() {
        let copied = selection("INSERT INTO u SELECT * FROM t WHERE day<'2020' /* old */ and n");
        assert!(copied.has_same_condition(&selection("DELETE FROM t WHERE day < '2020'\nAND n")));
        assert!(copied.has_same_condition(&selection("DELETE s FROM t AS s WHERE (s.`N` AND `Day` < '2020')")));
        assert!(!copied.has_same_condition(&selection("DELETE FROM t WHERE day < '2020'")));
    }
}
