//! Sends the events of a run to the recorder and to whoever listens.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use tokio::time::Instant;

use super::recorder::{Recorder, stamped};
use crate::event::{Event, EventSink, Seconds, Stamped};
use crate::failure::{ExitCode, Failure};
use crate::plan::Plan;
use crate::plan::check::{Finding, Verdict};
use crate::run::Outcome;

/// The interval at which an unchanged waiting message is repeated.
const WAIT_REPEAT_INTERVAL: Duration = Duration::from_secs(10);

/// The receiver of a run's events, such as the terminal.
pub trait Listener: EventSink {
    /// The recorder from which the listener reads the run's status. The default is a new one that only the run uses.
    fn recorder(&self) -> Recorder {
        Recorder::default()
    }

    /// Whether the terminal or pipe that it writes to was closed, so that the run is to stop.
    fn is_gone(&self) -> bool {
        false
    }

    /// Under `migrate`: this plan carries out the next statement of the tool.
    fn tool_statement(&mut self, _plan: &Plan) {}
}

/// Reports the events of one run. Clones report to the same listeners.
#[derive(Clone)]
pub(crate) struct Reporter<'a> {
    pub(crate) recorder: Recorder,
    sink: Rc<RefCell<&'a mut dyn Listener>>,
    run: String,
    started: Instant,
    /// The last waiting message, and when it was reported.
    waiting: Option<(String, Instant)>,
}

impl<'a> Reporter<'a> {
    pub(crate) fn new(run: &str, sink: &'a mut dyn Listener) -> Self {
        let (recorder, sink) = (sink.recorder(), Rc::new(RefCell::new(sink)));
        Self { recorder, sink, run: run.to_owned(), started: Instant::now(), waiting: None }
    }

    pub(crate) fn run_id(&self) -> &str {
        &self.run
    }

    pub(crate) fn report(&self, event: Event) {
        let event = stamped(&self.run, self.elapsed(), event);
        self.recorder.event(&event);
        self.sink.borrow_mut().event(&event);
    }

    /// Reports an event to the listener alone, because it holds values of rows.
    pub(crate) fn show(&self, event: Event) {
        self.sink.borrow_mut().event(&stamped(&self.run, self.elapsed(), event));
    }

    pub(crate) fn hint(&self, text: impl Into<String>) {
        self.report(Event::Hint { node: None, text: text.into() });
    }

    pub(crate) fn hint_about(&self, node: &str, text: impl Into<String>) {
        self.report(Event::Hint { node: Some(node.to_owned()), text: text.into() });
    }

    /// Reports what the run waits for: when it is something new, and now and then.
    pub(crate) fn report_waiting(&mut self, why: &str) {
        let known = self.waiting.as_ref().is_some_and(|(text, at)| text == why && at.elapsed() < WAIT_REPEAT_INTERVAL);
        if !known {
            self.waiting = Some((why.to_owned(), Instant::now()));
            self.report(Event::Waiting { text: why.to_owned() });
        }
    }

    /// Awaits work that has no progress to show, and says every few seconds that it goes on.
    pub(crate) async fn report_while_awaiting<T>(&mut self, what: &str, work: impl Future<Output = T>) -> T {
        const INTERVAL: Duration = Duration::from_secs(5);
        let (mut work, began) = (std::pin::pin!(work), Instant::now());
        loop {
            match tokio::time::timeout(INTERVAL, &mut work).await {
                Ok(done) => return done,
                Err(_) => self.report_waiting(&format!("{what}, for {} s now.", began.elapsed().as_secs())),
            }
        }
    }

    pub(crate) fn is_sink_gone(&self) -> bool {
        self.sink.borrow().is_gone()
    }

    /// Seconds since the run began.
    pub(crate) fn elapsed(&self) -> f64 {
        self.started.elapsed().as_secs_f64()
    }
}

/// Reports an event before a run has begun, or where there is none.
pub(crate) fn report_without_run(event: Event, sink: &mut dyn EventSink) {
    sink.event(&stamped("", 0.0, event));
}

/// Reports what the checks before a run have found, as `check` events.
pub(crate) fn report_checks(findings: &[Finding], sink: &mut dyn EventSink) {
    for Finding { check, verdict, node, saw, .. } in findings.iter().cloned() {
        report_without_run(Event::Check { check, node, ok: verdict <= Verdict::Warned, text: saw }, sink);
    }
}

/// Reports that a run has ended before it began, for those who read events only.
pub(crate) fn report_refusal(failure: &Failure, sink: &mut dyn EventSink) {
    report_end(failure.code, &failure.message, sink);
}

/// Reports the end of a command without a run, for those who read events only.
pub(crate) fn report_end(code: ExitCode, text: &str, sink: &mut dyn EventSink) {
    let (outcome, exit_code, seconds) = (Outcome::without_run(code), code.number(), Seconds::default());
    report_without_run(
        Event::RunFinished {
            outcome,
            exit_code,
            text: text.to_owned(),
            left: Vec::new(),
            seconds,
            rows_compared: Vec::new(),
            aborted: None,
            stall_overrun: None,
            statements: Vec::new(),
        },
        sink,
    );
}

/// A listener that discards all events.
pub(crate) struct NoSink;

impl EventSink for NoSink {
    fn event(&mut self, _: &Stamped) {}
}

impl Listener for NoSink {}
