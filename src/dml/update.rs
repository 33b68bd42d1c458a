//! The columns that an UPDATE sets, and the values and rows that it reads.

use std::collections::BTreeSet;

use super::clauses::{Clauses, condition_place};
use super::{Change, Verb};
use crate::ddl::model::same_name;
use crate::sql::{Dialect, Token, comma_separated, text_of, tokens};

/// What an UPDATE sets and reads. Names are in lower case.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UpdateShape {
    /// The columns that the UPDATE sets, except those set to themselves to suppress ON UPDATE.
    pub sets: BTreeSet<String>,
    /// A SELECT that reads the same columns and tables as the UPDATE's values and condition.
    pub reads: String,
    /// The `FROM .. WHERE ..` that selects the rows to be updated.
    pub rows: String,
    pub has_condition: bool,
    /// The column `c`, where the whole condition is `c IS NULL` and no assigned value reads `c`.
    pub only_where_null: Option<String>,
}

impl UpdateShape {
    /// `None` for other statements, and for an UPDATE that cannot run in chunks.
    pub fn of(change: &Change, sql: &str, dialect: Dialect) -> Option<Self> {
        let divisible = change.divisible.as_ref().ok().filter(|_| change.verb == Verb::Update)?;
        let all = tokens(sql, dialect);
        let clauses = Clauses::read(Verb::Update, sql, dialect, &all)?;
        let name = |token: &Token| token.unquoted(sql, dialect).to_lowercase();
        let (mut sets, mut values, mut words) = (BTreeSet::new(), vec!["1"], BTreeSet::new());
        for (assignment, column) in comma_separated(clauses.assignments).zip(&divisible.sets) {
            let sign = assignment.iter().position(|token| token.is_punct(b'='))?;
            let value = &assignment[sign + 1..];
            if !assigns_itself(assignment, sql, dialect) {
                sets.insert(column.to_lowercase());
                // DEFAULT is not valid in a select list.
                values.extend(text_of(sql, value).filter(|value| !value.eq_ignore_ascii_case("DEFAULT")));
                words.extend(value.iter().map(name));
            }
        }
        let (from, to) = condition_place(sql, dialect);
        let only_where_null = match clauses.condition() {
            [column, is, null] if is.is_word(sql, "IS") && null.is_word(sql, "NULL") => Some(name(column)),
            _ => None,
        };
        let rows = updated_rows_clause(sql, dialect)?;
        Some(Self {
            sets,
            reads: format!("SELECT {} {rows}", values.join(", ")),
            rows,
            has_condition: from != to,
            only_where_null: only_where_null.filter(|column| !words.contains(column)),
        })
    }
}

/// The `FROM .. WHERE ..` of the rows that an UPDATE changes. `None` for other statements.
pub(crate) fn updated_rows_clause(sql: &str, dialect: Dialect) -> Option<String> {
    let all = tokens(sql, dialect);
    let clauses = Clauses::read(Verb::Update, sql, dialect, &all).filter(|_| all[0].is_word(sql, "UPDATE"))?;
    let (from, to) = condition_place(sql, dialect);
    let written = if from == to { "TRUE" } else { &sql[from..to] };
    // The newline ends a trailing line comment in the condition.
    Some(format!("FROM {} WHERE ({written}\n)", text_of(sql, clauses.tables)?))
}

/// An UPDATE that fires the triggers of the rows which `sql` would change and which meet `condition`, and leaves their `column` as it is.
pub(crate) fn touching(sql: &str, dialect: Dialect, column: &str, condition: &str) -> Option<String> {
    let all = tokens(sql, dialect);
    let tables = text_of(sql, Clauses::read(Verb::Update, sql, dialect, &all)?.tables)?;
    let (from, to) = condition_place(sql, dialect);
    let written = if from == to { "TRUE" } else { &sql[from..to] };
    Some(format!("UPDATE {tables} SET {column} = {column} WHERE ({written}\n) AND {condition}"))
}

/// An UPDATE without its assignments to these columns. Blanks take their place, so that the positions in the text stay valid.
/// `None` if it then changes no column.
pub(crate) fn without_assignments(sql: &str, dialect: Dialect, columns: &[&str]) -> Option<String> {
    let all = tokens(sql, dialect);
    let clauses = Clauses::read(Verb::Update, sql, dialect, &all)?;
    let (mut text, mut rest) = (sql.to_owned(), clauses.assignments);
    let (mut has_assignment, mut changes_column) = (false, false);
    for (at, (assignment, column)) in comma_separated(rest).zip(clauses.assigned_columns()?).enumerate() {
        let (comma, after) = rest.split_at(usize::from(at > 0));
        rest = &after[assignment.len()..];
        let stays = !columns.iter().any(|it| same_name(it, &column));
        let comma = comma.iter().filter(|_| !(stays && has_assignment));
        for token in comma.chain(assignment.iter().filter(|_| !stays)) {
            let place = token.span.start as usize..token.span.end as usize;
            text.replace_range(place.clone(), &" ".repeat(place.len()));
        }
        has_assignment |= stays;
        changes_column |= stays && !assigns_itself(assignment, sql, dialect);
    }
    changes_column.then_some(text)
}

/// Whether an assignment is `c = c`, which only keeps ON UPDATE from setting the column.
pub(super) fn assigns_itself(assignment: &[Token], sql: &str, dialect: Dialect) -> bool {
    let name = |token: &Token| token.unquoted(sql, dialect).to_lowercase();
    assignment.iter().position(|token| token.is_punct(b'=')).is_some_and(|sign| {
        let (target, value) = (&assignment[..sign], &assignment[sign + 1..]);
        target.iter().map(name).eq(value.iter().map(name)) && value.last().is_some_and(|last| last.is_name())
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::dml::change;
    use crate::sql::ServerVersion;

    #[test]
    fn assignments_are_left_out_in_place() {
        let sql = "UPDATE t SET t.`A` = f('é', 1), b = 2 /* c */, c = (SELECT 1, 2), at = at WHERE a";
        for (columns, expected) in [
            (&["a"][..], Some("UPDATE t SET b = 2 /* c */, c = (SELECT 1, 2), at = at WHERE a")),
            (&["b"], Some("UPDATE t SET t.`A` = f('é', 1) /* c */, c = (SELECT 1, 2), at = at WHERE a")),
            (&["a", "b"], Some("UPDATE t SET /* c */ c = (SELECT 1, 2), at = at WHERE a")),
            (&["a", "b", "c"], None),
        ] {
            let left = without_assignments(sql, Dialect::new(ServerVersion::new(10, 11, 19)), columns);
            assert!(left.iter().all(|left| left.len() == sql.len()));
            assert_eq!(left.map(|it| Vec::from_iter(it.split_whitespace()).join(" ")).as_deref(), expected);
        }
    }

    #[test]
    fn names_that_are_keywords_end_no_clause() {
        let sql = "UPDATE t duplicate SET a = duplicate.order, b = duplicate.group WHERE duplicate.limit = 1";
        let dialect = Dialect::new(ServerVersion::new(10, 11, 19));
        let shape = UpdateShape::of(&change(sql, dialect).unwrap(), sql, dialect).unwrap();
        assert_eq!(Vec::from_iter(&shape.sets), ["a", "b"]);
        assert_eq!(shape.reads, format!("SELECT 1, duplicate.order, duplicate.group {}", shape.rows));
        assert_eq!(shape.rows, "FROM t duplicate WHERE ( duplicate.limit = 1\n)");
    }
}
