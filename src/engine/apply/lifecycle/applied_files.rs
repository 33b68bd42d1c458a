//! Checks that a run's migration files can be recorded in the journal, and decides which of them the run records as applied.

use serde::Deserialize;
use serde_json::{Value, json};

use crate::cluster::Connector;
use crate::cluster::journal::{Journal, NewRun, RunRow};
use crate::config::Settings;
use crate::consent::{Consent, Question, Risk, Subject};
use crate::engine::apply::context::Context;
use crate::engine::planner::Request;
use crate::engine::runtime::journal_writer::JournalWriter;
use crate::engine::runtime::restores::{drops_history, restored_databases, restored_since};
use crate::failure::{ExitCode, Failure};
use crate::plan::Plan;
use crate::plan::files::HISTORY_TABLE;
use crate::plan::files::ledger::same_name;
use crate::plan::files::planned::{FileState, PlannedFile, PlannedFiles};
use crate::plan::files::progress::{Reached, records};
use crate::run::{Goal, Outcome, RunKind, RunState, State};

/// The rows of the lease, the run and its last step. They share a write set with the file records, so they count for its size.
const BOOKKEEPING_ROWS: usize = 4;

/// Refuses the run if its file records exceed `wsrep_max_ws_rows`, or if another run has applied one of the files since planning.
pub(crate) async fn may_begin(journal: &mut Journal, files: &PlannedFiles) -> Result<(), Failure> {
    if files.all.is_empty() && files.unmoved.is_empty() {
        return Ok(());
    }
    // A database's own table loses one row and gets one for each file.
    let rows = (files.all.len() * if files.needs_history() { 3 } else { 1 } + BOOKKEEPING_ROWS) as u64;
    if let Some(most) = journal.create_applied_files().await?.filter(|most| rows > *most) {
        let text =
            format!("Recording the files takes {rows} rows, and `wsrep_max_ws_rows` is {most}. Nothing was changed.");
        return Err(Failure::refused(text).hint("Apply them to fewer databases at a time, or raise the limit."));
    }
    if let Some(token) = files.once.filter(|_| !files.all.is_empty())
        && let Some((name, run)) = journal.recorded_since(files, token).await?
    {
        return Err(Failure::refused(format!(
            "The plan is stale: run {run} has applied `{name}` since it was made. Nothing was changed by this run."
        )));
    }
    if files.needs_history() {
        journal.create_histories(&files.databases()).await.map_err(|error| {
            Failure::refused(format!("The table `{HISTORY_TABLE}` could not be made. {error} Nothing was changed."))
                .hint("The account needs CREATE, SELECT, INSERT and DELETE on that table of the database.")
        })?;
    }
    Ok(())
}

/// The refusal to go on with a stopped run whose work a restore has undone.
pub(crate) async fn refusal_to_resume(
    run: &RunRow,
    answers: &Consent,
    connector: &Connector,
    settings: &Settings,
) -> Option<Failure> {
    let subject = Subject::named(&[&run.id]);
    if answers.allows(Risk::PassOver, &subject) {
        return None;
    }
    let mut journal = Journal::new(connector.clone(), &settings.journal.database);
    let restored = restored_since(&mut journal, run).await;
    journal.close().await;
    Some(match restored {
        Ok(restored) => {
            let safer =
                "After a restore, end the run and apply the migration again. Otherwise what has run can be skipped.";
            Failure::unanswered(Question::new(Risk::PassOver, &subject, restored?).safer(safer)).next("schema abort")
        }
        Err(error) => error.into(),
    })
}

/// Keeps an abort from recording files in a database that was restored meanwhile. Its own table then says what is in doubt.
pub(crate) async fn spare_restored_databases(
    writer: &mut JournalWriter,
    run: &RunRow,
    connector: &Connector,
    settings: &Settings,
) {
    let mut journal = Journal::new(connector.clone(), &settings.journal.database);
    // A drained node must come back whatever becomes of this.
    match restored_databases(&mut journal, run).await {
        Ok(restored) => writer.record_nothing_in(|database| restored.contains(database)),
        Err(_) => writer.record_nothing_in(|_| true),
    }
    journal.close().await;
}

/// Gives the writer the records of the run's files, and sees to the tables of applied files that get them.
pub(super) async fn prepare_records(cx: &mut Context<'_>, state: &State, outcome: Outcome) {
    let (plan, writer) = (cx.plan, &mut cx.run.writer);
    let files = files_to_record(plan, state, outcome);
    let is_unused = files.is_empty() && outcome.is_final() && outcome != Outcome::Done && plan.files.needs_history();
    let may_be_dropped = !outcome.is_final() && state.goal != Goal::Back && drops_history(plan);
    writer.record_at_the_end(files);
    if !(is_unused || may_be_dropped) {
        return;
    }
    let (mut journal, id) =
        (Journal::new(cx.nodes.connector.clone(), cx.nodes.speller.home()), writer.run().to_owned());
    let held = (writer.token(), id.as_str());
    let tended = if is_unused {
        let dropped = journal.drop_unused_histories(held, &plan.files.databases()).await;
        dropped.map(|dropped| writer.record_nothing_in(|database| dropped.contains(database)))
    } else {
        journal.remake_histories(held, &plan.files).await
    };
    if let Err(error) = tended {
        tracing::info!("The table `{HISTORY_TABLE}` stays as it is. {error:?}");
    }
    journal.close().await;
}

/// The file records to write for a run with this outcome. A run that stays open records nothing yet.
fn files_to_record(plan: &Plan, state: &State, outcome: Outcome) -> Vec<PlannedFile> {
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
    let title = match files.all.last() {
        Some(last) if last.state == FileState::Undone => format!("baseline of {} file(s) taken back", files.all.len()),
        Some(last) => format!("files up to {}", last.name),
        None if files.unmoved.is_empty() => return Ok(()),
        None => format!("records moved into {HISTORY_TABLE}"),
    };
    let new = NewRun { kind: RunKind::Record, title, plan: Value::Null };
    let mut writer =
        JournalWriter::begin_if(connector, settings, (new, files), async |journal| may_begin(journal, files).await)
            .await?;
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
        ids.any(|id| same_name(&id.name, &file.name) && id.checksum == file.checksum) && request.is_for(&file.database)
    };
    let is_ours = files.once.is_some() && files.all.iter().filter(|file| file.file.is_some()).all(is_wanted);
    (is_ours && run.state != RunState::Unknown).then_some(run.id)
}
