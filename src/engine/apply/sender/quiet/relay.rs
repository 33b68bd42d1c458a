//! A session that takes one table over from the session that has locked them all.
//!
//! That one can only release all at once, and the waiting clients would then enter beside the statement. But the server
//! lets no client pass a waiting LOCK TABLES .. WRITE, while DDL does pass it.
//!
//! A relay's LOCK TABLES never succeeds. With its table locked it waits for the [`Latch`], and then fails on a table that
//! does not exist. So it never gets to lock what triggers and foreign keys use, which could deadlock.

use std::time::Duration;

use tokio::task::JoinHandle;
use tokio::time::timeout;

use crate::cluster::{ClusterError, Connector, LockingSession, Node, Session};
use crate::sql::{TableName, quote_name};

/// How often, and at which interval, a relay is told to stop waiting. After that its own timeout does it.
const KILL_ATTEMPTS_AND_INTERVAL: (usize, Duration) = (50, Duration::from_millis(10));

/// A table of the journal that no run writes. Relays keep their tables for as long as a session has this one locked.
pub(crate) struct Latch {
    /// The journal's database, quoted.
    home: String,
    /// The server ends each wait after this time.
    seconds: u64,
}

impl Latch {
    pub(crate) fn new(home: &str, seconds: u64) -> Self {
        Self { home: quote_name(home), seconds }
    }

    pub(crate) fn shut_sql(&self) -> String {
        format!("LOCK TABLES {}.version WRITE NOWAIT", self.home)
    }

    /// For a caller that holds nobody up yet. Other commands read the table for a moment.
    pub(crate) fn shut_with_wait_sql(&self) -> String {
        format!("LOCK TABLES {}.version WRITE WAIT {}", self.home, self.seconds)
    }

    /// Locks a name until the latch opens, and then fails. No table need have that name.
    pub(crate) fn hold_name_sql(&self, table: &TableName) -> String {
        let Self { home, seconds } = self;
        format!("LOCK TABLES {home}.version READ, {home}.absent READ, {} WRITE WAIT {seconds}", table.quoted())
    }
}

pub(super) struct Relay {
    session: LockingSession,
    lock: String,
}

pub(super) struct QueuedRelay {
    pub(super) thread: u32,
    task: JoinHandle<()>,
}

impl Relay {
    pub(super) async fn open(
        connector: &Connector,
        node: &Node,
        table: &TableName,
        latch: &Latch,
    ) -> Result<Self, ClusterError> {
        Ok(Self {
            session: LockingSession::for_tables(connector.observer(node).await?).await?,
            lock: latch.hold_name_sql(table),
        })
    }

    /// Queues behind the session `holder`, unless that has ended or is about to. To wait for a table that is in use could
    /// deadlock with an applier (`sender::no_wait`).
    pub(super) fn queue_behind(self, holder: u32) -> QueuedRelay {
        let Self { mut session, lock } = self;
        let sql = format!(
            "IF NOT EXISTS (SELECT 1 FROM information_schema.processlist WHERE id = {holder} AND command = 'Sleep' AND \
             time_ms < 700) THEN SIGNAL SQLSTATE '45000'; END IF; {lock}"
        );
        let thread = session.thread_id();
        let task = tokio::spawn(async move {
            let _ = session.lock(&sql, Duration::from_secs(1)).await;
            session.close().await;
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
        for _ in 0..KILL_ATTEMPTS_AND_INTERVAL.0 {
            if !self.has_answered() {
                let _ = watcher.query(&format!("KILL QUERY {}", self.thread)).await;
            }
            if timeout(KILL_ATTEMPTS_AND_INTERVAL.1, &mut self.task).await.is_ok() {
                return;
            }
        }
        self.task.abort();
    }
}
