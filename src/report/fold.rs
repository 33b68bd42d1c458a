//! Long lines on a terminal: they break between words, and go on below their beginning.

use unicode_width::UnicodeWidthChar;

use super::printable::colour_escape_len;

/// The text with no line wider than the terminal, where its words allow that. A line goes on in the column `hang`, or under its
/// own indentation. Commands and SQL can still be pasted.
pub fn fold(text: &str, width: u16, hang: usize) -> String {
    let width = usize::from(width).max(hang + 20);
    let mut folded = String::with_capacity(text.len() + 32);
    let mut lines = text.split_inclusive('\n');
    while let Some(line) = lines.next() {
        // An argument with line breaks of its own would get further ones, and so another value.
        let ends_within_quotes = || line.replace(r"'\''", "").matches('\'').count() % 2 == 1;
        if line.trim_start().starts_with("Next: schema ") && ends_within_quotes() {
            folded.extend([line].into_iter().chain(lines));
            break;
        }
        if columns(line.trim_end()) <= width {
            folded.push_str(line);
            continue;
        }
        let hang = hang.max(line.len() - line.trim_start_matches(' ').len());
        let begins = |words| line.trim_start().starts_with(words);
        let is_command = begins("Next: schema ") || begins("schema resume --accept ");
        let continuation = if is_command { " \\" } else { "" };
        let mut used = 0;
        for word in words(line, is_command || line.trim_end().ends_with(';')) {
            if used > hang && used + columns(word.trim_end()) + continuation.len() > width && !word.trim().is_empty() {
                folded.truncate(folded.trim_end_matches(' ').len());
                folded += &format!("{continuation}\n{:hang$}", "");
                used = hang;
            }
            folded.push_str(word);
            used += columns(word);
        }
    }
    folded
}

/// The words of a line, each with its space. In code, a line break between quotes would change the value.
fn words(line: &str, is_code: bool) -> impl Iterator<Item = &str> {
    let (mut quote, mut is_escaped) = (None, false);
    line.split_inclusive(move |char| {
        match char {
            _ if std::mem::take(&mut is_escaped) || !is_code => {}
            '\\' => is_escaped = true,
            _ if quote == Some(char) => quote = None,
            '\'' | '"' | '`' => quote = quote.or(Some(char)),
            _ => {}
        }
        char == ' ' && quote.is_none()
    })
}

/// Joins `words` with spaces into lines of at most `width` columns. There is always a first line, and no word is cut.
pub(super) fn wrap<'a>(words: impl IntoIterator<Item = &'a str>, width: usize) -> Vec<String> {
    let mut words = words.into_iter();
    let mut lines = vec![words.next().unwrap_or_default().to_owned()];
    for word in words {
        match lines.last_mut() {
            Some(line) if columns(line) + 1 + columns(word) <= width => line.extend([" ", word]),
            _ => lines.push(word.to_owned()),
        }
    }
    lines
}

/// How many columns a text takes, colours aside.
pub(super) fn columns(text: &str) -> usize {
    let (mut all, mut rest) = (0, text);
    while let Some(char) = rest.chars().next() {
        let escape = colour_escape_len(rest);
        all += if escape > 0 { 0 } else { char.width().unwrap_or(0) };
        rest = &rest[escape.max(char.len_utf8())..];
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_stay_whole_and_colours_take_no_room() {
        let text = "  Left: \u{1b}[1mNode\u{1b}[0m n2 is out of rotation, and stays so.\nshort\n";
        let folded = fold(text, 30, 4);
        assert_eq!(folded, "  Left: \u{1b}[1mNode\u{1b}[0m n2 is out of\n    rotation, and stays so.\nshort\n");
        assert_eq!(fold(text, 80, 4), text);
        let long = "x".repeat(50);
        assert_eq!(fold(&long, 30, 4), long);
    }

    #[test]
    fn commands_and_sql_can_still_be_pasted() {
        let of_two_lines =
            "Next: schema apply -e 'DO 1;\nDO '\\''one value of so many words that it would break'\\''' --yes";
        assert_eq!(fold(of_two_lines, 30, 2), of_two_lines);
        let command = "Next: schema apply -e 'DROP TABLE t' --dry-run";
        assert_eq!(fold(command, 30, 2), "Next: schema apply -e \\\n  'DROP TABLE t' --dry-run");
        assert_eq!(fold("   ALTER TABLE t COMMENT 'a b c d';", 30, 2), "   ALTER TABLE t COMMENT\n   'a b c d';");
    }
}
