//! Ctrl-C, SIGTERM and a closed terminal ask a run to stop; they never end it half-way.

use std::cell::Cell;

use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::Notify;

use crate::failure::Failure;

/// The signals that ask to stop. From its making on they no longer end the process by themselves.
pub struct Signals {
    streams: Vec<Signal>,
    heard: bool,
}

impl Signals {
    /// Listens from now on.
    ///
    /// # Errors
    /// When the system does not let us.
    pub fn listen() -> Result<Self, Failure> {
        let kinds = [SignalKind::interrupt(), SignalKind::terminate(), SignalKind::hangup()];
        let streams = kinds
            .into_iter()
            .map(signal)
            .collect::<Result<_, _>>()
            .map_err(|error| Failure::unobservable(format!("Signals cannot be listened to: {error}.")))?;
        Ok(Self { streams, heard: false })
    }

    /// Waits for the next one.
    pub async fn next(&mut self) {
        let next = self.streams.iter_mut().map(|stream| Box::pin(stream.recv()));
        futures_util::future::select_all(next).await;
        self.heard = true;
    }

    /// Whether one has come so far, whoever waited for it.
    pub fn heard(&self) -> bool {
        self.heard
    }
}

/// How an action learns that the user asked to stop, where dropping it would leave something behind: a balancer that was asked
/// half of what it should, or a statement that runs on.
#[derive(Default)]
pub(crate) struct Stop {
    /// Whether it was asked for.
    pub(crate) is_asked: Cell<bool>,
    wake: Notify,
}

impl Stop {
    pub(crate) fn ask(&self) {
        self.is_asked.set(true);
        self.wake.notify_one();
    }

    /// Ends once it is asked for.
    pub(crate) async fn asked(&self) {
        self.wake.notified().await;
    }
}
