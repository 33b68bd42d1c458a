//! `schema migrate --dry-run`.

use super::{Args, open_endpoint, start_command};
use crate::cli::child;
use crate::cli::terminal::output;
use crate::cluster::Connector;
use crate::config::Settings;
use crate::endpoint::Seen;
use crate::engine::Signals;
use crate::engine::migrate::{Baseline, DryRun, Forecast, Terms, choose_node};
use crate::failure::{ExitCode, Failure};
use crate::report::printable;
use crate::text::seconds;

/// Runs the command against a throwaway server, and prints what the real run would do. Exit 3 where it would be refused.
pub(super) async fn run(
    args: &Args,
    terms: &Terms,
    connector: &Connector,
    settings: &Settings,
    signals: &mut Signals,
) -> Result<i32, Failure> {
    let stopped = || Failure::refused("Stopped at your request. Nothing was changed.");
    let node = choose_node(connector, None).await?;
    let mut dry_run = DryRun::start(connector, settings, terms, &node, &args.databases).await?;
    let baseline = Baseline::read(connector, settings, &node).await;
    let mut endpoint = open_endpoint(args, node, settings, Some(dry_run.target())).await?;
    dry_run.recall(&args.command_line().ok_or_else(stopped)?, &endpoint).await?;
    let mut child = start_command(args, &endpoint)?.ok_or_else(stopped)?;
    let code = loop {
        tokio::select! {
            biased;
            Some(request) = endpoint.requests.recv() => dry_run.serve(request, &endpoint).await,
            status = child.wait() => break child::exit_code(status)?,
        }
    };
    // What a procedure has done, it has done on the throwaway server.
    let mut seen = endpoint.seen();
    seen.any_call = false;
    if let Some(baseline) = baseline {
        baseline.check(connector, &seen, &[]).await.map_or(Ok(()), Err)?;
    }
    if !seen.any_client {
        return Err(Failure::unobservable(format!("{} The dry run has seen nothing.", super::NO_CLIENT)));
    }
    let forecast = tokio::select! {
        forecast = dry_run.end() => forecast?,
        () = signals.next() => return Err(stopped()),
    };
    output::print_folded(&printable(&page(&forecast, terms, &seen, code)))?;
    forecast.not_ready.map_or(Ok(()), Err)?;
    let is_refused = !(forecast.questions.is_empty() && forecast.doubts.is_empty() && forecast.refused.is_empty());
    Ok(if code == 0 && is_refused { ExitCode::Refused.number().into() } else { code })
}

fn page(forecast: &Forecast, terms: &Terms, seen: &Seen, code: i32) -> String {
    let mut page = String::new();
    let mut section = |head: &str, items: Vec<String>| {
        if !items.is_empty() {
            page.push_str(&format!("{head}\n  {}\n\n", items.join("\n").replace('\n', "\n  ")));
        }
    };
    section(
        &format!("The tool would send these changes, about {} in all:", seconds(forecast.seconds)),
        forecast.lines.clone(),
    );
    section("These need your answer:", forecast.questions.iter().map(ToString::to_string).collect());
    section(
        "These have run before, or would change rows twice. Answer each with `--accept run-again@ID` or `--accept pass-over@ID`:",
        forecast.doubts.iter().map(ToString::to_string).collect(),
    );
    section(
        "These are refused, whatever you accept:",
        forecast.refused.iter().map(|(sql, why)| format!("{sql}\n  {why}")).collect(),
    );
    let failed = (code != 0)
        .then(|| format!("The command ended with exit code {code}. What it sends after that point is unknown."));
    section("What this dry run could not see:", failed.into_iter().chain(forecast.limits.clone()).collect());
    if forecast.lines.is_empty() {
        page.push_str("The tool has sent no schema change.\n");
    }
    if forecast.small_row_changes > 0 {
        let count = forecast.small_row_changes;
        page.push_str(&format!("Statements that insert or update a few rows are not listed: at least {count}.\n"));
    }
    page.push_str("This was a dry run: nothing was changed.\n");
    if code == 0 && forecast.refused.is_empty() {
        let label = if forecast.questions.iter().any(|it| it.risks_outage()) { "To take these risks" } else { "Next" };
        page.push_str(&format!("{label}: {}\n", terms.next(&forecast.questions, seen)));
    }
    page
}
