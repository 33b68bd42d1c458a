//! What makes DDL on each node safe while nodes come and go, and while this process may freeze.
//!
//! A *step* is the DDL that the nodes get one by one, up to the next barrier. The sender begins it, and ends it before any
//! statement in TOI. So no statement for all nodes can reach a node that lacks a step before it.

use std::time::SystemTime;

use futures_util::future::LocalBoxFuture;

use super::Nodes;
use crate::cluster::lease::{BEAT, DEAD_AFTER};
use crate::cluster::{ClusterError, Members, Presence, Seat, Session, View};
use crate::engine::apply::safeguard::barrier::{Barrier, LocalChanges};

impl Nodes {
    pub(crate) async fn members(&mut self) -> Members {
        let seats = self.on_all(async |_, observer| Seat::read(observer).await).await;
        Members::of(&self.all, seats)
    }

    /// The present view, if its members are just the nodes of the run.
    pub(crate) async fn view(&mut self) -> Result<View, ClusterError> {
        let members = self.members().await;
        match (members.obstacle(Presence::Desynced), members.view) {
            (None, Some(view)) => Ok(view),
            (why, _) => Err(ClusterError::NotNow(why.unwrap_or_default())),
        }
    }

    /// Before DDL on one node: reads the members, unless a step is under way.
    pub(crate) async fn begin_step(&mut self) -> Result<(), ClusterError> {
        match self.changes {
            LocalChanges::Step(_) => {}
            _ if self.mode.must_go_on => self.changes = LocalChanges::Earlier,
            _ => self.changes = LocalChanges::Step(self.view().await?),
        }
        Ok(())
    }

    /// After DDL on each node: bars every other node from joining by IST.
    ///
    /// # Errors
    /// [`ClusterError::NotNow`] if the members have changed since the step began. The step must then be repeated.
    pub(crate) fn end_step(&mut self) -> LocalBoxFuture<'_, Result<(), ClusterError>> {
        Box::pin(async move {
            if self.mode.must_go_on || !self.owes_barrier() {
                return Ok(());
            }
            let view = match std::mem::replace(&mut self.changes, LocalChanges::Earlier) {
                LocalChanges::Step(view) => view,
                _ => self.view().await?,
            };
            match Barrier::prepare(&self.connector, &self.all, self.speller.home()).await {
                Err(error) if error.needs_toi() && self.falls_back_to_toi => {}
                barrier => {
                    let raised = self.raise_barrier(barrier?, &view).await;
                    self.sender.streaming.note_barrier();
                    raised?;
                }
            }
            self.changes = LocalChanges::None;
            Ok(())
        })
    }

    async fn raise_barrier(&mut self, barrier: Barrier, view: &View) -> Result<(), ClusterError> {
        self.note_streaming().await;
        let mut session = self.writer_session().await?;
        self.tie_to_lease(&mut session).await?;
        // Whoever joins after this look either gets the table by SST, or lacks the step.
        if self.view().await? != *view {
            return Err(ClusterError::NotNow("A node has left or joined during a step on each node.".to_owned()));
        }
        barrier.write(&mut session).await?;
        session.close().await;
        barrier.remove().await;
        self.disregard_own_streaming().await;
        self.has_barred = true;
        Ok(())
    }

    pub(crate) fn owes_barrier(&self) -> bool {
        !matches!(self.changes, LocalChanges::None)
    }

    /// Makes sure that a session's next statement cannot arrive after another process has taken the run over.
    ///
    /// That takes [`DEAD_AFTER`] without a heartbeat. The server is told to end the session sooner than that after the last
    /// one, so it does not matter for how long this process freezes or is cut off afterwards.
    pub(crate) async fn tie_to_lease(&self, session: &mut Session) -> Result<(), ClusterError> {
        if self.heartbeat.is_some() {
            session.query(&format!("SET SESSION wait_timeout = {}", (DEAD_AFTER - BEAT).as_secs())).await?;
        }
        self.renew_lease().await
    }

    /// Makes sure that the last heartbeat is less than half a [`BEAT`] old.
    pub(crate) async fn renew_lease(&self) -> Result<(), ClusterError> {
        let Some(heartbeat) = &self.heartbeat else { return Ok(()) };
        // The wall clock goes on while a laptop sleeps, and the monotonic one does not.
        let began = SystemTime::now();
        if self.renewed.get().and_then(|at| began.duration_since(at).ok()).is_some_and(|age| age < BEAT / 2) {
            return Ok(());
        }
        // A drained node must get back into rotation also if the journal cannot be written.
        let renew = if self.mode.must_go_on { &heartbeat.is_not_lost } else { &heartbeat.is_written };
        if renew().await {
            self.renewed.set((!self.mode.must_go_on).then_some(began));
            return Ok(());
        }
        Err(ClusterError::NotNow("A statement was not sent, because the run's lease could not be renewed.".to_owned()))
    }
}
