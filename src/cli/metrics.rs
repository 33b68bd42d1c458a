//! `--metrics`: a file for node_exporter's textfile collector, rewritten while a run goes on.

use std::path::{Path, PathBuf};
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use super::Global;
use super::terminal::output;
use crate::engine::now;
use crate::failure::{ExitCode, Failure};
use crate::report::metrics::text;

/// How often it is written. A collector looks every 15 seconds or less often.
const WRITE_INTERVAL: Duration = Duration::from_secs(5);

/// Where a run reports its state.
#[derive(Clone, Debug, Default, clap::Args)]
pub(super) struct MetricsArg {
    /// Keep this file up to date for Prometheus (node_exporter's textfile collector); its name ends in .prom.
    #[arg(long, value_name = "FILE")]
    metrics: Option<PathBuf>,
}

/// Writes the file until the command ends.
pub(super) struct Metrics(Option<(Sender<u8>, JoinHandle<()>)>);

/// Sees that the collector would read a file of this name.
///
/// # Errors
/// When it would not (exit 2).
pub(super) fn check_name(file: &Path) -> Result<(), Failure> {
    if file.extension().is_none_or(|ending| ending != "prom") {
        let text = format!("--metrics {}: node_exporter reads only files that end in .prom.", file.display());
        return Err(Failure::usage(text));
    }
    Ok(())
}

impl MetricsArg {
    /// Writes the file for the first time, so that one that cannot be written is reported before anything is changed.
    ///
    /// # Errors
    /// When it cannot be written, or nobody would read it (exit 2).
    pub(super) fn start(&self, global: &Global) -> Result<Metrics, Failure> {
        let Some(file) = self.metrics.clone() else { return Ok(Metrics(None)) };
        check_name(&file)?;
        let recorder = global.recorder.clone();
        output::save(&file, text(&recorder.progress(), now(), None).as_bytes(), output::Readers::All)?;
        let (end, ended) = channel();
        let writer = thread::spawn(move || {
            let mut code = None;
            while code.is_none() {
                code = match ended.recv_timeout(WRITE_INTERVAL) {
                    Ok(code) => Some(code),
                    Err(RecvTimeoutError::Timeout) => None,
                    Err(RecvTimeoutError::Disconnected) => return,
                };
                if let Err(failure) =
                    output::save(&file, text(&recorder.progress(), now(), code).as_bytes(), output::Readers::All)
                {
                    tracing::warn!("{}", failure.message);
                }
            }
        });
        Ok(Metrics(Some((end, writer))))
    }
}

impl Metrics {
    /// Writes how the command ended, and hands that on.
    pub(super) fn finish(self, ended: Result<ExitCode, Failure>) -> Result<ExitCode, Failure> {
        self.end(ended.as_ref().map_or_else(|failure| failure.code, |code| *code).number());
        ended
    }

    /// Writes with which exit code the command ended.
    pub(super) fn end(self, code: u8) {
        if let Some((end, writer)) = self.0 {
            let _ = end.send(code);
            let _ = writer.join();
        }
    }
}
