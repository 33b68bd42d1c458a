//! What a person has to accept before a statement of a tool may run.
//!
//! The tool's statements are planned and run one by one. So all questions about one have its id, whichever part of the plan has raised
//! them, and an answer holds for its whole run and for no other.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::config::Settings;
use crate::consent::{Consent, Question, Risk, Subject, WrittenAnswer, advice, statement_id};
use crate::endpoint::{Change, Seen, digest};
use crate::plan::{Override, Plan};
use crate::report::run::one_line;
use crate::sql::{Dialect, without_secrets};

/// The answers and the method that the user has given for the tool's statements.
#[derive(Clone, Debug)]
pub struct Terms {
    pub consent: Consent,
    pub wanted: Override,
    /// `--forget`: nothing that earlier attempts have completed is skipped, in the databases that the tool uses.
    pub forgets: bool,
    /// Returns our command line without passwords, split before `--`, so that a suggested retry can insert options there.
    pub command_line: fn(&Seen) -> (String, String),
}

impl Terms {
    /// Asks about those risks of a statement that have no answer. Each comes with its cause.
    pub(super) fn inquire(&self, name: &StatementName, risks: &[(Risk, String)]) -> Inquiry {
        let mut inquiry = name.inquiry();
        for (risk, cause) in risks {
            if let Err(question) = self.consent.require(Question::new(*risk, &name.subject(), cause)) {
                question.add_to(&mut inquiry.questions);
            }
        }
        inquiry
    }

    /// Whether all of it was accepted before. The statement is then refused for another reason, and to ask again would not help.
    pub(super) fn has_answered(&self, inquiry: &Inquiry) -> bool {
        inquiry.questions.iter().all(|question| self.consent.answers(question))
    }

    pub(super) fn accept(&mut self, inquiry: &Inquiry) {
        inquiry.questions.iter().for_each(|question| self.consent.add(question));
    }

    /// The command that starts the tool again, with these questions answered.
    pub fn next(&self, questions: &[Question], seen: &Seen) -> String {
        let (head, tail) = (self.command_line)(seen);
        if questions.is_empty() {
            format!("{head}{tail}")
        } else {
            format!("{head} {}{tail}", advice::option(questions))
        }
    }

    /// The command that starts the tool again, with `options` added. `None` for a service, which starts no tool.
    pub(super) fn again(&self, seen: &Seen, options: &str) -> Option<String> {
        let (head, tail) = (self.command_line)(seen);
        (!tail.is_empty()).then(|| format!("{head}{options}{tail}"))
    }
}

/// How often each schema change of an unfinished migration has run, by its default database and its digest.
///
/// The same text may meet another table the second time, so a repetition has an id of its own. Earlier starts count too: a tool
/// that has noted the first occurrence as done sends only the second.
#[derive(Clone, Debug, Default)]
pub(super) struct Repetitions(BTreeMap<(String, String), u32>);

impl Repetitions {
    /// Counts a completed plan of an earlier start. One that has rolled a statement back takes that out again.
    pub(super) fn add_earlier(&mut self, database: &str, digest: String, rolls_back: bool) {
        let count = self.0.entry((database.to_owned(), digest)).or_default();
        *count = if rolls_back { count.saturating_sub(1) } else { *count + 1 };
    }

    /// Takes in what the journal has. A service has counted some of it by itself.
    pub(super) fn inherit(&mut self, earlier: Self) {
        for (statement, count) in earlier.0 {
            self.0.entry(statement).and_modify(|own| *own = count.max(*own)).or_insert(count);
        }
    }

    pub(super) fn count(&mut self, change: &Change, database: &str) {
        *self.0.entry(Self::key(change, database)).or_default() += 1;
    }

    /// The name of the next occurrence of a schema change.
    pub(super) fn name_of<'c>(&self, change: &'c Change, database: &str) -> StatementName<'c> {
        let first = StatementName::of(change, database);
        match self.0.get(&Self::key(change, database)) {
            None | Some(0) => first,
            Some(earlier) => {
                let id = Subject::with_id(&first.id).on(earlier).id().into_owned();
                StatementName { id, repeats: Some(first.id), ..first }
            }
        }
    }

    fn key(change: &Change, database: &str) -> (String, String) {
        (database.to_owned(), digest(&change.sql, change.dialect, &[]))
    }
}

/// A statement of the tool, as questions and answers know it.
#[derive(Clone, Debug)]
pub(super) struct StatementName<'a> {
    /// A hash of its text and database, so it is the same at every start.
    pub(super) id: String,
    /// The id of its first occurrence, if it is a repetition. A plan of the text alone would take the answers for that one.
    pub(super) repeats: Option<String>,
    pub(super) sql: &'a str,
    /// The answers that the tool has sent before it.
    pub(super) answers: &'a [WrittenAnswer],
}

impl<'a> StatementName<'a> {
    pub(super) fn new(database: &str, sql: &'a str, dialect: Dialect, answers: &'a [WrittenAnswer]) -> Self {
        Self { id: statement_id(database, sql, dialect), repeats: None, sql, answers }
    }

    pub(super) fn of(change: &'a Change, database: &str) -> Self {
        Self::new(database, &change.sql, change.dialect, &change.answers)
    }

    pub(super) fn subject(&self) -> Subject<'_> {
        Subject::with_id(&self.id).answered_by(self.answers)
    }

    /// An inquiry without questions yet.
    pub(super) fn inquiry(&self) -> Inquiry {
        Inquiry::new(&self.id, self.sql, Vec::new())
    }
}

/// A statement that waits, with its open questions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Inquiry {
    pub id: String,
    /// The beginning of the statement.
    pub statement: String,
    pub questions: Vec<Question>,
}

impl Inquiry {
    pub(super) fn new(id: &str, sql: &str, questions: Vec<Question>) -> Self {
        Self { id: id.to_owned(), statement: one_line(&without_secrets(sql)), questions }
    }

    /// The questions of a statement's plan, and of its other `risks`. `None` if the plan is refused whatever is accepted.
    pub(super) fn of_plan(
        name: &StatementName,
        plan: &Plan,
        risks: &[(Risk, String)],
        terms: &Terms,
        settings: &Settings,
    ) -> Option<Self> {
        let of_refusals = plan.questions();
        if of_refusals.is_empty() && plan.refused().next().is_some() {
            return None;
        }
        let mut risks = risks.to_vec();
        if plan.rolls() && settings.balancers.is_empty() && !plan.accepted.allows(Risk::NoBalancer, &Subject::CLUSTER) {
            let cause = "It rolls, and no load balancer is configured. You take each node out of rotation yourself.";
            risks.push((Risk::NoBalancer, cause.to_owned()));
        }
        let mut inquiry = name.inquiry();
        let others = terms.inquire(name, &risks).questions;
        plan.open_losses().into_iter().chain(of_refusals).chain(others).for_each(|question| inquiry.add(question));
        Some(inquiry)
    }

    pub(super) fn add(&mut self, mut question: Question) {
        question.id.clone_from(&self.id);
        question.add_to(&mut self.questions);
    }

    /// The next command while it waits.
    pub(crate) fn answer_command(&self) -> String {
        let answer = match self.questions.as_slice() {
            questions if advice::offered_option(questions).is_some() => "--yes",
            [question] if question.risk == Risk::PassOver => "--pass-over",
            _ => "--no",
        };
        format!("schema answer {} {answer}", self.id)
    }
}

impl std::fmt::Display for Inquiry {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}", self.statement)?;
        self.questions.iter().try_for_each(|question| write!(f, "\n  {question} [{}@{}]", question.risk, question.id))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_next_command_agrees_to_an_outage() {
        let mut inquiry = Inquiry::new("1234", "", Vec::new());
        inquiry.add(Question::new(Risk::DataLoss, &Subject::CLUSTER, ""));
        assert_eq!(inquiry.answer_command(), "schema answer 1234 --yes");
        inquiry.add(Question::new(Risk::WritesRejected, &Subject::CLUSTER, ""));
        assert_eq!(inquiry.answer_command(), "schema answer 1234 --no");
    }
}
