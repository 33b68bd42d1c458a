//! How other commands speak with the process that holds the lease: through the lease's row, which each of its writes reads anyway.

use serde_json::{Value, json};
use tokio::sync::watch;

use super::{Journal, RETRIES, WriteError, is_conflict};
use crate::cluster::lease::LeaseRow;
use crate::cluster::{ClusterError, quote_text};
use crate::retry::{Backoff, retry};
use crate::run::Fenced;
use crate::run::pacing::{Requests, Wait};

/// The requests as the holder has read them last, with the beat of that moment.
pub(crate) type Heard = (u64, Requests);

impl Journal {
    /// What the holder has read so far, and reads from now on.
    pub(crate) fn requests(&self) -> watch::Receiver<Heard> {
        self.heard.subscribe()
    }

    /// Takes in a row with the holder's own token. A node that lags may show an older one, in which a hold is not yet set.
    pub(super) fn note_requests(&self, row: LeaseRow) {
        if row.beat >= self.heard.borrow().0 {
            self.heard.send_replace((row.beat, row.requests));
        }
    }

    /// Reads the requests, and writes nothing.
    ///
    /// # Errors
    /// When the lease is another's, or the node does not answer.
    pub(crate) async fn poll_requests(&mut self, token: u64) -> Result<(), WriteError> {
        let row = self.transaction(&LeaseRow::query(&self.database)).await?;
        if row.token > token {
            return Err(WriteError::Lost(Box::new(row)));
        }
        if row.token == token {
            self.note_requests(row);
        }
        Ok(())
    }

    /// The holder says why it waits, or that it no longer does. With `hold` it asks itself to pause.
    ///
    /// # Errors
    /// As [`Journal::beat`].
    pub(crate) async fn publish_wait(&mut self, token: u64, wait: Option<&Wait>, hold: bool) -> Result<(), WriteError> {
        let requests = if hold { json!({ "pause": true }) } else { json!({}) };
        self.write_as_holder(token, &self.patch_holder_sql(token, &json!({ "waits": wait, "requests": requests })))
            .await
    }

    /// The holder says which of its fences reject writes.
    ///
    /// # Errors
    /// As [`Journal::beat`].
    pub(crate) async fn publish_fences(&mut self, token: u64, fences: &[Fenced]) -> Result<(), WriteError> {
        self.write_as_holder(token, &self.patch_holder_sql(token, &json!({ "fences": fences }))).await
    }

    /// Sets some fields of the [`Requests`] to the holder of this token. Gives the lease as it is afterwards.
    pub(crate) async fn request(&mut self, token: u64, fields: &Value) -> Result<LeaseRow, ClusterError> {
        let sql = format!(
            "{}; {}",
            self.patch_holder_sql(token, &json!({ "requests": fields })),
            LeaseRow::query(&self.database)
        );
        // The holder's beat may come at the same moment, through another node.
        retry!(RETRIES, Backoff::Steady(50), self.transaction(&sql).await, Err(error) if is_conflict(error))
    }

    fn patch_holder_sql(&self, token: u64, patch: &Value) -> String {
        format!(
            "UPDATE {}.lease SET holder = JSON_MERGE_PATCH(holder, {}) WHERE name = 'cluster' AND token = {token} AND holder IS \
             NOT NULL",
            self.database,
            quote_text(&patch.to_string())
        )
    }
}
