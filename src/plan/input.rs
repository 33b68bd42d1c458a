//! One statement as the planner takes it in: from the texts of a migration, or from a saved plan.

use super::{Part, PartOf};
use crate::sql::{Dialect, Position};

/// A statement in its place, not yet parsed.
pub(super) struct Input<'a> {
    pub(super) file: &'a str,
    pub(super) position: Position,
    pub(super) text: &'a str,
    pub(super) dialect: Dialect,
    /// The default database in force.
    pub(super) database: Option<&'a str>,
    /// What it is to the plan, where its text does not show it.
    pub(super) known: Option<Part>,
    pub(super) part_of: PartOf,
}
