//! What the text of a row change says about how many rows it can change.

use super::parsed;
use super::sizes::TableSize;
use crate::ddl::ast::Kind;
use crate::dml::{Clauses, Name, SessionUse, Verb};
use crate::plan::side_effect;
use crate::sql::{self, Dialect, Lexer, Parentheses, Token, TokenKind};

/// Which rows a statement changes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Extent {
    /// It lists so many.
    Listed(u64),
    /// All of one table.
    WholeTable,
    /// Those of one table that meet a condition, which compares at least these columns with constants.
    Matching(Vec<String>),
    /// Those that a join, a query or a file gives.
    Unknown,
    /// It is a CALL or a block, which may commit by itself, and whose answer does not count its rows.
    Program,
}

#[derive(Clone, Debug)]
pub(super) struct Shape {
    /// `None` for a statement that cannot be read here.
    pub(super) verb: Option<Verb>,
    pub(super) changed: Vec<Name>,
    pub(super) extent: Extent,
    /// An attempt that was rolled back leaves nothing in the session that the next one would see.
    pub(super) may_run_again: bool,
    /// It may give new values to rows that exist.
    pub(super) may_update: bool,
    pub(super) may_call_function: bool,
    /// Its answer is a result, without a count.
    returns_rows: bool,
}

impl Shape {
    pub(super) fn of(text: &str, dialect: Dialect) -> Self {
        let short = &*sql::abridged(text, dialect);
        let tokens = sql::tokens(short, dialect);
        let returns_rows = tokens.iter().any(|token| token.is_word(short, "RETURNING"));
        let may_update = tokens.iter().any(|token| token.is_any(short, &["UPDATE", "REPLACE"]));
        let may_call_function = side_effect(short, dialect).is_some();
        let Some(change) = parsed::change(short, dialect) else {
            let is_program = crate::ddl::parse(short, dialect).kind != Kind::Dml;
            let extent = if is_program { Extent::Program } else { Extent::Unknown };
            let changed = Vec::from_iter(loaded_table(short, dialect, &tokens));
            return Self {
                verb: None,
                changed,
                extent,
                may_run_again: false,
                may_update,
                may_call_function,
                returns_rows,
            };
        };
        let extent = match change.verb {
            _ if change.lists => Extent::Listed(listed_rows(text, dialect)),
            Verb::Insert | Verb::Replace => Extent::Unknown,
            verb => Clauses::read(verb, short, dialect, &tokens).map_or(Extent::Unknown, |it| extent_of(&it)),
        };
        let session = if change.needs_session { SessionUse::of(short, dialect) } else { SessionUse::default() };
        let may_run_again = session.sets.is_empty() && !session.looks_back;
        Self {
            verb: Some(change.verb),
            changed: change.changed,
            extent,
            may_run_again,
            may_update,
            may_call_function,
            returns_rows,
        }
    }

    /// The most rows of its own table that it changes, where the server need not be asked for that.
    pub(super) fn at_most(&self, table: &TableSize) -> Option<u64> {
        match &self.extent {
            Extent::Listed(rows) => Some(*rows),
            Extent::Matching(columns) if !table.key.is_empty() && table.key.iter().all(|it| columns.contains(it)) => {
                Some(1)
            }
            // Statistics can be off by half.
            Extent::WholeTable | Extent::Matching(_) => table.rows.map(|rows| rows.saturating_mul(2)),
            Extent::Unknown | Extent::Program => None,
        }
    }

    /// Whether it may change rows of other tables: through a trigger, or by deleting parents.
    pub(super) fn passes_on(&self, table: &TableSize) -> bool {
        table.has_triggers || table.has_children && matches!(self.verb, Some(Verb::Delete | Verb::Replace))
    }

    /// Whether the count in its answer may lack rows. An UPDATE of a key cascades too, but seldom.
    pub(super) fn may_hide_rows(&self, table: &TableSize) -> bool {
        let may_cascade = table.has_children && self.verb == Some(Verb::Update);
        self.extent == Extent::Program || self.returns_rows || self.passes_on(table) || may_cascade
    }
}

/// The extent of an UPDATE or a DELETE.
fn extent_of(clauses: &Clauses<'_>) -> Extent {
    let text = clauses.text;
    let joins = |token: &Token| token.is_punct(b',') || token.is_any(text, &["JOIN", "STRAIGHT_JOIN"]);
    let mut condition = clauses.condition();
    if clauses.tables.iter().any(joins) {
        return Extent::Unknown;
    }
    if condition.is_empty() && !clauses.is_limited() {
        return Extent::WholeTable;
    }
    if let [open, inner @ .., _] = condition
        && open.is_punct(b'(')
        && sql::closing_paren_index(condition) == inner.len() + 1
    {
        condition = inner;
    }
    if sql::find_outside(condition, |token| token.is_any(text, &["OR", "XOR"]) || token.is_punct(b'|')).is_some() {
        return Extent::Matching(Vec::new());
    }
    let compared_column = |term: &[Token]| {
        let [qualifier @ .., column, equals, value] = term else { return None };
        let is_constant = matches!(value.kind, TokenKind::Number | TokenKind::String | TokenKind::Punct(b'?'));
        let is_column =
            column.is_name() && qualifier.chunks(2).all(|two| matches!(two, [_, dot] if dot.is_punct(b'.')));
        (is_column && equals.is_punct(b'=') && is_constant)
            .then(|| column.unquoted(text, clauses.dialect).to_lowercase())
    };
    Extent::Matching(sql::word_separated(condition, text, &["AND"]).filter_map(compared_column).collect())
}

/// How many rows an INSERT lists. Each but the first follows a comma.
fn listed_rows(text: &str, dialect: Dialect) -> u64 {
    let mut parentheses = Parentheses::default();
    let outside = Lexer::new(text, dialect).significant().filter(|token| parentheses.advance_is_top_level(*token));
    let list = outside.skip_while(|token| !token.is_any(text, &["VALUES", "VALUE"])).skip(1);
    1 + list.take_while(|token| token.kind != TokenKind::Word).filter(|token| token.is_punct(b',')).count() as u64
}

/// The table of `LOAD DATA .. INTO TABLE`.
fn loaded_table(text: &str, dialect: Dialect, tokens: &[Token]) -> Option<Name> {
    let name = |token: &Token| token.unquoted(text, dialect).into_owned();
    tokens.first().filter(|first| first.is_word(text, "LOAD"))?;
    match tokens.get(sql::find_word(tokens, text, &["TABLE"]) + 1..)? {
        [database, dot, table, ..] if dot.is_punct(b'.') => Some((Some(name(database)), name(table))),
        [table, ..] => Some((None, name(table))),
        [] => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sql::ServerVersion;

    #[test]
    fn a_key_a_list_or_the_table_bounds_the_rows() {
        let table = TableSize { rows: Some(500), key: vec!["a".into(), "b".into()], ..TableSize::default() };
        for (text, most) in [
            ("UPDATE t SET v = 1 WHERE a = 1 AND `t`.`B` = 'x'", Some(1)),
            ("DELETE FROM t WHERE (a = ? AND b = ? AND v > 0)", Some(1)),
            ("UPDATE t SET v = 1 WHERE a = 1", Some(1_000)),
            ("UPDATE t SET v = 1 WHERE a = 1 AND b = 2 AND v OR w", Some(1_000)),
            ("UPDATE t SET v = 1 WHERE a = 1 AND NOT b = 2", Some(1_000)),
            ("UPDATE t SET v = 1 WHERE a = 1 AND b = v", Some(1_000)),
            ("UPDATE t JOIN u USING (v) SET u.w = 1 WHERE a = 1 AND b = 2", None),
            ("INSERT INTO t (a, b) VALUES (1, 2), (3, f(4, 5)) ON DUPLICATE KEY UPDATE v = 1, w = 2", Some(2)),
            ("INSERT INTO t SET a = 1, b = 2", Some(1)),
            ("INSERT INTO t SELECT * FROM u", None),
            ("LOAD DATA INFILE 'f' INTO TABLE t", None),
        ] {
            let shape = Shape::of(text, Dialect::new(ServerVersion::new(10, 11, 19)));
            assert_eq!((shape.at_most(&table), shape.changed.is_empty()), (most, false), "{text}");
        }
    }
}
