//! `schema migrate`.

use std::ffi::{OsStr, OsString};
use std::net::{IpAddr, SocketAddr};
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::path::Path;
use std::time::Duration;

use tokio::process::{Child, Command};

use crate::cli::metrics::MetricsArg;
use crate::cli::planning::{KeepArg, MethodArg};
use crate::cli::terminal::consent::Consent;
use crate::cli::terminal::output;
use crate::cli::terminal::run_view::{RunFormat, RunView};
use crate::cli::{Global, child};
use crate::cluster::Connector;
use crate::cluster::facts::glance_all;
use crate::config::{ConnectionArgs, Settings, parse_duration};
use crate::endpoint::{Endpoint, Request};
use crate::engine::migrate::{Migration, Terms, choose_node, unreplicated_names};
use crate::engine::planner::find_writer;
use crate::engine::{Signals, may_begin};
use crate::failure::{ExitCode, Failure};
use crate::plan::DATA_LOSS;

/// Runs a migration tool against a local endpoint that speaks MySQL's protocol.
///
/// Its schema changes are planned and run as by `schema apply`; everything else passes to one node. The tool logs in with its
/// own account. The command finds the address in MYSQL_HOST, MYSQL_TCP_PORT and, where it is set, DATABASE_URL; {host}, {port}
/// and {url} in its arguments stand for it. No other run changes the cluster meanwhile. The exit code is the command's.
#[derive(Debug, clap::Args)]
#[command(arg = crate::cli::terminal::output::human_only())]
#[command(after_help = "Examples:
  schema migrate -- alembic upgrade head
  schema migrate --yes -- mariadb -h{host} -P{port} app -e 'ALTER TABLE t DROP COLUMN old'
  schema migrate --serve --listen 127.0.0.1:3307")]
pub(crate) struct Args {
    /// The command and its arguments.
    #[arg(last = true, required_unless_present = "serve", value_name = "COMMAND")]
    command: Vec<OsString>,
    /// Serve whoever connects, without a command, until a signal comes.
    #[arg(long, conflicts_with = "command")]
    serve: bool,
    /// Where to listen. [default: 127.0.0.1 and a free port]
    #[arg(long, value_name = "HOST:PORT", default_value = "127.0.0.1:0", hide_default_value = true)]
    listen: String,
    /// Wait so long for another run to end.
    #[arg(long, value_name = "TIME", default_value = "1h", value_parser = parse_duration)]
    wait: Duration,
    /// How statements reach the nodes.
    #[arg(long, value_enum, default_value_t, value_name = "METHOD")]
    method: MethodArg,
    /// Accept a condition that a refusal named, by its code; may be repeated.
    #[arg(long, value_name = "CODE", value_delimiter = ',')]
    accept: Vec<String>,
    #[command(flatten)]
    keep: KeepArg,
    #[command(flatten)]
    consent: Consent,
    #[command(flatten)]
    metrics: MetricsArg,
    #[command(flatten)]
    connection: ConnectionArgs,
}

pub(crate) fn run(args: Args, global: &Global) -> Result<ExitCode, Failure> {
    let metrics = args.metrics.start(global)?;
    let ended = crate::cli::block_on(migrate(args, global));
    let code = ended.as_ref().map_or_else(|failure| failure.code.number().into(), |code| *code);
    metrics.end(u8::try_from(code).unwrap_or(u8::MAX));
    let code = ended?;
    // The command's own exit code is passed on, and the program's codes have no room for it.
    std::process::exit(code);
}

async fn migrate(args: Args, global: &Global) -> Result<i32, Failure> {
    let mut settings = global.settings_to_change("schema migrate", "schema plan", &args.connection)?;
    global.recorder.announce("migrate", &settings);
    args.keep.adjust(&mut settings.policy);
    let connector = global.connect(&settings).await?;
    let mut view = RunView::new(RunFormat::Human, global);
    let mut signals = Signals::listen()?;
    let mut accepted = args.accept.clone();
    if args.consent.yes {
        accepted.push(DATA_LOSS.to_owned());
    }
    let terms = Terms { accepted, wanted: args.method.into() };
    let mut migration = match args.command.first() {
        Some(name) => {
            let title = Path::new(name).file_name().unwrap_or(name).to_string_lossy();
            Migration::begin(&connector, &settings, terms, &title, args.wait, &mut view, &mut signals).await?
        }
        None => {
            may_begin(&connector, &settings).await?;
            Migration::service(&connector, &settings, terms)
        }
    };
    let started = start(&args, &connector, &settings).await;
    let (mut endpoint, mut child) = match started {
        Ok(started) => started,
        Err(failure) => {
            migration.end(i32::from(failure.code.number())).await;
            return Err(failure);
        }
    };
    if let Some(child) = &child {
        pass_signals(child)?;
    } else {
        output::note(&format!("Listening on {}; node {}.", endpoint.address, endpoint.node().name));
    }
    let code = loop {
        tokio::select! {
            biased;
            request = endpoint.requests.recv() => match request {
                Some(Request::Change(change)) => {
                    let reply = migration.change(&change, &endpoint, &mut view, &mut signals).await;
                    change.answer(reply);
                    // A service ends with the change that was stopped.
                    if child.is_none() && signals.heard() {
                        break 0;
                    }
                }
                Some(Request::Lock(lock)) => migration.lock(lock).await,
                Some(Request::Recorded) => migration.note().await,
                None => break i32::from(ExitCode::Unobservable.number()),
            },
            text = migration.lost() => {
                                    output::note(&format!("schema: {text} The command is ended."));
                if let Some(child) = &mut child {
                    child::end(child).await;
                }
                break i32::from(ExitCode::Refused.number());
            }
            status = ended(&mut child) => break child::exit_code(status)?,
            () = signals.next(), if child.is_none() => break 0,
        }
    };
    if let Some(error) = migration.end(code).await {
        output::note(&format!("schema: {error}"));
    }
    view.clear();
    Ok(code)
}

/// Opens the endpoint, and starts the command.
async fn start(args: &Args, connector: &Connector, settings: &Settings) -> Result<(Endpoint, Option<Child>), Failure> {
    let writer = find_writer(connector, settings, &glance_all(connector).await).await;
    let node = choose_node(connector, writer.as_ref().map(|writer| writer.node.as_str())).await?;
    let unreplicated = unreplicated_names(connector, &node, None).await?;
    let endpoint = Endpoint::open(&args.listen, node, &settings.tls)
        .await
        .map_err(|error| Failure::usage(format!("`{}` cannot be listened on: {error}.", args.listen)))?;
    endpoint.beware_of(unreplicated);
    let Some((name, arguments)) = args.command.split_first() else { return Ok((endpoint, None)) };
    let place = EndpointAddress::of(endpoint.address, std::env::var("DATABASE_URL").ok());
    let mut command = Command::new(name);
    command.args(arguments.iter().map(|argument| place.fill(argument)));
    command.env("MYSQL_HOST", &place.host).env("MYSQL_TCP_PORT", &place.port);
    if std::env::var_os("DATABASE_URL").is_some() {
        command.env("DATABASE_URL", &place.url);
    }
    let child = command
        .spawn()
        .map_err(|error| Failure::usage(format!("`{}` could not be started: {error}.", name.display())))?;
    Ok((endpoint, Some(child)))
}

async fn ended(child: &mut Option<Child>) -> std::io::Result<std::process::ExitStatus> {
    match child {
        Some(child) => child.wait().await,
        None => std::future::pending().await,
    }
}

/// Passes signals on, also while a schema change runs.
fn pass_signals(child: &Child) -> Result<(), Failure> {
    let Some(id) = child.id() else { return Ok(()) };
    for signal in child::SIGNALS {
        let mut stream = child::listen(signal)?;
        tokio::spawn(async move {
            while stream.recv().await.is_some() {
                child::send(Some(id), signal);
            }
        });
    }
    Ok(())
}

/// Where the command finds the endpoint.
struct EndpointAddress {
    host: String,
    port: String,
    url: String,
}

impl EndpointAddress {
    fn of(address: SocketAddr, url: Option<String>) -> Self {
        // A listener on all interfaces is reachable on loopback.
        let host = match address.ip() {
            IpAddr::V4(ip) if ip.is_unspecified() => "127.0.0.1".to_owned(),
            IpAddr::V6(ip) if ip.is_unspecified() => "::1".to_owned(),
            ip => ip.to_string(),
        };
        let port = address.port().to_string();
        let at = if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") };
        let url = url.and_then(|url| moved(&url, &at)).unwrap_or_else(|| format!("mysql://{at}/"));
        Self { host, port, url }
    }

    /// An argument with what its placeholders stand for.
    fn fill(&self, argument: &OsStr) -> OsString {
        let mut bytes = argument.as_bytes().to_vec();
        for (name, value) in [("{host}", &self.host), ("{port}", &self.port), ("{url}", &self.url)] {
            while let Some(at) = memchr::memmem::find(&bytes, name.as_bytes()) {
                bytes.splice(at..at + name.len(), value.bytes());
            }
        }
        OsString::from_vec(bytes)
    }
}

/// The URL with another host and port; the account, the database and the options stay.
fn moved(url: &str, at: &str) -> Option<String> {
    let (scheme, rest) = url.split_once("://")?;
    let end = rest.find(['/', '?', '#']).unwrap_or(rest.len());
    let (authority, path) = rest.split_at(end);
    let account = authority.rfind('@').map_or("", |at| &authority[..=at]);
    Some(format!("{scheme}://{account}{at}{path}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_keeps_all_but_its_place() {
        for (url, expected) in [
            ("mysql://u:p@db:3306/app?x=1", "mysql://u:p@127.0.0.1:7/app?x=1"),
            ("mysql2://u:p%40@[::1]/app", "mysql2://u:p%40@127.0.0.1:7/app"),
            ("mysql+pymysql://db/app", "mysql+pymysql://127.0.0.1:7/app"),
            ("mysql://u@db", "mysql://u@127.0.0.1:7"),
        ] {
            assert_eq!(moved(url, "127.0.0.1:7").as_deref(), Some(expected));
        }
    }

    #[test]
    fn placeholders_stand_for_the_address() {
        let place = EndpointAddress::of("0.0.0.0:7".parse().unwrap(), Some("mysql://u@db/app".into()));
        for (argument, expected) in [
            ("-h{host}", "-h127.0.0.1"),
            ("{host}:{port}{port}", "127.0.0.1:77"),
            ("{url}", "mysql://u@127.0.0.1:7/app"),
        ] {
            assert_eq!(place.fill(OsStr::new(argument)), OsStr::new(expected));
        }
        assert_eq!(EndpointAddress::of("[::1]:7".parse().unwrap(), None).url, "mysql://[::1]:7/");
    }
}
