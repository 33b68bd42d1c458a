//! The clauses of INSERT, REPLACE, UPDATE and DELETE, for both `lint` and `plan`.
//!
//! They are read from tokens. That is fast, accepts any text, and keeps the positions at which a chunk's key range is inserted.

use super::Verb;
use crate::ddl::ast::{Ident, ObjectName};
use crate::sql::{
    Cursor, Dialect, Function, Lexer, Token, TokenKind, abridged, closing_paren_index, comma_separated, find_outside,
    find_word, text_of, tokens, up_to, word_separated,
};

/// Words between the verb and the table.
const MODIFIERS: &[&str] = &["LOW_PRIORITY", "DELAYED", "HIGH_PRIORITY", "QUICK", "IGNORE", "INTO", "FROM"];
/// Words that end a condition.
const AFTER_CONDITION: &[&str] = &["GROUP", "ORDER", "HAVING", "LIMIT", "UNION", "EXCEPT", "INTERSECT"];

/// The beginning of a row change: its verb and first table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Head {
    pub verb: Verb,
    pub table: ObjectName,
    /// The token after the table name.
    pub next: Option<Token>,
}

impl Head {
    /// Parses the verb and the table, and stops there: one INSERT of a dump can be a megabyte long.
    pub(crate) fn read(sql: &str, dialect: Dialect) -> Option<Self> {
        let mut tokens = Lexer::new(sql, dialect).significant();
        let verb = Verb::of_word(tokens.next()?.text(sql))?;
        let of_history = usize::from(verb == Verb::Delete && super::DeleteHistory::read(sql, dialect).is_some());
        let mut rest = tokens.skip(of_history).skip_while(|token| token.is_any(sql, MODIFIERS));
        let mut name = ident(rest.next()?, sql, dialect)?;
        let (mut database, mut next) = (None, rest.next());
        if next.is_some_and(|token| token.is_punct(b'.')) {
            database = Some(std::mem::replace(&mut name, ident(rest.next()?, sql, dialect)?));
            next = rest.next();
        }
        // `DELETE a FROM users AS a ..`
        if verb == Verb::Delete && next.is_some_and(|next| next.is_word(sql, "FROM")) {
            let mut names =
                rest.filter(|token| !token.is_word(sql, "AS")).map_while(|token| ident(token, sql, dialect));
            if let Some((table, _)) = names.next().zip(names.next()).filter(|(_, alias)| alias.value == name.value) {
                (database, name) = (None, table);
            }
        }
        Some(Self { verb, table: ObjectName { database, name }, next })
    }

    /// Whether an INSERT writes out its rows, instead of taking them from a query.
    pub(crate) fn lists_rows(&self, sql: &str, dialect: Dialect) -> bool {
        // Do not tokenize past VALUES: the list may be a megabyte long.
        let first_row = self.next.is_some_and(|next| next.is_any(sql, &["VALUES", "SET"]));
        let mut before_values = Lexer::new(sql, dialect).take_while(|token| !token.is_word(sql, "VALUES"));
        first_row || !before_values.any(|token| token.is_word(sql, "SELECT"))
    }
}

/// The token as an unquoted identifier; `None` if it is not a name.
pub(crate) fn ident(token: Token, sql: &str, dialect: Dialect) -> Option<Ident> {
    token.is_name().then(|| Ident { value: token.unquoted(sql, dialect).into_owned(), span: token.span })
}

/// The columns, in lower case, that an UPDATE or an ON DUPLICATE KEY UPDATE sets. `None` for other statements.
pub(crate) fn updated_columns(verb: Verb, sql: &str, dialect: Dialect) -> Option<Vec<String>> {
    const UPSERT: [&str; 4] = ["ON", "DUPLICATE", "KEY", "UPDATE"];
    let sql = &*abridged(sql, dialect);
    let all = tokens(sql, dialect);
    if verb == Verb::Update {
        return Clauses::read(verb, sql, dialect, &all)?.assigned_columns();
    }
    let at = Cursor::new(sql, dialect, &all).find_phrase(&UPSERT)?;
    assigned_columns(up_to(&all[at + UPSERT.len()..], sql, &["RETURNING"]), sql, dialect)
}

fn assigned_columns(assignments: &[Token], sql: &str, dialect: Dialect) -> Option<Vec<String>> {
    let name = |part: &[Token]| {
        let equal = part.iter().position(|token| token.is_punct(b'=') || token.is_punct(b':'))?;
        Some(ident(*part[..equal].last()?, sql, dialect)?.value.to_lowercase())
    };
    comma_separated(assignments).map(name).collect()
}

/// The clauses of a row change, as slices of tokens. An absent clause is empty.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Clauses<'t> {
    pub(crate) text: &'t str,
    pub(crate) dialect: Dialect,
    /// The list of tables that the statement scans. For an INSERT, those of its SELECT.
    pub(crate) tables: &'t [Token],
    /// What follows SET in an UPDATE.
    pub(crate) assignments: &'t [Token],
    /// What the query of an INSERT selects.
    selected: &'t [Token],
    /// From WHERE, or from what follows it, to the end: `WHERE .. ORDER BY .. LIMIT ..`.
    filter: &'t [Token],
    /// The whole statement without ON DUPLICATE KEY UPDATE and RETURNING.
    all: &'t [Token],
}

impl<'t> Clauses<'t> {
    /// `None` for an INSERT without a query, and for an UPDATE without SET. CREATE TABLE .. SELECT is read as an INSERT.
    pub(crate) fn read(verb: Verb, text: &'t str, dialect: Dialect, all: &'t [Token]) -> Option<Self> {
        let (all, cursor) = (up_to(all, text, &["RETURNING"]), Cursor::new(text, dialect, all));
        let end = cursor.find_phrase(&["ON", "DUPLICATE", "KEY"]).or_else(|| cursor.find_punct(b';'));
        let all = end.and_then(|end| all.get(..end)).unwrap_or(all);
        let at_word = |tokens: &'t [Token], words: &[&str]| tokens.split_at(find_word(tokens, text, words));
        let at_filter = |tokens| at_word(tokens, &[&["WHERE"], AFTER_CONDITION].concat());
        let (mut assignments, mut selected) = Default::default();
        let (tables, filter) = match verb {
            Verb::Insert | Verb::Replace => {
                let from;
                (selected, from) = at_word(after_select(all, text)?, &["FROM"]);
                at_filter(from.get(1..).unwrap_or_default())
            }
            Verb::Update => {
                let modifiers = all.iter().skip(1).take_while(|token| token.is_any(text, &["LOW_PRIORITY", "IGNORE"]));
                let (tables, set) = at_word(all.get(1 + modifiers.count()..)?, &["SET"]);
                let filter;
                (assignments, filter) = at_filter(set.get(1..)?);
                (tables, filter)
            }
            Verb::Delete => at_filter(all.get(1..)?),
        };
        Some(Self { text, dialect, tables, assignments, selected, filter, all })
    }

    /// What follows WHERE.
    pub(crate) fn condition(&self) -> &'t [Token] {
        up_to(self.filter, self.text, AFTER_CONDITION).get(1..).unwrap_or_default()
    }

    /// The `FROM .. WHERE .. ORDER BY .. LIMIT ..` of a query for the rows that the statement finds.
    pub(super) fn row_source_sql(&self) -> Option<String> {
        let (text, mut tables) = (self.text, self.tables);
        if self.all.first()?.is_word(text, "DELETE") {
            tables = tables.get(find_word(tables, text, &["FROM"]) + 1..)?;
            // After a JOIN, USING belongs to that.
            let using = find_word(tables, text, &["USING", "JOIN", "STRAIGHT_JOIN"]);
            if tables.get(using).is_some_and(|word| word.is_word(text, "USING")) {
                tables = &tables[using + 1..];
            }
        }
        Some(format!("FROM {} {}", text_of(text, tables)?, text_of(text, self.filter).unwrap_or_default()))
    }

    /// Whether a LIMIT bounds the statement's rows. A subquery's LIMIT counts only in a derived table that the statement joins.
    pub(crate) fn is_limited(&self) -> bool {
        [self.all, self.filter].iter().any(|tokens| find_word(tokens, self.text, &["LIMIT"]) < tokens.len())
            || self.tables.iter().any(|token| token.is_word(self.text, "LIMIT"))
    }

    /// Whether the SELECT returns a single row: it has no GROUP BY, and calls an aggregate outside subqueries and windows.
    pub(crate) fn gathers_one_row(&self) -> bool {
        let mut cursor = Cursor::new(self.text, self.dialect, self.selected);
        while let Some(token) = cursor.peek(0) {
            if token.is_punct(b'(') && cursor.is_any_at(1, &["SELECT", "WITH"]) {
                cursor.skip_parens();
                continue;
            }
            cursor.bump();
            let is_aggregate = token.kind == TokenKind::Word && Function::Aggregate.applies_to(token.text(self.text));
            if is_aggregate && cursor.skip_parens().is_some() && !cursor.is("OVER") {
                return find_word(self.filter, self.text, &["GROUP"]) == self.filter.len();
            }
        }
        false
    }

    /// The tables that the statement scans.
    pub(crate) fn table_names(&self) -> Vec<ObjectName> {
        tables_in(self.tables, self.text, self.dialect)
    }

    /// The columns, in lower case, to which an UPDATE gives values.
    pub(crate) fn assigned_columns(&self) -> Option<Vec<String>> {
        assigned_columns(self.assignments, self.text, self.dialect)
    }

    /// The columns that an UPDATE sets, with their values; `None` unless every value is a literal.
    pub(crate) fn literal_assignments(&self) -> Option<Vec<(Ident, String)>> {
        comma_separated(self.assignments).map(|part| self.literal_assignment(part)).collect()
    }

    /// Parses `a = 1` or `t.a = 'x'` into the column and the literal.
    pub(crate) fn literal_assignment(&self, part: &[Token]) -> Option<(Ident, String)> {
        let (before, [name, equal, value]) = part.split_last_chunk()?;
        let plain = equal.is_punct(b'=') && before.last().is_none_or(|token| token.is_punct(b'.'));
        let written = matches!(value.kind, TokenKind::String | TokenKind::Number);
        let value = || value.unquoted(self.text, self.dialect).into_owned();
        Some((ident(*name, self.text, self.dialect).filter(|_| plain && written)?, value()))
    }
}

/// What follows the first SELECT of `INSERT .. SELECT`, which may stand in parentheses.
fn after_select<'t>(all: &'t [Token], text: &str) -> Option<&'t [Token]> {
    all.get(find_word(all, text, &["SELECT"]) + 1..).or_else(|| {
        let select = all.iter().position(|token| token.is_word(text, "SELECT"))?;
        let open = all.get(select.checked_sub(1)?..)?;
        open.get(2..closing_paren_index(open))
    })
}

/// The tables of a list such as `a, b AS c JOIN d ON ..`.
pub(crate) fn tables_in(tokens: &[Token], text: &str, dialect: Dialect) -> Vec<ObjectName> {
    const BETWEEN_TABLES: &[&str] = &["JOIN", "STRAIGHT_JOIN", "FROM", "USING"];
    let table = |part: &[Token]| {
        let mut names = part.iter().skip_while(|token| token.is_any(text, MODIFIERS));
        let name = ident(*names.next()?, text, dialect)?;
        Some(match names.next().zip(names.next()).filter(|(dot, _)| dot.is_punct(b'.')) {
            Some((_, table)) => ObjectName { database: Some(name), name: ident(*table, text, dialect)? },
            None => ObjectName { database: None, name },
        })
    };
    comma_separated(tokens).flat_map(|part| word_separated(part, text, BETWEEN_TABLES)).filter_map(table).collect()
}

/// A query that returns at least one row for each row that the statement writes.
pub(crate) fn written_rows_query(sql: &str, dialect: Dialect) -> Option<String> {
    let tokens = tokens(sql, dialect);
    let verb = Verb::of_word(tokens.first()?.text(sql))?;
    let clauses @ Clauses { all, .. } = Clauses::read(verb, sql, dialect, &tokens)?;
    if verb.inserts() {
        let query = all.iter().position(|token| token.is_any(sql, &["SELECT", "WITH"]))?;
        let opening = all[..query].iter().rev().take_while(|token| token.is_punct(b'(')).count();
        return text_of(sql, &all[query - opening..]).map(ToOwned::to_owned);
    }
    Some(format!("SELECT 1 {}", clauses.row_source_sql()?))
}

/// The byte range of the outermost WHERE condition; without one, an empty range where it would stand.
pub(crate) fn condition_place(sql: &str, dialect: Dialect) -> (usize, usize) {
    let tokens = tokens(sql, dialect);
    let upsert = Cursor::new(sql, dialect, &tokens).find_phrase(&["ON", "DUPLICATE", "KEY"]);
    let mut tokens = &tokens[..upsert.unwrap_or(tokens.len())];
    if tokens.first().and_then(|first| Verb::of_word(first.text(sql))).is_some_and(Verb::inserts) {
        tokens = after_select(tokens, sql).unwrap_or(tokens);
    }
    let tokens = up_to(tokens, sql, &["ORDER"]);
    // The text can end in `;` when the file uses another DELIMITER.
    let last = tokens.iter().rev().find(|token| !token.is_punct(b';'));
    let end = last.map_or(sql.len(), |token| token.span.end as usize);
    match find_outside(tokens, |token| token.is_word(sql, "WHERE")) {
        Some(at) => (tokens[at].span.end as usize, end),
        None => (end, end),
    }
}

/// What stands before the statement's own LIMIT; `None` where it has none.
pub(crate) fn without_limit(sql: &str, dialect: Dialect) -> Option<String> {
    let tokens = tokens(sql, dialect);
    let at = find_outside(&tokens, |token| token.is_word(sql, "LIMIT"))?;
    text_of(sql, &tokens[..at]).map(ToOwned::to_owned)
}
