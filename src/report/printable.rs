//! Text of others on a terminal or in the log of a CI job: names of files and objects, statements, what servers say.
//!
//! Nobody who writes a name, a comment or an error message may steer the reader's terminal, hide a part of the text, or give
//! the CI system a command. What goes out passes [`page`] or [`json`], whatever it holds, and loses the known secrets there; names in a page also pass [`one_line`].

use std::borrow::Cow;
use std::fmt::Write;

use crate::sql::secrets;

/// The text without anything that a terminal would obey or hide: control characters and those that turn the direction of
/// writing show as escapes. Line breaks and tabs stay.
pub(crate) fn printable(text: &str) -> Cow<'_, str> {
    escaped(text, is_hidden)
}

/// As [`printable`], on one line: a name with a line break in it cannot pass for two entries.
pub(crate) fn one_line(text: &str) -> Cow<'_, str> {
    escaped(text, |char| is_hidden(char) || matches!(char, '\n' | '\t'))
}

/// A finished page as it may go out. The colours that our own pages have stay, everything else is as in [`printable`]. A line
/// that GitHub, GitLab, Azure or TeamCity would take for a command is broken.
pub fn page(text: &str) -> String {
    let mut shown = String::with_capacity(text.len() + 16);
    let masked = secrets::masked(text);
    let mut rest = &*masked;
    // Whether only blanks and colours came since the line began.
    let mut begins = true;
    while let Some(char) = rest.chars().next() {
        let colour = if char == '\u{1b}' { colour_escape_len(rest) } else { 0 };
        if colour > 0 {
            shown.push_str(&rest[..colour]);
            rest = &rest[colour..];
            continue;
        }
        if is_hidden(char) || (begins && rest.starts_with("::")) || (char == '#' && is_ci_log_command(rest)) {
            let _ = write!(shown, "{}", char.escape_unicode());
        } else {
            shown.push(char);
        }
        begins = char == '\n' || (begins && char.is_whitespace());
        rest = &rest[char.len_utf8()..];
    }
    shown
}

/// A JSON text as it may go out: it means the same, and holds nothing that a terminal or a CI system would obey.
pub fn json(text: &str) -> Cow<'_, str> {
    match secrets::masked(text) {
        Cow::Borrowed(text) => escaped_json(text),
        Cow::Owned(masked) => Cow::Owned(escaped_json(&masked).into_owned()),
    }
}

fn escaped_json(text: &str) -> Cow<'_, str> {
    // A report may be megabytes. Blocks of plain ASCII need no look at each character.
    let is_plain = |block: &[u8]| block.iter().fold(true, |plain, byte| plain & matches!(byte, b' '..=b'~' | b'\n'));
    if (text.as_bytes().chunks(256).all(is_plain) || !text.chars().any(is_hidden)) && !text.contains("##") {
        return Cow::Borrowed(text);
    }
    let mut shown = String::with_capacity(text.len() + 16);
    // `#` and what is hidden can only stand in strings. A carriage return is one of JSON's own blanks.
    for (at, char) in text.char_indices() {
        if (is_hidden(char) && char != '\r') || (char == '#' && text[at..].starts_with("##")) {
            for unit in char.encode_utf16(&mut [0; 2]) {
                let _ = write!(shown, "\\u{unit:04x}");
            }
        } else {
            shown.push(char);
        }
    }
    Cow::Owned(shown)
}

fn escaped(text: &str, hidden: impl Fn(char) -> bool) -> Cow<'_, str> {
    if !text.chars().any(&hidden) {
        return Cow::Borrowed(text);
    }
    let mut shown = String::with_capacity(text.len() + 16);
    for char in text.chars() {
        if hidden(char) {
            let _ = write!(shown, "{}", char.escape_unicode());
        } else {
            shown.push(char);
        }
    }
    Cow::Owned(shown)
}

/// What a terminal obeys or does not show.
pub(super) fn is_hidden(char: char) -> bool {
    // Marks and overrides of direction, separators of lines that are none of `\n`, and what has no width. Joiners stay: some
    // scripts need them.
    const INVISIBLE_CHARS: &[char] = &[
        '\u{ad}', '\u{61c}', '\u{180e}', '\u{200b}', '\u{200e}', '\u{200f}', '\u{2028}', '\u{2029}', '\u{3164}',
        '\u{feff}',
    ];
    (char.is_control() && !matches!(char, '\n' | '\t'))
        || matches!(char, '\u{202a}'..='\u{202e}' | '\u{2060}'..='\u{206f}' | '\u{fff9}'..='\u{fffb}')
        || matches!(char, '\u{e0000}'..='\u{e007f}')
        || INVISIBLE_CHARS.contains(&char)
}

/// The length of the escape sequence at the beginning, when it only changes weight or colour of the writing: nothing that
/// blinks, hides or paints the ground.
pub(super) fn colour_escape_len(text: &str) -> usize {
    let Some(body) = text.strip_prefix("\u{1b}[") else { return 0 };
    let Some(end) = body.find(|char: char| !char.is_ascii_digit() && char != ';') else { return 0 };
    let known = |code: &str| matches!(code.parse(), Ok(0_u8..=4 | 22..=24 | 31..=37 | 39 | 91..=97)) || code.is_empty();
    if end <= 8 && body[end..].starts_with('m') && body[..end].split(';').all(known) { 2 + end + 1 } else { 0 }
}

/// `##[error]`, `##vso[..]`, `##teamcity[..]`, wherever they stand in a line.
fn is_ci_log_command(text: &str) -> bool {
    let name = text.strip_prefix("##").map(|rest| rest.trim_start_matches(|char: char| char.is_ascii_alphabetic()));
    name.is_some_and(|rest| rest.starts_with('['))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_is_obeyed_or_hidden() {
        for (text, shown) in [
            ("DROP TABLE t -- naïve\n\tx", "DROP TABLE t -- naïve\n\tx"),
            ("\u{1b}[2K\rSELECT 1", "\\u{1b}[2K\\u{d}SELECT 1"),
            ("a\u{202e}b\u{9b}31m\u{7f}\0", "a\\u{202e}b\\u{9b}31m\\u{7f}\\u{0}"),
        ] {
            assert_eq!(printable(text), shown);
            assert_eq!(page(text), shown);
        }
        assert_eq!(one_line("a\n2. app.t"), "a\\u{a}2. app.t");
    }

    #[test]
    fn a_page_keeps_its_colours_and_gives_no_commands() {
        for (text, shown) in [
            ("\u{1b}[1m\u{1b}[31mbad\u{1b}[0m", "\u{1b}[1m\u{1b}[31mbad\u{1b}[0m"),
            ("\u{1b}[8mhidden\u{1b}[30;40m", "\\u{1b}[8mhidden\\u{1b}[30;40m"),
            ("\u{1b}]8;;http://x\u{7}", "\\u{1b}]8;;http://x\\u{7}"),
            ("a::b\n  ::error::x", "a::b\n  \\u{3a}:error::x"),
            ("\u{1b}[31m::warning::x", "\u{1b}[31m\\u{3a}:warning::x"),
            ("x ##[error]y ##vso[task]z ## [a]", "x \\u{23}#[error]y \\u{23}#vso[task]z ## [a]"),
        ] {
            assert_eq!(page(text), shown);
        }
    }

    #[test]
    fn json_means_the_same() {
        let value = serde_json::json!({ "a": "\u{9b}31m\u{202e}\u{e0041} ##[error]x", "b": "é" });
        let shown = json(&value.to_string()).into_owned();
        assert!(!shown.chars().any(is_hidden) && !shown.contains("##"), "{shown}");
        assert_eq!(serde_json::from_str::<serde_json::Value>(&shown).unwrap(), value);
    }
}
