//! `schema migrate --dry-run`.

mod confine;
mod json;
mod page;
mod socket_filter;

use std::time::Instant;

use futures_util::FutureExt;

use super::{Args, open_endpoint, start_command};
use crate::cli::child;
use crate::cli::terminal::output::{self, Format};
use crate::cluster::Connector;
use crate::config::Settings;
use crate::engine::Signals;
use crate::engine::migrate::{Baseline, DryRun, Terms, choose_node};
use crate::failure::{ExitCode, Failure};
use crate::report::plan::Detail;
use crate::report::printable;
use confine::Confinement;

const CONFINED: &str = "A dry run keeps the command from other servers and from unix sockets. If it needs one, give `--allow-port` or `--unconfined`.";

/// Runs the command against a throwaway server, and prints what the real run would do. Exit 3 where it would be refused.
pub(super) async fn run(
    args: &Args,
    terms: &Terms,
    connector: &Connector,
    settings: &Settings,
    signals: &mut Signals,
    detail: Detail,
) -> Result<i32, Failure> {
    let stopped = || Failure::refused("Stopped at your request. Nothing was changed.");
    let node = choose_node(connector, None).await?;
    let mut dry_run = DryRun::start(connector, settings, terms, &node, &args.databases).await?;
    let baseline = Baseline::read(connector, settings, &node).await;
    let mut endpoint = open_endpoint(args, node, settings, Some(dry_run.target())).await?;
    dry_run.recall(&args.command_line().ok_or_else(stopped)?, &endpoint).await?;
    let confinement = match args.unconfined {
        true => Confinement::NONE,
        false => Confinement::to_ports([&args.allow_port[..], &[endpoint.address.port()]].concat(), connector)?,
    };
    let address = endpoint.address;
    let mut child = confinement.start(|| start_command(args, address))?.ok_or_else(stopped)?;
    let code = loop {
        tokio::select! {
            biased;
            Some(request) = endpoint.requests.recv() => dry_run.serve(request, &endpoint).await,
            status = child.wait() => break child::exit_code(status)?,
        }
    };
    let ended = Instant::now();
    if signals.next().now_or_never().is_some() {
        return Err(stopped());
    }
    // What a procedure has done, it has done on the throwaway server.
    let mut seen = endpoint.seen();
    seen.any_call = false;
    if let Some(baseline) = baseline {
        baseline.check(connector, &seen, &[]).await.map_or(Ok(()), Err)?;
    }
    if !seen.any_client {
        let text = format!("{} The dry run has seen nothing.", super::NO_CLIENT);
        return Err(match (args.unconfined, code) {
            (true, _) => Failure::unobservable(text),
            (false, 0) => Failure::unobservable(text).hint(CONFINED),
            (false, _) => Failure::refused(text).hint(CONFINED),
        });
    }
    if code != 0 && !args.unconfined {
        output::note(CONFINED);
    }
    let forecast = dry_run.end(code, ended, &endpoint)?;
    let asks_about_site = forecast.not_ready.as_ref().is_some_and(|failure| !failure.questions.is_empty());
    let next =
        (code == 0 && !forecast.has_refusal() && !asks_about_site).then(|| terms.next(&forecast.questions(), &seen));
    match args.format {
        Format::Human => output::print_folded(&printable(&page::page(&forecast, next.as_deref(), detail)))?,
        Format::Json => output::print_json(&json::json(&forecast, code, next.as_deref()))?,
    }
    let is_refused = forecast.has_refusal() || forecast.inquiries().chain(&forecast.doubts).next().is_some();
    forecast.not_ready.map_or(Ok(()), Err)?;
    Ok(if code == 0 && is_refused { ExitCode::Refused.number().into() } else { code })
}
