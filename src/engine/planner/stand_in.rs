//! Plans a statement for tables that the cluster does not have yet in that form, as the dry run of `migrate` must.
//!
//! Another server has run the earlier statements on samples. It answers all questions about definitions, while nodes, load and
//! rates remain the cluster's. Its few rows are never asked: the caller gives the sizes.

use std::collections::{BTreeMap, BTreeSet};

use crate::cluster::Connector;
use crate::plan::facts::{TableFacts, TableName};
use crate::plan::{Analysis, LateCheck, StatementRole};

/// A server that defines the tables as a statement will find them.
#[derive(Clone, Debug)]
pub struct StandIn {
    /// The way to that one server.
    pub connector: Connector,
    /// How large the tables will be on the cluster.
    pub sizes: BTreeMap<TableName, TableFacts>,
    /// The tables that the statement will find as the cluster has them today.
    pub unchanged: BTreeSet<TableName>,
    /// For a row change: how many rows it will change, if that is known.
    pub changed_rows: Option<u64>,
}

impl StandIn {
    /// Replaces the sizes of the samples.
    pub(super) fn resize(&self, seen: &mut BTreeMap<TableName, TableFacts>) {
        for (name, facts) in seen {
            let Some(real) = self.sizes.get(name) else { continue };
            (facts.rows, facts.data_bytes, facts.index_bytes) = (real.rows, real.data_bytes, real.index_bytes);
            (facts.file_bytes, facts.by_partition) = (real.file_bytes, real.by_partition.clone());
        }
    }

    /// Takes the place of counting the rows of a row change.
    pub(super) fn set_changed_rows(&self, analyses: &mut [Analysis]) {
        for analysis in analyses.iter_mut().filter(|analysis| analysis.role == StatementRole::Rows) {
            analysis.backfill.expected = self.changed_rows;
            analysis.backfill.deletes.iter_mut().for_each(|deletion| deletion.rows = self.changed_rows);
        }
    }

    /// Whether the cluster can answer a statement's row checks today.
    pub(super) fn meets_todays_rows(&self, analysis: &Analysis) -> bool {
        analysis.data.rows_met.reads.iter().all(|table| self.unchanged.contains(table))
    }
}

/// Makes a statement's row checks those of its run.
pub(super) fn leave_checks_to_run(analysis: &mut Analysis) {
    let data = &mut analysis.data;
    data.late_checks.extend(data.data_checks.drain(..).map(LateCheck::from));
    data.altered_values.clear();
}
