//! What ends a statement that runs as one transaction: more rows than were expected, or conflicts without end.
//!
//! The server's own limits, `wsrep_max_ws_rows` and `wsrep_max_ws_size`, are global (10.11.19), so they would hit clients too.
//! Its count of a statement's rows is known before the COMMIT, though, when nothing has reached another node.

use super::retries::Retries;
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

impl TooLarge {
    /// Holds the server's count against the policy. `may_be_chunked`: the run would go on in chunks.
    pub(super) fn of(
        cx: &Context<'_>,
        statement: &PlannedStatement,
        outcome: &Outcome,
        may_be_chunked: bool,
    ) -> Option<Self> {
        let work = statement.rows().filter(|work| work.routine.is_none())?;
        // `Records: 5  Duplicates: 2  Warnings: 0`. A replaced row counts twice among the affected ones.
        let records = outcome.info.strip_prefix("Records: ").and_then(|rest| rest.split(' ').next()?.parse().ok());
        let rows = outcome.affected_rows.min(records.unwrap_or(u64::MAX));
        let most = match work.whole_up_to? {
            most if may_be_chunked => most,
            // An INSERT that lists its rows holds no surprise. Without a table's size the plan has promised nothing.
            _ if work.whole.is_none() && work.parts.is_none() => return None,
            _ if statement.estimate.rows.is_none()
                || cx.consent().allows(Risk::LargeWriteSet, &statement.source.subject()) =>
            {
                return None;
            }
            _ => MAX_ROWS_PER_TRANSACTION,
        };
        (rows > most).then(|| Self {
            statement: statement.index,
            id: statement.source.subject().id().into_owned(),
            rows,
        })
    }

    pub(super) fn into_error(self, why_whole: Option<&str>) -> ClusterError {
        let cause = format!(
            "Statement {} was rolled back. It changes {} rows, more than the plan expected, and as one transaction it would \
             hold the whole cluster up.{}",
            self.statement,
            thousands(self.rows),
            why_no_chunks_sentence(why_whole),
        );
        Question::new(Risk::LargeWriteSet, &Subject::with_id(&self.id), cause).into()
    }
}

/// Says of the last conflict of a transaction that all attempts are used up. The server would advise one more.
pub(super) fn retries_exhausted_error(
    mut error: ClusterError,
    retries: &Retries,
    why_whole: Option<&str>,
) -> ClusterError {
    if let ClusterError::Server { message, .. } = &mut error {
        *message = format!(
            "{}. All {} attempts have lost against clients that write the same rows.{} A time with fewer writes may do.",
            message.trim_end_matches("; try restarting transaction"),
            retries.count() + 1,
            why_no_chunks_sentence(why_whole),
        );
    }
    error
}

fn why_no_chunks_sentence(why: Option<&str>) -> String {
    why.map_or_else(String::new, |why| format!(" It cannot run in chunks: {why}."))
}
