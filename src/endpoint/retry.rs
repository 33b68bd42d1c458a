//! A statement of the tool that loses against clients on other nodes is run again, in the tool's own session.

use std::io;

use super::backend::{BackendConnection, Reply};
use super::response::{AUTOCOMMIT, IN_TRANSACTION};
use crate::retry::{Backoff, retry};
use crate::server_error;

/// ER_LOCK_DEADLOCK, and ER_CHECKREAD of `innodb_snapshot_isolation`.
const LOST_CONFLICT: [u16; 2] = [server_error::LOCK_DEADLOCK, server_error::CHECKREAD];
/// The most attempts at a statement that loses a conflict.
pub(super) const TRIES: u32 = 20;
pub(super) const BACKOFF: Backoff = Backoff::Growing(20);

impl Reply {
    /// The server has rolled the whole transaction back, because another one wanted the same rows.
    pub(super) fn has_lost_conflict(&self) -> bool {
        self.error.as_ref().is_some_and(|error| LOST_CONFLICT.contains(&error.code))
    }
}

impl BackendConnection {
    /// Whether the next statement commits by itself.
    pub(super) fn autocommits(&self) -> bool {
        self.status().autocommit && !self.is_in_transaction()
    }

    /// Runs a CALL as one transaction, until it commits. It must change nothing that a rollback leaves.
    ///
    /// # Errors
    /// When the connection breaks.
    pub(crate) async fn until_committed(&mut self, sql: &str) -> io::Result<Reply> {
        self.ask("SET SESSION autocommit = 0").await?;
        let mut reply = retry!(TRIES, BACKOFF, self.as_one_transaction(sql).await?, it if it.has_lost_conflict());
        // These transactions were the endpoint's, and `reply` says how the last one has ended.
        self.take_abort();
        self.ask("SET SESSION autocommit = 1").await?;
        reply.remove_status(IN_TRANSACTION);
        reply.add_status(AUTOCOMMIT);
        Ok(reply)
    }

    async fn as_one_transaction(&mut self, sql: &str) -> io::Result<Reply> {
        // A handler in a procedure may hide the error. The savepoint is gone then.
        self.ask("SAVEPOINT galera_schema_try").await?;
        let reply = self.ask(sql).await?;
        let rows = self.values("SELECT ROW_COUNT()").await?;
        self.row_count = rows.into_iter().flatten().flatten().next().and_then(|rows| rows.parse().ok());
        if reply.has_lost_conflict() || self.ask("RELEASE SAVEPOINT galera_schema_try").await?.error.is_some() {
            self.ask("ROLLBACK").await?;
            let lost = "Deadlock found when trying to get lock; try restarting transaction";
            return Ok(if reply.error.is_some() { reply } else { Reply::refusal(LOST_CONFLICT[0], "40001", lost) });
        }
        // What a procedure did before an error stays, as it would on a plain server.
        let commit = self.ask("COMMIT").await?;
        Ok(if commit.error.is_some() { commit } else { reply })
    }
}
