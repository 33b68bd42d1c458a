//! The answers that a user has given.

use std::collections::BTreeSet;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use super::subject::SITE_ID;
use super::{Question, Risk, Subject};

/// A set of answers. It is typed and stored as texts: `CODE@ID` answers one question, and `CODE` each question of that code.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(from = "Vec<String>", into = "Vec<String>")]
pub struct Consent {
    /// Each risk with the id of its subject; `None` stands for every subject.
    answers: BTreeSet<(Risk, Option<String>)>,
}

impl Consent {
    pub const NONE: Self = Self { answers: BTreeSet::new() };

    /// Asks. The question comes back if it has no answer.
    pub fn require(&self, question: Question) -> Result<(), Question> {
        if self.answers(&question) { Ok(()) } else { Err(question) }
    }

    pub fn answers(&self, question: &Question) -> bool {
        question.is_answered_in_migration || self.allows(question.risk, &Subject::with_id(&question.id))
    }

    /// Whether a question would have its answer. It spares the work of finding out whether there is one.
    pub fn allows(&self, risk: Risk, subject: &Subject<'_>) -> bool {
        let mut of_risk = self.answers.range((risk, None)..).take_while(|(other, _)| *other == risk);
        subject.is_answered_in_migration(risk)
            || of_risk
                .next()
                .is_some_and(|(_, id)| id.is_none() || self.answers.contains(&(risk, Some(subject.id().into_owned()))))
    }

    /// Whether a question has an answer that was given for its subject, and not for all.
    pub fn names(&self, risk: Risk, subject: &Subject<'_>) -> bool {
        subject.is_answered_in_migration(risk) || self.answers.contains(&(risk, Some(subject.id().into_owned())))
    }

    /// Which of two opposite answers was given. Both together answer nothing, but one that names the subject wins over a bare code.
    pub fn choice(&self, both: [Risk; 2], subject: &Subject<'_>) -> Option<Risk> {
        let given = |id: Option<String>| match both.map(|risk| self.answers.contains(&(risk, id.clone()))) {
            [true, false] => Some(both[0]),
            [false, true] => Some(both[1]),
            _ => None,
        };
        given(Some(subject.id().into_owned())).or_else(|| given(None))
    }

    /// Answers yes to a question.
    pub fn add(&mut self, question: &Question) {
        self.answers.insert((question.risk, Some(question.id.clone())));
    }

    /// Answers each question of a code.
    pub fn add_for_all(&mut self, risk: Risk) {
        self.answers.insert((risk, None));
    }

    #[must_use]
    pub fn and(mut self, other: &Self) -> Self {
        self.answers.extend(other.answers.iter().cloned());
        self
    }

    /// The same with the lasting answers of `[policy] accept`.
    #[must_use]
    pub fn and_site(mut self, lasting: &[Risk]) -> Self {
        let subject = |risk: &Risk| (!Risk::LASTING.contains(risk)).then(|| SITE_ID.to_owned());
        self.answers.extend(lasting.iter().map(|risk| (*risk, subject(risk))));
        self
    }

    #[must_use]
    pub fn without(mut self, risk: Risk) -> Self {
        self.answers.retain(|(other, _)| *other != risk);
        self
    }

    /// The answers that name their subject.
    #[must_use]
    pub fn without_bare_codes(mut self) -> Self {
        self.answers.retain(|(_, id)| id.is_some());
        self
    }

    /// The answers for a run of one statement alone: what was given for its `id` holds for all of that run. What was given
    /// for an `earlier` statement of the same text does not.
    #[must_use]
    pub fn for_run_of(&self, id: &str, earlier: Option<&str>) -> Self {
        let widened = |(risk, of): &(Risk, Option<String>)| (*risk, of.clone().filter(|of| of != id));
        let own = self.answers.iter().filter(|(_, of)| of.is_none() || of.as_deref() != earlier);
        Self { answers: own.map(widened).collect() }
    }
}

/// Reads a list with commas.
impl FromStr for Consent {
    type Err = String;

    fn from_str(list: &str) -> Result<Self, String> {
        let read = |answer: &str| match answer.split_once('@') {
            None => Ok((Risk::read(answer)?, None)),
            Some((code, id)) if !id.is_empty() && id.bytes().all(|byte| byte.is_ascii_alphanumeric()) => {
                Ok((Risk::read(code)?, Some(id.to_owned())))
            }
            Some(_) => Err("Write CODE or CODE@ID, as the question has printed it.".to_owned()),
        };
        let answers = list.split(',').map(str::trim).filter(|answer| !answer.is_empty());
        Ok(Self { answers: answers.map(read).collect::<Result<_, String>>()? })
    }
}

/// A stored plan may hold a code that no longer exists, or that its user has mistyped. It answers nothing.
impl From<Vec<String>> for Consent {
    fn from(stored: Vec<String>) -> Self {
        Self { answers: stored.iter().flat_map(|answer| answer.parse::<Self>()).flat_map(|one| one.answers).collect() }
    }
}

impl From<Consent> for Vec<String> {
    fn from(consent: Consent) -> Self {
        let spell =
            |(risk, id): (Risk, Option<String>)| id.map_or_else(|| risk.to_string(), |id| format!("{risk}@{id}"));
        consent.answers.into_iter().map(spell).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::consent::{Scope, SiteQuestion, WrittenAnswer};

    fn consent(list: &str) -> Consent {
        list.parse().unwrap()
    }

    #[test]
    fn each_answer_covers_one_risk_to_one_subject() {
        let (own, other) = (Subject::statement("shop", "DROP TABLE a"), Subject::statement("shop", "DROP TABLE b"));
        for &risk in Risk::ALL {
            let is_answered = |list: String| consent(&list).require(Question::new(risk, &own, "")).is_ok();
            let others = Vec::from_iter(Risk::ALL.iter().filter(|it| **it != risk).map(|it| it.code())).join(",");
            assert!(is_answered(format!("{risk}")) && is_answered(format!("{risk}@{}", own.id())), "{risk}");
            assert!(!is_answered(format!("{others},{risk}@{},{risk}@site", other.id())), "{risk}");
        }
    }

    #[test]
    fn a_comment_with_a_reason_answers_only_for_data() {
        for &risk in Risk::ALL {
            for (reason, counts) in [("unread since 41", risk.scope() == Scope::Data), ("", false)] {
                let written = [WrittenAnswer { risk, reason: reason.to_owned() }];
                let subject = Subject::statement("shop", "DROP TABLE a").answered_by(&written);
                let question = Question::new(risk, &subject.on(&"shop.a"), "");
                assert_eq!(Consent::NONE.allows(risk, &subject), counts, "{risk}");
                assert_eq!((Consent::NONE.answers(&question), question.safer.is_empty()), (counts, counts), "{risk}");
            }
        }
    }

    #[test]
    fn a_lasting_answer_does_not_cover_a_harm_that_was_seen() {
        for site in SiteQuestion::ALL {
            let lasting = Consent::NONE.and_site(&[site.risk]);
            assert!(lasting.answers(&Question::about_site(site, "")));
            assert!(!lasting.allows(site.risk, &Subject::CLUSTER));
        }
    }

    #[test]
    fn a_named_choice_wins_and_both_answers_are_none() {
        let choice = |list| consent(list).choice([Risk::RunAgain, Risk::PassOver], &Subject::with_id("12"));
        assert_eq!(choice("run-again,pass-over@12"), Some(Risk::PassOver));
        assert_eq!(choice("run-again,pass-over@34"), Some(Risk::RunAgain));
        assert_eq!((choice("run-again,pass-over"), choice("")), (None, None));
    }

    #[test]
    fn an_unknown_code_is_an_error_when_typed_and_nothing_when_stored() {
        assert_eq!(
            "data-los".parse::<Consent>().unwrap_err(),
            "`data-los` is an unknown code. Did you mean `data-loss`?"
        );
        assert!("data-loss@".parse::<Consent>().is_err());
        let stored: Consent = serde_json::from_str(r#"["gone", "no-nulls@12", "data-loss"]"#).unwrap();
        assert_eq!(serde_json::to_string(&stored).unwrap(), r#"["data-loss","no-nulls@12"]"#);
    }
}
