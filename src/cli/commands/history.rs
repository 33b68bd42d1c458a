//! `schema history`.

use std::collections::HashMap;

use serde_json::json;

use crate::cli::Global;
use crate::cli::past_runs::{chunks_of, past_run, tool_statements};
use crate::cli::terminal::{output, screen};
use crate::cluster::Connector;
use crate::cluster::journal::{ENCLOSING_RUN_FIELD, Journal, RunRow};
use crate::config::ConnectionArgs;
use crate::engine::open_run;
use crate::engine::runtime::finished_run::without_values;
use crate::engine::runtime::past_runs::results;
use crate::failure::{ExitCode, Failure};
use crate::report;
use crate::run::{RunKind, RunState};
use crate::sql::Values;

/// Past runs, from the cluster's own journal, newest first.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  schema history
  schema history 358ed9
  schema history --limit 200 --format json")]
pub(crate) struct Args {
    /// How many at most.
    #[arg(long, short = 'n', value_name = "N", default_value_t = 20)]
    limit: u32,
    /// Only this run, with its statements. Any beginning or end of its id that no other run has will do.
    #[arg(value_name = "RUN")]
    run: Option<String>,
    /// How to print it.
    #[arg(long, value_enum, default_value_t)]
    format: Format,
    #[command(flatten)]
    connection: ConnectionArgs,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
enum Format {
    /// For a person.
    #[default]
    Human,
    /// For a program.
    Json,
    /// The statements that were sent, with node, time and result.
    Sql,
}

pub(crate) fn run(args: Args, global: &Global) -> Result<ExitCode, Failure> {
    crate::cli::block_on(history(args, global))
}

async fn history(args: Args, global: &Global) -> Result<ExitCode, Failure> {
    let settings = global.settings(&args.connection)?;
    let connector = Connector::open(&settings).await?;
    let mut journal = Journal::new(connector.clone(), &settings.journal.database);
    let named = match &args.run {
        Some(typed) => Some(crate::cli::run_id::whole_id(&mut journal, typed).await?),
        None => None,
    };
    let mut runs = match (&named, args.format) {
        (Some(id), _) => journal.history_around(id).await?,
        (None, Format::Human) => journal.history_of_commands(args.limit).await?,
        (None, Format::Json | Format::Sql) => journal.history(args.limit).await?,
    };
    if args.format == Format::Human && runs.iter().any(RunRow::is_open) {
        output::note_open_run(&open_run(&connector, &settings).await);
    }
    let done_reverts =
        Vec::from_iter(runs.iter().filter(|it| it.state == RunState::Done && it.plan["reverts"].is_string()).cloned());
    let reverts = reverts_by_run_id(&done_reverts);
    if let Some(whole) = named {
        let is_its_statement = |run: &RunRow| args.format == Format::Sql && run.plan[ENCLOSING_RUN_FIELD] == whole;
        runs.retain(|run| run.id == whole || is_its_statement(run));
        runs.reverse();
    }
    let (mut shown, mut scripts) = (Vec::new(), Vec::new());
    for run in &runs {
        if args.format == Format::Sql {
            let chunks = chunks_of(&mut journal, &run.id, &Values::of(&run.plan)).await?;
            scripts.push(report::script::sent_script(&run.id, &chunks));
            continue;
        }
        let (run, _) = without_values(run.clone());
        shown.push(past_run(
            &run,
            &results(&mut journal, &run).await?,
            reverts.get(run.id.as_str()).map_or(&[], Vec::as_slice),
        ));
    }
    let statements = match &runs[..] {
        [run] if run.kind == RunKind::Migrate && args.format == Format::Human => {
            tool_statements(&mut journal, &run.id).await?
        }
        _ => Vec::new(),
    };
    journal.close().await;
    match args.format {
        Format::Json => output::print_json(&json!({ "v": 1, "runs": shown }))?,
        Format::Sql => output::print(&scripts.join("\n"))?,
        Format::Human if runs.is_empty() => output::print("No run yet.")?,
        Format::Human => {
            let page = report::run::history(&shown, screen::of_stdout()) + &report::run::tool_statements(&statements);
            output::print_folded(&page)?;
        }
    }
    Ok(ExitCode::Done)
}

/// By the id of a run, those of the finished `reverts` that take it back and were not reverted themselves. The newest come first.
fn reverts_by_run_id(reverts: &[RunRow]) -> HashMap<&str, Vec<&RunRow>> {
    let mut in_force = HashMap::<&str, Vec<&RunRow>>::new();
    for revert in reverts {
        if let Some(reverted) = revert.plan["reverts"].as_str()
            && !in_force.contains_key(revert.id.as_str())
        {
            in_force.entry(reverted).or_default().push(revert);
        }
    }
    in_force
}
