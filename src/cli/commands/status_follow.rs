//! `schema status --follow`: a run that goes on elsewhere, from its events in the journal.

use std::io::Write;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use serde_json::Value;
use tokio::time::{Instant, sleep};

use crate::cli::terminal::live_view::Live;
use crate::cli::terminal::{output, screen};
use crate::cluster::journal::Journal;
use crate::cluster::{ClusterError, Connector};
use crate::config::Settings;
use crate::engine::runtime::hang::find_hang;
use crate::engine::runtime::open_run::open_run_in_hang;
use crate::engine::{now, open_run};
use crate::failure::{ExitCode, Failure};
use crate::report;
use crate::report::track::{Chunk, RunProgress};
use crate::run::hang::Hang;
use crate::run::{Life, OpenRun, RunKind, RunState, RunSummary};

/// How often the journal is read.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How long a node that holds the journal may be out of reach.
const MAX_UNREACHABLE_POLLS: u32 = 60;
/// How many readings may be the same before it is asked whether the run's process lives. A run says how it stands every ten seconds
/// at least.
const MAX_UNCHANGED_POLLS: u32 = 15;
/// How long the last events of a run that has ended are awaited. Its process may have died before it wrote them.
const LAST_EVENTS_WITHIN: Duration = Duration::from_secs(3);

/// Shows the open run until it ends, and returns its id.
pub(crate) async fn follow(connector: &Connector, settings: &Settings, quiet: bool) -> Result<Option<String>, Failure> {
    let mut hang = None;
    let Some(open) = poll_open_run(connector, settings, &mut hang).await? else {
        output::print_folded("No run is open. There is nothing to follow.")?;
        return Ok(None);
    };
    let progress =
        RunProgress { doing: format!("waiting for the first event of run {}", open.run), ..RunProgress::default() };
    // How far the clock here is ahead of the one there. The fastest update gives the best estimate.
    let followed = Arc::new(Mutex::new((progress, f64::INFINITY)));
    let shown = Arc::clone(&followed);
    let stands = move || {
        let (progress, ahead) = &*shown.lock().unwrap_or_else(PoisonError::into_inner);
        (progress.clone(), now() - ahead)
    };
    let live = if quiet { None } else { Live::start(stands) };
    // A statement on all nodes holds up who waits for the last write; what is known already will do.
    let mut journal = Journal::with_stale_reads(connector.clone(), &settings.journal.database);
    let mut printed = 0;
    let (mut missed, mut same) = (0, 0);
    loop {
        match read_progress(&mut journal, &open.run).await {
            Ok((state, standing)) => {
                missed = 0;
                same += 1;
                if let Some(standing) =
                    standing.and_then(|standing| serde_json::from_value::<RunProgress>(standing).ok())
                {
                    // On a node that is drained this session would be a client that never leaves.
                    let away = standing.nodes.iter().find(|row| !standing.serves(&row.node));
                    journal.avoid(away.map(|row| row.node.clone())).await;
                    if live.is_none() && !quiet {
                        printed = print_notes(&mut journal, &standing, printed).await;
                    }
                    let (shown, ahead) = &mut *followed.lock().unwrap_or_else(PoisonError::into_inner);
                    if *shown != standing {
                        *ahead = ahead.min(now() - standing.heard);
                        (*shown, same) = (standing, 0);
                    }
                }
                if state != RunState::Running {
                    break;
                }
                if same > MAX_UNCHANGED_POLLS {
                    same = 0;
                    if let Some(left) =
                        poll_open_run(connector, settings, &mut hang).await?.filter(|run| run.life != Life::Alive)
                    {
                        drop(live);
                        journal.close().await;
                        output::print_folded(&format!("{}\n  {}\n", left.what(), left.resume_advice()))?;
                        return Ok(Some(open.run));
                    }
                }
            }
            Err(error) if missed >= MAX_UNREACHABLE_POLLS => return Err(error.into()),
            Err(_) => missed += 1,
        }
        sleep(POLL_INTERVAL).await;
    }
    let row = journal.run(&open.run).await?;
    journal.close().await;
    drop(live);
    let Some(row) = row else { return Ok(Some(open.run)) };
    let summary = RunSummary::read(&row.summary);
    let text = summary.why();
    let text = if text.is_empty() { String::new() } else { format!("\n  {text}") };
    let table = summary.standing.map(|it| report::run::standing(&it, screen::of_stdout())).unwrap_or_default();
    output::print_folded(&format!(
        "Run {} ended: {}.{text}\n{table}  Full report: schema report {0}\n",
        row.id,
        row.state.to_string().replace('_', " ")
    ))?;
    Ok(Some(open.run))
}

/// Finds the open run, and prints a hang that is not `known` yet: the run cannot write that news to the journal.
async fn poll_open_run(
    connector: &Connector,
    settings: &Settings,
    known: &mut Option<Hang>,
) -> Result<Option<OpenRun>, ClusterError> {
    let Some(hang) = find_hang(connector).await else { return open_run(connector, settings).await };
    if known.as_ref() != Some(&hang) {
        output::note(&report::run::hang(&hang, screen::of_stderr()));
        *known = Some(hang);
    }
    open_run_in_hang(connector, settings).await
}

/// The run's state and progress. A run writes its last events after it has released the lease, so this waits for them.
async fn read_progress(journal: &mut Journal, run: &str) -> Result<(RunState, Option<Value>), ClusterError> {
    let (state, progress) = journal.standing(run).await?;
    if state == RunState::Running {
        return Ok((state, progress));
    }
    let since = Instant::now();
    while since.elapsed() < LAST_EVENTS_WITHIN && journal.owes_last_part(run).await? {
        sleep(POLL_INTERVAL / 10).await;
    }
    journal.standing(run).await
}

/// The exit code of a run that is no longer at work. Without `run`, that of the last schema change or upgrade.
pub(crate) async fn exit_code(
    connector: &Connector,
    settings: &Settings,
    run: Option<String>,
) -> Result<ExitCode, Failure> {
    /// How many runs back the last change is looked for, among locks and records.
    const RECENT_RUNS_SEARCHED: u32 = 100;
    let mut journal = Journal::new(connector.clone(), &settings.journal.database);
    let row = match &run {
        Some(run) => journal.run(run).await?,
        None => {
            let recent = journal.history(RECENT_RUNS_SEARCHED).await?.into_iter();
            // A run that has waited ends after those that have passed it.
            recent
                .filter(|row| matches!(row.kind, RunKind::Apply | RunKind::Upgrade))
                .max_by_key(|row| row.ended.clone())
        }
    };
    journal.close().await;
    let row = row.ok_or_else(|| Failure::usage("There is no run in the journal yet."))?;
    if run.is_none() {
        output::print_folded(&format!("Run {} ended: {}.", row.id, row.state.to_string().replace('_', " ")))?;
    }
    Ok(match row.state {
        RunState::Done => ExitCode::Done,
        RunState::Refused => ExitCode::Refused,
        RunState::Unobservable => ExitCode::Unobservable,
        // An abort has succeeded for whoever typed it, but the change that the script waits for has not.
        RunState::Undone | RunState::RolledBack | RunState::Failed => ExitCode::Undone,
        RunState::Running | RunState::Stopped | RunState::CutOff => ExitCode::Resumable,
        RunState::Unknown | RunState::Forgotten => ExitCode::Unknown,
    })
}

/// Reports what is new in the record, line by line, where there is no terminal. Returns the position reached.
async fn print_notes(journal: &mut Journal, progress: &RunProgress, printed: u64) -> u64 {
    // What cannot be read now is read the next time.
    let Ok(parts) = journal.track::<Chunk>(&progress.run, printed).await else { return printed };
    for note in parts.iter().flat_map(|(_, chunk)| &chunk.notes).filter(|note| !note.text.is_empty()) {
        let _ = writeln!(anstream::stderr(), "{:7.2} s  {}", note.at - progress.began, note.text);
    }
    parts.last().map_or(printed, |(number, _)| *number)
}
