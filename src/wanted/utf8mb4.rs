//! The schema that `--to-utf8mb4` leads to: the present one, with each collation replaced by its like in utf8mb4.

use super::{Declared, Schema};
use crate::sql::{Dialect, ServerVersion, Token, TokenKind, spliced, tokens};
use crate::verify::ObjectKind;

/// The first release with a case-sensitive collation of utf8mb4 that is not binary.
const HAS_UCA1400: ServerVersion = ServerVersion::new(10, 10, 0);

pub(crate) fn in_utf8mb4(present: &Schema) -> Schema {
    let converted = |declared: &Declared| match declared.object.kind {
        ObjectKind::Table => Declared { sql: with_utf8mb4(&declared.sql, declared.dialect), ..declared.clone() },
        _ => declared.clone(),
    };
    present.iter().map(|(object, declared)| (object.clone(), converted(declared))).collect()
}

/// A definition as the server prints it, with utf8mb4 in the place of each other character set of a column, table or database.
/// A TEXT column gets the next larger type, as under CONVERT TO, so that it still holds as many characters.
pub(crate) fn with_utf8mb4(sql: &str, dialect: Dialect) -> String {
    let (words, mut expressions) = words_and_expressions(sql, dialect);
    let named = |words: &[Token]| words.array_windows().find_map(|three| named_charset(three, sql));
    let of_table = words.iter().rposition(|token| token.is_word(sql, "CHARSET")).and_then(|at| named(&words[at - 1..]));
    let widened = words.split(|token| token.is_punct(b',') || token.is_punct(b'(')).filter_map(|column| {
        let [_, data_type, ..] = column else { return None };
        let own = column.split(|token| token.is_punct(b')')).next().and_then(named);
        let has_shorter_characters = !["utf8mb4", "utf16", "utf16le", "utf32", "binary"].contains(&own.or(of_table)?);
        let larger = match data_type.text(sql) {
            "tinytext" => "text",
            "text" => "mediumtext",
            "mediumtext" => "longtext",
            _ => return None,
        };
        has_shorter_characters.then(|| (data_type.span.range(), larger.to_owned()))
    });
    // A COLLATE in an expression follows its column, unless the expression chooses a character set itself.
    let chooses = |token: &Token| {
        token.is_any(sql, &["USING", "CHARSET"]) || token.kind == TokenKind::Word && token.text(sql).starts_with('_')
    };
    expressions.retain(|expression| !expression.iter().any(chooses));
    let converted =
        expressions.iter().chain([&words]).flat_map(|it| it.array_windows()).filter_map(|three @ [_, word, name]| {
            named_charset(three, sql).filter(|charset| *charset != "binary")?;
            let new = match word.is_word(sql, "COLLATE") {
                true => format!("utf8mb4_{}", like_of(name.text(sql), dialect.version)?),
                false => "utf8mb4".to_owned(),
            };
            Some((name.span.range(), new))
        });
    let mut edits = Vec::from_iter(widened.chain(converted));
    edits.sort_by_key(|(range, _)| range.start);
    spliced(sql, edits)
}

/// The tokens of a definition without `=`. Those in parentheses within its list of columns stand apart.
fn words_and_expressions(sql: &str, dialect: Dialect) -> (Vec<Token>, Vec<Vec<Token>>) {
    let (mut words, mut expressions, mut depth) = (Vec::new(), Vec::<Vec<Token>>::new(), 0);
    for token in tokens(sql, dialect).into_iter().filter(|token| token.text(sql) != "=") {
        let (opens, closes) = (token.is_punct(b'('), token.is_punct(b')'));
        depth += i32::from(opens);
        expressions.extend((opens && depth == 2).then(Vec::new));
        expressions.last_mut().filter(|_| depth >= 2).unwrap_or(&mut words).push(token);
        depth -= i32::from(closes);
    }
    (words, expressions)
}

/// The character set, if the last of the tokens names one or a collation.
fn named_charset<'s>([before, word, name]: &[Token; 3], sql: &'s str) -> Option<&'s str> {
    let is_named =
        word.is_any(sql, &["CHARSET", "COLLATE"]) || before.is_word(sql, "CHARACTER") && word.is_word(sql, "SET");
    name.text(sql).split('_').next().filter(|_| is_named)
}

/// The end of the name of the collation of utf8mb4 that compares most like this one.
fn like_of(collation: &str, version: ServerVersion) -> Option<&str> {
    let (charset, kind) = collation.split_once('_')?;
    let is_unicode = ["utf8", "utf16", "utf32", "ucs2"].iter().any(|family| charset.starts_with(family));
    Some(match kind {
        _ if is_unicode && !kind.contains("mysql500") => kind,
        "bin" | "nopad_bin" => kind,
        _ if kind.ends_with("_cs") && version >= HAS_UCA1400 => "uca1400_as_cs",
        _ if kind.ends_with("_cs") => "bin",
        _ if kind.contains("nopad") => "general_nopad_ci",
        _ => "general_ci",
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_collation_keeps_its_kind() {
        for (old, new) in [
            ("CHARACTER SET latin1 COLLATE latin1_bin", "CHARACTER SET utf8mb4 COLLATE utf8mb4_bin"),
            ("DEFAULT CHARSET=latin1 COLLATE=latin1_swedish_ci", "DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_general_ci"),
            ("COLLATE utf8mb3_unicode_ci", "COLLATE utf8mb4_unicode_ci"),
            ("COLLATE latin1_general_cs", "COLLATE utf8mb4_uca1400_as_cs"),
            ("COLLATE utf8mb4_turkish_ci", "COLLATE utf8mb4_turkish_ci"),
            ("DEFAULT CHARSET=binary", "DEFAULT CHARSET=binary"),
            ("`charset` text COMMENT 'COLLATE latin1_bin'", "`charset` text COMMENT 'COLLATE latin1_bin'"),
        ] {
            let converted = with_utf8mb4(&format!("a b {old}"), Dialect::new(ServerVersion::new(10, 11, 19)));
            assert_eq!(converted, format!("a b {new}"));
        }
    }

    #[test]
    fn a_text_holds_as_many_characters_and_an_expression_keeps_its_sense() {
        let table = |columns: &str, charset: &str| format!("CREATE TABLE `t` ({columns}) DEFAULT CHARSET={charset}");
        let computed = "`c` char(1) AS (convert(`a` using latin1) collate latin1_bin)";
        for (old, charset, new) in [
            ("`a` tinytext, `b` text", "latin1", "`a` text, `b` mediumtext"),
            ("`a` text CHARACTER SET utf8mb4, `b` longtext", "latin1", "`a` text CHARACTER SET utf8mb4, `b` longtext"),
            ("`a` text, `b` text COLLATE utf8mb3_bin", "utf8mb4", "`a` text, `b` mediumtext COLLATE utf8mb4_bin"),
            (computed, "latin1", computed),
            ("`c` int AS (`a` collate latin1_bin)", "latin1", "`c` int AS (`a` collate utf8mb4_bin)"),
        ] {
            let converted = with_utf8mb4(&table(old, charset), Dialect::new(ServerVersion::new(10, 11, 19)));
            assert_eq!(converted, table(new, "utf8mb4"));
        }
    }
}
