//! `schema report`.

use std::io::{IsTerminal, Write};
use std::path::PathBuf;

use crate::cli::Global;
use crate::cli::past_runs::{chunks_of, tool_statements};
use crate::cli::terminal::output;
use crate::cluster::Connector;
use crate::cluster::journal::{Journal, RunRow};
use crate::config::{ConnectionArgs, Settings};
use crate::engine;
use crate::engine::runtime::finished_run::without_values;
use crate::failure::{ExitCode, Failure};
use crate::report::page::{Story, notes_of_steps, page};
use crate::report::run::ToolStatement;
use crate::report::track::Chunk;
use crate::run::{RunKind, RunState};
use crate::sql::Values;

/// One self-contained HTML page for a run.
///
/// What was done and why, what each node did over time, how the cluster fared, what was predicted and what came of it,
/// the exact statements, and for a run that stopped: where, why, and the next command. The page needs no network. It is
/// made from the cluster's journal, so any host can write it, at any time.
#[derive(Debug, clap::Args)]
#[command(arg = output::human_only_format_arg())]
#[command(after_help = "Examples:
  schema report --out run.html
  schema report 20261121-024552-358ed9 --out change-4711.html")]
pub(crate) struct Args {
    /// The run, as `schema history` lists it. [default: the newest one]
    #[arg(value_name = "RUN")]
    run: Option<String>,
    /// Write the page to this file. [default: standard output; on a terminal, RUN.html]
    #[arg(long, short, value_name = "FILE")]
    out: Option<PathBuf>,
    #[command(flatten)]
    connection: ConnectionArgs,
}

pub(crate) fn run(args: Args, global: &Global) -> Result<ExitCode, Failure> {
    crate::cli::block_on(async {
        let settings = global.settings(&args.connection)?;
        let connector = Connector::open(&settings).await?;
        let story = story(&connector, &settings, args.run.as_deref()).await?;
        let html = page(&story);
        let file = match args.out {
            None if !std::io::stdout().is_terminal() => {
                output::print_exactly(&html)?;
                return Ok(ExitCode::Done);
            }
            out => out.unwrap_or_else(|| PathBuf::from(format!("{}.html", story.run))),
        };
        output::save(&file, html.as_bytes(), output::Readers::All)?;
        if !global.quiet {
            let _ = writeln!(anstream::stderr(), "The page of run {} is in {}.", story.run, file.display());
        }
        Ok(ExitCode::Done)
    })
}

/// What the journal knows of a run; of the newest one when none is named.
pub(crate) async fn story(connector: &Connector, settings: &Settings, run: Option<&str>) -> Result<Story, Failure> {
    let mut journal = Journal::new(connector.clone(), &settings.journal.database);
    let found = if !journal.exists().await? {
        None
    } else if let Some(typed) = run {
        let id = crate::cli::run_id::whole_id(&mut journal, typed).await?;
        journal.run(&id).await?
    } else {
        let changes = |run: &RunRow| !matches!(run.kind, RunKind::Lock | RunKind::Calibrate | RunKind::Record);
        journal.history_of_commands(100).await?.into_iter().find(changes)
    };
    let Some(row) = found else {
        return Err(Failure::usage("There is no run in the journal yet.").next("schema history"));
    };
    let (row, values) = without_values(row);
    let mut chunks = chunks_of(&mut journal, &row.id, &values).await?;
    let mut deployed = Vec::new();
    if row.kind == RunKind::Migrate {
        deployed.extend(tool_statements(&mut journal, &row.id).await?.iter().map(ToolStatement::for_page));
        for inner in journal.inner_runs(&row.id).await? {
            let parts = chunks_of(&mut journal, &inner.id, &Values::of(&inner.plan)).await?;
            // Each statement has passed the same checks, and no other process has taken over for it.
            chunks.extend(parts.into_iter().map(|part| Chunk { checks: Vec::new(), by: String::new(), ..part }));
        }
    }
    let notes = if chunks.iter().all(|chunk| chunk.notes.is_empty()) {
        notes_of_steps(&journal.steps(&row.id).await?, &row.node_names())
    } else {
        Vec::new()
    };
    let results = engine::runtime::past_runs::results(&mut journal, &row).await?;
    journal.close().await;
    let RunRow { id, kind, mut state, title, plan, mut summary, holder, started, ended } = row;
    if state == RunState::Running
        && let Some(left) = engine::cut_off(connector, settings, &id).await?
    {
        // No process survived to record how it ended.
        state = if left.must_be_ended() { RunState::Stopped } else { RunState::CutOff };
        summary = serde_json::json!({ "outcome": "resumable", "text": left.what() });
    }
    let cluster = connector.cluster_name().await;
    let mut people: Vec<String> = chunks.iter().map(|chunk| chunk.by.clone()).filter(|by| !by.is_empty()).collect();
    people.dedup();
    Ok(Story {
        run: id,
        kind,
        state,
        title,
        holder: if people.is_empty() { holder } else { people.join(", then ") },
        cluster,
        started,
        ended,
        plan,
        summary,
        results,
        deployed,
        chunks,
        notes,
        now: engine::now(),
    })
}
