//! `schema balancer`.

use std::path::PathBuf;

use clap::Subcommand;

use super::resume::Gone;
use crate::balancer::View;
use crate::cli::terminal::consent::Yes;
use crate::cli::terminal::output;
use crate::cli::terminal::output::Format;
use crate::cli::terminal::run_view::{RunFormat, RunView};
use crate::cli::{Global, block_on};
use crate::cluster::Connector;
use crate::config::ConnectionArgs;
use crate::engine::commands::balancer_check::{DrainTest, test_drain};
use crate::engine::open_run;
use crate::engine::runtime::away::kept_out::KeptOut;
use crate::failure::{ExitCode, Failure};

/// Rehearses a drain, or puts a node back that was gone.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    Check(Check),
}

/// Drains one node in every balancer, proves that it is empty, and puts it back.
///
/// No DDL is run. What is found wrong here would stop a real run half-way: names that a balancer does not know, an
/// access level that is too low, sessions that never leave, a drain that something undoes. `[policy]` applies, so
/// connections are closed where `after_drain_timeout` says so.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  schema balancer check
  schema balancer check --node n2 --yes")]
struct Check {
    /// The node. [default: the one that is best drained first]
    #[arg(long, value_name = "NAME")]
    node: Option<String>,
    /// Only put this node back, which `--gone-node` has taken out. It must be Synced, and gets its earlier state.
    #[arg(long, value_name = "NAME", conflicts_with_all = ["node", "format"])]
    admit: Option<String>,
    #[command(flatten)]
    gone: Gone,
    #[command(flatten)]
    confirm: Yes,
    /// How to print what was seen.
    #[arg(long, value_enum, default_value_t)]
    format: Format,
    #[command(flatten)]
    login: Login,
}

/// The login. The nodes are those of the configuration, and `--node` is one of them by name.
#[derive(Clone, Debug, clap::Args)]
#[command(next_help_heading = "Connection")]
struct Login {
    /// The database user.
    #[arg(long, short, value_name = "NAME")]
    user: Option<String>,
    /// A file whose first line is the password.
    #[arg(long, value_name = "FILE", conflicts_with = "ask_pass")]
    password_file: Option<PathBuf>,
    /// Ask for the password.
    #[arg(long, short = 'p', alias = "password")]
    ask_pass: bool,
    /// A MariaDB option file; its [client] group is read.
    #[allow(rustdoc::broken_intra_doc_links, reason = "the brackets are text of `--help`")]
    #[arg(long, value_name = "FILE")]
    defaults_file: Option<PathBuf>,
}

impl From<Login> for ConnectionArgs {
    fn from(Login { user, password_file, ask_pass, defaults_file }: Login) -> Self {
        Self { user, password_file, ask_pass, defaults_file, ..Self::default() }
    }
}

pub(crate) fn run(args: Args, global: &Global) -> Result<ExitCode, Failure> {
    let Command::Check(check) = args.command;
    match &check.admit {
        Some(node) => run_admit(node, &check, global),
        None => run_check(&check, global),
    }
}

fn run_admit(node: &str, Check { gone, confirm, login, .. }: &Check, global: &Global) -> Result<ExitCode, Failure> {
    let settings = global.settings_to_change("schema balancer check", "schema status", &login.clone().into())?;
    block_on(async {
        let connector = Connector::open(&settings).await?;
        connector.node(node)?;
        let kept_out = KeptOut::new(&connector, &settings);
        if !kept_out.names().await?.iter().any(|name| name == node) {
            output::print_folded(&format!("`--gone-node` keeps {node} out of no load balancer. Nothing was changed."))?;
            return Ok(ExitCode::Done);
        }
        confirm.ask_non_destructive(
            &format!("Node {node} gets clients again."),
            &connector.cluster_name().await,
            "Do this",
        )?;
        if let Some(run) =
            open_run(&connector, &settings).await?.filter(|run| run.out_of_service.iter().any(|name| name == node))
        {
            let text = format!("Run {} is working on {node}. Nothing was changed.", run.run);
            return Err(Failure::refused(text).next("schema status"));
        }
        Box::pin(kept_out.admit(node, &gone.balancers)).await?;
        output::print_folded(&format!("{node} is back in the load balancers, as it was before."))?;
        Ok(ExitCode::Done)
    })
}

fn run_check(check: &Check, global: &Global) -> Result<ExitCode, Failure> {
    let settings = global.settings_to_change("schema balancer check", "schema status", &check.login.clone().into())?;
    let mut view = RunView::new(RunFormat::Human, global);
    let agree = |node: &str, cluster: &str| {
        let page = format!("Node {node} is taken out of service for some seconds, and put back.");
        check.confirm.ask_non_destructive(&page, cluster, "Do this")
    };
    let seen = block_on(test_drain(check.node.as_deref(), &check.gone.balancers, &settings, &agree, &mut view));
    view.clear();
    match (check.format, &seen?) {
        (Format::Human, seen) => output::print_folded(&page(seen))?,
        (Format::Json, seen) => output::print_json(&DrainTestJson { v: 1, seen })?,
    }
    Ok(ExitCode::Done)
}

#[derive(serde::Serialize)]
struct DrainTestJson<'a> {
    v: u32,
    #[serde(flatten)]
    seen: &'a DrainTest,
}

fn page(seen: &DrainTest) -> String {
    let mut lines: Vec<String> = seen.before.iter().flat_map(view_lines).collect();
    lines.extend(seen.sentences());
    lines.join("\n")
}

fn view_lines(view: &View) -> Vec<String> {
    let mut lines = vec![format!("{} before:", view.balancer)];
    for node in &view.nodes {
        let places: Vec<String> = node.places.iter().map(|place| format!("{} {}", place.name, place.status)).collect();
        let sessions = node.sessions.map_or_else(|| "unknown".into(), |n| n.to_string());
        lines.push(format!(
            "  {}  {}  sessions {}  ({})",
            node.node,
            node.standing.word(),
            sessions,
            places.join(", ")
        ));
    }
    lines.extend(view.notes.iter().map(|note| format!("  {note}")));
    lines
}
