//! The watches that the statements of a migration call for.

use crate::plan::Replay;
use crate::plan::facts::TableName;

/// Conditions over NEW and OLD for each kind of write. `None`: no such write is meant.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Writes {
    pub(super) insert: Option<String>,
    pub(super) update: Option<String>,
    pub(super) delete: Option<String>,
}

impl Writes {
    pub(super) fn all() -> Self {
        let any = || Some("TRUE".to_owned());
        Self { insert: any(), update: any(), delete: any() }
    }

    pub(super) fn by_event(&self) -> [(&'static str, Option<&str>); 3] {
        [("INSERT", self.insert.as_deref()), ("UPDATE", self.update.as_deref()), ("DELETE", self.delete.as_deref())]
    }
}

/// Why writes are watched.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Purpose {
    /// The migration has locked the table.
    Lock,
    /// A later statement takes away what a backfill has read.
    Source {
        /// That, in words.
        what: String,
        /// Its values are nowhere afterwards, or something else has its name.
        for_good: bool,
        /// Clients are not expected to have left it: it is copied, or its name stays.
        in_use: bool,
    },
    /// A column that a backfill has filled becomes NOT NULL.
    NotNull,
}

/// A watch that the statements call for, before methods and privileges are known.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WantedWatch {
    pub(super) table: TableName,
    pub(super) from: usize,
    pub(super) until: usize,
    pub(super) purpose: Purpose,
    /// The writes that must not pass the fence.
    pub(super) fenced: Writes,
    /// The writes after which a row needs the backfill again, and that backfill.
    pub(super) replay: Option<(Writes, Replay)>,
}

impl WantedWatch {
    pub(super) fn of_lock(table: TableName, from: usize, until: usize) -> Self {
        Self { table, from, until, purpose: Purpose::Lock, fenced: Writes::all(), replay: None }
    }

    /// The table.
    pub fn table(&self) -> &TableName {
        &self.table
    }
}
