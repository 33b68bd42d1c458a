//! The run that is open, as every command says it first.

use super::super::Style;
use crate::run::OpenRun;

/// What the open run is, and what to do about it; an empty line sets it apart from the command's own answer.
pub fn open(run: &OpenRun, style: Style) -> String {
    format!("{}\n  {}\n\n", style.warn(&run.what()), run.resume_advice())
}
