//! What a run leaves for whoever looks at it, while it goes on or later: what each node was at, what happened, and how
//! the cluster did meanwhile.
//!
//! Times are seconds since 1970 in UTC, by the clock of the host that the run was started on.

mod meter;
mod progress;
mod segments;

use serde::{Deserialize, Serialize};

use super::Style;
use super::run::{Line, words};
use crate::event::{Event, Stamped, UpgradeEvent};
use crate::plan::SentSql;
use crate::plan::check::Finding;
use crate::upgrade::Step;

pub use meter::{Meter, Point, Pulse, Reading};
pub use progress::{End, Row, RunProgress};
pub use segments::Segment;
pub(crate) use segments::{segments, upgrade_segments};

/// What a node does.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Stage {
    /// The node is in rotation, and nothing happens to it.
    #[default]
    Serving,
    /// The node leaves the load balancers; its last sessions end.
    Draining,
    /// The statement runs on the node.
    Changing,
    /// A table is copied through the node, which serves meanwhile.
    Copying,
    /// The node's server is down while it gets new binaries.
    Down,
    /// The node applies what the others wrote meanwhile.
    CatchingUp,
    /// The node serves again for a while, before the next node's turn.
    Settling,
    /// The node's statement has failed, or the node is lost; it is out of service.
    Failed,
}

impl Stage {
    /// All of them, in the order in which a node goes through them.
    pub const ALL: [Self; 8] = [
        Self::Serving,
        Self::Draining,
        Self::Changing,
        Self::Copying,
        Self::Down,
        Self::CatchingUp,
        Self::Settling,
        Self::Failed,
    ];

    /// Whether a node in this stage serves the application.
    pub const fn serves(self) -> bool {
        matches!(self, Self::Serving | Self::Copying | Self::Settling)
    }

    pub const fn words(self) -> &'static str {
        match self {
            Self::Serving => "in service",
            Self::Draining => "draining",
            Self::Changing => "changing",
            Self::Copying => "copying",
            Self::Down => "new binaries",
            Self::CatchingUp => "catching up",
            Self::Settling => "settling",
            Self::Failed => "failed",
        }
    }
}

/// What a node is at in a step of an upgrade; `None` where that changes nothing.
pub(crate) fn stage_of(step: Step) -> Option<Stage> {
    Some(match step {
        Step::Drain => Stage::Draining,
        Step::Stop | Step::Install | Step::Configure | Step::Reboot | Step::Start => Stage::Down,
        Step::Join | Step::ReadLog | Step::UpgradeTables | Step::Verify | Step::CatchUp => Stage::CatchingUp,
        Step::Settle => Stage::Settling,
        _ => return None,
    })
}

/// What an upgrade waits for in a step.
pub(crate) fn wait_description(step: Step, node: &str) -> String {
    match step {
        Step::Check | Step::Health => "looking at the nodes".to_owned(),
        Step::Capture => format!("writing down the state of {node}"),
        Step::Prepare => format!("preparing {node}, which still serves"),
        Step::Drain => format!("waiting for the clients of {node} to leave"),
        Step::Stop => format!("the server of {node} stops"),
        Step::Install => format!("installing the new binaries on {node}"),
        Step::Configure => format!("checking the configuration of {node}"),
        Step::Reboot => format!("the host of {node} reboots"),
        Step::Start => format!("the server of {node} starts"),
        Step::Join => format!("{node} gets what it missed"),
        Step::ReadLog => format!("reading the error log of {node}"),
        Step::UpgradeTables => format!("upgrading the system tables of {node}"),
        Step::Verify => format!("comparing {node} with how it was"),
        Step::CatchUp => format!("{node} applies the write sets that it missed"),
        Step::Admit => format!("giving {node} back to the load balancers"),
        Step::Settle => format!("{node} serves for a while before the next node goes"),
    }
}

/// What the run as a whole does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Activity {
    Working,
    /// The run waits for `schema resume`.
    Paused,
    /// The run waits for its window.
    OutsideWindow,
    /// No process works on the run.
    Stopped,
}

/// How a note is to be taken.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Tone {
    /// An ordinary event.
    #[default]
    Plain,
    /// A person should know.
    Warn,
    /// Something failed.
    Bad,
}

/// Something that happened, small enough to be kept.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Note {
    /// When the event happened.
    pub at: f64,
    /// The node, if the note is about one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// What the node is at from now on; all nodes where none is named.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stage: Option<Stage>,
    /// What the run does from now on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub activity: Option<Activity>,
    /// How serious the note is.
    #[serde(default, skip_serializing_if = "is_plain")]
    pub tone: Tone,
    /// In words; empty when the stage says it all.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub text: String,
}

#[allow(clippy::trivially_copy_pass_by_ref, reason = "serde asks for a reference")]
fn is_plain(tone: &Tone) -> bool {
    *tone == Tone::Plain
}

/// A part of what a run has written down: notes, and how the cluster did.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Chunk {
    /// The user who ran it, and from where. Only the first part of each process says so.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub by: String,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<Note>,
    /// What the checks before the run have found.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub checks: Vec<Finding>,
    /// The statements that were sent, or answered, since the last part.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub sent: Vec<SentSql>,
    /// The second from which the points count.
    #[serde(default)]
    pub from: u64,
    /// The nodes, in the order of the points' readings.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub nodes: Vec<String>,
    /// How the cluster did.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub points: Vec<Point>,
}

/// What is kept of an event. `None` for those that only say that something goes on.
pub fn note(event: &Stamped, at: f64) -> Option<Note> {
    // What the site's commands print may be long, and is for the log alone.
    if let Event::Upgrade { event: UpgradeEvent::Output { .. }, .. } = event.event {
        return None;
    }
    let text = match words(event, Style::plain(u16::MAX)) {
        Some(Line::Log(text)) => text,
        Some(Line::Progress(_)) | None => String::new(),
    };
    let (node, stage) = node_and_stage(&event.event);
    let tone = match &event.event {
        Event::DdlFinished { error: Some(_), .. } | Event::ToiFinished { error: Some(_), .. } => Tone::Bad,
        Event::Hang(_) => Tone::Bad,
        Event::Retry { .. } | Event::Waiting { .. } | Event::Hint { .. } | Event::Check { ok: false, .. } => Tone::Warn,
        Event::Upgrade { event: UpgradeEvent::StepFailed { .. }, .. } => Tone::Bad,
        Event::Upgrade { event: UpgradeEvent::BadLine { .. }, .. } => Tone::Warn,
        _ => Tone::Plain,
    };
    let activity = match &event.event {
        Event::Paused { until: Some(_), .. } => Some(Activity::OutsideWindow),
        Event::Paused { .. } => Some(Activity::Paused),
        Event::Resumed { .. } => Some(Activity::Working),
        _ => None,
    };
    (stage.is_some() || !text.is_empty()).then(|| Note {
        at,
        node: node.map(str::to_owned),
        stage,
        activity,
        tone,
        text,
    })
}

/// The node that an event is about, and what it is at from then on.
fn node_and_stage(event: &Event) -> (Option<&str>, Option<Stage>) {
    let (node, stage) = match event {
        Event::DrainStarted { node } => (node, Some(Stage::Draining)),
        Event::RowsStarted { node, .. } if event.begins_copy() => (node, Some(Stage::Copying)),
        Event::DdlStarted { node, .. } => (node, Some(Stage::Changing)),
        Event::DdlFinished { node, error: Some(_), .. } => (node, Some(Stage::Failed)),
        Event::DdlFinished { node, .. } | Event::CaughtUp { node, .. } => (node, Some(Stage::CatchingUp)),
        Event::Admitted { node, .. } => (node, Some(Stage::Serving)),
        Event::Settling { node, .. } => (node, Some(Stage::Settling)),
        Event::Drained { node, .. } | Event::RsuProven { node, .. } => (node, None),
        Event::ToiSent { .. } => return (None, Some(Stage::Changing)),
        Event::ToiFinished { .. } => return (None, Some(Stage::Serving)),
        Event::Hint { node: Some(node), .. } => (node, None),
        Event::Upgrade { event, node: Some(node), .. } => match event {
            UpgradeEvent::StepStarted { step } => (node, stage_of(*step)),
            UpgradeEvent::PutBack | UpgradeEvent::Settled => (node, Some(Stage::Serving)),
            UpgradeEvent::StepFailed { .. } => (node, Some(Stage::Failed)),
            _ => (node, None),
        },
        _ => return (None, None),
    };
    (Some(node), stage)
}
