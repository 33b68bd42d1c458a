//! How to answer, in words. No other module spells the option; `tests/architecture.rs` sees to that.

use std::collections::BTreeSet;

use super::question::joined;
use super::{Question, Risk, Scope, WrittenAnswer};
use crate::groups::grouped;

/// With more questions of one code, the advice gives the bare code: nobody reads or types so many ids.
pub(crate) const MOST_IDS: usize = 10;

/// The option that answers yes to all these questions: `--accept data-loss@3f9a21c7,writes-rejected@0b52e6d1`.
pub fn option<'q>(questions: impl IntoIterator<Item = &'q Question>) -> String {
    let mut answers = Vec::new();
    for (risk, ids) in grouped(questions.into_iter().map(|question| (question.risk, question.id.as_str()))) {
        let ids = BTreeSet::from_iter(ids);
        if ids.len() > MOST_IDS {
            answers.push(risk.to_string());
        } else {
            answers.extend(ids.iter().map(|id| format!("{risk}@{id}")));
        }
    }
    format!("--accept {}", answers.join(","))
}

/// The option for a question whose id is not known yet, as in a review.
pub fn option_for_each(risks: impl IntoIterator<Item = Risk>) -> String {
    format!("--accept {}", Vec::from_iter(risks.into_iter().map(Risk::code)).join(","))
}

/// The option, if `Next:` may hold it.
pub fn offered_option(questions: &[Question]) -> Option<String> {
    (!questions.is_empty() && questions.iter().all(Question::is_offered)).then(|| option(questions))
}

/// How to answer in the same command, a sentence each.
pub fn sentences(questions: &[Question]) -> Vec<String> {
    let add =
        |questions: &[&Question]| format!("To {}, add `{}`.", effect(questions), option(questions.iter().copied()));
    let mut sentences = Vec::new();
    let plain = Vec::from_iter(questions.iter().filter(|it| it.site().is_none() && it.opposite.is_none()));
    if !plain.is_empty() {
        sentences.push(add(&plain));
    }
    for question in questions {
        let sentence = match (question.site(), opposite(question)) {
            (Some(site), _) => format!(
                "To {}, add `{}`. To answer for all runs, {}",
                site.effect,
                option([question]),
                lasting_answer(site.risk)
            ),
            (None, Some(other)) => joined(&add(&[question]), &add(&[&other])),
            (None, None) => continue,
        };
        if !sentences.contains(&sentence) {
            sentences.push(sentence);
        }
    }
    sentences
}

/// The safer way and how to answer, for a place that shows the cause by itself.
pub fn ways_on(question: &Question) -> String {
    joined(&question.safer, &sentences(std::slice::from_ref(question)).join(" "))
}

/// How to answer for all runs, as the end of a sentence.
pub fn lasting_answer(risk: Risk) -> String {
    format!("add \"{risk}\" to the list `accept` under [policy] in schema.toml.")
}

/// The lines that end the text of a run which has stopped at a question. Each command has a line of its own, to be pasted.
pub fn for_resume(question: &Question) -> String {
    let lines =
        |question: &Question| format!("\n  To {}:\n    schema resume {}", effect(&[question]), option([question]));
    lines(question) + &opposite(question).as_ref().map_or_else(String::new, lines)
}

/// The comment that answers in a migration; `None` where only the operator can answer.
pub fn comment(risk: Risk) -> Option<String> {
    (risk.scope() == Scope::Data).then(|| WrittenAnswer { risk, reason: "REASON".to_owned() }.to_string())
}

/// How to answer these questions in a migration file, a sentence for each code.
pub fn in_migration(questions: &[Question]) -> Vec<String> {
    let risks = questions.iter().flat_map(|question| [question.risk].into_iter().chain(question.opposite));
    let risks = grouped(risks.map(|risk| (risk, ())));
    let comments = risks.into_iter().filter_map(|(risk, _)| comment(risk));
    comments.map(|comment| format!("Or put this line before the statement, with your reason: {comment}")).collect()
}

/// How a file that is named by itself may run each time.
pub fn to_run_each_time() -> String {
    let comment = WrittenAnswer { risk: Risk::RunAgain, reason: "REASON".to_owned() };
    format!("A file that is meant to run again and again can begin with the line `{comment}`.")
}

/// What a person at a terminal says yes or no to, when the causes have been shown.
pub fn prompt(questions: &[&Question]) -> String {
    let effect = effect(questions);
    format!("{}{}?", effect[..1].to_uppercase(), &effect[1..])
}

/// The same question with its opposite answer.
pub fn opposite(question: &Question) -> Option<Question> {
    Some(Question { risk: question.opposite?, opposite: None, ..question.clone() })
}

/// What a yes to all these questions does.
fn effect(questions: &[&Question]) -> &'static str {
    match questions {
        [one] => one.site().map_or(one.risk.effect(), |site| site.effect),
        _ => "accept all of this",
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::consent::{Consent, SiteQuestion, Subject};

    fn question(risk: Risk, id: &str) -> Question {
        Question::new(risk, &Subject::with_id(id), "")
    }

    #[test]
    fn the_advice_for_each_code_is_its_answer() {
        let of_sites = SiteQuestion::ALL.iter().map(|site| Question::about_site(site, ""));
        for question in Risk::ALL.iter().map(|risk| question(*risk, "12")).chain(of_sites) {
            let advice = ways_on(&question);
            let advised = advice.split("`--accept ").nth(1).unwrap().split('`').next().unwrap();
            assert!(advised.contains('@') && advised.parse::<Consent>().unwrap().answers(&question), "{advice}");
        }
    }

    #[test]
    fn no_next_command_agrees_to_an_outage() {
        let (loss, hang) = (question(Risk::DataLoss, "12"), question(Risk::ClusterHang, "12"));
        assert_eq!(offered_option(std::slice::from_ref(&loss)).unwrap(), "--accept data-loss@12");
        assert_eq!(offered_option(&[loss, hang]), None);
    }

    #[test]
    fn many_questions_of_one_code_get_the_bare_code() {
        let many = Vec::from_iter((0..=MOST_IDS).map(|id| question(Risk::DataLoss, &id.to_string())));
        assert_eq!(option(&many[..2]), "--accept data-loss@0,data-loss@1");
        assert_eq!(option(many.iter().chain([&question(Risk::NoNulls, "7")])), "--accept data-loss,no-nulls@7");
    }
}
