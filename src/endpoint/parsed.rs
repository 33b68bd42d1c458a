//! Parses a row change once. Several parts of the endpoint ask what it changes, and a tool's loop sends one for each row.

use std::cell::RefCell;

use crate::dml::{self, Change};
use crate::sql::Dialect;

/// A longer statement is not kept. The server then works far longer on it than the parser.
const MOST_KEPT_BYTES: usize = 64 << 10;

thread_local! {
    static LAST: RefCell<Option<(String, Dialect, Option<Change>)>> = const { RefCell::new(None) };
}

/// As [`dml::change`].
pub(super) fn change(text: &str, dialect: Dialect) -> Option<Change> {
    LAST.with_borrow_mut(|last| match last {
        Some((kept, read_in, change)) if kept == text && *read_in == dialect => change.clone(),
        _ => {
            let change = dml::change(text, dialect);
            *last = (text.len() <= MOST_KEPT_BYTES).then(|| (text.to_owned(), dialect, change.clone()));
            change
        }
    })
}
