//! The session state that SQL reads and leaves: user variables, and values such as `LAST_INSERT_ID()`.

use std::collections::BTreeSet;

use crate::ddl::ast::Kind;
use crate::sql::{Cursor, Dialect, Function, Span, Token, TokenKind, abridged, body, replaced, text_of, tokens};

/// How a text uses its session. Variables are the user's own, in lower case and without `@`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SessionUse {
    /// Every user variable that the SQL names.
    pub names: BTreeSet<String>,
    /// The variables that the SQL reads.
    pub reads: BTreeSet<String>,
    /// The variables that the SQL may set.
    pub sets: BTreeSet<String>,
    /// The SQL reads a result of an earlier statement: `LAST_INSERT_ID()`, `ROW_COUNT()`, ...
    pub looks_back: bool,
    /// The SQL reads the clock or draws a random number.
    pub is_volatile: bool,
    /// The SQL has a FROM, so it may read a table.
    pub reads_tables: bool,
}

impl SessionUse {
    /// Reads a statement, an expression or a stored program.
    pub fn of(sql: &str, dialect: Dialect) -> Self {
        let sql = &*abridged(sql, dialect);
        let tokens = tokens(sql, dialect);
        let words = Cursor::new(sql, dialect, &tokens);
        let mut found = Self::default();
        // Whether the tokens are inside the variable list after INTO.
        let mut into = false;
        for (at, token) in tokens.iter().enumerate() {
            if let Some(name) = variable(token, sql) {
                let begins = at > 0 && (tokens[at - 1].is_word(sql, "SET") || words.punct_at(at - 1, b','));
                let is_set = into || words.punct_at(at + 1, b':') || begins && words.punct_at(at + 1, b'=');
                // After a comma `@a = 1` may be a comparison.
                if !is_set || !into && at > 0 && words.punct_at(at - 1, b',') && !tokens[0].is_word(sql, "SET") {
                    found.reads.insert(name.clone());
                }
                found.sets.extend(is_set.then(|| name.clone()));
                found.names.insert(name);
                continue;
            }
            into = token.is_word(sql, "INTO") || into && token.is_punct(b',');
            if token.kind != TokenKind::Word {
                continue;
            }
            let word = token.text(sql).to_ascii_lowercase();
            let is_called = words.punct_at(at + 1, b'(') || word.starts_with("current_");
            let looks_back = is_called && Function::LooksBack.applies_to(&word);
            found.looks_back |= looks_back;
            found.is_volatile |= is_called
                && !looks_back
                && Function::Volatile.applies_to(&word)
                && !Function::OfTheRun.applies_to(&word);
            found.reads_tables |= word == "from";
        }
        found
    }

    /// Whether the SQL depends on its session, and would behave differently in a new one.
    pub fn needs_session(&self) -> bool {
        self.looks_back || !self.names.is_empty()
    }
}

/// The name of the user variable in a token, in lower case and without `@`.
fn variable(token: &Token, sql: &str) -> Option<String> {
    let name = token.text(sql);
    let is_one = token.kind == TokenKind::Variable && !name.starts_with("@@");
    is_one.then(|| name.trim_start_matches('@').trim_matches(['`', '\'', '"']).to_lowercase())
}

/// Replaces `ROW_COUNT()` with `count`, because no statement can set that value and every statement resets it. In a block, only
/// the first statement is changed: later ones ask about the block's own statements.
pub(crate) fn with_row_count(sql: &str, dialect: Dialect, count: i64) -> String {
    let tokens = tokens(sql, dialect);
    let mut end = u32::MAX;
    if crate::ddl::parse(sql, dialect).kind == Kind::Compound {
        let declares = |span: &Span| span.of(sql).get(..7).is_some_and(|word| word.eq_ignore_ascii_case("DECLARE"));
        let first = body(sql, dialect).into_iter().find(|span| !declares(span)).map(|span| span.end);
        let repeats = tokens.iter().find(|token| token.is_any(sql, &["LOOP", "REPEAT", "WHILE"]));
        end = first.into_iter().chain(repeats.map(|word| word.span.start)).min().unwrap_or(end);
    }
    replaced(sql, &tokens, |at, token| {
        let words = Cursor::new(sql, dialect, &tokens);
        let is_built_in =
            token.span.start < end && token.is_word(sql, "ROW_COUNT") && (at == 0 || !words.punct_at(at - 1, b'.'));
        (is_built_in && words.punct_at(at + 1, b'(') && words.punct_at(at + 2, b')'))
            .then(|| (3, format!("CAST({count} AS SIGNED)")))
    })
}

/// The expressions by which SQL reads the value that its session has last drawn from a sequence. None if it draws one itself.
pub(crate) fn last_sequence_values(sql: &str, dialect: Dialect) -> Vec<&str> {
    let all = tokens(sql, dialect);
    let words = Cursor::new(sql, dialect, &all);
    let is_phrase = |at: usize, first: &str| words.over(&all[at..]).is_phrase(&[first, "VALUE", "FOR"]);
    if (0..all.len()).any(|at| is_phrase(at, "NEXT") || all[at].is_word(sql, "NEXTVAL")) {
        return Vec::new();
    }
    let reading = |at: usize| {
        let place = if is_phrase(at, "PREVIOUS") {
            at..at + if words.punct_at(at + 4, b'.') { 6 } else { 4 }
        } else if all[at].is_word(sql, "LASTVAL") && words.punct_at(at + 1, b'(') {
            at..at + if words.punct_at(at + 3, b'.') { 6 } else { 4 }
        } else if dialect.oracle && at >= 2 && all[at].is_word(sql, "CURRVAL") && words.punct_at(at - 1, b'.') {
            at - if at >= 4 && words.punct_at(at - 3, b'.') { 4 } else { 2 }..at + 1
        } else {
            return None;
        };
        text_of(sql, all.get(place)?)
    };
    (0..all.len()).filter_map(reading).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sql::ServerVersion;

    fn dialect() -> Dialect {
        Dialect::new(ServerVersion::new(10, 11, 19))
    }

    #[test]
    fn the_last_values_of_sequences_are_found() {
        for (sql, expected) in [
            (
                "INSERT INTO t SELECT PREVIOUS VALUE FOR d.s, lastval(`u`) FROM v",
                &["PREVIOUS VALUE FOR d.s", "lastval(`u`)"][..],
            ),
            ("INSERT INTO t VALUES (NEXT VALUE FOR s, PREVIOUS VALUE FOR s)", &[]),
            ("UPDATE t SET lastval = 'LASTVAL(s)'", &[]),
        ] {
            assert_eq!(last_sequence_values(sql, dialect()), expected, "{sql}");
        }
    }

    #[test]
    fn variables_are_read_or_set() {
        let words = |names: &BTreeSet<String>| names.iter().cloned().collect::<Vec<_>>().join(" ");
        for (sql, reads, sets) in [
            ("SET @A = @b + 1, @c := 2", "b", "a c"),
            ("SELECT a, b INTO @x, @`y` FROM t WHERE c = @z", "z", "x y"),
            ("UPDATE t SET n = (@n := @n + 1)", "n", "n"),
            ("INSERT INTO t VALUES (@@port, '@no', @yes)", "yes", ""),
        ] {
            let found = SessionUse::of(sql, dialect());
            assert_eq!((words(&found.reads).as_str(), words(&found.sets).as_str()), (reads, sets), "{sql}");
        }
    }

    #[test]
    fn only_the_function_is_replaced() {
        let sql = "INSERT INTO t (row_count) VALUES (ROW_COUNT( ) + d.row_count(), 'ROW_COUNT()')";
        let expected = "INSERT INTO t (row_count) VALUES (CAST(7 AS SIGNED) + d.row_count(), 'ROW_COUNT()')";
        assert_eq!(with_row_count(sql, dialect(), 7), expected);
        let block = |first: &str| {
            format!("BEGIN NOT ATOMIC DECLARE n INT; SET n = {first}; DELETE FROM t; SET n = ROW_COUNT(); END")
        };
        assert_eq!(with_row_count(&block("ROW_COUNT()"), dialect(), 7), block("CAST(7 AS SIGNED)"));
    }

    #[test]
    fn a_value_is_volatile_if_another_session_of_the_run_may_get_another() {
        for (value, is_volatile, looks_back) in [
            ("NOW()", true, false),
            ("CURRENT_TIMESTAMP", true, false),
            ("CONCAT('a', uuid())", true, false),
            ("CONCAT('now()', 1)", false, false),
            ("(SELECT uuid FROM t)", false, false),
            ("DATABASE()", false, false),
            ("LAST_INSERT_ID()", false, true),
        ] {
            let found = SessionUse::of(&format!("SET @a = {value}"), dialect());
            assert_eq!((found.is_volatile, found.looks_back), (is_volatile, looks_back), "{value}");
        }
    }
}
