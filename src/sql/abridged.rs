//! A long statement without the bulk of its values, for readers that ask what it names and calls.
//!
//! A tree takes some forty times the memory of its text, and a list of tokens up to twelve times. The rows of a dump need neither.

use std::borrow::Cow;

use foldhash::HashSet;

use super::{Dialect, Lexer, Parentheses, Token, TokenKind};

/// A shorter statement, or a shorter value, is left as it is.
const MIN_BYTES_TO_ABRIDGE: usize = 4096;

/// The statement with one row of VALUES for each shape of row, one value of each list after IN, and no long value. It names the
/// same tables, columns, functions and variables. It is never sent, and places in it are not those of the statement.
pub(crate) fn abridged(sql: &str, dialect: Dialect) -> Cow<'_, str> {
    if sql.len() <= MIN_BYTES_TO_ABRIDGE {
        return Cow::Borrowed(sql);
    }
    let mut text = String::new();
    let mut rows = Rows::default();
    let mut last: [Option<Token>; 2] = [None; 2];
    let mut in_list = false;
    for token in Lexer::new(sql, dialect).filter(|token| token.kind != TokenKind::Comment) {
        if token.kind == TokenKind::CommentMark {
            return Cow::Borrowed(sql);
        }
        let [earlier, previous] = last;
        last = [previous, Some(token)];
        if token.is_punct(b'(') || token.is_punct(b')') {
            in_list = token.is_punct(b'(') && previous.is_some_and(|word| word.is_word(sql, "IN"));
        }
        if in_list && is_value(token) && previous.is_some_and(|it| it.is_punct(b',')) && earlier.is_some_and(is_value) {
            text.pop();
            continue;
        }
        let start = text.len();
        if previous.is_some_and(|previous| previous.span.end < token.span.start) && !token.is_punct(b',') {
            text.push(' ');
        }
        text.push_str(if is_value(token) && token.span.range().len() > MIN_BYTES_TO_ABRIDGE {
            "''"
        } else {
            token.text(sql)
        });
        if let Some(row) = rows.start_of_repeated_row(sql, token, start) {
            text.truncate(row);
        }
    }
    Cow::Owned(text)
}

fn is_value(token: Token) -> bool {
    matches!(token.kind, TokenKind::String | TokenKind::Number)
}

/// Follows the rows after VALUES.
#[derive(Default)]
struct Rows {
    parentheses: Parentheses,
    is_inside: bool,
    is_listing: bool,
    /// Where the comma before this row stands in the abridged text.
    comma: Option<usize>,
    /// The row so far, without its values.
    shape: String,
    shapes: HashSet<String>,
}

impl Rows {
    /// Takes the token that stands at `at`. Where it ends a row of a shape that was seen, says where that row begins.
    fn start_of_repeated_row(&mut self, sql: &str, token: Token, at: usize) -> Option<usize> {
        let was_inside = std::mem::replace(&mut self.is_inside, !self.parentheses.advance_is_top_level(token));
        if self.is_inside {
            let is_constant = is_value(token) || token.is_punct(b'-') || token.is_any(sql, &["NULL", "TRUE", "FALSE"]);
            if self.is_listing && !is_constant {
                self.shape.extend([token.text(sql), " "]);
            }
            return None;
        }
        if !was_inside {
            self.comma = token.is_punct(b',').then_some(at);
            self.is_listing = self.is_listing && token.is_punct(b',') || token.is_any(sql, &["VALUES", "VALUE"]);
            // `ON DUPLICATE KEY UPDATE a = VALUES(a), b = ..` has a word after its comma, which ends the list.
            return None;
        }
        let is_new = !self.shapes.contains(&self.shape) && self.shapes.insert(self.shape.clone());
        self.shape.clear();
        self.comma.take().filter(|_| self.is_listing && !is_new)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sql::ServerVersion;

    #[test]
    fn what_is_named_stays() {
        let rows = ",\n(2, NULL), (-3, 'b') /* c */".repeat(500);
        let values = ", 7".repeat(2000);
        for (sql, short) in [
            (
                format!(
                    "INSERT INTO t (a, b) VALUES (1, 'a'){rows}, (@v, f(1)){rows}, (@v, f(2)), ((SELECT 1 FROM u), 1)"
                ),
                "INSERT INTO t (a, b) VALUES (1, 'a'), (@v, f(1)), ((SELECT 1 FROM u), 1)",
            ),
            (
                format!("INSERT INTO t VALUES (1, 2){rows} ON DUPLICATE KEY UPDATE a = VALUES(a), b = VALUES(a)"),
                "INSERT INTO t VALUES (1, 2) ON DUPLICATE KEY UPDATE a = VALUES(a), b = VALUES(a)",
            ),
            (
                format!("DELETE FROM t WHERE a IN (1{values}, b, 2) AND f(1, 2)"),
                "DELETE FROM t WHERE a IN (1, b, 2) AND f(1, 2)",
            ),
            (format!("UPDATE t SET a = '{values}'"), "UPDATE t SET a = ''"),
        ] {
            assert_eq!(abridged(&sql, Dialect::new(ServerVersion::new(10, 11, 19))), short);
        }
    }
}
