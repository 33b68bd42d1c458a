//! What ends a statement that runs as one transaction: more rows than were expected, or conflicts without end.
//!
//! The server's own limits, `wsrep_max_ws_rows` and `wsrep_max_ws_size`, are global (10.11.19), so they would hit clients too.
//! Its count of a statement's rows is known before the COMMIT, though, when nothing has reached another node.

use super::retries::Retries;
use super::unit::Unit;
use crate::cluster::{ClusterError, Outcome};
use crate::consent::{Question, Risk, Subject};
use crate::engine::apply::context::Context;
use crate::plan::{MAX_ROWS_PER_TRANSACTION, PlannedStatement};
use crate::text::thousands;

/// A statement has changed more rows than one write set may hold. Its transaction must be rolled back.
pub(super) struct TooLarge {
    statement: usize,
    /// The id of the questions about it.
    id: String,
    rows: u64,
}

/// Holds the server's counts of a unit's rows against the policy.
pub(super) struct WriteSetCount<'a> {
    unit: Unit<'a>,
    /// The run would go on in chunks.
    may_be_chunked: bool,
    rows: u64,
}

impl<'a> WriteSetCount<'a> {
    pub(super) const fn new(unit: Unit<'a>, may_be_chunked: bool) -> Self {
        Self { unit, may_be_chunked, rows: 0 }
    }

    pub(super) fn add(
        &mut self,
        cx: &Context<'_>,
        statement: &PlannedStatement,
        outcome: &Outcome,
    ) -> Result<(), TooLarge> {
        let Some(work) = statement.rows().filter(|work| work.routine.is_none()) else { return Ok(()) };
        let most = match work.whole_up_to {
            Some(most) if self.may_be_chunked => most,
            // An INSERT that lists its rows holds no surprise. Without a table's size the plan has promised nothing.
            Some(_) if !work.lists_its_rows() && statement.estimate.rows.is_some() => MAX_ROWS_PER_TRANSACTION,
            _ => return Ok(()),
        };
        // `Records: 5  Duplicates: 2  Warnings: 0`. A replaced row counts twice among the affected ones.
        let records = outcome.info.strip_prefix("Records: ").and_then(|rest| rest.split(' ').next()?.parse().ok());
        let rows = outcome.affected_rows.min(records.unwrap_or(u64::MAX));
        // An archived row counts once.
        self.rows = if work.archives { rows } else { self.rows + rows };
        let is_accepted = |it: &&PlannedStatement| cx.consent().allows(Risk::LargeWriteSet, &it.source.subject());
        if self.rows <= most || !self.may_be_chunked && self.unit.statements.iter().any(is_accepted) {
            return Ok(());
        }
        Err(TooLarge { statement: statement.index, id: statement.source.subject().id().into_owned(), rows: self.rows })
    }
}

impl TooLarge {
    pub(super) fn into_error(self, why_whole: Option<&str>) -> ClusterError {
        let cause = format!(
            "Statement {} was rolled back. Its transaction changes {} rows, more than the plan expected, and would \
             hold the whole cluster up.{}",
            self.statement,
            thousands(self.rows),
            why_whole.map_or_else(String::new, |why| format!(" It cannot run in chunks: {why}.")),
        );
        Question::new(Risk::LargeWriteSet, &Subject::with_id(&self.id), cause).into()
    }
}

/// Says of the last conflict of a transaction that all attempts are used up. The server would advise one more.
pub(super) fn retries_exhausted_error(mut error: ClusterError, retries: &Retries) -> ClusterError {
    if let ClusterError::Server { message, .. } = &mut error {
        *message = format!(
            "{}. All {} attempts have lost against clients that write the same rows. A time with fewer writes may do.",
            message.trim_end_matches("; try restarting transaction"),
            retries.count() + 1,
        );
    }
    error
}
