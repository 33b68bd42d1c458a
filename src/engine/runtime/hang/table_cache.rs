//! Frees an ALTER TABLE that waits for the table cache, by a server bug (seen on 10.11.19).
//!
//! The statement aborts a client, takes its exclusive lock, closes the table's cached instances, and waits for the rest
//! to be closed. But the client may have lost its lock first, and put its instances into the cache only then. Nobody
//! closes those, so the statement waits for ever, and all commits wait for it.

use crate::cluster::{ClusterError, Session};
use crate::engine::runtime::node_state::ddl_condition_or;
use crate::run::hang::AFTER_ABORT_STATE;

/// Closes the cached tables that nobody uses, and waits for nothing.
const CLOSE_UNUSED_TABLES: &str = "SET GLOBAL table_open_cache = @@GLOBAL.table_open_cache";
/// The same for an account with RELOAD. It also empties the query cache.
const FLUSH: &str = "FLUSH LOCAL TABLES";

/// Looks after the table cache of one node.
#[derive(Default)]
pub(super) struct TableCache {
    last_committed: Option<u64>,
}

impl TableCache {
    /// Closes the node's unused tables if it has committed nothing since the last call, and DDL may wait for them.
    pub(super) async fn unblock_ddl(&mut self, session: &mut Session) -> Result<(), ClusterError> {
        let now = session.wsrep_status().await?.number("wsrep_last_committed");
        if self.last_committed.replace(now) != Some(now) {
            return Ok(());
        }
        // `After create` stays where somebody else has aborted the client. DROP and the like keep a state while they work.
        let waiting = format!(
            "SELECT 1 FROM information_schema.PROCESSLIST WHERE STATE IN ('{AFTER_ABORT_STATE}', 'After create') AND {} AND \
             INFO REGEXP 'alter|index|optimize'",
            ddl_condition_or(&[])
        );
        if session.query(&waiting).await?.is_empty() {
            return Ok(());
        }
        tracing::info!("DDL on node {} may wait for its table cache. Closing the unused tables.", session.node());
        match session.query(CLOSE_UNUSED_TABLES).await {
            Err(error) if error.is_denied() => session.query(FLUSH).await.map(drop),
            purged => purged.map(drop),
        }
    }
}
