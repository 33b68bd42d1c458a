//! The locks of a quiet moment on one node.

use std::collections::VecDeque;
use std::time::Duration;

use futures_util::future::try_join_all;
use tokio::sync::watch;
use tokio::time::Instant;

use super::relay::{Latch, QueuedRelay, Relay};
use crate::cluster::{ClusterError, Connector, LockingSession, Node};
use crate::engine::apply::sender::bounded_wait::bounded_lock_sql;
use crate::engine::runtime::node_state::ddl_condition_or;
use crate::engine::runtime::signals::Stop;
use crate::engine::runtime::wait::Wait;
use crate::join::join_all;
use crate::ordering::{DdlFootprint, MOST_RELAYS};
use crate::sql::TableName;

const POLL: Duration = Duration::from_millis(1);
/// The bounds of the time for which the locks wait for the statement to arrive. Within them it is half of `max_stall`.
const ARRIVAL_WAIT_BOUNDS: (Duration, Duration) = (Duration::from_millis(200), Duration::from_millis(500));
/// The round trips from the first lock to the statement's start.
const ROUND_TRIPS: u32 = 6;
/// The bounds of the seconds after which the server ends a lock. Within them it is `max_stall`.
const LOCK_SECONDS: (u64, u64) = (1, 3);
/// The process list shows a thread as waiting until it has woken up. So a wait counts only after this time: the first
/// where the statement is known to need the next lock, and the second where it is not.
const WAIT_CONFIRM_DELAYS: (Duration, Duration) = (Duration::from_millis(5), Duration::from_millis(100));
/// How long after the answer the statement may still arrive on another node.
const MAX_ARRIVAL_LAG: Duration = Duration::from_millis(50);
/// The state of a statement that waits for its place in the cluster's order. A statement or an applier that waits for a
/// table gets it too, as soon as a third thread, such as purge, lets go of that table (seen on 10.11.19).
const IN_ISOLATION: &str = "Waiting to execute in isolation";

pub(super) struct NodeLocks {
    /// Reads the process list, and keeps the latch shut.
    watcher: LockingSession,
    latch: Latch,
    /// Keeps all clients off the tables that the statement locks, and off those that the server locks with them.
    write: Option<Locker>,
    /// The quoted tables of that session whose cached instances must go.
    stale: Vec<String>,
    /// Keeps writers off the other tables.
    read: Option<Locker>,
    /// The same for the distant tables, until the search gives them up.
    distant: Option<Locker>,
    /// In the order in which the statement takes its locks, which is that of their names.
    relays: Vec<Relay>,
    /// These queue behind the others, and get their tables after the first step of the statement.
    second_relays: Vec<Relay>,
    queued: VecDeque<QueuedRelay>,
    /// For how many of the relays the statement will wait.
    needed: usize,
    arrival: Duration,
    seconds: u64,
}

/// A session that locks its tables at once, or not at all.
struct Locker {
    session: LockingSession,
    lock: String,
    idle: Duration,
    has_tried: bool,
}

impl Locker {
    async fn try_lock(&mut self) -> Result<bool, ClusterError> {
        self.has_tried = true;
        match self.session.lock(&self.lock, self.idle).await {
            Err(error) if error.is_lock_missed() => Ok(false),
            locked => locked.map(|_| true),
        }
    }
}

/// What the process list shows.
#[derive(Default)]
struct Look {
    has_statement: bool,
    statement_waits: bool,
    /// It was sent to this node, and waits either for a lock or for its place in the order.
    statement_may_wait: bool,
    applier_waits: bool,
    waiting: Vec<u32>,
}

impl NodeLocks {
    /// The most connections that [`Self::open`] takes.
    pub(super) fn connections(footprint: &DdlFootprint) -> u64 {
        let DdlFootprint { exclusive, dependent, keyed_later, keyed, distant, .. } = footprint;
        let relays = (exclusive.len() + dependent.len()).min(MOST_RELAYS) + keyed_later.len().min(MOST_RELAYS);
        (1 + [exclusive, keyed, distant].iter().filter(|tables| !tables.is_empty()).count() + relays) as u64
    }

    pub(super) async fn open(
        connector: &Connector,
        node: &Node,
        footprint: &DdlFootprint,
        home: &str,
        max_stall: Duration,
    ) -> Result<Self, ClusterError> {
        let DdlFootprint { exclusive, upgrades, keyed_later, dependent, stale_triggers, keyed, distant, .. } =
            footprint;
        let seconds = max_stall.as_secs().clamp(LOCK_SECONDS.0, LOCK_SECONDS.1);
        let arrival = (max_stall / 2).clamp(ARRIVAL_WAIT_BOUNDS.0, ARRIVAL_WAIT_BOUNDS.1);
        let latch = Latch::new(home, seconds);
        let log_in = async || LockingSession::for_tables(connector.observer(node).await?).await;
        let locker = async |tables: Vec<&TableName>, mode: &str| -> Result<_, ClusterError> {
            if tables.is_empty() {
                return Ok(None);
            }
            let list = Vec::from_iter(tables.iter().map(|table| format!("{} {mode}", table.quoted()))).join(", ");
            let lock = format!("SET SESSION lock_wait_timeout = 0; LOCK TABLES {list}");
            Ok(Some(Locker { session: log_in().await?, lock, idle: Duration::from_secs(seconds), has_tried: false }))
        };
        let relay = |table| Relay::open(connector, node, table, &latch);
        let (mut watcher, write, read, distant, relays, second_relays) = tokio::try_join!(
            log_in(),
            locker(footprint.write_locked_tables().collect(), "WRITE"),
            locker(keyed.iter().collect(), "READ"),
            locker(distant.iter().collect(), "READ"),
            try_join_all(exclusive.iter().chain(dependent).take(MOST_RELAYS).map(relay)),
            try_join_all(keyed_later.iter().take(MOST_RELAYS.saturating_sub(exclusive.len())).map(relay)),
        )?;
        // A login takes long on a busy node, so one round trip says little.
        for _ in 0..3 {
            if watcher.round_trip() < arrival / ROUND_TRIPS {
                let needed = if *upgrades { 0 } else { exclusive.len() };
                return Ok(Self {
                    watcher,
                    latch,
                    write,
                    stale: stale_triggers.iter().map(TableName::quoted).collect(),
                    read,
                    distant,
                    relays,
                    second_relays,
                    queued: VecDeque::new(),
                    needed,
                    arrival,
                    seconds,
                });
            }
            watcher.query("SELECT 1").await?;
        }
        Err(ClusterError::Unsupported(format!("Node {} is too far away to hold its clients briefly.", node.name)))
    }

    pub(super) async fn give_up_distant(&mut self) {
        join_all(self.distant.take().map(|locker| locker.session.close())).await;
    }

    pub(super) async fn try_lock(&mut self) -> Result<bool, ClusterError> {
        for locker in self.write.iter_mut().chain(&mut self.read) {
            if !locker.try_lock().await? {
                return Ok(false);
            }
        }
        let Some(distant) = &mut self.distant else { return Ok(true) };
        match distant.try_lock().await {
            // They may be in a database on which the account has no privilege.
            Err(error) if error.is_denied() => self.give_up_distant().await,
            locked => return locked,
        }
        Ok(true)
    }

    /// Waits for the one table of the application that the statement locks. The server locks a mirror's table with it.
    pub(super) async fn wait_for(&mut self, table: &TableName, longest: Duration) -> Result<bool, ClusterError> {
        let Some(locker) = &mut self.write else { return Ok(false) };
        locker.lock = bounded_lock_sql(&format!("{} WRITE", table.quoted()), longest);
        self.try_lock().await
    }

    pub(super) async fn unlock(&mut self) -> Result<(), ClusterError> {
        for locker in self.write.iter_mut().chain(&mut self.read).chain(&mut self.distant) {
            if std::mem::take(&mut locker.has_tried) {
                locker.session.unlock_tables().await?;
            }
        }
        Ok(())
    }

    /// Closes the instances whose triggers have run. A trigger that has not yet run is never parsed again.
    pub(super) async fn flush_stale(&mut self) -> Result<(), ClusterError> {
        if let (Some(locker), [_, ..]) = (&mut self.write, &self.stale[..]) {
            // Only purge and statistics can hold a table beside that session, and no applier.
            let flush = format!("SET SESSION lock_wait_timeout = 1; FLUSH LOCAL TABLES {}", self.stale.join(", "));
            locker.session.query_all(&flush).await?;
        }
        Ok(())
    }

    pub(super) async fn is_table_empty(&mut self, table: &TableName) -> Result<bool, ClusterError> {
        let session = self.write.as_mut().map_or(&mut self.watcher, |locker| &mut locker.session);
        Ok(session.query(&format!("SELECT 1 FROM {} LIMIT 1", table.quoted())).await?.is_empty())
    }

    pub(super) async fn last_committed(&mut self) -> Result<u64, ClusterError> {
        Ok(self.watcher.wsrep_status().await?.number("wsrep_last_committed"))
    }

    /// Gives way to the statement, and frees the tables when it has ended here. `answered` is when its own node answered.
    pub(super) async fn hold_during_statement(mut self, answered: watch::Receiver<Option<Instant>>) {
        if let Err(error) = self.give_way(&answered).await {
            tracing::info!("The quiet moment has ended early: {error}");
        }
        self.close().await;
    }

    async fn give_way(&mut self, answered: &watch::Receiver<Option<Instant>>) -> Result<(), ClusterError> {
        let (began, mut is_handed_over, mut was_seen) = (Instant::now(), false, false);
        let limit = self.arrival.max(Duration::from_secs(self.seconds));
        let mut wait = Wait::new("the statement to arrive", limit, Stop::NEVER).announced();
        let (mut waits_since, mut unclear_since) = (None, None::<Instant>);
        if !self.relays.is_empty() {
            self.watcher.lock(&self.latch.shut_sql(), Duration::from_secs(self.seconds)).await?;
        }
        while began.elapsed() < if self.write.is_some() { self.arrival } else { Duration::from_secs(self.seconds) } {
            let (answered, asked) = (*answered.borrow(), Instant::now());
            let look = self.read_processlist().await?;
            was_seen |= look.has_statement;
            if !look.has_statement && answered.is_some_and(|at| was_seen || at.elapsed() > MAX_ARRIVAL_LAG) {
                return Ok(());
            }
            unclear_since = look.statement_may_wait.then(|| unclear_since.unwrap_or(asked));
            // Ordering seldom takes that long, and the rest of the time is enough to hand over.
            let is_overdue = unclear_since.is_some_and(|since| asked - since > self.arrival / 3);
            if !look.statement_waits && !is_overdue {
                waits_since = None;
                // The statement cannot begin before an earlier write set is applied.
                if look.applier_waits && !is_handed_over {
                    break;
                }
            } else if self.write.is_some() {
                if !self.hand_over(began + self.arrival).await? {
                    break;
                }
                is_handed_over = true;
            } else {
                let waited = asked - *waits_since.get_or_insert(asked);
                if self.needed > 0 && waited > WAIT_CONFIRM_DELAYS.0 {
                    (self.needed, waits_since) = (self.needed - 1, None);
                    if let Some(relay) = self.queued.pop_front() {
                        relay.release(&mut self.watcher).await;
                    }
                } else if waited > WAIT_CONFIRM_DELAYS.1 {
                    break;
                }
            }
            let _ = wait.pause(POLL + began.elapsed() / 50).await;
        }
        tracing::info!("The quiet moment on {} has ended before its statement.", self.watcher.node());
        Ok(())
    }

    /// Queues the relays behind the waiting statement, and lets that in. False if they are not queued by the `deadline`.
    async fn hand_over(&mut self, deadline: Instant) -> Result<bool, ClusterError> {
        let holder = self.write.as_ref().map_or(0, |locker| locker.session.thread_id());
        let mut wait =
            Wait::new("the relays to queue", deadline.saturating_duration_since(Instant::now()), Stop::NEVER);
        for relays in [std::mem::take(&mut self.relays), std::mem::take(&mut self.second_relays)] {
            let mut are_queued = relays.is_empty();
            self.queued.extend(relays.into_iter().map(|relay| relay.queue_behind(holder)));
            while !are_queued {
                if wait.pause(POLL).await.is_err() {
                    return Ok(false);
                }
                let waiting = self.read_processlist().await?.waiting;
                are_queued = self.queued.iter().all(|relay| waiting.contains(&relay.thread) || relay.has_answered());
            }
        }
        join_all(self.write.take().map(|locker| locker.session.close())).await;
        Ok(true)
    }

    async fn read_processlist(&mut self) -> Result<Look, ClusterError> {
        let sql = format!(
            "SELECT id, user = 'system user', IFNULL({}, 0) AS is_ddl, IFNULL(state, '') REGEXP \
             '^Waiting for (table|.*metadata lock)' AS waits, state <=> '{IN_ISOLATION}' AS is_isolated FROM \
             information_schema.processlist HAVING is_ddl OR waits OR is_isolated",
            ddl_condition_or(&["analyze"])
        );
        let mut look = Look::default();
        for row in self.watcher.query(&sql).await?.iter() {
            let (is_applier, is_ddl, waits): (bool, bool, bool) = (row.get(1)?, row.get(2)?, row.get(3)?);
            let is_isolated: bool = row.get(4)?;
            look.has_statement |= is_ddl;
            // What an applier runs has its place already.
            look.statement_waits |= is_ddl && (waits || is_isolated && is_applier);
            look.statement_may_wait |= is_ddl && is_isolated;
            look.applier_waits |= is_applier && !is_ddl;
            if waits {
                look.waiting.extend(u32::try_from(row.get::<u64>(0)?));
            }
        }
        Ok(look)
    }

    pub(super) async fn close(mut self) {
        let _ = self.watcher.query("UNLOCK TABLES").await;
        // No relay may be on its way to a table that is open again.
        for relay in self.queued {
            relay.release(&mut self.watcher).await;
        }
        join_all([self.write, self.read, self.distant].into_iter().flatten().map(|locker| locker.session.close()))
            .await;
        join_all(self.relays.into_iter().chain(self.second_relays).map(Relay::close)).await;
        self.watcher.close().await;
    }
}
