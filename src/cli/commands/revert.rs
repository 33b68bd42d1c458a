//! `schema revert`.

use std::time::Duration;

use super::apply::{DRY_RUN, RunOptions, run_paced};
use super::restore::own_request;
use crate::cli::Global;
use crate::cli::metrics::MetricsArg;
use crate::cli::pacing::{self, PacingArgs};
use crate::cli::planning::MethodArg;
use crate::cli::terminal::consent::{Consent, this_command_with};
use crate::cli::terminal::detach::{self, Detach};
use crate::cli::terminal::output;
use crate::cli::terminal::run_view::{RunFormat, RunView};
use crate::cluster::Connector;
use crate::cluster::journal::Journal;
use crate::config::{ConnectionArgs, Settings, parse_duration};
use crate::engine;
use crate::engine::commands::revert::{Reverting, reverting};
use crate::engine::planner::{self, Request};
use crate::failure::{ExitCode, Failure};
use crate::migration::Text;
use crate::plan::{PARTIAL_REVERT, REVERT_TEXT};
use crate::run::Ending;
use crate::run::pacing::Pacing;

/// Takes a finished run back, and keeps what clients have written since.
///
/// The inverses of its statements are planned, shown and run like any migration. What cannot come back is named first.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  schema revert --dry-run
  schema revert 358ed9")]
pub(crate) struct Args {
    /// The run, as `schema history` lists it. [default: the last one that has changed something]
    #[arg(value_name = "RUN")]
    run: Option<String>,
    /// Print the plan, and stop before the first change.
    #[arg(long)]
    dry_run: bool,
    /// How statements reach the nodes.
    #[arg(long, value_enum, default_value_t, value_name = "METHOD")]
    method: MethodArg,
    /// Accept a condition that the plan printed, by its code; may be repeated.
    #[arg(long, value_name = "CODE", value_delimiter = ',')]
    accept: Vec<String>,
    /// How long the row checks of one statement may take, such as 30s.
    #[arg(long, value_name = "TIME", default_value = "60s", value_parser = parse_duration)]
    check_timeout: Duration,
    #[command(flatten)]
    pacing: PacingArgs,
    /// The share of the time in which copies work, such as 25%.
    #[arg(long, value_name = "SHARE", value_parser = pacing::percent)]
    throttle: Option<u8>,
    #[command(flatten)]
    detach: Detach,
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

pub(crate) fn run(args: Args, global: &Global) -> Result<ExitCode, Failure> {
    if args.detach.is_due() {
        return crate::cli::block_on(detach::start());
    }
    crate::cli::block_on(async {
        let metrics = args.metrics.start(global)?;
        let mut view = RunView::new(args.format, global);
        let ended = revert(&args, global, &mut view).await;
        let ended = view.pass_on(ended).and_then(|ending| match ending {
            Some(ending) => Ok(view.finish(&ending)),
            None => view.finish_idle(if args.dry_run { DRY_RUN } else { "The run has left nothing to undo." }),
        });
        metrics.finish(ended)
    })
}

async fn revert(args: &Args, global: &Global, view: &mut RunView) -> Result<Option<Ending>, Failure> {
    let mut settings = global.settings_to_change("schema revert", "schema history", &args.connection)?;
    if !args.dry_run {
        global.recorder.announce("revert", &settings);
    }
    let connector = global.connect(&settings).await?;
    engine::may_begin(&connector, &settings).await?;
    let Reverting { run, revert, records } = find(args.run.as_deref(), &connector, &settings).await?;
    let stays: Vec<String> = revert.stays.iter().map(|(index, why)| format!("Statement {index}: {why}")).collect();
    if revert.sql.is_empty() && stays.is_empty() {
        return Ok(None);
    }
    if revert.sql.is_empty() {
        let none = Failure::refused(format!("No statement of run {run} can be reverted. Nothing was changed."));
        return Err(stays.into_iter().fold(none, Failure::hint));
    }
    if !stays.is_empty() && !args.dry_run && !args.accept.iter().any(|code| code == PARTIAL_REVERT) {
        let part = Failure::refused(format!("Run {run} can be reverted only in part. Nothing was changed."));
        let next = this_command_with(&format!("--accept {PARTIAL_REVERT}"));
        return Err(stays.into_iter().fold(part, Failure::hint).next(next));
    }
    stays.iter().for_each(|stays| output::note(&crate::report::printable(stays)));
    let text = Text::new(REVERT_TEXT, revert.sql.join(";\n"));
    let request = Request {
        wanted: args.method.into(),
        accepted: args.accept.clone(),
        check_timeout: args.check_timeout,
        ..own_request(&mut settings, vec![text])
    };
    let mut planned = planner::plan(&connector, &settings, &request).await?;
    (planned.plan.reverts, planned.plan.files.all) = (Some(run), records);
    let options = RunOptions { format: args.format, dry_run: args.dry_run, consent: args.consent, accepts: true };
    let pacing = Pacing { throttle: args.throttle, ..args.pacing.over(settings.pacing.clone()) };
    run_paced((planned, pacing), &options, &connector, &settings, global, view).await
}

async fn find(typed: Option<&str>, connector: &Connector, settings: &Settings) -> Result<Reverting, Failure> {
    let mut journal = Journal::new(connector.clone(), &settings.journal.database);
    let runs = if journal.exists().await? { journal.history(u32::MAX).await? } else { Vec::new() };
    let ids: Vec<&str> = runs.iter().map(|run| run.id.as_str()).collect();
    let wanted = typed.map(|typed| crate::cli::run_id::whole(&ids, typed)).transpose()?;
    let found = reverting(&mut journal, &runs, wanted).await;
    journal.close().await;
    found
}
