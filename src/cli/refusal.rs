//! What a command says when its plan is refused.

use std::collections::BTreeSet;
use std::path::Path;

use super::databases::DatabaseArgs;
use super::terminal::consent::{command_with, this_command_with};
use super::terminal::output;
use crate::failure::Failure;
use crate::migration::Framework;
use crate::plan::{Plan, PlannedStatement};
use crate::reason_code::ReasonCode;
use crate::sql::without_secrets;
use crate::text::shell_word;

/// Adds the ways on. People paste the next command without reading it, so that one only shows the plan: an override stands in the
/// text. `typed` are the arguments of this command.
pub(super) fn with_next_steps(mut failure: Failure, plan: &Plan, typed: impl Iterator<Item = String>) -> Failure {
    if plan.refused().all(|statement| !statement.open.is_empty()) {
        let open: BTreeSet<&str> = plan.refused().flat_map(|statement| &statement.open).map(String::as_str).collect();
        let option = format!("--accept {}", Vec::from_iter(open).join(","));
        if !failure.hints.iter().any(|hint| hint.contains(&option)) {
            failure = failure.hint(format!("To take that risk, add `{option}`."));
        }
    }
    if let Some(next) = next_for_script(plan) {
        return failure.next(next);
    }
    let kept = typed.filter(|word| !["--dry-run", "--detach", "-v", "-q", "--quiet"].contains(&word.as_str()));
    failure.next(command_with(kept, "--dry-run -v"))
}

/// The script that a refusal proposes in the place of its file, with the statement that it is proposed at.
fn proposed_script(plan: &Plan) -> Option<(&PlannedStatement, &str)> {
    plan.refused().find_map(|statement| {
        let advice = statement.alternatives.iter().find(|it| it.is(ReasonCode::ChangeTogether))?;
        Some((statement, advice.text.split_once('\n')?.1))
    })
}

/// The command that writes the proposed script to a file, if there is one.
pub(super) fn next_for_script(plan: &Plan) -> Option<String> {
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
        let typed = ["apply", "--quiet", "m.sql"].map(String::from).into_iter();
        let failure = with_next_steps(Failure::refused("Refused."), &plan, typed);
        assert_eq!(failure.hints, ["To take that risk, add `--accept large-write-set`."]);
        assert_eq!(failure.next.unwrap(), "schema apply m.sql --dry-run -v");
    }
}
