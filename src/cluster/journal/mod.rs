//! What runs write down, in the cluster itself: small InnoDB tables in a database of their own (see `tables.rs`).
//!
//! `lease` holds one row (see [`super::lease`]), `run` one row a run, `journal` one row for each step's intent with
//! the state that the step finds. Every write is one transaction that moves the lease's beat and does nothing at all
//! when the token is no longer the holder's.
//!
//! The database also has the tables `track`, `version` and `kept_swap`, and as needed `applied_file`, `change_mark`,
//! `purge_pause`, `copied_tables`, `handover`, `proven_rows`, `saved_session` and `written_key`. `track` holds progress, sampled
//! each second; after five minutes it is kept in steps of up to 30 s. Nothing depends on it.
//!
//! Requests (pause, stop, throttle) are in the lease's `holder`, so each write reads them and they end with their process.
//! `engine/runtime/pacer.rs` polls them. After a wait the nodes are surveyed again.

mod ahead;
mod applied_files;
mod connection;
mod history;
mod holding;
mod large_plans;
mod leftovers;
mod nested_runs;
mod overtaking;
mod replication;
mod requests;
mod rewriting;
mod runs;
mod tables;

use std::fmt::Display;

use serde_json::Value;
use tokio::sync::watch;

pub(crate) use applied_files::Ledgers;
pub use holding::Taken;
pub(crate) use leftovers::MARKS_TABLE;
pub(crate) use nested_runs::ENCLOSING_RUN_FIELD;
pub(crate) use overtaking::Passed;
pub(crate) use requests::Heard;
pub(crate) use rewriting::SAVED_SESSION_TABLE;
pub use runs::{JournalEntry, RunRow};
use serde::de::DeserializeOwned;

use super::lease::LeaseRow;
use super::{ClusterError, Connector, Rows, Session, quote_name, quote_text};
use crate::retry::{Backoff, retry};
use crate::run::RunKind;
use crate::server_error;

/// How often a write that lost against another transaction is tried again.
const RETRIES: u32 = 8;

#[derive(Clone, Debug)]
pub struct NewRun {
    pub kind: RunKind,
    /// One line for people. No secrets.
    pub title: String,
    /// The plan. No secrets.
    pub plan: Value,
}

#[derive(Debug)]
pub enum WriteError {
    /// Another run holds the lease now.
    Lost(Box<LeaseRow>),
    /// No node took the write.
    Cluster(ClusterError),
}

impl From<ClusterError> for WriteError {
    fn from(error: ClusterError) -> Self {
        Self::Cluster(error)
    }
}

/// A kind or a state as a string of SQL.
fn sql_literal(value: impl Display) -> String {
    quote_text(&value.to_string())
}

/// Reads a kind or a state. A word that this release does not know is from a newer one.
pub(super) fn known_word<T: DeserializeOwned>(word: String) -> Result<T, ClusterError> {
    T::deserialize(Value::from(word.as_str())).map_err(|_| written_by_newer_release(&format!("the word `{word}`")))
}

fn written_by_newer_release(evidence: &str) -> ClusterError {
    ClusterError::NewerJournal(format!(
        "The journal has {evidence}, which schema {} does not know. Use the newer release that has written it.",
        env!("CARGO_PKG_VERSION")
    ))
}

/// Kinds or states as a list for `IN`.
fn sql_literal_list(values: &[impl Display]) -> String {
    values.iter().map(sql_literal).collect::<Vec<_>>().join(", ")
}

/// The member of a stored plan that names the list with its text.
const PIECES_FIELD: &str = "pieces";

/// Six seconds in all. Processes that make the journal together abort each other with every CREATE TABLE, so tries
/// without a pause would all fall into that burst.
const DDL_CONFLICT_BACKOFF: Backoff = Backoff::Doubling(50);

/// The journal in the cluster, through one node at a time.
///
/// A read fails if no node can be asked, and a write if no node takes it.
#[derive(Debug)]
pub struct Journal {
    connector: Connector,
    /// The name of its database, and the same in quotes.
    name: String,
    database: String,
    /// The node that must not be written through: it is out of rotation.
    avoid: Option<String>,
    /// Reads wait for what the cluster has committed, and with it for a statement in TOI.
    causal: bool,
    /// The node that has not taken the last statement: it is asked last.
    unfit: Option<String>,
    session: Option<Session>,
    /// An entry that goes into the transaction of the next write.
    held: String,
    heard: watch::Sender<Heard>,
}

/// A statement that gives its transaction an InnoDB id, and locks no row. `home` is the journal's database.
///
/// A transaction has no id until its first write or FOR UPDATE. An applier can miss one that holds a shared lock without an id,
/// and then waits for `innodb_lock_wait_timeout` (seen on 10.11.19).
pub(crate) fn take_transaction_id(home: &str) -> String {
    format!("DO (SELECT 1 FROM {}.lease WHERE name = '' FOR UPDATE)", quote_name(home))
}

impl Journal {
    /// Remembers where the journal is. Nothing is sent.
    pub fn new(connector: Connector, database: &str) -> Self {
        Self {
            connector,
            name: database.to_owned(),
            database: quote_name(database),
            avoid: None,
            causal: true,
            unfit: None,
            session: None,
            held: String::new(),
            heard: watch::Sender::default(),
        }
    }

    /// The journal as some node knows it now: a moment old, perhaps, but readable while a statement in TOI holds everything up.
    pub(crate) fn with_stale_reads(connector: Connector, database: &str) -> Self {
        Self { causal: false, ..Self::new(connector, database) }
    }

    pub(crate) fn connector(&self) -> &Connector {
        &self.connector
    }

    /// The quoted name of the journal's database.
    pub fn database(&self) -> &str {
        &self.database
    }

    /// The rows of one query, as of the last write in the cluster.
    pub(super) async fn read(&mut self, sql: &str) -> Result<Rows, ClusterError> {
        let sql = self.with_sync_wait(sql);
        let sets = retry!(
            RETRIES,
            DDL_CONFLICT_BACKOFF,
            retry!(RETRIES, Backoff::Steady(0), self.read_once(&sql).await?, Err(error) if error.is_not_ready()),
            Err(error) if error.code() == Some(server_error::LOCK_DEADLOCK)
        );
        Ok(sets?.into_iter().next().unwrap_or_default())
    }

    fn with_sync_wait(&self, sql: &str) -> String {
        format!("SET SESSION wsrep_sync_wait = {}; {sql}; SET SESSION wsrep_sync_wait = 0", u8::from(self.causal))
    }

    /// The inner error is that of the query.
    async fn read_once(&mut self, sql: &str) -> Result<Result<Vec<Rows>, ClusterError>, ClusterError> {
        let session = self.ensure_session(false).await?;
        let sets = session.query_all(sql).await;
        // What follows an error is not run.
        if sets.is_err() && session.is_usable() {
            session.query_all("SET SESSION wsrep_sync_wait = 0").await?;
        }
        if sets.as_ref().is_err_and(ClusterError::is_not_ready) {
            self.try_another_node();
        }
        Ok(sets)
    }

    /// Whether the tables are there.
    pub async fn exists(&mut self) -> Result<bool, ClusterError> {
        Ok(self.count(&self.exists_query()).await?.is_some())
    }

    fn exists_query(&self) -> String {
        format!("SELECT COUNT(*) FROM {}.lease", self.database)
    }

    /// The number that a query gives; `None` when its table is missing.
    pub(crate) async fn count(&mut self, sql: &str) -> Result<Option<u64>, ClusterError> {
        match self.read(sql).await {
            Ok(rows) => Ok(Some(rows.scalar()?.unwrap_or_default())),
            Err(error) if error.is_missing_table() => Ok(None),
            Err(error) => Err(error),
        }
    }
}

/// Certification let another transaction win, or the server broke off a wait for a lock.
fn is_conflict(error: &ClusterError) -> bool {
    matches!(error.code(), Some(server_error::LOCK_WAIT_TIMEOUT | server_error::LOCK_DEADLOCK))
}
