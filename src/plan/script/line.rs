//! One statement of a script.

use serde::{Deserialize, Serialize};

use crate::dml::Chunks;
use crate::sql::{Dialect, ServerVersion, SessionSetup, tokens};

/// How a statement reaches the nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Route {
    Toi,
    Rsu,
    /// On one node at a time, outside of replication.
    Local,
    /// As write sets from the writer.
    Rows,
    /// It stays in the migration's session.
    Session,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ScriptLine {
    pub(crate) route: Route,
    /// A sentence on what the statement is for.
    pub(crate) why: String,
    /// Without the migration's own settings.
    pub(crate) setup: SessionSetup,
    /// Empty where only `later` can be said.
    pub(crate) sql: String,
    /// Sentences on what only the run will know. In `sql`, that is `?`.
    pub(crate) later: Option<&'static str>,
}

impl ScriptLine {
    pub(crate) fn new(route: Route, why: &str, sql: &str) -> Self {
        Self { route, why: why.to_owned(), setup: SessionSetup::default(), sql: sql.to_owned(), later: None }
    }

    pub(crate) fn with_setup(self, setup: &SessionSetup) -> Self {
        Self { setup: setup.clone(), ..self }
    }

    pub(crate) fn with_run_time_note(self, what: &'static str) -> Self {
        Self { later: Some(what), ..self }
    }
}

pub(crate) const CHUNK_BOUNDS_NOTE: &str = "The bounds of each chunk. One chunk is shown.";

/// What stands for the bound of a chunk.
pub(crate) fn placeholder_bound(chunks: &Chunks) -> Vec<String> {
    vec!["?".to_owned(); chunks.key.len()]
}

/// The default database that a request of this program's leaves, if it names one.
pub(crate) fn database_after(sql: &str) -> Option<String> {
    if !sql.contains("USE `") {
        return None;
    }
    let dialect = Dialect::new(ServerVersion::new(10, 11, 0));
    tokens(sql, dialect).rsplit(|token| token.is_punct(b';')).find_map(|statement| match statement {
        [verb, name] if verb.is_word(sql, "USE") => Some(String::from(&*name.unquoted(sql, dialect))),
        _ => None,
    })
}
