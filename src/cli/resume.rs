//! `schema resume`.

use super::Global;
use super::consent::{Consent, Question};
use super::metrics::MetricsArg;
use super::run_view::{RunFormat, RunView};
use crate::cluster::Connector;
use crate::config::ConnectionArgs;
use crate::engine::{self, Signals, Way};
use crate::failure::{ExitCode, Failure};
use crate::report;
use crate::run::Ending;

/// The answer where there is nothing to end.
pub(super) const NOTHING_OPEN: &str = "No run is open: there is nothing to do.";

/// Finishes a run that stopped half-way.
///
/// Looks at every node first: what is observed there wins over what the journal remembers. May be started from any
/// host.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  schema status
  schema resume
  schema resume --yes --format ndjson")]
pub(super) struct Args {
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

/// The way out where a load balancer went away for good while a node was drained in it.
#[derive(Debug, clap::Args)]
pub(super) struct Gone {
    /// This load balancer exists no more: nothing is put back there. Take its [[balancer]] out of the configuration
    /// first; repeat it for several.
    #[arg(long = "gone-balancer", value_name = "NAME")]
    pub(super) balancers: Vec<String>,
}

/// The way out where a node went away for good while a run was open.
#[derive(Debug, clap::Args)]
pub(super) struct GoneNodes {
    /// This node does not come back, or not before the run has ended: the run ends without it. It must get a full state
    /// transfer when it joins again; repeat it for several.
    #[arg(long = "gone-node", value_name = "NAME")]
    pub(super) gone_nodes: Vec<String>,
}

impl Gone {
    pub(super) fn with(self, nodes: GoneNodes) -> engine::Gone {
        engine::Gone { balancers: self.balancers, nodes: nodes.gone_nodes }
    }
}

pub(super) fn run(args: Args, global: &Global) -> Result<ExitCode, Failure> {
    let metrics = args.metrics.start()?;
    metrics.finish(super::block_on(end(
        Way::Forward,
        args.consent,
        &args.gone.with(args.gone_nodes),
        args.format,
        &args.connection,
        global,
    )))
}

/// Ends the open run, one way or the other.
pub(super) async fn end(
    way: Way,
    consent: Consent,
    gone: &engine::Gone,
    format: RunFormat,
    connection: &ConnectionArgs,
    global: &Global,
) -> Result<ExitCode, Failure> {
    let mut view = RunView::new(format, global.quiet);
    let ended = take_over(way, consent, gone, connection, global, &mut view).await;
    match view.pass_on(ended)? {
        Some(ending) => Ok(view.finish(&ending)),
        None => view.finish_idle(NOTHING_OPEN),
    }
}

/// `None` when no run is open.
async fn take_over(
    way: Way,
    consent: Consent,
    gone: &engine::Gone,
    connection: &ConnectionArgs,
    global: &Global,
    view: &mut RunView,
) -> Result<Option<Ending>, Failure> {
    let command = if way == Way::Back { "schema abort" } else { "schema resume" };
    let settings = global.settings_to_change(command, "schema status", connection)?;
    engine::announce(if way == Way::Back { "abort" } else { "resume" }, &settings);
    let connector = Connector::open(&settings).await?;
    let mut agreed = None;
    if !consent.yes {
        let Some(left) = engine::remaining(way, gone, &connector, &settings).await? else { return Ok(None) };
        let cluster = connector.cluster_name().await;
        let question = Question {
            page: &|style| report::run::remaining(&left.run, way == Way::Back, &left.statements, style),
            cluster: &cluster,
            destroys: left.destroys.clone(),
            accepted: left.accepted,
            words: if way == Way::Back { "Undo this" } else { "Go on" },
            option: "--yes",
        };
        consent.get(&question)?;
        agreed = Some(left.run);
    }
    let mut signals = Signals::listen()?;
    engine::take_over(way, gone, agreed.as_deref(), &connector, &settings, view, &mut signals).await
}
