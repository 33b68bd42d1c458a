//! Lets a run pass one that waits at a checkpoint.
//!
//! The overtaking run takes the lease, and in the same transaction moves the waiting holder into a second row of `lease`. A run leaves
//! a checkpoint only by a write under its token, so certification lets either that write or the taking commit, never both. The
//! passed run keeps its heartbeat in the second row, and takes the lease back when no other run is open.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::{Journal, is_conflict};
use crate::cluster::lease::{DEAD_AFTER, LeaseRow};
use crate::cluster::{ClusterError, quote_text};

/// How often the lease is read while a passed run is expected back.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// How things stand for a waiting run that has found the lease in other hands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Passed {
    /// Another run has passed it, and is not over.
    Still,
    /// It holds the lease again, with this token.
    Back(u64),
    /// It was not passed: it was taken for dead, or somebody has taken it over since.
    Never,
}

impl Journal {
    /// The statement that keeps the holder `seen` for its return, if the lease is still as it was seen.
    pub(super) fn set_holder_aside_sql(&self, seen: &LeaseRow) -> String {
        format!(
            "REPLACE INTO {db}.lease (name, token, beat, run, holder, taken) SELECT 'passed', token, beat, run, holder, taken FROM \
             {db}.lease WHERE name = 'cluster' AND token = {} AND beat = {}; ",
            seen.token,
            seen.beat,
            db = self.database
        )
    }

    /// The row in which the process of `run` keeps its heartbeat: the second one while the run is passed, and else the lease.
    pub(crate) async fn lease_of(&mut self, run: &str) -> Result<LeaseRow, ClusterError> {
        LeaseRow::of(&self.read(&self.lease_query(run)).await?, &self.database)
    }

    pub(super) fn lease_query(&self, run: &str) -> String {
        let (db, run) = (&self.database, quote_text(run));
        let passed =
            format!("name = 'passed' AND run = {run} AND token = (SELECT token FROM {db}.run WHERE id = {run})");
        format!("{} OR {passed} ORDER BY name DESC", LeaseRow::query(db))
    }

    /// Reads the lease, and waits if a passed run is about to take it back.
    ///
    /// The lease is free between the end of the overtaking run and that return. A command that trusted it then would take a live run
    /// for a dead one. A passed run that does not return within [`DEAD_AFTER`] is dead.
    pub(crate) async fn settled_lease(&mut self) -> Result<LeaseRow, ClusterError> {
        let since = Instant::now();
        loop {
            let lease = self.lease().await?;
            if !lease.is_free() || since.elapsed() >= DEAD_AFTER {
                return Ok(lease);
            }
            let Some(open) = self.open_run(None).await? else { return Ok(lease) };
            if self.lease_of(&open.id).await?.is_free() {
                return Ok(lease);
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Moves the heartbeat of the run that was passed with `token`, and takes the lease back for it if nothing is in the way.
    pub(crate) async fn try_reclaim_lease(&mut self, run: &str, token: u64) -> Result<Passed, ClusterError> {
        let db = self.database.clone();
        let aside =
            format!("SELECT token, beat, run, holder FROM {db}.lease WHERE name = 'passed' AND token = {token}");
        let aside = self.read(&aside).await?;
        if aside.is_empty() {
            return Ok(Passed::Never);
        }
        let (aside, lease) = (LeaseRow::of(&aside, &db)?, self.lease().await?);
        // The answer to an earlier attempt was not heard.
        if lease.holder == aside.holder {
            return Ok(Passed::Back(lease.token));
        }
        if self.lease_of(run).await?.token != token {
            return Ok(Passed::Never);
        }
        let is_next = lease.is_free() && self.open_run(None).await?.is_some_and(|open| open.id == run);
        let next = lease.token + 1;
        let change = match is_next {
            false => format!("UPDATE {db}.lease SET beat = beat + 1 WHERE name = 'passed' AND token = {token}"),
            // The holder comes back with its requests, so a pause or a hold stays in force.
            true => format!(
                "UPDATE {db}.lease l, {db}.lease p, {db}.run r SET l.token = {next}, l.beat = p.beat + 1, l.run = p.run, l.holder = \
                 p.holder, r.token = {next} WHERE l.name = 'cluster' AND l.token = {} AND l.beat = {} AND p.name = 'passed' AND \
                 p.token = {token} AND r.id = p.run AND r.token = {token}",
                lease.token, lease.beat
            ),
        };
        match self.transaction(&format!("{change}; {}", LeaseRow::query(&db))).await {
            Ok(now) if now.holder == aside.holder => Ok(Passed::Back(now.token)),
            Err(error) if !is_conflict(&error) => Err(error),
            _ => Ok(Passed::Still),
        }
    }
}
