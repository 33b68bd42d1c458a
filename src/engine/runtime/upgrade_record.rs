//! What the journal of an upgrade says.

use serde_json::Value;

use crate::cluster::journal::RunRow;
use crate::upgrade::{Entry, UpgradePlan, left_open};

/// The plan and the record in a journal entry's body.
pub(crate) fn read_body(body: Option<Value>) -> (Option<UpgradePlan>, Vec<Entry>) {
    let body = body.unwrap_or_default();
    let plan = body.get("plan").and_then(|plan| serde_json::from_value(plan.clone()).ok());
    let record = body.get("record").and_then(|record| serde_json::from_value(record.clone()).ok());
    (plan, record.unwrap_or_default())
}

/// The nodes that a run has taken out of service or was about to, by the body of its last entry in the journal.
pub(crate) fn left_out(run: &RunRow, body: Value) -> Vec<String> {
    left_open(&read_body(Some(body)).1, &run_nodes(run))
}

/// The nodes of a run, in its order.
pub(crate) fn run_nodes(run: &RunRow) -> Vec<String> {
    let plan: Option<UpgradePlan> = serde_json::from_value(run.plan.clone()).ok();
    plan.into_iter().flat_map(|plan| plan.nodes).map(|node| node.name).collect()
}
