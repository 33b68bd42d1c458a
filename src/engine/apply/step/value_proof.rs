//! Compares the values of all rows before a copy is filled, and before it is swapped in.

use std::time::Duration;

use crate::cluster::{ClusterError, Rows, Session};
use crate::engine::apply::nodes::Nodes;
use crate::engine::planner::samples;
use crate::plan::{Inflow, LateCheck};
use crate::retry::{Backoff, retry};
use crate::run::{Fault, FaultKind};
use crate::server_error;
use crate::sql::SessionSetup;

/// The timeout of a full-table check query. It is all but unlimited, because hours of copying depend on the answer.
pub(crate) const PROVE_WITHIN: Duration = Duration::from_secs(24 * 3600);

/// The refusal to start a copy because of the rows that a check has found.
pub(crate) fn copy_refusal(found: &str) -> Fault {
    let text = format!("The statement was not begun. Fix its rows, or apply it with `--method toi`. {found}");
    Fault::new(FaultKind::Refused, text)
}

/// A sentence on the `rows` that a check has found.
pub(crate) fn describe_found_rows(check: &LateCheck, rows: &Rows) -> String {
    format!("There are {}{}. Some of them: {}", check.what, samples(rows, check.key_columns), check.sql)
}

/// How a copy differs from what ALTER TABLE would make of its table.
pub(crate) enum Mismatch {
    Count {
        table: u64,
        copy: u64,
    },
    /// The quoted names of the columns whose values differ.
    Values(Vec<String>),
}

impl Mismatch {
    pub(crate) fn lacks_rows(&self) -> bool {
        matches!(self, Self::Count { table, copy } if copy < table)
    }

    /// The mismatch of a key range, as that of the whole table so far. `equal` rows lie before the range.
    pub(crate) fn with_equal_rows_before(self, equal: u64) -> Self {
        match self {
            Self::Count { table, copy } => Self::Count { table: equal + table, copy: equal + copy },
            values @ Self::Values(_) => values,
        }
    }

    pub(crate) fn fault(&self) -> Fault {
        Fault::of_copy(match self {
            Self::Count { table, copy } => {
                format!("The copy has {copy} rows and the table {table}: some would be lost.")
            }
            Self::Values(columns) => format!(
                "The copy holds other values of {} than ALTER TABLE would store. The table was not swapped.",
                columns.join(", ")
            ),
        })
    }
}

/// Compares row counts and the checksums of `columns` between a table and its copy; `None` if equal. `checksums` gives a row for each,
/// and `before` is its session setup.
pub(crate) async fn compare_copy(
    nodes: &Nodes,
    before: &SessionSetup,
    checksums: &str,
    columns: &[impl AsRef<str>],
) -> Result<Option<Mismatch>, ClusterError> {
    let sums = ask_all_rows(nodes, before, checksums).await?;
    let [table, copy] = sums.iter().collect::<Vec<_>>()[..] else {
        return Err(ClusterError::Unsupported("The rows of the copy could not be counted.".to_owned()));
    };
    if table.get::<u64>(1)? != copy.get::<u64>(1)? {
        return Ok(Some(Mismatch::Count { table: table.get(1)?, copy: copy.get(1)? }));
    }
    let mut differing = Vec::new();
    for (at, column) in columns.iter().enumerate() {
        if table.get::<Option<String>>(at + 2)? != copy.get::<Option<String>>(at + 2)? {
            differing.push(format!("`{}`", column.as_ref()));
        }
    }
    Ok((!differing.is_empty()).then_some(Mismatch::Values(differing)))
}

/// Runs a full-table query on the writer, in a snapshot with all of the cluster's commits. `before` is the session setup.
pub(crate) async fn ask_all_rows(nodes: &Nodes, before: &SessionSetup, sql: &str) -> Result<Rows, ClusterError> {
    /// The query is retried, because any TOI DDL on one of its tables aborts it.
    const TRIES: u32 = 3;
    let mut session = open_snapshot_session(nodes, before).await?;
    let is_aborted = |error: &ClusterError| error.code() == Some(server_error::LOCK_DEADLOCK);
    let rows = retry!(TRIES, Backoff::Steady(0), session.ask(sql, PROVE_WITHIN).await, Err(it) if is_aborted(it))?;
    session.close().await;
    Ok(rows)
}

/// A session on the writer in which each query has a snapshot of its own, with all of the cluster's commits.
pub(crate) async fn open_snapshot_session(nodes: &Nodes, before: &SessionSetup) -> Result<Session, ClusterError> {
    let mut session = nodes.writer_session().await?;
    session.query_all(&snapshot_session_sql(before)).await?;
    Ok(session)
}

pub(crate) fn snapshot_session_sql(before: &SessionSetup) -> String {
    format!(
        "SET SESSION wsrep_sync_wait = 1{before}; SET SESSION sql_select_limit = DEFAULT, sql_big_selects = 1, \
         autocommit = 1; SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ"
    )
}

/// Refuses to go on while rows keep coming past the triggers: no proof would last.
pub(crate) fn refuse_follower(inflow: &Inflow) -> Result<(), Fault> {
    let Some(node) = &inflow.follower else { return Ok(()) };
    let text = format!(
        "The copy was not swapped in. Node {node} replicates from another server, and those rows fire no trigger. Stop \
         that replication, then run `schema resume`, which compares the rows again."
    );
    Err(Fault::new(FaultKind::Refused, text))
}
