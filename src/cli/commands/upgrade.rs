//! `schema upgrade`.

use std::pin::Pin;

use clap::Subcommand;

use super::resume::{Gone, IgnoreWindow, release_waiting_run};
use crate::cli::Global;
use crate::cli::accept::AcceptArg;
use crate::cli::metrics::MetricsArg;
use crate::cli::pacing::{self, PacingArgs};
use crate::cli::terminal::consent::{Terminal, Yes};
use crate::cli::terminal::detach::{self, Detach};
use crate::cli::terminal::output::{self, Format, print, print_json};
use crate::cli::terminal::questions::until_answered;
use crate::cli::terminal::run_view::{RunFormat, RunView};
use crate::cli::terminal::screen;
use crate::config::ConnectionArgs;
use crate::consent::Consent;
use crate::engine::open_run;
use crate::engine::upgrade::{Options, UpgradeStatus, Upgrader, status};
use crate::failure::{ExitCode, Failure};
use crate::plan::check::{Finding, Verdict, worst};
use crate::upgrade::{UpgradePlan, VerdictWord, human};

/// Rolling upgrade or restart of the servers, node by node.
///
/// Each node in turn leaves the load balancers, stops cleanly, gets the new binaries from its package manager or by
/// the commands of `[upgrade]` in schema.toml, comes back, is verified and serves again before the next one is touched.
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
  schema upgrade plan --to 10.11.19
  schema upgrade run --to 10.11.19 --watch 10m
  schema upgrade run --canary db3
  schema upgrade run --provider --reboot
  schema upgrade run --restart --only db2
  schema upgrade resume
  schema upgrade run --rollback")]
pub(crate) struct Args {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    Plan(Plan),
    Run(Run),
    Resume(Resume),
    Status(Status),
}

/// Where the upgrade goes.
#[derive(Debug, clap::Args)]
struct Destination {
    /// The version to go to, such as 10.11.19, the package's 1:10.11.19-0+deb12u1, or the series 11.8. [default: the newest
    /// release of the present series]
    #[arg(long, value_name = "VERSION")]
    to: Option<String>,
    /// Take upgraded nodes back to the version that they had before.
    #[arg(long)]
    rollback: bool,
    /// Install nothing: restart each node, as after a change of its configuration, and show which variables have changed.
    #[arg(long, conflicts_with_all = ["to", "rollback"])]
    restart: bool,
    /// Also upgrade Galera's package, to the newest release that every host is offered.
    #[arg(long, conflicts_with = "rollback")]
    provider: bool,
    /// Reboot each host while its server is stopped. With --restart, no server is installed.
    #[arg(long)]
    reboot: bool,
    /// Restart or reboot this node alone, and install nothing.
    #[arg(long, value_name = "NODE", conflicts_with_all = ["to", "rollback", "provider"])]
    only: Option<String>,
    /// Take these nodes first, in this order, such as db3,db1.
    #[arg(long, value_name = "NODES", value_delimiter = ',', conflicts_with = "only")]
    order: Vec<String>,
    /// Take this node first, and then stop with exit code 0. `schema upgrade resume` goes on, and --rollback takes it back.
    #[arg(long, value_name = "NODE", conflicts_with_all = ["only", "rollback"])]
    canary: Option<String>,
    #[command(flatten)]
    accept: AcceptArg,
    #[command(flatten)]
    pacing: PacingArgs,
}

/// How a run behaves.
#[derive(Debug, clap::Args)]
struct RunArgs {
    /// Ask before each node.
    #[arg(long, conflicts_with = "detach")]
    confirm_each: bool,
    #[command(flatten)]
    detach: Detach,
    /// Watch the cluster for this long after the last node, such as 10m.
    #[arg(long, value_name = "TIME")]
    watch: Option<String>,
    #[command(flatten)]
    gone: Gone,
    #[command(flatten)]
    metrics: MetricsArg,
    /// human: progress on stderr and a report on stdout; ndjson: one event a line on stdout.
    #[arg(long, value_enum, default_value_t)]
    format: RunFormat,
    #[command(flatten)]
    confirm: Yes,
    #[command(flatten)]
    connection: ConnectionArgs,
}

/// Says what an upgrade would do, and whether it may be done. Reads only.
#[derive(Debug, clap::Args)]
struct Plan {
    #[command(flatten)]
    destination: Destination,
    /// human or json.
    #[arg(long, value_enum, default_value_t)]
    format: Format,
    #[command(flatten)]
    connection: ConnectionArgs,
}

/// Upgrades the nodes one after the other, or takes them back.
#[derive(Debug, clap::Args)]
struct Run {
    #[command(flatten)]
    destination: Destination,
    #[command(flatten)]
    run: RunArgs,
}

/// Goes on with an upgrade that is paused, or stopped half-way.
#[derive(Debug, clap::Args)]
struct Resume {
    #[command(flatten)]
    accept: AcceptArg,
    #[command(flatten)]
    window: IgnoreWindow,
    #[command(flatten)]
    run: RunArgs,
}

/// Says how far the newest upgrade is.
#[derive(Debug, clap::Args)]
struct Status {
    /// human or json.
    #[arg(long, value_enum, default_value_t)]
    format: Format,
    #[command(flatten)]
    connection: ConnectionArgs,
}

pub(crate) fn run(args: Args, global: &Global) -> Result<ExitCode, Failure> {
    crate::cli::block_on(async {
        match args.action {
            Action::Plan(plan) => make_plan(plan, global).await,
            Action::Run(Run { run, .. }) | Action::Resume(Resume { run, .. }) if run.detach.is_due() => {
                detach::start().await
            }
            Action::Run(Run { destination, run }) => {
                upgrade(Some(destination), run, IgnoreWindow::default(), Consent::NONE, global).await
            }
            Action::Resume(Resume { run, window, accept }) => {
                upgrade(None, run, window, accept.consent(), global).await
            }
            Action::Status(status) => show_status(status, global).await,
        }
    })
}

async fn make_plan(args: Plan, global: &Global) -> Result<ExitCode, Failure> {
    let settings = global.settings(&args.connection)?;
    let mut upgrader = Upgrader::new(&settings, global.connect(&settings).await?)?;
    if args.format == Format::Human {
        output::note_open_run(&upgrader.open_run().await);
    }
    let options = args.destination.added_to(Options { pacing: settings.pacing.clone(), ..Options::default() });
    let plan = upgrader.plan(&options).await?;
    let pacing = upgrader.pacing_findings(&plan, &options.pacing).await?;
    let verdict = plan.verdict().max(worst(&pacing));
    match args.format {
        Format::Human => print(&format!("{}{}", human(&plan), pacing::render_findings(&pacing, screen::of_stdout())))?,
        Format::Json => print_json(&PlanJson { plan: &plan, verdict, done: plan.is_done(), pacing: &pacing })?,
    }
    Ok(match verdict {
        Verdict::Passed | Verdict::Limited | Verdict::Warned => ExitCode::Done,
        Verdict::Failed => ExitCode::No,
        Verdict::Unseen => ExitCode::Unobservable,
    })
}

#[derive(serde::Serialize)]
struct PlanJson<'a> {
    #[serde(flatten)]
    plan: &'a UpgradePlan,
    #[serde(with = "VerdictWord")]
    verdict: Verdict,
    done: bool,
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    pacing: &'a [Finding],
}

/// Begins an upgrade to a destination, or resumes the open one.
async fn upgrade(
    destination: Option<Destination>,
    args: RunArgs,
    window: IgnoreWindow,
    accept: Consent,
    global: &Global,
) -> Result<ExitCode, Failure> {
    let metrics = args.metrics.start(global)?;
    let mut view = RunView::new(args.format, global);
    let ended = async {
        let (command, instead) = match destination {
            Some(_) => ("schema upgrade run", "schema upgrade plan"),
            None => ("schema upgrade resume", "schema upgrade status"),
        };
        let settings = global.settings_to_change(command, instead, &args.connection)?;
        global.recorder.note_upcoming_run("upgrade", &settings);
        let options =
            Options { ignore_window: window.ignore_window, pacing: settings.pacing.clone(), ..args.options()? };
        let connector = global.connect(&settings).await?;
        if destination.is_none()
            && let Some(text) = release_waiting_run(window, &connector, &settings).await?
        {
            return Ok(text);
        }
        match destination {
            Some(destination) => {
                let agree = |plan: &UpgradePlan, findings: &[Finding], cluster: &str| {
                    let page = format!("{}{}", human(plan), pacing::render_findings(findings, screen::of_stderr()));
                    args.confirm.ask_non_destructive(&page, cluster, "Begin this")
                };
                let options = destination.added_to(options);
                let attempt = async |accept: &Consent| {
                    let options = Options { accept: accept.clone(), ..options.clone() };
                    Upgrader::new(&settings, connector.clone())?.run(&options, &mut view, agree).await
                };
                until_answered(options.accept.clone(), settings.file.as_deref(), attempt).await
            }
            None => {
                let agree = |run: &str, cluster: &str| {
                    args.confirm.ask_non_destructive(run, cluster, "Go on with this upgrade")
                };
                Upgrader::new(&settings, connector)?.resume(&Options { accept, ..options }, &mut view, agree).await
            }
        }
    }
    .await;
    metrics.finish(view.finish_upgrade(ended))
}

async fn show_status(args: Status, global: &Global) -> Result<ExitCode, Failure> {
    let settings = global.settings(&args.connection)?;
    let connector = global.connect(&settings).await?;
    if args.format == Format::Human {
        output::note_open_run(&open_run(&connector, &settings).await);
    }
    let status = status(&connector, &settings).await?;
    match (args.format, status) {
        (Format::Json, status) => print_json(&status)?,
        (Format::Human, None) => print("The journal knows of no upgrade.\n")?,
        (Format::Human, Some(status)) => print(&status_text(&status))?,
    }
    Ok(ExitCode::Done)
}

fn status_text(status: &UpgradeStatus) -> String {
    let mut out = format!("Run {} ({}): {}\n", status.run, status.state, status.title);
    for node in &status.nodes {
        let (version, state) = (node.version.as_deref().unwrap_or("-"), node.state.as_deref().unwrap_or("-"));
        out += &format!("  {}  {version}  {state}  last step: {}\n", node.node, node.step.unwrap_or("-"));
    }
    out
}

impl Destination {
    fn added_to(self, options: Options) -> Options {
        Options {
            to: self.to,
            rollback: self.rollback,
            restart: self.restart || self.reboot && self.only.is_some(),
            provider: self.provider,
            reboot: self.reboot,
            only: self.only,
            order: self.order,
            canary: self.canary,
            accept: self.accept.consent(),
            pacing: self.pacing.applied_over(options.pacing.clone()),
            ..options
        }
    }
}

impl RunArgs {
    fn options(&self) -> Result<Options, Failure> {
        let watch = self.watch.as_deref().map(crate::config::parse_duration).transpose();
        let watch = watch.map_err(|why| Failure::usage(format!("--watch: {why}.")))?;
        if self.confirm_each && Terminal::open().is_none() {
            return Err(Failure::usage("--confirm-each asks before each node, and there is no terminal to ask on."));
        }
        let gone = self.gone.balancers.clone();
        Ok(Options { confirm: self.confirm_each.then_some(confirm), watch, gone, ..Options::default() })
    }
}

fn confirm(question: &str) -> Pin<Box<dyn Future<Output = bool>>> {
    let question = question.to_owned();
    let paused = crate::cli::terminal::live_view::pause();
    // A thread of its own, which is not joined when the run ends before the answer.
    let (answer, answered) = tokio::sync::oneshot::channel();
    std::thread::spawn(move || {
        answer.send(Terminal::open().is_some_and(|mut terminal| terminal.ask_yes_no(&question)))
    });
    Box::pin(async move {
        let answer = answered.await.unwrap_or(false);
        drop(paused);
        answer
    })
}
