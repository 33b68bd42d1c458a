//! Sends the requests of `pause`, `resume`, `abort` and `throttle` to a live run, from any host, through the lease.

use std::time::Duration;

use serde_json::{Value, json};

use super::journal_writer::FoundRun;
use super::open_run::{lease_held_refusal, plan_of, recorded_state};
use super::signals::Stop;
use super::wait;
use crate::cluster::journal::Journal;
use crate::cluster::lease::{DEAD_AFTER, Holder, LeaseRow};
use crate::cluster::{ClusterError, Connector};
use crate::config::Settings;
use crate::failure::Failure;
use crate::run::pacing::Wait;
use crate::run::{Fenced, RunKind};

/// How often the lease is read while an answer is awaited.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The state of a run whose process has received a request.
#[derive(Clone, Debug)]
pub(crate) struct Reached {
    pub(crate) run: String,
    /// Whether the run has ended since the request.
    pub(crate) has_ended: bool,
    /// Why the run is waiting, if it is.
    pub(crate) waits: Option<Wait>,
    pub(crate) fences: Vec<Fenced>,
    /// Sentences for the user on which temporary changes stay in the cluster while the run waits.
    pub(crate) meanwhile: Vec<&'static str>,
}

/// A handle for sending requests to the process that holds the lease.
pub(crate) struct Control {
    journal: Journal,
    lease: LeaseRow,
    run: String,
}

impl Control {
    /// Finds the run that holds the lease. `None` if the lease is free, or its process is known to be dead.
    pub(crate) async fn open(connector: &Connector, settings: &Settings) -> Result<Option<Self>, ClusterError> {
        let mut journal = Journal::new(connector.clone(), &settings.journal.database);
        let lease = if journal.exists().await? { Some(journal.settled_lease().await?) } else { None };
        match lease.filter(|lease| !lease.is_gone()).and_then(|lease| Some((lease.run.clone()?, lease))) {
            Some((run, lease)) => Ok(Some(Self { journal, lease, run })),
            None => {
                journal.close().await;
                Ok(None)
            }
        }
    }

    /// Whether the run waits for `schema resume`, or is about to.
    pub(crate) fn is_paused(&self) -> bool {
        self.lease.requests.pause
    }

    /// The run, if it waits at a checkpoint.
    pub(crate) async fn paused_run(&mut self) -> Result<Option<FoundRun>, ClusterError> {
        if self.lease.waits.is_none() { Ok(None) } else { self.read_open_run().await }
    }

    async fn read_open_run(&mut self) -> Result<Option<FoundRun>, ClusterError> {
        let Some(run) = self.journal.open_run(None).await? else { return Ok(None) };
        let last = self.journal.last_entry(&run.id).await?;
        Ok(Some(FoundRun { run, last }))
    }

    /// Writes a request into the lease, and waits for a heartbeat to confirm it. `None` if the process has ended or died.
    ///
    /// # Errors
    /// When the run is of a kind that takes no requests (exit 3), or the journal cannot be written (exit 4).
    pub(crate) async fn send_request(mut self, fields: &Value) -> Result<Option<Reached>, Failure> {
        let kind = self.journal.run(&self.run).await?.map(|run| run.kind);
        let has_checkpoints = matches!(kind, Some(RunKind::Apply | RunKind::Upgrade | RunKind::Migrate));
        if !has_checkpoints {
            let why = "Only `apply`, `migrate` and `upgrade` can be paused or throttled.";
            return Err(lease_held_refusal(&mut self.journal, &self.lease).await.hint(why));
        }
        let asked = self.journal.request(self.lease.token, fields).await?;
        // The holder reads the requests with every heartbeat, so the next beat confirms this one.
        let Some(lease) = self.next_beat(asked.beat).await? else { return Ok(None) };
        let found = self.read_open_run().await?;
        let state = found.and_then(|FoundRun { run, last }| recorded_state(&plan_of(&run)?, last.as_ref()));
        let meanwhile = state.map(|(_, state)| state.in_force_while_waiting()).unwrap_or_default();
        self.journal.close().await;
        Ok(Some(Reached {
            run: self.run,
            has_ended: lease.run.is_none(),
            waits: lease.waits,
            fences: lease.fences,
            meanwhile,
        }))
    }

    /// Asks a waiting run to stop at its checkpoint, and waits until its process has released the lease or died.
    pub(crate) async fn stop(mut self) -> Result<(), ClusterError> {
        let mut lease =
            Some(self.journal.request(self.lease.token, &json!({ "stop": Holder::this().to_string() })).await?);
        self.journal.connector().report_wait(format!("waiting for {} to stop", self.lease.who()));
        while let Some(last) = lease {
            lease = self.next_beat(last.beat).await?;
        }
        self.journal.close().await;
        Ok(())
    }

    pub(crate) async fn close(self) {
        self.journal.close().await;
    }

    /// Waits for a heartbeat after `beat`, and returns the lease. `None` if the process has released the lease or is dead.
    async fn next_beat(&mut self, beat: u64) -> Result<Option<LeaseRow>, ClusterError> {
        let mut wait = wait::Wait::new("the next heartbeat", DEAD_AFTER, Stop::BY_DROP).announced();
        loop {
            let now = self.journal.lease().await?;
            if now.token == self.lease.token && now.beat > beat {
                return Ok(Some(now));
            }
            if now.token != self.lease.token || now.is_free() || wait.pause(POLL_INTERVAL).await.is_err() {
                return Ok(None);
            }
        }
    }
}
