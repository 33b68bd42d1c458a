//! The statements that a stored program or a block runs.

use super::blocks::Blocks;
use crate::sql::lexer::TokenKind;
use crate::sql::{Dialect, Span, tokens};

/// Words that open or close a part of a block, and begin no statement of their own.
const BLOCK_PART_WORDS: &[&str] = &["END", "ELSEIF", "ELSIF", "ELSE", "UNTIL", "WHEN"];

/// The simple statements in the body of CREATE PROCEDURE and its kin, or of BEGIN NOT ATOMIC, in the order of the text:
/// each from its first word to the last one before its semicolon. Blocks are opened, so of `IF a THEN b; END IF` only `b` is
/// given. Nothing is said about which of them run.
pub fn body(text: &str, dialect: Dialect) -> Vec<Span> {
    let mut blocks = Blocks::new(dialect.oracle);
    let mut found = Vec::new();
    let mut open: Option<Span> = None;
    // `:=` looks like the end of a label up to its second character.
    let mut held = None;
    for token in tokens(text, dialect) {
        if token.is_punct(b';') {
            found.extend(open.take());
            if blocks.is_open() {
                blocks.semicolon();
            }
            continue;
        }
        let (in_body, depth, starts) = (blocks.is_in_body(), blocks.depth(), blocks.expects_statement());
        match token.kind {
            TokenKind::Word => blocks.word(token.text(text)),
            TokenKind::Punct(byte) => blocks.read_other_token(Some(byte)),
            _ => blocks.read_other_token(None),
        }
        if token.is_punct(b'=') && held.is_some() {
            open = held.take();
        }
        held = None;
        let begins =
            blocks.is_in_body() && (starts || !in_body) && !blocks.expects_statement() && blocks.depth() == depth;
        if begins && token.kind == TokenKind::Word && !token.is_any(text, BLOCK_PART_WORDS) {
            open = Some(token.span);
        } else if blocks.is_in_body() && blocks.expects_statement() {
            // After a label, a condition or the opening of a block.
            held = open.take().filter(|_| token.is_punct(b':'));
        } else if let Some(open) = &mut open {
            open.end = token.span.end;
        }
    }
    found.extend(open);
    found
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sql::ServerVersion;

    #[test]
    fn statements_are_found_whatever_stands_around_them() {
        for (text, expected) in [
            ("CREATE PROCEDURE p() ALTER TABLE t FORCE", &["ALTER TABLE t FORCE"][..]),
            ("CREATE PROCEDURE p(a INT) BEGIN a 1; b; END", &["a 1", "b"]),
            (
                "CREATE PROCEDURE p() l: BEGIN IF x = IF(1,2,3) THEN a; ELSEIF y THEN b; ELSE c; END IF; d; END l",
                &["a", "b", "c", "d"],
            ),
            (
                "CREATE PROCEDURE p() BEGIN CASE x WHEN 1 THEN a; ELSE b; END CASE; SELECT CASE 1 WHEN 1 THEN 2 END; END",
                &["a", "b", "SELECT CASE 1 WHEN 1 THEN 2 END"],
            ),
            (
                "CREATE PROCEDURE p() BEGIN REPEAT a; UNTIL b END REPEAT; l: LOOP c; LEAVE l; END LOOP; END",
                &["a", "c", "LEAVE l"],
            ),
            (
                "BEGIN NOT ATOMIC WHILE a DO b; END WHILE; SET @a := 1; SET @b = 2; END",
                &["b", "SET @a := 1", "SET @b = 2"],
            ),
            ("IF a THEN b; END IF", &["b"]),
            (
                "CREATE PROCEDURE p() BEGIN DECLARE a INT DEFAULT 1; DECLARE EXIT HANDLER FOR SQLEXCEPTION ROLLBACK; END",
                &["DECLARE a INT DEFAULT 1", "ROLLBACK"],
            ),
            ("CREATE PROCEDURE p() BEGIN a", &["a"]),
            ("CREATE TABLE t (a INT)", &[]),
            ("ALTER TABLE t FORCE", &[]),
        ] {
            let spans = body(text, Dialect::new(ServerVersion::new(10, 11, 19)));
            let found: Vec<&str> = spans.into_iter().map(|span| span.of(text)).collect();
            assert_eq!(found, expected, "{text}");
        }
    }
}
