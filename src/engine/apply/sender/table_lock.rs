//! Runs a node's statements under one LOCK TABLES. Lock, statements and unlock are one request, so those who wait for the
//! table never wait for this process.

use std::time::Duration;

use super::no_wait::{CLOCK_TIMESTAMP, LocalStatement};
use crate::cluster::{ClusterError, LockingSession, SqlLog};
use crate::engine::apply::nodes::Nodes;
use crate::engine::apply::safeguard::clients;
use crate::engine::apply::safeguard::gtid::{UNLOGGED, next_gtid_sql};
use crate::plan::Route;
use crate::plan::script::sent::redacted;
use crate::sql::TableName;

/// The bounds of the instances that a lock leaves in the cache. Each costs the waiting clients a parse of the triggers.
pub(super) const CACHED_INSTANCE_BOUNDS: (usize, usize) = (8, 96);
/// Ends a lock that an error has left behind, if this process cannot.
const LOCK_IDLE_TIMEOUT: Duration = Duration::from_secs(1);
/// Undoes the setup of the statement before.
const RESET: &str = "SET NAMES utf8mb4, sql_mode = DEFAULT, time_zone = DEFAULT";
/// Beside the lock only purge and monitoring can hold the table, and no applier. These override a migration's own settings.
const SET_TIMEOUTS_SQL: &str =
    "SET SESSION lock_wait_timeout = 1, innodb_lock_wait_timeout = 0, max_statement_time = 0, wait_timeout = 1";
/// How many parts of the request have run.
const PROGRESS_VARIABLE: &str = "@galera_schema_progress";

/// What one node has yet to do on a table. Without statements, that is to reload its triggers.
pub(super) struct NodeWork<'a> {
    pub(super) node: usize,
    pub(super) statements: Vec<LocalStatement<'a>>,
    pub(super) is_done: bool,
    /// How many instances of the table it leaves in the node's cache.
    pub(super) instances: usize,
}

impl<'a> NodeWork<'a> {
    /// A mirrored write takes two instances, and an applier one. With that many, nobody has to open another.
    pub(super) async fn new(
        nodes: &mut Nodes,
        node: usize,
        statements: Vec<LocalStatement<'a>>,
    ) -> Result<Self, ClusterError> {
        let observer = nodes.observer(node).await?;
        let sessions = clients::sessions(observer).await?;
        let settings = observer.query("SELECT @@wsrep_slave_threads, @@table_open_cache").await?;
        let (appliers, cache): (usize, usize) =
            settings.first().map_or(Ok((0, 0)), |row| row.get(0).and_then(|it| Ok((it, row.get(1)?))))?;
        let clients = nodes.clients.count(&nodes.name(node), &sessions);
        let needed = if clients == 0 { 0 } else { 2 * clients + appliers };
        // The application's other tables must stay in the cache.
        let instances = needed.min(cache / 4).clamp(CACHED_INSTANCE_BOUNDS.0, CACHED_INSTANCE_BOUNDS.1);
        Ok(Self { node, statements, is_done: false, instances })
    }

    /// The argument of LOCK TABLES. The server opens the table anew for each name under which it is locked.
    pub(super) fn lock_list(&self, table: &TableName) -> String {
        let name = table.quoted();
        let alias = |number| format!(", {name} AS galera_schema_{number} WRITE");
        format!("{name} WRITE{}", String::from_iter((1..self.instances).map(alias)))
    }
}

/// A session that is ready to do a node's work.
pub(super) struct TableLock {
    pub(super) session: LockingSession,
    /// What runs under the lock.
    script: String,
    /// The same for the record of the run, without the strings that may be secrets.
    shown: String,
    log: SqlLog,
}

impl TableLock {
    pub(super) async fn prepare(nodes: &Nodes, table: &TableName, work: &NodeWork<'_>) -> Result<Self, ClusterError> {
        let mut session = LockingSession::new(nodes.unreplicated_session(work.node).await?).resist_aborts().await?;
        // No applier aborts LOCK TABLES, so the instances that FLUSH opens have all their triggers.
        let mut script = format!("FLUSH LOCAL TABLES {}", table.quoted());
        let mut shown = script.clone();
        for (count, LocalStatement { ddl, gtid, time, .. }) in (1..).zip(&work.statements) {
            let logged = match gtid {
                Some(gtid) => next_gtid_sql(&mut session, *gtid).await?,
                None => None,
            };
            let (setup, logged) = (&ddl.setup, logged.as_deref().unwrap_or(UNLOGGED));
            // The statement may end in a line comment.
            let [dated, undated] = match *time {
                CLOCK_TIMESTAMP => Default::default(),
                time => [time, CLOCK_TIMESTAMP].map(|time| format!(", timestamp = {time}")),
            };
            script += &format!(
                "; {RESET}{setup}; {SET_TIMEOUTS_SQL}{dated}; {logged}; {}\n; SET {PROGRESS_VARIABLE} = {count}{undated}",
                ddl.sql
            );
            shown += &format!("{setup}; {}\n", redacted(&ddl.sql));
        }
        if !work.statements.is_empty() {
            nodes.tie_to_lease(&mut session).await?;
        }
        Ok(Self { session, script, shown, log: nodes.connector.sql_log.clone() })
    }

    /// Sends the request, which takes its lock by `lock`, after `first` has run. What has run is taken off the `work`.
    ///
    /// # Errors
    /// Any but that a lock was missed.
    pub(super) async fn run(&mut self, first: &str, lock: &str, work: &mut NodeWork<'_>) -> Result<(), ClusterError> {
        let [sql, shown] = [&self.script, &self.shown].map(|script| format!("{lock}; {script}; UNLOCK TABLES"));
        let begun = self.log.begin(self.session.node(), Route::Local, None, &shown);
        let outcome = self.session.lock(&format!("{first}{sql}"), LOCK_IDLE_TIMEOUT).await;
        self.log.end(begun, outcome.as_ref().err());
        match outcome {
            Ok(_) => work.is_done = true,
            Err(error) if error.code().is_none() => return Err(error),
            Err(error) => {
                let progress = self
                    .session
                    .query(&format!("UNLOCK TABLES; SELECT CAST(IFNULL({PROGRESS_VARIABLE}, 0) AS UNSIGNED)"))
                    .await?;
                work.statements.drain(..progress.scalar::<u64>()?.unwrap_or(0) as usize);
                if !error.is_lock_missed() {
                    return Err(error);
                }
            }
        }
        Ok(())
    }
}
