//! Which way a change is made.

use serde::{Deserialize, Serialize};

/// Whether a change is made or undone.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Direction {
    /// Apply the plan's statement, or upgrade to a later version.
    Forward,
    /// Apply the statement's inverse, or go back to an earlier version.
    Back,
}
