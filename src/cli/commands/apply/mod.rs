//! `schema apply`. [`apply`] shows its stages.

mod input;
mod saved_plan;
mod stages;

use std::path::PathBuf;

use input::Input;
pub(super) use stages::{RunOptions, Stages};

use crate::cli::Global;
use crate::cli::gone_nodes::GoneNodes;
use crate::cli::metrics::MetricsArg;
use crate::cli::pacing::RunPacingArgs;
use crate::cli::planning::RequestArgs;
use crate::cli::terminal::consent::Yes;
use crate::cli::terminal::detach::{self, Detach};
use crate::cli::terminal::run_view::{Ended, RunFormat, RunView};
use crate::cluster::Connector;
use crate::config::{ConnectionArgs, Settings};
use crate::failure::{ExitCode, Failure};
use crate::run::Ending;
use crate::run::pacing::Pacing;

pub(super) const DRY_RUN_MESSAGE: &str = "This was a dry run: nothing was changed.";

/// Plans a migration, runs it, and verifies that the nodes agree.
///
/// Asks before it begins. Without a terminal to ask on, it does what destroys no data, and refuses the rest unless
/// --yes is given, or `data-loss` has its answer. That holds for a DELETE without a condition too.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  schema apply migration.sql
  schema apply --dry-run migration.sql
  schema apply --dry-run --format sql migration.sql
  schema apply --detach --window 'Mon-Fri 01:00-05:00 Europe/Berlin' migration.sql
  schema apply --databases 'shop_*' db/migrations
  schema apply --database shop --to schema/
  schema apply --yes -e 'ALTER TABLE app.orders ADD COLUMN shipped DATETIME'
  schema apply --down --database app db/migrations/20260101_orders.sql
  schema apply --format ndjson --accept data-loss@3f9a21c7 migration.sql")]
pub(crate) struct Args {
    #[command(flatten)]
    request: RequestArgs,
    /// Run a plan that `schema plan --out` has saved. It is refused when it has gone stale.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["files", "execute", "to", "to_utf8mb4", "write_script", "method", "database", "databases", "once", "baseline", "take_over", "check_timeout", "keep_dropped", "keep_old"])]
    plan: Option<PathBuf>,
    #[command(flatten)]
    run: RunArgs,
}

/// The options of the commands that plan a migration and run it.
#[derive(Debug, clap::Args)]
pub(super) struct RunArgs {
    /// Print the plan, and stop before the first change.
    #[arg(long, required_if_eq("format", "sql"))]
    pub(super) dry_run: bool,
    #[command(flatten)]
    pacing: RunPacingArgs,
    #[command(flatten)]
    pub(super) detach: Detach,
    #[command(flatten)]
    confirm: Yes,
    /// What to print while it runs.
    #[arg(long, value_enum, default_value_t)]
    format: Format,
    #[command(flatten)]
    pub(super) metrics: MetricsArg,
    #[command(flatten)]
    pub(super) gone: GoneNodes,
    #[command(flatten)]
    pub(super) connection: ConnectionArgs,
}

#[derive(Clone, Copy, Debug, Default, clap::ValueEnum)]
enum Format {
    /// For people: progress on stderr, the answer on stdout.
    #[default]
    Human,
    /// One event a line on stdout, each flushed.
    Ndjson,
    /// With --dry-run: the statements that the run would send, in order.
    Sql,
}

impl RunArgs {
    pub(super) fn format(&self) -> RunFormat {
        match self.format {
            Format::Human => RunFormat::Human,
            Format::Ndjson => RunFormat::Ndjson,
            Format::Sql => RunFormat::Sql,
        }
    }

    pub(super) fn options(&self) -> RunOptions {
        RunOptions { format: self.format(), dry_run: self.dry_run, confirm: self.confirm }
    }

    pub(super) fn pacing(&self, settings: &Settings) -> Pacing {
        self.pacing.applied_over(settings.pacing.clone())
    }
}

/// Why `apply` ends before its last stage.
enum EarlyEnd {
    Failed(Failure),
    /// Nothing is left to run.
    Done(Box<Ended>),
}

impl EarlyEnd {
    fn idle(text: &str) -> Self {
        Self::Done(Box::new(Ended::Idle(text.to_owned())))
    }
}

impl<E: Into<Failure>> From<E> for EarlyEnd {
    fn from(error: E) -> Self {
        Self::Failed(error.into())
    }
}

pub(crate) fn run(args: Args, global: &Global) -> Result<ExitCode, Failure> {
    if args.run.detach.is_due() {
        return crate::cli::block_on(detach::start());
    }
    crate::cli::block_on(async {
        let metrics = args.run.metrics.start(global)?;
        let mut view = RunView::new(args.run.format(), global);
        let ended = match apply(&args, global, &mut view).await {
            Ok(ended) => Ok(ended),
            Err(EarlyEnd::Done(ended)) => Ok(*ended),
            Err(EarlyEnd::Failed(failure)) => Err(failure),
        };
        metrics.finish(view.end(ended))
    })
}

/// Reads, plans, checks, shows, asks, runs and verifies.
async fn apply(args: &Args, global: &Global, view: &mut RunView) -> Result<Ended, EarlyEnd> {
    let (mut input, connector) = Input::read(args, global).await?;
    let watch = view.hang_watch(&connector);
    let stages = async {
        input.finish_earlier_attempt(&connector, view).await?;
        loop {
            match plan_and_run(args, global, &mut input, &connector, view).await {
                Err(EarlyEnd::Failed(failure)) if !args.run.dry_run => input.ask(failure, &connector).await?,
                Ok(ending) if input.plans_anew_after(&ending) => {}
                ended => return ended.map(Ended::Ran),
            }
        }
    };
    let ended = watch.during(stages).await;
    connector.close_kept_sessions().await;
    ended
}

async fn plan_and_run(
    args: &Args,
    global: &Global,
    input: &mut Input<'_>,
    connector: &Connector,
    view: &mut RunView,
) -> Result<Ending, EarlyEnd> {
    let planned = input.plan(connector).await?;
    args.request.write_script_if_wanted(&planned.plan)?;
    let mut stages = Stages::new(args.run.options(), connector, &input.settings, global, view);
    let mut checked = stages.check(planned, input.pacing.clone()).await?;
    stages.show(&mut checked).await?;
    if !stages.ask(&mut checked).await? {
        return Err(EarlyEnd::idle(DRY_RUN_MESSAGE));
    }
    Ok(stages.run_and_verify(checked).await?)
}
