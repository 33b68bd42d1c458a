//! Reads the plan and the recorded steps of a `schema upgrade` run from its journal rows.

use serde::Deserialize;

use crate::cluster::journal::{JournalEntry, RunRow};
use crate::upgrade::{Entry, UpgradePlan};

pub(crate) struct UpgradeRecord {
    /// The plan in force, which after `--rollback` is not the one that the run began with. `None` if neither can be read.
    pub(crate) plan: Option<UpgradePlan>,
    pub(crate) entries: Vec<Entry>,
}

impl UpgradeRecord {
    pub(crate) fn read(run: &RunRow, last: Option<&JournalEntry>) -> Self {
        let plan = last.and_then(|last| UpgradePlan::deserialize(&last.body["plan"]).ok());
        let entries = last.and_then(|last| Vec::deserialize(&last.body["record"]).ok());
        Self { plan: plan.or_else(|| UpgradePlan::deserialize(&run.plan).ok()), entries: entries.unwrap_or_default() }
    }
}
