//! Does each secondary index hold the rows of its table? One query sums the same columns through the table and through each
//! index. It sees one snapshot, so the sums are equal whatever clients write meanwhile.

use super::rows::RowVerdict;
use crate::sql::{TableName, quote_name};

/// Pauses the appliers of a desynced node until UNLOCK TABLES.
pub(crate) const PAUSE_APPLIERS_SQL: &str = "FLUSH LOCAL TABLES WITH READ LOCK";

/// A secondary B-tree index.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Index {
    pub(crate) name: String,
    /// Its columns, in order.
    pub(crate) columns: Vec<String>,
    /// The columns that can be read from the index alone: those that it holds whole, the primary key's among them.
    pub(crate) covered: Vec<String>,
}

impl Index {
    fn checksum(&self) -> String {
        let values: Vec<String> = self.covered.iter().map(|name| format!("CRC32({})", quote_name(name))).collect();
        format!("CONCAT(COUNT(*), ':', IFNULL(SUM(CRC32(CONCAT_WS(',', '', {}))), 0))", or_null(&values))
    }
}

fn or_null(values: &[String]) -> String {
    if values.is_empty() { "NULL".to_owned() } else { values.join(", ") }
}

/// A query with one row: for each index `rows:checksum` as the table has it, then for each as the index has it.
pub(crate) fn query(table: &TableName, indexes: &[Index]) -> String {
    let table = format!("{}.{}", quote_name(&table.database), quote_name(&table.table));
    let of_table: Vec<String> =
        indexes.iter().enumerate().map(|(at, index)| format!("{} AS c{at}", index.checksum())).collect();
    let of_indexes: Vec<String> = indexes
        .iter()
        .map(|index| format!("(SELECT {} FROM {table} FORCE INDEX ({}))", index.checksum(), quote_name(&index.name)))
        .collect();
    format!(
        "SELECT whole.*, {} FROM (SELECT {} FROM {table} USE INDEX ()) whole",
        of_indexes.join(", "),
        of_table.join(", ")
    )
}

/// An index that does not match its table on one node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CorruptIndex {
    pub table: TableName,
    pub index: String,
    pub node: String,
}

/// What a check of indexes has found.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct IndexCheck {
    /// How many indexes were read, each node's counted.
    pub read: usize,
    pub corrupt: Vec<CorruptIndex>,
    /// What could not be read, and why.
    pub not_checked: Vec<String>,
}

impl IndexCheck {
    pub fn verdict(&self) -> RowVerdict {
        match (self.corrupt.is_empty(), self.not_checked.is_empty()) {
            (true, true) => RowVerdict::Equal,
            (true, false) => RowVerdict::Unknown,
            (false, _) => RowVerdict::Different,
        }
    }
}
