//! Retries for a backfill transaction that fails on a lock or certification conflict with a client.

use crate::cluster::ClusterError;
use crate::retry::Backoff;
use crate::server_error;

const MAX_RETRIES: u32 = 20;

/// Whether the error is a conflict with a client: failed certification, `innodb_snapshot_isolation`, or a lock wait timeout.
pub(in crate::engine) fn is_lock_conflict(error: &ClusterError) -> bool {
    matches!(
        error.code(),
        Some(server_error::CHECKREAD | server_error::LOCK_WAIT_TIMEOUT | server_error::LOCK_DEADLOCK)
    )
}

/// Counts the repetitions of one transaction.
#[derive(Debug, Default)]
pub(crate) struct Retries(u32);

impl Retries {
    pub(super) fn count(&self) -> u32 {
        self.0
    }

    /// Whether the transaction that got this error is to be repeated.
    pub(crate) fn allow(&self, error: &ClusterError) -> bool {
        is_lock_conflict(error) && self.are_left()
    }

    pub(crate) fn are_left(&self) -> bool {
        self.0 < MAX_RETRIES
    }

    /// Whether more than bad luck is in the way.
    pub(super) fn is_conflict_persistent(&self) -> bool {
        self.0 >= MAX_RETRIES / 4
    }

    /// Counts a repetition and waits before it.
    pub(crate) async fn back_off(&mut self) {
        self.0 += 1;
        Backoff::Growing(10).pause(self.0.min(MAX_RETRIES)).await;
    }
}
