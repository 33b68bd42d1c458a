//! Checks that a run's migration files can be recorded in the journal, and decides which of them the run records as applied.

use serde::Deserialize;
use serde_json::{Value, json};

use crate::cluster::Connector;
use crate::cluster::journal::{Journal, NewRun};
use crate::config::Settings;
use crate::engine::planner::Request;
use crate::engine::runtime::journal_writer::JournalWriter;
use crate::failure::{ExitCode, Failure};
use crate::plan::Plan;
use crate::plan::files::planned::{PlannedFile, PlannedFiles};
use crate::plan::files::progress::{Reached, records};
use crate::run::{Outcome, RunKind, RunState, State};

/// The rows of the lease, the run and its last step. They share a write set with the file records, so they count for its size.
const BOOKKEEPING_ROWS: usize = 4;

/// Refuses the run if its file records exceed `wsrep_max_ws_rows`, or if another run has applied one of the files since planning.
pub(crate) async fn may_begin(journal: &mut Journal, files: &PlannedFiles) -> Result<(), Failure> {
    if files.all.is_empty() {
        return Ok(());
    }
    let rows = (files.all.len() + BOOKKEEPING_ROWS) as u64;
    if let Some(most) = journal.create_applied_files().await?.filter(|most| rows > *most) {
        let text =
            format!("Recording the files takes {rows} rows, and `wsrep_max_ws_rows` is {most}. Nothing was changed.");
        return Err(Failure::refused(text).hint("Apply them to fewer databases at a time, or raise the limit."));
    }
    let Some(token) = files.once else { return Ok(()) };
    match journal.recorded_since(files, token).await? {
        None => Ok(()),
        Some((name, run)) => Err(Failure::refused(format!(
            "The plan is stale: run {run} has applied `{name}` since it was made. Nothing was changed by this run."
        ))),
    }
}

/// The file records to write for a run with this outcome. A run that stays open records nothing yet.
pub(super) fn files_to_record(plan: &Plan, state: &State, outcome: Outcome) -> Vec<PlannedFile> {
    match outcome {
        Outcome::Resumable | Outcome::Unknown => Vec::new(),
        Outcome::Done => records(plan, Reached::End),
        _ => records(plan, state.reached()),
    }
}

/// Records migration files as applied when their plan has no statement to run.
///
/// # Errors
/// When the lease cannot be had (exit 3), or the journal cannot be written (exit 4).
pub(crate) async fn record_files(
    files: &PlannedFiles,
    connector: &Connector,
    settings: &Settings,
) -> Result<(), Failure> {
    let Some(last) = files.all.last() else { return Ok(()) };
    let new = NewRun { kind: RunKind::Record, title: format!("files up to {}", last.name), plan: Value::Null };
    let mut writer =
        JournalWriter::begin_if(connector, settings, new, async |journal| may_begin(journal, files).await).await?;
    writer.record_at_the_end(files.all.clone());
    let ended = writer.finish(RunState::Done, &json!({ "outcome": Outcome::Done })).await;
    ended.map_err(|error| Failure::new(ExitCode::Unobservable, format!("The files may not be recorded. {error}")))
}

/// The id of an interrupted run of the same migration files, if there is one. A retried job resumes that run.
pub(crate) async fn earlier_attempt(request: &Request, connector: &Connector, settings: &Settings) -> Option<String> {
    let run = JournalWriter::find_run(connector, settings, RunKind::Apply).await.ok()??.run;
    let files = PlannedFiles::deserialize(&run.plan).ok()?;
    let is_wanted = |file: &PlannedFile| {
        let mut ids = request.texts.iter().filter_map(|text| text.id.as_ref());
        ids.any(|id| id.name == file.name && id.checksum == file.checksum) && request.is_for(&file.database)
    };
    let is_ours = files.once.is_some() && files.all.iter().filter(|file| file.file.is_some()).all(is_wanted);
    (is_ours && run.state != RunState::Unknown).then_some(run.id)
}
