//! How long the parts of a run have taken.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::event::Seconds;
use crate::run::Measured;

#[derive(Default)]
pub(crate) struct Timings {
    /// The time of each kind of work, for the run's summary.
    pub(crate) seconds: Seconds,
    /// The time of each pass, without pauses.
    pub(crate) pass_seconds: BTreeMap<usize, f64>,
    /// The duration of the last DDL statement that ran on a single node.
    pub(crate) last_ddl: Duration,
    /// The duration of each statement on each node, for the estimates of later plans.
    pub(crate) measured: Vec<Measured>,
}
