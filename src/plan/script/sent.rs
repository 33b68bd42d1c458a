//! What a run's record keeps of a statement that was sent.

use std::collections::HashMap;

use serde::{Deserialize, Serialize};

use super::line::Route;
use crate::sql::{without_secrets, without_strings};

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct SentSql {
    /// When the first attempt was sent, in microseconds since 1970.
    pub(crate) at: i64,
    pub(crate) node: String,
    pub(crate) route: Route,
    /// The session's default database.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) database: Option<String>,
    pub(crate) sql: String,
    pub(crate) attempts: u32,
    /// From the first attempt to the last answer. `None` until that has come.
    pub(crate) seconds: Option<f64>,
    /// Without the server's message, which may quote a secret.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) error: Option<String>,
}

impl SentSql {
    /// Each statement once. One that takes long is recorded when it begins, and again when it ends.
    pub(crate) fn merged<'a>(recorded: impl Iterator<Item = &'a Self>) -> Vec<&'a Self> {
        let (mut all, mut places) = (Vec::new(), HashMap::new());
        for sent in recorded {
            let place = *places.entry((sent.at, &sent.node, &sent.sql)).or_insert(all.len());
            if place == all.len() {
                all.push(sent);
            } else {
                all[place] = sent;
            }
        }
        all
    }
}

/// A statement as it may be shown and kept. A trigger that a copy moves is no part of the migration, and any of its
/// strings may be a secret.
pub(crate) fn redacted(sql: &str) -> String {
    let is_trigger = sql.starts_with("CREATE OR REPLACE DEFINER=") && sql.to_ascii_uppercase().contains("TRIGGER");
    if is_trigger { without_strings(sql) } else { without_secrets(sql).into_owned() }
}
