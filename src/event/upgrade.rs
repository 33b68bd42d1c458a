//! What happens only in an upgrade.

use serde::Serialize;
use serde_json::{Map, Value};

use crate::plan::check::Verdict;
use crate::run::RunState;
use crate::upgrade::{Severity, Step, TransferForecast, VerdictWord};

/// What happened, with what a program may want to know of it.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
#[allow(missing_docs, reason = "docs/guides/monitoring.md lists them")]
pub enum UpgradeEvent {
    Check {
        code: String,
        #[serde(with = "VerdictWord")]
        finding: Verdict,
    },
    StepStarted {
        step: Step,
    },
    /// A step is still under way.
    StepContinues {
        step: Step,
        seconds: f64,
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
    Rebooted {
        seconds: f64,
    },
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
    /// The last event of a command. `outcome` is the journal's word for it, `times` says where the time went.
    RunFinished {
        outcome: RunState,
        exit_code: u8,
        #[serde(flatten)]
        times: Map<String, Value>,
    },
}
