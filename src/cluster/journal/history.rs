//! The table in which a database carries its own record of applied files, so that a dump, a restore and a clone carry it too.
//!
//! | when | the database's table | the journal's `applied_file` |
//! |---|---|---|
//! | a run begins | gets a row `begun` for each file, and before those the journal's records, if they are not there yet | gets a row `tracked` |
//! | the run is closed | has these rows replaced by the files' records | gets the same records |
//!
//! Each line is one transaction. So a dump from the middle of a run shows that its files are in doubt, and a database that lacks
//! the table although the journal has `tracked` was restored from an older dump.

use std::collections::BTreeSet;
use std::time::Duration;

use super::applied_files::{BEGUN, TABLE, TRACKED, sql_in_list};
use super::{DDL_CONFLICT_BACKOFF, Journal, RETRIES, WriteError, is_conflict, sql_literal};
use crate::cluster::{ClusterError, OWN_DATABASE, Rows, quote_name, quote_text};
use crate::plan::files::HISTORY_TABLE;
use crate::plan::files::planned::{PlannedFile, PlannedFiles};
use crate::retry::retry;
use crate::run::RunState;

/// `step` orders the runs. A fencing token could not, because a dump may come from another cluster.
const DEFINITION: &str = "(run varchar(40) NOT NULL, place int unsigned NOT NULL, step bigint unsigned NOT NULL, name text NOT NULL, \
    checksum char(64) NOT NULL, state varchar(16) NOT NULL, in_folder bool NOT NULL, at datetime(6) NOT NULL, PRIMARY KEY (run, \
    place)) ENGINE=InnoDB CHARSET=utf8mb4 COLLATE=utf8mb4_bin";
const COLUMNS: &str = "run, place, step, name, checksum, state, in_folder, at";

fn table_of(database: &str) -> String {
    format!("{}.{HISTORY_TABLE}", quote_name(database))
}

impl Journal {
    /// Those of the databases that have the table.
    pub(crate) async fn with_history(&mut self, databases: &BTreeSet<&str>) -> Result<Vec<String>, ClusterError> {
        if databases.is_empty() {
            return Ok(Vec::new());
        }
        let sql = format!(
            "SELECT table_schema FROM information_schema.tables WHERE table_name = '{HISTORY_TABLE}' AND table_schema IN ({})",
            sql_in_list(databases.iter().copied())
        );
        let mut found: Vec<String> = self.read(&sql).await?.column()?;
        // The server compares these names without their case.
        found.retain(|name| databases.contains(name.as_str()));
        Ok(found)
    }

    /// The rows of these databases' tables in their order, with the columns of [`Self::ledgers`].
    pub(super) async fn history_rows(&mut self, databases: &[String]) -> Result<Rows, ClusterError> {
        let of_one = |database: &String| {
            let (name, table) = (quote_text(database), table_of(database));
            format!(
                "SELECT {name} AS db, step, name, checksum, state, in_folder, run, CAST(at AS CHAR(19)), place FROM {table}"
            )
        };
        match Vec::from_iter(databases.iter().map(of_one)).join(" UNION ALL ") {
            none if none.is_empty() => Ok(Rows::default()),
            all => self.read(&format!("{all} ORDER BY db, step, place")).await,
        }
    }

    /// Makes the table in those of the databases that exist and lack it.
    pub(crate) async fn create_histories(&mut self, databases: &BTreeSet<&str>) -> Result<(), ClusterError> {
        let present = self.with_history(databases).await?;
        for database in databases.iter().filter(|name| !present.iter().any(|it| it == *name)) {
            let create = format!("CREATE TABLE IF NOT EXISTS {} {DEFINITION}", table_of(database));
            match retry!(RETRIES, DDL_CONFLICT_BACKOFF, self.define_in(database, &create).await, Err(error) if is_conflict(error))
            {
                Err(error) if error.is_missing_table() => {}
                created => created?,
            }
        }
        Ok(())
    }

    /// A replica with `replicate_do_db` takes DDL by its default database.
    async fn define_in(&mut self, database: &str, sql: &str) -> Result<(), ClusterError> {
        let session = self.session().await?;
        session.query(&format!("USE {}", quote_name(database))).await?;
        let done = session.execute(sql, Some(Duration::from_secs(60))).await;
        done.and(session.query(&format!("USE {OWN_DATABASE}")).await).map(drop)
    }

    /// Notes the beginning of a run in each of its databases that has the table, and returns those. It may be repeated.
    /// `runs_files` is false for a run that only records.
    pub(crate) async fn begin_histories(
        &mut self,
        (token, run): (u64, &str),
        files: &PlannedFiles,
        runs_files: bool,
    ) -> Result<Vec<String>, WriteError> {
        let databases = self.with_history(&files.databases()).await?;
        let (home, mut statements) = (&self.database, Vec::new());
        for database in &databases {
            let (table, name, id) = (table_of(database), quote_text(database), quote_text(run));
            let ours = format!("lease.name = 'cluster' AND lease.token = {token}");
            let tracked = format!("SELECT 1 FROM {home}.{TABLE} t WHERE t.db = {name} AND t.state = '{TRACKED}'");
            let is_first = format!("NOT EXISTS ({tracked} AND t.run = {id})");
            statements.push(format!(
                "INSERT IGNORE INTO {table} ({COLUMNS}) SELECT f.run, f.place, f.token, f.name, f.checksum, f.state, f.in_folder, f.at \
                 FROM {home}.{TABLE} f, {home}.lease WHERE f.db = {name} AND {ours} AND NOT EXISTS ({tracked}) AND NOT EXISTS \
                 (SELECT 1 FROM {table} h)"
            ));
            let begun = self.insert_sql((token, run), database, &files.all, |_| quote_text(BEGUN));
            statements.extend(begun.filter(|_| runs_files).map(|insert| format!("{insert} AND {is_first}")));
            statements.push(format!(
                "INSERT IGNORE INTO {home}.{TABLE} (db, token, place, name, checksum, state, in_folder, run, at) SELECT {name}, \
                 lease.token, {}, '', '', '{TRACKED}', FALSE, {id}, UTC_TIMESTAMP(6) FROM {home}.lease WHERE {ours} AND {is_first}",
                u32::MAX
            ));
        }
        if !statements.is_empty() {
            self.write_as_holder(token, &statements.join("; ")).await?;
        }
        Ok(databases)
    }

    /// Gives the tables of `databases` the records of a run that is being closed, in one transaction with the next write.
    pub(crate) async fn close_histories(
        &mut self,
        (token, run): (u64, &str),
        databases: &[String],
        files: &[PlannedFile],
        state: RunState,
    ) -> Result<(), ClusterError> {
        let databases = BTreeSet::from_iter(databases.iter().map(String::as_str));
        let written = match state {
            // One of the files may have dropped the table.
            RunState::Done => {
                self.create_histories(&databases).await?;
                self.with_history(&databases).await?
            }
            // A database that was restored meanwhile has lost what the run has applied.
            _ => self.with_begun_rows(run, &databases).await?,
        };
        for database in &written {
            self.held += &format!(
                "DELETE FROM {} WHERE run = {} AND state = '{BEGUN}' AND EXISTS (SELECT 1 FROM {}.lease WHERE name = 'cluster' AND \
                 token = {token}); ",
                table_of(database),
                quote_text(run),
                self.database
            );
            if let Some(insert) = self.insert_sql((token, run), database, files, |file| sql_literal(file.state)) {
                self.held += &format!("{insert}; ");
            }
        }
        Ok(())
    }

    /// Makes the tables again that a statement of the run has dropped, with its rows `begun`. A restore shows only against those.
    pub(crate) async fn remake_histories(
        &mut self,
        (token, run): (u64, &str),
        files: &PlannedFiles,
    ) -> Result<(), WriteError> {
        let tracked = self.tracked_by(run, &files.databases()).await?;
        let tracked = BTreeSet::from_iter(tracked.iter().map(String::as_str));
        self.create_histories(&tracked).await?;
        for database in self.with_history(&tracked).await? {
            if let Some(begun) = self.insert_sql((token, run), &database, &files.all, |_| quote_text(BEGUN)) {
                self.write_as_holder(token, &begun).await?;
            }
        }
        Ok(())
    }

    /// Drops the tables that hold nothing but the beginning of this run, which has changed nothing. Returns their databases.
    pub(crate) async fn drop_unused_histories(
        &mut self,
        (token, run): (u64, &str),
        databases: &BTreeSet<&str>,
    ) -> Result<Vec<String>, WriteError> {
        let (home, id, mut unused) = (self.database.clone(), quote_text(run), Vec::new());
        for database in self.with_history(databases).await? {
            let table = table_of(&database);
            if !self.read(&format!("SELECT 1 FROM {table} WHERE run <> {id} LIMIT 1")).await?.is_empty() {
                continue;
            }
            // The journal forgets the table first, or a kill would leave it looking restored.
            let forget = format!(
                "DELETE FROM {home}.{TABLE} WHERE db = {} AND run = {id} AND state = '{TRACKED}' AND EXISTS (SELECT 1 FROM \
                 {home}.lease WHERE name = 'cluster' AND token = {token})",
                quote_text(&database)
            );
            self.write_as_holder(token, &forget).await?;
            self.define_in(&database, &format!("DROP TABLE IF EXISTS {table}")).await?;
            unused.push(database);
        }
        Ok(unused)
    }

    /// Those of the databases whose tables show that this run has begun.
    pub(crate) async fn with_begun_rows(
        &mut self,
        run: &str,
        databases: &BTreeSet<&str>,
    ) -> Result<Vec<String>, ClusterError> {
        let of_one = |database: String| {
            let (name, table) = (quote_text(&database), table_of(&database));
            format!("SELECT {name} FROM {table} WHERE run = {} AND state = '{BEGUN}'", quote_text(run))
        };
        match Vec::from_iter(self.with_history(databases).await?.into_iter().map(of_one)).join(" UNION ") {
            none if none.is_empty() => Ok(Vec::new()),
            all => self.read(&format!("SELECT DISTINCT * FROM ({all}) AS begun")).await?.column(),
        }
    }

    /// Those of the databases in whose tables this run has noted its beginning.
    pub(crate) async fn tracked_by(
        &mut self,
        run: &str,
        databases: &BTreeSet<&str>,
    ) -> Result<Vec<String>, ClusterError> {
        if databases.is_empty() {
            return Ok(Vec::new());
        }
        let sql = format!(
            "SELECT DISTINCT db FROM {}.{TABLE} WHERE db IN ({}) AND run = {} AND state = '{TRACKED}'",
            self.database,
            sql_in_list(databases.iter().copied()),
            quote_text(run)
        );
        match self.read(&sql).await {
            Err(error) if error.is_missing_table() => Ok(Vec::new()),
            rows => rows?.column(),
        }
    }

    /// The INSERT of a row for each file of `database`, if it has any. It ends with its condition.
    fn insert_sql(
        &self,
        (token, run): (u64, &str),
        database: &str,
        files: &[PlannedFile],
        state: impl Fn(&PlannedFile) -> String,
    ) -> Option<String> {
        let row = |(place, file): (usize, &PlannedFile)| {
            format!(
                "({place}, {}, {}, {}, {})",
                quote_text(&file.name),
                quote_text(&file.checksum),
                state(file),
                file.in_folder
            )
        };
        let rows = Vec::from_iter(files.iter().enumerate().filter(|(_, file)| file.database == database).map(row));
        let table = table_of(database);
        (!rows.is_empty()).then(|| {
            format!(
                "INSERT IGNORE INTO {table} ({COLUMNS}) WITH f (a, b, c, d, e) AS (VALUES {}) SELECT {}, a, next.step, b, c, d, e, \
                 UTC_TIMESTAMP(6) FROM f, (SELECT IFNULL(MAX(step), 0) + 1 AS step FROM {table}) AS next, {}.lease WHERE \
                 lease.name = 'cluster' AND lease.token = {token}",
                rows.join(", "),
                quote_text(run),
                self.database
            )
        })
    }
}
