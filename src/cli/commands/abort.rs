//! `schema abort`.

use super::resume::{EndArgs, IgnoreWindow, NOTHING_OPEN, end};
use crate::cli::Global;
use crate::cli::terminal::run_view::RunView;
use crate::consent::Consent;
use crate::engine::{self, Way};
use crate::failure::{ExitCode, Failure};

/// Ends a run that waits or has stopped: undoes what it can, and returns every node.
///
/// Where a statement has no inverse, nothing is undone and the message says what a person has to decide.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  schema abort
  schema abort --forget")]
pub(crate) struct Args {
    /// Only close the run in the journal, after a person has ended it by hand, also that of an upgrade. Every node must be
    /// in rotation and Synced, and after a schema change hold the same schema.
    #[arg(long)]
    forget: bool,
    #[command(flatten)]
    end: EndArgs,
}

pub(crate) fn run(args: Args, global: &Global) -> Result<ExitCode, Failure> {
    if args.forget {
        crate::cli::block_on(forget(&args.end, global))
    } else {
        end(Way::Back, &args.end, IgnoreWindow::default(), Consent::NONE, global)
    }
}

async fn forget(args: &EndArgs, global: &Global) -> Result<ExitCode, Failure> {
    let mut view = RunView::new(args.format, global);
    let work = async {
        let settings = global.settings_to_change("schema abort", "schema status", &args.connection)?;
        let connector = global.connect(&settings).await?;
        match engine::forget(&args.lost_members(), &connector, &settings).await? {
            None => engine::upgrade::forget(&connector, &settings).await,
            run => Ok(run),
        }
    };
    match view.report_if_failed(work.await)? {
        Some(run) => view.finish_idle(&format!("Run {run} is closed. No node was touched.")),
        None => view.finish_idle(NOTHING_OPEN),
    }
}
