//! What a run remembers of a copy between its backfill and its swap. None of it is in the journal.

use std::collections::BTreeMap;

use crate::cluster::facts::Snapshots;
use crate::engine::runtime::replicas::LogPosition;
use crate::plan::Inflow;
use crate::verify::indexes::IndexCheck;

#[derive(Default)]
pub(crate) struct CopyState {
    /// The signs of rows that fire no trigger, from before the copy was last filled.
    pub(crate) inflow: Inflow,
    /// For each node, the snapshots that were open when the copy had got its last chunk.
    pub(crate) old_snapshots: Option<Vec<Snapshots>>,
    /// Where the nodes' binary logs stood then, if a roll was still to come.
    pub(crate) last_chunk_at: BTreeMap<String, LogPosition>,
    pub(crate) indexes: CopyIndexes,
    /// The percentage of its rows that the copy had when it last reported.
    pub(crate) percent: Option<u64>,
}

/// What was found in the rolled indexes of the copy.
#[derive(Default)]
pub(crate) struct CopyIndexes {
    /// By the names of the nodes that have read them in their turns.
    pub(crate) in_turns: BTreeMap<String, IndexCheck>,
    pub(crate) on_all: Option<IndexCheck>,
}
