//! What a comparison of rows has found so far. A table is equal only once it was read to its end.

use serde::{Deserialize, Serialize};

use super::{Key, Mismatch, Shape};
use crate::sql::TableName;
use crate::verify::Repair;

/// The answer for a table, or for all of them; the worst last.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum RowVerdict {
    /// Every row was compared, and is the same on all nodes.
    Equal,
    /// No difference was found, but not everything was compared.
    Unknown,
    /// A row differs.
    Different,
}

/// How far a table was read.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Position {
    /// Nothing of the table counts as read yet.
    #[default]
    Start,
    /// Up to and with this key.
    After {
        key: Vec<String>,
        /// The columns and the index by which the table was read.
        order: String,
    },
    /// To its end, or until too many rows differed.
    End,
}

/// A row that is not the same everywhere.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RowDifference {
    /// The columns of its key, each with its value as a literal. Empty where the table has no key.
    pub key: Vec<(String, String)>,
    /// Without a key: the SHA-1 by which the row is known.
    pub checksum: Option<String>,
    /// Nodes that agree, the largest group first.
    pub groups: Vec<Vec<String>>,
    /// How many such rows each group has. Without a key it may be more than one.
    pub copies: Vec<u64>,
    /// The columns that differ between the nodes that have the row.
    pub columns: Vec<String>,
    /// For each group the values that matter, by column, where they were asked for.
    pub values: Vec<Vec<(String, String)>>,
    /// The statements that bring the other nodes to the first group's row; empty where there are none.
    pub repair: Vec<Repair>,
    /// What takes the place of a node's `repair` in a script for the whole table, where unique values may be in each other's way.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub replacement: Vec<Repair>,
}

impl RowDifference {
    /// Names what a watch has found. `values` has the row on each node, where it was fetched.
    pub(crate) fn of(
        shape: &Shape,
        key: &Key,
        mismatch: &Mismatch,
        nodes: &[String],
        values: &[Option<&Vec<Option<String>>>],
    ) -> Self {
        let groups = mismatch.groups();
        let states: Vec<Option<&Vec<String>>> = groups.iter().map(|group| mismatch.states[group[0]].as_ref()).collect();
        let present: Vec<&Vec<String>> = states.iter().copied().flatten().collect();
        let differs = |place: &usize| shape.has_key() && present.iter().any(|one| one[*place] != present[0][*place]);
        let columns: Vec<usize> = (0..mismatch.columns.len()).filter(differs).map(|at| mismatch.columns[at]).collect();
        let copies = |state: &Option<&Vec<String>>| match state {
            Some(counted) if !shape.has_key() => counted[0].parse().unwrap_or(1),
            other => u64::from(other.is_some()),
        };
        let shown = |group: &Vec<usize>| {
            let row = values.get(group[0]).copied().flatten().into_iter().flatten();
            let all = shape.columns.iter().zip(row).enumerate();
            let wanted = all.filter(|(at, _)| columns.is_empty() || columns.contains(at));
            wanted
                .map(|(_, (column, value))| {
                    (
                        column.name.clone(),
                        value.as_ref().map_or_else(|| "NULL".to_owned(), |value| column.value_for_display(value)),
                    )
                })
                .collect()
        };
        Self {
            key: shape
                .key
                .iter()
                .zip(key)
                .map(|((column, _), value)| (column.name.clone(), column.value_for_display(value)))
                .collect(),
            checksum: key.first().filter(|_| !shape.has_key()).cloned(),
            copies: states.iter().map(copies).collect(),
            columns: columns.iter().map(|at| shape.columns[*at].name.clone()).collect(),
            values: if values.is_empty() { Vec::new() } else { groups.iter().map(shown).collect() },
            groups: groups.iter().map(|group| group.iter().map(|node| nodes[*node].clone()).collect()).collect(),
            repair: Vec::new(),
            replacement: Vec::new(),
        }
    }

    /// Whether more than half of the nodes are in the first group.
    pub fn has_majority(&self) -> bool {
        self.groups[0].len() * 2 > self.groups.iter().map(Vec::len).sum()
    }

    /// About how much memory the difference takes.
    fn bytes(&self) -> usize {
        let values = self.values.iter().flatten().chain(&self.key).map(|(name, value)| name.len() + value.len() + 64);
        500 + values.chain(self.repair.iter().map(|repair| repair.sql.len())).sum::<usize>()
    }
}

/// What is known of one table.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TableRows {
    pub table: TableName,
    /// The table's engine, if Galera does not replicate it.
    pub not_replicated: Option<String>,
    /// How far the table was read.
    pub position: Position,
    /// The rows that were compared.
    pub rows: u64,
    /// The table's row count according to the statistics.
    pub expected: u64,
    pub differences: Vec<RowDifference>,
    /// So many rows differ that the rest was not read.
    pub more: bool,
    /// Why no statement can repair the table.
    pub no_statements: Option<String>,
    /// What was not compared, and why.
    pub unknown: Vec<String>,
}

impl TableRows {
    /// Nothing is known yet.
    pub(crate) fn new(table: TableName) -> Self {
        let (not_replicated, position, differences, no_statements, unknown) = Default::default();
        Self { table, not_replicated, position, rows: 0, expected: 0, differences, more: false, no_statements, unknown }
    }

    pub fn verdict(&self) -> RowVerdict {
        if !self.differences.is_empty() {
            RowVerdict::Different
        } else if self.position == Position::End && self.unknown.is_empty() {
            RowVerdict::Equal
        } else {
            RowVerdict::Unknown
        }
    }

    pub(crate) fn note_not_compared(&mut self, why: impl Into<String>) {
        let why = why.into();
        if !self.unknown.contains(&why) {
            self.unknown.push(why);
        }
    }
}

/// A comparison of rows, whole or in part. Written to a file, it is the checkpoint from which the next one goes on.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RowComparison {
    /// `wsrep_cluster_state_uuid`.
    pub cluster: String,
    /// The nodes that are compared.
    pub nodes: Vec<String>,
    /// Whether values are fetched.
    pub with_values: bool,
    /// Every table that is to be compared.
    pub tables: Vec<TableRows>,
    /// The nodes that could not be read, and why.
    #[serde(skip)]
    pub missing: Vec<(String, String)>,
}

impl RowComparison {
    /// A comparison of these tables. It takes over what an earlier one has found in them.
    pub(crate) fn of(tables: impl IntoIterator<Item = TableName>, with_values: bool, earlier: Self) -> Self {
        let Self { cluster, nodes, tables: found, .. } =
            if earlier.with_values == with_values { earlier } else { Self::default() };
        let mut found: std::collections::BTreeMap<_, _> =
            found.into_iter().map(|one| (one.table.clone(), one)).collect();
        // What could not be compared is tried again.
        found.retain(|_, table| table.unknown.is_empty());
        let tables = tables.into_iter().map(|name| found.remove(&name).unwrap_or_else(|| TableRows::new(name)));
        Self { cluster, nodes, with_values, tables: tables.collect(), missing: Vec::new() }
    }

    /// Says which nodes are read from now on. What was found on others does not count.
    pub(crate) fn set_cluster_and_nodes(&mut self, cluster: String, nodes: Vec<String>) {
        if (&self.cluster, &self.nodes) != (&cluster, &nodes) {
            self.tables.iter_mut().for_each(|table| *table = TableRows::new(table.table.clone()));
            (self.cluster, self.nodes) = (cluster, nodes);
        }
    }

    /// Whether this program could have written the comparison.
    pub(crate) fn is_well_formed(&self) -> bool {
        let mut differences = self.tables.iter().flat_map(|table| &table.differences);
        differences.all(|row| row.groups.len() > 1 && row.groups.len() == row.copies.len())
    }

    /// The answer for all tables.
    pub fn verdict(&self) -> RowVerdict {
        let of_nodes = if self.missing.is_empty() { RowVerdict::Equal } else { RowVerdict::Unknown };
        self.tables.iter().map(TableRows::verdict).fold(of_nodes, Ord::max)
    }

    /// Whether no table is left to be read.
    pub fn is_finished(&self) -> bool {
        self.tables.iter().all(|table| table.position == Position::End)
    }

    /// The rows that were compared.
    pub fn rows(&self) -> u64 {
        self.tables.iter().map(|table| table.rows).sum()
    }

    /// Adds a difference to the table of this number. A table that has too many is read no further, and memory stays small:
    /// once the lists are long, each further table lists only a few rows.
    pub(crate) fn add(&mut self, table: usize, difference: RowDifference) {
        const MAX_ROWS_PER_TABLE: usize = 1_000;
        const MAX_ROWS_OVER_MEMORY_BUDGET: usize = 3;
        const MEMORY_BUDGET_BYTES: usize = 2 << 20;
        let bytes: usize = self.tables.iter().flat_map(|table| &table.differences).map(RowDifference::bytes).sum();
        let table = &mut self.tables[table];
        let same = |known: &RowDifference| (&known.key, &known.checksum) == (&difference.key, &difference.checksum);
        if table.differences.iter().any(same) {
            // A range is read again after a stop.
        } else if table.differences.len()
            >= if bytes > MEMORY_BUDGET_BYTES { MAX_ROWS_OVER_MEMORY_BUDGET } else { MAX_ROWS_PER_TABLE }
        {
            table.more = true;
            table.no_statements = Some("too many rows differ".to_owned());
        } else {
            // A row that must go may hold the unique key of one that must come.
            let at = table.differences.partition_point(|known| difference.copies[0] > 0 || known.copies[0] == 0);
            table.differences.insert(at, difference);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn comparison(earlier: RowComparison) -> RowComparison {
        let mut comparison = RowComparison::of([TableName::new("d", "t")], false, earlier);
        comparison.set_cluster_and_nodes("uuid".into(), vec!["n1".into(), "n2".into()]);
        comparison
    }

    #[test]
    fn only_what_was_read_to_its_end_on_all_nodes_is_equal() {
        let mut all = comparison(RowComparison::default());
        assert_eq!(all.verdict(), RowVerdict::Unknown);
        all.tables[0].position = Position::End;
        assert_eq!(all.verdict(), RowVerdict::Equal);
        all.missing.push(("n3".into(), "refused".into()));
        assert_eq!(all.verdict(), RowVerdict::Unknown);
    }

    #[test]
    fn a_checkpoint_counts_for_the_same_nodes_only() {
        let mut earlier = comparison(RowComparison::default());
        earlier.tables[0].position = Position::End;
        let mut again = comparison(earlier.clone());
        assert!(again.is_finished());
        again.set_cluster_and_nodes("uuid".into(), vec!["n1".into(), "n2".into(), "n3".into()]);
        assert!(!again.is_finished());
        earlier.tables[0].note_not_compared("Denied.");
        assert!(!comparison(earlier).is_finished());
    }
}
