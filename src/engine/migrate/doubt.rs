//! Asks the user whether to skip or rerun a statement that an earlier attempt has sent, when the journal cannot decide that.
//! The same two answers serve for a statement that would change stranded rows again.

use super::Migration;
use super::early_commit::describe_stranded;
use super::question::{Inquiry, Terms};
use super::record::Entry;
use super::refusal::{self, ClientError};
use super::rows_left;
use crate::cluster::Connector;
use crate::consent::{Question, Risk, Subject};
use crate::endpoint::run_once::{Answer, Doubt};
use crate::endpoint::{Endpoint, Overwrite, Repetition};
use crate::engine::Signals;
use crate::engine::runtime::reporter::Listener;

fn explain_doubt(doubt: Doubt) -> &'static str {
    match doubt {
        Doubt::Noted => {
            "An earlier start has run this same statement. The tool may have noted that step as done, and mean a new one."
        }
        Doubt::Diverged => {
            "An earlier start has run this same statement, but the tool now sends other statements before it."
        }
        Doubt::OtherCommand => {
            "A command with other arguments has run this same statement, and did not finish. The answer holds for all that it has run."
        }
        Doubt::SchemaChanged => {
            "An earlier start has run this same statement, and somebody has changed the tables since. After a restore, answer \
             `run-again`: all statements of that start then run again. After a cleanup by hand, answer `pass-over`: this statement \
             and the row changes of that start are then skipped."
        }
        Doubt::TableRecreated => {
            "An earlier start has run this same statement, and its table was made anew since, as by a restore. The answer holds for all \
             such row changes."
        }
        Doubt::NeedsResult => {
            "An earlier start has run this same statement. If it is skipped, the tool gets neither its rows nor its variables."
        }
        Doubt::Unconfirmed => {
            "An earlier start has sent this same statement, and it is unknown whether it was committed. Look at the rows."
        }
        Doubt::OtherValues => {
            "An earlier start has changed this table in the same step, with other values. If this is the same change in another text, \
             the tool is about to change these rows twice. The answer holds for all such row changes of this step."
        }
        Doubt::RowsChanged => {
            "An earlier start has run this same statement, and the rows are not seen to be as it has left them. If somebody has taken the \
             change back, answer `run-again`. If the rows still have it, answer `pass-over`. The answer holds for all row changes of \
             the same table and columns."
        }
        Doubt::RowsUnseen => {
            "An earlier start has run this same statement, and has left no checksum of the rows: it was killed, or the table is too \
             large. If somebody has taken the change back, answer `run-again`. If the rows still have it, answer `pass-over`. The \
             answer holds for all row changes without a checksum."
        }
        Doubt::Unrecorded => {
            "An earlier start has sent more row changes to this table than are recorded, so this one may have run. The answer holds for \
             all further ones of this step: `pass-over` also skips those that the earlier start did not reach. Look at the rows."
        }
        Doubt::LastRecorded => {
            "An earlier start has run this same statement, and its later row changes were too many to record. They run again, whichever \
             answer you give."
        }
    }
}

/// Whether a row change is skipped without a question, because its rows still have it.
pub(super) async fn is_confirmed_by_rows(connector: &Connector, endpoint: &Endpoint, repetition: &Repetition) -> bool {
    let Repetition { database, place, doubt, .. } = repetition;
    let is_confirmed = *doubt == Doubt::RowsChanged && rows_left::are_unchanged(connector, endpoint, repetition).await;
    if is_confirmed {
        endpoint.run_once().apply_answer(database, *place, *doubt, Answer::PassOver);
    }
    is_confirmed
}

/// The question whether to rerun a statement that an earlier attempt has sent. Yes runs it again.
pub(super) fn question(repetition: &Repetition, endpoint: &Endpoint) -> Inquiry {
    let id = endpoint.run_once().doubt_id(&repetition.database, repetition.place);
    run_or_skip(&id, &repetition.sql, explain_doubt(repetition.doubt))
}

fn run_or_skip(id: &str, sql: &str, cause: &str) -> Inquiry {
    Inquiry::new(id, sql, vec![Question::new(Risk::RunAgain, &Subject::with_id(id), cause).or(Risk::PassOver)])
}

/// The question whether to run a statement on stranded rows. Yes runs it.
pub(super) fn overwrite_question(Overwrite { sql, stranded }: &Overwrite) -> Inquiry {
    let why = "They were committed in chunks, in a transaction that the tool did not commit. This statement would change those rows again.";
    run_or_skip(&stranded.id, sql, &format!("{} {why}", describe_stranded(stranded)))
}

impl Terms {
    /// The answer that the user has given to the question about a repetition.
    pub(super) fn answer_to(&self, inquiry: &Inquiry) -> Option<Answer> {
        let choice = self.consent.choice([Risk::RunAgain, Risk::PassOver], &Subject::with_id(&inquiry.id))?;
        Some(if choice == Risk::RunAgain { Answer::RunAgain } else { Answer::PassOver })
    }
}

impl Migration<'_> {
    /// Decides whether a repeated statement is skipped or rerun, by an earlier answer or by asking. Without an answer it is refused.
    pub(super) async fn decide_skip_or_rerun(
        &mut self,
        repetition: &Repetition,
        endpoint: &Endpoint,
        sink: &mut dyn Listener,
        signals: &mut Signals,
    ) -> Result<Answer, ClientError> {
        if Box::pin(is_confirmed_by_rows(self.connector, endpoint, repetition)).await {
            return Ok(Answer::PassOver);
        }
        let (Repetition { database, place, doubt, .. }, question) = (repetition, question(repetition, endpoint));
        if let Some(answer) = self.ask_skip_or_run(&question, sink, signals).await {
            endpoint.run_once().apply_answer(database, *place, *doubt, answer);
            let lacking = std::mem::take(&mut endpoint.run_once().lacking);
            if !lacking.is_empty() {
                self.record(Entry { lacking, ..Entry::default() }).await;
            }
            return Ok(answer);
        }
        let mut likely = endpoint.run_once().likely_answer(database, *place, *doubt);
        // No next command skips a row change that somebody may have taken back.
        let skips_rows = likely == Some(Answer::PassOver) && endpoint.run_once().is_row_change(database, *place);
        if skips_rows && !Box::pin(rows_left::are_unchanged(self.connector, endpoint, repetition)).await {
            likely = None;
        }
        let subject = Subject::with_id(&question.id);
        let retry = |risk| self.terms.next(&[Question::new(risk, &subject, "")], &endpoint.seen());
        let next = likely.map(|answer| retry(if answer == Answer::RunAgain { Risk::RunAgain } else { Risk::PassOver }));
        let mut error = refusal::in_doubt_error("This statement may have run already", &question, next);
        // It is too late for `--forget`, which would also forget what this start has run.
        let run_again = (!self.is_service()).then(|| retry(Risk::RunAgain));
        if let Some(command) = run_again.filter(|_| *doubt == Doubt::SchemaChanged) {
            error.failure.hints.push("`--forget` at the first start after a restore avoids this question.".to_owned());
            error.failure.hints.push(format!("If you have restored the database, go on with: {command}"));
        }
        Err(error)
    }

    /// Decides whether a statement runs on stranded rows, or is skipped. Neither answer is likely, so no next command gives one.
    pub(super) async fn decide_overwrite(
        &mut self,
        overwrite: &Overwrite,
        sink: &mut dyn Listener,
        signals: &mut Signals,
    ) -> Result<Answer, ClientError> {
        let question = overwrite_question(overwrite);
        let answer = self.ask_skip_or_run(&question, sink, signals).await;
        answer.ok_or_else(|| refusal::in_doubt_error("This statement may change rows twice", &question, None))
    }

    /// The answer of the command line, or of a person. Without one, the refusal is journalled.
    async fn ask_skip_or_run(
        &mut self,
        question: &Inquiry,
        sink: &mut dyn Listener,
        signals: &mut Signals,
    ) -> Option<Answer> {
        let answer = match self.terms.answer_to(question) {
            None => self.is_accepted(question, sink, signals).await.then_some(Answer::RunAgain),
            given => given,
        };
        if answer.is_none() {
            self.record(Entry { refused: true, ..Entry::default() }).await;
        }
        answer
    }
}
