//! What went wrong, in the form that a person at three in the morning needs: what happened, whether the cluster
//! changed, and which command to run next. The exit codes of the program live here and nowhere else.

use crate::consent::{Question, advice};
use std::fmt;

use serde::{Deserialize, Serialize};

/// The exit codes that scripts rely on (`docs/reference/codes.md`).
///
/// The codes answer two questions: did it work, and did the cluster change?
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[repr(u8)]
pub enum ExitCode {
    /// Done, clean, converged. The cluster changed as planned.
    Done = 0,
    /// The answer is no: findings, a difference, or a refusal in a plan. This command changed nothing.
    No = 1,
    /// The command line or the configuration is wrong. Nothing was touched.
    Usage = 2,
    /// Refused: a condition not accepted, a precondition that does not hold, a stale plan, a lease held elsewhere.
    Refused = 3,
    /// Not enough could be observed to decide: a node, a balancer or a privilege is missing. Nothing was changed.
    Unobservable = 4,
    /// Failed, and undone: the nodes are in service and the schema is as before.
    Undone = 5,
    /// Stopped half-way in a safe place; `schema resume` continues.
    Resumable = 6,
    /// The outcome of a step is unknown and a person must look; the message says at what.
    Unknown = 7,
}

impl ExitCode {
    /// The number that the process ends with.
    pub const fn number(self) -> u8 {
        self as u8
    }

    /// What it says, for `--help`; `docs/reference/codes.md` says more.
    pub(crate) const fn meaning(self) -> &'static str {
        match self {
            Self::Done => "done",
            Self::No => "the answer is no: findings, a difference, or a refusal in a plan",
            Self::Usage => "the command line or the configuration is wrong; nothing was touched",
            Self::Refused => "refused; nothing was changed",
            Self::Unobservable => {
                "not enough is known: a node or a balancer does not answer, or a privilege is missing"
            }
            Self::Undone => "failed, and undone: nodes in service, schema as before",
            Self::Resumable => "stopped half-way in a safe place; `schema resume` goes on",
            Self::Unknown => "the outcome of a step is unknown: a person must look, and the message says at what",
        }
    }
}

impl From<ExitCode> for std::process::ExitCode {
    fn from(code: ExitCode) -> Self {
        Self::from(code.number())
    }
}

/// Why something could not be seen.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Unseen {
    /// What stood in the way, in words.
    pub why: String,
    /// The GRANT that would let it be seen, where a privilege is what is missing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub grant: Option<String>,
}

impl fmt::Display for Unseen {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.why)?;
        match &self.grant {
            // A server's refusal that was passed on whole has it already.
            Some(grant) if !self.why.contains(grant.as_str()) => write!(f, " ({grant} would show it)"),
            _ => Ok(()),
        }
    }
}

/// A text as a sentence: it ends with one full stop, also where it holds the words of an error that has one already.
pub fn sentence(text: impl Into<String>) -> String {
    let mut text = text.into();
    // SQL that goes on: `MODIFY COLUMN a ..`.
    if text.ends_with(" ..") {
        return text;
    }
    text.truncate(text.trim_end_matches('.').len());
    text.push('.');
    text
}

/// A command that did not reach its end, with everything that its user needs to go on.
///
/// Rooms have error types of their own; they become a `Failure` where a command is about to end, because only
/// there is it known whether anything durable had happened.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    /// How the process ends, and with it whether the cluster changed.
    pub code: ExitCode,
    /// What happened and why, in full sentences that name the thing.
    pub message: String,
    /// What else helps: what was seen, where to look.
    pub hints: Vec<String>,
    /// The command to run next, ready to be pasted.
    pub next: Option<String>,
    /// The questions whose answers would let the command go on. The hints end with the advice on them.
    pub questions: Vec<Question>,
}

/// Stands in [`Failure::next`] for the command line that was typed, which only the program's `main` knows.
pub(crate) const SAME_COMMAND_PLACEHOLDER: &str = "the same command with ";

impl Failure {
    /// A failure that ends the process with `code`.
    pub fn new(code: ExitCode, message: impl Into<String>) -> Self {
        Self { code, message: message.into(), hints: Vec::new(), next: None, questions: Vec::new() }
    }

    /// A wrong command line or configuration (exit 2).
    pub(crate) fn usage(message: impl Into<String>) -> Self {
        Self::new(ExitCode::Usage, message)
    }

    /// A refusal before anything was changed (exit 3).
    pub fn refused(message: impl Into<String>) -> Self {
        Self::new(ExitCode::Refused, message)
    }

    /// Something that had to be seen could not be seen (exit 4).
    pub(crate) fn unobservable(message: impl Into<String>) -> Self {
        Self::new(ExitCode::Unobservable, message)
    }

    #[must_use]
    pub fn hint(mut self, hint: impl Into<String>) -> Self {
        self.hints.push(hint.into());
        self
    }

    /// The refusal of one question, before anything was changed.
    pub(crate) fn unanswered(question: Question) -> Self {
        let mut failure = Self::refused(format!("{} Nothing was changed.", question.cause));
        if !question.safer.is_empty() {
            failure.hints.push(question.safer.clone());
        }
        failure.asking(vec![question])
    }

    /// Adds how to answer these questions, whose causes it has named already.
    #[must_use]
    pub(crate) fn asking(mut self, questions: Vec<Question>) -> Self {
        self.hints.extend(advice::sentences(&questions));
        match advice::offered_option(&questions) {
            Some(option) => Self { questions, ..self.again_with(option) },
            None => Self { questions, ..self },
        }
    }

    /// Joins the refusals of several questions. The first one's message leads.
    pub(crate) fn asking_all(failures: Vec<Self>) -> Option<Self> {
        let (mut all, mut questions) = (None::<Self>, Vec::new());
        for failure in failures {
            let (said, open) = failure.without_advice();
            open.into_iter().for_each(|question| question.add_to(&mut questions));
            let Some(first) = &mut all else {
                all = Some(said);
                continue;
            };
            for line in std::iter::once(said.message).chain(said.hints) {
                if line != first.message && !first.hints.contains(&line) {
                    first.hints.push(line);
                }
            }
        }
        Some(all?.asking(questions))
    }

    /// The same after a screen that has shown its questions.
    #[must_use]
    pub(crate) fn below_its_questions(self) -> Self {
        if self.questions.is_empty() {
            return self;
        }
        Self::new(self.code, "The run needs your answer. Nothing was changed.").asking(self.questions)
    }

    /// Takes it apart into what it says and what it asks, for a door that has its own way to answer.
    pub(crate) fn without_advice(mut self) -> (Self, Vec<Question>) {
        let questions = std::mem::take(&mut self.questions);
        if !questions.is_empty() {
            let advice = [advice::sentences(&questions), advice::in_migration(&questions)].concat();
            self.hints.retain(|hint| !advice.contains(hint));
            self.next = None;
        }
        (self, questions)
    }

    /// Names the command to run next.
    #[must_use]
    pub fn next(mut self, command: impl Into<String>) -> Self {
        self.next = Some(command.into());
        self
    }

    /// The next step is the command that has failed, with these options added.
    #[must_use]
    pub(crate) fn again_with(self, options: impl fmt::Display) -> Self {
        self.next(format!("{SAME_COMMAND_PLACEHOLDER}{options}"))
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)?;
        for hint in &self.hints {
            write!(f, "\n  {hint}")?;
        }
        if let Some(next) = &self.next {
            write!(f, "\n  Next: {next}")?;
        }
        Ok(())
    }
}

impl std::error::Error for Failure {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sentence_ends_once() {
        assert_eq!(sentence("It is running"), "It is running.");
        assert_eq!(
            sentence(format!("The run cannot be closed: {}", "it is running.")),
            "The run cannot be closed: it is running."
        );
    }
}
