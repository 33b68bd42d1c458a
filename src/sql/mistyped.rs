//! What chats, word processors and haste do to a statement: invisible characters, typographic quotes, a semicolon left out.
//!
//! A server takes every character beyond ASCII for a letter. So it makes a column whose name begins with a non-breaking space, and
//! says nothing.

use std::ops::Range;

use super::{Lexer, Parentheses, Statement, Token, TokenKind};

/// A place in a statement that cannot be what its author meant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Mistake {
    /// In bytes of the file.
    pub(crate) span: Range<usize>,
    /// What stands there, and what to do.
    pub(crate) why: String,
}

/// Whether a character shows as a blank or as nothing, and is no white space to a server.
pub(crate) fn is_invisible(char: char) -> bool {
    let has_no_width = matches!(
        char,
        '\u{ad}' | '\u{34f}' | '\u{61c}' | '\u{115f}' | '\u{1160}' | '\u{180e}' | '\u{200b}'..='\u{200f}'
        | '\u{202a}'..='\u{202e}' | '\u{2060}'..='\u{206f}' | '\u{2800}' | '\u{3164}' | '\u{fe00}'..='\u{fe0f}' | '\u{feff}'
        | '\u{ffa0}' | '\u{e0000}'..='\u{e007f}'
    );
    has_no_width || (char.is_whitespace() || char.is_control()) && !matches!(char, ' ' | '\t'..='\r')
}

/// Whether a character is a quote as books print it.
pub(crate) const fn is_typographic_quote(char: char) -> bool {
    matches!(
        char,
        '\u{2018}'
            ..='\u{201f}'
                | '\u{ab}'
                | '\u{bb}'
                | '\u{b4}'
                | '\u{2032}'
                | '\u{2033}'
                | '\u{2039}'
                | '\u{203a}'
                | '\u{ff02}'
                | '\u{ff07}'
                | '\u{ff40}'
    )
}

/// Names a character that only looks like what belongs outside of quotes, and says what to write; `None` for any other.
pub(crate) fn stray_character_advice(char: char) -> Option<String> {
    const SPACE: &str = "Write a plain space.";
    const REMOVE: &str = "Remove it.";
    let (what, advice) = match char {
        '\u{a0}' | '\u{202f}' | '\u{2007}' => ("A non-breaking space", SPACE),
        '\u{200b}' => ("An invisible zero-width space", REMOVE),
        '\u{feff}' => ("An invisible byte order mark", REMOVE),
        '\0' => ("An invisible NUL", "Is a part of the file in UTF-16? Save all of it as UTF-8."),
        _ if is_invisible(char) && char.is_whitespace() => ("An invisible space of another kind", SPACE),
        _ if is_invisible(char) => ("An invisible character", REMOVE),
        _ if is_typographic_quote(char) => ("A typographic quote", "Write straight quotes."),
        '\u{2010}'..='\u{2015}' | '\u{2212}' => ("A typographic dash", "Write `-`, or `--` for a comment."),
        '\u{ff01}'..='\u{ff0f}' | '\u{ff1a}'..='\u{ff1e}' => ("A full-width sign", "Write the plain sign."),
        _ => return None,
    };
    Some(format!("{what} (U+{:04X}) stands here. {advice}", u32::from(char)))
}

/// A comment that does not end, in the blanks and comments from `start` to the end of a file.
pub(crate) fn open_comment(file: &str, start: usize, dialect: super::Dialect) -> Option<Mistake> {
    let last = super::Lexer::new(&file[start..], dialect).last()?;
    let (comment, at) = (last.text(&file[start..]), start + last.span.start as usize);
    let why = "This comment does not end, so the rest of the file would be skipped. Close it with `*/`.";
    (!comment.strip_prefix("/*")?.ends_with("*/")).then(|| Mistake { span: at..at + 2, why: why.to_owned() })
}

/// The first stray character outside of quotes and comments.
pub(crate) fn stray_character(statement: &Statement<'_>) -> Option<Mistake> {
    let text = statement.text;
    if text.bytes().all(|byte| matches!(byte, b' '..=b'~' | b'\t'..=b'\r')) {
        return None;
    }
    let mut end = 0;
    Lexer::new(text, statement.dialect).find_map(|token| {
        let span = token.span.range();
        let is_bare = match token.kind {
            TokenKind::Word | TokenKind::Punct(_) => true,
            TokenKind::Variable => !token.text(text).contains(['\'', '"', '`']),
            // A typographic quote does not close a straight one.
            TokenKind::String => statement.unfinished && span.end == text.len(),
            _ => false,
        };
        // From the end of the token before, because the lexer skips NUL.
        let from = std::mem::replace(&mut end, span.end);
        let counts = |char: &char| token.kind != TokenKind::String || is_typographic_quote(*char) || *char == '\0';
        first_stray(statement, from..if is_bare { span.end } else { span.start }, counts)
    })
}

fn first_stray(statement: &Statement<'_>, within: Range<usize>, counts: impl Fn(&char) -> bool) -> Option<Mistake> {
    let start = statement.offset + within.start;
    let mut chars = statement.text.get(within)?.char_indices().filter(|(_, char)| counts(char));
    chars.find_map(|(at, char)| {
        Some(Mistake { why: stray_character_advice(char)?, span: start + at..start + at + char.len_utf8() })
    })
}

/// The first mistake of a statement in a migration. `file` is the text that it stands in.
pub(crate) fn mistake(statement: &Statement<'_>, file: &str) -> Option<Mistake> {
    stray_character(statement)
        .or_else(|| invisible_in_quoted_name(statement))
        .or_else(|| missing_semicolon(statement, file))
}

/// An invisible character in a name that is defined. What drops or renames may have one: that repairs such a name.
fn invisible_in_quoted_name(statement: &Statement<'_>) -> Option<Mistake> {
    let text = statement.text;
    let mut tokens = Lexer::new(text, statement.dialect).significant();
    if !tokens.next()?.is_any(text, &["CREATE", "ALTER"]) || text.is_ascii() {
        return None;
    }
    let mut repairs = false;
    tokens.find_map(|token| {
        let is_old = repairs;
        repairs = token.is_any(text, &["DROP", "CHANGE", "RENAME"])
            || repairs && token.is_any(text, &["COLUMN", "INDEX", "KEY", "FOREIGN", "CONSTRAINT", "IF", "EXISTS"]);
        let name = token.text(text).trim_matches(['`', '"']);
        // A space between words shows, and some scripts need joiners.
        let counts = |char: &char| {
            let shows = char.is_whitespace() && name.trim() == name;
            is_invisible(*char) && !shows && !matches!(char, '\u{200c}' | '\u{200d}' | '\u{fe0f}')
        };
        (token.kind == TokenKind::Quoted && !is_old).then(|| first_stray(statement, token.span.range(), counts))?
    })
}

/// Statements that hold no others, unless they define a stored program.
const SIMPLE_STATEMENT_VERBS: &[&str] =
    &["ALTER", "CREATE", "DELETE", "DROP", "INSERT", "RENAME", "REPLACE", "SET", "TRUNCATE", "UPDATE"];

/// Where a second statement begins within one, or GO stands between them.
fn missing_semicolon(statement: &Statement<'_>, file: &str) -> Option<Mistake> {
    let text = statement.text;
    let mut tokens = Lexer::new(text, statement.dialect).significant().peekable();
    let first = tokens.next().filter(|first| first.is_any(text, SIMPLE_STATEMENT_VERBS))?;
    let (mut before, mut parentheses) = (first, Parentheses::default());
    let mut in_head = first.is_any(text, &["ALTER", "CREATE", "SET"]);
    while let Some(token) = tokens.next() {
        let previous = std::mem::replace(&mut before, token);
        if token.is_punct(b';') {
            return None;
        }
        if !parentheses.advance_is_top_level(token) || token.kind != TokenKind::Word || previous.is_punct(b'.') {
            continue;
        }
        if in_head && token.is_any(text, &["PROCEDURE", "FUNCTION", "TRIGGER", "EVENT", "PACKAGE", "STATEMENT"]) {
            return None;
        }
        in_head &= !token.is_any(text, &["TABLE", "INDEX", "VIEW"]);
        let next = tokens.peek().copied();
        let span = statement.offset + token.span.start as usize..statement.offset + token.span.end as usize;
        if token.is_word(text, "GO")
            && next.is_none_or(|next| next.is_any(text, SIMPLE_STATEMENT_VERBS))
            && fills_line(file, &span)
        {
            let why =
                "`GO` ends a statement in other databases' clients, and is no SQL. Write a semicolon in its place.";
            return Some(Mistake { span, why: why.to_owned() });
        }
        if next.is_some_and(|next| begins_statement(text, [first, previous, token, next])) {
            let line = statement.position.line + text[..previous.span.end as usize].matches('\n').count();
            let ends_line = text[previous.span.end as usize..token.span.start as usize].contains('\n');
            let (place, word) = (if ends_line { "at the end of" } else { "in" }, token.text(text).to_uppercase());
            let span = statement.offset + previous.span.start as usize..statement.offset + previous.span.end as usize;
            return Some(Mistake { span, why: format!("A semicolon is missing {place} line {line}, before {word}.") });
        }
    }
    None
}

/// Whether two words can be nothing but the beginning of a statement. `first` begins the one that they stand in.
fn begins_statement(text: &str, [first, previous, word, next]: [Token; 4]) -> bool {
    let is = |verbs: &[&str], nouns: &[&str]| word.is_any(text, verbs) && next.is_any(text, nouns);
    word.is_word(text, "CREATE")
        || is(&["ALTER", "DROP", "RENAME", "TRUNCATE"], &["TABLE"])
        || is(&["INSERT", "REPLACE"], &["INTO"])
        || is(&["INSERT"], &["IGNORE"])
        || is(&["DELETE"], &["FROM"])
        || word.is_word(text, "UPDATE") && !previous.is_any(text, &["ON", "KEY", "FOR"])
        // These are clauses of ALTER TABLE.
        || word.is_any(text, &["ALTER", "DROP"]) && !first.is_word(text, "ALTER") && !first.is_word(text, "TRUNCATE")
}

fn fills_line(file: &str, span: &Range<usize>) -> bool {
    let blanks = [' ', '\t'];
    let (before, after) = (file[..span.start].trim_end_matches(blanks), file[span.end..].trim_start_matches(blanks));
    before.ends_with(['\n', '\r']) && (after.is_empty() || after.starts_with(['\n', '\r']))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sql::{Dialect, ServerVersion, split};

    fn first(text: &str) -> Option<(&str, String)> {
        let script = split(text, &Dialect::new(ServerVersion::new(10, 11, 19)));
        script.statements().find_map(|statement| mistake(&statement, text)).map(|it| (&text[it.span], it.why))
    }

    #[test]
    fn a_mistake_is_named_at_its_place() {
        for (text, place, why) in [
            ("CREATE TABLE t (\n\u{a0}\u{a0}id INT)", "\u{a0}", "non-breaking space (U+00A0)"),
            ("ALTER TABLE t ADD note\u{200b} INT", "\u{200b}", "U+200B"),
            ("ALTER TABLE t ADD `note\u{200b}` INT", "\u{200b}", "U+200B"),
            ("ALTER TABLE t CHANGE a `\u{a0}b` INT", "\u{a0}", "U+00A0"),
            ("DROP TABLE t;\u{3000}", "\u{3000}", "U+3000"),
            ("DROP TABLE t;\n\u{1a}", "\u{1a}", "U+001A"),
            ("D\0R\0O\0P\0", "\0", "UTF-16"),
            ("SET @a\u{2060} = 1", "\u{2060}", "U+2060"),
            ("UPDATE t SET a = ‘new’", "‘", "typographic quote"),
            ("UPDATE t SET a = 'new’;", "’", "typographic quote"),
            ("UPDATE t SET a = a – 1", "–", "dash"),
            ("CREATE TABLE t (a INT，b INT)", "，", "full-width"),
            ("ALTER TABLE t ADD a INT\nALTER TABLE t ADD b INT;", "INT", "at the end of line 1, before ALTER"),
            ("\nUPDATE t SET a = 1 -- x\nupdate t SET b = 2", "1", "at the end of line 2"),
            ("CREATE TABLE event (a INT) DROP VIEW v", ")", "in line 1"),
            ("SET a = 1\nINSERT INTO t VALUES (1)", "1", "semicolon"),
            ("DROP TABLE t\r\ngo\r\nDROP TABLE u", "go", "`GO`"),
            ("DROP TABLE t\nGO\n", "GO", "`GO`"),
        ] {
            let (found, said) = first(text).unwrap_or_else(|| panic!("{text}"));
            assert!(found == place && said.contains(why), "{text}: {found:?} {said}");
        }
    }

    #[test]
    fn what_may_be_meant_passes() {
        for text in [
            "INSERT INTO größe VALUES ('‘a’\u{a0}\u{200b}') -- “b”\u{a0}",
            "ALTER TABLE t CHANGE COLUMN `\u{a0}id` id INT, DROP `a\u{200b}`, ADD `a\u{a0}b` INT",
            "ALTER TABLE t\nDROP view,\nALTER a DROP DEFAULT, ADD b TIMESTAMP ON\nUPDATE NOW()",
            "INSERT INTO t SELECT t.update FROM t FOR UPDATE ON DUPLICATE KEY\nUPDATE a = 1",
            "CREATE DEFINER = a@b TRIGGER t BEFORE UPDATE ON t FOR EACH ROW\nDELETE FROM u",
            "SET STATEMENT a = 1 FOR\nALTER TABLE t FORCE",
            "GRANT CREATE, UPDATE ON a.* TO b",
            "ALTER TABLE t DROP\ngo;",
            "DELIMITER //\nDROP TABLE t; DROP TABLE u//",
        ] {
            assert_eq!(first(text), None, "{text}");
        }
    }
}
