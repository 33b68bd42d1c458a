//! The users of a thing: the whole answer.

use serde::Serialize;

use super::{MatchingQuery, Use};

/// An object of the server that names it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Holder {
    /// `view`, `trigger`, `procedure`, `index`, `foreign_key`, `check`, `generated_column`, ...
    pub kind: String,
    /// `db.name`
    pub name: String,
    /// How sure it is.
    #[serde(rename = "use")]
    pub how: Use,
}

/// A place in which queries were looked for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Place {
    /// What it is, and on which node.
    pub source: String,
    /// How many queries it holds.
    pub queries: u64,
    /// How far back it reaches, in seconds since 1970.
    #[serde(skip)]
    pub since: Option<i64>,
}

/// A place that was not looked at.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Blind {
    /// What it is, and on which node.
    pub source: String,
    /// Why not.
    pub why: String,
    /// What would make it speak.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub next: String,
}

/// What the server counts of a table or an index, whoever asks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Counter {
    pub node: String,
    pub rows_read: u64,
    /// Rows that were changed; `None` for an index.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rows_changed: Option<u64>,
    /// Since when it counts at most: the server's start.
    #[serde(skip)]
    pub since: Option<i64>,
}

/// The users of a thing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Usage {
    /// What was asked for, with its database.
    pub name: String,
    /// `table`, `column`, `index`, `routine`.
    pub kind: &'static str,
    /// Objects of the server.
    pub objects: Vec<Holder>,
    /// Queries that were seen.
    pub queries: Vec<MatchingQuery>,
    /// What the server counts.
    pub counters: Vec<Counter>,
    /// Where was looked.
    pub places: Vec<Place>,
    /// Where was not looked.
    pub blind: Vec<Blind>,
}
