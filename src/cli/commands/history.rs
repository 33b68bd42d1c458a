//! `schema history`.

use std::collections::HashMap;

use serde_json::{Value, json};

use crate::cli::Global;
use crate::cli::terminal::output::Format;
use crate::cli::terminal::prose::print_folded;
use crate::cli::terminal::{output, screen};
use crate::cluster::Connector;
use crate::cluster::journal::{Journal, RunRow};
use crate::config::ConnectionArgs;
use crate::engine::open_run;
use crate::engine::runtime::past_runs::results;
use crate::failure::{ExitCode, Failure};
use crate::report;
use crate::run::{RunState, StatementResult, StatementState};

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

pub(crate) fn run(args: Args, global: &Global) -> Result<ExitCode, Failure> {
    crate::cli::block_on(history(args, global))
}

async fn history(args: Args, global: &Global) -> Result<ExitCode, Failure> {
    let settings = global.settings(&args.connection)?;
    let connector = Connector::open(&settings).await?;
    let mut journal = Journal::new(connector.clone(), &settings.journal.database);
    let limit = if args.run.is_some() { u32::MAX } else { args.limit };
    let mut runs = if journal.exists().await? { journal.history(limit).await? } else { Vec::new() };
    if args.format == Format::Human && runs.iter().any(RunRow::is_open) {
        output::note_open(&open_run(&connector, &settings).await);
    }
    if let Some(id) = &args.run {
        let ids: Vec<&str> = runs.iter().map(|run| run.id.as_str()).collect();
        let whole = crate::cli::run_id::whole(&ids, id)?.to_owned();
        runs.retain(|run| run.id == whole);
    }
    let mut shown = Vec::new();
    for run in &runs {
        shown.push(as_json(run, &results(&mut journal, run).await?));
    }
    journal.close().await;
    match args.format {
        Format::Json => output::print_json(&json!({ "v": 1, "runs": shown }))?,
        Format::Human if runs.is_empty() => output::print("No run yet.")?,
        Format::Human => print_folded(&report::run::history(&shown, screen::of_stdout()))?,
    }
    Ok(ExitCode::Done)
}

/// A run with what was predicted beside what came of it.
fn as_json(run: &RunRow, results: &[StatementResult]) -> Value {
    let states: HashMap<usize, StatementState> = results.iter().map(|it| (it.index, it.state)).collect();
    let statements: Vec<Value> = run
        .plan
        .get("statements")
        .and_then(Value::as_array)
        .into_iter()
        .flatten()
        .zip(1..)
        .map(|(statement, index)| {
            json!({
                "index": statement["index"],
                "state": states.get(&index),
                "sql": statement["sql"],
                "method": statement["method"],
                "algorithm": statement["algorithm"],
                "estimate": statement["estimate"],
                "measured": measured(run, &statement["index"]),
            })
        })
        .collect();
    json!({
        "run": run.id,
        "kind": run.kind,
        "state": run.state,
        "open": run.is_open(),
        "partly_applied": run.state != RunState::Done && results.iter().any(|result| result.state.stays()),
        "reverts": run.plan["reverts"],
        "title": crate::engine::title_of(run),
        "holder": run.holder,
        "started": run.started,
        "ended": run.ended,
        "statements": statements,
        "predicted_seconds": predicted(run),
        "outcome": run.summary,
    })
}

/// What the statement took, on each node by itself or on all at once, as the run noted it.
fn measured(run: &RunRow, statement: &Value) -> Vec<Value> {
    let all = run.summary.get("measured").and_then(Value::as_array).into_iter().flatten();
    let of_it = all.filter(|one| one["statement"] == *statement);
    of_it.map(|one| json!({ "node": one["node"], "seconds": one["seconds"] })).collect()
}

/// The sum of what the plan expected; `None` when it expected nothing of some statement.
fn predicted(run: &RunRow) -> Option<f64> {
    let statements = run.plan.get("statements")?.as_array()?;
    statements.iter().map(|statement| statement["estimate"]["total_seconds"].as_f64()).sum()
}
