//! The columns that an UPDATE sets, and the values and rows that it reads.

use std::collections::BTreeSet;

use super::clauses::{Clauses, condition_place};
use super::{Change, Verb};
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
            let (target, value) = (&assignment[..sign], &assignment[sign + 1..]);
            if !target.iter().map(name).eq(value.iter().map(name)) || !value.last()?.is_name() {
                sets.insert(column.to_lowercase());
                // DEFAULT is not valid in a select list.
                values.extend(text_of(sql, value).filter(|value| !value.eq_ignore_ascii_case("DEFAULT")));
                words.extend(value.iter().map(name));
            }
        }
        let (from, to) = condition_place(sql, dialect);
        let written = if from == to { "TRUE" } else { &sql[from..to] };
        let only_where_null = match clauses.condition() {
            [column, is, null] if is.is_word(sql, "IS") && null.is_word(sql, "NULL") => Some(name(column)),
            _ => None,
        };
        // The newline ends a trailing line comment in the condition.
        let rows = format!("FROM {} WHERE ({written}\n)", text_of(sql, clauses.tables)?);
        Some(Self {
            sets,
            reads: format!("SELECT {} {rows}", values.join(", ")),
            rows,
            has_condition: from != to,
            only_where_null: only_where_null.filter(|column| !words.contains(column)),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::dml::change;
    use crate::sql::ServerVersion;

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
