//! What a stopped run has left to do, as the question shows it.

use crate::report::{Style, printable};

/// The run, and a line for each statement that will be sent.
pub(crate) fn remaining(run: &str, back: bool, statements: &[String], style: Style) -> String {
    let head = match (statements.is_empty(), back) {
        (true, _) => "has no statement left to send. What it has changed on nodes and balancers is put back.",
        (false, false) => "stopped half-way. These statements remain:",
        (false, true) => "stopped half-way. These statements undo what it has done:",
    };
    let mut page = format!("Run {} {head}\n", style.bold(run));
    for statement in statements {
        page += &format!("  {}\n", printable(&statement.split_whitespace().collect::<Vec<_>>().join(" ")));
    }
    page
}
