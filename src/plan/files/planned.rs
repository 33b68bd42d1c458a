//! What a plan says of its files.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::migration::FileId;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlannedFiles {
    /// Each file once for each database, in order.
    #[serde(rename = "files", default, skip_serializing_if = "Vec::is_empty")]
    pub all: Vec<PlannedFile>,
    /// Set where the files must run only once: the fencing token of the newest journal record seen. A newer one makes the plan
    /// stale.
    #[serde(rename = "once_as_of", default, skip_serializing_if = "Option::is_none")]
    pub once: Option<u64>,
    /// The id of an open run that failed in one of these files. It is closed before the corrected file resumes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mends: Option<String>,
    /// Files that are named by themselves must run only once, so their databases get a table of applied files as for a folder.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub keeps_history: bool,
    /// The databases whose records are still only in the journal, and move into that table.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unmoved: Vec<String>,
}

impl PlannedFiles {
    /// The databases whose records the run adds to.
    pub(crate) fn databases(&self) -> BTreeSet<&str> {
        let all = self.all.iter().map(|file| &file.database).chain(&self.unmoved);
        all.map(String::as_str).filter(|name| !name.is_empty()).collect()
    }

    /// Whether these databases get a table of applied files where they lack one.
    pub(crate) fn needs_history(&self) -> bool {
        self.keeps_history || !self.unmoved.is_empty() || self.all.iter().any(|file| file.in_folder)
    }
}

/// A migration file and its state in one database, as the journal will record them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlannedFile {
    /// The file name that its statements carry in `source.file`; `None` for a file that is recorded without running.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub file: Option<String>,
    /// The database under which the file is recorded; empty where no statement names one.
    pub database: String,
    /// The file's name in the journal.
    pub name: String,
    /// See [`FileId::checksum`].
    pub checksum: String,
    /// The file was found in a folder, not named on its own.
    pub in_folder: bool,
    /// The state that the journal records once the run has finished the file.
    pub state: FileState,
    /// The digests of the file's first statements, where earlier runs have applied these. `None` if that is unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub applied: Option<Vec<String>>,
    /// How many of those statements this run begins with, because the user lets them run again.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub repeated: usize,
}

impl PlannedFile {
    pub(crate) fn new(database: &str, id: &FileId, in_folder: bool, state: FileState) -> Self {
        let FileId { name, checksum } = id.clone();
        Self { file: None, database: database.to_owned(), name, checksum, in_folder, state, applied: None, repeated: 0 }
    }
}

fn is_zero(count: &usize) -> bool {
    *count == 0
}

/// What became of a file in a database.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FileState {
    Applied,
    /// The user has declared the file as applied, without running it.
    Baseline,
    /// The file is pending again: its down migration has run, or the database was emptied.
    Undone,
    /// A run ended after only some of the file's statements.
    Partial,
}

impl std::fmt::Display for FileState {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.serialize(f)
    }
}
