//! A statement without its values, as an application would write it. Statements that differ only in these share one.

use std::fmt::Write;

use mysql_async::Value;

use crate::sql::{Dialect, ServerVersion, Token, TokenKind, tokens};

const DIALECT: Dialect = Dialect::new(ServerVersion::new(10, 11, 0));

pub(super) struct Template<'a> {
    /// The text before each value, and after the last one.
    pieces: Vec<&'a str>,
    pub(super) values: Vec<Value>,
}

impl<'a> Template<'a> {
    /// `None` unless `sql` is one query or row change. Only literals that surely are values become parameters.
    pub(super) fn of(sql: &'a str) -> Option<Self> {
        let tokens = tokens(sql, DIALECT);
        let is_any = |token: &Token, texts: &[&str]| texts.iter().any(|it| token.text(sql).eq_ignore_ascii_case(it));
        let is_single = tokens.iter().all(|token| token.kind != TokenKind::Punct(b';'));
        if !is_single || !is_any(tokens.first()?, &["SELECT", "INSERT", "REPLACE", "UPDATE", "DELETE"]) {
            return None;
        }
        let (mut template, mut taken) = (Self { pieces: Vec::new(), values: Vec::new() }, 0);
        let (mut depth, mut has_values, mut has_condition) = (0, false, false);
        for (at, pair) in tokens.windows(2).enumerate() {
            let (before, token) = (&pair[0], &pair[1]);
            depth += i32::from(is_any(before, &["("])) - i32::from(is_any(before, &[")"]));
            has_values = is_any(before, &["VALUES"]) || (has_values && !is_any(before, &["ON"]));
            has_condition |= is_any(before, &["WHERE", "SELECT"]);
            let is_in_row = has_values && depth == 1 && is_any(before, &["(", ","]);
            let is_whole = tokens.get(at + 2).is_none_or(|after| is_any(after, &[",", ")", "WHERE"]));
            let value = match token.kind {
                TokenKind::Number
                    if is_in_row || is_any(before, &["=", "<", ">", "+", "-", "BETWEEN", "AND", "LIMIT"]) =>
                {
                    token.text(sql).parse().ok().map(Value::Int)
                }
                // A procedure's parameter would be compared in its own collation.
                TokenKind::String if is_whole && !has_condition && (is_in_row || is_any(before, &["="])) => {
                    plain_text(token.text(sql)).map(Value::from)
                }
                _ => None,
            };
            if let Some(value) = value {
                template.pieces.push(&sql[taken..token.span.range().start]);
                template.values.push(value);
                taken = token.span.range().end;
            }
        }
        template.pieces.push(&sql[taken..]);
        Some(template)
    }

    pub(super) fn sql_with_placeholders(&self) -> String {
        self.pieces.join("?")
    }

    /// What follows the name in CREATE PROCEDURE.
    pub(super) fn procedure(&self) -> String {
        let (mut parameters, mut body) = (Vec::new(), self.pieces[0].to_owned());
        for (number, (value, piece)) in self.values.iter().zip(&self.pieces[1..]).enumerate() {
            let kind = if matches!(value, Value::Int(_)) { "BIGINT" } else { "TEXT CHARSET utf8mb4" };
            parameters.push(format!("value_{number} {kind}"));
            let _ = write!(body, "value_{number}{piece}");
        }
        format!("({}) SQL SECURITY INVOKER {body}", parameters.join(", "))
    }

    pub(super) fn call(&self, procedure: &str) -> String {
        format!("CALL {procedure}({})", vec!["?"; self.values.len()].join(", "))
    }
}

/// The content of a string in single quotes that has no escapes.
fn plain_text(literal: &str) -> Option<&str> {
    literal.strip_prefix('\'')?.strip_suffix('\'').filter(|text| !text.contains(['\\', '\'']))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_values_become_parameters() {
        for (sql, prepared) in [
            (
                "update t set n = n + 1, s = 'a', at = now(3) where id = 7",
                "update t set n = n + ?, s = ?, at = now(3) where id = ?",
            ),
            (
                "INSERT INTO t VALUES (1, 'a', LEFT('b', 2), 1.5, -3)",
                "INSERT INTO t VALUES (?, ?, LEFT('b', 2), 1.5, -?)",
            ),
            (
                "SELECT 1 FROM t WHERE s = 'a' ORDER BY 1 LIMIT 5, 1",
                "SELECT 1 FROM t WHERE s = 'a' ORDER BY 1 LIMIT ?, 1",
            ),
            (
                "UPDATE t SET a = 'it''s', b = _binary 'x', c = 0x01",
                "UPDATE t SET a = 'it''s', b = _binary 'x', c = 0x01",
            ),
        ] {
            assert_eq!(Template::of(sql).unwrap().sql_with_placeholders(), prepared);
        }
        for sql in ["commit", "set @a = 1", "DELETE FROM t; DELETE FROM u", ""] {
            assert!(Template::of(sql).is_none(), "{sql}");
        }
    }

    #[test]
    fn a_procedure_takes_the_values() {
        let template = Template::of("UPDATE t SET s = 'a' WHERE id = 7").unwrap();
        assert_eq!(
            template.procedure(),
            "(value_0 TEXT CHARSET utf8mb4, value_1 BIGINT) SQL SECURITY INVOKER UPDATE t SET s = value_0 WHERE id = value_1"
        );
        assert_eq!((template.call("p"), template.values), ("CALL p(?, ?)".to_owned(), vec!["a".into(), Value::Int(7)]));
    }
}
