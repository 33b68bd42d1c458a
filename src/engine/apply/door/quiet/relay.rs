//! A session that takes one table over from the session that has locked them all.
//!
//! That one can only release all at once, and the waiting clients would then enter beside the statement. But the server
//! lets no client pass a waiting LOCK TABLES .. WRITE, while DDL does pass it.

use std::time::Duration;

use tokio::task::JoinHandle;
use tokio::time::timeout;

use crate::cluster::{ClusterError, Connector, Node, Session};
use crate::sql::TableName;

/// How often, and at which interval, a relay is told to stop waiting. After that its own timeout does it.
const KILLS: (usize, Duration) = (50, Duration::from_millis(10));

pub(super) struct Relay {
    session: Session,
    lock: String,
}

pub(super) struct QueuedRelay {
    pub(super) thread: u32,
    task: JoinHandle<Session>,
}

impl Relay {
    /// Unless it `keeps` the table, it only waits for it. The server ends its wait and its lock after so many `seconds`.
    pub(super) async fn open(
        connector: &Connector,
        node: &Node,
        table: &TableName,
        keeps: bool,
        seconds: u64,
    ) -> Result<Self, ClusterError> {
        let mut session = connector.observer(node).await?;
        // After a deadlock the server would let it queue again, behind clients. Not so a session that has another lock.
        let setup = format!(
            "SET SESSION autocommit = 1, lock_wait_timeout = {seconds}; \
             DO GET_LOCK(CONCAT('galera_schema_relay_', CONNECTION_ID()), 0)"
        );
        session.query_all(&setup).await?;
        let unlock = if keeps { "" } else { "; UNLOCK TABLES" };
        Ok(Self {
            session,
            lock: format!("SET SESSION wait_timeout = {seconds}; LOCK TABLES {} WRITE{unlock}", table.quoted()),
        })
    }

    /// Queues behind the session `holder`, unless that has ended or is about to. To wait for a table that is in use could
    /// deadlock with an applier (`door::local`).
    pub(super) fn queue_behind(self, holder: u32) -> QueuedRelay {
        let Self { mut session, lock } = self;
        let sql = format!(
            "IF NOT EXISTS (SELECT 1 FROM information_schema.processlist WHERE id = {holder} AND command = 'Sleep' AND \
             time_ms < 700) THEN SIGNAL SQLSTATE '45000'; END IF; {lock}"
        );
        let thread = session.thread_id();
        let task = tokio::spawn(async move {
            // Without its lock the table's clients may get error 1213, and no more.
            let _ = session.execute(&sql, None).await;
            session
        });
        QueuedRelay { thread, task }
    }

    pub(super) async fn close(self) {
        self.session.close().await;
    }
}

impl QueuedRelay {
    pub(super) fn has_answered(&self) -> bool {
        self.task.is_finished()
    }

    /// Ends its wait, or its lock.
    pub(super) async fn release(mut self, watcher: &mut Session) {
        for _ in 0..KILLS.0 {
            if !self.has_answered() {
                let _ = watcher.query(&format!("KILL QUERY {}", self.thread)).await;
            }
            if let Ok(ended) = timeout(KILLS.1, &mut self.task).await {
                if let Ok(session) = ended {
                    release(session).await;
                }
                return;
            }
        }
        self.task.abort();
    }
}

/// Ends a session, and returns once its tables are free.
pub(super) async fn release(mut session: Session) {
    let _ = session.query("UNLOCK TABLES").await;
    session.close().await;
}
