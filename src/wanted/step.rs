//! The statement that creates, replaces or drops one object.

use super::Declared;
use crate::sql::quote_name;
use crate::verify::{Object, ObjectKind};

/// One statement of a migration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct DiffStatement {
    pub(crate) object: Object,
    pub(crate) sql: String,
    /// The statement for the proof in a scratch database.
    pub(crate) on_trial: String,
    /// The `sql_mode` that a routine, trigger or event is to keep.
    pub(crate) sql_mode: Option<String>,
}

impl DiffStatement {
    pub(super) fn of(object: &Object, sql: String) -> Self {
        Self { object: object.clone(), on_trial: sql.clone(), sql, sql_mode: None }
    }

    pub(super) fn drop(object: &Object) -> Self {
        Self::of(object, format!("DROP {} {}", object.kind.sql(), quote_name(&object.name)))
    }

    /// Creates an object, or replaces `present`, whose definer and `sql_mode` stay unless the file names others.
    pub(super) fn create(wanted: &Declared, present: Option<&Declared>) -> Self {
        let mut whole = wanted.clone();
        whole.definer = whole.definer.or_else(|| present?.definer.clone());
        whole.is_disabled |= whole.keeps_status && present.is_some_and(|present| present.is_disabled);
        let sql_mode = whole.sql_mode.clone().or_else(|| present?.sql_mode.clone()).filter(|_| whole.is_program());
        let verb = |sql: String| match (present, wanted.object.kind) {
            (None, _) => sql,
            // Replacing a sequence would start it anew.
            (Some(_), ObjectKind::Sequence) => {
                sql.rsplit_once(" ENGINE=").map_or(sql.as_str(), |(head, _)| head).replacen("CREATE", "ALTER", 1)
            }
            (Some(_), _) => sql.replacen("CREATE", "CREATE OR REPLACE", 1),
        };
        Self {
            object: wanted.object.clone(),
            sql: verb(whole.statement()),
            on_trial: verb(whole.scratch_statement()),
            sql_mode,
        }
    }
}
