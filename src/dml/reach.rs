//! How many rows of its tables a row change touches, as far as its text shows.

use super::clauses::{Clauses, ident};
use super::depth::MAX_NESTING;
use crate::ddl::ast::{Ident, ObjectName};
use crate::sql::{Token, TokenKind, closing_paren_index, find_word, up_to, word_separated};

/// How many rows of its tables a statement changes, as far as its text shows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Reach {
    /// Some, or an unknown number.
    Some,
    /// Every row that lacks a value or differs from a given one: often most of the table.
    Most,
    /// Every row.
    All,
}

/// A callback that says whether a column of a table holds the given value in every row. The value `None` is NULL.
pub(crate) type Holds<'a> = &'a dyn Fn(&ObjectName, &Ident, Option<&str>) -> bool;

impl Clauses<'_> {
    /// How many rows the statement changes, and the tables that decide it. `None` where they are few, or it reads none.
    pub(crate) fn reach(&self, holds: Holds<'_>) -> Option<(Reach, Vec<ObjectName>)> {
        const JOINS: &[&str] = &["JOIN", "LEFT", "RIGHT", "INNER", "CROSS", "STRAIGHT_JOIN"];
        if self.tables.is_empty() || self.is_limited() || self.gathers_one_row() {
            return None;
        }
        let joins = word_separated(self.tables, self.text, &["ON"]).skip(1).map(|on| up_to(on, self.text, JOINS));
        let names = self.table_names();
        let holds = &|name: &Ident, value: Option<&str>| names.iter().any(|table| holds(table, name, value));
        let context = ConditionScope { several: names.len() > 1, holds, nesting: 0 };
        let reach = joins.chain([self.condition()]).map(|part| self.reach_of_condition(part, &context)).min();
        Some((reach.unwrap_or(Reach::All), names))
    }

    /// How many rows a WHERE or ON condition matches.
    fn reach_of_condition(&self, condition: &[Token], context: &ConditionScope<'_>) -> Reach {
        let text = self.text;
        if find_word(condition, text, &["XOR"]) < condition.len() {
            return Reach::Some;
        }
        let all = |part| word_separated(part, text, &["AND"]).map(|part| self.reach_of_term(part, context)).min();
        word_separated(condition, text, &["OR"]).filter_map(all).max().unwrap_or(Reach::All)
    }

    /// How many rows a single term of a condition matches: one without a top-level AND or OR.
    fn reach_of_term(&self, part: &[Token], context: &ConditionScope<'_>) -> Reach {
        let text = self.text;
        if part.is_empty() {
            return Reach::All;
        }
        if context.nesting > MAX_NESTING {
            return Reach::Some;
        }
        if part.first().is_some_and(|token| token.is_punct(b'(')) && closing_paren_index(part) + 1 == part.len() {
            let inside = ConditionScope { nesting: context.nesting + 1, ..*context };
            return self.reach_of_condition(&part[1..part.len() - 1], &inside);
        }
        let is = |word: &str| part.iter().any(|token| token.is_word(text, word));
        let sign = |byte: u8| part.iter().position(|token| token.is_punct(byte));
        let is_value =
            |token: &Token| matches!(token.kind, TokenKind::String | TokenKind::Number | TokenKind::Variable);
        if let [table @ .., name, is, null] = part
            && table.len() <= 2
            && table.last().is_none_or(|token| token.is_punct(b'.'))
            && is.is_word(text, "IS")
            && null.is_word(text, "NULL")
            && ident(*name, text, self.dialect).is_some_and(|name| (context.holds)(&name, None))
        {
            return Reach::All;
        }
        if let Some((name, value)) = self.literal_assignment(part)
            && (context.holds)(&name, Some(&value))
        {
            return Reach::All;
        }
        // An unfiltered `IN (SELECT ..)` may match most of the rows.
        let listed_whole = is("IN") && is("SELECT") && !["NOT", "WHERE", "HAVING"].into_iter().any(is);
        if listed_whole || is("IS") || sign(b'!').is_some() || sign(b'<').is_some() && sign(b'>').is_some() {
            return Reach::Most;
        }
        // `id > 0` matches every row. It is written to satisfy a client that insists on a key in the condition.
        let words: Vec<&str> = part.iter().map(|token| token.text(text).trim_matches('`')).collect();
        if let [.., name, ">", "0"] | [.., name, ">", "=", "0" | "1"] = words[..]
            && last_word(name) == "id"
        {
            return Reach::All;
        }
        match sign(b'=') {
            // Neither a join condition (`a.x = b.x`) nor `1 = 1` filters rows.
            Some(at) if part.iter().all(is_value_or_equal) => {
                let (one, other) = (&part[..at], &part[at + 1..]);
                let same = one.len() == 1 && other.len() == 1 && one[0].text(text) == other[0].text(text);
                if same { Reach::All } else { Reach::Some }
            }
            Some(_) if context.several && !part.iter().any(is_value) && sign(b'(').is_none() => Reach::All,
            None if part.len() == 1 && (is("TRUE") || is_value(&part[0])) => Reach::All,
            _ => Reach::Some,
        }
    }
}

/// What is known about the tables that a condition refers to.
struct ConditionScope<'a> {
    /// The statement has several tables, so an equality may be a join condition.
    several: bool,
    /// Whether a column holds the given value in every row.
    holds: &'a dyn Fn(&Ident, Option<&str>) -> bool,
    /// How many parentheses stand around the condition.
    nesting: usize,
}

fn is_value_or_equal(token: &Token) -> bool {
    matches!(token.kind, TokenKind::String | TokenKind::Number | TokenKind::Punct(b'='))
}

/// The last word of a name, in small letters: `version` of `jiveVersion` and of `roundcube-version`.
pub(crate) fn last_word(name: &str) -> String {
    let start = name.char_indices().rev().skip(1).find(|(_, char)| !char.is_alphanumeric());
    let word = start.map_or(name, |(at, char)| &name[at + char.len_utf8()..]);
    let capital = word.char_indices().rev().find(|(_, char)| char.is_uppercase()).map_or(0, |(at, _)| at);
    if word.chars().all(|char| !char.is_lowercase()) { word.to_lowercase() } else { word[capital..].to_lowercase() }
}
