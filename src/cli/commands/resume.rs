//! `schema resume`.

use crate::cli::Global;
use crate::cli::metrics::MetricsArg;
use crate::cli::terminal::consent::{Consent, Question};
use crate::cli::terminal::run_view::{RunFormat, RunView};
use crate::config::ConnectionArgs;
use crate::engine::{self, Signals, Way};
use crate::failure::{ExitCode, Failure};
use crate::report;
use crate::run::Ending;

/// The answer where there is nothing to end.
pub(crate) const NOTHING_OPEN: &str = "No run is open: there is nothing to do.";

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
pub(crate) struct Args {
    #[command(flatten)]
    end: EndArgs,
}

/// What `resume` and `abort` share.
#[derive(Debug, clap::Args)]
pub(crate) struct EndArgs {
    #[command(flatten)]
    gone: Gone,
    /// This node does not come back, or not before the run has ended: the run ends without it. It must get a full state
    /// transfer when it joins again; repeat it for several.
    #[arg(long = "gone-node", value_name = "NAME")]
    gone_nodes: Vec<String>,
    #[command(flatten)]
    consent: Consent,
    /// What to print while it runs.
    #[arg(long, value_enum, default_value_t)]
    pub(crate) format: RunFormat,
    #[command(flatten)]
    metrics: MetricsArg,
    #[command(flatten)]
    pub(crate) connection: ConnectionArgs,
}

/// The way out where a load balancer went away for good while a node was drained in it.
#[derive(Debug, clap::Args)]
pub(crate) struct Gone {
    /// This load balancer exists no more: nothing is put back there. Take its [[balancer]] out of the configuration
    /// first; repeat it for several.
    #[arg(long = "gone-balancer", value_name = "NAME")]
    pub(crate) balancers: Vec<String>,
}

impl EndArgs {
    pub(crate) fn gone(&self) -> engine::LostMembers {
        engine::LostMembers { balancers: self.gone.balancers.clone(), nodes: self.gone_nodes.clone() }
    }
}

pub(crate) fn run(args: Args, global: &Global) -> Result<ExitCode, Failure> {
    end(Way::Forward, &args.end, global)
}

/// Ends the open run, one way or the other.
pub(crate) fn end(way: Way, args: &EndArgs, global: &Global) -> Result<ExitCode, Failure> {
    let metrics = args.metrics.start(global)?;
    let mut view = RunView::new(args.format, global);
    let ended = crate::cli::block_on(take_over(way, args, global, &mut view));
    metrics.finish(view.pass_on(ended).and_then(|ending| match ending {
        Some(ending) => Ok(view.finish(&ending)),
        None => view.finish_idle(NOTHING_OPEN),
    }))
}

/// `None` when no run is open.
async fn take_over(way: Way, args: &EndArgs, global: &Global, view: &mut RunView) -> Result<Option<Ending>, Failure> {
    let (consent, gone) = (args.consent, &args.gone());
    let command = if way == Way::Back { "schema abort" } else { "schema resume" };
    let settings = global.settings_to_change(command, "schema status", &args.connection)?;
    global.recorder.announce(if way == Way::Back { "abort" } else { "resume" }, &settings);
    let connector = global.connect(&settings).await?;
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
