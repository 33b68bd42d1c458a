//! `-- schema: accept[data-loss] nothing has read it since release 41`

use std::ops::Range;

use serde::{Deserialize, Serialize};

use super::{Risk, Scope};
use crate::sql::{Content, Lexer, Piece, TokenKind};

/// An answer that stands in a migration, where a reviewer sees it. It holds for the next statement alone.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WrittenAnswer {
    #[serde(rename = "code")]
    pub risk: Risk,
    pub reason: String,
}

impl WrittenAnswer {
    /// Why it answers no question of its statement.
    pub(crate) fn flaw(&self) -> Option<String> {
        let why = if self.risk.scope() != Scope::Data {
            "a migration can answer only for its own data"
        } else if self.reason.is_empty() {
            "it gives no reason"
        } else {
            return None;
        };
        Some(format!("The comment `accept[{}]` is no answer, because {why}.", self.risk))
    }

    /// Whether it lets a file run each time, if it stands before that file's first statement.
    pub(crate) fn lets_file_run_again(&self) -> bool {
        self.risk == Risk::RunAgain && !self.reason.is_empty()
    }
}

/// The comment.
impl std::fmt::Display for WrittenAnswer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "-- schema: accept[{}] {}", self.risk, self.reason)
    }
}

/// A comment that speaks to this program: `-- schema: VERB[word, word] reason`.
pub(crate) struct Directive<'a> {
    pub(crate) words: Vec<&'a str>,
    pub(crate) reason: &'a str,
}

impl<'a> Directive<'a> {
    pub(crate) fn read(comment: &'a str, verb: &str) -> Option<Self> {
        let body = comment.trim_start_matches(['-', '#', '/', '*', ' ', '\t']);
        let rest = body.strip_prefix("schema:")?.trim_start().strip_prefix(verb)?.trim_start();
        let (words, reason) = rest.strip_prefix('[').and_then(|rest| rest.split_once(']')).unwrap_or(("", rest));
        Some(Self {
            words: words.split(',').map(str::trim).filter(|word| !word.is_empty()).collect(),
            reason: reason.trim().trim_end_matches("*/").trim_matches([' ', '\t', ':', '-', '\r', '\n']),
        })
    }

    /// Without a code it is an ordinary remark.
    pub(crate) fn of_answer(comment: &'a str) -> Option<Self> {
        Self::read(comment, "accept").filter(|directive| !directive.words.is_empty())
    }
}

/// A line of a migration without the answer that it begins with; `None` if nothing else is left. Checksums go by this, so that to add an
/// answer is no edit.
pub(crate) fn without_answer(line: &str) -> Option<&str> {
    let comment = line.trim_start();
    let is_block = comment.starts_with("/*");
    if !(is_block || comment.starts_with("--") || comment.starts_with('#')) || Directive::of_answer(comment).is_none() {
        return Some(line);
    }
    match comment.split_once("*/") {
        _ if !is_block => None,
        Some((_, rest)) if rest.trim().is_empty() => None,
        Some((_, rest)) => Some(rest.trim_start()),
        None => Some(line),
    }
}

/// Collects the answers between two statements.
#[derive(Debug, Default)]
pub(crate) struct AnswerReader {
    answers: Vec<WrittenAnswer>,
}

impl AnswerReader {
    /// Reads a piece of `text`, if it consists of comments.
    ///
    /// # Errors
    /// The place of a comment that has an unknown code, or could be meant for the statement before it; and what to do.
    pub(crate) fn read(&mut self, text: &str, piece: &Piece<'_>) -> Result<(), (Range<usize>, String)> {
        let (Content::Trivia(dialect), gap) = (&piece.content, &piece.span) else { return Ok(()) };
        let Some(trivia) = text.get(gap.clone()).filter(|trivia| trivia.contains("schema:")) else { return Ok(()) };
        for comment in Lexer::new(trivia, *dialect).filter(|token| token.kind == TokenKind::Comment) {
            let span = comment.span.start as usize..comment.span.end as usize;
            let Some(Directive { words, reason }) = Directive::of_answer(&trivia[span.clone()]) else { continue };
            let place = gap.start + span.start..gap.start + span.end;
            if trails_a_statement(text, gap, &place) {
                let why = "An answer holds for the next statement. Put it on a line of its own, before the statement that it is for.";
                return Err((place, why.to_owned()));
            }
            for word in words {
                let risk = Risk::read(word).map_err(|why| (place.clone(), why))?;
                let answer = WrittenAnswer { risk, reason: Vec::from_iter(reason.split_whitespace()).join(" ") };
                if !self.answers.contains(&answer) {
                    self.answers.push(answer);
                }
            }
        }
        Ok(())
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.answers.is_empty()
    }

    /// The answers for the statement that comes now.
    pub(crate) fn take(&mut self) -> Vec<WrittenAnswer> {
        std::mem::take(&mut self.answers)
    }
}

/// Whether a comment stands on the line of the statement before it, and not on that of the next one.
fn trails_a_statement(text: &str, gap: &Range<usize>, comment: &Range<usize>) -> bool {
    let follows_one = !matches!(text.get(..gap.start), Some("" | "\u{feff}"))
        && !text.as_bytes()[gap.start - 1..comment.start].contains(&b'\n');
    follows_one && (gap.end == text.len() || text[comment.start..gap.end].contains('\n'))
}
