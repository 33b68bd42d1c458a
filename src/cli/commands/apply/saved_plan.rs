//! `apply --plan`: a plan that was saved and reviewed.

use crate::cli::input::read_file;
use crate::cli::refusal::refuse_what_is_refused;
use crate::consent::{Question, Risk, Subject};
use crate::failure::Failure;
use crate::plan::Plan;
use crate::stored::{Difference, SavedPlan};

pub(super) fn read_plan(path: &std::path::Path) -> Result<SavedPlan, Failure> {
    let saved = SavedPlan::read(&read_file(path)?).map_err(|error| {
        with_save_again_hint(Failure::usage(format!(
            "`{}` is no plan that this version can run: {error}.",
            path.display()
        )))
    })?;
    let edited =
        || with_save_again_hint(Failure::refused("The saved plan is incomplete or was edited. Nothing was changed."));
    let saved = saved.ok_or_else(edited)?;
    refuse_what_is_refused(&saved.plan).map_err(with_save_again_hint)?;
    Ok(saved)
}

/// A saved plan does not hold the command line that made it, so that command cannot be printed.
fn with_save_again_hint(failure: Failure) -> Failure {
    failure.hint("Repeat the `schema plan --out` command that saved it.").next("schema plan --help")
}

/// A saved plan was reviewed. Today's plan runs in its place only where it does the same, or a person has seen the difference.
pub(super) fn refuse_another_plan(saved: &SavedPlan, today: &Plan) -> Result<(), Failure> {
    let refused = |text, differences: Vec<String>| differences.into_iter().fold(Failure::refused(text), Failure::hint);
    match saved.difference(today) {
        None => Ok(()),
        Some(Difference::Replanned(differences)) => {
            let text = "An earlier version made this plan. Its statements were planned anew, and would run in another way. \
                        Nothing was changed.";
            let subject = Subject::named(&Vec::from_iter(differences.iter().map(String::as_str)));
            let answered = today.accepted.require(Question::new(Risk::Replanned, &subject, text));
            answered.map_err(|question| refused(text, differences).asking(vec![question]))
        }
        Some(Difference::Stale(changes)) => {
            let text = "The saved plan is stale: the cluster or the tables have changed since. Nothing was changed by this run.";
            Err(with_save_again_hint(refused(text, changes)))
        }
    }
}
