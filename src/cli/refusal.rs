//! What a command says when its plan is refused.

use std::path::Path;

use super::databases::DatabaseArgs;
use super::terminal::consent::this_command_with;
use super::terminal::output;
use crate::consent::{Question, advice};
use crate::failure::Failure;
use crate::migration::Framework;
use crate::plan::{Plan, PlannedStatement};
use crate::reason_code::ReasonCode;
use crate::report;
use crate::sql::without_secrets;
use crate::text::shell_word;

/// Refuses a plan that holds a refused statement, with the reasons and the ways on.
pub(super) fn refuse_what_is_refused(plan: &Plan) -> Result<(), Failure> {
    if plan.refused().next().is_none() {
        return Ok(());
    }
    let shown = plan.shown();
    let (folded, asks) = (report::files::fold_tenants(&shown), !plan.questions().is_empty());
    let (message, most) = match asks {
        true => (NEEDS_ANSWER, advice::MOST_IDS),
        false => (IS_REFUSED, report::warnings::MOST_ALIKE),
    };
    let (mut failure, mut refused) = (Failure::refused(message), folded.refused());
    for statement in refused.by_ref().take(most) {
        let why = statement.reasons.iter().filter(|reason| statement.decided_by.contains(&reason.code));
        let why: Vec<&str> = why.map(|reason| reason.text.as_str()).collect();
        let place = format!("Statement {} ({}:{})", statement.index, statement.source.file, statement.source.line);
        let tenant = statement.source.tenant.as_ref().map_or(String::new(), |tenant| format!(" in {tenant}"));
        failure = failure.hint(format!("{place}{tenant}: {}", why.join(" ")));
        for question in statement.questions.iter().filter(|question| !statement.explains(question)) {
            failure = failure.hint(format!("{question} [{}]", question.risk));
        }
        for harm in report::warnings::lasting_effects(statement) {
            failure = failure.hint(format!("Warning: {}", harm.text));
        }
        for alternative in statement.other_ways() {
            failure = alternative.text.lines().fold(failure, Failure::hint);
        }
    }
    if let more @ 1.. = refused.count() {
        failure = failure
            .hint(format!("And {}. The plan lists all with `-v`.", report::count(more, "more refused statement")));
    }
    Err(with_ways_on(failure, plan))
}

/// The same after a screen that has shown the reasons.
pub(super) fn refusal_below_plan(plan: &Plan) -> Option<Failure> {
    plan.refused().next()?;
    Some(with_ways_on(Failure::refused(if plan.questions().is_empty() { IS_REFUSED } else { NEEDS_ANSWER }), plan))
}

const IS_REFUSED: &str = "The plan holds a statement that is refused. Nothing was changed.";
const NEEDS_ANSWER: &str = "The plan needs your answer. Nothing was changed.";

fn with_ways_on(failure: Failure, plan: &Plan) -> Failure {
    let failure = asking_about_statements(failure, plan, plan.questions());
    next_for_script(plan).into_iter().fold(failure, Failure::next)
}

/// Adds how to answer questions about statements: by the option, or in their files.
pub(super) fn asking_about_statements(failure: Failure, plan: &Plan, questions: Vec<Question>) -> Failure {
    let in_files = if plan.read_as.is_empty() { Vec::new() } else { advice::in_migration(&questions) };
    in_files.into_iter().fold(failure.asking(questions), Failure::hint)
}

/// The script that a refusal proposes in the place of its file, with the statement that it is proposed at.
fn proposed_script(plan: &Plan) -> Option<(&PlannedStatement, &str)> {
    plan.refused().find_map(|statement| {
        let advice = statement.alternatives.iter().find(|it| it.is(ReasonCode::ChangeTogether))?;
        Some((statement, advice.text.split_once('\n')?.1))
    })
}

/// The command that writes the proposed script to a file, if there is one.
fn next_for_script(plan: &Plan) -> Option<String> {
    let can_write = std::env::args().any(|word| word == "plan" || word == "apply");
    proposed_script(plan).filter(|_| can_write).map(|_| this_command_with("--write-script together.sql"))
}

/// Writes the proposed script, and returns the refusal that says so. An existing file is never replaced.
pub(super) fn write_script(plan: &Plan, file: &Path, databases: &DatabaseArgs) -> Result<Failure, Failure> {
    let wrong = |why: &str| Failure::usage(format!("{why} Nothing was changed."));
    let (statement, script) = proposed_script(plan).ok_or_else(|| wrong("The plan proposes no script."))?;
    if plan.statements.iter().any(|it| without_secrets(&it.source.sql) != it.source.sql) {
        return Err(wrong(
            "The migration holds a secret, which the script would lack. Put that statement into a file of its own.",
        ));
    }
    if file.exists() {
        return Err(wrong(&format!("`{}` exists already.", file.display())));
    }
    output::save(file, format!("{script}\n").as_bytes(), output::Readers::All)?;
    let (name, replaced) = (file.display().to_string(), &statement.source.file);
    let text = format!("`{name}` has the statements that take the place of those of {replaced}. Nothing was changed.");
    let mut refusal = Failure::refused(text);
    if plan.read_as.iter().any(|it| it.file == *replaced && it.framework != Framework::Plain) {
        refusal =
            refusal.hint(format!("It lacks the comments and the other sections of {replaced}. Paste it in there."));
    }
    Ok(refusal.next(format!("schema plan{} {}", databases.as_typed(), shell_word(&name))))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_next_command_overrides_nothing() {
        let plan = crate::plan::tests::plan("UPDATE t SET id = id + 1");
        let failure = refuse_what_is_refused(&plan).unwrap_err();
        let advice = format!("To let all writes wait, add `--accept large-write-set@{}`.", failure.questions[0].id);
        assert_eq!((failure.hints.last(), failure.next), (Some(&advice), None));
    }
}
