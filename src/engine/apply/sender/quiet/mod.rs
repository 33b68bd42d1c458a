//! A quiet moment: no transaction has a statement's tables open, and new ones wait until it is over. So DDL in TOI aborts
//! none (docs/dev/quiet.md).
//!
//! The session that sends the statement holds no lock. Other sessions do, which wait for nothing that the statement needs,
//! and which the server ends by itself. So whatever goes wrong here costs errors 1213, as without it, and never a hang.

pub(crate) mod clients;
mod node_locks;
pub(super) mod relay;
mod search;

use std::time::Duration;

use futures_util::future::try_join_all;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use self::node_locks::NodeLocks;
use crate::cluster::{ClusterError, Connector, Node};
use crate::join::join_all;
use crate::ordering::Footprint;
use crate::sql::TableName;

/// The pause between two attempts. A failed one holds nobody up.
const PAUSE: Duration = Duration::from_millis(2);
/// How long the nodes may take to apply the last write sets, beyond the round trips.
const LEVEL_WITHIN: Duration = Duration::from_millis(30);

/// The sessions that keep clients off a statement's tables, on each node that has clients. The default has none.
#[derive(Default)]
pub(crate) struct Moment(Vec<NodeLocks>);

impl Moment {
    /// Logs in, and locks nothing yet. `home` is the journal's database.
    pub(crate) async fn prepare(
        connector: &Connector,
        nodes: &[&Node],
        footprint: &Footprint,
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
    pub(crate) async fn seize(&mut self, deadline: Instant, distant_until: Instant) -> Result<bool, ClusterError> {
        loop {
            if Instant::now() > distant_until {
                join_all(self.0.iter_mut().map(NodeLocks::give_up_distant)).await;
            }
            let locked = try_join_all(self.0.iter_mut().map(NodeLocks::try_lock)).await?;
            if !locked.contains(&false) && self.are_level().await? {
                try_join_all(self.0.iter_mut().map(NodeLocks::flush_stale)).await?;
                return Ok(true);
            }
            try_join_all(self.0.iter_mut().map(NodeLocks::unlock)).await?;
            if Instant::now() > deadline {
                return Ok(false);
            }
            sleep(PAUSE).await;
        }
    }

    /// Makes the moment by a bounded wait on the node at place `busy`. The others have only appliers to wait for.
    async fn wait_for(&mut self, busy: usize, table: &TableName, longest: Duration) -> Result<bool, ClusterError> {
        self.0.swap(0, busy);
        if !self.0[0].wait_for(table, longest).await? || !self.are_level().await? {
            return Ok(false);
        }
        if try_join_all(self.0[1..].iter_mut().map(NodeLocks::try_lock)).await?.contains(&false) {
            return Ok(false);
        }
        try_join_all(self.0.iter_mut().map(NodeLocks::flush_stale)).await?;
        self.are_level().await
    }

    /// Whether no write set for the tables is on its way. The statement would come after it, and it would wait for a lock.
    async fn are_level(&mut self) -> Result<bool, ClusterError> {
        if self.0.len() < 2 {
            return Ok(true);
        }
        let mut reached = try_join_all(self.0.iter_mut().map(NodeLocks::last_committed)).await?;
        let (highest, deadline) = (reached.iter().copied().max(), Instant::now() + LEVEL_WITHIN);
        while reached.iter().copied().min() < highest {
            if Instant::now() > deadline {
                return Ok(false);
            }
            sleep(PAUSE).await;
            reached = try_join_all(self.0.iter_mut().map(NodeLocks::last_committed)).await?;
        }
        Ok(true)
    }

    /// Awaits the statement, gives it each lock as it asks for it, and lets the clients in when it is over.
    pub(crate) async fn spend<T>(self, statement: impl Future<Output = T>) -> T {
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
