//! `schema pause`.

use serde_json::{Value, json};

use crate::cli::Global;
use crate::cli::terminal::consent::Yes;
use crate::cli::terminal::output;
use crate::config::ConnectionArgs;
use crate::engine::runtime::control::{Control, Reached};
use crate::failure::{ExitCode, Failure};

/// The answer where there is nobody to ask.
pub(super) const NOTHING_RUNS: &str = "No run is in progress: there is nothing to do.";

/// Has the run in progress wait at its next safe place, with every node in service.
///
/// A roll finishes its present node; a row change or a copy its present chunk. The run keeps its lease. Works from any host.
#[derive(Debug, clap::Args)]
#[command(arg = output::human_only_format_arg())]
#[command(after_help = "\
Examples:
  schema pause
  schema status --follow
  schema resume")]
pub(crate) struct Args {
    #[command(flatten)]
    confirm: Yes,
    #[command(flatten)]
    connection: ConnectionArgs,
}

pub(crate) fn run(args: Args, global: &Global) -> Result<ExitCode, Failure> {
    let text = match send_requests_to_run("schema pause", &json!({ "pause": true }), &args.connection, global)? {
        None => NOTHING_RUNS.to_owned(),
        Some(Reached { run, waits, fences, meanwhile, .. }) => {
            let head = match waits {
                Some(wait) => format!("Run {run} waits, and all nodes serve. {}", wait.text),
                None if !fences.is_empty() => fences.iter().fold(
                    format!("Run {run} does not wait behind a fence. It goes on until that is down, and waits then."),
                    |text, fence| format!("{text}\n  {fence}"),
                ),
                None => format!("Run {run} finishes its present step. Then it waits, and all nodes serve."),
            };
            let lines = meanwhile.into_iter().chain(["`schema resume` lets it go on."]);
            lines.fold(head, |text, line| format!("{text}\n  {line}"))
        }
    };
    output::print_last_word(&text);
    Ok(ExitCode::Done)
}

/// Sets requests to the run in progress. `None` when there is none.
pub(super) fn send_requests_to_run(
    command: &str,
    fields: &Value,
    connection: &ConnectionArgs,
    global: &Global,
) -> Result<Option<Reached>, Failure> {
    let settings = global.settings_to_change(command, "schema status", connection)?;
    crate::cli::block_on(async {
        match Control::open(&global.connect(&settings).await?, &settings).await? {
            Some(control) => Ok(control.send_request(fields).await?.filter(|run| !run.has_ended)),
            None => Ok(None),
        }
    })
}
