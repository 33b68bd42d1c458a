//! `--detach`: the command starts itself once more, and returns when that process has begun the run.
//!
//! The second process has the terminal until then. It reads the input, asks for password and consent, and prints refusals. So
//! nothing is handed over, and no secret is written anywhere.

use std::fs::File;
use std::os::unix::process::{CommandExt, ExitStatusExt};

use nix::sys::signal::{Signal, kill};
use nix::unistd::{Pid, dup2_stderr, dup2_stdin, dup2_stdout, getppid, setsid};
use tokio::signal::unix::{SignalKind, signal};

use crate::engine::Signals;
use crate::failure::{ExitCode, Failure};

/// Names the first process to the second. Commands that the run starts inherit it, but have another parent.
const PARENT_PID_VARIABLE: &str = "SCHEMA_DETACHES_FROM";

/// `--detach`.
#[derive(Clone, Copy, Debug, Default, clap::Args)]
pub(crate) struct Detach {
    /// Print the run's id and return once it has begun. It goes on without the terminal; `schema status --follow` shows it.
    #[arg(long)]
    detach: bool,
}

impl Detach {
    /// Whether this is the first process, which has to call [`start`].
    pub(crate) fn is_due(self) -> bool {
        self.detach && parent().is_none()
    }
}

/// The first process, where this is the second.
pub(super) fn parent() -> Option<Pid> {
    let named = std::env::var(PARENT_PID_VARIABLE).ok()?.parse().ok().map(Pid::from_raw);
    named.filter(|named| *named == getppid())
}

/// Starts the second process. Ends when it has detached, or as it ends where it begins no run.
pub(crate) async fn start() -> Result<ExitCode, Failure> {
    let failed = |error: std::io::Error| Failure::unobservable(format!("The run could not be detached: {error}."));
    let (mut detached, mut signals) = (signal(SignalKind::user_defined1()).map_err(failed)?, Signals::listen()?);
    let mut arguments = std::env::args_os();
    let mut command = std::process::Command::new(std::env::current_exe().map_err(failed)?);
    command
        .arg0(arguments.next().unwrap_or_default())
        .args(arguments)
        .env(PARENT_PID_VARIABLE, std::process::id().to_string());
    let mut child = tokio::process::Command::from(command).spawn().map_err(failed)?;
    loop {
        tokio::select! {
            biased;
            _ = detached.recv() => return Ok(ExitCode::Done),
            status = child.wait() => {
                let status = status.map_err(failed)?;
                std::process::exit(status.code().unwrap_or_else(|| 128 + status.signal().unwrap_or(0)));
            }
            () = signals.next() => {
                if let Some(id) = child.id() {
                    let _ = kill(Pid::from_raw(id.cast_signed()), Signal::SIGTERM);
                }
            }
        }
    }
}

/// The second process leaves the terminal, and lets the first one return.
pub(super) fn leave_terminal(parent: Pid) -> std::io::Result<()> {
    let nowhere = File::options().read(true).write(true).open("/dev/null")?;
    setsid()?;
    dup2_stdin(&nowhere)?;
    dup2_stdout(&nowhere)?;
    dup2_stderr(&nowhere)?;
    // A parent that has gone meanwhile has left its number to others.
    if getppid() == parent {
        kill(parent, Signal::SIGUSR1)?;
    }
    Ok(())
}
