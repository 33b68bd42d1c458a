//! Ctrl-C, SIGTERM and a closed terminal ask a run to stop; they never end it half-way.

use std::cell::OnceCell;
use std::rc::Rc;

use nix::sys::signal::Signal::{self, SIGHUP, SIGINT, SIGTERM};
use tokio::signal::unix::{self, SignalKind};
use tokio::sync::watch;

use crate::failure::Failure;

/// Listens for SIGINT, SIGTERM and SIGHUP. Once this exists, they no longer terminate the process.
pub struct Signals {
    streams: Vec<(Signal, unix::Signal)>,
    last: Option<Signal>,
}

impl Signals {
    /// Installs the signal handlers. SIGHUP stays ignored if it was, as under `nohup`.
    pub fn listen() -> Result<Self, Failure> {
        let signals = [SIGINT, SIGTERM].into_iter().chain((!ignores_hangup()).then_some(SIGHUP));
        let streams = signals
            .map(|signal| Ok((signal, unix::signal(SignalKind::from_raw(signal as i32))?)))
            .collect::<std::io::Result<_>>()
            .map_err(|error| Failure::unobservable(format!("Signals cannot be listened to: {error}.")))?;
        Ok(Self { streams, last: None })
    }

    pub async fn next(&mut self) {
        let next = self.streams.iter_mut().map(|(_, stream)| Box::pin(stream.recv()));
        let (_, which, _) = futures_util::future::select_all(next).await;
        self.last = Some(self.streams[which].0);
    }

    /// Whether a signal has been received so far.
    pub fn heard(&self) -> bool {
        self.last.is_some()
    }

    /// Whether the last signal was SIGHUP. A closed terminal is no request to kill a running statement.
    pub(crate) fn is_hangup(&self) -> bool {
        self.last == Some(SIGHUP)
    }

    /// Whether the last signal was SIGINT, after which a person is likely to be there.
    pub(crate) fn is_ctrl_c(&self) -> bool {
        self.last == Some(SIGINT)
    }

    /// A sentence that names the last signal as the cause of a stop.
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

/// Tells the next checkpoint that the terminal was closed (SIGHUP). Clones share the state.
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

/// Lets a checkpoint ask the run's main loop to stop. Clones share the request.
#[derive(Clone, Default)]
pub(crate) struct Halt(Rc<watch::Sender<Option<String>>>);

impl Halt {
    pub(crate) fn ask(&self, cause: String) {
        self.0.send_replace(Some(cause));
    }

    /// Waits until a halt is requested, and returns its cause.
    pub(crate) async fn wait_for_request(&self) -> String {
        let _ = self.0.subscribe().wait_for(Option::is_some).await;
        self.0.send_replace(None).unwrap_or_default()
    }
}

/// A request to stop, for work that cannot simply be dropped: that could leave a balancer half-changed or a statement running.
/// Clones share the request.
#[derive(Clone)]
pub(crate) struct Stop(Option<watch::Sender<bool>>);

impl Stop {
    /// For work that goes on after a signal, because it is brief, or because giving it up would leave more to repair.
    pub(crate) const NEVER: Self = Self(None);
    /// For work that needs no request, because a signal drops its action or ends its command.
    pub(crate) const BY_DROP: Self = Self(None);

    pub(crate) fn on_request() -> Self {
        Self(Some(watch::Sender::new(false)))
    }

    pub(crate) fn ask(&self) {
        if let Some(request) = &self.0 {
            request.send_replace(true);
        }
    }

    pub(crate) fn is_asked(&self) -> bool {
        self.0.as_ref().is_some_and(|request| *request.borrow())
    }

    /// Waits until a stop is requested.
    pub(crate) async fn wait_for_request(&self) {
        match &self.0 {
            Some(request) => drop(request.subscribe().wait_for(|is_asked| *is_asked).await),
            None => std::future::pending().await,
        }
    }
}
