//! Asks whether the statements that an earlier start has completed are skipped or run again. [`crate::repetition`] has the rule.
//! The same two answers serve for a statement that would change stranded rows again.

use super::Migration;
use super::early_commit::describe_stranded;
use super::question::Inquiry;
use super::record::Entry;
use super::refusal::{self, ClientError};
use crate::consent::{Consent, Question, Risk, Subject};
use crate::endpoint::run_once::Doubt;
use crate::endpoint::{Endpoint, Overwrite, Repetition};
use crate::engine::Signals;
use crate::engine::runtime::reporter::Listener;
use crate::repetition::{self, Answer};

fn explain_doubt(doubt: Doubt) -> &'static str {
    match doubt {
        Doubt::Completed => "An earlier start has completed these changes, and the tool sends them again.",
        Doubt::Noted => {
            "An earlier start has run this same statement. The tool may have noted that step as done, and mean a new one."
        }
        Doubt::Diverged => {
            "An earlier start has completed these changes. The tool may mean them again, or new ones with the same text."
        }
        Doubt::OtherCommand => "A command with other arguments has completed these changes, and did not finish.",
        Doubt::SchemaChanged => {
            "An earlier start has completed these changes, and somebody has changed the tables since, as by a restore or a cleanup."
        }
        Doubt::TableRecreated => {
            "An earlier start has completed these changes, and a table was made anew since, as by a restore."
        }
        Doubt::NeedsResult | Doubt::Unconfirmed | Doubt::LastRecorded | Doubt::Secret => {
            "An earlier start has sent these changes, and the tool sends them again."
        }
        Doubt::OtherValues => {
            "An earlier start has changed this table in the same step, with other values. If this is the same change in another text, \
             the tool is about to change these rows twice. The answer holds for all such row changes of this step."
        }
        Doubt::Unrecorded => {
            "An earlier start has sent more row changes to this table than are recorded, so this one may have run. The answer holds for \
             all further ones of this step: `pass-over` also skips those that the earlier start did not reach. Look at the rows."
        }
    }
}

/// The answer that the user has given for a statement that comes again. Without one, the question.
pub(super) fn answer_or_question(
    Repetition { database, sql, place, doubt }: &Repetition,
    consent: &Consent,
    endpoint: &Endpoint,
) -> Result<Answer, Inquiry> {
    let run_once = endpoint.run_once();
    let own = run_once.listed(database, *place, *doubt);
    if !doubt.is_listed() {
        return Answer::given(consent, [&own.id]).ok_or_else(|| run_or_skip(&own.id, sql, explain_doubt(*doubt)));
    }
    own.answer(consent).ok_or_else(|| {
        let (id, mut open) = run_once.list(database, *place, *doubt);
        open.retain(|one| one.answer(consent).is_none());
        Inquiry::new(&id, sql, vec![repetition::question(&id, explain_doubt(*doubt), &open)])
    })
}

fn run_or_skip(id: &str, sql: &str, cause: &str) -> Inquiry {
    Inquiry::new(id, sql, vec![Question::new(Risk::RunAgain, &Subject::with_id(id), cause).or(Risk::PassOver)])
}

/// The same for a statement that would run on stranded rows.
pub(super) fn answer_to_overwrite(
    Overwrite { sql, stranded }: &Overwrite,
    consent: &Consent,
) -> Result<Answer, Inquiry> {
    let why = "They were committed in chunks, in a transaction that the tool did not commit. This statement would change those rows again.";
    let question = || run_or_skip(&stranded.id, sql, &format!("{} {why}", describe_stranded(stranded)));
    Answer::given(consent, [&stranded.id]).ok_or_else(question)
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
        let Repetition { database, place, doubt, .. } = repetition;
        let decide = |consent: &Consent| answer_or_question(repetition, consent, endpoint);
        let question = match self.ask_unless_answered(decide, sink, signals).await {
            Ok(answer) => {
                let lacking = endpoint.run_once().apply_answer(database, *place, *doubt, answer);
                if let Some(lacking) = lacking {
                    self.record(Entry { lacking: vec![lacking], ..Entry::default() }).await;
                }
                return Ok(answer);
            }
            Err(question) => question,
        };
        let likely = endpoint.run_once().likely_answer(database, *place, *doubt);
        let subject = Subject::with_id(&question.id);
        let next =
            likely.map(|answer| self.terms.next(&[Question::new(answer.risk(), &subject, "")], &endpoint.seen()));
        Err(refusal::in_doubt_error("This statement may have run already", &question, next))
    }

    /// Decides whether a statement runs on stranded rows, or is skipped. Neither answer is likely, so no next command gives one.
    pub(super) async fn decide_overwrite(
        &mut self,
        overwrite: &Overwrite,
        sink: &mut dyn Listener,
        signals: &mut Signals,
    ) -> Result<Answer, ClientError> {
        let answer = self.ask_unless_answered(|consent| answer_to_overwrite(overwrite, consent), sink, signals).await;
        answer.map_err(|question| refusal::in_doubt_error("This statement may change rows twice", &question, None))
    }

    /// The answer of the command line, or of a person. Without one, the refusal is journalled.
    async fn ask_unless_answered(
        &mut self,
        decide: impl Fn(&Consent) -> Result<Answer, Inquiry>,
        sink: &mut dyn Listener,
        signals: &mut Signals,
    ) -> Result<Answer, Inquiry> {
        if let Err(question) = decide(&self.terms.consent)
            && let Some(answers) = self.ask(&question, sink, signals).await
        {
            self.terms.consent = answers.and(&self.terms.consent);
        }
        let decided = decide(&self.terms.consent);
        if decided.is_err() {
            self.record(Entry { refused: true, ..Entry::default() }).await;
        }
        decided
    }
}
