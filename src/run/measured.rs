//! The measured durations of statements, as a run's summary in the journal holds them.

use serde::{Deserialize, Serialize};
use serde_json::Value;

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

impl Measured {
    /// The durations in a run's summary. A run that is no schema change has none.
    pub(crate) fn all_in(summary: &Value) -> Vec<Self> {
        Vec::deserialize(&summary["measured"]).unwrap_or_default()
    }
}
