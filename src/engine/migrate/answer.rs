//! Gets the answer to a question while the tool waits: from the person at the terminal, or through the journal from
//! `schema answer` on any host.

use std::path::Path;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::json;
use tokio::sync::oneshot;

use super::Migration;
use super::question::Inquiry;
use super::refusal::{self, ClientError};
use crate::cluster::Connector;
use crate::cluster::journal::Journal;
use crate::cluster::lease::Holder;
use crate::config::Settings;
use crate::consent::{Consent, Question, Risk, advice};
use crate::endpoint::Endpoint;
use crate::engine::Signals;
use crate::engine::runtime::notify::{News, message, send};
use crate::engine::runtime::reporter::{Listener, report_without_run};
use crate::engine::runtime::signals::Stop;
use crate::engine::runtime::wait::Wait;
use crate::event::Event;
use crate::failure::Failure;
use crate::run::RunKind;

/// How often the journal is asked for an answer.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// The body of the journal entry that asks a question.
#[derive(Serialize, Deserialize)]
struct StoredQuestion {
    question: Inquiry,
    /// The name under which the answer is stored.
    answer_at: String,
}

/// The journal's answer to a question. The default is the "no" that is stored when nobody has answered in time.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct StoredAnswer {
    accepted: bool,
    /// The statement is skipped, where the question was whether it runs again.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    passes_over: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    by: Option<String>,
}

/// Who is asked when a statement needs consent.
#[derive(Clone, Copy, Debug, Default)]
pub enum Asking {
    /// Nobody: a question is a refusal.
    #[default]
    Nobody,
    /// The person at the terminal. The function blocks, and may store an answer about the site in this configuration file.
    Terminal(fn(&Inquiry, Option<&Path>) -> Option<Consent>),
    /// The question is written to the journal, and waits this long for somebody to run `schema answer`.
    Journal(Duration),
}

impl Migration<'_> {
    /// Asks, and returns the answers; `None` after a no. A signal counts as no.
    pub(super) async fn ask(
        &mut self,
        inquiry: &Inquiry,
        sink: &mut dyn Listener,
        signals: &mut Signals,
    ) -> Option<Consent> {
        let answered = async {
            match self.asking {
                Asking::Nobody => None,
                Asking::Terminal(ask) => {
                    // On a thread of its own, so that the endpoint keeps the tool's sessions alive.
                    let ((answer, answered), inquiry) = (oneshot::channel(), inquiry.clone());
                    let config = self.settings.file.clone();
                    std::thread::spawn(move || answer.send(ask(&inquiry, config.as_deref())));
                    answered.await.ok().flatten()
                }
                Asking::Journal(limit) => self.wait_for_answer(inquiry, limit, sink).await,
            }
        };
        tokio::select! {
            accepted = answered => accepted,
            () = signals.next() => None,
        }
    }

    /// Refuses a statement unless each of its questions gets a yes.
    pub(super) async fn require(
        &mut self,
        inquiry: &Inquiry,
        endpoint: &Endpoint,
        sink: &mut dyn Listener,
        signals: &mut Signals,
    ) -> Result<(), ClientError> {
        if inquiry.questions.is_empty() {
            return Ok(());
        }
        if !self.terms.has_answered(inquiry)
            && let Some(answers) = self.ask(inquiry, sink, signals).await
        {
            self.terms.consent = answers.and(&self.terms.consent);
            return Ok(());
        }
        let message = format!("This change needs your answer, and was not run: `{}`.", inquiry.statement);
        Err(refusal::unanswered_error(message, inquiry, self.terms.next(&inquiry.questions, &endpoint.seen())))
    }

    async fn wait_for_answer(
        &mut self,
        inquiry: &Inquiry,
        limit: Duration,
        sink: &mut dyn Listener,
    ) -> Option<Consent> {
        let command = self.command.as_mut()?;
        command.questions += 1;
        let name = format!("{}?{}", command.writer.run(), command.questions);
        let stored = StoredQuestion { question: inquiry.clone(), answer_at: name.clone() };
        if let Err(error) = command.writer.write("question", &json!(stored)).await {
            tracing::warn!("The question could not be asked. {error}");
            return None;
        }
        let next = inquiry.answer_command();
        let text = format!("A statement waits for an answer: {inquiry}\nNext: {next}");
        let mut notice = message(News::Waiting, &command.progress, &text);
        notice["next"] = next.into();
        send(&self.settings.notify, &notice);
        report_without_run(Event::Waiting { text }, sink);

        let mut journal = Journal::new(self.connector.clone(), &self.settings.journal.database);
        let mut wait = Wait::new("an answer", limit, Stop::BY_DROP).announced();
        // At the deadline, write a "no". The first answer stored wins, so a late `schema answer` learns that it was late.
        let StoredAnswer { accepted, passes_over, by } = loop {
            let is_late = wait.is_overdue();
            if is_late && let Err(error) = journal.leave_message(&name, &json!(StoredAnswer::default())).await {
                tracing::info!("{error}");
            }
            match journal.last_entry(&name).await {
                Ok(Some(entry)) => break StoredAnswer::deserialize(entry.body).unwrap_or_default(),
                _ if is_late => break StoredAnswer::default(),
                _ => drop(wait.pause(POLL_INTERVAL).await),
            }
        };
        journal.close().await;
        let text = match by {
            Some(by) if passes_over => format!("{by} has answered that it is skipped."),
            Some(by) => format!("{by} has answered {}.", if accepted { "yes" } else { "no" }),
            None => "Nobody has answered in time.".to_owned(),
        };
        report_without_run(Event::Hint { node: None, text }, sink);
        let mut answers = Consent::NONE;
        for question in &inquiry.questions {
            answers.add(&skipping(question).filter(|_| passes_over).unwrap_or_else(|| question.clone()));
        }
        (accepted || passes_over).then_some(answers)
    }
}

/// The same question with the answer `pass-over`, if it takes that.
fn skipping(question: &Question) -> Option<Question> {
    advice::opposite(question).into_iter().chain([question.clone()]).find(|it| it.risk == Risk::PassOver)
}

/// What a person says to a waiting statement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Decision {
    Yes,
    No,
    PassOver,
}

/// A question for which a running `schema migrate` awaits an answer.
pub struct OpenQuestion {
    pub inquiry: Inquiry,
    name: String,
    journal: Journal,
}

impl OpenQuestion {
    /// The question of the command that holds the lease, if it has no answer yet.
    pub async fn find(connector: &Connector, settings: &Settings) -> Result<Option<Self>, Failure> {
        let mut journal = Journal::new(connector.clone(), &settings.journal.database);
        if !journal.exists().await? {
            return Ok(None);
        }
        let lease = journal.lease().await?;
        let Some(id) = lease.run.as_deref().filter(|_| !lease.is_gone()) else { return Ok(None) };
        if journal.run(id).await?.is_none_or(|run| run.kind != RunKind::Migrate) {
            return Ok(None);
        }
        let stored = journal.last_entry(id).await?.and_then(|entry| StoredQuestion::deserialize(entry.body).ok());
        let Some(StoredQuestion { question: inquiry, answer_at: name }) = stored else { return Ok(None) };
        let is_open = journal.last_entry(&name).await?.is_none();
        Ok(is_open.then_some(Self { inquiry, name, journal }))
    }

    /// Whether the question is if a statement runs again, so that it can be skipped instead.
    pub fn may_pass_over(&self) -> bool {
        self.inquiry.questions.iter().all(|question| skipping(question).is_some())
    }

    /// Stores the answer in the journal.
    ///
    /// # Errors
    /// When its time was over, or somebody else was faster (exit 3).
    pub async fn answer(mut self, decision: Decision) -> Result<(), Failure> {
        let (accepted, passes_over) = (decision == Decision::Yes, decision == Decision::PassOver);
        if passes_over && !self.may_pass_over() {
            return Err(
                Failure::refused("This statement has not run before, so it cannot be skipped.").next("schema answer")
            );
        }
        let answer = json!(StoredAnswer { accepted, passes_over, by: Some(Holder::this().to_string()) });
        self.journal.leave_message(&self.name, &answer).await?;
        let stands = self.journal.last_entry(&self.name).await?.is_some_and(|first| first.body == answer);
        self.journal.close().await;
        match stands {
            true => Ok(()),
            false => Err(Failure::refused("The question is no longer open. Your answer does not count.")),
        }
    }
}
