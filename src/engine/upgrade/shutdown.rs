//! Proof that a server has ended before its files are replaced.
//!
//! A missing answer is not enough: a server that is starting or receiving a state transfer does not answer either. Its process
//! must be gone, and its log must say `Shutdown complete`, unless it never came up or the log does not reach back to its start.
//! If neither log nor process is visible, the step fails.

use std::time::{Duration, Instant};

use super::runner::Runner;
use crate::engine::runtime::signals::Stop;
use crate::engine::runtime::wait::Wait;
use crate::host::quote;
use crate::plan::facts::NodeObservation;
use crate::upgrade::{End, OwnSettings, Process, read_log, shutdown_outcome};

/// The interval for polling the error log and the process.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// How long an observation must stay the same before it is trusted, because the log lags behind events.
const STABLE_BEFORE_TRUSTED: Duration = Duration::from_secs(4);
/// How long to wait for the log's clean shutdown line, if the process is invisible and the log does not reach back to the last
/// start.
const SHUTDOWN_LINE_TIMEOUT: Duration = Duration::from_secs(30);

impl Runner<'_> {
    /// The server's process id, from its error log or else its pid file.
    pub(super) async fn process_id(&self, name: &str, node: &NodeObservation) -> Option<u32> {
        let named = self.read_error_log(name).await.ok().and_then(|log| read_log(&log).process);
        if named.is_some() {
            return named;
        }
        let own = node.facts.as_ref().ok().map(OwnSettings::of).or_else(|| self.settings_before_stop(name))?;
        let path = own.file("pid_file").filter(|file| !file.is_empty())?;
        let read = self.hosts.query_host(name, format!("cat -- {}", quote(&path))).await;
        if read.succeeded() { read.stdout().trim().parse().ok() } else { None }
    }

    /// Whether the server has ended, judged by its error log and its process. `process` is its last known process id.
    pub(super) async fn end_of(&self, name: &str, process: Option<u32>) -> End {
        let log = self.read_error_log(name).await.ok();
        let named = log.as_deref().and_then(|log| read_log(log).process).or(process);
        shutdown_outcome(log.as_deref(), self.process(name, named).await)
    }

    /// Whether the host shows this process as a server.
    pub(super) async fn process(&self, name: &str, number: Option<u32>) -> Process {
        // In a container the server may have process id 1, which on the host is another process.
        let Some(number) = number.filter(|number| *number > 1) else { return Process::Unseen };
        // If process 1 is hidden, so are others, and a missing entry proves nothing.
        let look = format!(
            "[ -r /proc/1/stat ] || exit 1; if [ -e /proc/{number}/stat ]; then cat /proc/{number}/stat; else echo gone; fi"
        );
        let seen = self.hosts.query_host(name, look).await;
        if seen.succeeded() { Process::of_stat(&seen.stdout()) } else { Process::Unseen }
    }

    /// Waits until it is certain that the server has ended.
    pub(super) async fn wait_ended(&self, name: &str, process: Option<u32>, deadline: Instant) -> Result<(), String> {
        // What is seen at the deadline may still have to last, before it is trusted.
        let limit = deadline.saturating_duration_since(Instant::now()) + 2 * STABLE_BEFORE_TRUSTED;
        let mut wait = Wait::new(format!("the process of {name} to end"), limit, Stop::BY_DROP);
        let mut last = None;
        let mut since = Instant::now();
        loop {
            let seen = self.end_of(name, process).await;
            if last.replace(seen) != Some(seen) {
                since = Instant::now();
            }
            let certain = since.elapsed() > STABLE_BEFORE_TRUSTED;
            let late = Instant::now() > deadline;
            match seen {
                End::Clean => return Ok(()),
                End::NeverUp => {
                    self.hint(name, "Its server was not up: its last start was cut short, and its process is gone.");
                    return Ok(());
                }
                End::Gone if certain => {
                    self.hint(name, "Its process is gone. The error log does not show whether it stopped cleanly.");
                    return Ok(());
                }
                End::Crashed if certain => return Err(unclean_shutdown_message(name)),
                End::Pending if late => return Err(unclean_shutdown_message(name)),
                End::Lives if late => {
                    return Err(format!(
                        "The server of {name} still runs after its stop command. Nothing was installed."
                    ));
                }
                End::Unknown if late || since.elapsed() > SHUTDOWN_LINE_TIMEOUT => {
                    return Err(format!(
                        "It is unknown whether the server of {name} has stopped: its error log does not say so, and \
                         its process is not visible on its host. Nothing was installed. Give [upgrade] a `log` command \
                         that prints the log back to the last start, then resume."
                    ));
                }
                _ => wait.pause(POLL_INTERVAL).await.map_err(|why| format!("{why} Nothing was installed."))?,
            }
        }
    }
}

fn unclean_shutdown_message(name: &str) -> String {
    format!(
        "The error log of {name} does not say that its server was shut down to the end. Start it again with the old \
         binaries before anything is installed."
    )
}
