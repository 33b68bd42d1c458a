//! The triggers that a plan puts on a table between two statements, and what it replays or compares at their end.

use crate::consent::Question;
use crate::dml::Chunks;
use crate::plan::GuardObject;
use crate::plan::facts::TableName;
use serde::{Deserialize, Serialize};

/// Triggers that record or reject (fence) client writes to one table, from statement `from` until the statement that owns this
/// watch. They keep writes from being lost after a backfill, and stand in for LOCK TABLES.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Watch {
    /// The name of the user lock that raises the fence, which also tags the recorded keys.
    pub name: String,
    pub table: TableName,
    /// The number of the statement before which the triggers are created.
    pub from: usize,
    pub triggers: Vec<GuardObject>,
    /// The triggers record the writes that they let pass.
    pub records: bool,
    /// The triggers reject only key changes or NULLs, not ordinary writes, so the run may throttle or pause meanwhile.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub narrow: bool,
    /// The backfill to replay on the recorded rows. With one, writes are fenced only for the last moment; without, the whole
    /// time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replay: Option<Replay>,
    /// Writes are fenced the whole time in spite of the replay, which is for those that come while the run is stopped.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub replays_only_after_stop: bool,
    /// The watch is for the chunks of its last statement, so the last replay comes after that statement.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub ends_after_rows: bool,
    /// The statements before the watch's end that check the filled rows, as a new key does, or that remove another source. The
    /// records are dealt with before each of them too.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub replays_before: Vec<usize>,
    /// No backfill's source is destroyed when the watch ends, so there is nothing to check before.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub destroys_nothing: bool,
    /// Without a replay: what is compared before it is destroyed, to show that no write has passed the fence.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fenced_source: Option<FencedSource>,
    /// Under `migrate`: the statements that this watch is for ran before its plan.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub earlier: Option<Earlier>,
}

/// What a migration tool has done with a source before a watch on it began.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Earlier {
    /// A fill that can be replayed. Fingerprints of what it has stored show which values are those of clients.
    Fill(EarlierFill),
    /// Any other use. The query gave these checksums when the source was read.
    Read { query: String, checksums: Vec<String> },
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EarlierFill {
    /// The name under which its fingerprints are kept.
    pub id: String,
    /// The default database, and the SETs that give a session the settings of the tool's.
    pub database: Option<String>,
    pub settings: Vec<String>,
    /// It fires triggers, whose effects a row would get twice if a client has cleared its value. Only stored plans replay such a fill.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub fires_triggers: bool,
}

/// The source of a backfill that a fence keeps unchanged. Its rows are compared with what they were when the fence went up.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FencedSource {
    /// `None` for all columns.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub column: Option<String>,
    /// The condition on NEW under which the fence rejects an INSERT.
    pub rejects_insert: String,
    /// Every change of these columns and of the key counts, also one by a cascade or by ON UPDATE.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_total: bool,
}

/// The UPDATEs of a backfill, to be run again on rows that clients have written.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Replay {
    /// The number of the statement whose database and settings the UPDATEs use.
    pub statement: usize,
    pub updates: Vec<ReplayedUpdate>,
    /// Restricts the replay to rows in which this column is NULL.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub where_null: Option<String>,
    /// Where the statements are INSERT .. SELECT: their target and its key, by which a row's earlier copies are deleted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub copies: Option<Box<Chunks>>,
    /// The added columns that the UPDATEs fill.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub columns: Vec<ReplayedColumn>,
    /// An UPDATE asks for a column's DEFAULT, which is another value each time.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub draws_defaults: bool,
    /// The triggers have recorded the backfill's own writes as if clients had made them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub records_own_writes: bool,
}

/// A column that the migration has added, and that a replay fills.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplayedColumn {
    pub name: String,
    /// Expressions for its initial value and its later defaults. Empty if the initial value is not known.
    pub defaults: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplayedUpdate {
    pub sql: String,
    /// The primary key, and the position in `sql` at which a condition on it is inserted.
    #[serde(rename = "parts")]
    pub chunks: Chunks,
}

/// A question that a statement raises if clients write to a table.
#[derive(Clone, Debug, PartialEq)]
pub enum IfWritten {
    /// Such writes would be lost, or be wrong.
    Harm { table: TableName, question: Question },
    /// A fence rejects them, perhaps for longer than `max_stall`. The `advice` is a way to the same end without one, or empty.
    LongFence { table: TableName, advice: String, or_row_by_row: bool },
}
