//! Checks of rows and indexes on all nodes, before a swap and at the end of a run.

pub(crate) mod indexes;
pub(crate) mod rows;

use super::context::Context;
use crate::plan::ROWS_UNCHECKED;
use crate::run::{Ending, Outcome};

/// Keeps a run open whose last check could not look, unless the user has accepted that. `why` says what was not checked.
fn end_unchecked(cx: &Context<'_>, ending: &mut Ending, why: &str) {
    if cx.accepts(ROWS_UNCHECKED) {
        ending.text = format!("{} {why}", ending.text).trim_start().to_owned();
        return;
    }
    ending.outcome = Outcome::Resumable;
    ending.text = format!(
        "All statements have run. {why} `schema resume` checks again. With `--accept {ROWS_UNCHECKED}`, it ends the run \
         even if that fails."
    );
}
