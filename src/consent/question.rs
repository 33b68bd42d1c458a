//! A harm that is about to be done.

use serde::{Deserialize, Serialize};

use super::subject::SITE_ID;
use super::{Risk, SiteQuestion, Subject, WrittenAnswer};

/// A risk to one subject. Its texts never say how to answer: [`super::advice`] does.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Question {
    #[serde(rename = "code")]
    pub risk: Risk,
    /// The id of its subject.
    pub id: String,
    /// What would happen and why, in sentences.
    #[serde(rename = "text")]
    pub cause: String,
    /// How to do without the harm, in sentences; may be empty.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub safer: String,
    /// The opposite answer, where the user must choose between two.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub opposite: Option<Risk>,
    #[serde(skip)]
    pub(super) is_answered_in_migration: bool,
    /// `Next:` may hold its answer, although not that of each question of its code.
    #[serde(skip)]
    pub(super) is_mild: bool,
}

impl Question {
    pub fn new(risk: Risk, subject: &Subject<'_>, cause: impl Into<String>) -> Self {
        Self {
            risk,
            id: subject.id().into_owned(),
            cause: cause.into(),
            safer: subject.comments_on(risk).find_map(WrittenAnswer::flaw).unwrap_or_default(),
            opposite: None,
            is_mild: false,
            is_answered_in_migration: subject.is_answered_in_migration(risk),
        }
    }

    /// A question that the servers cannot answer, and that `[policy] accept` answers for all runs. `cause` is what this run would do.
    pub fn about_site(site: &SiteQuestion, cause: impl Into<String>) -> Self {
        Self::new(site.risk, &Subject::SITE, cause).safer(site.how_to_find_out)
    }

    /// Adds a way to do without the harm.
    #[must_use]
    pub fn safer(self, way: impl AsRef<str>) -> Self {
        Self { safer: joined(&self.safer, way.as_ref()), ..self }
    }

    #[must_use]
    pub fn or(self, opposite: Risk) -> Self {
        Self { opposite: Some(opposite), ..self }
    }

    /// Marks a question whose harm is so small that `Next:` may hold its answer.
    #[must_use]
    pub fn mild(self) -> Self {
        Self { is_mild: true, ..self }
    }

    /// Whether `Next:` may hold its answer.
    pub const fn is_offered(&self) -> bool {
        self.is_mild || self.risk.is_offered()
    }

    /// Its row among the questions about a site, if it is one.
    pub fn site(&self) -> Option<&'static SiteQuestion> {
        if self.id == SITE_ID { SiteQuestion::of(self.risk) } else { None }
    }

    /// Whether one answer covers both.
    pub fn is_same(&self, other: &Self) -> bool {
        (self.risk, &self.id) == (other.risk, &other.id)
    }

    /// Adds itself to a list. Questions that one answer covers become one, which shows all that they have said.
    pub fn add_to(self, all: &mut Vec<Self>) {
        let Some(known) = all.iter_mut().find(|known| known.is_same(&self)) else { return all.push(self) };
        for (text, more) in [(&mut known.cause, self.cause), (&mut known.safer, self.safer)] {
            if !text.contains(&more) {
                *text = joined(text, &more);
            }
        }
    }
}

/// Its cause and the safer way.
impl std::fmt::Display for Question {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&joined(&self.cause, &self.safer))
    }
}

/// Two groups of sentences, of which either may be empty.
pub(super) fn joined(first: &str, second: &str) -> String {
    format!("{first} {second}").trim().to_owned()
}
