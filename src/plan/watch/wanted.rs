//! The watches that a migration needs. A watch is a set of triggers that record or reject the writes of clients to a table.

use crate::plan::facts::TableName;
use crate::plan::{FencedSource, Replay};

/// Selects writes by a trigger condition on NEW and OLD for each event. `None` selects no write of that kind.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::plan) struct Writes {
    pub(in crate::plan) insert: Option<String>,
    pub(in crate::plan) update: Option<String>,
    pub(in crate::plan) delete: Option<String>,
}

impl Writes {
    pub(in crate::plan) fn all() -> Self {
        let any = || Some("TRUE".to_owned());
        Self { insert: any(), update: any(), delete: any() }
    }

    pub(in crate::plan) fn by_event(&self) -> [(&'static str, Option<&str>); 3] {
        [("INSERT", self.insert.as_deref()), ("UPDATE", self.update.as_deref()), ("DELETE", self.delete.as_deref())]
    }
}

/// Why writes are watched.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::plan) enum Purpose {
    /// The migration has locked the table.
    Lock,
    /// A later statement drops, renames or overwrites a backfill's source, so client writes to it in between could be lost.
    Source {
        /// The removed column or table, as it is named in messages.
        what: String,
        /// The source's data is destroyed, or another object takes over its name.
        for_good: bool,
        by: Remover,
        /// What can be compared behind a fence. The error says why nothing can, as the end of a sentence.
        comparable: Result<FencedSource, &'static str>,
    },
    /// A backfill fills a new column or table, under a name that clients already write to.
    Target {
        what: String,
        /// An UPDATE of a row that a new table still lacks fires no trigger, so its fence has a hole.
        is_table: bool,
    },
    /// The chunks of a row change would otherwise not equal the statement at one instant.
    Chunks,
    /// A later row change reads what an earlier one has written.
    Reliance,
    /// A fill would overwrite what clients store in a new column, because it cannot tell that from other values.
    NewValues,
    /// A column that a backfill has filled becomes NOT NULL.
    NotNull { column: String },
    /// Chunks follow a primary key that clients may change.
    Key {
        /// A row that the chunks miss would lose its source. So the key is held even if the plan expects no chunks.
        loses_source: bool,
    },
    /// A foreign key would carry a write to this table into a fenced one, and fire no trigger there.
    Cascade { into: TableName },
    /// A foreign key or unique index is off until a later statement adds it again.
    KeyGap { key: String, is_foreign: bool },
    /// A trigger is dropped, and a later statement creates its successor.
    TriggerGap,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::plan) enum Remover {
    SchemaChange,
    RowChange,
}

/// A request for triggers that record or reject client writes between two statements, before methods and privileges are known.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WantedWatch {
    pub(in crate::plan) table: TableName,
    pub(in crate::plan) from: usize,
    pub(in crate::plan) until: usize,
    pub(in crate::plan) purpose: Purpose,
    /// The client writes that the triggers reject while the fence is up.
    pub(in crate::plan) fenced: Writes,
    pub(in crate::plan) replay: Option<Replayed>,
}

/// The fences that a row change trades for one on its primary key, if the user does without its atomicity.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RowByRow {
    /// Those of its watches that only make its chunks equal the statement at one instant.
    pub(in crate::plan) lifted: Vec<WantedWatch>,
    /// Without these, a row whose key a client changes would be changed twice, or not at all.
    pub(in crate::plan) on_key: Vec<WantedWatch>,
}

/// A backfill that is run again on the rows that clients write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::plan) struct Replayed {
    pub(in crate::plan) replay: Replay,
    /// The numbers of the statements that it runs again.
    pub(in crate::plan) statements: Vec<usize>,
    /// The writes after which a row may differ from what the backfill gives.
    pub(in crate::plan) watched: Writes,
    pub(in crate::plan) client_values: ClientValues,
}

/// The writes by which a client itself decides what the new columns of a backfill hold.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::plan) struct ClientValues {
    pub(in crate::plan) stored: Writes,
    /// The condition for those UPDATEs among them that set such a column back to a default.
    pub(in crate::plan) cleared: Option<String>,
}

impl WantedWatch {
    pub(in crate::plan) fn of_lock(table: TableName, from: usize, until: usize) -> Self {
        Self { table, from, until, purpose: Purpose::Lock, fenced: Writes::all(), replay: None }
    }

    /// Adds a fence for a source, or extends the one that an earlier reader of that source has asked for.
    pub(in crate::plan) fn merge_into(self, watches: &mut Vec<Self>) {
        let is_same = |other: &&mut Self| {
            other.replay.is_none()
                && (&other.table, other.until, &other.fenced) == (&self.table, self.until, &self.fenced)
        };
        let Some(same) = watches.iter_mut().find(is_same) else { return watches.push(self) };
        same.from = same.from.min(self.from);
    }

    /// Whether the triggers reject only a few kinds of write, which an application seldom sends.
    pub(in crate::plan) fn is_narrow(&self) -> bool {
        match self.purpose {
            Purpose::Key { .. } | Purpose::NotNull { .. } => true,
            Purpose::Cascade { .. } => self.fenced.delete.is_none(),
            Purpose::NewValues => self.fenced.insert != Writes::all().insert,
            _ => false,
        }
    }

    /// Whether the watch is only there for the chunks of its last statement.
    pub(in crate::plan) fn is_for_chunks(&self) -> bool {
        self.purpose == Purpose::Chunks
    }

    pub(crate) fn replays(&self) -> bool {
        self.replay.is_some()
    }

    pub fn table(&self) -> &TableName {
        &self.table
    }
}
