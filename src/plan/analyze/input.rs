//! One statement as the planner takes it in: from the texts of a migration, or from a saved plan.

use crate::consent::WrittenAnswer;
use crate::dml::Routine;
use crate::plan::{PartOf, StatementRole};
use crate::sql::{Dialect, Position};

/// A statement with its position and context, not yet parsed.
pub(crate) struct Input<'a> {
    pub(crate) file: &'a str,
    /// The tenant database that the statement's file is applied to.
    pub(crate) tenant: Option<&'a str>,
    pub(crate) position: Position,
    pub(crate) text: &'a str,
    pub(crate) dialect: Dialect,
    pub(crate) database: Option<&'a str>,
    /// The statement's role, where the caller has already decided it and the text does not show it.
    pub(crate) known: Option<StatementRole>,
    pub(crate) part_of: PartOf,
    /// The user's original statement, where this one replaces it.
    pub(crate) written: Option<&'a str>,
    /// As in [`crate::plan::StatementSource`].
    pub(crate) question_id: Option<String>,
    pub(crate) answers: &'a [WrittenAnswer],
    /// The SETs and queries that the session runs before this statement, each with its default database.
    pub(crate) steps: Vec<(Option<&'a str>, &'a str)>,
    /// The effects of a CALL of procedures that the migration does not define.
    pub(crate) routine: Option<Routine>,
}
