//! The values of a run: the string literals of its SETs and row changes. A finished run keeps none, and no report shows one.
//!
//! Definitions stay as they are, because the schema shows them anyway and `revert` needs them. So do the values of settings.
//! All that a run stores is JSON, and is masked without regard to its format, so that of earlier releases is covered too.

use std::collections::BTreeSet;
use std::ops::{Bound, Range};

use serde_json::Value;

use super::{ANY_VERSION, QUOTES, user_variable, without_strings};
use crate::sql::{Token, TokenKind, spliced, tokens};

const MASK: &str = "***";
/// The members that hold statements. Any other text is a message, or a piece of a statement.
const STATEMENT_MEMBERS: [&str; 7] = ["sql", "written", "execute", "sent", "session", "settings", "alters"];
/// The members that `revert` sends.
const INVERSE_MEMBERS: [&str; 2] = ["way_back", "old_texts"];
const DEFINITION_VERBS: &[&str] = &["ALTER", "CREATE", "DROP", "GRANT", "RENAME", "REVOKE", "TRUNCATE"];
/// The verbs by which a statement is recognised where a message quotes it.
const VALUE_VERBS: &[&str] =
    &["CALL", "DELETE", "DO", "EXECUTE", "INSERT", "LOAD", "REPLACE", "SELECT", "SET", "UPDATE"];
/// What stands before and after a value in the server's errors, and in those of our parser. It need not be a literal: it can come from a row.
const SERVER_QUOTATIONS: [(&str, &str); 5] = [
    ("Duplicate entry '", "' for key"),
    (" value: '", "' for "),
    (" string: '", "'"),
    (" near '", "' at line"),
    (" near `", "` ("),
];

/// The default knows no run. It still masks whole statements, and the values in the server's messages.
#[derive(Debug, Default)]
pub(crate) struct Values {
    /// Without quotes and white space, because a message puts a statement on one line.
    literals: BTreeSet<String>,
    /// The strings of definitions and settings, in the same form. They are not masked in messages.
    public: BTreeSet<String>,
    /// The user variables from which a setting gets its value.
    setting_variables: BTreeSet<String>,
    /// The `sql_mode` may have made a backslash an ordinary character, so it is unclear where a string with one ends.
    has_unclear_escapes: bool,
}

impl Values {
    /// The values of a stored plan.
    pub(crate) fn of(plan: &Value) -> Self {
        let (mut values, mut texts) = (Self::default(), BTreeSet::new());
        collect_texts(plan, "", &mut texts);
        values.has_unclear_escapes = texts
            .iter()
            .any(|(_, text)| text.as_bytes().windows(12).any(|word| word.eq_ignore_ascii_case(b"NO_BACKSLASH")));
        let statements = BTreeSet::from_iter(
            texts.iter().filter(|(member, _)| STATEMENT_MEMBERS.contains(member)).map(|(_, text)| *text),
        );
        // Each round follows the variables one assignment further back.
        let mut known = None;
        while known != Some(values.setting_variables.len()) {
            known = Some(values.setting_variables.len());
            for sql in statements.iter().filter(|sql| sql.contains('@')) {
                let read = values.classify(sql).into_iter().filter(|(_, place)| *place == Place::Setting);
                values.setting_variables.extend(read.filter_map(|(token, _)| user_variable(token, sql)));
            }
        }
        let inverses = texts.iter().filter(|(member, _)| INVERSE_MEMBERS.contains(member));
        for (sql, is_inverse) in statements.iter().map(|sql| (*sql, false)).chain(inverses.map(|it| (it.1, true))) {
            for (token, place) in values.classify(sql) {
                let Some(content) = content_of(token, sql) else { continue };
                let set = if place == Place::Value && !is_inverse { &mut values.literals } else { &mut values.public };
                set.insert(squeezed(&sql[content]));
                set.extend((token.kind == TokenKind::String).then(|| squeezed(&token.unquoted(sql, ANY_VERSION))));
            }
        }
        values.literals.retain(|literal| literal != MASK);
        values
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.literals.is_empty()
    }

    /// Masks the values in anything that a run stores or reports.
    pub(crate) fn mask(&self, json: &mut Value) {
        self.mask_member("", json);
    }

    fn mask_member(&self, member: &str, json: &mut Value) {
        match json {
            _ if INVERSE_MEMBERS.contains(&member) => {}
            Value::String(text) if !(text.contains(QUOTES) || text.contains("0x")) => {}
            Value::String(sql) if STATEMENT_MEMBERS.contains(&member) => *sql = self.masked_statement(sql),
            Value::String(text) => *text = self.masked_message(text),
            Value::Array(all) => all.iter_mut().for_each(|one| self.mask_member(member, one)),
            Value::Object(all) => all.iter_mut().for_each(|(member, one)| self.mask_member(member, one)),
            _ => {}
        }
    }

    fn masked_statement(&self, sql: &str) -> String {
        let in_values = self.classify(sql).into_iter().filter(|(_, place)| *place == Place::Value);
        let literals = Vec::from_iter(in_values.filter(|(token, _)| content_of(*token, sql).is_some()));
        if self.has_unclear_escapes && sql.contains('\\') && !literals.is_empty() {
            return without_strings(sql);
        }
        spliced(sql, literals.into_iter().map(|(token, _)| (token.span.range(), "'***'")))
    }

    /// A message without what it quotes of the run's literals, of a SET or a row change, or of a row.
    pub(crate) fn masked_message(&self, message: &str) -> String {
        let message = &without_server_quotations(message);
        let is_of_word = |char: char| char.is_alphanumeric() || char == '_';
        let (mut places, mut at, mut word, mut is_in_statement) = (Vec::new(), 0, "", false);
        while let Some(char) = message[at..].chars().next() {
            let (before, rest) = message.split_at(at);
            if is_of_word(char) {
                word = &rest[..rest.find(|next| !is_of_word(next)).unwrap_or(rest.len())];
                let is_one_of = |verbs: &[&str]| verbs.iter().any(|verb| *verb == word || verb.to_lowercase() == word);
                let may_begin =
                    before.is_empty() || ["`", "\n", ": ", "  ", "; "].iter().any(|it| before.ends_with(it));
                // A setting is no value, and advice such as that on a hang must stay whole.
                let begins = may_begin && is_one_of(VALUE_VERBS) && !rest.starts_with("SET GLOBAL ");
                is_in_statement = (is_in_statement || begins) && !is_one_of(DEFINITION_VERBS);
                if let Some(digits) = word.strip_prefix("0x").filter(|it| self.hides(it, false, is_in_statement)) {
                    places.push((at..at + 2 + digits.len(), "'***'"));
                }
                at += word.len();
                continue;
            }
            is_in_statement &= char != '\n';
            // After a word it is an apostrophe, unless that word is the prefix of a literal.
            let is_prefix = word.starts_with('_') || ["x", "b", "n"].iter().any(|it| it.eq_ignore_ascii_case(word));
            if QUOTES.contains(&char) && (is_prefix || !before.ends_with(is_of_word)) {
                let (content, is_closed) = quotation(rest, char);
                let cut = content.rfind("...").filter(|_| !self.literals.contains(&squeezed(content)));
                let beginning = &content[..cut.unwrap_or(content.len())];
                let is_hidden = self.hides(beginning, cut.is_some() || !is_closed, is_in_statement);
                if is_hidden {
                    let hidden = if is_closed { content } else { beginning };
                    places.push((at + 1..at + 1 + hidden.len(), MASK));
                }
                if is_closed && (is_hidden || self.public.contains(&squeezed(content))) {
                    at += content.len() + 1;
                } else if is_hidden {
                    at += beginning.len();
                }
            }
            at += char.len_utf8();
        }
        spliced(message, places)
    }

    /// Whether a quotation is masked. One that `is_cut` may be the beginning of a literal.
    fn hides(&self, content: &str, is_cut: bool, is_in_statement: bool) -> bool {
        let content_alone = squeezed(content);
        let is_in = |set: &BTreeSet<String>| {
            let mut from = set.range::<str, _>((Bound::Included(content_alone.as_str()), Bound::Unbounded));
            from.next().is_some_and(|it| *it == content_alone || is_cut && it.starts_with(&content_alone))
        };
        !content.is_empty() && !is_in(&self.public) && (is_in_statement || is_in(&self.literals))
    }

    /// The tokens of a text, which may have several statements, each with its place.
    fn classify(&self, sql: &str) -> Vec<(Token, Place)> {
        let all = tokens(sql, ANY_VERSION);
        let (mut placed, mut place, mut depth) = (Vec::with_capacity(all.len()), Place::Value, 0_usize);
        // In a block, SET assigns to local variables too.
        let (mut begins, mut is_set, mut is_in_block) = (true, false, false);
        for (at, &token) in all.iter().enumerate() {
            if std::mem::take(&mut begins) {
                // The body of a stored program has further statements.
                if token.is_word(sql, "CREATE") {
                    // The query of a CREATE TABLE gives rows.
                    let is_table = all[at..].iter().take(5).any(|token| token.is_word(sql, "TABLE"));
                    let query = all[at..].iter().position(|token| is_table && token.is_word(sql, "SELECT"));
                    let (definition, query) = all[at..].split_at(query.unwrap_or(all.len() - at));
                    placed.extend(definition.iter().map(|token| (*token, Place::Definition)));
                    placed.extend(query.iter().map(|token| (*token, Place::Value)));
                    break;
                }
                let is_definition = token.is_any(sql, DEFINITION_VERBS);
                is_set = token.is_word(sql, "SET") && !is_in_block;
                is_in_block |= !(is_set || is_definition || token.is_any(sql, &["USE", "LOCK", "UNLOCK"]));
                place = if is_definition { Place::Definition } else { Place::Value };
            }
            if token.is_punct(b'(') {
                depth += 1;
            } else if token.is_punct(b')') {
                depth = depth.saturating_sub(1);
            } else if token.is_punct(b';') || is_set && depth == 0 && token.is_word(sql, "FOR") {
                begins = true;
            } else if is_set && depth == 0 && (token.is_word(sql, "SET") || token.is_punct(b',')) {
                let assigned = all.get(at + 1).and_then(|next| user_variable(*next, sql));
                let is_setting = assigned.is_none_or(|name| self.setting_variables.contains(&name));
                place = if is_setting { Place::Setting } else { Place::Value };
            }
            placed.push((token, place));
        }
        placed
    }
}

/// What a token is part of.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Place {
    Definition,
    /// The assignment to a system variable.
    Setting,
    Value,
}

/// Collects the strings of a document, each with its member. All within an inverse has the inverse's member.
fn collect_texts<'j>(json: &'j Value, member: &'j str, texts: &mut BTreeSet<(&'j str, &'j str)>) {
    match json {
        Value::String(text) => drop(texts.insert((member, text))),
        Value::Array(all) => all.iter().for_each(|one| collect_texts(one, member, texts)),
        Value::Object(all) => {
            for (own, one) in all {
                collect_texts(one, if INVERSE_MEMBERS.contains(&member) { member } else { own }, texts);
            }
        }
        _ => {}
    }
}

/// Where the characters of a string or the digits of a hexadecimal or bit literal are. `None` for other tokens, and for `''`.
fn content_of(token: Token, sql: &str) -> Option<Range<usize>> {
    let (text, Range { start, end }) = (token.text(sql), token.span.range());
    let content = match (token.kind, text.find(QUOTES)) {
        (TokenKind::String | TokenKind::Number, Some(quote)) => {
            start + quote + 1..end - usize::from(text[quote + 1..].ends_with(QUOTES))
        }
        (TokenKind::Number, None) if text.starts_with("0x") => start + 2..end,
        _ => return None,
    };
    (!content.is_empty()).then_some(content)
}

/// What stands between the quote with which a text begins and the one that closes it, or else where it was cut off. Says which.
fn quotation(text: &str, quote: char) -> (&str, bool) {
    let mut chars = text.char_indices().skip(1).peekable();
    while let Some((at, char)) = chars.next() {
        if char == '\\' {
            chars.next();
        } else if matches!(char, '`' | '\n') && text[..at].ends_with("...") {
            return (&text[1..at], false);
        } else if char == quote && chars.next_if(|(_, next)| *next == quote).is_none() {
            return (&text[1..at], true);
        }
    }
    (&text[1..], false)
}

fn squeezed(text: &str) -> String {
    text.split_whitespace().collect()
}

fn without_server_quotations(message: &str) -> String {
    let mut message = message.to_owned();
    for (before, after) in SERVER_QUOTATIONS {
        let mut from = 0;
        while let Some(start) = message[from..].find(before).map(|found| from + found + before.len()) {
            let rest = &message[start..];
            let length = rest.find(after).or_else(|| rest.find(&after[..1])).unwrap_or(rest.len());
            message.replace_range(start..start + length, MASK);
            from = start + MASK.len();
        }
    }
    message
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn masked(mut stored: Value) -> Value {
        Values::of(&stored).mask(&mut stored);
        stored
    }

    #[test]
    fn a_statement_keeps_only_the_strings_of_definitions_and_settings() {
        for (sql, expected) in [
            (
                r#"UPDATE t SET a = 'it''s', b = "x\"y", c = '', n = 5"#,
                "UPDATE t SET a = '***', b = '***', c = '', n = 5",
            ),
            (
                "insert into t values (0xAB, x'CD', N'e', 'f'@'g')",
                "insert into t values ('***', '***', '***', '***'@'g')",
            ),
            (
                "SET @a = CONCAT('x', 'y'), sql_mode = 'ANSI', @b = 'z'",
                "SET @a = CONCAT('***', '***'), sql_mode = 'ANSI', @b = '***'",
            ),
            ("/*!40101 SET NAMES 'utf8', @a = 'x' */", "/*!40101 SET NAMES 'utf8', @a = '***' */"),
            ("SET STATEMENT time_zone = 'UTC' FOR CALL p('x')", "SET STATEMENT time_zone = 'UTC' FOR CALL p('***')"),
            (
                "BEGIN NOT ATOMIC DECLARE v TEXT; SET v = 'x'; END",
                "BEGIN NOT ATOMIC DECLARE v TEXT; SET v = '***'; END",
            ),
            (
                "SET @a = 'x'; ALTER TABLE t ALTER a SET DEFAULT 'y'",
                "SET @a = '***'; ALTER TABLE t ALTER a SET DEFAULT 'y'",
            ),
            (
                "CREATE PROCEDURE p() BEGIN DO 0; SET @a = 'x'; END",
                "CREATE PROCEDURE p() BEGIN DO 0; SET @a = 'x'; END",
            ),
            (
                "CREATE TABLE t (a TEXT DEFAULT 'x') SELECT 'y' AS a",
                "CREATE TABLE t (a TEXT DEFAULT 'x') SELECT '***' AS a",
            ),
            ("UPDATE t SET a = 'cut of", "UPDATE t SET a = '***'"),
        ] {
            assert_eq!(masked(json!({ "sql": sql }))["sql"], expected);
        }
    }

    #[test]
    fn revert_keeps_its_inverse_and_its_time_zone() {
        let stored = json!({
            "session": ["SET @z = '+02:00'", "SET @y = @z", "SET time_zone = @y"],
            "way_back": { "sql": "SET @x = 'old'; ALTER TABLE t ALTER a SET DEFAULT 'old'" },
        });
        assert_eq!(masked(stored.clone()), stored);
    }

    #[test]
    fn a_string_ends_nowhere_for_sure_without_backslash_escapes() {
        let stored = json!({ "session": ["SET sql_mode = 'NO_BACKSLASH_ESCAPES'"], "sql": r"DO 'a\', 'Ann'" });
        assert_eq!(masked(stored)["sql"], "DO '***'");
    }

    #[test]
    fn a_message_loses_literals_statements_and_the_values_of_rows() {
        let values = Values::of(&json!([
            { "sql": "UPDATE t SET name = 'Ann\n O''Hara', k = 0xAB12, state = 'new'" },
            { "sql": "ALTER TABLE t ADD state CHAR(3) DEFAULT 'new'" },
        ]));
        for (message, expected) in [
            (
                "The table's `name = 'Ann O''Hara'` and 0xAB12 stay 'new'.",
                "The table's `name = '***'` and '***' stay 'new'.",
            ),
            ("It has `name = 'Ann O...` in it.", "It has `name = '***...` in it."),
            ("Duplicate entry 'O'Hara-1' for key 'name'", "Duplicate entry '***' for key 'name'"),
            ("It cannot parse it near `n = 'Bob'` (f.sql:1).", "It cannot parse it near `***` (f.sql:1)."),
            ("Incorrect integer value: 'Bob' for column `a`", "Incorrect integer value: '***' for column `a`"),
            (
                "Not run: `insert into t values ('Bob', 'Cy...`.\nSee 'x'.",
                "Not run: `insert into t values ('***', '***...`.\nSee 'x'.",
            ),
            ("Not run: `ALTER TABLE t ALTER a SET DEFAULT 'x'`", "Not run: `ALTER TABLE t ALTER a SET DEFAULT 'x'`"),
            ("Table 'shop.é' doesn't exist", "Table 'shop.é' doesn't exist"),
        ] {
            assert_eq!(values.masked_message(message), expected);
            assert_eq!(values.masked_message(expected), expected);
        }
    }

    #[test]
    fn advice_to_change_a_setting_stays_whole() {
        let advice =
            "When n1 reports non-Primary, run `SET GLOBAL wsrep_provider_options = 'pc.bootstrap=YES'` on n1 only.";
        assert_eq!(Values::default().masked_message(advice), advice);
    }
}
