//! Makes the journal's tables, and upgrades those that an earlier release has made.

use std::time::Duration;

use super::replication::Member;
use super::{DDL_CONFLICT_BACKOFF, Journal, RETRIES, is_conflict};
use crate::cluster::facts::filters::use_unfiltered_database;
use crate::cluster::{ClusterError, OWN_DATABASE};
use crate::retry::retry;
use crate::server_error::GALERA_REPLICATION_NOT_SUPPORTED;

/// The steps from version 1 to the present one, each a statement with `{db}` for the journal's database. A step is never edited
/// once it is released. It may be run twice.
const UPGRADES: [&str; 1] = [
    "CREATE TABLE IF NOT EXISTS {db}.kept_swap (run varchar(40) NOT NULL, unit int unsigned NOT NULL, until datetime NOT NULL, \
     body longblob NOT NULL, PRIMARY KEY (run, unit)) ENGINE=InnoDB",
];

impl Journal {
    /// Makes the database and the tables of version 1 where they are missing. May be repeated, and by several at a time.
    ///
    /// # Errors
    /// When a privilege is missing, no node can be asked, or they do not reach all members.
    pub async fn create(&mut self) -> Result<(), ClusterError> {
        let is_whole = format!("SELECT COUNT(*) FROM {}", self.all_tables_from_clause());
        if matches!(self.count(&is_whole).await?, Some(1..)) {
            return Ok(());
        }
        let [database, tables @ .., lease_row] = &first_version(&self.database);
        let members = self.members().await;
        self.create_database(database, &members).await?;
        self.execute_all(tables).await?;
        // A node that lacks a table is voted out at its first row.
        self.check_query_on_all(&members, &is_whole).await?;
        self.check_rows_replicate(&members).await?;
        self.execute_all(std::slice::from_ref(lease_row)).await
    }

    async fn create_database(&mut self, sql: &str, members: &[Member]) -> Result<(), ClusterError> {
        use_unfiltered_database(self.session().await?, &Vec::from_iter(members.iter().map(Member::filters))).await?;
        let created = self.execute_all(&[sql.to_owned()]).await;
        let is_everywhere = self.check_query_on_all(members, &format!("SHOW TABLES FROM {}", self.database)).await;
        match created {
            // A DBA may have made it beforehand.
            Err(error) if error.code() == Some(GALERA_REPLICATION_NOT_SUPPORTED) => is_everywhere.map_err(|_| {
                ClusterError::NotReplicated(
                    "The journal cannot be made, because BINLOG_ROW_FORMAT_ONLY in wsrep_mode forbids CREATE DATABASE. \
                     Take that flag out on all nodes, at least for this run."
                        .to_owned(),
                )
            }),
            created => created.and(is_everywhere),
        }
    }

    /// Like [`Self::create`], and runs the upgrade steps that are missing. An account that may not do so keeps the version it finds.
    ///
    /// # Errors
    /// As [`Self::create`].
    pub(crate) async fn create_latest(&mut self) -> Result<(), ClusterError> {
        match self.upgrade().await {
            Err(error) if error.is_denied() => self.create().await,
            done => done,
        }
    }

    async fn upgrade(&mut self) -> Result<(), ClusterError> {
        let db = self.database.clone();
        let found = self.count(&self.version_query()).await?.unwrap_or(1);
        if found > 1 + UPGRADES.len() as u64 {
            return Err(super::written_by_newer_release(&format!("tables of version {found}")));
        }
        if found == 1 {
            self.create().await?;
        }
        for (number, step) in (2..).zip(UPGRADES).filter(|(number, _)| *number > found) {
            // The version is recorded after its step, so a process that dies in between leaves the step to the next one.
            self.execute_all(&[
                format!(
                    "CREATE TABLE IF NOT EXISTS {db}.version (number int unsigned NOT NULL PRIMARY KEY) ENGINE=InnoDB"
                ),
                step.replace("{db}", &db),
                format!("INSERT IGNORE INTO {db}.version VALUES ({number})"),
            ])
            .await?;
        }
        Ok(())
    }

    pub(super) fn version_query(&self) -> String {
        format!("SELECT IFNULL(MAX(number), 1) FROM {}.version, {}", self.database, self.all_tables_from_clause())
    }

    /// A FROM clause that gives one row if all of version 1 is there, and fails if a table is missing.
    fn all_tables_from_clause(&self) -> String {
        format!(
            "{db}.lease WHERE name = 'cluster' AND NOT EXISTS (SELECT 1 FROM {db}.run WHERE 0) AND NOT EXISTS (SELECT 1 FROM \
             {db}.journal WHERE 0)",
            db = self.database
        )
    }

    /// Runs statements that may be repeated, and that another process may be running at the same time.
    pub(in crate::cluster) async fn execute_all(&mut self, statements: &[String]) -> Result<(), ClusterError> {
        for statement in statements {
            retry!(RETRIES, DDL_CONFLICT_BACKOFF, self.execute_in_journal_db(statement).await, Err(error) if is_conflict(error))?;
        }
        Ok(())
    }

    /// A replica with `replicate_do_db` takes DDL by its default database, and would get rows for a table that it lacks.
    async fn execute_in_journal_db(&mut self, statement: &str) -> Result<(), ClusterError> {
        let enter = format!("USE {}", self.database);
        let session = self.session().await?;
        if !statement.starts_with("CREATE DATABASE") {
            session.query(&enter).await?;
        }
        let outcome = session.execute(statement, Some(Duration::from_secs(60))).await;
        // By its default database, a run knows that the session is no client.
        let left = session.query(&format!("USE {OWN_DATABASE}")).await;
        outcome.and(left).map(drop)
    }
}

/// The statements that make the tables of version 1. Whoever finds the lease's row finds all of them.
fn first_version(database: &str) -> [String; 5] {
    // A DBA may have made the database beforehand, in another character set.
    const OPTIONS: &str = "ENGINE=InnoDB CHARSET=utf8mb4 COLLATE=utf8mb4_bin";
    [
        format!("CREATE DATABASE IF NOT EXISTS {database} CHARACTER SET utf8mb4 COLLATE utf8mb4_bin"),
        format!(
            "CREATE TABLE IF NOT EXISTS {database}.run (id varchar(40) NOT NULL, kind varchar(16) NOT NULL, state varchar(16) NOT \
             NULL, title text NOT NULL, plan longtext NOT NULL DEFAULT '', summary longtext, holder text NOT NULL, token bigint unsigned \
             NOT NULL, started datetime(6) NOT NULL, ended datetime(6), PRIMARY KEY (id)) {OPTIONS}"
        ),
        format!(
            "CREATE TABLE IF NOT EXISTS {database}.journal (run varchar(40) NOT NULL, seq bigint unsigned NOT NULL, token bigint \
             unsigned NOT NULL, at datetime(6) NOT NULL, step varchar(64) NOT NULL, body longtext NOT NULL, PRIMARY KEY (run, \
             seq)) {OPTIONS}"
        ),
        format!(
            "CREATE TABLE IF NOT EXISTS {database}.lease (name varchar(32) NOT NULL, token bigint unsigned NOT NULL, beat bigint \
             unsigned NOT NULL, run varchar(40), holder text, taken datetime(6), PRIMARY KEY (name)) {OPTIONS}"
        ),
        // A row that was lost must not bring back tokens that were given out.
        format!(
            "INSERT IGNORE INTO {database}.lease (name, token, beat) SELECT 'cluster', COALESCE(MAX(token), 0), 0 FROM {database}.run"
        ),
    ]
}
