//! Were the commands of a followed case right to end as they did? This looks at no server.

use super::operator::{Attempt, COMMIT_UNKNOWN, Story};
use crate::referee::case::Case;
use crate::referee::judge::{Outcome, is_refusal, lines_before};
use crate::referee::leniency::{Leniency, Used};

/// What `resume` says if clients have written past a fence, and the backfill cannot be replayed.
const WRITTEN_PAST_FENCE: &str = "schema resume --accept copied-meanwhile";

/// Why `migrate` asks about a source although nobody may have written it.
const TOO_LARGE_TO_CHECK: &str = "That cannot be checked, because its table has over";

/// How the commands have ended.
pub enum End {
    /// The migration has run.
    Done,
    /// A statement was refused. These lines have run before it.
    Declined {
        ran: String,
    },
    /// The program has advised `abort`, and that has ended the run.
    Aborted,
    /// The first command has failed, and has undone its work.
    Undone,
    /// A second start cannot tell whether a statement has run.
    InDoubt,
    Stranded,
}

#[derive(Clone, Copy)]
pub struct Ending<'a> {
    pub case: &'a Case,
    pub story: &'a Story,
}

impl Ending<'_> {
    pub fn end(self) -> End {
        let (last, is_first) = (self.story.last(), self.story.attempts.len() == 1);
        match last.ran.code {
            _ if self.story.is_endless => End::Stranded,
            0 if last.is("abort") => End::Aborted,
            0 => End::Done,
            3 | 4 if is_first && last.is("apply") => End::Declined { ran: String::new() },
            5 if is_first => End::Undone,
            _ if self.after_fault() && last.says(COMMIT_UNKNOWN) => End::InDoubt,
            _ => last.error().and_then(|error| self.declined(error)).unwrap_or(End::Stranded),
        }
    }

    /// The end of `migrate` at this error of its client.
    fn declined(self, error: &str) -> Option<End> {
        let ran = lines_before(self.case, error)?;
        // `migrate` sees one statement at a time, so it can only refuse after the earlier ones have run.
        (is_refusal(error) || self.story.last().has_found_writes()).then_some(End::Declined { ran })
    }

    /// The outcome of a case whose rows are right.
    pub fn outcome(self, used: &mut Used) -> Outcome {
        let mut questions = Used::new();
        for at in 0..self.story.attempts.len() - 1 {
            let Some(needed) = self.cause_of_stop(at) else { return Outcome::Stopped };
            questions.extend(needed);
        }
        used.extend(&questions);
        let (outcome, leniency) = match self.end() {
            End::Done if questions.is_empty() => return Outcome::Run,
            End::Done => return Outcome::Asked,
            End::Undone => return Outcome::Stopped,
            End::Aborted if self.story.says(WRITTEN_PAST_FENCE) => (Outcome::Aborted, Leniency::AbortedFill),
            End::Aborted | End::Stranded => return Outcome::Stranded,
            End::InDoubt => (Outcome::Unanswered, Leniency::UnknownCommit),
            End::Declined { .. } => match self.last_question() {
                None => return Outcome::Refused,
                Some((_, false)) => return Outcome::Stopped,
                Some((leniency, true)) => (Outcome::Unanswered, leniency),
            },
        };
        used.insert(leniency);
        outcome
    }

    /// The question at which the case has ended, and whether it had a cause.
    fn last_question(self) -> Option<(Leniency, bool)> {
        let last = self.story.last();
        if last.has_found_clients() {
            Some((Leniency::ClientAtGap, self.story.ledger.sent > 0))
        } else if last.says(TOO_LARGE_TO_CHECK) {
            Some((Leniency::UncheckedSource, self.seems_large()))
        } else if last.has_found_writes() {
            Some((Leniency::WrittenSource, self.story.has_writes_until(last)))
        } else if self.case.words("client breaks").iter().any(|code| last.names(code)) {
            Some((Leniency::BrokenCondition, true))
        } else {
            None
        }
    }

    /// The leniencies that the end of a command needs, if another has followed. `None` if it was wrong to end so.
    fn cause_of_stop(self, at: usize) -> Option<Vec<Leniency>> {
        let attempt = &self.story.attempts[at];
        let has_writes = self.story.has_writes_until(attempt);
        if attempt.was_hit {
            return Some(Vec::new());
        }
        if attempt.answer_on_rows().is_some() {
            return (at > 0).then(|| vec![Leniency::CompletedRows]);
        }
        if attempt.asks_about_values() || attempt.leaves_question_to_tool() {
            return if has_writes { self.cause_of_other_values(attempt).map(|it| vec![it]) } else { None };
        }
        let (no_trial, long_fence) = (attempt.asks("no-rollback"), attempt.asks("writes-rejected"));
        if no_trial || long_fence {
            let is_needless = no_trial && !self.case.may_ask("no-rollback") || long_fence && !has_writes;
            let needed = [no_trial.then_some(Leniency::NoTrial), long_fence.then_some(Leniency::LongFence)];
            return (!is_needless).then(|| needed.into_iter().flatten().collect());
        }
        let is_past_fence = self.after_fault() && has_writes && attempt.says(WRITTEN_PAST_FENCE);
        if attempt.ran.code == 0 || attempt.ran.code == 6 && is_past_fence {
            return Some(Vec::new());
        }
        // `migrate` can only ask about a statement by refusing it.
        let is_question = attempt.error().is_some_and(|error| error.contains("needs your answer"));
        let is_answered = self.story.attempts[at + 1].answers().any(|new| attempt.answers().all(|old| old != new));
        (is_question && is_answered).then(|| vec![Leniency::AdvisedAnswer])
    }

    /// Why new columns can hold values that the fill has not stored.
    fn cause_of_other_values(self, attempt: &Attempt) -> Option<Leniency> {
        if self.case.answer_on_values().is_some() {
            let replaces = self.case.client.iter().any(|line| line.starts_with("REPLACE "));
            return Some(if replaces { Leniency::ReplacedRow } else { Leniency::ClientValues });
        }
        let is_tools = self.story.attempts[0].is("migrate") && !attempt.advises_resume();
        (self.after_fault() && is_tools).then_some(Leniency::LostFingerprints)
    }

    fn after_fault(self) -> bool {
        self.story.attempts[0].was_hit
    }

    fn seems_large(self) -> bool {
        self.case.get("seems large").is_some()
    }

    /// Whether the deploy has stopped between a fill and the removal of its source, beside writes that the fill can lack.
    pub fn has_unfinished_fill(self) -> bool {
        let End::Declined { ran } = self.end() else { return false };
        let removes = |line: &str| {
            line.contains("DROP ")
                && !["DROP TRIGGER", "DROP FOREIGN KEY", "DROP KEY"].iter().any(|it| line.contains(it))
        };
        // A client that saves whole rows has itself written back what it had read in the new column. The twins do not repeat that.
        let can_lack_writes = self.story.last().names("copied-meanwhile") || self.case.get("client saves").is_some();
        can_lack_writes && !ran.lines().any(removes)
    }
}
