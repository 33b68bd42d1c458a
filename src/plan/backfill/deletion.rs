//! The rows that a DELETE removes.

use std::fmt;

use crate::ddl::{Loss, Lost, Reason};
use crate::dml::{Change, Verb, condition_place, without_limit};
use crate::plan::{Analysis, Deletion, Destroyed};
use crate::reason_code::ReasonCode;
use crate::text::thousands;

impl Deletion {
    pub(crate) fn of(change: &Change, analysis: &Analysis) -> Option<Self> {
        let table = analysis.effect.names.first().filter(|_| change.verb == Verb::Delete)?.clone();
        let (sql, dialect) = (analysis.source.sql.as_str(), analysis.dialect);
        let (from, to) = condition_place(sql, dialect);
        let is_partial = crate::sql::tokens(sql, dialect).iter().any(|token| token.is_word(sql, "PARTITION"));
        let all = from == to && change.named.len() == 1 && without_limit(sql, dialect).is_none() && !is_partial;
        Some(Self { table, all, rows: None })
    }

    /// The loss, where the statement empties its table as TRUNCATE would.
    pub(crate) fn loss(&self) -> Option<Destroyed> {
        let loss = || Loss::of(Lost::Rows, Some(&self.table.database), &self.table.table);
        self.all.then(|| Destroyed { loss: loss(), rows: self.rows, bytes: None, not_kept: None })
    }

    pub(crate) fn reason(&self) -> Reason {
        Reason::new(ReasonCode::DeletesRows, self.to_string())
    }
}

impl fmt::Display for Deletion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.loss(), self.rows) {
            (Some(loss), _) => loss.fmt(f),
            (None, Some(rows)) => write!(f, "It deletes rows of {}: about {} match now.", self.table, thousands(rows)),
            (None, None) => write!(f, "It deletes rows of {}. They could not be counted beforehand.", self.table),
        }
    }
}
