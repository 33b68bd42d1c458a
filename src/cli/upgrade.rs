//! `schema upgrade`.

use std::cell::Cell;

use clap::Subcommand;

use super::Global;
use super::consent::{Consent, Question, Terminal};
use super::lines::{Lines, RunFormat};
use super::metrics::MetricsArg;
use super::output::{self, Format, print, print_json, print_last_word};
use super::resume::Gone;
use crate::cluster::Connector;
use crate::config::ConnectionArgs;
use crate::engine::upgrade::{Confirmation, Console, EventKind, Report, UpgradeEvent, Upgrader, Wishes, status};
use crate::engine::{announce, open_run};
use crate::failure::{ExitCode, Failure};
use crate::plan::check::Verdict;
use crate::upgrade::{UpgradePlan, VerdictWord, human};

/// Minor-version rolling upgrade of the server binaries, node by node.
///
/// Each node in turn leaves the load balancers, stops cleanly, gets the new binaries by the commands of `[upgrade]`
/// in schema.toml, comes back, is verified and serves again before the next one is touched.
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
  schema upgrade plan --to 10.11.19
  schema upgrade run --to 10.11.19 --watch 10m
  schema upgrade resume
  schema upgrade run --rollback")]
pub(super) struct Args {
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
    /// The version to go to, such as 10.11.19 or the package's 1:10.11.19-0+deb12u1. [default: what the packages offer]
    #[arg(long, value_name = "VERSION")]
    to: Option<String>,
    /// Take upgraded nodes back to the version that they had before.
    #[arg(long)]
    rollback: bool,
    /// Take responsibility for a check that refuses; repeat it for several.
    #[arg(long, value_name = "CODE")]
    accept: Vec<String>,
}

/// How a run behaves.
#[derive(Debug, clap::Args)]
struct Manner {
    /// Ask before each node.
    #[arg(long)]
    confirm_each: bool,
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
    manner: Manner,
    #[command(flatten)]
    consent: Consent,
    #[command(flatten)]
    connection: ConnectionArgs,
}

/// Goes on with an upgrade that stopped half-way.
#[derive(Debug, clap::Args)]
struct Resume {
    #[command(flatten)]
    manner: Manner,
    #[command(flatten)]
    consent: Consent,
    #[command(flatten)]
    connection: ConnectionArgs,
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

pub(super) fn run(args: Args, global: &Global) -> Result<ExitCode, Failure> {
    super::block_on(async {
        match args.action {
            Action::Plan(plan) => make_plan(plan, global).await,
            Action::Run(run) => start(run, global).await,
            Action::Resume(resume) => go_on(resume, global).await,
            Action::Status(status) => show_status(status, global).await,
        }
    })
}

async fn make_plan(args: Plan, global: &Global) -> Result<ExitCode, Failure> {
    let settings = global.settings(&args.connection)?;
    let mut upgrader = Upgrader::open(&settings).await?;
    if args.format == Format::Human {
        output::note_open(&upgrader.open_run().await);
    }
    let plan = upgrader.plan(&wishes(args.destination)).await?;
    match args.format {
        Format::Human => print(&human(&plan))?,
        Format::Json => print_json(&PlanJson { plan: &plan, verdict: plan.verdict(), done: plan.is_done() })?,
    }
    Ok(match plan.verdict() {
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
}

async fn start(args: Run, global: &Global) -> Result<ExitCode, Failure> {
    let metrics = args.manner.metrics.start()?;
    let screen = Screen::new(args.manner.format, global.quiet);
    let ended = begin(args, global, &screen).await;
    metrics.finish(screen.end(ended))
}

async fn begin(args: Run, global: &Global, screen: &Screen) -> Result<Report, Failure> {
    let settings = global.settings_to_change("schema upgrade run", "schema upgrade plan", &args.connection)?;
    announce("upgrade", &settings);
    let mut wishes = wishes(args.destination);
    manner(&mut wishes, &args.manner)?;
    let mut upgrader = Upgrader::open(&settings).await?;
    let agree = |plan: &UpgradePlan, cluster: &str| {
        let _paused = screen.lines.pause();
        agreed(args.consent, &human(plan), cluster, "Begin this")
    };
    upgrader.run(&wishes, screen, agree).await
}

fn agreed(consent: Consent, page: &str, cluster: &str, words: &str) -> Result<(), Failure> {
    consent.get(&Question {
        page: &|_| page.to_owned(),
        cluster,
        destroys: Vec::new(),
        accepted: false,
        words,
        option: "--yes",
    })
}

async fn go_on(args: Resume, global: &Global) -> Result<ExitCode, Failure> {
    let metrics = args.manner.metrics.start()?;
    let screen = Screen::new(args.manner.format, global.quiet);
    let ended = take_up(args, global, &screen).await;
    metrics.finish(screen.end(ended))
}

async fn take_up(args: Resume, global: &Global, screen: &Screen) -> Result<Report, Failure> {
    let settings = global.settings_to_change("schema upgrade resume", "schema upgrade status", &args.connection)?;
    announce("upgrade", &settings);
    let mut wishes = Wishes::default();
    manner(&mut wishes, &args.manner)?;
    let agree = |run: &str, cluster: &str| {
        let _paused = screen.lines.pause();
        agreed(args.consent, run, cluster, "Go on with this upgrade")
    };
    Upgrader::open(&settings).await?.resume(&wishes, screen, agree).await
}

async fn show_status(args: Status, global: &Global) -> Result<ExitCode, Failure> {
    let settings = global.settings(&args.connection)?;
    let connector = Connector::open(&settings).await?;
    if args.format == Format::Human {
        output::note_open(&open_run(&connector, &settings).await);
    }
    let status = status(&connector, &settings).await?;
    match (args.format, status) {
        (Format::Json, status) => print_json(&status.unwrap_or_default())?,
        (Format::Human, None) => print("The journal knows of no upgrade.\n")?,
        (Format::Human, Some(status)) => print(&status_text(&status))?,
    }
    Ok(ExitCode::Done)
}

fn status_text(status: &serde_json::Value) -> String {
    let text = |value: &serde_json::Value| value.as_str().unwrap_or("-").to_owned();
    let mut out = format!("Run {} ({}): {}\n", text(&status["run"]), text(&status["state"]), text(&status["title"]));
    for node in status["nodes"].as_array().into_iter().flatten() {
        out += &format!(
            "  {}  {}  {}  last step: {}\n",
            text(&node["node"]),
            text(&node["version"]),
            text(&node["state"]),
            text(&node["step"])
        );
    }
    out
}

fn wishes(destination: Destination) -> Wishes {
    Wishes { to: destination.to, rollback: destination.rollback, accept: destination.accept, ..Wishes::default() }
}

fn manner(wishes: &mut Wishes, manner: &Manner) -> Result<(), Failure> {
    wishes.confirm_each = manner.confirm_each;
    wishes.gone.clone_from(&manner.gone.balancers);
    wishes.watch = match &manner.watch {
        Some(text) => {
            let time = crate::config::parse_duration(text);
            Some(time.map_err(|why| Failure::usage(format!("--watch: {why}.")))?)
        }
        None => None,
    };
    if manner.confirm_each && Terminal::open().is_none() {
        return Err(Failure::usage("--confirm-each asks before each node, and there is no terminal to ask on."));
    }
    Ok(())
}

/// Prints an upgrade's events.
struct Screen {
    lines: Lines,
    /// Whether the last event was reported.
    ended: Cell<bool>,
}

impl Screen {
    fn new(format: RunFormat, quiet: bool) -> Self {
        Self { lines: Lines::new(format, quiet, 4), ended: Cell::new(false) }
    }

    /// Says how the command ended. A consumer of events gets this once, wherever it ended.
    fn end(mut self, ended: Result<Report, Failure>) -> Result<ExitCode, Failure> {
        self.lines.leave();
        if self.lines.format() == RunFormat::Ndjson && !self.ended.get() {
            self.tell(None, &UpgradeEvent::ended(ended.as_ref().map(|report| &*report.text)));
        }
        let report = ended?;
        if self.lines.format() == RunFormat::Human {
            print_last_word(&report.text);
        }
        Ok(ExitCode::Done)
    }
}

impl Console for Screen {
    fn tell(&self, run: Option<&str>, event: &UpgradeEvent) {
        self.ended.set(self.ended.get() || matches!(event.kind, EventKind::RunFinished { .. }));
        if self.lines.format() == RunFormat::Ndjson {
            let line = event.json(run, &jiff::Timestamp::now().to_string());
            // A reader who has gone away misses the rest; the upgrade goes on.
            let _ = output::print_exactly(&format!("{}\n", crate::report::json(&line.to_string())));
            return;
        }
        let node = event.node.as_deref().map_or(String::new(), |node| format!("{node}: "));
        let line = match event.kind {
            // How it ended is reported by the report, or by the failure.
            EventKind::StepStarted { .. } | EventKind::Check { .. } | EventKind::RunFinished { .. } => return,
            EventKind::Output { .. } => format!("    {node}{}", event.text),
            _ => format!("{node}{}", event.text),
        };
        // The line stays when the picture goes.
        let stays = matches!(
            event.kind,
            EventKind::RunStarted { .. }
                | EventKind::Joined { .. }
                | EventKind::Admitted
                | EventKind::PutBack
                | EventKind::Hint
                | EventKind::BadLine { .. }
                | EventKind::StepFailed { .. }
                | EventKind::Watched { .. }
        );
        if self.lines.is_log() {
            output::note(&line);
        } else if stays {
            self.lines.keep(line);
        }
    }

    fn ask(&self, question: &str) -> Confirmation {
        let question = question.to_owned();
        let paused = self.lines.pause();
        // A thread of its own, which is not joined when the run ends before the answer.
        let (answer, answered) = tokio::sync::oneshot::channel();
        std::thread::spawn(move || answer.send(Terminal::open().is_some_and(|mut terminal| terminal.yes(&question))));
        Box::pin(async move {
            let answer = answered.await.unwrap_or(false);
            drop(paused);
            answer
        })
    }
}
