//! `schema restore`.

use super::apply::{RunOptions, Stages};
use crate::cli::Global;
use crate::cli::accept::AcceptArg;
use crate::cli::gone_nodes::GoneNodes;
use crate::cli::terminal::consent::Yes;
use crate::cli::terminal::run_view::{RunFormat, RunView};
use crate::cli::terminal::{output, screen};
use crate::cluster::{ClusterError, Connector};
use crate::config::{ConnectionArgs, Settings};
use crate::consent::Consent;
use crate::ddl::Kept;
use crate::engine::commands::keep_dropped::{build_restore_sql, kept};
use crate::engine::planner::{self, Request};
use crate::engine::usage::asked;
use crate::failure::{ExitCode, Failure};
use crate::migration::Text;
use crate::run::{Ending, Outcome};
use crate::sql::{Dialect, ServerVersion};
use crate::{engine, report};

/// Brings back what was dropped with `keep_dropped`, with its data.
///
/// Without a name it lists what can be brought back, and changes nothing.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  schema restore
  schema restore app.users.email
  schema restore app.users.email --as old_email")]
pub(crate) struct Args {
    /// DB.TABLE or DB.TABLE.COLUMN, as it was called before the drop; names with dots stand in backquotes.
    #[arg(value_name = "NAME")]
    name: Option<String>,
    /// Give it this name, where another one has the old name by now.
    #[arg(long = "as", value_name = "NAME", requires = "name")]
    under: Option<String>,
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
        let Some(name) = &args.name else { return list(&args, global).await };
        let mut view = RunView::new(args.format, global);
        let ended = restore(&args, name, global, &mut view).await;
        let (ending, notes) = view.report_if_failed(ended)?;
        let Some(ending) = ending else { return view.finish_idle("Nothing was to be done.") };
        let done = ending.outcome == Outcome::Done;
        let code = view.finish(&ending);
        if done && !global.quiet {
            notes.iter().for_each(|note| output::note(note));
        }
        Ok(code)
    })
}

async fn list(args: &Args, global: &Global) -> Result<ExitCode, Failure> {
    let connector = Connector::open(&global.settings(&args.connection)?).await?;
    let all = kept(&connector).await.map_err(kept_unreadable_failure)?;
    match args.format {
        RunFormat::Ndjson => output::print_json(&report::keep_dropped::json(&all))?,
        _ if all.is_empty() => output::print_folded("Nothing that was dropped is kept.")?,
        _ => output::print_folded(&report::keep_dropped::human(&all, jiff::Timestamp::now(), screen::of_stdout()))?,
    }
    Ok(ExitCode::Done)
}

async fn restore(
    args: &Args,
    name: &str,
    global: &Global,
    view: &mut RunView,
) -> Result<(Option<Ending>, Vec<String>), Failure> {
    let mut settings = global.settings_to_change("schema restore", "schema restore", &args.connection)?;
    let connector = args.gone.connector_for_members(global.connect(&settings).await?, &settings).await?;
    engine::may_begin(&connector, &settings).await?;
    let all = kept(&connector).await.map_err(kept_unreadable_failure)?;
    let one = last_kept_named(name, &all)?;
    let restoring = build_restore_sql(&connector, one, args.under.as_deref()).await?;
    let request = own_request(&mut settings, vec![Text::new("restore", restoring.sql)]);
    let plan = async |consent: &Consent| {
        planner::plan(&connector, &settings, &Request { consent: consent.clone(), ..request.clone() }).await.map(Some)
    };
    let options = RunOptions { format: args.format, dry_run: false, confirm: args.confirm };
    let ending = Stages::new(options, &connector, &settings, global, view)
        .run_all(args.accept.consent(), settings.pacing.clone(), plan)
        .await?;
    Ok((ending, restoring.notes))
}

pub(crate) fn kept_unreadable_failure(error: ClusterError) -> Failure {
    Failure::unobservable(format!("What was dropped and is kept could not be read. {error}"))
}

/// The last one that was dropped under this name.
pub(crate) fn last_kept_named<'a>(name: &str, all: &'a [Kept]) -> Result<&'a Kept, Failure> {
    // Only the quotes of names matter here.
    let wanted = asked(name, None, Dialect::new(ServerVersion::new(10, 11, 0)))?;
    let (database, table, member) = (&wanted.table.database, &wanted.table.table, wanted.member.as_deref());
    all.iter().find(|kept| kept.is_called(database, table, member)).ok_or_else(|| {
        Failure::usage(format!("Nothing that was dropped as `{name}` is kept. Nothing was changed."))
            .next("schema restore")
    })
}

/// The statements are those of the program itself: what they drop is not to be kept once more.
pub(crate) fn own_request(settings: &mut Settings, texts: Vec<Text>) -> Request {
    (settings.policy.keep_dropped, settings.policy.keep_old) = (None, None);
    Request::new(texts, None)
}
