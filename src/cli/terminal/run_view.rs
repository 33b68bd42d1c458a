//! Where the events of a run go: a picture or lines for people on stderr, or NDJSON on stdout.

use super::live_view::Live;
use super::output;
use crate::cli::Global;
use crate::engine::{self, Listener, Recorder, now};
use crate::event::{Event, EventSink, Seconds, Stamped, UpgradeEvent};
use crate::failure::{ExitCode, Failure};
use crate::report::Style;
use crate::report::run::{Line, answer, matters, ndjson, show};
use crate::run::Ending;

/// How long a log without a picture says nothing about something that merely goes on. Seconds.
const QUIET: f64 = 10.0;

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
}

/// Prints a run's events.
pub(crate) struct RunView {
    recorder: Recorder,
    format: RunFormat,
    quiet: bool,
    style: Style,
    live: Option<Live>,
    /// The lines that stay on the terminal when the picture goes.
    kept: Vec<String>,
    /// What was waited for last: the same is kept once.
    waited: String,
    /// When the last line was printed, in seconds since the run began.
    printed: f64,
    /// Where the time went, once a run has reported its end.
    seconds: Option<Seconds>,
    /// The tables whose rows it has compared.
    rows_compared: Vec<String>,
}

impl RunView {
    /// Begins to draw the run, where stderr is a terminal.
    pub(crate) fn new(format: RunFormat, global: &Global) -> Self {
        let (recorder, quiet) = (global.recorder.clone(), global.quiet);
        let draws = format == RunFormat::Human && !quiet;
        let live = if draws { Live::start(move || (recorder.board(), now())) } else { None };
        let style = super::screen::of_stderr();
        let (kept, waited, printed, seconds, rows_compared) = Default::default();
        Self {
            recorder: global.recorder.clone(),
            format,
            quiet,
            style,
            live,
            kept,
            waited,
            printed,
            seconds,
            rows_compared,
        }
    }

    /// The picture goes; what matters of it stays.
    pub(crate) fn clear(&mut self) {
        self.live = None;
        for line in self.kept.drain(..) {
            output::note(&output::for_terminal(&std::io::stderr(), &line, INDENT));
        }
    }

    /// Whether a line of this event is to stay when the picture goes.
    fn keeps(&mut self, event: &Event) -> bool {
        if let Event::Waiting { text } = event {
            return std::mem::replace(&mut self.waited, text.clone()) != *text;
        }
        matters(event)
    }

    /// Ends without a run: nothing was to be done.
    pub(crate) fn finish_idle(mut self, text: &str) -> Result<ExitCode, Failure> {
        self.clear();
        match self.format {
            RunFormat::Human => output::print(text)?,
            RunFormat::Ndjson => engine::report_end(ExitCode::Done, text, &mut self),
        }
        Ok(ExitCode::Done)
    }

    /// Hands on what was done, or why nothing was; who reads events learns that there will be no more.
    pub(crate) fn pass_on<T>(&mut self, done: Result<T, Failure>) -> Result<T, Failure> {
        if let Err(failure) = &done {
            self.clear();
            engine::report_refusal(failure, self);
        }
        done
    }

    /// Prints how a schema change ended, and returns the exit code.
    pub(crate) fn finish(mut self, ending: &Ending) -> ExitCode {
        self.clear();
        if self.format == RunFormat::Human {
            output::print_last_word(&answer(
                ending,
                self.seconds.as_ref(),
                &self.rows_compared,
                super::screen::of_stdout(),
            ));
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
}

impl EventSink for RunView {
    fn event(&mut self, event: &Stamped) {
        match &event.event {
            Event::RunFinished { seconds, rows_compared, .. } => {
                self.seconds = Some(seconds.clone());
                self.rows_compared.clone_from(rows_compared);
            }
            Event::Upgrade { event: UpgradeEvent::RunFinished { .. }, .. } => self.seconds = Some(Seconds::default()),
            _ => {}
        }
        if self.format == RunFormat::Ndjson {
            // A reader who has gone away misses the rest; the run goes on.
            let _ = output::print_exactly(&ndjson(event));
            return;
        }
        match show(event, self.style).filter(|_| !self.quiet) {
            Some(Line::Log(text)) if self.live.is_some() && self.keeps(&event.event) => self.kept.push(text),
            _ if self.live.is_some() => {}
            // What goes on needs a line now and then, to show that it does.
            Some(Line::Progress(_)) if event.at - self.printed < QUIET => {}
            Some(Line::Log(text) | Line::Progress(text)) => {
                self.printed = event.at;
                output::note(&text);
            }
            None => {}
        }
    }
}
