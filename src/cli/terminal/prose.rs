//! Pages with sentences in them.

use super::output;
use crate::failure::Failure;

/// Prints a page. On a terminal its long lines break between words.
pub(crate) fn print_folded(page: &str) -> Result<(), Failure> {
    output::print(&output::for_terminal(&std::io::stdout(), page, 4))
}
