//! Statements that are valid before a change and after it, and that fail while guards are there.

use super::guard::{Fault, Guard};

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
}

/// Valid statements that a guard rejects.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rejection {
    /// The parent's database and name; `None` for the table that changes.
    pub parent: Option<(Option<String>, String)>,
    /// The statements.
    pub writes: Writes,
    /// The same in words, with the error that they get.
    pub text: String,
    /// The code of the condition that the guard keeps, where whoever accepts it promises to send no such statement.
    pub promise: Option<&'static str>,
    /// The application's recent queries that are such statements; `None` where no query could be seen.
    pub seen: Option<Vec<String>>,
}

impl Rejection {
    pub(super) fn new(writes: Writes, text: impl Into<String>) -> Self {
        Self { parent: None, writes, text: text.into(), promise: None, seen: None }
    }

    /// Whether the application has to be expected to send such a statement.
    pub(crate) fn is_expected(&self) -> bool {
        match (&self.writes, &self.seen) {
            // Digests show no values, and may be younger than the last such write.
            (Writes::Any, _) => true,
            (_, Some(seen)) => !seen.is_empty(),
            (writes, None) => *writes == Writes::Deleting,
        }
    }
}

impl Guard {
    /// The valid statements that it rejects.
    pub(crate) fn rejections(&self) -> Vec<Rejection> {
        match self {
            Self::Refuse { fault: Fault::NotAscii(column), .. } => {
                let text = format!("a write of other characters than ASCII to `{column}` (error 1366)");
                vec![Rejection { promise: Some("ascii-only"), ..Rejection::new(Writes::Any, text) }]
            }
            Self::Refuse { .. } => {
                let text = "a write of a value that fits only one schema, also with IGNORE or without strict mode";
                vec![Rejection::new(Writes::Ignoring, text)]
            }
            // The statement is an error under the old schema.
            Self::Keep { .. } | Self::KeepInZone { .. } | Self::Unused { .. } => Vec::new(),
            Self::Key(key) => key.rejections(),
            Self::Parent(key) => key.rejections(),
        }
    }
}

/// The valid statements that these guards reject, each once.
pub(crate) fn rejections(guards: &[Guard]) -> Vec<Rejection> {
    let mut all: Vec<Rejection> = Vec::new();
    for rejection in guards.iter().flat_map(Guard::rejections) {
        if !all.contains(&rejection) {
            all.push(rejection);
        }
    }
    all
}
