//! A temporary object of a run, as a plan describes it.

use serde::{Deserialize, Serialize};

/// A temporary trigger or helper table that the run creates.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GuardObject {
    pub database: String,
    pub name: String,
    /// The CREATE statement, which also works if the object exists.
    pub create: String,
}
