//! Transactions that commit whole or not at all, although the server can lose an abort.
//!
//! An applier may abort a transaction between two statements of one request, or inside a handler. The server then rolls it back,
//! reports nothing, and goes on (seen on 10.11.19). So each transaction that writes is opened by [`BEGIN_SQL`]:
//!
//! - Autocommit is off, so no statement after a lost abort commits by itself.
//! - A savepoint stands before the first statement. An abort removes it, and its release before the COMMIT then fails.

use std::time::Duration;

use super::Session;
use crate::cluster::ClusterError;
use crate::server_error;

pub(crate) const BEGIN_SQL: &str = "SET SESSION autocommit = 0; START TRANSACTION; SAVEPOINT galera_schema";
const RELEASE_SQL: &str = "RELEASE SAVEPOINT galera_schema";
const COMMIT_SQL: &str = "COMMIT; SET SESSION autocommit = 1";
const ROLLBACK_SQL: &str = "ROLLBACK; SET SESSION autocommit = 1";

/// One request that runs the program's own statements `last`, commits, and runs `read_back`. An abort can still be lost just before
/// the COMMIT, which then commits nothing. `read_back` must show that. Errors go through [`lost_abort_as_conflict`].
pub(crate) fn commit_sql(last: &str, read_back: &str) -> String {
    commit_without_savepoint_sql(&format!("{last}; {RELEASE_SQL}"), read_back)
}

/// The same after a procedure, which may have committed the savepoint away. No new one can be set once it has read an Aria table. So
/// `last` must show an abort.
pub(crate) fn commit_without_savepoint_sql(last: &str, read_back: &str) -> String {
    format!("{last}; {COMMIT_SQL}; {read_back}")
}

/// Turns the error of a missing savepoint into the error 1213 that the server has left out.
pub(crate) fn lost_abort_as_conflict(mut error: ClusterError) -> ClusterError {
    if let ClusterError::Server { code: code @ server_error::SP_DOES_NOT_EXIST, sqlstate, message, .. } = &mut error {
        *code = server_error::LOCK_DEADLOCK;
        "40001".clone_into(sqlstate);
        "Deadlock found when trying to get lock; try restarting transaction".clone_into(message);
    }
    error
}

impl Session {
    /// Commits a transaction that [`BEGIN_SQL`] has opened. After an error the caller must roll back, or close the session.
    pub(crate) async fn commit(&mut self, limit: Duration) -> Result<(), ClusterError> {
        // An abort between two requests is reported.
        self.query(RELEASE_SQL).await.map_err(lost_abort_as_conflict)?;
        self.query_all_within(COMMIT_SQL, limit).await.map(drop)
    }

    /// Rolls the open transaction back, and switches autocommit on. If an applier has aborted it since its last statement, the server
    /// first answers with error 1213, which is no failure here.
    ///
    /// # Errors
    /// As [`Session::query`].
    pub async fn roll_back(&mut self) -> Result<(), ClusterError> {
        match self.query(ROLLBACK_SQL).await {
            Err(error) if error.code() == Some(server_error::LOCK_DEADLOCK) => self.query(ROLLBACK_SQL).await.map(drop),
            answer => answer.map(drop),
        }
    }
}
