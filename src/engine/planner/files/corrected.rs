//! Finds the migration files that an earlier run has applied in part, and the statement at which each resumes.

use std::collections::{BTreeMap, BTreeSet};

use super::earlier_work::{EarlierWork, list_of};
use crate::cluster::journal::{Journal, Ledgers, RunRow};
use crate::cluster::{ClusterError, Connector};
use crate::config::Settings;
use crate::consent::{Question, Risk, Subject, advice};
use crate::engine::planner::cluster_state::unobservable_failure;
use crate::engine::planner::{Once, Request};
use crate::engine::runtime::past_runs::{Unfinished, unfinished};
use crate::engine::runtime::restores::restored_since;
use crate::failure::Failure;
use crate::groups::grouped;
use crate::migration::{Direction, FileId, Text};
use crate::plan::check::Finding;
use crate::plan::files::corrected::{Mismatch, Repeated, rest_after_applied};
use crate::plan::files::ledger::{Record, same_name};
use crate::plan::files::pending::APPLIED_BEFORE;
use crate::plan::files::planned::{FileState, PlannedFile};
use crate::plan::{WRITTEN_KEYS_TABLE, Watch, WatchRecord};
use crate::reason_code::ReasonCode;
use crate::repetition;
use crate::run::RunKind;
use crate::sql::Dialect;

/// Whether the request has an edited version of the file in which the open run has failed.
pub(crate) async fn corrects_open_run(request: &Request, connector: &Connector, settings: &Settings) -> bool {
    let mut journal = Journal::new(connector.clone(), &settings.journal.database);
    let corrected = corrected_run(&mut journal, request).await;
    journal.close().await;
    matches!(corrected, Ok(Some(_)))
}

/// The open run and its progress, if the request has the file at which it stopped, with another checksum.
async fn corrected_run(journal: &mut Journal, request: &Request) -> Result<Option<(RunRow, Unfinished)>, ClusterError> {
    let run = match journal.open_run(Some(RunKind::Apply)).await {
        Err(error) if error.is_missing_table() => None,
        run => run?,
    };
    let Some(run) = run.filter(|_| request.way == Direction::Up) else { return Ok(None) };
    let is_corrected = |stopped: &Unfinished| {
        let path = stopped.plan.statement(stopped.next).map(|statement| &statement.source.file);
        let mut files = stopped.plan.files.all.iter().filter(|file| file.file.as_ref() == path);
        let ids = || request.texts.iter().filter_map(|text| text.id.as_ref());
        let is_changed =
            |file: &PlannedFile| ids().any(|id| same_name(&id.name, &file.name) && id.checksum != file.checksum);
        files.any(|file| file.applied.is_some() && request.is_for(&file.database) && is_changed(file))
    };
    Ok(unfinished(journal, &run).await?.filter(is_corrected).map(|stopped| (run, stopped)))
}

/// Adds to `ledgers` which statements of partly applied files have run. If the request fixes the file in which the open run failed,
/// also adds what that run has applied, and returns its id.
pub(super) async fn add_progress(
    journal: &mut Journal,
    request: &Request,
    ledgers: &mut Ledgers,
) -> Result<Option<String>, Failure> {
    for (database, ledger) in &mut ledgers.by_database {
        let mut undone = Vec::new();
        for record in ledger.partial_mut() {
            let Some(run) = journal.run(&record.run).await.map_err(unobservable_failure)? else { continue };
            let stopped = unfinished(journal, &run).await.map_err(unobservable_failure)?;
            let is_given = |text: &Text| text.id.as_ref().is_some_and(|id| same_name(&id.name, &record.id.name));
            if let Some(stopped) =
                stopped.as_ref().filter(|_| request.is_for(database) && request.texts.iter().any(is_given))
            {
                if is_undone(journal, request, &run, stopped).await? {
                    undone.push(run.id);
                    continue;
                }
                refuse_unwatched_source(request, &run.id, stopped)?;
            }
            let records = stopped.map(|it| it.records).unwrap_or_default();
            let is_it = |file: &PlannedFile| file.database == *database && file.name == record.id.name;
            record.applied = records.into_iter().find(is_it).and_then(|file| file.applied);
        }
        undone.iter().for_each(|run| ledger.forget(run));
    }
    let Some((run, stopped)) = corrected_run(journal, request).await.map_err(unobservable_failure)? else {
        return Ok(None);
    };
    is_undone(journal, request, &run, &stopped).await?;
    let run = run.id;
    refuse_lost_writes(journal, request, &run, &stopped).await?;
    for PlannedFile { database, name, checksum, in_folder, state, applied, .. } in stopped.records {
        let (id, run, at) = (FileId { name, checksum }, run.clone(), String::new());
        ledgers.by_database.entry(database).or_default().add(Record {
            id,
            state,
            is_begun: false,
            in_folder,
            run,
            at,
            applied,
        });
    }
    Ok(Some(run))
}

/// Whether a restore has undone the files that a run has completed, or its notes in their database. The statements of an
/// unfinished file have a question of their own.
///
/// # Errors
/// That seems so, and the run is still open or the user has not answered (exit 3).
async fn is_undone(
    journal: &mut Journal,
    request: &Request,
    run: &RunRow,
    stopped: &Unfinished,
) -> Result<bool, Failure> {
    let has_whole_file = stopped.records.iter().any(|file| file.state == FileState::Applied);
    let has_notes = run.is_open() && stopped.plan.files.needs_history();
    let (consent, subject) = (&request.consent, Subject::named(&[&run.id]));
    if !(has_whole_file || has_notes) || consent.allows(Risk::PassOver, &subject) {
        return Ok(false);
    }
    let Some(restored) = restored_since(journal, run).await.map_err(unobservable_failure)? else { return Ok(false) };
    let question = Question::new(Risk::PassOver, &subject, restored);
    if run.is_open() {
        let safer = "After a restore, end that run with `schema abort`, and apply the file again. Otherwise what has run can be skipped.";
        return Err(Failure::unanswered(question.safer(safer)).next("schema abort"));
    }
    let safer = "If nothing was restored, what has run can be skipped.";
    match consent.allows(Risk::PartlyApplied, &subject) {
        true => Ok(true),
        false => Err(Failure::unanswered(question.safer(safer).or(Risk::PartlyApplied))),
    }
}

/// The watches of a stopped run whose backfill has run, and whose source is still to go. None if the file runs from its beginning.
fn open_watches<'s>(request: &Request, run: &str, stopped: &'s Unfinished) -> Vec<&'s Watch> {
    if request.consent.allows(Risk::PartlyApplied, &Subject::named(&[run])) {
        return Vec::new();
    }
    let later = stopped.plan.statements.iter().filter(|statement| statement.index >= stopped.next);
    // Rows that are left NULL are no loss: the row check before NOT NULL shows them.
    let is_open = |watch: &&Watch| {
        watch.from < stopped.next && watch.records && watch.replay.as_ref().is_none_or(|it| it.where_null.is_none())
    };
    later.flat_map(|statement| &statement.watches).filter(is_open).collect()
}

/// Refuses to go on after a backfill whose triggers went with its aborted run.
fn refuse_unwatched_source(request: &Request, run: &str, stopped: &Unfinished) -> Result<(), Failure> {
    for watch in open_watches(request, run, stopped).into_iter().filter(|it| !it.destroys_nothing) {
        let cause = format!(
            "An aborted run has applied this file up to a backfill from {}. Nothing has recorded what clients have written there \
             since, and the rest of the file would lose those writes.",
            watch.table
        );
        require_loss_of_writes(request, run, watch, cause)?;
    }
    Ok(())
}

fn require_loss_of_writes(request: &Request, run: &str, watch: &Watch, cause: String) -> Result<(), Failure> {
    let question = Question::new(Risk::CopiedMeanwhile, &Subject::named(&[run]).on(&watch.table), cause);
    request.consent.require(question.safer("Bring them over first.")).map_err(Failure::unanswered)
}

/// Refuses if clients have written to a backfill's source since it ran: only the stopped run could have copied those
/// writes over.
async fn refuse_lost_writes(
    journal: &mut Journal,
    request: &Request,
    run: &str,
    stopped: &Unfinished,
) -> Result<(), Failure> {
    for watch in open_watches(request, run, stopped) {
        let sql = format!(
            "SELECT COUNT(*) FROM {}.{WRITTEN_KEYS_TABLE} WHERE {}",
            journal.database(),
            WatchRecord::condition(&WatchRecord::PENDING, &watch.name)
        );
        if let Some(rows @ 1..) = journal.count(&sql).await.map_err(unobservable_failure)? {
            let cause = format!(
                "Clients have written {rows} row(s) of {} since statement {} backfilled from it, and the rest of the file would \
                 lose these writes.",
                watch.table, watch.from
            );
            require_loss_of_writes(request, run, watch, cause)?;
        }
    }
    Ok(())
}

/// The statements that do not run again, by the path and the database of their file.
pub(super) type Passed = BTreeMap<(String, String), BTreeSet<usize>>;

/// Makes partly applied `files` resume where they failed. Returns the statements to skip, and a warning for each such file.
///
/// # Errors
/// An applied statement was edited or has no answer, or the rest needs a value from the earlier session (exit 3).
pub(super) async fn resume_partial_files(
    journal: &mut Journal,
    files: &mut [PlannedFile],
    request: &Request,
    ledgers: &Ledgers,
    dialect: Dialect,
) -> Result<(Passed, Vec<Finding>), Failure> {
    let (mut passed, mut findings, mut open) = (Passed::new(), Vec::new(), Vec::new());

    for file in files.iter_mut().filter(|file| file.state == FileState::Applied) {
        let Some(path) = file.file.clone() else { continue };
        file.applied = Some(Vec::new());
        let mut known =
            ledgers.by_database.iter().filter(|(name, _)| file.database.is_empty() || **name == file.database);
        let partial = known.find_map(|(database, ledger)| Some((database, ledger.resume_point(&file.name)?)));
        let Some((database, (run, applied))) = partial else { continue };
        let Some(text) = request.texts.iter().find(|text| text.name == path) else { continue };
        let from_beginning = Question::new(Risk::PartlyApplied, &Subject::named(&[run]), "");
        if request.consent.answers(&from_beginning) || text.may_run_each_time(dialect) {
            continue;
        }
        let earlier = format!("Run {run} has applied a part of `{path}` to `{database}`.");
        let mut rest = rest_after_applied(text, applied, &Repeated::default(), dialect);
        if let Ok(found) = &rest {
            let runs = ledgers.by_database[database].partial_runs(&file.name);
            let work = EarlierWork::read(journal, &runs, (database, &file.name)).await.map_err(unobservable_failure)?;
            match work.decide(text, (run, database), &found.applied, &request.consent, dialect) {
                Ok(again) => rest = rest_after_applied(text, applied, &again, dialect),
                Err(listed) => open.push(((run, work.restored), listed)),
            }
        }
        match rest {
            Ok(rest) => {
                let next = rest.begins.map_or_else(
                    || "No statement is left.".to_owned(),
                    |(number, line)| {
                        format!("It goes on at statement {number} (line {line}). The plan numbers only what is left.")
                    },
                );
                let again = if rest.repeated > 0 { " What you have chosen runs again first." } else { "" };
                findings.push(Finding::note(
                    APPLIED_BEFORE,
                    ReasonCode::AppliedBefore,
                    format!("{earlier} {next}{again}"),
                    advice::ways_on(&from_beginning.safer("To run the whole file, undo the applied part first.")),
                ));
                passed.insert((path, file.database.clone()), rest.passed);
                (file.database, file.applied, file.repeated) =
                    (database.clone(), Some(applied.to_vec()), rest.repeated);
            }
            // An unrelated file has reused a name such as `fix.sql`, so nothing in it is skipped.
            Err(Mismatch { why, is_unrelated: true }) if request.once == Once::No => {
                let saw = format!("{earlier} {why} The file runs from its beginning.");
                findings.push(Finding::note(APPLIED_BEFORE, ReasonCode::AppliedBefore, saw, ""));
            }
            Err(Mismatch { why, .. }) => {
                let hint = format!("Keep the applied statements as they were; `schema history {run}` shows them.");
                let mut question = from_beginning.safer(hint).safer("Or undo the applied part first.");
                question.cause = format!("{earlier} {why}");
                return Err(Failure::unanswered(question));
            }
        }
    }
    let question = |((run, restored), lists): ((&str, Option<String>), Vec<Vec<_>>)| {
        let restored = restored.map(|why| why + " ").unwrap_or_default();
        let why = format!("{restored}Run {run} has completed these statements, and no definition shows their result:");
        Failure::unanswered(repetition::question(&list_of(run).id(), &why, &lists.concat()))
    };
    Failure::asking_all(grouped(open).into_iter().map(question).collect()).map_or(Ok((passed, findings)), Err)
}
