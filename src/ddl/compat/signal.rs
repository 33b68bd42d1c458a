//! The SIGNAL with which a guard trigger refuses a row.

use crate::sql::quote_text;

/// What is added to the server's words: whoever reads the error looks for the reason.
const REASON_SUFFIX: &str = " while its change is on its way to all nodes";

/// The longest text that SIGNAL takes, in characters.
const MAX_MESSAGE_CHARS: usize = 128;

/// The statement that gives an error, with the reason added to the server's words.
pub(super) fn refusal(state: &str, code: u16, words: &str) -> String {
    let text: String = format!("{words}{REASON_SUFFIX}").chars().take(MAX_MESSAGE_CHARS).collect();
    format!("SIGNAL SQLSTATE '{state}' SET MYSQL_ERRNO = {code}, MESSAGE_TEXT = {};", quote_text(&text))
}
