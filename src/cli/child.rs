//! The command that `schema lock` and `schema migrate` run: its signals and its end.

use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;
use std::time::Duration;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use tokio::process::Child;
use tokio::signal::unix::{self, SignalKind};

use crate::engine::runtime::signals::ignores_hangup;
use crate::failure::Failure;

/// How long the command may take to end after it was asked to, before it is killed.
const GRACE: Duration = Duration::from_secs(10);

/// The signals that are passed on to it.
pub(super) const FORWARDED_SIGNALS: [Signal; 4] = [Signal::SIGINT, Signal::SIGTERM, Signal::SIGHUP, Signal::SIGQUIT];

/// A signal that is caught, or left ignored.
pub(super) struct Caught(Option<unix::Signal>);

impl Caught {
    pub(super) async fn recv(&mut self) -> Option<()> {
        match &mut self.0 {
            Some(stream) => stream.recv().await,
            None => std::future::pending().await,
        }
    }
}

/// Catches a signal from now on. Under `nohup` SIGHUP stays ignored, for the command too.
pub(super) fn listen(signal: Signal) -> Result<Caught, Failure> {
    if signal == Signal::SIGHUP && ignores_hangup() {
        return Ok(Caught(None));
    }
    unix::signal(SignalKind::from_raw(signal as i32))
        .map(|stream| Caught(Some(stream)))
        .map_err(|error| Failure::unobservable(format!("Signals cannot be listened to: {error}.")))
}

/// Sends a signal to the process of that id. A command that has just ended takes none.
pub(super) fn send(id: Option<u32>, signal: Signal) {
    if let Some(id) = id.and_then(|id| i32::try_from(id).ok()) {
        let _ = kill(Pid::from_raw(id), signal);
    }
}

/// Asks it to end, and kills it if it does not.
pub(super) async fn end(child: &mut Child) {
    send(child.id(), Signal::SIGTERM);
    if tokio::time::timeout(GRACE, child.wait()).await.is_err() {
        let _ = child.kill().await;
    }
}

/// Its exit code; when a signal ended it, 128 and the signal's number.
pub(super) fn exit_code(status: std::io::Result<ExitStatus>) -> Result<i32, Failure> {
    let status =
        status.map_err(|error| Failure::unobservable(format!("The exit code of the command is unknown: {error}.")))?;
    Ok(status.code().unwrap_or_else(|| 128 + status.signal().unwrap_or(0)))
}
