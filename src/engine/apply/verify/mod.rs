//! Checks of rows and indexes on all nodes, before a swap and at the end of a run.

pub(crate) mod indexes;
pub(crate) mod rows;

use super::context::Context;
use crate::consent::{Question, Risk, Subject};
use crate::run::{Ending, Outcome};

/// Keeps a run open whose last check could not look, unless the user has accepted that. `why` says what was not checked.
fn end_unchecked(cx: &Context<'_>, ending: &mut Ending, why: &str) {
    let question = Question::new(Risk::RowsUnchecked, &Subject::CLUSTER, format!("All statements have run. {why}"));
    match cx.consent().require(question.safer("`schema resume` checks again.")) {
        Ok(()) => ending.text = format!("{} {why}", ending.text).trim_start().to_owned(),
        Err(question) => {
            (ending.outcome, ending.text) = (Outcome::Resumable, question.to_string());
            ending.question = Some(Box::new(question));
        }
    }
}
