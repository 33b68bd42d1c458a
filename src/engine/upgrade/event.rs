//! What happens during an upgrade, for people and for programs.

use serde::Serialize;
use serde_json::{Map, Value, json};

use crate::failure::{ExitCode, Failure};
use crate::plan::check::Verdict;
use crate::run::{Outcome, RunState};
use crate::upgrade::{Severity, Step, TransferForecast, VerdictWord};

/// What happened, with what a program may want to know of it.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
#[allow(missing_docs, reason = "docs/upgrade.md lists them")]
pub enum EventKind {
    RunStarted {
        target: String,
        nodes: Vec<String>,
    },
    Check {
        code: String,
        #[serde(with = "VerdictWord")]
        finding: Verdict,
    },
    StepStarted {
        step: Step,
    },
    StepFailed {
        step: Step,
    },
    TransferForecast {
        forecast: TransferForecast,
        window_seconds: Option<f64>,
        away_seconds: f64,
    },
    StateCaptured,
    Prepared {
        seconds: f64,
    },
    DrainStarted,
    Drained {
        seconds: f64,
        closed: usize,
    },
    TimersShortened {
        nodes: Vec<String>,
    },
    ServerStopped {
        seconds: f64,
    },
    Installed {
        seconds: f64,
    },
    Configured,
    ServerStarted {
        seconds: f64,
    },
    JoinProgress {
        state: String,
        percent: Option<f64>,
    },
    Joined {
        transfer: &'static str,
        seconds: f64,
        write_sets: Option<u64>,
    },
    BadLine {
        severity: Severity,
    },
    LogRead,
    TablesUpgraded,
    Verified {
        version: String,
        provider: String,
    },
    CatchUpProgress {
        queue: Option<u64>,
    },
    CaughtUp,
    Admitted,
    Settled,
    Healthy,
    PutBack,
    Output {
        stderr: bool,
    },
    WatchStarted,
    Watched {
        flow_control_paused: f64,
        longest_queue: u64,
    },
    TimersRestored {
        nodes: Vec<String>,
    },
    Hint,
    /// The last event of a command. `outcome` is the journal's word for it, `times` says where the time went.
    RunFinished {
        outcome: RunState,
        exit_code: u8,
        #[serde(flatten)]
        times: Map<String, Value>,
    },
}

/// One event.
#[derive(Clone, Debug, PartialEq)]
pub struct UpgradeEvent {
    /// What happened.
    pub kind: EventKind,
    /// The node that it is about.
    pub node: Option<String>,
    /// The same in a sentence for people.
    pub text: String,
}

impl UpgradeEvent {
    /// An event about the whole run.
    pub fn run(kind: EventKind, text: impl Into<String>) -> Self {
        Self { kind, node: None, text: text.into() }
    }

    /// An event about a node.
    pub fn node(kind: EventKind, node: &str, text: impl Into<String>) -> Self {
        Self { node: Some(node.to_owned()), ..Self::run(kind, text) }
    }

    /// The end of a run.
    pub(super) fn finished(outcome: RunState, code: ExitCode, text: &str, times: Map<String, Value>) -> Self {
        Self::run(EventKind::RunFinished { outcome, exit_code: code.number(), times }, text)
    }

    /// The end of a command that came to its end before a run had begun, or without one.
    pub fn ended(ended: Result<&str, &Failure>) -> Self {
        let failure = match ended {
            Ok(text) => return Self::finished(RunState::Done, ExitCode::Done, text.trim(), Map::new()),
            Err(failure) => failure,
        };
        Self::finished(Outcome::of_failure(failure.code).into(), failure.code, &failure.message, Map::new())
    }

    /// The event as one line of ndjson.
    pub fn json(&self, run: Option<&str>, now: &str) -> Value {
        let kind = serde_json::to_value(&self.kind).unwrap_or_default();
        let mut line = json!({ "v": 1, "ts": now, "run": run, "kind": kind["kind"] });
        if let Some(node) = &self.node {
            line["node"] = json!(node);
        }
        line["text"] = json!(self.text);
        for (name, value) in kind.as_object().into_iter().flatten() {
            line[name] = value.clone();
        }
        line
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_event_is_a_line_for_programs() {
        let joined = EventKind::Joined { transfer: "full", seconds: 1.5, write_sets: None };
        let times = Map::from_iter([("wall_seconds".to_owned(), json!(2.0))]);
        for (event, expected) in [
            (
                UpgradeEvent::node(joined, "n1", "It is back."),
                r#""kind":"joined","node":"n1","text":"It is back.","transfer":"full","seconds":1.5,"write_sets":null}"#,
            ),
            (
                UpgradeEvent::node(EventKind::StepStarted { step: Step::ReadLog }, "n1", "read_log"),
                r#""kind":"step_started","node":"n1","text":"read_log","step":"read_log"}"#,
            ),
            (UpgradeEvent::run(EventKind::Hint, "Why."), r#""kind":"hint","text":"Why."}"#),
            (
                UpgradeEvent::finished(RunState::Stopped, ExitCode::Resumable, "Why.", times),
                r#""kind":"run_finished","text":"Why.","outcome":"stopped","exit_code":6,"wall_seconds":2.0}"#,
            ),
        ] {
            assert_eq!(event.json(Some("r"), "T").to_string(), format!(r#"{{"v":1,"ts":"T","run":"r",{expected}"#));
        }
    }
}
