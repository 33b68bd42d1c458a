//! `schema verify --rows`: its options, its progress, and the checkpoint from which it goes on after a stop.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use crate::cli::Global;
use crate::cli::terminal::output::{self, Readers};
use crate::cluster::{Connector, Speed, check_indexes, compare_rows};
use crate::engine::Signals;
use crate::failure::Failure;
use crate::report::verify_rows::progress;
use crate::sql::TableName;
use crate::verify::indexes::IndexCheck;
use crate::verify::rows::RowComparison;

const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);
const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Debug, clap::Args)]
#[command(next_help_heading = "Rows")]
pub(super) struct RowArgs {
    /// Compare the rows too, while the application writes.
    #[arg(long)]
    pub(super) rows: bool,
    /// Show the values that differ, and the statements that repair them.
    #[arg(long, requires = "rows")]
    values: bool,
    /// Also read each secondary index against its table, on one node at a time.
    #[arg(long, requires = "rows")]
    indexes: bool,
    /// Do not slow down when the cluster is busy.
    #[arg(long, requires = "rows")]
    full_speed: bool,
    /// Keep the position in this file, and go on from there. It is removed at the end.
    #[arg(long, value_name = "FILE", requires = "rows")]
    checkpoint: Option<PathBuf>,
}

impl RowArgs {
    /// What an earlier comparison has left.
    ///
    /// # Errors
    /// When the file is something else, or cannot be written (exit 2).
    pub(super) fn read_checkpoint(&self) -> Result<RowComparison, Failure> {
        let Some(file) = &self.checkpoint else { return Ok(RowComparison::default()) };
        output::check_writable(file)?;
        let wrong = |why: String| Failure::usage(format!("--checkpoint {}: {why}", file.display()));
        match std::fs::read(file) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(RowComparison::default()),
            Err(error) => Err(wrong(format!("{error}."))),
            Ok(_) if !file.is_file() => Err(wrong("This is no regular file.".to_owned())),
            Ok(bytes) if bytes.is_empty() => Ok(RowComparison::default()),
            Ok(bytes) => serde_json::from_slice(&bytes)
                .ok()
                .filter(RowComparison::is_well_formed)
                .ok_or_else(|| wrong("This is no checkpoint of this version. Name another file.".to_owned())),
        }
    }

    /// Compares these tables, until that is done or a signal comes.
    pub(super) async fn compare(
        &self,
        connector: &Connector,
        tables: Vec<TableName>,
        earlier: RowComparison,
        global: &Global,
    ) -> Result<RowComparison, Failure> {
        let mut comparison = RowComparison::of(tables, self.values, earlier);
        let note = |text: &str| {
            if !global.quiet {
                output::note(text);
            }
        };
        if comparison.rows() > 0 {
            note(&format!("Going on from the checkpoint: {}.", progress(&comparison)));
        }
        let (mut reported, mut saved) = (Instant::now(), Instant::now());
        let mut on_progress = |comparison: &RowComparison| {
            if reported.elapsed() >= PROGRESS_INTERVAL {
                note(&progress(comparison));
                reported = Instant::now();
            }
            if let Some(file) = self.checkpoint.as_ref().filter(|_| saved.elapsed() >= CHECKPOINT_INTERVAL) {
                save(file, comparison);
                saved = Instant::now();
            }
        };
        let speed = if self.full_speed { Speed::Full } else { Speed::Throttled };
        let mut signals = Signals::listen()?;
        tokio::select! {
            () = compare_rows(connector, connector.nodes(), speed, &mut comparison, &mut on_progress) => {}
            () = signals.next() => {}
        }
        match (&self.checkpoint, comparison.is_finished()) {
            (Some(file), true) => match std::fs::remove_file(file) {
                Err(error) if error.kind() != ErrorKind::NotFound => {
                    let text =
                        format!("{} cannot be removed: {error}. The next comparison would rely on it.", file.display());
                    return Err(Failure::unobservable(text));
                }
                _ => {}
            },
            (Some(file), false) => {
                save(file, &comparison);
                note("The same command goes on from the checkpoint.");
            }
            (None, false) => note("With `--checkpoint FILE` a comparison can go on after a stop."),
            (None, true) => {}
        }
        Ok(comparison)
    }

    /// Reads the indexes of the tables that were compared, if that was asked for.
    pub(super) async fn check_indexes(
        &self,
        connector: &Connector,
        comparison: &RowComparison,
    ) -> Result<Option<IndexCheck>, Failure> {
        if !self.indexes || !comparison.is_finished() {
            return Ok(None);
        }
        let (mut check, mut signals) = (IndexCheck::default(), Signals::listen()?);
        for table in comparison.tables.iter().map(|rows| &rows.table) {
            tokio::select! {
                () = check_indexes(connector, connector.nodes(), table, &|_| true, &mut check) => continue,
                () = signals.next() => {}
            }
            check.not_checked.push(format!("The check of indexes was interrupted at {table}."));
            break;
        }
        Ok(Some(check))
    }
}

/// It holds keys, and perhaps values.
fn save(file: &Path, comparison: &RowComparison) {
    if let Err(failure) = output::save(file, &serde_json::to_vec(comparison).unwrap_or_default(), Readers::Owner) {
        tracing::warn!("{}", failure.message);
    }
}
