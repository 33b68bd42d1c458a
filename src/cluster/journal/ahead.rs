//! Saves round trips at the start of a run. The reads that follow are the same with or without this.

use super::Journal;
use super::connection::{POOL_KEY, log_in};
use super::runs::open_runs_filter;
use crate::cluster::lease::LeaseRow;
use crate::cluster::{ClusterError, Connector};

impl Journal {
    /// Leaves a session in the connector's pool. An error shows again when the journal is opened.
    pub(crate) async fn log_in_ahead(connector: &Connector) {
        if let Some(node) = connector.nodes().first()
            && let Ok(session) = log_in(connector, node).await
        {
            connector.keep_for(POOL_KEY, session).await;
        }
    }

    /// Sends the reads that find a run which is open or holds the lease.
    pub(crate) async fn prefetch_for_run_search(&mut self) -> Result<(), ClusterError> {
        self.read_ahead(&[self.exists_query(), self.runs_query(1, &open_runs_filter(None), None), self.lease_query("")])
            .await
    }

    /// Sends the reads with which a schema change takes a free lease.
    pub(crate) async fn prefetch_for_lease_take(&mut self) -> Result<(), ClusterError> {
        let (lease, open) = (LeaseRow::query(&self.database), self.runs_query(1, &open_runs_filter(None), None));
        self.read_ahead(&[self.version_query(), lease.clone(), open, self.write_set_row_limit_query(), lease]).await
    }

    async fn read_ahead(&mut self, queries: &[String]) -> Result<(), ClusterError> {
        let reads = Vec::from_iter(queries.iter().map(|sql| self.with_sync_wait(sql)));
        let reads = Vec::from_iter(reads.iter().map(String::as_str));
        self.ensure_session(false).await?.send_ahead(&reads).await
    }
}
