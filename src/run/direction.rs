//! Which way a change is made.

use serde::{Deserialize, Serialize};

/// Whether a change is made or undone.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Direction {
    /// The statement of the plan, or a later version.
    Forward,
    /// The statement's inverse, or an earlier version.
    Back,
}
