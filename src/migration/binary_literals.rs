//! The raw bytes that a dump has in the literals of its rows. Statements travel as text, so these are written in hexadecimal.

use crate::ddl::ast::Body;
use crate::sql::{self, Dialect, ServerVersion, TokenKind, spliced};

/// The file with an equal hexadecimal literal for each literal of an INSERT or REPLACE that is not UTF-8.
///
/// That is only done where the file says what such bytes are: by `_binary`, by `SET NAMES binary` or `latin1`, or by being a dump.
/// In any other file they are more likely letters in an unknown encoding, and stay to be refused.
pub(crate) fn with_hexadecimal_literals(bytes: Vec<u8>) -> Vec<u8> {
    if std::str::from_utf8(&bytes).is_ok() {
        return bytes;
    }
    // Each byte is one character of this text.
    let text = String::from_iter(bytes.into_iter().map(char::from));
    let as_bytes = |text: &str| Vec::from_iter(text.chars().map(|char| char as u8));
    let is_dump = text.contains("/*!40101 SET NAMES ");
    let (mut edits, mut charset, mut is_overridden) = (Vec::new(), String::new(), false);
    for statement in sql::split(&text, &Dialect::new(ServerVersion::new(11, 8, 99))).statements() {
        let (sql, tokens) = (statement.text, statement.tokens());
        if !tokens.first().is_some_and(|verb| verb.is_any(sql, &["INSERT", "REPLACE"])) {
            let Body::Set(assignments) = crate::ddl::parse(sql, statement.dialect).body else { continue };
            for one in assignments {
                let value = one.value.of(sql).trim_matches(['\'', '"']);
                match one.name.as_str() {
                    "names" => (charset, is_overridden) = (value.to_lowercase(), false),
                    // A dump sets these around a definition, and restores them from a variable.
                    "character_set_client" | "character_set_connection" => is_overridden = !value.starts_with('@'),
                    _ => {}
                }
            }
            continue;
        }
        for pair in tokens.windows(2).filter(|pair| pair[1].kind == TokenKind::String) {
            let value = as_bytes(&pair[1].unquoted(sql, statement.dialect));
            let introducer = match charset.as_str() {
                _ if std::str::from_utf8(&value).is_ok() || !pair[1].text(sql).starts_with(['\'', '"']) => continue,
                _ if pair[0].is_any(sql, &["_binary", "_latin1"]) => "",
                _ if is_overridden => continue,
                "binary" => "",
                "latin1" => "_latin1 ",
                "utf8" | "utf8mb3" | "utf8mb4" if is_dump => "",
                _ => continue,
            };
            let span = pair[1].span.range();
            let literal = format!(" {introducer}x'{}'", hex::encode(value));
            edits.push((statement.offset + span.start..statement.offset + span.end, literal));
        }
    }
    as_bytes(&spliced(&text, edits))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_bytes_that_the_file_explains_are_rewritten() {
        for (head, value, expected) in [
            ("/*!40101 SET NAMES utf8mb4 */;", &b"'\xff\\0\\'''a'"[..], &b" x'ff00272761'"[..]),
            ("/*!40101 SET NAMES binary*/;", b"\"\xff\\\"\"", b" x'ff22'"),
            ("SET NAMES latin1;", b"'caf\xe9'", b" _latin1 x'636166e9'"),
            ("", b"_binary'\xff'", b"_binary x'ff'"),
            ("SET NAMES latin1;", b"_latin1'\xe9'", b"_latin1 x'e9'"),
            ("SET NAMES latin1; SET character_set_client = cp1251;", b"'\xe9'", b"'\xe9'"),
            ("SET NAMES utf8mb4;", b"'caf\xe9'", b"'caf\xe9'"),
            ("", b"'caf\xe9'", b"'caf\xe9'"),
        ] {
            let file = |value: &[u8]| [head.as_bytes(), "INSERT INTO t VALUES ('é',".as_bytes(), value, b");"].concat();
            assert_eq!(with_hexadecimal_literals(file(value)), file(expected), "{head}");
        }
    }
}
