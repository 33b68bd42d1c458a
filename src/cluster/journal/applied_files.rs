//! Which files have run in which database: one more table beside the journal's. It is the record of a database that has
//! [no table of its own](super::history), and shows whether a plan is stale.
//!
//! A run adds its rows in the transaction that closes it. Until then it is open, and no other run begins. So a file is recorded
//! exactly when it has run, wherever a process is killed.

use std::collections::{BTreeMap, BTreeSet};

use super::{Journal, sql_literal};
use crate::cluster::{ClusterError, Row, quote_text};
use crate::migration::FileId;
use crate::plan::files::ledger::{Ledger, Origin, Record};
use crate::plan::files::planned::{FileState, PlannedFile, PlannedFiles};
use crate::run::RunKind;

pub(super) const TABLE: &str = "applied_file";
const COLUMNS: &str = "db varchar(64) NOT NULL, token bigint unsigned NOT NULL, place int unsigned NOT NULL, name text NOT NULL, \
    checksum char(64) NOT NULL, state varchar(16) NOT NULL, in_folder bool NOT NULL, run varchar(40) NOT NULL, at datetime(6) NOT \
    NULL, PRIMARY KEY (db, token, place)";

/// The state of a file whose run is not closed yet.
pub(super) const BEGUN: &str = "begun";
/// The state of the journal's row which says that a run writes to a database's own table.
pub(super) const TRACKED: &str = "tracked";

/// The records of some databases.
#[derive(Debug, Default)]
pub(crate) struct Ledgers {
    pub(crate) by_database: BTreeMap<String, Ledger>,
    /// The fencing token of the newest record.
    pub(crate) as_of: u64,
}

impl Journal {
    /// The records of these databases. Without any, those that bear on files with these checksums, in all databases.
    pub(crate) async fn ledgers(&mut self, databases: &[String], checksums: &[&str]) -> Result<Ledgers, ClusterError> {
        let filter = match databases {
            [] => format!(
                "checksum IN ({}) OR state IN ('undone', '{TRACKED}') OR name IN (SELECT name FROM {}.{TABLE} WHERE state = 'partial')",
                sql_in_list(checksums.iter().copied()),
                self.database
            ),
            _ => format!("db IN ({})", sql_in_list(databases.iter().map(String::as_str))),
        };
        let sql = format!(
            "SELECT db, token, name, checksum, state, in_folder, run, CAST(at AS CHAR(19)) FROM {}.{TABLE} WHERE {filter} ORDER BY db, \
             token, place",
            self.database
        );
        let (mut ledgers, mut tracked) = (Ledgers::default(), BTreeMap::<String, BTreeSet<String>>::new());
        let rows = match self.read(&sql).await {
            Err(error) if error.is_missing_table() => Default::default(),
            rows => rows?,
        };
        for row in rows.iter() {
            if row.get::<String>(4)? == TRACKED {
                tracked.entry(row.get(0)?).or_default().insert(row.get(6)?);
            } else {
                ledgers.as_of = ledgers.as_of.max(row.get(1)?);
                ledgers.by_database.entry(row.get(0)?).or_default().add(record(&row)?);
            }
        }
        for (database, ledger) in &mut ledgers.by_database {
            ledger.origin = if tracked.contains_key(database) { Origin::LostTable } else { Origin::Journal };
        }
        let names = BTreeSet::from_iter(databases.iter().chain(ledgers.by_database.keys()).map(String::as_str));
        let with_history = self.with_history(&names).await?;
        let rows = self.history_rows(&with_history).await?;
        let has_begun_rows = rows.iter().any(|row| row.get::<String>(4).is_ok_and(|state| state == BEGUN));
        let open =
            if has_begun_rows && !tracked.is_empty() { self.open_run(Some(RunKind::Apply)).await? } else { None };
        let mut own = BTreeMap::<String, Ledger>::new();
        for row in rows.iter() {
            let (database, record) = (row.get::<String>(0)?, record(&row)?);
            // The journal knows how far the open run has come, but not for a clone of its database.
            let is_of_open_run = open.as_ref().is_some_and(|run| run.id == record.run)
                && tracked.get(&database).is_some_and(|runs| runs.contains(&record.run));
            let ledger = own.entry(database).or_default();
            ledger.origin = Origin::OwnTable;
            if !(record.is_begun && is_of_open_run) {
                ledger.add(record);
            }
        }
        ledgers.by_database.extend(own);
        Ok(ledgers)
    }

    /// Makes the table where it is missing. Returns how many rows one write set may have, where there is a limit.
    ///
    /// # Errors
    /// When a privilege is missing or no node can be asked.
    pub(crate) async fn create_applied_files(&mut self) -> Result<Option<u64>, ClusterError> {
        let table = format!("{}.{TABLE}", self.database);
        let limit = self.write_set_row_limit_query();
        let mut most = self.count(&limit).await?;
        if most.is_none() {
            let create = format!(
                "CREATE TABLE IF NOT EXISTS {table} ({COLUMNS}) ENGINE=InnoDB CHARSET=utf8mb4 COLLATE=utf8mb4_bin"
            );
            self.execute_all(&[create]).await?;
            most = self.count(&limit).await?;
        }
        Ok(most.filter(|most| *most > 0))
    }

    pub(super) fn write_set_row_limit_query(&self) -> String {
        format!("SELECT @@GLOBAL.wsrep_max_ws_rows WHERE NOT EXISTS (SELECT 1 FROM {}.{TABLE} WHERE 0)", self.database)
    }

    /// A file among `files` that was recorded after `token`, and the run that recorded it. The run that a corrected file
    /// closes does not count: the plan has seen its records.
    pub(crate) async fn recorded_since(
        &mut self,
        PlannedFiles { all: files, mends, .. }: &PlannedFiles,
        token: u64,
    ) -> Result<Option<(String, String)>, ClusterError> {
        let sql = format!(
            "SELECT name, run FROM {}.{TABLE} WHERE db IN ({}) AND checksum IN ({}) AND token > {token} AND run <> {} LIMIT 1",
            self.database,
            sql_in_list(files.iter().map(|file| file.database.as_str())),
            sql_in_list(files.iter().map(|file| file.checksum.as_str())),
            quote_text(mends.as_deref().unwrap_or_default()),
        );
        self.read(&sql).await?.first().map(|row| Ok((row.get(0)?, row.get(1)?))).transpose()
    }

    /// Adds the records of a run, in one transaction with the next write.
    pub(crate) fn record_with_next(&mut self, token: u64, run: &str, files: &[PlannedFile]) {
        if files.is_empty() {
            return;
        }
        let row = |(place, file): (usize, &PlannedFile)| {
            let [database, name, checksum] = [&file.database, &file.name, &file.checksum].map(|text| quote_text(text));
            format!("({database}, {place}, {name}, {checksum}, {}, {})", sql_literal(file.state), file.in_folder)
        };
        self.held += &format!(
            "INSERT IGNORE INTO {db}.{TABLE} (db, place, name, checksum, state, in_folder, token, run, at) WITH f (a, b, c, d, e, g) AS \
             (VALUES {rows}) SELECT f.*, token, {run}, UTC_TIMESTAMP(6) FROM f, {db}.lease WHERE name = 'cluster' AND token = {token}; ",
            db = self.database,
            rows = files.iter().enumerate().map(row).collect::<Vec<_>>().join(", "),
            run = quote_text(run),
        );
    }
}

fn record(row: &Row<'_>) -> Result<Record, ClusterError> {
    let state: String = row.get(4)?;
    let is_begun = state == BEGUN;
    Ok(Record {
        id: FileId { name: row.get(2)?, checksum: row.get(3)? },
        state: if is_begun { FileState::Partial } else { super::known_word(state)? },
        is_begun,
        in_folder: row.get(5)?,
        run: row.get(6)?,
        at: row.get(7)?,
        applied: None,
    })
}

/// A list for IN, with each text once.
pub(super) fn sql_in_list<'a>(texts: impl Iterator<Item = &'a str>) -> String {
    texts.collect::<BTreeSet<_>>().into_iter().map(quote_text).collect::<Vec<_>>().join(", ")
}
