//! The lines of a file that begin with `--` or `#`. Frameworks read their marks there.

use std::ops::Range;

use crate::sql::{Dialect, Lexer, is_invisible};

/// A line that looks like a comment.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Line<'a> {
    /// Where its first dash stands in the file.
    pub(crate) start: usize,
    /// Without white space around it.
    pub(crate) text: &'a str,
    /// It stands within a string or a block comment.
    pub(crate) is_quoted: bool,
}

/// No mark is longer, so the rest of a line is not looked at.
const LONGEST_MARK: usize = 200;

impl Line<'_> {
    pub(crate) fn span(&self) -> Range<usize> {
        self.start..self.start + self.text.len()
    }

    /// What follows the dashes, in lower case, with one space between words and without what cannot be seen.
    pub(crate) fn words(&self) -> String {
        let body = self.text.trim_start_matches(['-', '#']).chars().take(LONGEST_MARK);
        let seen: String = body.filter(|char| char.is_whitespace() || !is_invisible(*char)).collect();
        seen.to_lowercase().split_whitespace().collect::<Vec<_>>().join(" ")
    }

    /// Whether it goes on without a space (`--changeset`, `-----`). Frameworks drop such a line; a server would read two minus signs.
    pub(crate) fn lacks_space_after_dashes(&self) -> bool {
        let next = self.text.strip_prefix("--").and_then(|rest| rest.chars().next());
        // `5\n--3` is a sum.
        next.is_some_and(|next| !next.is_whitespace() && !next.is_ascii_digit() && !matches!(next, '(' | '@' | '.'))
    }
}

/// All such lines, in order.
pub(crate) fn scan(text: &str, dialect: Dialect) -> Vec<Line<'_>> {
    let mut offset = 0;
    let line = |line| {
        let start = offset;
        offset += str::len(line);
        let body = str::trim_start_matches(line, ['\u{feff}', ' ', '\t']);
        let found = Line { start: start + line.len() - body.len(), text: body.trim_end(), is_quoted: false };
        (body.starts_with("--") || body.starts_with('#')).then_some(found)
    };
    let mut lines: Vec<Line<'_>> = text.split_inclusive('\n').filter_map(line).collect();
    // A file that changes the meaning of backslashes may end its strings elsewhere. A mark that is missed is the greater harm.
    let changes_mode = || text.as_bytes().windows(MODE.len()).any(|word| word.eq_ignore_ascii_case(MODE));
    find_quoted(text, dialect, &mut lines);
    if lines.iter().any(|line| line.is_quoted) && changes_mode() {
        lines.iter_mut().for_each(|line| line.is_quoted = false);
    }
    lines
}

const MODE: &[u8] = b"NO_BACKSLASH_ESCAPES";

fn find_quoted(text: &str, dialect: Dialect, lines: &mut [Line<'_>]) {
    let (mut from, mut lexer) = (0, Lexer::new(text, dialect));
    let mut last = 0..0;
    for line in lines {
        while last.end <= line.start
            && let Some(token) = lexer.next()
        {
            last = from + token.span.range().start..from + token.span.range().end;
        }
        line.is_quoted = last.start < line.start && line.start < last.end;
        // A glued comment may hold an apostrophe, so reading begins anew after it.
        if line.lacks_space_after_dashes() && !line.is_quoted {
            from = line.span().end;
            (lexer, last) = (Lexer::new(&text[from..], dialect), from..from);
        }
    }
}

/// Where a line comment holds what an editor shows as the end of a line, with text after it. A server reads on to the next LF, and
/// so takes that text for a part of the comment.
pub(crate) fn false_comment_end(text: &str, lines: &[Line<'_>], dialect: Dialect) -> Option<Range<usize>> {
    const FALSE_LINE_ENDS: [char; 3] = ['\r', '\u{2028}', '\u{2029}'];
    let is_alone = |at: usize| text.as_bytes().get(at + 1) != Some(&b'\n');
    if !memchr::memchr_iter(b'\r', text.as_bytes()).any(is_alone)
        && !text.contains(FALSE_LINE_ENDS[1])
        && !text.contains(FALSE_LINE_ENDS[2])
    {
        return None;
    }
    let comments = Lexer::new(text, dialect).map(|token| token.span.range());
    let comments = comments.filter(|span| text[span.clone()].starts_with("--") || text[span.clone()].starts_with('#'));
    let glued = lines.iter().filter(|line| !line.is_quoted).map(Line::span);
    let end = |span: Range<usize>| {
        let (at, end) = text[span.clone()].trim_end().match_indices(FALSE_LINE_ENDS).next()?;
        Some(span.start + at..span.start + at + end.len())
    };
    comments.chain(glued).filter_map(end).min_by_key(|span| span.start)
}
