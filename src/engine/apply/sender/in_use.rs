//! Whether somebody holds a table, on a server without `metadata_lock_info`.
//!
//! LOCK TABLES keeps its tables in use, so one sample in which a table is free proves that it is not locked. A table that is in
//! use in every sample counts as busy if running statements name it in most samples, and otherwise as locked.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::plan::check::names;
use crate::plan::facts::TableName;

/// How long a table in use is sampled. A single sample in which it is free rules out LOCK TABLES.
pub(crate) const IN_USE_SAMPLE_TIME: Duration = Duration::from_secs(1);

pub(crate) type Table = (String, String);

/// Whether the two name the same table, ignoring case.
pub(crate) fn is_same_table(table: &TableName, (database, name): &Table) -> bool {
    table.database.eq_ignore_ascii_case(database) && table.table.eq_ignore_ascii_case(name)
}

/// The tables of one node that were in use in every sample so far.
#[derive(Debug, Default)]
pub(crate) struct InUse {
    looks: u32,
    /// For each table, the number of samples in which a running statement named it.
    named: BTreeMap<Table, u32>,
}

impl InUse {
    /// Adds a sample: the tables in use, and the texts of the running statements.
    pub(crate) fn note_use(&mut self, in_use: &BTreeSet<Table>, at_work: &[String]) {
        match self.looks {
            0 => self.named = in_use.iter().map(|table| (table.clone(), 0)).collect(),
            _ => self.named.retain(|table, _| in_use.contains(table)),
        }
        self.looks += 1;
        for ((_, table), named) in &mut self.named {
            *named += u32::from(at_work.iter().any(|text| names(text, table)));
        }
    }

    /// The tables in use in every sample, each with whether running statements named it in at least half of them.
    pub(crate) fn tables(&self) -> impl Iterator<Item = (&Table, bool)> {
        self.named.iter().map(|(table, named)| (table, named * 2 >= self.looks))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_look_at_rest_is_enough_and_a_table_that_nobody_names_is_locked() {
        let set = |tables: &[&str]| tables.iter().map(|table| ("app".to_owned(), (*table).to_owned())).collect();
        let mut watched = InUse::default();
        watched.note_use(&set(&["hot", "locked", "free"]), &["UPDATE app.hot SET a = 1".to_owned()]);
        watched.note_use(&set(&["hot", "locked"]), &["write_row(3) on table `hot`".to_owned(), "SELECT 1".to_owned()]);
        watched.note_use(&set(&["hot", "locked", "free"]), &[]);
        let found: Vec<(&str, bool)> = watched.tables().map(|((_, table), named)| (table.as_str(), named)).collect();
        assert_eq!(found, [("hot", true), ("locked", false)]);
    }
}
