//! When a lock may wait for a table that is never free (see `mod.rs`).
//!
//! An applier can lose a deadlock against a waiting lock only if it has locked the table for reading, and then needs it for
//! writing. Where nothing makes it read the table, a wait just holds it up, until the server ends that wait.

use std::time::Duration;

use crate::cluster::ClusterError;
use crate::cluster::facts::busy::open_transaction_databases;
use crate::engine::apply::nodes::Nodes;
use crate::sql::TableName;

/// Locks a list of tables, or fails after the `longest` wait. `lock_wait_timeout` takes whole seconds only.
pub(super) fn bounded_lock_sql(list: &str, longest: Duration) -> String {
    let seconds = longest.as_secs_f64();
    format!("SET STATEMENT lock_wait_timeout = 1, max_statement_time = {seconds:.3} FOR LOCK TABLES {list}")
}

impl Nodes {
    /// The one node that has the clients, if a wait for this table is safe and likely to succeed.
    pub(super) async fn node_for_bounded_wait(&mut self, table: &TableName) -> Result<Option<usize>, ClusterError> {
        // During a roll a node may have a foreign key that the writer lacks.
        if self.mode.must_go_on || !self.sender.is_wait_promising() {
            return Ok(None);
        }
        let (speller, observer) = self.speller().await?;
        if speller.graph(observer).await?.is_read_by_appliers(table) {
            return Ok(None);
        }
        // With several writers, a client's commit waits for an applier that has queued behind the lock.
        let open = self.on_all(async |_, observer| open_transaction_databases(observer).await).await;
        let busy = Vec::from_iter((0..self.len()).filter(|node| !open[*node].as_ref().is_ok_and(Vec::is_empty)));
        Ok(if let [node] = busy[..] { Some(node) } else { None })
    }
}
