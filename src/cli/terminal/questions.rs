//! Puts questions to the person at a terminal. Every command asks them here.

use std::path::Path;

use super::consent::Terminal;
use super::output;
use crate::config::store_lasting_answer;
use crate::consent::{Consent, Question, Risk, advice};
use crate::failure::Failure;
use crate::report::printable;

/// Makes an attempt again after each yes to the questions that it is refused for. `config` is where lasting answers are stored.
pub(crate) async fn until_answered<T>(
    mut consent: Consent,
    config: Option<&Path>,
    mut attempt: impl AsyncFnMut(&Consent) -> Result<T, Failure>,
) -> Result<T, Failure> {
    loop {
        match attempt(&consent).await {
            Err(failure) => answer(failure, &mut consent, config)?,
            done => return done,
        }
    }
}

/// Asks the questions of a refusal, and adds the answers to `consent`.
///
/// # Errors
/// The refusal itself, if it has no questions or nobody can be asked. After a no, a short one: the terminal shows the rest.
pub(crate) fn answer(failure: Failure, consent: &mut Consent, config: Option<&Path>) -> Result<(), Failure> {
    if failure.questions.iter().all(|question| consent.answers(question)) {
        return Err(failure);
    }
    let Some(mut terminal) = Terminal::open() else { return Err(failure) };
    let code = failure.code;
    let (said, questions) = failure.without_advice();
    let Some(answers) = terminal.ask(&said.to_string(), &questions, config) else {
        return Err(Failure::new(code, "You did not say yes. Nothing was changed.").asking(questions));
    };
    *consent = answers.and(consent);
    Ok(())
}

impl Terminal {
    /// Shows what is at stake, and asks. Returns the answers; `None` after a no.
    pub(crate) fn ask(&mut self, shown: &str, questions: &[Question], config: Option<&Path>) -> Option<Consent> {
        let (mut consent, mut shown) = (Consent::NONE, format!("\n{}\n", printable(shown)));
        let mut says_yes = |terminal: &mut Self, questions: &[&Question]| {
            let is_yes = terminal.ask_yes_no(&(std::mem::take(&mut shown) + &advice::prompt(questions)));
            if is_yes {
                questions.iter().for_each(|question| consent.add(question));
            }
            is_yes
        };
        // One no ends the command, so the questions that take only a yes share one prompt.
        let (plain, others): (Vec<&Question>, Vec<&Question>) =
            questions.iter().partition(|question| question.site().is_none() && question.opposite.is_none());
        if !plain.is_empty() && !says_yes(self, &plain) {
            return None;
        }
        for (at, question) in others.iter().enumerate() {
            if others[..at].iter().any(|earlier| earlier.is_same(question)) {
                continue;
            }
            if !says_yes(self, &[question])
                && !advice::opposite(question).is_some_and(|other| says_yes(self, &[&other]))
            {
                return None;
            }
            if let (Some(site), Some(config)) = (question.site(), config) {
                self.offer_to_store(site.risk, config);
            }
        }
        Some(consent)
    }

    fn offer_to_store(&mut self, risk: Risk, config: &Path) {
        if self.ask_yes_no(&printable(&format!("Store this answer in {}, for all runs?", config.display())))
            && let Err(why) = store_lasting_answer(config, risk)
        {
            output::note(&printable(&format!(
                "The answer was not stored: {why}. To store it, {}",
                advice::lasting_answer(risk)
            )));
        }
    }
}
