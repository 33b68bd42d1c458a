//! `schema revert`.

use std::time::Duration;

use super::apply::{DRY_RUN_MESSAGE, RunArgs, Stages};
use super::restore::own_request;
use crate::cli::Global;
use crate::cli::accept::AcceptArg;
use crate::cli::planning::MethodArg;
use crate::cli::terminal::run_view::{Ended, RunFormat, RunView};
use crate::cli::terminal::{detach, output};
use crate::cluster::Connector;
use crate::cluster::journal::{Journal, RunRow};
use crate::config::{Settings, parse_duration};
use crate::consent::{Consent, Question, Risk, Subject};
use crate::engine;
use crate::engine::commands::keep_old;
use crate::engine::commands::revert::{Past, Reverting, revertible};
use crate::engine::planner::{self, Planned, Request};
use crate::failure::{ExitCode, Failure};
use crate::migration::Text;
use crate::plan::{REVERT_TEXT_NAME, RevertibleSwap, ShadowTable};
use crate::report::one_line;
use crate::run::Ending;
use crate::sql::without_secrets;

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
    id: Option<String>,
    /// Take back only this tenant of the run.
    #[arg(long, short = 'D', value_name = "NAME")]
    database: Option<String>,
    /// How statements reach the nodes.
    #[arg(long, value_enum, default_value_t, value_name = "METHOD")]
    method: MethodArg,
    #[command(flatten)]
    accept: AcceptArg,
    /// How long the row checks of one statement may take, such as 30s.
    #[arg(long, value_name = "TIME", default_value = "60s", value_parser = parse_duration)]
    check_timeout: Duration,
    #[command(flatten)]
    run: RunArgs,
}

pub(crate) fn run(args: Args, global: &Global) -> Result<ExitCode, Failure> {
    if args.run.detach.is_due() {
        return crate::cli::block_on(detach::start());
    }
    crate::cli::block_on(async {
        let metrics = args.run.metrics.start(global)?;
        let mut view = RunView::new(args.run.format(), global);
        let ended = revert(&args, global, &mut view).await;
        let idle = if args.run.dry_run { DRY_RUN_MESSAGE } else { "The run has left nothing to undo." };
        metrics.finish(view.end(ended.map(|ending| ending.map_or(Ended::Idle(idle.into()), Ended::Ran))))
    })
}

async fn revert(args: &Args, global: &Global, view: &mut RunView) -> Result<Option<Ending>, Failure> {
    let mut settings = global.settings_to_change("schema revert", "schema history", &args.run.connection)?;
    if !args.run.dry_run {
        global.recorder.note_upcoming_run("revert", &settings);
    }
    let connector = args.run.gone.connector_for_members(global.connect(&settings).await?, &settings).await?;
    let passes = engine::may_begin_or_overtake(&connector, &mut settings).await?;
    let mut journal = Journal::new(connector.clone(), &settings.journal.database);
    let wanted = match &args.id {
        Some(typed) => Some(crate::cli::run_id::whole_id(&mut journal, typed).await?),
        None => None,
    };
    let past = revertible(&mut journal, wanted.as_deref(), args.database.as_deref()).await;
    journal.close().await;
    let (past, request) = (past?, own_request(&mut settings, Vec::new()));
    let plan = async |consent: &Consent| {
        let request = Request { consent: consent.clone(), ..request.clone() };
        let planned = plan(&past, args, request, &connector, &settings).await?;
        if let Some(planned) = planned.as_ref().filter(|_| passes) {
            engine::refuse_early(&planned.plan, &connector, &settings).await?;
        }
        Ok(planned)
    };
    let stages = Stages::new(args.run.options(), &connector, &settings, global, view);
    stages.run_all(args.accept.consent(), args.run.pacing(&settings), plan).await
}

/// Plans the revert, with a swap back for each old table that is kept. `None` if there is nothing to undo.
async fn plan(
    past: &Past,
    args: &Args,
    request: Request,
    connector: &Connector,
    settings: &Settings,
) -> Result<Option<Planned>, Failure> {
    let may_swap = matches!(args.method, MethodArg::Auto | MethodArg::ShadowTable);
    let mut kept: Vec<RevertibleSwap> = Vec::new();
    for (swap, obstacle) in
        keep_old::kept_swaps_with_obstacles(connector, settings, |swap| may_swap && swap.id.run == past.row.id).await
    {
        match obstacle {
            Some(why) => {
                output::note(&crate::report::printable(&format!("The old table cannot be swapped back. {why}")))
            }
            // If a node cannot be read, the preflight names it. The run looks again before it swaps.
            None => kept.push(swap),
        }
    }
    let changed = past.changed_since(connector).await?;
    loop {
        let Reverting { revert, records, swaps_back } = past.build_revert(&kept);
        let mut stays: Vec<String> =
            revert.stays.iter().map(|(index, why)| format!("Statement {index}: {why}")).collect();
        if revert.sql.is_empty() && stays.is_empty() {
            return Ok(None);
        }
        stays.extend_from_slice(&changed);
        refuse_partial(&past.row.id, &stays, !revert.sql.is_empty(), args, &request.consent)?;
        let request = Request {
            wanted: args.method.into(),

            check_timeout: args.check_timeout,
            swaps_back,
            keeps_values: true,
            texts: vec![Text::new(REVERT_TEXT_NAME, revert.text())],
            ..request.clone()
        };
        let mut planned = planner::plan(connector, settings, &request).await?;
        let tables: Vec<&ShadowTable> = planned.plan.statements.iter().flat_map(|it| it.shadow_tables()).collect();
        let is_unused = |swap: &mut RevertibleSwap| tables.iter().all(|table| table.tag != swap.tables[0].back.tag);
        // The planner has skipped the row checks of a swap back, so it starts again without one that it could not use.
        if kept.extract_if(.., is_unused).count() == 0 {
            if matches!(args.run.format(), RunFormat::Human) {
                output::note(&heading(&past.row, &revert.sql));
            }
            stays.iter().for_each(|stays| output::note(&crate::report::printable(stays)));
            (planned.plan.reverts, planned.plan.files.all) = (Some(past.row.id.clone()), records);
            return Ok(Some(planned));
        }
    }
}

/// Names the run and its inverses before the question, because the cluster's last run may be a colleague's.
fn heading(run: &RunRow, inverses: &[String]) -> String {
    const MOST_LINES: usize = 10;
    const WIDTH: usize = 200;
    let mut lines = vec![format!("Reverts run {} of {} UTC, by {}:", run.id, run.started, one_line(&run.holder))];
    for sql in inverses.iter().take(MOST_LINES) {
        let sql = Vec::from_iter(without_secrets(sql).split_whitespace()).join(" ");
        let rest = if sql.chars().count() > WIDTH { "..." } else { "" };
        lines.push(format!("  {}{rest}", one_line(&String::from_iter(sql.chars().take(WIDTH)))));
    }
    if inverses.len() > MOST_LINES {
        lines.push(format!("  and {} more", inverses.len() - MOST_LINES));
    }
    lines.join("\n")
}

/// Refuses a revert after which something `stays`, unless that is accepted.
fn refuse_partial(
    run: &str,
    stays: &[String],
    has_inverses: bool,
    args: &Args,
    consent: &Consent,
) -> Result<(), Failure> {
    let refused = |text: String| stays.iter().cloned().fold(Failure::refused(text), Failure::hint);
    if !has_inverses {
        return Err(refused(format!("No statement of run {run} can be reverted. Nothing was changed.")));
    }
    if stays.is_empty() || args.run.dry_run {
        return Ok(());
    }
    let text = format!("Run {run} can be reverted only in part. Nothing was changed.");
    let answered = consent.require(Question::new(Risk::PartialRevert, &Subject::named(&[run]), text.clone()));
    answered.map_err(|question| refused(text).asking(vec![question]))
}
