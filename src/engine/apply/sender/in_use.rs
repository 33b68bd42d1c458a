//! Whether somebody holds a table, on a server without `metadata_lock_info`: by sampling, and by trying its lock.
//!
//! LOCK TABLES keeps its tables in use, so one sample in which a table is free proves that it is not locked. A table that is in
//! use in every sample counts as busy if running statements name it in most samples, and otherwise as locked.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::cluster::{ClusterError, Session};
use crate::plan::check::names;
use crate::plan::facts::TableName;
use crate::server_error;

/// How long a table in use is sampled. A single sample in which it is free rules out LOCK TABLES.
pub(crate) const DOUBT: Duration = Duration::from_secs(1);

/// How long [`remove_free`] tries, and its pause between two rounds.
const SEARCH: Duration = Duration::from_millis(300);
const PAUSE: Duration = Duration::from_millis(2);

pub(crate) type Table = (String, String);

/// Whether the two name the same table, ignoring case.
pub(crate) fn is(table: &TableName, (database, name): &Table) -> bool {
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

/// Removes the tables that are free for a moment, which proves that no older transaction holds them. The caller must
/// close the session at once, also after an error.
pub(crate) async fn remove_free(session: &mut Session, tables: &mut Vec<TableName>) -> Result<(), ClusterError> {
    // The server raises the last two only once it has the lock: under `read_only`, and for a sequence (10.11.19).
    const FREE: [u16; 4] = [
        server_error::NO_SUCH_TABLE,
        server_error::BAD_DB_ERROR,
        server_error::OPTION_PREVENTS_STATEMENT,
        server_error::NOT_SUPPORTED_YET,
    ];
    let end = Instant::now() + SEARCH;
    let mut untried = tables.clone();
    while !untried.is_empty() && Instant::now() < end {
        for table in std::mem::take(&mut untried) {
            // Appliers would queue behind a lock that waits. The timeout ends one that a frozen process has left.
            let sql = format!("SET wait_timeout = 1; LOCK TABLES {} WRITE NOWAIT; UNLOCK TABLES", table.quoted());
            match session.query_all(&sql).await {
                Err(error) if error.code() == Some(server_error::LOCK_WAIT_TIMEOUT) => untried.push(table),
                Err(error) if error.code().is_none_or(|code| !FREE.contains(&code)) => return Err(error),
                _ => tables.retain(|other| *other != table),
            }
        }
        sleep(PAUSE).await;
    }
    Ok(())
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
