//! `schema lock`.

use std::ffi::OsString;
use std::time::Duration;

use serde_json::{Value, json};
use tokio::process::Command;

use crate::cli::terminal::consent::Yes;
use crate::cli::terminal::output;
use crate::cli::{Global, child};
use crate::cluster::Connector;
use crate::cluster::journal::NewRun;
use crate::config::{ConnectionArgs, Settings, parse_duration};
use crate::engine::open_run;
use crate::engine::runtime::journal_writer::JournalWriter;
use crate::failure::{ExitCode, Failure};
use crate::run::{Life, RunKind, RunState};

/// Holds the cluster-wide lease while a command runs, such as Flyway or Alembic.
///
/// No `schema apply` and no other `schema lock` runs meanwhile. The command's exit code becomes this command's; when
/// a signal ended it, 128 and the signal's number. Signals are passed on. When the lease is lost, the command is ended
/// and the exit code is 3.
#[derive(Debug, clap::Args)]
#[command(arg = crate::cli::terminal::output::human_only_format_arg())]
#[command(after_help = "Examples:
  schema lock -- flyway migrate
  schema lock -- sh -c 'alembic upgrade head'")]
pub(crate) struct Args {
    /// Wait so long for the lease when somebody holds it, such as 5m.
    #[arg(long, value_name = "TIME", default_value = "0s", value_parser = parse_duration)]
    wait: Duration,
    /// The command and its arguments.
    #[arg(last = true, required = true, value_name = "COMMAND")]
    command: Vec<OsString>,
    /// This command asks nothing, and takes `--yes` for scripts that give it to every command.
    #[command(flatten)]
    _confirm: Yes,
    #[command(flatten)]
    connection: ConnectionArgs,
}

pub(crate) fn run(args: Args, global: &Global) -> Result<ExitCode, Failure> {
    let code = crate::cli::block_on(lock(args, global))?;
    // The command's own exit code is passed on, and the program's codes have no room for it.
    std::process::exit(code);
}

async fn lock(args: Args, global: &Global) -> Result<i32, Failure> {
    if global.read_only {
        let needs =
            "It would need an account that may write the lease; docs/deploy/privileges-and-security.md has its GRANT.";
        return Err(crate::cli::settings::read_only_refusal("schema lock", "schema status", needs));
    }
    let settings = global.settings_to_change("schema lock", "schema status", &args.connection)?;
    let connector = Connector::open(&settings).await?;
    let run = open_run(&connector, &settings).await;
    if !matches!(&run, Ok(Some(run)) if run.life == Life::Alive) {
        // Whoever puts it right by hand may hold the lease meanwhile, and is to know of it.
        output::note_open_run(&run);
    }
    let mut writer = take(&connector, &settings, &args).await?;
    let mut streams = Vec::new();
    for signal in child::FORWARDED_SIGNALS {
        streams.push((signal, child::listen(signal)?));
    }
    let spawned = Command::new(&args.command[0])
        .args(&args.command[1..])
        .env("SCHEMA_LOCK_RUN", writer.run())
        .env("SCHEMA_LOCK_TOKEN", writer.token().to_string())
        .kill_on_drop(false)
        .spawn();
    let mut child = match spawned {
        Ok(child) => child,
        Err(error) => {
            let _ = writer.finish(RunState::Refused, &json!({ "text": error.to_string() })).await;
            return Err(Failure::usage(format!("`{}` could not be started: {error}.", args.command[0].display())));
        }
    };
    let status = loop {
        let passed_on = async {
            let next = streams.iter_mut().map(|(signal, stream)| {
                Box::pin(async move {
                    stream.recv().await;
                    *signal
                })
            });
            futures_util::future::select_all(next).await.0
        };
        tokio::select! {
            status = child.wait() => break status,
            signal = passed_on => child::send(child.id(), signal),
            text = writer.lost() => {
                output::note(&format!("schema: {text} The command is ended."));
                child::end(&mut child).await;
                return Ok(i32::from(ExitCode::Refused.number()));
            }
        }
    };
    let code = child::exit_code(status)?;
    if let Err(error) = writer.finish(RunState::Done, &json!({ "exit_code": code })).await {
        output::note(&format!("schema: {error}"));
    }
    Ok(code)
}

async fn take(connector: &Connector, settings: &Settings, args: &Args) -> Result<JournalWriter, Failure> {
    let deadline = tokio::time::Instant::now() + args.wait;
    let title = args.command[0].to_string_lossy().into_owned();
    loop {
        let new = NewRun { kind: RunKind::Lock, title: title.clone(), plan: Value::Null };
        match JournalWriter::begin(connector, settings, new).await {
            Err(failure) if failure.code == ExitCode::Refused && tokio::time::Instant::now() < deadline => {
                tokio::time::sleep(Duration::from_millis(500)).await;
            }
            other => return other,
        }
    }
}
