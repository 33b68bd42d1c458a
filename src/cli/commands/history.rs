//! `schema history`.

use std::collections::HashMap;

use serde::Deserialize;
use serde_json::json;

use crate::cli::Global;
use crate::cli::terminal::{output, screen};
use crate::cluster::Connector;
use crate::cluster::journal::{ENCLOSING_RUN_FIELD, Journal, RunRow};
use crate::config::ConnectionArgs;
use crate::engine::migrate::{Journalled, statements_of};
use crate::engine::open_run;
use crate::engine::runtime::finished_run::without_values;
use crate::engine::runtime::past_runs::results;
use crate::failure::{ExitCode, Failure};
use crate::plan::{Pass, Plan};
use crate::report;
use crate::report::run::{NodeSeconds, PastRun, PastStatement, ToolStatement};
use crate::run::{RunKind, RunState, RunSummary, StatementResult, StatementState};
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
    let mut reverts = reverts_by_run_id(&runs);
    if let Some(whole) = named {
        let is_its_statement = |run: &RunRow| args.format == Format::Sql && run.plan[ENCLOSING_RUN_FIELD] == whole;
        runs.retain(|run| run.id == whole || is_its_statement(run));
        runs.reverse();
    }
    let (mut shown, mut scripts) = (Vec::new(), Vec::new());
    for run in &runs {
        if args.format == Format::Sql {
            let chunks = super::report::chunks_of(&mut journal, &run.id, &Values::of(&run.plan)).await?;
            scripts.push(report::script::sent_script(&run.id, &chunks));
            continue;
        }
        let (run, _) = without_values(run.clone());
        shown.push(past_run(&run, &results(&mut journal, &run).await?, reverts.remove(&run.id)));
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

/// The statements of a `migrate` command, each with its run.
async fn tool_statements(journal: &mut Journal, command: &str) -> Result<Vec<ToolStatement>, Failure> {
    let mut all = Vec::new();
    for statement in statements_of(journal, command).await? {
        let (plan, run) = match statement {
            Journalled::Sent(plan) => (*plan, None),
            Journalled::Run(run) => {
                let (run, _) = without_values(*run);
                let Ok(plan) = Plan::deserialize(&run.plan) else { continue };
                (plan, Some(past_run(&run, &results(journal, &run).await?, None)))
            }
        };
        let sql = plan.sent.as_ref().filter(|_| !plan.rolls_back).or(plan.statements.last().map(|it| &it.source.sql));
        all.push(ToolStatement { sql: sql.cloned().unwrap_or_default(), method: plan.main_method(), run });
    }
    Ok(all)
}

/// By the id of a run, the revert that has taken it back and was not reverted itself. `runs` has the newest first.
fn reverts_by_run_id(runs: &[RunRow]) -> HashMap<String, String> {
    let mut reverts = HashMap::new();
    for run in runs.iter().filter(|run| run.state == RunState::Done) {
        if let Some(reverted) = run.plan["reverts"].as_str()
            && !reverts.contains_key(&run.id)
        {
            reverts.insert(reverted.to_owned(), run.id.clone());
        }
    }
    reverts
}

/// Joins a run's plan with what has become of each statement.
fn past_run(run: &RunRow, results: &[StatementResult], reverted_by: Option<String>) -> PastRun {
    let states: HashMap<usize, StatementState> = results.iter().map(|it| (it.index, it.state)).collect();
    let planned = Vec::<PastStatement>::deserialize(&run.plan["statements"]).ok();
    let predicted_seconds = planned.as_ref().and_then(|all| all.iter().map(|it| it.estimate.total_seconds).sum());
    let mut statements = planned.unwrap_or_default();
    let RunSummary { measured, copy_seconds, .. } = RunSummary::read(&run.summary);
    let passes = Vec::<Pass>::deserialize(&run.plan["passes"]).unwrap_or_default();
    for statement in &mut statements {
        statement.state = states.get(&statement.index).copied();
        let of_it = measured.iter().filter(|one| one.statement == statement.index);
        statement.measured = of_it.map(|one| NodeSeconds { node: one.node.clone(), seconds: one.seconds }).collect();
        let pass = passes.iter().position(|pass| pass.statements.contains(&statement.index));
        statement.copy_seconds = copy_seconds.iter().find(|(copy, _)| Some(*copy) == pass).map(|(_, seconds)| *seconds);
    }
    let mut outcome = run.summary.clone();
    if let Some(fields) = outcome.as_object_mut() {
        // Releases before 0.3.0 have noted digests of rows there.
        fields.remove("footprint");
    }
    PastRun {
        run: run.id.clone(),
        kind: run.kind,
        state: run.state,
        open: run.is_open(),
        partly_applied: run.state != RunState::Done && results.iter().any(|result| result.state.has_left_change()),
        reverts: run.plan["reverts"].as_str().map(str::to_owned),
        reverted_by,
        within: run.plan[ENCLOSING_RUN_FIELD].as_str().map(str::to_owned),
        title: crate::engine::title_of(run),
        holder: run.holder.clone(),
        started: run.started.clone(),
        ended: run.ended.clone(),
        statements,
        predicted_seconds,
        outcome,
    }
}
