//! One statement as the planner takes it in: from the texts of a migration, or from a saved plan.

use super::{Part, PartOf};
use crate::queries::Routine;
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
    /// The user's statement, where this one stands in its place.
    pub(super) written: Option<&'a str>,
    /// What the session runs before it, each with its default database.
    pub(super) steps: Vec<(Option<&'a str>, &'a str)>,
    /// What it does, where it calls procedures that the texts do not hold.
    pub(super) routine: Option<Routine>,
}
