//! Which files have run in which database: one more table beside the journal's.
//!
//! A run adds its rows in the transaction that closes it. Until then it is open, and no other run begins. So a file is recorded
//! exactly when it has run, wherever a process is killed.

use std::collections::{BTreeMap, BTreeSet};

use super::{Journal, sql_literal};
use crate::cluster::{ClusterError, quote_text};
use crate::migration::FileId;
use crate::plan::files::footprint::RunFootprint;
use crate::plan::files::ledger::{Ledger, Record};
use crate::plan::files::planned::{PlannedFile, PlannedFiles};

const TABLE: &str = "applied_file";
const COLUMNS: &str = "db varchar(64) NOT NULL, token bigint unsigned NOT NULL, place int unsigned NOT NULL, name text NOT NULL, \
    checksum char(64) NOT NULL, state varchar(16) NOT NULL, in_folder bool NOT NULL, run varchar(40) NOT NULL, at datetime(6) NOT \
    NULL, PRIMARY KEY (db, token, place)";

/// What the journal has of some databases.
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
                "checksum IN ({}) OR state = 'undone' OR name IN (SELECT name FROM {}.{TABLE} WHERE state = 'partial')",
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
        let mut ledgers = Ledgers::default();
        let rows = match self.read(&sql).await {
            Err(error) if error.is_missing_table() => return Ok(ledgers),
            rows => rows?,
        };
        for row in rows.iter() {
            ledgers.as_of = ledgers.as_of.max(row.get(1)?);
            ledgers.by_database.entry(row.get(0)?).or_default().add(Record {
                id: FileId { name: row.get(2)?, checksum: row.get(3)? },
                state: super::known_word(row.get(4)?)?,
                in_folder: row.get(5)?,
                run: row.get(6)?,
                at: row.get(7)?,
                applied: None,
            });
        }
        Ok(ledgers)
    }

    /// What each of these runs has done to its tables, if it has noted that.
    pub(crate) async fn footprints(
        &mut self,
        runs: &[String],
    ) -> Result<BTreeMap<String, Option<RunFootprint>>, ClusterError> {
        let ids = Vec::from_iter(runs.iter().map(|run| quote_text(run))).join(", ");
        let sql = format!("SELECT id, summary FROM {}.run WHERE id IN ({ids})", self.database);
        let mut footprints = BTreeMap::from_iter(runs.iter().map(|run| (run.clone(), None)));
        for row in self.read(&sql).await?.iter() {
            let summary: Option<String> = row.get(1)?;
            let footprint = summary.and_then(|json| RunFootprint::stored(&serde_json::from_str(&json).ok()?));
            footprints.insert(row.get(0)?, footprint);
        }
        Ok(footprints)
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

/// A list for IN, with each text once.
fn sql_in_list<'a>(texts: impl Iterator<Item = &'a str>) -> String {
    texts.collect::<BTreeSet<_>>().into_iter().map(quote_text).collect::<Vec<_>>().join(", ")
}
