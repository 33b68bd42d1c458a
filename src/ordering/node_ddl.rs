//! DDL for one node, outside of replication.

use crate::sql::{SessionSetup, TableName};

/// One entry of a list. Entries that follow each other on the same table share one lock, if that table is busy.
#[derive(Clone, Debug)]
pub(crate) struct NodeDdl {
    pub(crate) node: usize,
    pub(crate) setup: SessionSetup,
    pub(crate) sql: String,
    /// The trigger that `sql` drops, which takes precautions (see `engine/apply/trigger_cache`).
    pub(crate) drops: Option<TableName>,
    /// Which of the list's GTIDs it gets, from 0. Without one it stays out of the binary log.
    pub(crate) logged_as: Option<usize>,
    /// The trigger that `sql` creates gets a time in the future, where the server allows that. It is then newer than every
    /// cached statement, so each of those is prepared anew whenever its table is reloaded. Not for the binary log, whose
    /// readers stop at such a time.
    pub(crate) is_dated_ahead: bool,
}

impl NodeDdl {
    pub(crate) fn new(node: usize, setup: &SessionSetup, sql: &str) -> Self {
        Self { node, setup: setup.clone(), sql: sql.to_owned(), drops: None, logged_as: None, is_dated_ahead: false }
    }

    pub(crate) fn drop_trigger(node: usize, database: &str, name: &str) -> Self {
        let trigger = TableName::new(database, name);
        let sql = format!("DROP TRIGGER IF EXISTS {}", trigger.quoted());
        Self { drops: Some(trigger), ..Self::new(node, &SessionSetup::in_database(database), &sql) }
    }

    /// The same statement for each of `count` nodes, under one GTID.
    pub(crate) fn for_all(count: usize, setup: &SessionSetup, sql: &str) -> Vec<Self> {
        (0..count).map(|node| Self::new(node, setup, sql).with_gtid_place(0)).collect()
    }

    pub(crate) fn with_gtid_place(self, place: usize) -> Self {
        Self { logged_as: Some(place), ..self }
    }

    pub(crate) fn dated_ahead(self) -> Self {
        Self { is_dated_ahead: true, ..self }
    }

    /// How many GTIDs a list takes.
    pub(crate) fn gtids_of(list: &[Self]) -> usize {
        list.iter().filter_map(|ddl| ddl.logged_as).max().map_or(0, |last| last + 1)
    }
}
