//! An UPDATE in its pieces.

use std::collections::BTreeSet;

use super::{Change, Verb};
use crate::sql::{Dialect, Token, comma_separated, find_outside, text_of, tokens};

/// What an UPDATE sets and reads. Names are in lower case.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UpdateShape {
    /// The columns that it sets, without those that it sets to themselves so that ON UPDATE leaves them alone.
    pub sets: BTreeSet<String>,
    /// A query that reads what its values and its condition read.
    pub reads: String,
    /// `FROM .. WHERE ..`: its rows.
    pub rows: String,
    /// It has a WHERE.
    pub has_condition: bool,
    /// Its whole condition is that this column is NULL, and no value reads the column.
    pub only_where_null: Option<String>,
}

impl UpdateShape {
    /// `None` for other statements, and for an UPDATE that cannot be divided.
    pub fn of(change: &Change, sql: &str, dialect: Dialect) -> Option<Self> {
        let divisible = change.divisible.as_ref().ok().filter(|_| change.verb == Verb::Update)?;
        let all = tokens(sql, dialect);
        let ends = find_outside(&all, |token| token.is_word(sql, "WHERE") || token.is_punct(b';')).unwrap_or(all.len());
        let set = find_outside(&all[..ends], |token| token.is_word(sql, "SET"))?;
        let name = |token: &Token| token.unquoted(sql, dialect).to_lowercase();
        let (mut sets, mut values, mut words) = (BTreeSet::new(), vec!["1"], BTreeSet::new());
        for (assignment, column) in comma_separated(&all[set + 1..ends]).zip(&divisible.sets) {
            let sign = assignment.iter().position(|token| token.is_punct(b'='))?;
            let (target, value) = (&assignment[..sign], &assignment[sign + 1..]);
            if !target.iter().map(name).eq(value.iter().map(name)) || !value.last()?.is_name() {
                sets.insert(column.to_lowercase());
                // DEFAULT is no expression of a query.
                values.extend(text_of(sql, value).filter(|value| !value.eq_ignore_ascii_case("DEFAULT")));
                words.extend(value.iter().map(name));
            }
        }
        let tables = all[1..set].iter().position(|token| !token.is_any(sql, &["LOW_PRIORITY", "IGNORE"]))? + 1;
        let (from, to) = condition(sql, dialect);
        let written = if from == to { "TRUE" } else { &sql[from..to] };
        let only_where_null = match all.get(ends + 1..).unwrap_or_default() {
            [column, is, null] if is.is_word(sql, "IS") && null.is_word(sql, "NULL") => Some(name(column)),
            _ => None,
        };
        // A comment may end the line.
        let rows = format!("FROM {} WHERE ({written}\n)", text_of(sql, &all[tables..set])?);
        Some(Self {
            sets,
            reads: format!("SELECT {} {rows}", values.join(", ")),
            rows,
            has_condition: from != to,
            only_where_null: only_where_null.filter(|column| !words.contains(column)),
        })
    }
}

/// The condition of the outermost WHERE, or the place where one would stand.
pub(super) fn condition(sql: &str, dialect: Dialect) -> (usize, usize) {
    let tokens = tokens(sql, dialect);
    // A `;` stands at the end where the delimiter is another one.
    let last = tokens.iter().rev().find(|token| !token.is_punct(b';'));
    let end = last.map_or(sql.len(), |token| token.span.end as usize);
    match find_outside(&tokens, |token| token.is_word(sql, "WHERE")) {
        Some(at) => (tokens[at].span.end as usize, end),
        None => (end, end),
    }
}
