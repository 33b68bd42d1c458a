//! What a command says when its plan is refused.

use std::collections::BTreeSet;

use super::terminal::consent::command_with;
use crate::failure::Failure;
use crate::plan::Plan;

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
    let kept = typed.filter(|word| !["--dry-run", "--detach", "-v", "-q", "--quiet"].contains(&word.as_str()));
    failure.next(command_with(kept, "--dry-run -v"))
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
