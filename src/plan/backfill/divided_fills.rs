//! Fills that divide the rows of one new column between them, as `WHERE total <= 250` and then `WHERE total > 250` do.
//!
//! A row that a client moves from the second group to the first, after the first fill has passed it, gets neither value. Chunks would stretch
//! that moment to minutes. So `apply` replays both on the rows that clients write, or else fences them. `migrate` sees the second only when
//! the first has run, and asks.

use super::history::RowHistory;
use crate::plan::watch::replay::{ColumnName, RowChange};

impl RowHistory {
    /// Whether a row change fills new columns from what clients may change in the row.
    fn fills_from_old_values(&self, change: &RowChange) -> bool {
        let is_key = |column: &String| change.walked.iter().any(|(_, key)| key.contains(column));
        let is_old = |place: &ColumnName| {
            change.tables.contains(&place.0) && !is_key(&place.1) && self.may_clients_write(&place.0, Some(&place.1))
        };
        self.fills_new_columns(change) && change.footprint.uses.columns.iter().any(is_old)
    }

    pub(super) fn fills_some_rows(&self, change: &RowChange) -> bool {
        change.is_selective && self.fills_from_old_values(change)
    }

    /// The first fill with which the last row change divides the rows.
    pub(in crate::plan) fn dividing_fill(&self) -> Option<&RowChange> {
        let (later, earlier) = self.changes.split_last().filter(|(later, _)| self.fills_from_old_values(later))?;
        let shares_column = |it: &RowChange| it.tables == later.tables && !it.sets.is_disjoint(&later.sets);
        earlier.iter().find(|it| shares_column(it) && self.fills_some_rows(it))
    }

    /// The same where a migration tool has sent that fill before this plan.
    pub(super) fn divides_rows_with_tool(&self, change: &RowChange) -> bool {
        change.written_columns().any(|it| self.made_before.partly_filled.contains(&it))
            && self.fills_from_old_values(change)
    }
}
