//! The check that comes before a backfill's source is removed, and that does not rest on the watch's triggers.

use crate::plan::Replay;
use crate::sql::{Dialect, Function, tokens};

/// The most rows of a fenced source that are compared. The journal keeps twelve bytes for each.
pub(crate) const MOST_FENCED_ROWS: u64 = 100_000;

impl Replay {
    /// Whether the statement that follows could destroy a write that this replay has missed. A row that is left NULL
    /// fails its NOT NULL instead.
    pub(crate) fn needs_check(&self) -> bool {
        self.where_null.is_none()
    }

    /// Why computing the backfill again would not show which rows are outdated, as the end of a sentence.
    pub(crate) fn why_not_recomputable(&self, dialect: Dialect) -> Option<&'static str> {
        for update in &self.updates {
            let (sql, tokens) = (&update.sql, tokens(&update.sql, dialect));
            let is_volatile = |at: usize| {
                let name = tokens[at].text(sql);
                let is_called =
                    tokens.get(at + 1).is_some_and(|next| next.is_punct(b'(')) || Function::Bare.applies_to(name);
                is_called && Function::Volatile.applies_to(name)
            };
            let is_query = tokens.iter().any(|token| token.is_any(sql, &["SELECT", "JOIN"]));
            if sql.is_empty() {
                return Some("its text is not in the journal");
            } else if (0..tokens.len()).any(is_volatile) {
                return Some("it gives other values each time");
            } else if self.copies.is_none() && (is_query || update.parts.shown.is_some()) {
                return Some("it reads other tables, which clients may change afterwards");
            }
        }
        None
    }
}
