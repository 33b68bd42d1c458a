//! One statement as the planner takes it in: from the texts of a migration, or from a saved plan.

use crate::dml::Routine;
use crate::plan::{PartOf, StatementRole};
use crate::sql::{Dialect, Position};

/// A statement in its place, not yet parsed.
pub(crate) struct Input<'a> {
    pub(crate) file: &'a str,
    /// The database that its file is applied to.
    pub(crate) tenant: Option<&'a str>,
    pub(crate) position: Position,
    pub(crate) text: &'a str,
    pub(crate) dialect: Dialect,
    /// The default database in force.
    pub(crate) database: Option<&'a str>,
    /// What it is to the plan, where its text does not show it.
    pub(crate) known: Option<StatementRole>,
    pub(crate) part_of: PartOf,
    /// The user's statement, where this one stands in its place.
    pub(crate) written: Option<&'a str>,
    /// What the session runs before it, each with its default database.
    pub(crate) steps: Vec<(Option<&'a str>, &'a str)>,
    /// What it does, where it calls procedures that the texts do not hold.
    pub(crate) routine: Option<Routine>,
}
