//! `schema answer`.

use crate::cli::Global;
use crate::cli::terminal::consent::{Terminal, Yes};
use crate::cli::terminal::output;
use crate::config::ConnectionArgs;
use crate::engine::migrate::OpenQuestion;
use crate::failure::{ExitCode, Failure};
use crate::report::printable;

/// Shows or answers the question that `schema migrate --wait-for-answer` waits with.
///
/// On a terminal it asks you. With --yes the statement runs; with --no the tool gets the refusal.
#[derive(Debug, clap::Args)]
#[command(arg = crate::cli::terminal::output::human_only_format_arg())]
#[command(after_help = "Examples:
  schema answer
  schema answer 3f9a21c7 --yes")]
pub(crate) struct Args {
    /// The question, as `migrate` has named it. An answer for one question never goes to another.
    #[arg(value_name = "ID", required_if_eq("yes", "true"))]
    id: Option<String>,
    #[command(flatten)]
    confirm: Yes,
    /// Refuse the statement.
    #[arg(long, conflicts_with = "yes")]
    no: bool,
    #[command(flatten)]
    connection: ConnectionArgs,
}

pub(crate) fn run(args: Args, global: &Global) -> Result<ExitCode, Failure> {
    crate::cli::block_on(answer(args, global))
}

async fn answer(args: Args, global: &Global) -> Result<ExitCode, Failure> {
    let settings = global.settings_to_change("schema answer", "schema status", &args.connection)?;
    let connector = global.connect(&settings).await?;
    let open = OpenQuestion::find(&connector, &settings).await?;
    let Some(open) = open.filter(|open| args.id.as_ref().is_none_or(|id| *id == open.inquiry.id)) else {
        return match args.id {
            Some(id) => Err(Failure::refused(format!("No question `{id}` is open.")).next("schema answer")),
            None => output::print_folded("No question is open.\n").map(|()| ExitCode::Done),
        };
    };
    let question = printable(&open.inquiry.to_string()).into_owned();
    let accepted = match Terminal::open() {
        _ if args.confirm.yes || args.no => args.confirm.yes,
        Some(mut terminal) => terminal.ask_yes_no(&format!("{question}\nRun it?")),
        None => {
            output::print_folded(&format!("{question}\nNext: {}\n", open.inquiry.answer_command()))?;
            return Ok(ExitCode::Done);
        }
    };
    open.answer(accepted).await?;
    output::print_folded(&format!("{}: {question}\n", if accepted { "Accepted" } else { "Refused" }))?;
    Ok(ExitCode::Done)
}
