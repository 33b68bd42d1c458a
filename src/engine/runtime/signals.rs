//! Ctrl-C, SIGTERM and a closed terminal ask a run to stop; they never end it half-way.

use std::cell::{Cell, OnceCell};
use std::rc::Rc;

use nix::sys::signal::Signal::{self, SIGHUP, SIGINT, SIGTERM};
use tokio::signal::unix::{self, SignalKind};
use tokio::sync::{Notify, watch};

use crate::failure::Failure;

/// The signals that ask to stop. From its making on they no longer end the process by themselves.
pub struct Signals {
    streams: Vec<(Signal, unix::Signal)>,
    last: Option<Signal>,
}

impl Signals {
    /// Listens from now on. A SIGHUP that is ignored stays so.
    ///
    /// # Errors
    /// When the system does not let us.
    pub fn listen() -> Result<Self, Failure> {
        let signals = [SIGINT, SIGTERM].into_iter().chain((!ignores_hangup()).then_some(SIGHUP));
        let streams = signals
            .map(|signal| Ok((signal, unix::signal(SignalKind::from_raw(signal as i32))?)))
            .collect::<std::io::Result<_>>()
            .map_err(|error| Failure::unobservable(format!("Signals cannot be listened to: {error}.")))?;
        Ok(Self { streams, last: None })
    }

    /// Waits for the next one.
    pub async fn next(&mut self) {
        let next = self.streams.iter_mut().map(|(_, stream)| Box::pin(stream.recv()));
        let (_, which, _) = futures_util::future::select_all(next).await;
        self.last = Some(self.streams[which].0);
    }

    /// Whether one has come so far, whoever waited for it.
    pub fn heard(&self) -> bool {
        self.last.is_some()
    }

    /// Whether the last one says that the terminal has gone. Nobody has asked to end a statement then.
    pub(crate) fn is_hangup(&self) -> bool {
        self.last == Some(SIGHUP)
    }

    /// The last one as the cause of a stop, in a sentence.
    pub(crate) fn cause(&self) -> String {
        match self.last {
            Some(SIGHUP) => "Stopped by SIGHUP: the terminal was closed. `--detach` keeps a run going.",
            Some(SIGTERM) => "Stopped by SIGTERM.",
            _ => "Stopped by Ctrl-C (SIGINT).",
        }
        .to_owned()
    }
}

/// Whether this process was started with SIGHUP ignored, as by `nohup`.
pub(crate) fn ignores_hangup() -> bool {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mask = status.lines().find_map(|line| u64::from_str_radix(line.strip_prefix("SigIgn:")?.trim(), 16).ok());
    mask.is_some_and(|mask| mask & (1 << (SIGHUP as u32 - 1)) != 0)
}

/// How a checkpoint learns that the terminal has gone. Clones share it.
#[derive(Clone, Default)]
pub(crate) struct Hangup(Rc<OnceCell<String>>);

impl Hangup {
    pub(crate) fn note(&self, cause: String) {
        let _ = self.0.set(cause);
    }

    pub(crate) fn cause(&self) -> Option<String> {
        self.0.get().cloned()
    }
}

/// How a checkpoint has the loop around it stop the run. Clones share it.
#[derive(Clone, Default)]
pub(crate) struct Halt(Rc<watch::Sender<Option<String>>>);

impl Halt {
    pub(crate) fn ask(&self, cause: String) {
        self.0.send_replace(Some(cause));
    }

    /// Ends with the cause, once there is one.
    pub(crate) async fn asked(&self) -> String {
        let _ = self.0.subscribe().wait_for(Option::is_some).await;
        self.0.send_replace(None).unwrap_or_default()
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
