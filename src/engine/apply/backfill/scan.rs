//! Ends a scan of a small, busy table that starves, so that it gets a fence. It waits for each row that a client has inserted, so
//! where their transactions overlap it never comes to the table's end.

use std::time::Duration;

use tokio::time::timeout;

use super::{DEFAULT_MAX_UNCHUNKED_ROWS, ranges};
use crate::cluster::ClusterError;
use crate::cluster::facts::busy::open_transaction_databases;
use crate::dml::Chunks;
use crate::engine::apply::nodes::Nodes;
use crate::plan::RowWork;
use crate::server_error;

/// How long a statement runs between two looks at the clients.
const STARVATION_CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// The statement's own transaction, and two that overlap.
const TRANSACTIONS_TO_STARVE: usize = 3;

/// Whether so many transactions are open in the table's database.
async fn has_transactions(nodes: &mut Nodes, chunks: &Chunks, count: usize) -> Result<bool, ClusterError> {
    let is_near = |database: &&String| database.is_empty() || **database == chunks.table.database;
    let open = open_transaction_databases(nodes.writer_observer().await?).await.unwrap_or_default();
    Ok(open.iter().filter(is_near).count() >= count)
}

/// Only a small table counts, because the fence on a large one would be long.
async fn may_starve(nodes: &mut Nodes, rows: &RowWork, thread: u32) -> Result<bool, ClusterError> {
    const LOCK_WAIT_QUERY: &str =
        "SELECT 1 FROM information_schema.innodb_trx WHERE trx_mysql_thread_id = ? AND trx_state = 'LOCK WAIT'";
    let Some(chunks) = &rows.chunks else { return Ok(false) };
    Ok(has_transactions(nodes, chunks, TRANSACTIONS_TO_STARVE).await?
        && !nodes.writer_observer().await?.query_with(LOCK_WAIT_QUERY, (thread,)).await?.is_empty()
        && ranges::estimated_rows(nodes.writer_observer().await?, chunks).await?
            <= 2 * rows.whole_up_to.unwrap_or(DEFAULT_MAX_UNCHUNKED_ROWS))
}

/// Awaits the `statement` that `thread` of `node` runs in a transaction. Clients may have come since it was judged, so it is cancelled
/// if it lasts, and waits for their rows. That counts as a lock conflict, and the caller must roll back.
pub(super) async fn unless_starved<T>(
    nodes: &mut Nodes,
    rows: &RowWork,
    (node, thread): (&str, u32),
    mut statement: impl Future<Output = Result<T, ClusterError>> + Unpin,
) -> Result<T, ClusterError> {
    let mut is_cancelled = false;
    loop {
        match timeout(STARVATION_CHECK_INTERVAL, &mut statement).await {
            Ok(ended) if !is_cancelled => return ended,
            // Even a statement that has just succeeded is given up: the KILL might hit what follows it.
            Ok(_) => {
                return Err(ClusterError::Server {
                    node: node.to_owned(),
                    code: server_error::LOCK_WAIT_TIMEOUT,
                    sqlstate: String::new(),
                    message: "the statement kept waiting for the rows of clients".to_owned(),
                    grant: None,
                });
            }
            Err(_) => {}
        }
        if may_starve(nodes, rows, thread).await.unwrap_or(false)
            && let Ok(observer) = nodes.writer_observer().await
            && observer.node() == node
        {
            is_cancelled = true;
            let _ = observer.query(&format!("KILL QUERY {thread}")).await;
        }
    }
}
