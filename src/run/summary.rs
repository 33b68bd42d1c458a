//! How a run ended and how long its parts took, as its summary in the journal says.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{Outcome, Standing, Tally};

/// How long one statement took.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Measured {
    /// The statement's index in the plan.
    pub statement: usize,
    /// `None` for TOI, where all nodes run the statement at once.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    pub seconds: f64,
}

/// Each kind of run, and each version, writes only some of these fields.
pub(crate) struct RunSummary {
    pub(crate) outcome: Option<Outcome>,
    pub(crate) text: String,
    /// An upgrade's counterpart of `text`.
    reason: String,
    /// The node at which the run stopped, if any. The outer `None` means that this was not recorded.
    pub(crate) node: Option<Option<String>>,
    /// One sentence for each thing that the run has changed and not put right.
    pub(crate) left: Vec<String>,
    pub(crate) lacks_node: bool,
    pub(crate) standing: Option<Standing>,
    pub(crate) rows_compared: Option<Vec<String>>,
    pub(crate) measured: Vec<Measured>,
    /// The passes that have copied a table, each with its whole time.
    pub(crate) copy_seconds: Vec<(usize, f64)>,
    pub(crate) stall_overrun: Option<String>,
    pub(crate) toi_seconds: f64,
    /// For how long fences have rejected writes.
    pub(crate) fenced_seconds: f64,
    pub(crate) drain_seconds: f64,
    /// Only a run of `migrate` has one.
    pub(crate) tally: Option<Tally>,
    pub(crate) apply_seconds: Option<f64>,
    pub(crate) upgrade_seconds: Option<f64>,
    /// By node, then by the name of the step.
    pub(crate) upgrade_step_seconds: BTreeMap<String, BTreeMap<String, f64>>,
    /// The kind of state transfer by which each upgraded node has joined.
    pub(crate) joins: BTreeMap<String, String>,
}

impl RunSummary {
    /// Reads field by field, so that one which is missing or has another form does not hide the others.
    pub(crate) fn read(stored: &Value) -> Self {
        Self {
            outcome: or_default(&stored["outcome"]),
            text: or_default(&stored["text"]),
            reason: or_default(&stored["reason"]),
            node: stored.get("node").map(or_default),
            left: or_default(&stored["left"]),
            lacks_node: or_default(&stored["lacks_node"]),
            standing: or_default(&stored["standing"]),
            rows_compared: or_default(&stored["rows_compared"]),
            measured: or_default(&stored["measured"]),
            copy_seconds: or_default(&stored["copy_seconds"]),
            stall_overrun: or_default(&stored["stall_overrun"]),
            toi_seconds: or_default(&stored["seconds"]["toi"]),
            fenced_seconds: or_default(&stored["fenced_seconds"]),
            drain_seconds: or_default(&stored["seconds"]["drain"]),
            tally: or_default(&stored["tally"]),
            apply_seconds: or_default(&stored["seconds"]["total"]),
            upgrade_seconds: or_default(&stored["wall_seconds"]),
            upgrade_step_seconds: or_default(&stored["seconds"]),
            joins: or_default(&stored["joins"]),
        }
    }

    /// Why the run ended as it did; empty if it does not say.
    pub(crate) fn why(&self) -> &str {
        if self.text.is_empty() { &self.reason } else { &self.text }
    }
}

fn or_default<'a, T: Deserialize<'a> + Default>(field: &'a Value) -> T {
    T::deserialize(field).unwrap_or_default()
}
