//! The shapes of row changes whose chunks need no fence. `online.rs` finds them.

use crate::dml::condition_place;
use crate::sql::{Dialect, Function, tokens};

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum OnlineShape {
    NewColumns,
    /// It stores a value in the rows that meet this condition.
    Nulls(String),
    Deletion,
    ReplayedCopy,
    Archiving,
}

impl OnlineShape {
    /// [`RowWork::sweep`](crate::plan::RowWork::sweep) for a statement of this shape.
    pub(crate) fn sweep(self, sql: &str, dialect: Dialect) -> Option<String> {
        // Rows that are drawn by lot would be drawn again.
        let (from, to) = condition_place(sql, dialect);
        let is_random = |name: &str| Function::Volatile.applies_to(name) && !Function::Clock.applies_to(name);
        let condition = &sql[from..to];
        let draws =
            tokens(condition, dialect).windows(2).any(|two| two[1].is_punct(b'(') && is_random(two[0].text(condition)));
        match self {
            _ if draws => None,
            Self::Nulls(stores) => Some(stores),
            Self::Deletion | Self::Archiving => Some("TRUE".to_owned()),
            Self::NewColumns | Self::ReplayedCopy => None,
        }
    }
}
