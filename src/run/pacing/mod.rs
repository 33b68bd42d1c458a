//! When a run may go on: windows, holds, pauses and the throttle. The time and the requests are given to it.
//!
//! A node in RSU cannot wait, because its apply queue grows. So a run waits only at checkpoints, where all nodes serve.

mod forecast;
mod gate;
mod steps;
mod window;

use std::time::Duration;

use serde::{Deserialize, Serialize};

pub(crate) use forecast::forecast;
pub(crate) use gate::{Gate, Reason};
pub use gate::{Requests, Wait};
pub(crate) use steps::PacedStep;
pub(crate) use window::Calendar;
pub use window::Window;

/// The key under which the journal's plan of a run holds its [`Pacing`].
const KEY: &str = "pacing";

/// A place at which a run waits for `schema resume`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Hold {
    /// Before a copy takes the place of its table or column.
    Swap,
    /// Before a statement destroys data.
    DataLoss,
    /// Before each node is drained.
    Node,
}

impl Hold {
    /// The name that `--hold-before` takes.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Swap => "swap",
            Self::DataLoss => "data-loss",
            Self::Node => "node",
        }
    }
}

/// When and how fast a run may work. The journal keeps it with the plan, for whoever resumes the run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Pacing {
    /// The times in which steps may run; `None` is always.
    pub window: Option<Window>,
    /// The points at which the run waits for `schema resume`.
    pub hold_before: Vec<Hold>,
    /// The percent of the time in which row changes and copies work; `None` is all of it.
    pub throttle: Option<u8>,
    /// The run waits while a replica lags by more than this.
    pub max_replica_lag: Option<Duration>,
    /// The replicas, as HOST:PORT. Empty: those that the nodes name.
    pub replicas: Vec<String>,
}

impl Pacing {
    /// Adds these settings to a plan's JSON for the journal. Default settings leave the JSON unchanged.
    pub(crate) fn store(&self, plan: &mut serde_json::Value) {
        if let (Some(plan), true) = (plan.as_object_mut(), *self != Self::default()) {
            plan.insert(KEY.to_owned(), serde_json::to_value(self).unwrap_or_default());
        }
    }

    /// Reads the settings that [`Pacing::store`] added to a plan's JSON.
    pub(crate) fn stored(plan: &serde_json::Value) -> Result<Self, serde_json::Error> {
        plan.get(KEY).map_or_else(|| Ok(Self::default()), Self::deserialize)
    }

    /// How long to sleep after a chunk that took `work`, to keep to the throttle.
    pub(crate) fn throttle_sleep(&self, requests: &Requests, work: Duration) -> Duration {
        let percent = u32::from(requests.throttle.or(self.throttle).unwrap_or(100).clamp(1, 100));
        work * (100 - percent) / percent
    }

    /// The limit for the lag of replicas that is in force.
    pub(crate) fn lag_limit(&self, requests: &Requests) -> Option<Duration> {
        requests.max_replica_lag.or(self.max_replica_lag).filter(|limit| !limit.is_zero())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_wins_over_what_the_run_began_with() {
        let second = Duration::from_secs(1);
        let pacing = Pacing { throttle: Some(25), max_replica_lag: Some(second), ..Pacing::default() };
        let none = Requests::default();
        assert_eq!(Pacing::default().throttle_sleep(&none, second), Duration::ZERO);
        assert_eq!((pacing.throttle_sleep(&none, second), pacing.lag_limit(&none)), (second * 3, Some(second)));
        let asked = Requests { throttle: Some(50), max_replica_lag: Some(Duration::ZERO), ..none };
        assert_eq!((pacing.throttle_sleep(&asked, second), pacing.lag_limit(&asked)), (second, None));
    }

    #[test]
    fn the_journal_gains_nothing_unless_it_is_used() {
        let mut plan = serde_json::json!({ "v": 1 });
        Pacing::default().store(&mut plan);
        assert_eq!(plan, serde_json::json!({ "v": 1 }));
        assert_eq!(Pacing::stored(&plan).unwrap(), Pacing::default());
        let window = "Sat,Sun 22:00-06:00 UTC".parse().ok();
        let pacing = Pacing { window, hold_before: vec![Hold::DataLoss], ..Pacing::default() };
        pacing.store(&mut plan);
        assert_eq!(Pacing::stored(&plan).unwrap(), pacing);
    }
}
