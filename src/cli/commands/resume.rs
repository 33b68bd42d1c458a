//! `schema resume`.

use serde_json::json;

use crate::cli::Global;
use crate::cli::metrics::MetricsArg;
use crate::cli::terminal::consent::{Consent, Question, Terminal};
use crate::cli::terminal::detach::{self, Detach};
use crate::cli::terminal::run_view::{Ended, RunFormat, RunView};
use crate::cluster::Connector;
use crate::config::{ConnectionArgs, Settings};
use crate::engine::runtime::control::Control;
use crate::engine::{self, Signals, Takeover, Way};
use crate::failure::{ExitCode, Failure};
use crate::report;
use crate::run::{Ending, Outcome, RunKind};

/// The answer where there is nothing to end.
pub(crate) const NOTHING_OPEN: &str = "No run is open: there is nothing to do.";

/// Lets a paused run go on, or finishes one that stopped half-way.
///
/// A paused run goes on in its own process, and this returns at once. For a stopped run it looks at every node first: what is
/// observed there wins over what the journal remembers. May be started from any host.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  schema status
  schema resume
  schema resume --yes --format ndjson")]
pub(crate) struct Args {
    #[command(flatten)]
    end: EndArgs,
    #[command(flatten)]
    window: IgnoreWindow,
    /// Answer the question at which the run has stopped, by the code that it printed; may be repeated.
    #[arg(long, value_name = "CODE", value_delimiter = ',')]
    accept: Vec<String>,
    #[command(flatten)]
    detach: Detach,
}

/// `--ignore-window`.
#[derive(Clone, Copy, Debug, Default, clap::Args)]
pub(crate) struct IgnoreWindow {
    /// Go on now, and to the end, whatever the run's window says.
    #[arg(long)]
    pub(crate) ignore_window: bool,
}

/// What `resume` and `abort` share.
#[derive(Debug, clap::Args)]
pub(crate) struct EndArgs {
    #[command(flatten)]
    gone: Gone,
    /// This node does not come back, or not before the run has ended: the run ends without it. It must get a full state
    /// transfer when it joins again; repeat it for several.
    #[arg(long = "gone-node", value_name = "NAME")]
    gone_nodes: Vec<String>,
    #[command(flatten)]
    consent: Consent,
    /// What to print while it runs.
    #[arg(long, value_enum, default_value_t)]
    pub(crate) format: RunFormat,
    #[command(flatten)]
    metrics: MetricsArg,
    #[command(flatten)]
    pub(crate) connection: ConnectionArgs,
}

/// The way out where a load balancer went away for good while a node was drained in it.
#[derive(Debug, clap::Args)]
pub(crate) struct Gone {
    /// This load balancer exists no more: nothing is put back there. Take its [[balancer]] out of the configuration
    /// first; repeat it for several.
    #[allow(rustdoc::broken_intra_doc_links, reason = "the brackets are text of `--help`")]
    #[arg(long = "gone-balancer", value_name = "NAME")]
    pub(crate) balancers: Vec<String>,
}

impl EndArgs {
    pub(crate) fn lost_members(&self) -> engine::LostMembers {
        engine::LostMembers { balancers: self.gone.balancers.clone(), nodes: self.gone_nodes.clone() }
    }
}

pub(crate) fn run(args: Args, global: &Global) -> Result<ExitCode, Failure> {
    if args.detach.is_due() {
        return crate::cli::block_on(detach::start());
    }
    end(Way::Forward, &args.end, args.window, &args.accept, global)
}

/// Ends the open run, one way or the other.
pub(crate) fn end(
    way: Way,
    args: &EndArgs,
    window: IgnoreWindow,
    answers: &[String],
    global: &Global,
) -> Result<ExitCode, Failure> {
    let metrics = args.metrics.start(global)?;
    let mut view = RunView::new(args.format, global);
    let ended = crate::cli::block_on(take_over(way, args, window, answers, global, &mut view));
    metrics.finish(view.end(ended))
}

/// Lets a run go on whose process waits. What to say of it; `None` where there is no such process.
pub(crate) async fn release_waiting_run(
    window: IgnoreWindow,
    connector: &Connector,
    settings: &Settings,
) -> Result<Option<String>, Failure> {
    // A journal that cannot be read is reported by the takeover.
    let Ok(Some(control)) = Control::open(connector, settings).await else { return Ok(None) };
    if !(control.is_paused() || window.ignore_window) {
        control.close().await;
        return Ok(None);
    }
    let fields =
        if window.ignore_window { json!({ "pause": false, "ignore_window": true }) } else { json!({ "pause": false }) };
    Ok(control.send_request(&fields).await?.map(|reached| match reached.waits.filter(|wait| wait.reason == "window") {
        Some(wait) if !window.ignore_window => format!("Run {} is no longer paused. {}", reached.run, wait.text),
        _ => format!("Run {} goes on. `schema status --follow` shows it.", reached.run),
    }))
}

/// Has a run stop whose process waits, so that it can be taken over. Its id and kind; `None` where there is no such run.
async fn stop_waiting(
    agreed: Option<&str>,
    connector: &Connector,
    settings: &Settings,
) -> Result<Option<(String, RunKind)>, Failure> {
    let Ok(Some(mut control)) = Control::open(connector, settings).await else { return Ok(None) };
    let waiting = control.paused_run().await?.filter(|found| agreed.is_none_or(|agreed| agreed == found.run.id));
    match waiting {
        Some(_) => control.stop().await?,
        None => control.close().await,
    }
    Ok(waiting.map(|found| (found.run.id, found.run.kind)))
}

async fn take_over(
    way: Way,
    args: &EndArgs,
    window: IgnoreWindow,
    answers: &[String],
    global: &Global,
    view: &mut RunView,
) -> Result<Ended, Failure> {
    let (consent, gone) = (args.consent, &args.lost_members());
    let command = if way == Way::Back { "schema abort" } else { "schema resume" };
    let settings = global.settings_to_change(command, "schema status", &args.connection)?;
    global.recorder.note_upcoming_run(if way == Way::Back { "abort" } else { "resume" }, &settings);
    let connector = global.connect(&settings).await?;
    if way == Way::Forward
        && *gone == engine::LostMembers::default()
        && let Some(text) = release_waiting_run(window, &connector, &settings).await?
    {
        return Ok(Ended::Idle(text));
    }
    let mut agreed = None;
    if !consent.yes {
        let Some(left) = engine::remaining(way, gone, &connector, &settings).await? else {
            return Ok(Ended::Idle(NOTHING_OPEN.to_owned()));
        };
        let cluster = connector.cluster_name().await;
        let question = Question {
            page: &|style| report::run::remaining(&left.run, way == Way::Back, &left.statements, style),
            cluster: &cluster,
            destroys: left.destroys.clone(),
            accepted: left.accepted,
            words: if way == Way::Back { "Undo this" } else { "Continue" },
            option: "--yes",
        };
        consent.get(&question)?;
        agreed = Some(left.run);
    }
    // A run that waits is stopped for `--gone-node` only once the names have proved right.
    let takes_over = way == Way::Back
        || !gone.nodes.is_empty() && engine::remaining(way, gone, &connector, &settings).await?.is_some();
    let stopped = if takes_over { stop_waiting(agreed.as_deref(), &connector, &settings).await? } else { None };
    if let Some((run, RunKind::Upgrade)) = &stopped {
        let text = format!(
            "Run {run} has stopped between two nodes. `schema upgrade run --rollback` takes back what it has upgraded."
        );
        return Ok(Ended::Idle(text));
    }
    let mut signals = Signals::listen()?;
    let terms = Takeover { gone: Some(gone), agreed: agreed.as_deref(), ignore_window: window.ignore_window, answers };
    let watch = view.hang_watch(&connector);
    let ending = watch.during(engine::take_over(way, terms, &connector, &settings, view, &mut signals)).await?;
    Ok(match (ending, stopped) {
        (Some(ending), _) => {
            Ended::Ran(after_ctrl_c(ending, consent, &connector, &settings, view, &mut signals).await?)
        }
        (None, Some((run, _))) => Ended::Idle(format!("Run {run} has ended. Nothing of it is left to undo.")),
        (None, None) => Ended::Idle(NOTHING_OPEN.to_owned()),
    })
}

/// If Ctrl-C has stopped a copy, asks on the terminal whether to drop it. Returns how the run stands afterwards.
pub(super) async fn after_ctrl_c(
    stopped: Ending,
    consent: Consent,
    connector: &Connector,
    settings: &Settings,
    view: &mut RunView,
    signals: &mut Signals,
) -> Result<Ending, Failure> {
    const DROP_COPY_QUESTION: &str = "\nThe copy has stopped, and `schema resume` can go on with it.\nDrop it instead?";
    if !stopped.keeps_copy || !signals.is_ctrl_c() || consent.yes {
        return Ok(stopped);
    }
    let Some(mut terminal) = Terminal::open() else { return Ok(stopped) };
    // Somebody may end this run and begin another one while the person thinks.
    let gone = engine::LostMembers::default();
    let Ok(Some(open)) = engine::remaining(Way::Back, &gone, connector, settings).await else { return Ok(stopped) };
    connector.close_kept_sessions().await;
    let (answers, answer) = tokio::sync::oneshot::channel();
    std::thread::spawn(move || answers.send(terminal.ask_yes_no(DROP_COPY_QUESTION)));
    let drops = tokio::select! {
        answer = answer => answer.unwrap_or(false),
        () = signals.next() => false,
    };
    if !drops {
        return Ok(stopped);
    }
    Ok(match engine::take_over(Way::Back, Takeover::of(&open.run), connector, settings, view, signals).await? {
        // The migration has not run, so the command must not end with 0.
        Some(aborted) if aborted.outcome == Outcome::RolledBack => {
            Ending { outcome: Outcome::Undone, text: stopped.text, ..aborted }
        }
        other => other.unwrap_or(stopped),
    })
}
