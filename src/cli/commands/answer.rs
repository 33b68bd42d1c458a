//! `schema answer`.

use crate::cli::Global;
use crate::cli::terminal::consent::{Terminal, Yes};
use crate::cli::terminal::output;
use crate::config::ConnectionArgs;
use crate::consent::Risk;
use crate::engine::migrate::{Decision, OpenQuestion};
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
    #[arg(value_name = "ID", required_if_eq_any([("yes", "true"), ("pass_over", "true")]))]
    id: Option<String>,
    #[command(flatten)]
    confirm: Yes,
    /// Refuse the statement.
    #[arg(long, conflicts_with = "yes")]
    no: bool,
    /// Skip what an earlier start has completed, instead of running it again.
    #[arg(long, conflicts_with_all = ["yes", "no"])]
    pass_over: bool,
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
    let decision = match Terminal::open() {
        _ if args.confirm.yes => Decision::Yes,
        _ if args.no => Decision::No,
        _ if args.pass_over => Decision::PassOver,
        Some(mut terminal) => {
            let may_run = open.inquiry.questions.iter().all(|question| question.risk != Risk::PassOver);
            let mut shown = format!("{question}\n");
            let mut says_yes = |prompt: &str| terminal.ask_yes_no(&(std::mem::take(&mut shown) + prompt));
            if may_run && says_yes("Run it?") {
                Decision::Yes
            } else if open.may_pass_over() && says_yes("Skip it as applied?") {
                Decision::PassOver
            } else {
                Decision::No
            }
        }
        None => {
            output::print_folded(&format!("{question}\nNext: {}\n", open.inquiry.answer_command()))?;
            return Ok(ExitCode::Done);
        }
    };
    open.answer(decision).await?;
    let done = match decision {
        Decision::Yes => "Accepted",
        Decision::No => "Refused",
        Decision::PassOver => "Skipped",
    };
    output::print_folded(&format!("{done}: {question}\n"))?;
    Ok(ExitCode::Done)
}
