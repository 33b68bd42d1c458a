//! A quiet moment: no transaction has a statement's tables open, and new ones wait until it is over. So DDL in TOI aborts
//! none.
//!
//! The session that sends the statement holds no lock. Other sessions do, which wait for nothing that the statement needs,
//! and which the server ends by itself. So whatever goes wrong here costs errors 1213, as without it, and never a hang.
//!
//! `ordering/footprint.rs` says which tables a moment concerns.
//!
//! If the statement's own session took the locks, one write set for a locked table that is ordered just before the statement
//! would hang the cluster for good: the applier waits for the lock, the statement waits for the applier, and neither can be
//! killed. Under LOCK TABLES the first node would also run the statement in another way than the others. So other sessions hold
//! the locks, and the statement is sent as it would be without them, keys included.
//!
//! # The steps, on each node that has clients
//!
//! 1. One session locks the statement's tables for writing, and a second the tables that it has keys for, for reading. Neither
//!    waits, so no transaction was open on them. If that fails on a node, all let go and try again 2 ms later. A third session
//!    locks the *distant* tables for reading. The server adds keys for the table's parents and children, so writes to their own
//!    parents and children can fail too. These may be many, so the search gives them up after half of `quiet_wait`.
//! 2. With several such nodes, each must have applied what the others have committed. From 11.2 on, tables whose triggers write
//!    to a changed one are flushed, against a crash.
//! 3. The statement is sent, and waits for the first session. The process list shows that, until purge or monitoring touches the
//!    table. Then it says `Waiting to execute in isolation`, as for a statement that is not yet ordered. On the statement's own
//!    node that state counts as a wait after a third of the time for its arrival; on the others, at once.
//! 4. A *relay* for each table queues a LOCK TABLES .. WRITE behind it. The server lets no client pass that, but DDL does pass.
//! 5. The first session lets go. ALTER TABLE gets its table, and the relay goes on waiting, which keeps clients out also while an
//!    index is built online. RENAME and DROP take their tables one by one, so their relays are ended in the same order.
//! 6. When the statement is over on the node, all sessions let go.
//!
//! Each node gets the statement's locks as soon as the statement arrives there, so a slow statement stalls writes once.
//!
//! A *bounded wait* replaces the first step, for one table on one node. The other steps stay.
//!
//! Steps 4 to 6 are requests for which all commits wait. Under the thread pool they might find no thread, so there is no quiet
//! moment there.
//!
//! # What ends it early
//!
//! | event | what happens |
//! |---|---|
//! | an applier waits for a lock before the statement does | all let go on that node |
//! | the statement does not arrive within half of `max_stall`, at least 0.2 and at most 0.5 s | the same |
//! | it waits for 0.1 s for a lock that was not foreseen | the same |
//! | the program dies | its connections close |
//! | it freezes or is cut off, or the statement takes long | the server ends each lock after `max_stall`, at least 1 and at most 3 s |
//!
//! Clients then get error 1213, as they would have without a quiet moment.
//!
//! A relay queues only while the first session has the table, which the server checks in the same request. So no applier can hold
//! a weaker lock on that table, and none can lose a deadlock.
//!
//! Clients can also get error 1213:
//!
//! - on a table that only a trigger or a cascade connects, when an index is added or the changed table has no foreign key;
//! - on a table two foreign keys away, if it is being written for half of `quiet_wait`;
//! - with `wsrep_convert_LOCK_to_trx`, or a trigger that uses a sequence, if the account lacks SUPER.
//!
//! # Why statements share no moment
//!
//! A copy of a table without foreign keys sends five statements in TOI. Three concern its clients: CREATE TABLE .. LIKE, the
//! RENAME that starts the mirror, and the swap. The triggers and the backfill lie between them. The other two take no moment.
//!
//! Foreign keys add statements that follow each other, and that keep each key in force. But a moment is spent once the first
//! session has let go. To keep it, a session would have to wait for the table after the statement, and that wait can deadlock
//! with an applier.

mod node_locks;
pub(super) mod relay;
pub(super) mod search;

use std::time::Duration;

use futures_util::future::try_join_all;
use tokio::sync::watch;
use tokio::time::Instant;

use self::node_locks::NodeLocks;
use crate::cluster::{ClusterError, Connector, Node};
use crate::engine::runtime::signals::Stop;
use crate::engine::runtime::wait::Wait;
use crate::join::join_all;
use crate::ordering::DdlFootprint;
use crate::sql::TableName;

/// The pause between two attempts. A failed one holds nobody up.
const PAUSE: Duration = Duration::from_millis(2);
/// How long the nodes may take to apply the last write sets, beyond the round trips.
const CATCH_UP_TIMEOUT: Duration = Duration::from_millis(30);

/// The sessions that keep clients off a statement's tables, on each node that has clients. The default has none.
#[derive(Default)]
pub(crate) struct Moment(Vec<NodeLocks>);

impl Moment {
    /// Logs in, and locks nothing yet. `home` is the journal's database.
    pub(crate) async fn prepare(
        connector: &Connector,
        nodes: &[&Node],
        footprint: &DdlFootprint,
        home: &str,
        max_stall: Duration,
    ) -> Result<Self, ClusterError> {
        try_join_all(nodes.iter().map(|node| NodeLocks::open(connector, node, footprint, home, max_stall)))
            .await
            .map(Self)
    }

    /// Tries to lock the tables on all these nodes at once. False if that has not succeeded by the `deadline`.
    ///
    /// The distant tables count only up to `distant_until`: their writers must not cost the other clients the moment.
    pub(crate) async fn try_lock_on_all_nodes(
        &mut self,
        deadline: Instant,
        distant_until: Instant,
    ) -> Result<bool, ClusterError> {
        let mut wait = Wait::new("a quiet moment", deadline.saturating_duration_since(Instant::now()), Stop::NEVER);
        loop {
            if Instant::now() > distant_until {
                join_all(self.0.iter_mut().map(NodeLocks::give_up_distant)).await;
            }
            let locked = try_join_all(self.0.iter_mut().map(NodeLocks::try_lock)).await?;
            if !locked.contains(&false) && self.are_nodes_caught_up().await? {
                try_join_all(self.0.iter_mut().map(NodeLocks::flush_stale)).await?;
                return Ok(true);
            }
            try_join_all(self.0.iter_mut().map(NodeLocks::unlock)).await?;
            if wait.pause(PAUSE).await.is_err() {
                return Ok(false);
            }
        }
    }

    /// Makes the moment by a bounded wait on the node at place `busy`. The others have only appliers to wait for.
    async fn wait_for(&mut self, busy: usize, table: &TableName, longest: Duration) -> Result<bool, ClusterError> {
        self.0.swap(0, busy);
        if !self.0[0].wait_for(table, longest).await? || !self.are_nodes_caught_up().await? {
            return Ok(false);
        }
        if try_join_all(self.0[1..].iter_mut().map(NodeLocks::try_lock)).await?.contains(&false) {
            return Ok(false);
        }
        try_join_all(self.0.iter_mut().map(NodeLocks::flush_stale)).await?;
        self.are_nodes_caught_up().await
    }

    /// Whether no write set for the tables is on its way. The statement would come after it, and it would wait for a lock.
    async fn are_nodes_caught_up(&mut self) -> Result<bool, ClusterError> {
        if self.0.len() < 2 {
            return Ok(true);
        }
        let mut reached = try_join_all(self.0.iter_mut().map(NodeLocks::last_committed)).await?;
        let highest = reached.iter().copied().max();
        let mut wait = Wait::new("the nodes to catch up", CATCH_UP_TIMEOUT, Stop::NEVER);
        while reached.iter().copied().min() < highest {
            if wait.pause(PAUSE).await.is_err() {
                return Ok(false);
            }
            reached = try_join_all(self.0.iter_mut().map(NodeLocks::last_committed)).await?;
        }
        Ok(true)
    }

    pub(crate) fn holds_locks(&self) -> bool {
        !self.0.is_empty()
    }

    /// Whether a table that the statement changes has no row on the nodes that have clients.
    pub(crate) async fn is_table_empty(&mut self, table: &TableName) -> Result<bool, ClusterError> {
        Ok(!try_join_all(self.0.iter_mut().map(|locks| locks.is_table_empty(table))).await?.contains(&false))
    }

    /// Awaits the statement, gives it each lock as it asks for it, and lets the clients in when it is over.
    pub(crate) async fn hold_locks_during<T>(self, statement: impl Future<Output = T>) -> T {
        let (answer, answered) = watch::channel(None);
        let statement = async {
            let outcome = statement.await;
            answer.send_replace(Some(Instant::now()));
            outcome
        };
        tokio::join!(statement, join_all(self.0.into_iter().map(|locks| locks.hold_during_statement(answered.clone()))))
            .0
    }

    pub(crate) async fn close(self) {
        join_all(self.0.into_iter().map(NodeLocks::close)).await;
    }
}
