//! Estimates a statement's stall again at run time, because its table may have grown since the plan was made.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::Amount;
use super::rates::Rates;
use super::work::Job;
use crate::plan::facts::TableFacts;

/// The inputs of an estimate, without the size of the table.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct StallModel {
    pub job: Job,
    /// The smallest buffer pool of all nodes, in bytes.
    pub memory: Option<f64>,
}

impl StallModel {
    /// The seconds for which the statement would stall writes on tables of these sizes, if that is no longer acceptable. The
    /// plan has expected `planned` seconds.
    ///
    /// The worst case may reach twice `max_stall`, so that a table which was just within the policy does not stop the run.
    pub(crate) fn excessive_stall_seconds<'t>(
        &self,
        tables: impl Iterator<Item = &'t TableFacts>,
        planned: f64,
        rates: &Rates,
        max_stall: Duration,
    ) -> Option<f64> {
        let amount = tables.filter_map(Amount::of).fold(Amount::default(), Amount::and);
        let stall = self.job.seconds(Some(amount), self.memory, rates)?;
        (stall > 2.0 * planned && stall * rates.uncertainty() > 2.0 * max_stall.as_secs_f64()).then_some(stall)
    }
}
