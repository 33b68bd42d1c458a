//! The record of a swap whose old tables are kept.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use serde::{Deserialize, Serialize};

use super::ShadowTable;
use super::inflow::Inflow;

/// A swap whose old tables are kept, as the journal records it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RevertibleSwap {
    pub id: SwapId,
    /// The numbers of the statements that took effect with this swap.
    pub statements: Vec<usize>,
    /// Parents stand before their children.
    pub tables: Vec<OldTable>,
    /// When `keep_old` expires, in UTC.
    #[serde(skip)]
    pub until: String,
    /// `keep_old` has expired, or somebody has dropped an old table. The next run drops the rest without asking.
    #[serde(skip)]
    pub has_expired: bool,
    /// An old table no longer exists, as after a restore.
    #[serde(skip)]
    pub is_gone: bool,
    /// It is gone because a revert has swapped it back, and the table that it has replaced waits for its drop.
    #[serde(skip)]
    pub is_swapped_back: bool,
    /// Why all writes to the tables in use fail, where `status` has found that.
    #[serde(skip)]
    pub fault: Option<String>,
    /// Why it is unknown now whether the old tables can be swapped back.
    #[serde(skip)]
    pub unseen: Option<String>,
}

/// Identifies a swap by its run's id and the number of its first statement.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SwapId {
    pub run: String,
    pub statement: usize,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OldTable {
    /// The old table as the shadow table of the revert.
    pub back: ShadowTable,
    /// InnoDB's ids of the table in use, by node. TRUNCATE fires no trigger, but gives the table new ids.
    pub ids: BTreeMap<String, Vec<u64>>,
    /// The fingerprint of the definition that the run has left.
    pub definition: Option<String>,
    /// The signs of rows that fire no trigger, at the swap.
    #[serde(default)]
    pub inflow: Inflow,
}

impl RevertibleSwap {
    /// The tables in use, for a message.
    pub(crate) fn names(&self) -> String {
        self.tables.iter().map(|old| old.back.table.to_string()).collect::<Vec<_>>().join(", ")
    }
}

/// A kept swap that a revert takes back.
#[derive(Clone, Debug)]
pub struct SwapBack {
    pub swap: RevertibleSwap,
    /// The lines of the revert's SQL that hold the inverses of its statements.
    pub lines: RangeInclusive<usize>,
}
