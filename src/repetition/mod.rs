//! The one rule for what an earlier start of an unfinished migration has completed, under `migrate` and for a corrected file.
//!
//! A schema change is skipped if the live definitions show its result, or that of later statements of the same start. No
//! definition shows a row change, nor a TRUNCATE or a swap of names. Those are neither skipped nor repeated unasked: one question
//! lists them, and takes an answer for all or for each. [`trace`] tells the two kinds apart.

mod trace;

pub(crate) use trace::{Evidence, Name, Part, Trace, evidence, names_left};

use crate::consent::{Consent, Question, Risk, Subject};

/// How many statements a question names. The others follow once these have their answers.
const MOST_LISTED: usize = 10;
const BOTH_ANSWERS: [Risk; 2] = [Risk::RunAgain, Risk::PassOver];

/// What becomes of a completed statement that comes again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Answer {
    PassOver,
    RunAgain,
}

impl Answer {
    /// The answer that the user has given for the first of these ids that has one, or else for all questions.
    pub(crate) fn given<'i>(consent: &Consent, ids: impl IntoIterator<Item = &'i String>) -> Option<Self> {
        let is_named = |subject: &Subject<'_>| BOTH_ANSWERS.iter().any(|risk| consent.names(*risk, subject));
        let named = ids.into_iter().map(|id| Subject::with_id(id)).find(is_named);
        let choice = consent.choice(BOTH_ANSWERS, &named.unwrap_or(Subject::with_id("")))?;
        Some(if choice == Risk::RunAgain { Self::RunAgain } else { Self::PassOver })
    }

    pub(crate) const fn risk(self) -> Risk {
        match self {
            Self::PassOver => Risk::PassOver,
            Self::RunAgain => Risk::RunAgain,
        }
    }
}

/// A completed statement that no definition shows.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Listed {
    /// The id of an answer for this statement alone.
    pub(crate) id: String,
    /// The ids of the lists whose answers cover it, oldest first.
    pub(crate) lists: Vec<String>,
    /// Its line in the list.
    pub(crate) shown: String,
    /// Why it cannot run again, as the end of a sentence. An answer for all then skips it.
    pub(crate) obstacle: Option<String>,
}

impl Listed {
    pub(crate) fn answer(&self, consent: &Consent) -> Option<Answer> {
        let answer = Answer::given(consent, [&self.id].into_iter().chain(&self.lists))?;
        let may_run = self.obstacle.is_none() || consent.names(Risk::RunAgain, &Subject::with_id(&self.id));
        Some(if may_run { answer } else { Answer::PassOver })
    }
}

/// The question about the list `id`. `why` says what has happened, in sentences.
pub(crate) fn question(id: &str, why: &str, open: &[Listed]) -> Question {
    let line = |one: &Listed| {
        let obstacle = one.obstacle.as_ref().map(|why| format!(" (cannot run again, because {why})"));
        format!("\n  {}  {}{}", one.id, one.shown, obstacle.unwrap_or_default())
    };
    let mut cause = format!("{why}{}", String::from_iter(open.iter().take(MOST_LISTED).map(line)));
    cause.extend((open.len() > MOST_LISTED).then(|| format!("\n  and {} more", open.len() - MOST_LISTED)));
    let subject = Subject::with_id(id);
    if open.iter().all(|one| one.obstacle.is_some()) {
        return Question::new(Risk::PassOver, &subject, cause + "\nThe only way on is to skip them.");
    }
    let question = Question::new(Risk::RunAgain, &subject, cause + "\nLook whether the rows still have these changes.");
    let question =
        if open.len() > 1 { question.safer("To answer for one statement, give its id instead.") } else { question };
    question.or(Risk::PassOver)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn listed(id: &str, obstacle: Option<&str>) -> Listed {
        let (lists, obstacle) = (vec!["first".to_owned(), "second".to_owned()], obstacle.map(str::to_owned));
        Listed { id: id.to_owned(), lists, shown: "UPDATE t".to_owned(), obstacle }
    }

    #[test]
    fn the_nearest_answer_counts() {
        use Answer::{PassOver, RunAgain};
        for (answers, of_free, of_blocked) in [
            ("", None, None),
            ("pass-over@other", None, None),
            ("run-again", Some(RunAgain), Some(PassOver)),
            ("run-again,pass-over@second", Some(PassOver), Some(PassOver)),
            ("run-again@first,pass-over@second", Some(RunAgain), Some(PassOver)),
            ("run-again@own,pass-over@first", Some(RunAgain), Some(RunAgain)),
            ("run-again@own,pass-over@own", None, None),
        ] {
            let consent: Consent = answers.parse().unwrap();
            let found = [None, Some("`a` is gone")].map(|obstacle| listed("own", obstacle).answer(&consent));
            assert_eq!(found, [of_free, of_blocked], "{answers}");
        }
    }

    #[test]
    fn only_what_can_run_is_offered() {
        let blocked = listed("1", Some("`a` is gone"));
        let alone = question("all", "Why.", std::slice::from_ref(&blocked));
        assert_eq!((alone.risk, alone.opposite), (Risk::PassOver, None));
        let both = question("all", "Why.", &[blocked, listed("2", None)]);
        assert_eq!((both.risk, both.opposite), (Risk::RunAgain, Some(Risk::PassOver)));
        assert_eq!(
            both.cause,
            "Why.\n  1  UPDATE t (cannot run again, because `a` is gone)\n  2  UPDATE t\nLook whether the rows still have these changes."
        );
    }
}
