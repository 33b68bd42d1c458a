//! A planned statement's method, together with what only that method needs.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::facts::TableName;
use super::{GuardObject, RetiredCopy, RetiredMethod, ShadowTable, StallModel};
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
    /// A second table is filled beside the old one, and takes its name everywhere at once.
    #[serde(rename = "SHADOW-TABLE")]
    ShadowTable,
    /// Rows change on one node in service, in transactions that run exactly once.
    Rows,
    /// There is no acceptable way under the policy.
    Refuse,
    /// Only in what earlier releases have stored.
    #[serde(untagged)]
    Retired(RetiredMethod),
}

impl Method {
    /// The method's name, for people and in JSON.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Toi => "TOI",
            Self::Rsu => "RSU",
            Self::ShadowTable => "SHADOW-TABLE",
            Self::Rows => "ROWS",
            Self::Refuse => "REFUSE",
            Self::Retired(method) => method.name(),
        }
    }

    /// Whether the method copies rows online, and then swaps the copy in with one statement.
    pub(crate) const fn swaps(self) -> bool {
        matches!(self, Self::ShadowTable | Self::Retired(_))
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
    #[serde(rename = "SHADOW-TABLE")]
    ShadowTable {
        /// All tables that one RENAME swaps in. Of the statements that share that swap, only the first lists them.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        shadow_tables: Vec<ShadowTable>,
    },
    Rows {
        #[serde(default)]
        rows: Box<RowWork>,
    },
    Refuse,
    #[serde(untagged)]
    Retired(Box<RetiredCopy>),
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

/// How a statement that changes rows is run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RowWork {
    /// The number of the first statement of the transaction. Statements with the same `unit` commit together.
    pub unit: usize,
    /// How the statement can run in chunks along a primary key.
    #[serde(default, rename = "parts", skip_serializing_if = "Option::is_none")]
    pub chunks: Option<Chunks>,
    /// Why the statement cannot run in chunks, as a fragment of a message. `None` also for an INSERT that lists its rows.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub whole: Option<String>,
    /// The statement depends on state that an earlier statement left in the session.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub needs_session: bool,
    /// The number of the statement that begins the file's transaction around this one: its BEGIN, or with autocommit off its
    /// first query or row change.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub transaction: Option<usize>,
    /// The file has switched autocommit off, so another transaction follows each COMMIT of a procedure.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub without_autocommit: bool,
    /// The most rows that the policy allows in one write set. With more, the statement runs in chunks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub whole_up_to: Option<u64>,
    /// The statement may change more rows than one write set should ever hold.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub large: bool,
    /// The statement may fire triggers or call functions, which can write to any table.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub runs_programs: bool,
    /// Its chunks keep the session's isolation level: the migration has set one, or they read other rows than those that they write.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub own_isolation: bool,
    /// The isolation level that the migration has set for this transaction alone.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub isolation: Option<String>,
    /// The statement copies rows into a table with foreign keys. It must lock what it reads, or a client could delete a parent
    /// before the copy of its row is stored.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub locks_source: bool,
    /// The effects of the statement, where it is a CALL or a block.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub routine: Option<Routine>,
    /// The triggers that hold the primary key if the run takes chunks after all, although the plan expects none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key_fence: Option<KeyFence>,
    /// Its chunks are exact only behind a fence.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub needs_fence: bool,
    /// The tables that get a fence which the plan does not have: for such chunks, or because the statement keeps losing against
    /// clients. Empty if none is possible.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub standby_fence: Vec<TableName>,
    #[serde(default, skip_serializing_if = "Trial::is_optional")]
    pub trial: Trial,
    /// The statement is a DELETE of the rows that the INSERT .. SELECT before it copies. Each chunk does both.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub archives: bool,
    /// The number of the first of the statements that must see the same NOW() as this one: a copy by the age of rows, and
    /// what removes those rows.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clock_of: Option<usize>,
    /// The statement fires a trigger for each of its rows.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub fires_triggers: bool,
    /// Its chunks are followed by passes over the rows that still match, and that meet this condition. A client may have
    /// moved a row to a key that the chunks had passed, or did not reach.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sweep: Option<String>,
    /// It sets only columns that the migration has added.
    #[serde(skip)]
    pub fills_new_columns: bool,
    /// Where an UPDATE sets several columns or fires triggers: the new columns, each with the condition that no client has written it.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub unwritten: BTreeMap<String, String>,
    /// Where an INSERT moves columns into a new table: the condition that no client has stored a row's copy there.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub uncopied: Option<String>,
}

/// What must show, before the first chunk commits, that no later one will fail.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Trial {
    /// A failure would destroy no value. The chunks are tried if that leaves no trace.
    #[default]
    IfHarmless,
    /// The statement overwrites values, and a trial finds each row on which it can fail.
    Complete,
    /// It overwrites values, and no trial can show that, for this reason.
    Impossible(String),
}

impl Trial {
    pub(crate) fn is_optional(&self) -> bool {
        *self == Self::IfHarmless
    }
}

/// Triggers that reject changes of a table's primary key, while the run holds the lock `name`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyFence {
    pub name: String,
    pub table: TableName,
    pub triggers: Vec<GuardObject>,
}

impl RowWork {
    /// Whether the statement may run in chunks at any time, without a fence or a question.
    pub(crate) fn chunks_freely(&self) -> bool {
        self.chunks.is_some() && !self.needs_fence && !matches!(self.trial, Trial::Impossible(_))
    }

    /// Whether it is an INSERT or REPLACE with VALUES.
    pub(crate) const fn lists_its_rows(&self) -> bool {
        self.chunks.is_none() && self.whole.is_none()
    }

    /// Says which rows the half-done chunks of statement `index` have changed. `upto` and `last` are the keys of its progress mark.
    pub(crate) fn describe_progress(&self, index: usize, upto: &[String], last: &[String]) -> Option<String> {
        let chunks =
            self.chunks.as_ref().filter(|chunks| [upto, last].iter().all(|key| key.len() == chunks.key.len()))?;
        let (table, shown) = (&chunks.table, chunks.shown.as_deref());
        let done =
            format!("Statement {index} has changed its rows of {table} where {}.", chunks.range(shown, None, upto));
        Some(match upto == last {
            true => format!("{done} It has yet to look for rows that clients have moved meanwhile."),
            false => format!("{done} The rest of its rows meet: {}", chunks.range(shown, Some(upto), last)),
        })
    }

    /// The statement that gives the next transaction the level of [`Self::isolation`].
    pub(crate) fn isolation_sql(&self) -> Option<String> {
        self.isolation.as_ref().map(|level| format!("SET TRANSACTION ISOLATION LEVEL {level}; "))
    }

    /// Whether this is a CALL or block whose statements commit one by one, as on a plain server. That is so where it has its own
    /// COMMIT, or is too large for one write set.
    pub(crate) fn commits_itself(&self) -> bool {
        self.routine.as_ref().is_some_and(|routine| routine.commits || self.large && self.transaction.is_none())
    }
}
