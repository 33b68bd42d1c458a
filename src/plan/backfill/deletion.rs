//! The rows that a DELETE removes.

use std::fmt;

use crate::ddl::{Loss, Lost, Reason};
use crate::dml::{Change, DeleteHistory, Verb, condition_place, without_limit};
use crate::plan::{Analysis, Cascade, Deletion, Destroyed};
use crate::reason_code::ReasonCode;
use crate::sql::TableName;
use crate::text::thousands;

impl Deletion {
    pub(crate) fn of(change: &Change, analysis: &Analysis) -> Option<Self> {
        let (table, others) = analysis.effect.names.split_first().filter(|_| change.verb == Verb::Delete)?;
        let (sql, dialect) = (analysis.source.sql.as_str(), analysis.dialect);
        let (from, to) = condition_place(sql, dialect);
        let is_partial = crate::sql::tokens(sql, dialect).iter().any(|token| token.is_any(sql, &["JOIN", "PARTITION"]));
        let condition = String::from_iter(sql[from..to].split_whitespace()).to_uppercase();
        let all = ["", "1", "1=1", "TRUE"].contains(&condition.as_str())
            && change.named.len() == 1
            && without_limit(sql, dialect).is_none()
            && !is_partial;
        let history = DeleteHistory::read(sql, dialect);
        let all = all && history.is_none_or(|it| it.before.is_none());
        let of = |table: &TableName| Self {
            table: table.clone(),
            all,
            of_history: history.is_some(),
            rows: None,
            cascades: Vec::new(),
            others: Vec::new(),
        };
        Some(Self { others: others.iter().map(of).collect(), ..of(table) })
    }

    /// How many rows change for each deleted one, itself included.
    pub(crate) fn fan_out(&self) -> u64 {
        1 + self.cascades.iter().map(|cascade| cascade.per_row).sum::<u64>()
    }

    /// Today's rows are not those that the statement will find.
    pub(crate) fn forget_counts(&mut self) {
        self.rows = None;
        self.cascades.iter_mut().for_each(|cascade| cascade.rows = None);
        self.others.iter_mut().for_each(Self::forget_counts);
    }

    /// The fewest child rows that one transaction must change.
    pub(crate) fn min_cascaded_rows(&self, in_chunks: bool) -> Option<u64> {
        let cascades = self.others.iter().chain([self]).flat_map(|deletion| &deletion.cascades);
        if in_chunks { Some(self.fan_out() - 1) } else { cascades.map(|cascade| cascade.rows).sum() }
    }

    /// The loss, where the statement empties its table as TRUNCATE would.
    pub(crate) fn loss(&self) -> Option<Destroyed> {
        let lost = if self.of_history { Lost::History } else { Lost::Rows };
        let loss = || Loss::of(lost, Some(&self.table.database), &self.table.table);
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
            (None, rows) if self.of_history => {
                let about = rows.map_or_else(String::new, |rows| format!("about {} ", thousands(rows)));
                write!(f, "It deletes {about}earlier versions of the rows of {}. The current rows stay.", self.table)
            }
            (None, Some(1)) => write!(f, "It deletes rows of {}: one matches now.", self.table),
            (None, Some(rows)) => write!(f, "It deletes rows of {}: about {} match now.", self.table, thousands(rows)),
            (None, None) => write!(f, "It deletes rows of {}. They could not be counted beforehand.", self.table),
        }?;
        for Cascade { table, rows, .. } in &self.cascades {
            let about = rows.map_or_else(String::new, |rows| format!("about {} ", thousands(rows)));
            write!(f, " A foreign key passes it on to {about}rows of {table}.")?;
        }
        self.others.iter().try_for_each(|other| write!(f, " {other}"))
    }
}
