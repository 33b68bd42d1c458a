//! What a statement destroys, keeps, breaks and replaces.

use crate::ddl::Loss;
use crate::plan::facts::TableName;
use crate::verify::Object;
use serde::{Deserialize, Serialize};

/// A view, trigger, routine or event that a statement breaks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Dependent {
    /// The number of the statement that breaks the object, from 1.
    #[serde(skip)]
    pub index: usize,
    pub object: Object,
    /// What the object loses, in words: the column `state` of app.t.
    pub needs: String,
    /// The object fails for certain. If false, it could not be fully parsed and only may fail.
    pub sure: bool,
    /// For a trigger: the writes that fail with it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stops: Option<String>,
}

/// A view, trigger, routine or event as it was before a statement.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OldText {
    pub object: Object,
    /// Its CREATE OR REPLACE; `None` if it did not exist.
    pub sql: Option<String>,
    pub sql_mode: Option<String>,
    /// An event's time zone, unless it is that of the servers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub time_zone: Option<String>,
    /// The collation of its literals, unless it is that of this program's sessions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub collation: Option<String>,
}

/// A column or a table that a statement drops and that is kept.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Keeps {
    /// The name before the drop: `app.users` or `app.users.email`.
    pub name: String,
    pub kept_as: String,
    /// The time, in UTC, from which `schema purge` removes the object.
    pub until: String,
}

/// What a DELETE removes from a table that exists before the migration.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Deletion {
    pub table: TableName,
    /// The statement has no condition, so it empties the table.
    pub all: bool,
    /// It is a DELETE HISTORY, so the current rows stay.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub of_history: bool,
    /// How many rows it would remove now; `None` where they could not be counted.
    pub rows: Option<u64>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub cascades: Vec<Cascade>,
    /// What a DELETE of several tables removes from those after the first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub others: Vec<Deletion>,
}

/// The rows of a child table that a foreign key deletes, or sets to NULL, with those of a DELETE.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cascade {
    pub table: TableName,
    pub rows: Option<u64>,
    /// How many go with one deleted row, on average.
    pub per_row: u64,
}

/// Data that a statement destroys, and how much.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Destroyed {
    #[serde(flatten)]
    pub loss: Loss,
    /// Rows that are lost, or lose a value, from the statistics; `None` where unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rows: Option<u64>,
    /// The bytes of the lost rows.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bytes: Option<u64>,
    /// Why the data is not kept, although the policy has `keep_dropped`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub not_kept: Option<String>,
}
