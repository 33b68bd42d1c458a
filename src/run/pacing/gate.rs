//! Whether a run may pass a checkpoint now.

use std::time::Duration;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::Hold;
use super::steps::PacedStep;
use super::window::Calendar;
use crate::text::seconds;

/// What other commands have asked of the process that holds the lease. It ends with that process.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Requests {
    /// Wait at the next checkpoint. A run that reaches a hold sets this itself, so `schema resume` releases holds and pauses
    /// alike.
    pub pause: bool,
    /// Stop at the next checkpoint. Names who asked for it.
    pub stop: Option<String>,
    /// The maintenance window no longer applies.
    pub ignore_window: bool,
    /// Overrides the run's own throttle, in percent.
    pub throttle: Option<u8>,
    /// Overrides the run's own limit on replica lag; zero means no limit.
    pub max_replica_lag: Option<Duration>,
}

/// Why a run is waiting, as it reports to other commands.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Wait {
    /// `pause`, `hold`, `window` or `node`.
    pub reason: String,
    /// Where the run waits and why, in a sentence.
    pub text: String,
}

impl Wait {
    /// The reason of a copy that waits for a node. That can be in the middle of a step, so no other run may pass it.
    pub(crate) const FOR_NODE: &str = "node";
}

/// Why a run does not pass a checkpoint.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Reason {
    /// `schema pause`.
    Pause,
    /// `--hold-before`.
    Hold(Hold),
    /// The step would not end within the window, which opens next at this time.
    Window(Timestamp),
    /// The run is to stop, for this cause.
    Stop(String),
}

/// Decides at each checkpoint of one process. It keeps no deadline, so a clock that jumps is simply the new time.
#[derive(Clone, Debug, Default)]
pub(crate) struct Gate {
    holds: Vec<Hold>,
    calendar: Option<Calendar>,
    /// The step whose hold has become a request to pause, and whether that is still in force.
    held: Option<(String, bool)>,
}

impl Gate {
    pub(crate) fn new(holds: Vec<Hold>, calendar: Option<Calendar>) -> Self {
        Self { holds, calendar, held: None }
    }

    /// Why the step may not begin now. Holds and pauses come before the window, so that a person can release them by day.
    pub(crate) fn reason_to_wait(&mut self, step: &PacedStep, requests: &Requests, now: Timestamp) -> Option<Reason> {
        if let Some(who) = &requests.stop {
            return Some(Reason::Stop(format!("Stopped by `schema abort` of {who}.")));
        }
        if let Some(hold) = step.holds.iter().find(|hold| self.holds.contains(hold)) {
            match self.held.as_mut().filter(|(name, _)| *name == step.name) {
                Some((_, in_force)) if !(*in_force && requests.pause) => *in_force = false,
                _ => return Some(Reason::Hold(*hold)),
            }
        }
        if requests.pause {
            return Some(Reason::Pause);
        }
        let calendar = self.calendar.as_ref().filter(|_| !requests.ignore_window)?;
        match calendar.first_opening_with_room(now, step.window_seconds_needed()) {
            Some(opening) => (opening.from > now).then_some(Reason::Window(opening.from)),
            None => Some(Reason::Stop(format!(
                "No window is long enough for {}: it may take {}. `schema resume --ignore-window` runs it now.",
                step.name,
                seconds(step.window_seconds_needed())
            ))),
        }
    }

    /// Notes that the hold before `step` is now a pause request in the journal. Only from then on can it be released.
    pub(crate) fn record_hold_before(&mut self, step: &PacedStep) {
        self.held = Some((step.name.clone(), true));
    }

    /// Describes why the run waits before `step`; `None` for a stop.
    pub(crate) fn describe(&self, reason: &Reason, step: &PacedStep) -> Option<Wait> {
        let name = &step.name;
        let (reason, text) = match reason {
            Reason::Stop(_) => return None,
            Reason::Pause => ("pause", format!("Paused before {name}.")),
            Reason::Hold(hold) => ("hold", format!("Held before {name} (--hold-before {}).", hold.name())),
            Reason::Window(opens) => {
                let calendar = self.calendar.as_ref()?;
                ("window", format!("Waiting for the window at {}, before {name}.", calendar.show(*opens)))
            }
        };
        Some(Wait { reason: reason.to_owned(), text })
    }
}
