//! The command line: what was typed becomes settings, a command runs, and its outcome becomes an exit code.

mod accept;
mod beside;
mod child;
mod commands;
mod databases;
#[cfg(test)]
mod doc_examples_test;
mod folder;
mod gone_nodes;
mod habits;
mod help;
mod input;
mod metrics;
mod pacing;
mod past_runs;
mod planning;
#[cfg(test)]
mod reference_test;
mod refusal;
mod run_id;
mod settings;
mod terminal;
mod wanted;

use std::future::Future;
use std::io::IsTerminal;
use std::path::PathBuf;

use clap::builder::{OsStringValueParser, TypedValueParser};
use clap::{Args, FromArgMatches, Parser, Subcommand};
use tracing_subscriber::filter::Targets;
use tracing_subscriber::prelude::*;

use crate::engine::Recorder;
use crate::failure::{ExitCode, Failure};
use crate::report::plan::Detail;
use commands::{
    abort, answer, apply, balancer, completions_and_man, demo, diff, history, init, lint, lock, mcp, migrate,
    migrations, pause, plan, pull, purge, report, restore, resume, revert, rules, sandbox, status, throttle, upgrade,
    uses, verify,
};
use terminal::output;

/// Changes the schema of a MariaDB Galera cluster without stopping it.
#[derive(Debug, Parser)]
#[command(name = "schema", version = env!("SCHEMA_VERSION"), max_term_width = 100, propagate_version = true)]
struct Cli {
    #[command(flatten)]
    global: Global,
    #[command(subcommand)]
    command: Command,
}

/// What every command understands.
#[derive(Clone, Debug, Default, Args)]
#[command(next_help_heading = "Global options")]
pub struct Global {
    /// The configuration file. [default: ./schema.toml, when it exists]
    #[arg(long, global = true, value_name = "FILE", env = "SCHEMA_CONFIG", value_parser = OsStringValueParser::new().map(PathBuf::from))]
    pub config: Option<PathBuf>,
    /// Write nothing in the cluster: neither scratch databases nor journal nor lease. The servers refuse this program every write.
    #[arg(long, global = true)]
    pub read_only: bool,
    /// Show the whole plan, and each step on stderr; repeat it for more.
    #[arg(short, long, global = true, action = clap::ArgAction::Count)]
    pub verbose: u8,
    /// Say nothing on stderr but errors.
    #[arg(short, long, global = true, conflicts_with = "verbose")]
    pub quiet: bool,
    /// How the run of this command stands: for its picture, its metrics and the site's notification.
    #[arg(skip)]
    recorder: Recorder,
}

impl Global {
    /// How much a plan says.
    fn detail(&self) -> Detail {
        if self.verbose > 0 { Detail::Full } else { Detail::Brief }
    }
}

#[derive(Debug, Subcommand)]
enum Command {
    Lint(lint::Args),
    Plan(plan::Args),
    Apply(apply::Args),
    Pull(pull::Args),
    Diff(diff::Args),
    Migrations(migrations::Args),
    Pause(pause::Args),
    Throttle(throttle::Args),
    Resume(resume::Args),
    Abort(abort::Args),
    Revert(revert::Args),
    Status(status::Args),
    Verify(verify::Args),
    History(history::Args),
    Uses(uses::Args),
    Restore(restore::Args),
    Purge(purge::Args),
    Report(report::Args),
    Lock(lock::Args),
    Migrate(migrate::Args),
    Answer(answer::Args),
    Upgrade(upgrade::Args),
    Balancer(balancer::Args),
    Sandbox(sandbox::Args),
    Demo(demo::Args),
    Rules(rules::Args),
    Init(init::Args),
    Mcp(mcp::Args),
    Completions(completions_and_man::Completions),
    #[command(hide = true)]
    Man(completions_and_man::Man),
}

/// Runs the program: reads the process's arguments, prints, and gives the exit code.
pub fn main() -> std::process::ExitCode {
    // In CI colours are taken to be wanted, but a terminal that says it is dumb is still believed.
    if std::env::var_os("TERM").is_some_and(|term| term == "dumb") {
        anstream::ColorChoice::Never.write_global();
    }
    let asks_for_help = std::env::args_os().nth(1).is_some_and(|word| word == "--help" || word == "help");
    let command = if asks_for_help { help::with_groups(help::command()) } else { help::command() };
    let parsed =
        habits::parse(command, std::env::args_os().collect()).and_then(|matches| Cli::from_arg_matches(&matches));
    let mut cli = match parsed {
        Ok(cli) => cli,
        Err(error) => {
            // Help and version are answers and go to stdout with 0; clap knows which is which.
            let text = error.render().ansi().to_string();
            if error.use_stderr() {
                output::note(text.trim_end_matches('\n'));
                return ExitCode::Usage.into();
            }
            return output::print(&text).map_or_else(|failure| failure.code, |()| ExitCode::Done).into();
        }
    };
    // As if it were not set: an empty SCHEMA_CONFIG is how a shell takes a variable back for one command.
    cli.global.config = cli.global.config.filter(|path| !path.as_os_str().is_empty());
    start_logging(&cli.global);
    let recorder = cli.global.recorder.clone();
    match dispatch(cli) {
        Ok(code) => code.into(),
        Err(mut failure) => {
            failure.next = failure.next.as_deref().map(terminal::next_step::ready_to_paste);
            // At a terminal somebody reads it.
            if !std::io::stderr().is_terminal() {
                recorder.notify_if_not_begun(&failure);
            }
            output::note(&format!("schema: {failure}"));
            failure.code.into()
        }
    }
}

fn dispatch(cli: Cli) -> Result<ExitCode, Failure> {
    let global = &cli.global;
    match cli.command {
        Command::Lint(args) => lint::run(args, global),
        Command::Plan(args) => plan::run(args, global),
        Command::Apply(args) => apply::run(args, global),
        Command::Pull(args) => pull::run(args, global),
        Command::Diff(args) => diff::run(args, global),
        Command::Migrations(args) => migrations::run(args, global),
        Command::Pause(args) => pause::run(args, global),
        Command::Throttle(args) => throttle::run(args, global),
        Command::Resume(args) => resume::run(args, global),
        Command::Abort(args) => abort::run(args, global),
        Command::Revert(args) => revert::run(args, global),
        Command::Status(args) => status::run(args, global),
        Command::Verify(args) => verify::run(args, global),
        Command::History(args) => history::run(args, global),
        Command::Uses(args) => uses::run(args, global),
        Command::Restore(args) => restore::run(args, global),
        Command::Purge(args) => purge::run(args, global),
        Command::Report(args) => report::run(args, global),
        Command::Lock(args) => lock::run(args, global),
        Command::Migrate(args) => migrate::run(args, global),
        Command::Answer(args) => answer::run(args, global),
        Command::Upgrade(args) => upgrade::run(args, global),
        Command::Balancer(args) => balancer::run(args, global),
        Command::Sandbox(args) => sandbox::run(args, global),
        Command::Demo(args) => demo::run(args, global),
        Command::Rules(args) => rules::run(args, global),
        Command::Init(args) => init::run(args, global),
        Command::Mcp(args) => mcp::run(args, global),
        Command::Completions(args) => completions_and_man::completions(&args, global),
        Command::Man(args) => completions_and_man::man(&args, global),
    }
}

/// Runs a command that talks to the network. Commands that do not never pay for a runtime.
fn block_on<T>(work: impl Future<Output = Result<T, Failure>>) -> Result<T, Failure> {
    // Boxed, because each layer of the runtime would compile its own copy of the command.
    let work: futures_util::future::LocalBoxFuture<'_, _> = Box::pin(work);
    tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|error| Failure::unobservable(format!("The asynchronous runtime did not start: {error}.")))?
        .block_on(work)
}

fn start_logging(global: &Global) {
    let level = match (global.quiet, global.verbose) {
        (true, _) => "error",
        (false, 0) => "warn",
        (false, 1) => "galera_schema=info,warn",
        (false, 2) => "galera_schema=debug,info",
        (false, _) => "trace",
    };
    let wanted = std::env::var("SCHEMA_LOG").ok().and_then(|wanted| wanted.parse::<Targets>().ok());
    let filter = wanted.unwrap_or_else(|| level.parse().unwrap_or_default());
    let colour = anstream::AutoStream::choice(&std::io::stderr()) != anstream::ColorChoice::Never;
    let log = tracing_subscriber::fmt::layer().with_writer(|| output::Log).with_ansi(colour).with_target(false);
    tracing_subscriber::registry().with(log.with_filter(filter)).init();
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_command_line_is_sound() {
        super::help::command().debug_assert();
    }
}
