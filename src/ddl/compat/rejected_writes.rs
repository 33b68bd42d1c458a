//! Statements that are valid before a change and after it, and that fail while guards are there.

use crate::consent::Risk;
/// Which statements of clients are meant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Writes {
    /// Any INSERT or UPDATE. Their values decide.
    Any,
    /// INSERT IGNORE, UPDATE IGNORE.
    Ignoring,
    /// REPLACE.
    Replacing,
    /// ON DUPLICATE KEY UPDATE.
    Upserting,
    /// ON DUPLICATE KEY UPDATE that reads one of these columns by `VALUES()`.
    UpsertingKey(Vec<String>),
    /// Any DELETE or REPLACE.
    Deleting,
    /// DELETE IGNORE, and a DELETE that also names this table.
    DeletingBeside(String),
    /// An UPDATE of one of these columns.
    Updating(Vec<String>),
    /// Every write. A table that Galera does not replicate gets hardly any, or its nodes would not hold the same rows.
    All,
}

/// Valid statements that a guard rejects.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rejection {
    /// The parent's database and name; `None` for the table that changes.
    pub parent: Option<(Option<String>, String)>,
    pub writes: Writes,
    /// The same in words, with the error that they get.
    pub text: String,
    /// The condition that the guard keeps, where whoever accepts it promises to send no such statement.
    pub promise: Option<Risk>,
    /// The application's recent queries that are such statements.
    pub seen: Vec<String>,
}

impl Rejection {
    pub(super) fn new(writes: Writes, text: impl Into<String>) -> Self {
        Self { parent: None, writes, text: text.into(), promise: None, seen: Vec::new() }
    }

    /// Whether the application has to be expected to send such a statement.
    pub(crate) fn is_expected(&self) -> bool {
        // Digests lack values and prepared statements, so their silence does not rule out a kind that every application sends.
        matches!(self.writes, Writes::Any | Writes::Deleting) || !self.seen.is_empty()
    }
}
