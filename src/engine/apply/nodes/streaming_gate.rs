//! Closes the connection of a streaming client that writes under the run's triggers, which rolls its transaction back everywhere.
//!
//! The server forgets in a trigger that the statement has sent fragments. If the statement then fails, the transaction lives on,
//! and the other nodes keep those rows. Three simpler ways do harm (seen on 10.11.19):
//!
//! - A SIGNAL in an AFTER trigger is such a failure itself, when the first row has been streamed.
//! - A BEFORE trigger changes the writes of all clients. An INSERT that omits a NOT NULL ENUM column then gets error 1364.
//! - A trigger that kills its own connection does not end the statement in time, and has cost a node.
//!
//! So each trigger makes a streaming client wait for a named lock, the *gate*. The session that holds the gate closes those that
//! wait for it, so their statements cannot commit meanwhile. Without a gate the triggers let the client pass.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use tokio::sync::watch;
use tokio::task::JoinHandle;

use crate::cluster::lease::{BEAT, DEAD_AFTER};
use crate::cluster::{ClusterError, Connector, LockingSession, Node};
use crate::engine::runtime::wait::stand_by;
use crate::join::join_all;
use crate::plan::STREAMING_GATE;
use crate::server_error;

/// A client waits at the gate for about so long, with the locks of its transaction.
const POLL: Duration = Duration::from_millis(100);

pub(super) struct StreamingGate {
    /// The keepers end when this is dropped.
    stop: watch::Sender<()>,
    keepers: Vec<JoinHandle<()>>,
    closed: Arc<AtomicUsize>,
}

impl StreamingGate {
    /// Returns when each node that answers has its gate. The others get it as soon as they do.
    pub(super) async fn shut(connector: &Connector, nodes: &[Node]) -> Self {
        let (stop, closed) = (watch::Sender::new(()), Arc::new(AtomicUsize::new(0)));
        let take = async |node: &Node| {
            let mut keeper =
                Keeper { connector: connector.clone(), node: node.clone(), session: None, closed: Arc::clone(&closed) };
            let _ = keeper.take_gate().await;
            keeper
        };
        let start = |mut keeper: Keeper| {
            let mut stopped = stop.subscribe();
            tokio::spawn(async move {
                tokio::select! {
                    _ = stopped.changed() => {}
                    () = keeper.keep() => {}
                }
                keeper.leave().await;
            })
        };
        let keepers = join_all(nodes.iter().map(take)).await.into_iter().map(start).collect();
        Self { stop, keepers, closed }
    }

    /// Returns how many connections were closed.
    pub(super) async fn open(self) -> usize {
        drop(self.stop);
        join_all(self.keepers).await;
        self.closed.load(Ordering::Relaxed)
    }
}

/// Holds the gate of one node.
struct Keeper {
    connector: Connector,
    node: Node,
    session: Option<LockingSession>,
    closed: Arc<AtomicUsize>,
}

impl Keeper {
    /// Ends if a client cannot be closed, because that one would only wait. The comparison of rows is left then.
    async fn keep(&mut self) {
        loop {
            match self.close_waiting_clients().await {
                Ok(true) => stand_by(POLL).await,
                Err(error) if error.code() != Some(server_error::KILL_DENIED_ERROR) => {
                    self.leave().await;
                    stand_by(BEAT).await;
                }
                Ok(false) | Err(_) => {
                    tracing::info!("Clients that stream cannot be closed on {}.", self.node.name);
                    return;
                }
            }
        }
    }

    async fn take_gate(&mut self) -> Result<&mut LockingSession, ClusterError> {
        if let Some(session) = self.session.take() {
            return Ok(self.session.insert(session));
        }
        let mut session = LockingSession::new(self.connector.observer(&self.node).await?);
        let taken = session.lock(&format!("SELECT GET_LOCK('{STREAMING_GATE}', 0)"), DEAD_AFTER).await;
        if taken.is_ok_and(|sets| sets.iter().any(|rows| rows.scalar::<Option<i64>>() == Ok(Some(Some(1))))) {
            return Ok(self.session.insert(session));
        }
        session.close().await;
        // The session of a dead run may still hold it.
        Err(ClusterError::NotNow(format!("The lock `{STREAMING_GATE}` was not granted.")))
    }

    /// False if the account sees no other sessions, or a replication thread waits.
    async fn close_waiting_clients(&mut self) -> Result<bool, ClusterError> {
        let waits = format!("state <=> 'User lock' AND IFNULL(info, '') LIKE 'DO GET_LOCK(''{STREAMING_GATE}''%'");
        let list = format!(
            "SELECT id, user = 'system user' AS is_system, {waits} AS waits FROM information_schema.processlist HAVING \
             is_system OR waits"
        );
        let closed = Arc::clone(&self.closed);
        let session = self.take_gate().await?;
        let threads = session.query(&list).await?;
        let mut sees_others = false;
        for row in threads.iter() {
            let (thread, is_system, is_waiting): (u64, bool, bool) = (row.get(0)?, row.get(1)?, row.get(2)?);
            sees_others |= is_system;
            match (is_waiting, is_system) {
                (false, _) => {}
                (true, true) => return Ok(false),
                (true, false) => {
                    // An applier may have aborted the client since the list was read.
                    let close = format!(
                        "IF EXISTS (SELECT 1 FROM information_schema.processlist WHERE id = {thread} AND {waits}) THEN \
                         KILL CONNECTION {thread}; SELECT 1; END IF"
                    );
                    let is_closed = match session.query(&close).await {
                        Err(error) if error.code() == Some(server_error::NO_SUCH_THREAD) => false,
                        answer => !answer?.is_empty(),
                    };
                    closed.fetch_add(usize::from(is_closed), Ordering::Relaxed);
                }
            }
        }
        Ok(sees_others)
    }

    async fn leave(&mut self) {
        if let Some(session) = self.session.take() {
            session.close().await;
        }
    }
}
