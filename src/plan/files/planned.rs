//! What a plan says of its files.

use serde::{Deserialize, Serialize};

use crate::migration::FileId;

/// The files of a plan.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlannedFiles {
    /// Each file once for each database, in order.
    #[serde(rename = "files", default, skip_serializing_if = "Vec::is_empty")]
    pub all: Vec<PlannedFile>,
    /// They must run once: the fencing token of the newest record that was seen. A newer one makes the plan stale.
    #[serde(rename = "once_as_of", default, skip_serializing_if = "Option::is_none")]
    pub once: Option<u64>,
}

/// A file in one database.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlannedFile {
    /// The `file` of its statements; `None` where it is only recorded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub file: Option<String>,
    /// The database whose record it is; empty where no statement names one.
    pub database: String,
    /// Its name in the journal.
    pub name: String,
    /// See [`FileId::checksum`].
    pub checksum: String,
    /// It was found in a folder.
    pub in_folder: bool,
    /// What is recorded when it has run.
    pub state: FileState,
}

impl PlannedFile {
    pub(crate) fn new(database: &str, id: &FileId, in_folder: bool, state: FileState) -> Self {
        let FileId { name, checksum } = id.clone();
        Self { file: None, database: database.to_owned(), name, checksum, in_folder, state }
    }
}

/// What became of a file in a database.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FileState {
    /// It has run.
    Applied,
    /// A person has said that the database has it.
    Baseline,
    /// It is pending again: its down migration has run, or the database was emptied.
    Undone,
    /// A run was ended after some of its statements. A word of a later version counts as this, so that a person looks.
    #[serde(other)]
    Partial,
}

impl std::fmt::Display for FileState {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.serialize(f)
    }
}

/// Reads a word of the journal.
impl From<&str> for FileState {
    fn from(word: &str) -> Self {
        serde_json::from_value(word.into()).unwrap_or(Self::Partial)
    }
}
