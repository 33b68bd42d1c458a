//! `schema abort`.

use super::Global;
use super::consent::Consent;
use super::metrics::MetricsArg;
use super::resume::{Gone, GoneNodes, NOTHING_OPEN, end};
use super::run_view::{RunFormat, RunView};
use crate::cluster::Connector;
use crate::config::ConnectionArgs;
use crate::engine::{self, Way};
use crate::failure::{ExitCode, Failure};

/// Ends a run that stopped half-way: undoes what can be undone, and puts every node back in rotation.
///
/// Where a statement has no inverse, nothing is undone and the message says what a person has to decide.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  schema abort
  schema abort --forget")]
pub(super) struct Args {
    /// Only close the run in the journal, after a person has ended it by hand, also that of an upgrade. Every node must be
    /// in rotation and Synced, and after a schema change hold the same schema.
    #[arg(long)]
    forget: bool,
    #[command(flatten)]
    gone: Gone,
    #[command(flatten)]
    gone_nodes: GoneNodes,
    #[command(flatten)]
    consent: Consent,
    /// What to print while it runs.
    #[arg(long, value_enum, default_value_t)]
    format: RunFormat,
    #[command(flatten)]
    metrics: MetricsArg,
    #[command(flatten)]
    connection: ConnectionArgs,
}

pub(super) fn run(args: Args, global: &Global) -> Result<ExitCode, Failure> {
    if args.forget {
        return super::block_on(forget(args, global));
    }
    let metrics = args.metrics.start()?;
    metrics.finish(super::block_on(end(
        Way::Back,
        args.consent,
        &args.gone.with(args.gone_nodes),
        args.format,
        &args.connection,
        global,
    )))
}

async fn forget(args: Args, global: &Global) -> Result<ExitCode, Failure> {
    let mut view = RunView::new(args.format, global.quiet);
    let work = async {
        let settings = global.settings_to_change("schema abort", "schema status", &args.connection)?;
        let connector = Connector::open(&settings).await?;
        engine::forget(&args.gone.with(args.gone_nodes), &connector, &settings).await
    };
    match view.pass_on(work.await)? {
        Some(run) => view.finish_idle(&format!("Run {run} is closed. No node was touched.")),
        None => view.finish_idle(NOTHING_OPEN),
    }
}
