//! What a step needs of the cluster, and what must be verified after it.

use super::{CopyStep, PassStep};
use crate::ddl::Algorithm;
use crate::ddl::ast::ClauseSummary;
use crate::plan::facts::TableName;
use crate::plan::{ConversionWindow, PlannedStatement};

#[derive(Debug, Default)]
pub(crate) struct StepNeeds<'p> {
    /// It takes each node out of rotation in turn.
    pub(crate) drains: bool,
    /// The estimated time of a node in RSU.
    pub(crate) turn_seconds: f64,
    /// It sends DDL in TOI.
    pub(crate) isolates: bool,
    /// It sends DDL that Galera does not replicate.
    pub(crate) local_ddl: bool,
    /// The plan can do without it, so a failed check drops the step and refuses nothing.
    pub(crate) only_saves_time: bool,
    /// The number of its statement, and the `slave_type_conversions` that all nodes need meanwhile.
    pub(crate) window: Option<(usize, &'p ConversionWindow)>,
    /// What it writes once more under the data directory.
    pub(crate) data_bytes: u64,
    /// The part of that which stays after the pass.
    pub(crate) kept_bytes: u64,
    /// What it may write under `tmpdir` to sort new indexes. The table's size stands for that.
    pub(crate) sort_bytes: u64,
    /// The indexes that each node builds by itself. They are read against their table.
    pub(crate) new_indexes: Option<(TableName, NewIndexes<'p>)>,
}

#[derive(Debug)]
pub(crate) enum NewIndexes<'p> {
    /// Indexes on the application's table. Each is given by its columns, in lower case, because the server may choose its name.
    InUse(Vec<Vec<String>>),
    /// Indexes on a shadow table, by name. They are checked before the swap.
    OfCopy(&'p [String]),
}

impl<'p> PassStep<'p> {
    /// `pass` are the statements that run together.
    pub(super) fn needs(self, pass: &[&PlannedStatement]) -> StepNeeds<'p> {
        let nothing = StepNeeds::default();
        match self {
            Self::Toi(statement) => {
                let local_ddl = statement.effect.kind.is_of_trigger() || statement.drops_node_by_node();
                StepNeeds { isolates: true, local_ddl, ..disk_for(statement) }
            }
            Self::Drain => StepNeeds { drains: true, ..nothing },
            Self::Roll(statement) => StepNeeds {
                turn_seconds: statement.estimate.node_seconds.unwrap_or(0.0),
                local_ddl: true,
                window: statement.conversion_window().map(|window| (statement.index, window)),
                new_indexes: new_indexes(statement),
                ..disk_for(statement)
            },
            Self::DropKept | Self::Guard(..) | Self::GuardLocally(..) | Self::Unguard => {
                StepNeeds { local_ddl: true, ..nothing }
            }
            Self::OpenWindow(_) | Self::CloseWindow | Self::Readmit | Self::ChangeRows(_) => nothing,
            Self::Fill => {
                let data_bytes = pass.iter().filter_map(|it| it.estimate.bytes).sum();
                let keeps_old = pass.iter().flat_map(|it| it.shadow_tables()).any(|table| table.back.is_some());
                StepNeeds { isolates: true, data_bytes, kept_bytes: if keeps_old { data_bytes } else { 0 }, ..nothing }
            }
            Self::Copy(step) => step.needs(pass),
            Self::Swap | Self::CleanUp => StepNeeds { isolates: true, local_ddl: true, ..nothing },
            Self::Refused(statement) => disk_for(statement),
        }
    }
}

impl<'p> CopyStep<'p> {
    fn needs(self, pass: &[&PlannedStatement]) -> StepNeeds<'p> {
        let nothing = StepNeeds::default();
        match self {
            Self::Begin | Self::LinkToItself(..) | Self::LinkKept | Self::ProveKept => {
                StepNeeds { isolates: true, ..nothing }
            }
            Self::Mirror(_) => StepNeeds { isolates: true, local_ddl: true, ..nothing },
            Self::Backfill(_) | Self::Prove(_) => nothing,
            Self::BuildIndexes(table, late) => {
                let own = pass.iter().filter(|it| it.table().as_ref() == Some(&table.table));
                let last = pass.iter().find(|it| it.index == table.statement);
                StepNeeds {
                    drains: true,
                    turn_seconds: last.and_then(|it| it.estimate.node_seconds).unwrap_or(0.0),
                    local_ddl: true,
                    only_saves_time: true,
                    sort_bytes: own.filter_map(|it| it.estimate.bytes).max().unwrap_or(0),
                    new_indexes: Some((table.shadow(), NewIndexes::OfCopy(&late.names))),
                    ..nothing
                }
            }
            Self::CarryCounter(_) | Self::CarryStatistics(_) => StepNeeds { local_ddl: true, ..nothing },
        }
    }
}

/// The disk space with which the server runs a statement as it is written.
fn disk_for(statement: &PlannedStatement) -> StepNeeds<'_> {
    let data_bytes =
        if statement.algorithm > Some(Algorithm::Instant) { statement.estimate.bytes.unwrap_or(0) } else { 0 };
    let sorts = statement.algorithm < Some(Algorithm::Copy) && statement.effect.operations.iter().any(adds_index);
    StepNeeds { data_bytes, sort_bytes: if sorts { data_bytes } else { 0 }, ..StepNeeds::default() }
}

fn adds_index(clause: &ClauseSummary) -> bool {
    ["add_index", "add_unique"].contains(&clause.op.as_str())
}

fn new_indexes(statement: &PlannedStatement) -> Option<(TableName, NewIndexes<'_>)> {
    let table = statement.effect.tables.first()?;
    let added = statement.effect.operations.iter().filter(|clause| adds_index(clause));
    let columns: Vec<Vec<String>> = added.map(|clause| clause.columns().map(str::to_lowercase).collect()).collect();
    (!columns.is_empty()).then(|| (table.clone(), NewIndexes::InUse(columns)))
}
