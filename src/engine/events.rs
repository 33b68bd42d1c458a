//! What those hear who read events, also where there is no run.

use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::Instant;

use crate::failure::{ExitCode, Failure};
use crate::plan::check::{Finding, Verdict};
use crate::run::{EVENT_VERSION, Event, EventSink, Outcome, Seconds, Stamped};

/// How often it is said once more that something is still waited for.
const WAITING_AGAIN: Duration = Duration::from_secs(10);

/// Reports an event with the time that it is now.
pub(super) fn stamp(sink: &mut dyn EventSink, run: &str, started: Instant, event: Event) {
    let now = jiff::Timestamp::now();
    let at = started.elapsed().as_secs_f64();
    sink.event(&Stamped { v: EVENT_VERSION, ts: format!("{now:.3}"), run: run.to_owned(), at, event });
}

/// The listeners for a run's progress, and the measurements of its statements.
pub(super) struct Reporter<'a> {
    sink: &'a mut dyn EventSink,
    /// The run's id, once it has one.
    pub(super) run: String,
    started: Instant,
    /// What the run was last said to wait for, and when.
    waiting: Option<(String, Instant)>,
    /// How long the last statement took that worked on one node.
    pub(super) last_ddl: Duration,
    /// How long each statement took on each node, for the estimates of later plans.
    pub(super) measured: Vec<Value>,
}

impl<'a> Reporter<'a> {
    pub(super) fn new(sink: &'a mut dyn EventSink) -> Self {
        let (run, started) = (String::new(), Instant::now());
        Self { sink, run, started, waiting: None, last_ddl: Duration::ZERO, measured: Vec::new() }
    }

    /// Reports an event.
    pub(super) fn tell(&mut self, event: Event) {
        match &event {
            Event::DdlFinished { node, statement, seconds, error: None, .. } => {
                self.last_ddl = Duration::from_secs_f64(*seconds);
                self.measured.push(json!({ "statement": statement, "node": node, "seconds": seconds }));
            }
            Event::ToiFinished { statement, seconds, error: None } => {
                self.measured.push(json!({ "statement": statement, "seconds": seconds }));
            }
            _ => {}
        }
        stamp(self.sink, &self.run, self.started, event);
    }

    pub(super) fn hint(&mut self, text: impl Into<String>) {
        self.tell(Event::Hint { text: text.into() });
    }

    /// Reports what the run waits for: when it is something new, and now and then.
    pub(super) fn tell_waiting(&mut self, why: &str) {
        let known = self.waiting.as_ref().is_some_and(|(text, at)| text == why && at.elapsed() < WAITING_AGAIN);
        if !known {
            self.waiting = Some((why.to_owned(), Instant::now()));
            self.tell(Event::Waiting { text: why.to_owned() });
        }
    }

    /// Seconds since the run began.
    pub(super) fn elapsed(&self) -> f64 {
        self.started.elapsed().as_secs_f64()
    }
}

/// Reports what the checks before a run have found, as `check` events.
pub(crate) fn tell_checks(findings: &[Finding], sink: &mut dyn EventSink) {
    for finding in findings {
        let ok = finding.verdict <= Verdict::Warned;
        let event =
            Event::Check { check: finding.check.clone(), node: finding.node.clone(), ok, text: finding.saw.clone() };
        stamp(sink, "", Instant::now(), event);
    }
}

/// Reports that a run has ended before it began, for those who read events only.
pub(crate) fn tell_refusal(failure: &Failure, sink: &mut dyn EventSink) {
    ended(Outcome::of_failure(failure.code), failure.code, &failure.message, sink);
}

/// Reports that there was nothing to run, for those who read events only.
pub(crate) fn tell_end(outcome: Outcome, text: &str, sink: &mut dyn EventSink) {
    ended(outcome, outcome.code(), text, sink);
}

fn ended(outcome: Outcome, code: ExitCode, text: &str, sink: &mut dyn EventSink) {
    let (text, exit_code, seconds) = (text.to_owned(), code.number(), Seconds::default());
    stamp(sink, "", Instant::now(), Event::RunFinished { outcome, exit_code, text, left: Vec::new(), seconds });
}

/// Listens to nothing.
pub(super) struct NoSink;

impl EventSink for NoSink {
    fn event(&mut self, _: &Stamped) {}
}
