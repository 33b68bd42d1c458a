//! A planned statement's method, together with what only that method needs.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::facts::TableName;
use super::{LateCheck, ShadowTable, StallModel, TableCopy};
use crate::ddl;
use crate::dml::{Chunks, Routine};

/// How a statement reaches the nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum Method {
    /// Total Order Isolation: everywhere at the same point of the replication order.
    Toi,
    /// Rolling Schema Upgrade: node by node, out of the load balancer.
    Rsu,
    /// A column is filled beside the old one, and takes its name everywhere at once.
    #[serde(rename = "NEW-COLUMN")]
    ShadowColumn,
    /// A second table is filled beside the old one, and takes its name everywhere at once.
    #[serde(rename = "SHADOW-TABLE")]
    ShadowTable,
    /// Percona Toolkit's pt-online-schema-change copies the table, and the run swaps the copy in.
    #[serde(rename = "PT-OSC")]
    PtOsc,
    /// Rows change on one node in service, in transactions that run exactly once.
    Rows,
    /// There is no acceptable way under the policy.
    Refuse,
}

impl Method {
    /// The method's name in text for people.
    pub(crate) fn label(self) -> &'static str {
        if self == Self::ShadowColumn { "SHADOW-COLUMN" } else { self.name() }
    }

    /// The method's name in JSON and in the basis of a saved plan.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Toi => "TOI",
            Self::Rsu => "RSU",
            Self::ShadowColumn => "NEW-COLUMN",
            Self::ShadowTable => "SHADOW-TABLE",
            Self::PtOsc => "PT-OSC",
            Self::Rows => "ROWS",
            Self::Refuse => "REFUSE",
        }
    }

    /// Whether the method copies rows online, and then swaps the copy in with one statement.
    pub(crate) const fn swaps(self) -> bool {
        matches!(self, Self::ShadowColumn | Self::ShadowTable | Self::PtOsc)
    }
}

/// How a statement runs. In JSON, `method` and these fields stand among the statement's own.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "method", rename_all = "UPPERCASE")]
pub enum Execution {
    Toi {
        /// Where the stall grows with the table: what the run needs to estimate it again, just before the statement is sent.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        stall_model: Option<StallModel>,
    },
    Rsu {
        #[serde(default, skip_serializing_if = "Option::is_none")]
        conversion_window: Option<ConversionWindow>,
        /// The triggers that enforce the conditions of the roll.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        guards: Option<TableGuards>,
    },
    #[serde(rename = "NEW-COLUMN")]
    ShadowColumn {
        #[serde(rename = "new_column")]
        shadow_column: Box<ShadowColumn>,
    },
    #[serde(rename = "SHADOW-TABLE")]
    ShadowTable {
        /// All tables that one RENAME swaps in. Of the statements that share that swap, only the first lists them.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        shadow_tables: Vec<ShadowTable>,
    },
    #[serde(rename = "PT-OSC")]
    PtOsc {
        copy: TableCopy,
    },
    Rows {
        #[serde(default)]
        rows: Box<RowWork>,
    },
    Refuse,
}

/// A temporary `slave_type_conversions` on all nodes, without which rows could not cross between the schemas.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConversionWindow {
    /// The value that the roll sets on every node, and restores.
    pub setting: String,
    /// Queries that return a row as soon as some value no longer fits the old type.
    pub guards: Vec<String>,
}

impl From<ddl::Window> for ConversionWindow {
    fn from(window: ddl::Window) -> Self {
        Self { setting: window.setting.to_owned(), guards: window.guards }
    }
}

/// The triggers that one statement needs while nodes hold different schemas, and the tables that these need.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TableGuards {
    /// The table that the statement changes.
    pub table: TableName,
    /// Helper tables in the journal's database. They are created before the triggers, and dropped after them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tables: Vec<GuardObject>,
    /// The triggers that all nodes get before the first one changes.
    pub triggers: Vec<GuardObject>,
    /// The triggers that a node gets only after its own change, because they name what only the new schema has.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub local: Vec<GuardObject>,
    /// The triggers reject every write, and the nodes' rows are compared behind them before the first node changes.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub fence: bool,
}

/// A temporary trigger or helper table that the run creates.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GuardObject {
    pub database: String,
    pub name: String,
    /// The CREATE statement, which also works if the object exists.
    pub create: String,
}

/// The SQL that changes columns by shadow columns: add them, backfill them, swap the names, drop the old ones.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShadowColumn {
    pub table: TableName,
    /// The first changed column. All are added and swapped together, so its position relative to `hidden` shows a node's progress.
    pub column: String,
    /// The hidden column beside `column`. It is the new column until the names are swapped, and the old one afterwards.
    pub hidden: String,
    /// The statement that adds the hidden columns.
    pub add: String,
    /// The triggers that keep the hidden columns in sync with the originals.
    pub triggers: Vec<GuardObject>,
    /// The backfill: an UPDATE of the rows whose hidden columns are out of sync.
    pub fill: String,
    /// How the backfill is chunked.
    pub parts: Chunks,
    /// The statement that swaps the names of the old and the new columns.
    pub swap: String,
    /// The statement that drops the hidden columns.
    pub drop: String,
    /// Row checks for values that only ALTER TABLE is known to convert. They run before the backfill, and before the swap.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub irregular: Vec<LateCheck>,
    /// The row check before the swap, for rows whose hidden columns differ from what ALTER TABLE would store.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proof: Option<LateCheck>,
}

/// How a statement that changes rows is run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RowWork {
    /// The number of the first statement of the transaction. Statements with the same `unit` commit together.
    pub unit: usize,
    /// How the statement can run in chunks along a primary key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub parts: Option<Chunks>,
    /// Why the statement cannot run in chunks, as a fragment of a message. `None` also for an INSERT that lists its rows.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub whole: Option<String>,
    /// The statement depends on state that an earlier statement left in the session.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub needs_session: bool,
    /// The statement number of the BEGIN, where the file has a transaction around this statement.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub transaction: Option<usize>,
    /// The most rows that the policy allows in one write set. With more, the statement runs in chunks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub whole_up_to: Option<u64>,
    /// The statement may change more rows than one write set should ever hold.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub large: bool,
    /// The statement may fire triggers or call functions, which can write to any table.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub runs_programs: bool,
    /// The migration has set an isolation level, so the run must not switch to READ COMMITTED.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub own_isolation: bool,
    /// The statement copies rows into a table with foreign keys. It must lock what it reads, or a client could delete a parent
    /// before the copy of its row is stored.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub locks_source: bool,
    /// The effects of the statement, where it is a CALL or a block.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub routine: Option<Routine>,
    /// The triggers that hold a natural key if the run takes chunks after all, although the plan expects none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key_fence: Option<KeyFence>,
    /// Where an UPDATE sets several columns: the new ones, each with the condition that no client has written it.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub unwritten: BTreeMap<String, String>,
    /// Where an INSERT moves columns into a new table: the condition that no client has stored a row's copy there.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub uncopied: Option<String>,
}

/// Triggers that reject changes of a table's primary key, while the run holds the lock `name`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyFence {
    pub name: String,
    pub table: TableName,
    pub triggers: Vec<GuardObject>,
}

impl RowWork {
    /// Whether this is a CALL or block whose statements commit one by one, as on a plain server. That is so where it has its own
    /// COMMIT, or is too large for one write set.
    pub(crate) fn commits_itself(&self) -> bool {
        self.routine.as_ref().is_some_and(|routine| routine.commits || self.large && self.transaction.is_none())
    }

    /// A row change that runs in chunks, each in its own transaction.
    pub(crate) fn in_chunks(unit: usize, parts: Chunks) -> Self {
        Self { unit, parts: Some(parts), ..Self::default() }
    }
}
