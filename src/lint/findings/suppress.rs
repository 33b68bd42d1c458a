//! `-- schema: ignore[rule, other-rule] reason`

use crate::consent::Directive;
use std::ops::Range;

/// One comment that asks to ignore findings.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Ignore {
    /// The comment's bytes in the file.
    pub(crate) span: Range<usize>,
    /// What stands between the brackets.
    pub(crate) rules: Vec<String>,
    /// What stands after them, without the end of a block comment.
    pub(crate) reason: String,
}

impl Ignore {
    /// Reads a comment, `None` when it says nothing to the linter. `start` is its offset in the file.
    pub(crate) fn read(comment: &str, start: usize) -> Option<Self> {
        let Directive { words, reason } = Directive::read(comment, "ignore")?;
        let (span, rules) = (start..start + comment.trim_end().len(), words.into_iter().map(str::to_owned).collect());
        Some(Self { span, rules, reason: reason.to_owned() })
    }

    /// Which statement it is about: the one that it stands in, the one that ends on its line, or else the next one.
    pub(crate) fn target(&self, statements: &[Range<usize>], text: &str) -> Option<usize> {
        let next = statements.partition_point(|range| range.end <= self.span.start);
        let previous = next.checked_sub(1).filter(|at| !text[statements[*at].end..self.span.start].contains('\n'));
        let inside = statements.get(next).is_some_and(|range| range.start <= self.span.start);
        if inside { Some(next) } else { previous.or((next < statements.len()).then_some(next)) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_rules_and_reason() {
        for (comment, rules, reason) in [
            ("-- schema: ignore[drop-column] not read since 41", &["drop-column"][..], "not read since 41"),
            ("# schema:ignore[a,b ] because", &["a", "b"], "because"),
            ("/* schema: ignore[a]: why */", &["a"], "why"),
            ("-- schema: ignore[a]", &["a"], ""),
            ("-- schema: ignore", &[], ""),
        ] {
            let ignore = Ignore::read(comment, 0).unwrap();
            assert_eq!(
                (ignore.rules.as_slice(), ignore.reason.as_str()),
                (rules.iter().map(|rule| (*rule).to_owned()).collect::<Vec<_>>().as_slice(), reason)
            );
        }
        assert_eq!(Ignore::read("-- the schema: ignored", 0), None);
    }

    #[test]
    fn belongs_to_the_statement_around_before_on_its_line_or_after() {
        let text = "aaa; -- x\n-- y\nbbb\n-- z\nbbb;\n-- end";
        let statements = [0..3, 15..27];
        for (needle, target) in [("-- x", Some(0)), ("-- y", Some(1)), ("-- z", Some(1)), ("-- end", None)] {
            let at = text.find(needle).unwrap();
            let ignore = Ignore { span: at..at + 4, rules: Vec::new(), reason: String::new() };
            assert_eq!(ignore.target(&statements, text), target, "{needle}");
        }
    }
}
