//! The one way by which DDL reaches a node that applies write sets (docs/dev/sender.md). The other sessions of a run refuse
//! DDL. A roll needs no sender, because RSU pauses the node's appliers.
//!
//! `toi` sends a statement to all nodes at once, and `each_node` a list of statements outside of replication. Each runs its
//! safeguards in a fixed order, so that no caller has to remember one.

pub(crate) mod barrier;
pub(crate) mod blockers;
mod bounded_wait;
pub(crate) mod discard;
mod each_node;
mod eviction;
pub(crate) mod in_use;
pub(crate) mod no_wait;
mod progress;
pub(crate) mod purge_pause;
pub(crate) mod quiet;
pub(crate) mod speller;
pub(crate) mod state;
mod table_lock;
pub(crate) mod toi;
pub(crate) mod toi_session;

use super::context::{Context, failed_by};
use super::nodes::Nodes;
use crate::cluster::ClusterError;
use crate::event::Event;
use crate::run::{Answer, Fault, FaultKind};

/// Sends DDL. What it knows between two statements is in [`state::SenderState`].
pub(crate) enum Sender<'s, 'a> {
    InRun(&'s mut Context<'a>),
    /// For `purge`, and the fences of `migrate`. It reports nothing.
    Alone(&'s mut Nodes),
}

/// Why a statement has not succeeded.
#[derive(Clone)]
pub(crate) enum SendError {
    /// It was not sent, because of a signal or a lapsed fence. Its step must be prepared anew.
    Cancelled,
    /// It was not sent, because a safeguard or the caller's last check objects.
    Refused(Fault),
    /// It was not sent, because a safeguard has failed.
    NotSent(ClusterError),
    /// It was sent.
    Failed(ClusterError),
}

impl SendError {
    /// What this means for the action that has sent the plan's statement of this number, or one in its place.
    pub(crate) fn answer(self, statement: usize) -> Answer {
        match self {
            Self::Cancelled => Answer::Cancelled,
            Self::Refused(fault) => Answer::Failed(fault),
            Self::NotSent(ClusterError::WouldHang(text)) => Answer::Failed(Fault::new(FaultKind::Refused, text)),
            Self::NotSent(error) => Answer::Failed(error.into()),
            Self::Failed(error) if error.outcome_unknown() => Answer::Unsure(error.to_string()),
            Self::Failed(error) => Answer::Failed(failed_by(&error, format!("Statement {statement} failed: {error}"))),
        }
    }
}

impl From<ClusterError> for SendError {
    fn from(error: ClusterError) -> Self {
        Self::NotSent(error)
    }
}

impl From<SendError> for ClusterError {
    fn from(error: SendError) -> Self {
        match error {
            SendError::Cancelled => Self::Unsupported("The statement was cancelled before it was sent.".to_owned()),
            SendError::Refused(fault) if fault.is_passing => Self::NotNow(fault.text),
            SendError::Refused(fault) => Self::Unsupported(fault.text),
            SendError::NotSent(error) | SendError::Failed(error) => error,
        }
    }
}

impl<'a> Context<'a> {
    pub(crate) fn sender(&mut self) -> Sender<'_, 'a> {
        Sender::InRun(self)
    }

    /// Sends the statements of `send` as one series. They share the purge pause and the barrier at the end. Once one of
    /// them has aborted clients, the others follow it back to back, before new transactions can gather.
    pub(crate) async fn in_series<T, E: From<ClusterError>>(
        &mut self,
        send: impl AsyncFnOnce(&mut Self) -> Result<T, E>,
    ) -> Result<T, E> {
        let is_inner = std::mem::replace(&mut self.nodes.sender.is_in_series, true);
        let sent = Box::pin(send(self)).await;
        self.nodes.sender.is_in_series = is_inner;
        self.sender().finish().await;
        let value = sent?;
        self.sender().bar_latecomers().await?;
        // The end of the run repeats this, and reports an error.
        let _ = self.sender().drop_discarded().await;
        Ok(value)
    }
}

impl<'a> Sender<'_, 'a> {
    pub(crate) fn nodes(&mut self) -> &mut Nodes {
        match self {
            Self::InRun(cx) => &mut cx.nodes,
            Self::Alone(nodes) => nodes,
        }
    }

    fn run(&mut self) -> Option<&mut Context<'a>> {
        if let Self::InRun(cx) = self { Some(cx) } else { None }
    }

    fn report(&mut self, event: Event) {
        if let Some(cx) = self.run() {
            cx.report(event);
        }
    }

    fn hint(&mut self, text: String) {
        self.report(Event::Hint { node: None, text });
    }

    /// Whether a fence rejects writes, so that each wait adds to the failed requests.
    fn is_fenced(&mut self) -> bool {
        self.run().is_some_and(|cx| cx.watcher.fence.is_up())
    }

    /// Ends what the statements in TOI have shared, unless their series goes on.
    async fn finish(&mut self) {
        if !self.nodes().sender.is_in_series {
            self.untie_migration_session().await;
            // The pause must last until all nodes have applied the statements.
            self.settle().await;
            self.nodes().sender.end_series().await;
        }
    }

    /// Writes the IST barrier that is owed, unless the series goes on.
    async fn bar_latecomers(&mut self) -> Result<(), ClusterError> {
        if self.nodes().sender.is_in_series { Ok(()) } else { self.nodes().end_step().await }
    }
}
