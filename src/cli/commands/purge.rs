//! `schema purge`.

use super::apply::{RunOptions, Stages};
use super::restore::{kept_unreadable_failure, last_kept_named, own_request};
use crate::cli::Global;
use crate::cli::accept::AcceptArg;
use crate::cli::gone_nodes::GoneNodes;
use crate::cli::planning::MethodArg;
use crate::cli::terminal::consent::Yes;
use crate::cli::terminal::output;
use crate::cli::terminal::run_view::{Ended, RunFormat, RunView};
use crate::cluster::Connector;
use crate::config::{ConnectionArgs, Settings};
use crate::consent::Consent;
use crate::ddl::{Kept, moment, purged};
use crate::engine::commands::keep_dropped::kept;
use crate::engine::commands::keep_old;
use crate::engine::planner::Planned;
use crate::engine::planner::Request;
use crate::engine::{self, planner};
use crate::failure::{ExitCode, Failure};
use crate::migration::Text;
use crate::plan::RevertibleSwap;
use crate::text::shell_word;

/// Removes for good what `keep_dropped` and `keep_old` have kept, once its time is over.
///
/// It is planned like any other change: where a large table would hold up the writes of the cluster, each node deletes
/// its files by itself, while it goes on serving. Asks before it begins. It also removes the values that failed starts of
/// `schema migrate` have left in the journal.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  schema purge --dry-run
  schema purge --yes
  schema purge --leftovers
  schema purge app.users.email")]
pub(crate) struct Args {
    /// Only these, also before their time: DB.TABLE or DB.TABLE.COLUMN, as `schema restore` or `schema status` lists them.
    #[arg(value_name = "NAME")]
    names: Vec<String>,
    /// Remove what runs have left and no open run needs: guard triggers and copies. `schema status` names them.
    #[arg(long, conflicts_with = "names")]
    leftovers: bool,
    /// Print the plan, and stop before the first change.
    #[arg(long)]
    dry_run: bool,
    /// How statements reach the nodes.
    #[arg(long, value_enum, default_value_t, value_name = "METHOD")]
    method: MethodArg,
    #[command(flatten)]
    accept: AcceptArg,
    #[command(flatten)]
    confirm: Yes,
    /// What to print while it runs.
    #[arg(long, value_enum, default_value_t)]
    format: RunFormat,
    #[command(flatten)]
    gone: GoneNodes,
    #[command(flatten)]
    connection: ConnectionArgs,
}

pub(crate) fn run(args: Args, global: &Global) -> Result<ExitCode, Failure> {
    crate::cli::block_on(async {
        let mut view = RunView::new(args.format, global);
        let ended = purge(&args, global, &mut view).await;
        view.end(ended)
    })
}

async fn purge(args: &Args, global: &Global, view: &mut RunView) -> Result<Ended, Failure> {
    let mut settings = match args.dry_run && global.read_only {
        true => global.settings(&args.connection)?,
        false => global.settings_to_change("schema purge", "schema restore", &args.connection)?,
    };
    let connector = args.gone.connector_for_members(global.connect(&settings).await?, &settings).await?;
    engine::may_begin(&connector, &settings).await?;
    if args.leftovers {
        return purge_leftovers(args, &connector, &mut settings, global, view).await;
    }
    if args.names.is_empty() && !args.dry_run {
        engine::migrate::remove_values_of_failed_starts(&connector, &settings).await?;
    }
    let all = kept(&connector).await.map_err(kept_unreadable_failure)?;
    let mut old_tables = keep_old::revertible_swaps(&connector, &settings).await.map_err(kept_unreadable_failure)?;
    let has_table =
        |swap: &RevertibleSwap, name: &String| swap.tables.iter().any(|old| old.back.table.to_string() == *name);
    old_tables.retain(|swap| match args.names.as_slice() {
        [] => swap.has_expired,
        names => names.iter().any(|name| has_table(swap, name)),
    });
    let wanted: Vec<Kept> = if args.names.is_empty() {
        let now = jiff::Timestamp::now();
        all.iter().filter(|one| one.is_due(now)).cloned().collect()
    } else {
        let others = args.names.iter().filter(|name| !old_tables.iter().any(|swap| has_table(swap, name)));
        others.map(|name| last_kept_named(name, &all).cloned()).collect::<Result<_, _>>()?
    };
    if !old_tables.is_empty() {
        let done = purge_old_tables(&old_tables, args, &connector, &settings).await?;
        if wanted.is_empty() {
            return Ok(Ended::Idle(done));
        }
        output::note(&done);
    }
    if wanted.is_empty() {
        let next = all.iter().min_by_key(|one| one.label.term.until);
        let next = next.map(|one| format!(" The next is `{}`, on {}.", one.was(), moment(one.label.term.until)));
        return Ok(Ended::Idle(format!("Nothing is to be removed yet.{}", next.unwrap_or_default())));
    }
    let statements = purged(&wanted);
    let text =
        |(number, (sql, _)): (usize, &(String, Vec<&Kept>))| Text::new(format!("purge {}", number + 1), sql.clone());
    let texts: Vec<Text> = statements.iter().enumerate().map(text).collect();
    let mut request = own_request(&mut settings, texts);
    (request.wanted, request.consent) = (args.method.into(), args.accept.consent());
    let planned = planner::plan(&connector, &settings, &request).await?;
    // What cannot go today holds up nothing else.
    let mut refused: Vec<String> = planned.plan.refused().map(|statement| statement.source.file.clone()).collect();
    refused.dedup();
    let mut planned = Some(planned);
    if !refused.is_empty() && refused.len() < request.texts.len() && args.names.is_empty() {
        for (text, (_, of)) in request.texts.iter().zip(&statements).filter(|(text, _)| refused.contains(&text.name)) {
            let names: Vec<String> = of.iter().map(|one| shell_word(&one.was())).collect();
            let next = names.join(" ");
            output::note(&format!("{}: left for now, see: schema purge --dry-run {next}", text.name));
        }
        request.texts.retain(|text| !refused.contains(&text.name));
        planned = None;
    }
    carry_out(request, planned, args, &connector, &settings, global, view).await
}

/// Drops the old tables of swaps, and returns a sentence on what was done.
async fn purge_old_tables(
    swaps: &[RevertibleSwap],
    args: &Args,
    connector: &Connector,
    settings: &Settings,
) -> Result<String, Failure> {
    let names = swaps.iter().map(RevertibleSwap::names).collect::<Vec<_>>().join(", ");
    let names = crate::report::printable(&names);
    if args.dry_run {
        return Ok(format!("The old tables of {names} would be dropped. This was a dry run: nothing was changed."));
    }
    let page = format!("The old tables of {names} are dropped. `schema revert` then has to copy the rows back.");
    args.confirm.ask_non_destructive(&page, &connector.cluster_name().await, "Drop them")?;
    keep_old::purge(swaps, connector, settings, output::note).await?;
    if swaps.iter().all(|swap| swap.is_gone && !swap.is_swapped_back) {
        return Ok(format!("The old tables of {names} were gone already. What was left of them is removed."));
    }
    Ok(format!("The old tables of {names} are dropped."))
}

async fn purge_leftovers(
    args: &Args,
    connector: &Connector,
    settings: &mut Settings,
    global: &Global,
    view: &mut RunView,
) -> Result<Ended, Failure> {
    let leftovers = engine::leftovers(connector, settings).await;
    if leftovers.is_empty() {
        return Ok(Ended::Idle("Nothing is left over.".to_owned()));
    }
    let texts = leftovers.iter().map(|one| Text::new("leftovers", one.drop_statement())).collect();
    let mut request = own_request(settings, texts);
    (request.wanted, request.consent) = (args.method.into(), args.accept.consent());
    carry_out(request, None, args, connector, settings, global, view).await
}

/// `planned` is the plan of the request, if it has one already.
async fn carry_out(
    request: Request,
    mut planned: Option<Planned>,
    args: &Args,
    connector: &Connector,
    settings: &Settings,
    global: &Global,
    view: &mut RunView,
) -> Result<Ended, Failure> {
    let options = RunOptions { format: args.format, dry_run: args.dry_run, confirm: args.confirm };
    let plan = async |consent: &Consent| match planned.take() {
        None => {
            planner::plan(connector, settings, &Request { consent: consent.clone(), ..request.clone() }).await.map(Some)
        }
        planned => Ok(planned),
    };
    let stages = Stages::new(options, connector, settings, global, view);
    let ending = stages.run_all(request.consent.clone(), settings.pacing.clone(), plan).await?;
    Ok(ending.map_or_else(|| Ended::Idle("This was a dry run: nothing was changed.".to_owned()), Ended::Ran))
}
