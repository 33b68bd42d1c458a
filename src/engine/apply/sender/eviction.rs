//! Gets the lock of a table that is never free, behind a statement in TOI that changes nothing (see `mod.rs`).
//!
//! That statement aborts the table's clients, and is then held up for a moment. While it has the table, no applier has, so
//! a lock can queue without the risk of a deadlock. The server then serves that lock before any client.
//!
//! All commits wait meanwhile. So each session has its whole part before the statement is sent, and ends it by itself.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::try_join_all;
use tokio::time::Instant;

use super::Sender;
use super::quiet::relay::Latch;
use super::table_lock::{NodeWork, TableLock};
use super::toi_session::Via;
use crate::cluster::{ClusterError, LockingSession, OWN_DATABASE, Session};
use crate::engine::apply::nodes::Nodes;
use crate::engine::apply::safeguard::send_error::SendError;
use crate::engine::apply::safeguard::speller::Request;
use crate::engine::runtime::signals::Stop;
use crate::engine::runtime::wait::Wait;
use crate::join::join_all;
use crate::ordering::comment_for_all_servers;
use crate::quirk::Quirk;
use crate::sql::{SessionSetup, TableName, quote_name, quote_text};

/// The end of the name at which the statement is held up. No table has it.
const STOP_NAME: &str = "galera_schema_eviction";
/// How long a node's sessions wait for the statement. Nobody waits for them meanwhile.
const ARRIVAL_TIMEOUT: Duration = Duration::from_secs(2);
/// Longer than any part takes that ends as planned.
const NODE_PART_TIMEOUT: Duration = Duration::from_secs(5);
const LOCK_IDLE_TIMEOUT: Duration = Duration::from_secs(2);
const WAITS_FOR_TABLE_CONDITION: &str = "state LIKE 'Waiting for table%'";

impl Sender<'_, '_> {
    /// Evicts the clients of `table` once, and does the `work` of each node that gets the lock. `connected` are the
    /// application's tables that the statement names.
    pub(super) async fn evict(
        &mut self,
        table: &TableName,
        connected: &BTreeSet<TableName>,
        work: &mut [NodeWork<'_>],
    ) -> Result<(), SendError> {
        self.outwait_blockers(connected).await?;
        let (sql, setup) = (statement(table), SessionSetup::in_database(&*table.database));
        let (speller, observer) = self.nodes().speller().await?;
        let ordered = speller.spell_safely(observer, Request::own(&sql)).await?;
        self.pause_purge().await;
        // A node that lags would get the statement after its sessions have given up.
        self.nodes().catch_up().await?;
        // The statement after this one should not have to wait for a heartbeat.
        self.nodes().renewed.take();
        let session = self.open(&Via::Run(&setup)).await?;
        let nodes = &*self.nodes();
        let parts = try_join_all(work.iter().map(|work| NodePart::prepare(nodes, table, work))).await?;
        let readiness = Vec::from_iter(work.iter().zip(&parts).map(|(work, part)| (work.node, part.readiness_query())));
        let number = self.run_context().map_or(0, |cx| cx.pass.first_index());
        let send = async {
            if !are_ready(self.nodes(), &readiness).await? {
                session.close().await;
                return Ok(());
            }
            self.nodes().mode.check_stop()?;
            self.nodes().note_local_change();
            let started = Instant::now();
            let sent = self.execute(number, session, &ordered).await;
            self.nodes().sender.unsettled = Some((number, started.elapsed()));
            if let Some(cx) = self.run_context() {
                cx.timings.seconds.toi += started.elapsed().as_secs_f64();
            }
            sent.map_err(|error| SendError::Failed(error.into()))
        };
        let (played, sent) =
            tokio::join!(join_all(parts.into_iter().zip(work).map(|(part, work)| part.run_requests(work))), send);
        self.nodes().sender.aborted_at = Some(Instant::now());
        sent?;
        played.into_iter().collect::<Result<(), _>>().map_err(SendError::Failed)
    }
}

/// A sentence on why this node allows no eviction.
pub(super) async fn obstacle(observer: &mut Session) -> Result<Option<&'static str>, ClusterError> {
    if !Quirk::RenameIfExists.is_in(observer.version()?) {
        return Ok(Some("This server is too old to evict its clients."));
    }
    // The server would serve the waiting clients first, and leave the lock waiting among appliers.
    let favours_readers = observer.query("SELECT @@max_write_lock_count < 3").await?.scalar()? == Some(true);
    Ok(favours_readers.then_some("To evict its clients, `max_write_lock_count` must be at least 3."))
}

/// A name that the server locks after the table, since it takes the locks of a statement in the order of their bytes.
fn stop_name(table: &TableName) -> TableName {
    let first = if table.table.as_str() < "~" { '~' } else { char::REPLACEMENT_CHARACTER };
    TableName::new(&table.database, format!("{first}{STOP_NAME}"))
}

/// It stands in a comment as a whole, so that a parser of the binary log does not take the table for replaced.
fn statement(table: &TableName) -> String {
    let absent = TableName::new(&table.database, "galera_schema_absent").quoted();
    comment_for_all_servers(&format!(
        "RENAME TABLE IF EXISTS {absent} TO {}, {absent} TO {}",
        table.quoted(),
        stop_name(table).quoted()
    ))
}

/// The three sessions of one node, each with its request.
struct NodePart {
    /// Locks the stop name for as long as the latch is shut.
    stopper: (LockingSession, String),
    /// Keeps the latch shut until the worker has queued. Under LOCK TABLES the statement does not abort its looks at the table.
    watcher: (LockingSession, String),
    /// Queues for the table once the watcher has changed its default database. The request is what comes before its lock.
    worker: (TableLock, String),
    lock: String,
}

impl NodePart {
    async fn prepare(nodes: &Nodes, table: &TableName, work: &NodeWork<'_>) -> Result<Self, ClusterError> {
        let log_in = async || {
            LockingSession::for_tables(nodes.connector.observer(&nodes.all[work.node]).await?)
                .await?
                .resist_aborts()
                .await
        };
        let (stopper, mut watcher, worker) =
            tokio::try_join!(log_in(), log_in(), TableLock::prepare(nodes, table, work))?;
        let home = nodes.speller.home();
        let latch = Latch::new(home, NODE_PART_TIMEOUT.as_secs());
        watcher.lock(&latch.shut_with_wait_sql(), LOCK_IDLE_TIMEOUT).await?;
        nodes.clients.disregard(watcher.node(), watcher.thread_id().into());

        let worker_id = worker.session.thread_id();
        let is_stopped = in_processlist_sql(&format!("id = {} AND {WAITS_FOR_TABLE_CONDITION}", stopper.thread_id()));
        // Only an exclusive lock keeps information_schema from a table's columns.
        let has_arrived = format!(
            "{} AND NOT EXISTS (SELECT 1 FROM information_schema.columns WHERE table_schema = {} AND table_name = {})",
            in_processlist_sql(&format!("info LIKE '/*%{STOP_NAME}%'")),
            quote_text(&table.database),
            quote_text(&table.table),
        );
        let has_queued = format!(
            "NOT {}",
            in_processlist_sql(&format!("id = {worker_id} AND IFNULL(NOT {WAITS_FOR_TABLE_CONDITION}, TRUE)"))
        );
        // A worker that is late must not queue after the latch has opened.
        let give_up = format!("SET @gave_up = TRUE; KILL CONNECTION {worker_id}");
        let watch = format!(
            "SET SESSION max_statement_time = 0, time_zone = '+00:00', @gave_up = FALSE; {}; USE {}; {}; UNLOCK TABLES; SELECT @gave_up",
            polling_block_sql(&has_arrived, ARRIVAL_TIMEOUT, &give_up),
            quote_name(home),
            polling_block_sql(&has_queued, nodes.sender.longest_wait().max(Duration::from_millis(200)), &give_up),
        );
        let may_queue = in_processlist_sql(&format!(
            "id = {} AND command = 'Query' AND db <> '{OWN_DATABASE}'",
            watcher.thread_id()
        ));
        let await_turn = format!(
            "SET SESSION sql_mode = ''; {}; ",
            polling_block_sql(
                &format!("{may_queue} AND {is_stopped}"),
                NODE_PART_TIMEOUT,
                "KILL CONNECTION CONNECTION_ID()"
            )
        );
        Ok(Self {
            stopper: (stopper, latch.hold_name_sql(&stop_name(table))),
            watcher: (watcher, watch),
            worker: (worker, await_turn),
            lock: format!("LOCK TABLES {} WAIT {}", work.lock_list(table), LOCK_IDLE_TIMEOUT.as_secs()),
        })
    }

    /// The query for whether the server is running all three requests.
    fn readiness_query(&self) -> String {
        let [stopper, watcher, worker] =
            [&self.stopper.0, &self.watcher.0, &self.worker.0.session].map(|it| it.thread_id());
        format!(
            "SELECT COUNT(*) = 3 FROM information_schema.processlist WHERE id = {stopper} AND {WAITS_FOR_TABLE_CONDITION} OR id IN \
             ({watcher}, {worker}) AND command = 'Query'"
        )
    }

    async fn run_requests(self, work: &mut NodeWork<'_>) -> Result<(), ClusterError> {
        let Self { stopper: (mut stopper, stop), watcher: (mut watcher, watch), worker: (mut worker, first), lock } =
            self;
        let (stopped, watched, worked) = tokio::join!(
            stopper.lock(&stop, LOCK_IDLE_TIMEOUT),
            watcher.lock(&watch, LOCK_IDLE_TIMEOUT),
            worker.run(&first, &lock, work)
        );
        join_all([stopper, watcher, worker.session].map(LockingSession::close)).await;
        match (stopped, watched?.first()) {
            (Err(error), _) if error.is_denied() => Err(error),
            (_, Some(gave_up)) if gave_up.scalar()? == Some(true) => Ok(()),
            _ => worked,
        }
    }
}

/// Waits until each node answers its query with true. False if too little time would be left for the statement.
async fn are_ready(nodes: &mut Nodes, queries: &[(usize, String)]) -> Result<bool, ClusterError> {
    let wait = Wait::new("the sessions of an eviction", ARRIVAL_TIMEOUT / 2, Stop::NEVER);
    let ready = nodes.on_all(async |node, observer| {
        let Some((_, query)) = queries.iter().find(|(other, _)| *other == node) else { return Ok(()) };
        let mut wait = wait.clone();
        while observer.query(query).await?.scalar()? != Some(true) && wait.pause(Duration::from_millis(1)).await.is_ok()
        {
        }
        Ok(())
    });
    ready.await.into_iter().collect::<Result<(), _>>()?;
    Ok(!wait.is_overdue())
}

fn in_processlist_sql(condition: &str) -> String {
    format!("EXISTS (SELECT 1 FROM information_schema.processlist WHERE {condition})")
}

/// A block in which the server waits for a condition, and runs `give_up` after the `longest` time or an error.
fn polling_block_sql(condition: &str, longest: Duration, give_up: &str) -> String {
    format!(
        "BEGIN NOT ATOMIC DECLARE is_met BOOL DEFAULT FALSE; DECLARE deadline DOUBLE DEFAULT UNIX_TIMESTAMP(SYSDATE(6)) + {:.3}; \
         DECLARE CONTINUE HANDLER FOR SQLEXCEPTION SET deadline = 0; \
         WHILE NOT is_met AND UNIX_TIMESTAMP(SYSDATE(6)) < deadline DO DO SLEEP(0.002); SELECT {condition} INTO is_met; END WHILE; \
         IF NOT is_met THEN {give_up}; END IF; END",
        longest.as_secs_f64()
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_stop_name_is_locked_after_any_table() {
        for name in ["a", "zzz", "Z", "~~", "überweisung", "注文"] {
            assert!(stop_name(&TableName::new("app", name)).table.as_bytes() > name.as_bytes(), "{name}");
        }
    }
}
