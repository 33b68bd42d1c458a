//! `schema migrate`.

mod address;
mod command_line;
mod dry_run;

use std::ffi::OsString;
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use tokio::process::{Child, Command};

use address::EndpointAddress;

use crate::cli::accept::AcceptArg;
use crate::cli::gone_nodes::GoneNodes;
use crate::cli::metrics::MetricsArg;
use crate::cli::pacing::RunPacingArgs;
use crate::cli::planning::{KeepArg, MethodArg};
use crate::cli::terminal::consent::{Terminal, Yes};
use crate::cli::terminal::next_step::ready_to_paste;
use crate::cli::terminal::output::{self, Format};
use crate::cli::terminal::run_view::RunView;
use crate::cli::{Global, child};
use crate::cluster::Connector;
use crate::cluster::facts::glance_all;
use crate::config::{ConnectionArgs, Node, Settings, parse_duration};
use crate::consent::{Consent, Risk};
use crate::endpoint::{Endpoint, Throwaway};
use crate::engine::Signals;
use crate::engine::migrate::{
    Asking, Baseline, CommandLine, Ended, Inquiry, Migration, Terms, choose_node, unreplicated_names,
};
use crate::engine::planner::find_writer;
use crate::engine::runtime::pacer::Pacer;
use crate::failure::{ExitCode, Failure};
use crate::report::printable;

const TOOL_WAITS: &str = "While a statement waits for the window or at a hold, the tool gets no answer. Its own read timeout must be \
                          longer than that wait, or off.";
const NO_CLIENT: &str = "No client has connected to the endpoint: the command may take its address from elsewhere.";

/// Runs a migration tool against a local endpoint that speaks MySQL's protocol.
///
/// Its schema changes are planned and run as by `schema apply`; everything else passes to one node. The tool logs in with its
/// own account. The command finds the address in MYSQL_HOST, MYSQL_TCP_PORT and, where it is set, DATABASE_URL; {host}, {port}
/// and {url} in its arguments stand for it. No other run changes the cluster meanwhile. The exit code is the command's.
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
  schema migrate -- alembic upgrade head
  schema migrate --yes -- mariadb -h{host} -P{port} app -e 'ALTER TABLE t DROP COLUMN old'
  schema migrate --dry-run -- alembic upgrade head
  schema migrate --listen 127.0.0.1:3307")]
pub(crate) struct Args {
    /// The command and its arguments.
    #[arg(last = true, required_unless_present_any = ["serve", "listen"], value_name = "COMMAND")]
    command: Vec<OsString>,
    /// Serve whoever connects, without a command, until a signal comes.
    #[arg(long, conflicts_with = "command")]
    serve: bool,
    /// Where to listen. Without a command, the same as --serve. [default: 127.0.0.1 and a free port]
    #[arg(long, value_name = "HOST:PORT")]
    listen: Option<String>,
    /// Run the command against a throwaway server, and print what the real run would do and ask.
    #[arg(long, requires = "command")]
    dry_run: bool,
    /// The databases that the dry run copies before the command starts. [default: all]
    #[arg(long, value_name = "NAME", value_delimiter = ',', requires = "dry_run")]
    databases: Vec<String>,
    /// Let the command of a dry run connect to this TCP port too, besides the endpoint and the web; may be repeated.
    #[arg(long, value_name = "PORT", value_delimiter = ',', requires = "dry_run")]
    allow_port: Vec<u16>,
    /// Let the command of a dry run connect anywhere. It changes the real cluster if it takes its address from its own settings.
    #[arg(long, requires = "dry_run", conflicts_with = "allow_port")]
    unconfined: bool,
    /// How to print the dry run. With `json`, the command's own output goes to standard error.
    #[arg(long, value_enum, default_value_t)]
    format: Format,
    /// Forget what unfinished commands have completed in the databases that the command uses, as after a restore.
    #[arg(long, requires = "command")]
    forget: bool,
    /// Hold a statement that needs an answer for so long, notify, and take the answer from `schema answer`.
    #[arg(long, value_name = "TIME", value_parser = parse_duration, conflicts_with = "dry_run")]
    wait_for_answer: Option<Duration>,
    /// Wait so long for another run to end.
    #[arg(long, value_name = "TIME", default_value = "1h", value_parser = parse_duration)]
    wait: Duration,
    /// How statements reach the nodes.
    #[arg(long, value_enum, default_value_t, value_name = "METHOD")]
    method: MethodArg,
    #[command(flatten)]
    accept: AcceptArg,
    #[command(flatten)]
    pacing: RunPacingArgs,
    #[command(flatten)]
    keep: KeepArg,
    #[command(flatten)]
    confirm: Yes,
    #[command(flatten)]
    metrics: MetricsArg,
    #[command(flatten)]
    gone: GoneNodes,
    #[command(flatten)]
    connection: ConnectionArgs,
}

pub(crate) fn run(args: Args, global: &Global) -> Result<ExitCode, Failure> {
    if args.format == Format::Json && !args.dry_run {
        return Err(
            Failure::usage("Only a dry run can be printed as JSON. Nothing was changed.").hint("Add `--dry-run`.")
        );
    }
    let metrics = args.metrics.start(global)?;
    let ended = crate::cli::block_on(migrate(args, global));
    let code = ended.as_ref().map_or_else(|failure| failure.code.number().into(), |code| *code);
    metrics.end(u8::try_from(code).unwrap_or(u8::MAX));
    let code = ended?;
    // The command's own exit code is passed on, and the program's codes have no room for it.
    std::process::exit(code);
}

impl Args {
    /// `None` for a service.
    fn command_line(&self) -> Option<CommandLine> {
        let name = self.command.first()?;
        let title = Path::new(name).file_name().unwrap_or(name).to_string_lossy().into_owned();
        Some(CommandLine { digest: command_line::digest(&title, &self.command[1..]), title })
    }

    fn terms(&self) -> Terms {
        let mut consent = self.accept.consent();
        if self.confirm.yes {
            consent.add_for_all(Risk::DataLoss);
        }
        Terms {
            consent,
            wanted: self.method.into(),
            forgets: self.forget,
            command_line: command_line::own_command_halves,
        }
    }

    fn asking(&self) -> Asking {
        match self.wait_for_answer {
            Some(limit) => Asking::Journal(limit),
            None if Terminal::open().is_some() => Asking::Terminal(ask_on_terminal),
            None => Asking::Nobody,
        }
    }
}

fn ask_on_terminal(inquiry: &Inquiry, config: Option<&Path>) -> Option<Consent> {
    // Only a statement that has run before can be skipped here. Any other opposite answer takes a new start.
    let mut questions = inquiry.questions.clone();
    questions.iter_mut().for_each(|question| question.opposite = question.opposite.filter(|it| *it == Risk::PassOver));
    Terminal::open()?.ask(&format!("The tool waits with this statement: {inquiry}"), &questions, config)
}

async fn migrate(args: Args, global: &Global) -> Result<i32, Failure> {
    let mut settings = global.settings_to_change("schema migrate", "schema plan", &args.connection)?;
    args.keep.adjust(&mut settings.policy);
    // A framework sends one statement at a time, so the next one may change the table whose old version would be kept.
    settings.policy.keep_old = None;
    settings.pacing = args.pacing.applied_over(settings.pacing.clone());
    if Pacer::new(settings.pacing.clone())?.has_schedule() && !args.dry_run && !global.quiet {
        output::note(TOOL_WAITS);
    }
    if !args.dry_run {
        global.recorder.note_upcoming_run("migrate", &settings);
    }
    let connector = args.gone.connector_for_members(global.connect(&settings).await?, &settings).await?;
    let mut signals = Signals::listen()?;
    if args.dry_run {
        return dry_run::run(&args, &args.terms(), &connector, &settings, &mut signals, global.detail()).await;
    }
    let view = RunView::of_deploy(global);
    let watch = view.hang_watch(&connector);
    watch.during(serve(&args, &connector, &settings, view, signals)).await
}

/// Serves the command until it ends, or any client until a signal comes. Returns the exit code.
async fn serve(
    args: &Args,
    connector: &Connector,
    settings: &Settings,
    mut view: RunView,
    mut signals: Signals,
) -> Result<i32, Failure> {
    let mut migration = Migration::new(connector, settings, args.terms(), args.asking(), args.command_line());
    match args.command_line() {
        Some(_) => migration.begin(args.wait, &mut view, &mut signals).await?,
        None => migration.may_serve(&mut view, &mut signals).await?,
    }
    view.leave_terminal_to_tool();
    let (mut endpoint, baseline, mut child) = match start(args, &mut migration, connector, settings).await {
        Ok(started) => started,
        Err(failure) => {
            migration.give_up(&failure).await;
            return Err(failure);
        }
    };
    if child.is_none() {
        output::note(&format!("Listening on {}; node {}.", endpoint.address, endpoint.node().name));
    }
    let code = loop {
        tokio::select! {
            biased;
            Some(request) = endpoint.requests.recv() => {
                if let Some(ended) = migration.serve(request, &endpoint, &mut view, &mut signals).await {
                    report(ended, 1, &mut view);
                }
                // A service ends with the change that was stopped.
                if child.is_none() && signals.heard() {
                    break 0;
                }
            }
            text = migration.lost() => {
                output::note(&format!("schema: {text} The command is ended."));
                if let Some(child) = &mut child {
                    child::end(child).await;
                }
                break i32::from(ExitCode::Refused.number());
            }
            () = migration.is_idle() => {
                let ended = migration.release(0, &endpoint, &mut view, &mut signals).await;
                report(ended, 0, &mut view);
            }
            status = wait_for_exit(&mut child) => break child::exit_code(status)?,
            () = signals.next(), if child.is_none() => break 0,
        }
    };
    migration.unlock_all().await;
    let seen = endpoint.seen();
    let bypass = match baseline {
        Some(baseline) => baseline.check(connector, &seen, &migration.plans()).await,
        None => None,
    };
    let mut ended = migration.release(code, &endpoint, &mut view, &mut signals).await;
    view.clear();
    if child.is_some() && code == 0 && !seen.any_client && bypass.is_none() {
        ended.notes.push(NO_CLIENT.to_owned());
    }
    if child.is_none() {
        ended.never_ran = migration.never_ran_in_service(&endpoint);
    }
    let failure = ended.unverified.take().or(bypass);
    let failure =
        failure.or_else(|| if code == 0 { ended.never_ran.take().or_else(|| ended.stranded.take()) } else { None });
    report(ended, failure.as_ref().map_or(code, |failure| failure.code.number().into()), &mut view);
    failure.map(pasteable).map_or(Ok(code), Err)
}

/// Gives each command in a failure the `--config` that was typed, without which it would go to another cluster.
fn pasteable(mut failure: Failure) -> Failure {
    failure.hints.iter_mut().chain(&mut failure.next).for_each(|line| *line = ready_to_paste(line));
    failure
}

/// Prints the summary, and then the refusal with its next command: the tool's own error message may have cut that off.
fn report(ended: Ended, exit_code: i32, view: &mut RunView) {
    if let Some(deploy) = &ended.deploy {
        view.finish_deploy(deploy, ended.exit_code(exit_code));
    }
    let failures = [ended.stranded, ended.never_ran, ended.refusal, ended.unverified].into_iter().flatten();
    for text in ended.notes.into_iter().chain(failures.map(|failure| pasteable(failure).to_string())) {
        output::note(&format!("schema: {}", printable(&text)));
    }
}

/// Opens the endpoint, and starts the command.
async fn start(
    args: &Args,
    migration: &mut Migration<'_>,
    connector: &Connector,
    settings: &Settings,
) -> Result<(Endpoint, Option<Baseline>, Option<Child>), Failure> {
    let writer = find_writer(connector, settings, &glance_all(connector).await).await;
    let node = choose_node(connector, writer.as_ref().map(|writer| writer.node.as_str())).await?;
    let baseline =
        async { if args.command.is_empty() { None } else { Baseline::read(connector, settings, &node).await } };
    let (unreplicated, baseline) = tokio::join!(unreplicated_names(connector, &node, None), baseline);
    let endpoint = open_endpoint(args, node, settings, None).await?;
    endpoint.add_unreplicated_tables(unreplicated?);
    migration.recall(&endpoint).await?;
    let child = start_command(args, endpoint.address)?;
    Ok((endpoint, baseline, child))
}

async fn open_endpoint(
    args: &Args,
    node: Node,
    settings: &Settings,
    throwaway: Option<Throwaway>,
) -> Result<Endpoint, Failure> {
    let address = args.listen.as_deref().unwrap_or("127.0.0.1:0");
    let opened = Endpoint::open(address, node, settings, throwaway).await;
    opened.map_err(|error| Failure::usage(format!("`{address}` cannot be listened on: {error}.")))
}

/// Starts the command, where there is one.
fn start_command(args: &Args, endpoint: SocketAddr) -> Result<Option<Child>, Failure> {
    let Some((name, arguments)) = args.command.split_first() else { return Ok(None) };
    let place = EndpointAddress::of(endpoint, std::env::var("DATABASE_URL").ok());
    let mut command = Command::new(name);
    command.args(arguments.iter().map(|argument| place.fill_placeholders(argument)));
    command.env("MYSQL_HOST", &place.host).env("MYSQL_TCP_PORT", &place.port);
    if std::env::var_os("DATABASE_URL").is_some() {
        command.env("DATABASE_URL", &place.url);
    }
    if args.format == Format::Json {
        command.stdout(std::io::stderr());
    }
    let child = command
        .spawn()
        .map_err(|error| Failure::usage(format!("`{}` could not be started: {error}.", name.display())))?;
    pass_signals(&child)?;
    Ok(Some(child))
}

async fn wait_for_exit(child: &mut Option<Child>) -> std::io::Result<std::process::ExitStatus> {
    match child {
        Some(child) => child.wait().await,
        None => std::future::pending().await,
    }
}

/// Passes signals on, also while a schema change runs.
fn pass_signals(child: &Child) -> Result<(), Failure> {
    let Some(id) = child.id() else { return Ok(()) };
    for signal in child::FORWARDED_SIGNALS {
        let mut stream = child::listen(signal)?;
        tokio::spawn(async move {
            while stream.recv().await.is_some() {
                child::send(Some(id), signal);
            }
        });
    }
    Ok(())
}
