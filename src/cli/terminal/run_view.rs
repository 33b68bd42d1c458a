//! Where the events of a run go: a picture or lines for people on stderr, or NDJSON on stdout.

use std::collections::HashSet;
use std::io::{ErrorKind, Write};
use std::time::Instant;

use super::hang_view::HangView;
use super::live_view::{self, Live, Paused};
use super::next_step::with_pasteable_commands;
use super::{detach, output};
use crate::cli::Global;
use crate::cluster::Connector;
use crate::engine::runtime::hang::HangWatch;
use crate::engine::runtime::signals::ignores_hangup;
use crate::engine::{self, Listener, Recorder, now};
use crate::event::{Aborts, Event, EventSink, Seconds, Stamped, UpgradeEvent};
use crate::failure::{ExitCode, Failure};
use crate::plan::Plan;
use crate::report::run::{
    Brief, COPY_PROVEN, Deploy, Line, answer, deploy_summary, matters_after_run, ndjson, show, statement_line,
};
use crate::report::{self, Style};
use crate::run::{Ending, Outcome, Standing};

/// How long a log without a picture says nothing about something that merely goes on. Seconds.
const QUIET_LOG_SECONDS: f64 = 10.0;

/// How many lines wait for the end of the picture. A run that waits for days may have a new one every second.
const MAX_KEPT_LINES: usize = 1_000;

/// Where the words of a line begin, after its time.
const INDENT: usize = 11;

/// How a command that changes something prints what it does.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum RunFormat {
    /// For people: progress on stderr, the answer on stdout.
    #[default]
    Human,
    /// One event a line on stdout, each flushed.
    Ndjson,
    /// The script of a dry run on stdout, and all else on stderr.
    #[value(skip)]
    Sql,
}

pub(crate) struct RunView {
    recorder: Recorder,
    format: RunFormat,
    quiet: bool,
    verbose: bool,
    brief: Brief,
    /// The start of `migrate`, whose runs share one clock.
    deploy_began: Option<Instant>,
    style: Style,
    /// Under `migrate` the picture is there only while the tool waits for a run, or it would erase what the tool prints.
    hidden: Option<Paused>,
    live: Option<Live>,
    /// The lines that stay on the terminal when the picture goes.
    kept: Vec<String>,
    /// What was waited for last: the same is kept once.
    waited: String,
    /// The hints that the person has read, each with its node.
    hints: HashSet<(Option<String>, String)>,
    /// When the last line was printed, in seconds since the run began.
    printed: f64,
    /// Where the time went, once a run has reported its end.
    seconds: Option<Seconds>,
    /// The tables whose rows it has compared.
    rows_compared: Vec<String>,
    aborted: Option<Aborts>,
    stall_overruns: Vec<String>,
    /// It has filled a shadow table.
    has_copied: bool,
    /// Which node holds which statement, where it has stopped half-way.
    standing: Option<Standing>,
    /// The terminal or pipe was closed.
    is_closed: bool,
}

/// How a command that may run a schema change has ended, short of a failure.
pub(crate) enum Ended {
    Ran(Ending),
    /// This process has run nothing, for this reason.
    Idle(String),
}

impl RunView {
    /// Begins to draw the run, where stderr is a terminal.
    pub(crate) fn new(format: RunFormat, global: &Global) -> Self {
        let (recorder, quiet) = (global.recorder.clone(), global.quiet);
        let draws = format == RunFormat::Human && !quiet;
        let live = if draws { Live::start(move || (recorder.progress(), now())) } else { None };
        let style = super::screen::of_stderr();
        let (kept, waited, printed, seconds, rows_compared) = Default::default();
        Self {
            recorder: global.recorder.clone(),
            format,
            quiet,
            verbose: global.verbose > 0,
            brief: Brief::default(),
            deploy_began: None,
            style,
            hidden: None,
            live,
            kept,
            waited,
            hints: HashSet::new(),
            printed,
            seconds,
            rows_compared,
            aborted: None,
            stall_overruns: Vec::new(),
            has_copied: false,
            standing: None,
            is_closed: false,
        }
    }

    /// The view of `migrate`: one log for all statements of the tool.
    pub(crate) fn of_deploy(global: &Global) -> Self {
        let view = Self::new(RunFormat::Human, global);
        Self { brief: Brief::below_statement_lines(), deploy_began: Some(Instant::now()), ..view }
    }

    pub(crate) fn leave_terminal_to_tool(&mut self) {
        if self.live.is_some() && self.deploy_began.is_some() {
            self.hidden.get_or_insert_with(live_view::pause);
        }
    }

    /// A watch that reports in the format of this view.
    pub(crate) fn hang_watch<'a>(&self, connector: &'a Connector) -> HangWatch<'a> {
        let view = match self.format {
            RunFormat::Human | RunFormat::Sql => HangView::Human,
            RunFormat::Ndjson => HangView::Ndjson,
        };
        HangWatch::new(connector, self.recorder.clone(), Box::new(view))
    }

    /// Writes an event's text, and notes whether anybody is left to read it. Under `nohup` nobody has to be.
    fn write(&mut self, mut stream: impl Write, text: &str) {
        let written = stream.write_all(text.as_bytes()).and_then(|()| stream.flush());
        let is_closed = |error: std::io::Error| {
            error.kind() == ErrorKind::BrokenPipe || error.raw_os_error() == Some(nix::errno::Errno::EIO as i32)
        };
        self.is_closed |= written.is_err_and(is_closed) && !ignores_hangup();
    }

    /// An event for people: a line, unless the picture shows it.
    fn show(&mut self, event: &Stamped) {
        let is_output = matches!(event.event, Event::Upgrade { event: UpgradeEvent::Output { .. }, .. });
        let is_repeated = match &event.event {
            Event::Hint { node, text } => !self.hints.insert((node.clone(), text.clone())),
            _ => false,
        };
        if (is_output || is_repeated) && !self.verbose {
            return;
        }
        let line = if self.verbose { show(event, self.style) } else { self.brief.show(event, self.style) };
        // The end has a table of where it stands.
        match line.filter(|_| !self.quiet && !matches!(event.event, Event::Standing(_))) {
            Some(Line::Log(text)) if self.live.is_some() && (is_output || self.keeps_line_of(&event.event)) => {
                self.keep(text);
            }
            _ if self.live.is_some() => {}
            // What goes on needs a line now and then, to show that it does.
            Some(Line::Progress(_)) if event.at - self.printed < QUIET_LOG_SECONDS => {}
            Some(Line::Log(text) | Line::Progress(text)) => {
                self.print(&text, event.at);
            }
            None => {}
        }
    }

    fn print(&mut self, line: &str, at: f64) {
        self.printed = at;
        live_view::clear();
        self.write(anstream::stderr(), &format!("{}\n", report::page(line)));
    }

    /// Lets a line outlast the picture. Under `migrate` it cannot wait for the end: it belongs among the tool's own lines.
    fn keep(&mut self, line: String) {
        self.kept.push(line);
        if self.deploy_began.is_some() || self.kept.len() >= MAX_KEPT_LINES {
            self.print_kept();
        }
    }

    fn print_kept(&mut self) {
        for line in self.kept.drain(..) {
            output::note(&output::for_terminal(&std::io::stderr(), &line, INDENT));
        }
    }

    /// With `--detach`: says which run has begun, and leaves the terminal.
    fn detach(&mut self, run: &str) {
        let Some(parent) = detach::parent() else { return };
        self.clear();
        if self.format == RunFormat::Human {
            let _ = output::print(run);
            if !self.quiet {
                output::note("The run goes on in the background. `schema status --follow` shows it.");
            }
        }
        match detach::leave_terminal(parent) {
            Ok(()) => self.is_closed = false,
            Err(error) => tracing::warn!("The run could not leave the terminal, and stays here: {error}."),
        }
    }

    /// The picture goes; what matters of it stays.
    pub(crate) fn clear(&mut self) {
        self.hidden = None;
        self.live = None;
        self.print_kept();
    }

    /// Whether a line of this event is to stay when the picture goes.
    fn keeps_line_of(&mut self, event: &Event) -> bool {
        if let Event::Waiting { text } = event {
            return std::mem::replace(&mut self.waited, text.clone()) != *text;
        }
        matters_after_run(event)
    }

    /// Prints how the command ended, and returns its exit code.
    pub(crate) fn end(mut self, ended: Result<Ended, Failure>) -> Result<ExitCode, Failure> {
        match self.report_if_failed(ended)? {
            Ended::Ran(ending) => Ok(self.finish(&ending)),
            Ended::Idle(text) => self.finish_idle(&text),
        }
    }

    /// Ends without a run: nothing was to be done.
    pub(crate) fn finish_idle(mut self, text: &str) -> Result<ExitCode, Failure> {
        self.clear();
        match self.format {
            RunFormat::Human => output::print_folded(text)?,
            RunFormat::Sql if self.quiet => {}
            RunFormat::Sql => output::note(text),
            RunFormat::Ndjson => engine::report_end(ExitCode::Done, text, &mut self),
        }
        Ok(ExitCode::Done)
    }

    /// Hands on what was done, or why nothing was; who reads events learns that there will be no more.
    pub(crate) fn report_if_failed<T>(&mut self, done: Result<T, Failure>) -> Result<T, Failure> {
        if let Err(failure) = &done {
            self.clear();
            engine::report_refusal(failure, self);
        }
        done
    }

    /// Prints what the runs since the last call have cost the clients.
    fn report_aborts(&mut self) {
        self.stall_overruns.drain(..).for_each(|text| output::note(&text));
        if let Some(Aborts { transactions, usual_per_hour }) = self.aborted.take()
            && transactions > 0
            && !self.quiet
        {
            let usually = match usual_per_hour {
                0 => String::new(),
                usual => format!(" Without a change they abort about {usual} an hour."),
            };
            let aborted = report::count(transactions, "transaction");
            output::note(&format!("The nodes aborted {aborted} during the change (error 1213).{usually}"));
        }
    }

    /// Prints the summary of a `migrate` that ends with `exit_code`.
    pub(crate) fn finish_deploy(&mut self, deploy: &Deploy, exit_code: i32) {
        self.report_aborts();
        if !self.quiet {
            output::note(&deploy_summary(deploy, exit_code, self.style));
        }
    }

    /// Prints how a schema change ended, and returns the exit code.
    pub(crate) fn finish(mut self, ending: &Ending) -> ExitCode {
        self.clear();
        if self.format == RunFormat::Human {
            self.report_aborts();
            let (seconds, standing, style) =
                (self.seconds.as_ref(), self.standing.as_ref(), super::screen::of_stdout());
            output::print_last_word(&with_pasteable_commands(&answer(
                ending,
                seconds,
                &self.rows_compared,
                standing,
                style,
            )));
            if self.has_copied && ending.outcome == Outcome::Done {
                output::print_last_word(&format!("  {COPY_PROVEN}"));
            }
        }
        ending.outcome.code()
    }

    /// Prints how an upgrade ended. Who reads events gets one `run_finished`, wherever it ended.
    pub(crate) fn finish_upgrade(mut self, ended: Result<String, Failure>) -> Result<ExitCode, Failure> {
        self.clear();
        match (self.format, &ended) {
            (RunFormat::Human, Ok(report)) => output::print_last_word(report),
            _ if self.seconds.is_some() => {}
            (_, Ok(report)) => engine::upgrade::report_end(ExitCode::Done, report.trim(), &mut self),
            (_, Err(failure)) => engine::upgrade::report_end(failure.code, &failure.message, &mut self),
        }
        ended.map(|_| ExitCode::Done)
    }
}

impl Listener for RunView {
    fn recorder(&self) -> Recorder {
        self.recorder.clone()
    }

    fn is_gone(&self) -> bool {
        self.is_closed
    }

    fn tool_statement(&mut self, plan: &Plan) {
        let Some(began) = self.deploy_began.filter(|_| !self.quiet) else { return };
        let at = began.elapsed().as_secs_f64();
        let line = statement_line(plan, at, self.style);
        if self.live.is_some() { self.keep(line) } else { self.print(&line, at) }
    }
}

impl EventSink for RunView {
    fn event(&mut self, event: &Stamped) {
        match &event.event {
            Event::RunFinished { seconds, rows_compared, aborted, stall_overrun, .. } => {
                match stall_overrun {
                    // Only here does it stand below the line of its statement.
                    Some(text) if self.deploy_began.is_some() => output::note(text),
                    overrun => self.stall_overruns.extend(overrun.clone()),
                }
                // `migrate` has a run for each statement. Only the first knows the usual rate without them.
                if let Some(more) = *aborted {
                    self.aborted.get_or_insert(Aborts { transactions: 0, ..more }).transactions += more.transactions;
                }
                self.leave_terminal_to_tool();
                self.seconds = Some(seconds.clone());
                self.rows_compared.clone_from(rows_compared);
            }
            Event::Upgrade { event: UpgradeEvent::RunFinished { .. }, .. } => self.seconds = Some(Seconds::default()),
            Event::Standing(standing) => self.standing = Some(standing.clone()),
            Event::QueryResult { columns, rows, .. } if self.format == RunFormat::Human => {
                let _paused = live_view::pause();
                return self.write(std::io::stdout().lock(), &crate::report::run::query_result(columns, rows));
            }
            other => self.has_copied |= other.begins_copy(),
        }
        match self.format {
            RunFormat::Ndjson => self.write(std::io::stdout().lock(), &ndjson(event)),
            RunFormat::Human | RunFormat::Sql => match self.deploy_began {
                Some(began) => self.show(&Stamped { at: began.elapsed().as_secs_f64(), ..event.clone() }),
                None => self.show(event),
            },
        }
        if let Event::RunStarted { .. } = event.event {
            self.hidden = None;
            self.detach(&event.run);
        }
    }
}
