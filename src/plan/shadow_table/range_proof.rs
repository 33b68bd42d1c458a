//! The query that compares one key range of a table with its shadow table.

use serde::{Deserialize, Serialize};

use super::ShadowTable;
use crate::dml::{Chunks, KeyColumn};
use crate::sql::quote_name;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RangeProof {
    /// What is selected: the table's rows, those that the shadow table has too, and for each column whether it is equal.
    pub sums: String,
    /// The join of both tables.
    pub from: String,
    /// The row key under its names in the shadow table. `None` if it sorts otherwise there, as under a new collation.
    pub shadow_key: Option<Vec<KeyColumn>>,
    /// ON UPDATE CASCADE can move a row that the shadow table lacks into a range that is proven already.
    pub keys_cascade: bool,
}

impl RangeProof {
    /// The query for one range. It returns the shadow table's rows in it, or NULL where it sorts otherwise, and then the sums.
    pub(crate) fn query(&self, table: &ShadowTable, after: Option<&[String]>, end: Option<&[String]>) -> String {
        let chunks = &table.rows.chunks;
        let range = chunks.open_range(chunks.shown.as_deref(), after, end);
        if let Some(keyless) = &table.rows.keyless {
            return keyless.proof(&range);
        }
        let count = match table.shadow_key() {
            Some(key) => {
                format!("(SELECT COUNT(*) FROM {} WHERE {})", key.table.quoted(), key.open_range(None, after, end))
            }
            None => "NULL".to_owned(),
        };
        format!("SELECT {count}, {} FROM {} WHERE {range}", self.sums, self.from)
    }

    /// The query for the shadow table's `key` of each row in a range that is equal in both tables.
    pub(crate) fn equal_keys(
        &self,
        table: &ShadowTable,
        key: &Chunks,
        after: Option<&[String]>,
        end: Option<&[String]>,
    ) -> String {
        let chunks = &table.rows.chunks;
        let range = chunks.open_range(chunks.shown.as_deref(), after, end);
        let literals = key.trigger_key_literals_sql(&format!("{}.", quote_name(&key.table.table)));
        // Each sum of a single equal row is 1.
        format!(
            "SELECT {literals} FROM {} WHERE {range} GROUP BY {literals} HAVING LEAST({}) = 1",
            self.from, self.sums
        )
    }

    /// Whether the ranges can miss a row, so that both tables must also be counted in one snapshot.
    pub(crate) fn needs_count(&self) -> bool {
        self.shadow_key.is_none() || self.keys_cascade
    }
}
