//! `schema resume`.

use serde_json::json;

use crate::cli::Global;
use crate::cli::accept::AcceptArg;
use crate::cli::metrics::MetricsArg;
use crate::cli::terminal::consent::{Confirmation, Terminal, Yes};
use crate::cli::terminal::detach::{self, Detach};
use crate::cli::terminal::questions::until_answered;
use crate::cli::terminal::run_view::{Ended, RunFormat, RunView};
use crate::cluster::Connector;
use crate::config::{ConnectionArgs, Settings};
use crate::consent::Consent;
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
    #[command(flatten)]
    accept: AcceptArg,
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
    confirm: Yes,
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
    end(Way::Forward, &args.end, args.window, args.accept.consent(), global)
}

/// Ends the open run, one way or the other.
pub(crate) fn end(
    way: Way,
    args: &EndArgs,
    window: IgnoreWindow,
    answers: Consent,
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
    answers: Consent,
    global: &Global,
    view: &mut RunView,
) -> Result<Ended, Failure> {
    let (confirm, gone) = (args.confirm, &args.lost_members());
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
    if !confirm.yes {
        let Some(left) = engine::remaining(way, gone, &connector, &settings).await? else {
            return Ok(Ended::Idle(NOTHING_OPEN.to_owned()));
        };
        let cluster = connector.cluster_name().await;
        let open = Vec::from_iter(left.questions.iter().filter(|question| !answers.answers(question)).cloned());
        let with_advice = |failure: Failure| match way {
            Way::Forward => failure.asking(open.clone()),
            Way::Back => failure.again_with("--yes"),
        };
        let question = Confirmation {
            page: &|style| report::run::remaining(&left.run, way == Way::Back, &left.statements, style),
            cluster: &cluster,
            destroys: left.destroys.clone(),

            words: if way == Way::Back { "Undo this" } else { "Continue" },
            refusal: if way == Way::Back || !open.is_empty() { Some(&with_advice) } else { None },
        };
        confirm.get(&question)?;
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
    let watch = view.hang_watch(&connector);
    let attempt = async |answers: &Consent| {
        let (agreed, answers) = (agreed.as_deref(), answers.clone());
        let terms = Takeover { gone: Some(gone), agreed, ignore_window: window.ignore_window, answers };
        engine::take_over(way, terms, &connector, &settings, view, &mut signals).await
    };
    let ending = watch.during(until_answered(answers, settings.file.as_deref(), attempt)).await?;
    Ok(match (ending, stopped) {
        (Some(ending), _) => Ended::Ran(after_stop(ending, confirm, &connector, &settings, view, &mut signals).await?),
        (None, Some((run, _))) => Ended::Idle(format!("Run {run} has ended. Nothing of it is left to undo.")),
        (None, None) => Ended::Idle(NOTHING_OPEN.to_owned()),
    })
}

/// Asks on the terminal how a run is to go on that has stopped at a question, or by Ctrl-C. Returns how it stands afterwards.
pub(super) async fn after_stop(
    mut stopped: Ending,
    confirm: Yes,
    connector: &Connector,
    settings: &Settings,
    view: &mut RunView,
    signals: &mut Signals,
) -> Result<Ending, Failure> {
    let mut answers = Consent::NONE;
    while let Some(question) =
        stopped.question.clone().filter(|it| stopped.outcome == Outcome::Resumable && !answers.answers(it))
    {
        let config = settings.file.clone();
        let ask = move |mut terminal: Terminal| {
            terminal.ask(&format!("The run has stopped. {question}"), &[*question], config.as_deref())
        };
        let Some((run, Some(given))) = ask_about_open_run(ask, connector, settings, signals).await else { break };
        answers = answers.and(&given);
        let terms = Takeover { answers: answers.clone(), ..Takeover::of(&run) };
        let Some(ending) = engine::take_over(Way::Forward, terms, connector, settings, view, signals).await? else {
            break;
        };
        stopped = ending;
    }
    after_ctrl_c(stopped, confirm, connector, settings, view, signals).await
}

/// The id of the open run, and what the person has said. `None` without a terminal, or after a signal.
async fn ask_about_open_run<T: Send + 'static>(
    ask: impl FnOnce(Terminal) -> T + Send + 'static,
    connector: &Connector,
    settings: &Settings,
    signals: &mut Signals,
) -> Option<(String, T)> {
    let terminal = Terminal::open()?;
    // Somebody may end this run and begin another one while the person thinks.
    let open = engine::remaining(Way::Back, &engine::LostMembers::default(), connector, settings).await.ok()??;
    connector.close_kept_sessions().await;
    let (answers, answer) = tokio::sync::oneshot::channel();
    std::thread::spawn(move || answers.send(ask(terminal)).is_ok());
    tokio::select! {
        answer = answer => Some((open.run, answer.ok()?)),
        () = signals.next() => None,
    }
}

/// If Ctrl-C has stopped a copy, asks whether to drop it.
async fn after_ctrl_c(
    stopped: Ending,
    confirm: Yes,
    connector: &Connector,
    settings: &Settings,
    view: &mut RunView,
    signals: &mut Signals,
) -> Result<Ending, Failure> {
    const DROP_COPY_QUESTION: &str = "\nThe copy has stopped, and `schema resume` can go on with it.\nDrop it instead?";
    if !stopped.keeps_copy || !signals.is_ctrl_c() || confirm.yes {
        return Ok(stopped);
    }
    let ask = |mut terminal: Terminal| terminal.ask_yes_no(DROP_COPY_QUESTION);
    let Some((run, true)) = ask_about_open_run(ask, connector, settings, signals).await else { return Ok(stopped) };
    Ok(match engine::take_over(Way::Back, Takeover::of(&run), connector, settings, view, signals).await? {
        // The migration has not run, so the command must not end with 0.
        Some(aborted) if aborted.outcome == Outcome::RolledBack => {
            Ending { outcome: Outcome::Undone, text: stopped.text, ..aborted }
        }
        other => other.unwrap_or(stopped),
    })
}
