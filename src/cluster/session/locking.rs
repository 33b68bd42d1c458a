//! The only type of session that may lock tables or names. Each of its locks has an idle limit, after which the server
//! ends the session. So no lock outlives a process that is frozen or cut off.

use std::ops::{Deref, DerefMut};
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Mutex;
use tokio::time::sleep;

use super::Session;
use crate::cluster::lease::{BEAT, DEAD_AFTER};
use crate::cluster::{ClusterError, Rows};

#[derive(Debug)]
pub(crate) struct LockingSession(Session);

impl LockingSession {
    pub(crate) fn new(session: Session) -> Self {
        Self(session)
    }

    /// A session for LOCK TABLES. Under `wsrep_on` the server refuses that for sequences, and with
    /// `wsrep_convert_LOCK_to_trx` it locks nothing. An account that may not switch it off has to live with both.
    pub(crate) async fn for_tables(mut session: Session) -> Result<Self, ClusterError> {
        match session.query("SET SESSION wsrep_on = OFF").await {
            Err(error) if !error.is_denied() => Err(error),
            _ => Ok(Self(session)),
        }
    }

    /// Runs statements that take locks. The server ends the session once it has been `idle` for so long.
    pub(crate) async fn lock(&mut self, sql: &str, idle: Duration) -> Result<Vec<Rows>, ClusterError> {
        self.lock_within(sql, idle, self.0.login.timeouts.query).await
    }

    /// As [`Self::lock`], within a time limit of its own.
    pub(crate) async fn lock_within(
        &mut self,
        sql: &str,
        idle: Duration,
        limit: Duration,
    ) -> Result<Vec<Rows>, ClusterError> {
        let sql = format!("SET SESSION wait_timeout = {}; {sql}", idle.min(DEAD_AFTER).as_secs().max(1));
        self.0.pipeline.clear();
        match self.0.run_until_error(&sql, limit).await? {
            (_, Some(error)) => Err(error),
            (sets, None) => Ok(sets),
        }
    }

    /// Keeps DDL in TOI and appliers from aborting a LOCK TABLES that has some of its locks. 10.11.18 spares it by itself,
    /// and 10.5.23 only a session that holds a named lock.
    pub(crate) async fn resist_aborts(mut self) -> Result<Self, ClusterError> {
        match self.lock("DO GET_LOCK(CONCAT('galera_schema.session.', CONNECTION_ID()), 0)", DEAD_AFTER).await {
            // Some releases have no named locks under Galera.
            Err(error) if error.code().is_none() => Err(error),
            _ => Ok(self),
        }
    }

    /// Frees the tables of a session that may have to wait long for its next lock.
    pub(crate) async fn unlock_tables(&mut self) -> Result<(), ClusterError> {
        self.0.query_all("UNLOCK TABLES; SET SESSION wait_timeout = DEFAULT").await.map(drop)
    }

    /// Ends the session, and returns once its tables are free.
    pub(crate) async fn close(mut self) {
        let _ = self.0.query("UNLOCK TABLES").await;
        self.0.close().await;
    }
}

impl Deref for LockingSession {
    type Target = Session;

    fn deref(&self) -> &Session {
        &self.0
    }
}

impl DerefMut for LockingSession {
    fn deref_mut(&mut self) -> &mut Session {
        &mut self.0
    }
}

/// A locking session that this process keeps from idling. Its locks end when it is dropped, or with the lease.
pub(crate) struct RenewedLocks {
    pub(crate) node: String,
    pub(crate) thread: u64,
    session: Arc<Mutex<LockingSession>>,
}

impl RenewedLocks {
    pub(crate) fn new(session: Session) -> Self {
        let (node, thread) = (session.node().to_owned(), session.thread_id().into());
        let session = Arc::new(Mutex::new(LockingSession(session)));
        let renewed = Arc::downgrade(&session);
        tokio::spawn(async move {
            loop {
                sleep(BEAT).await;
                let Some(session) = renewed.upgrade() else { break };
                renew(&session).await;
            }
        });
        Self { node, thread, session }
    }

    /// Runs statements that take or release locks, and returns their first result.
    pub(crate) async fn query(&self, sql: &str) -> Result<Rows, ClusterError> {
        let sets = self.session.lock().await.lock_within(sql, DEAD_AFTER, DEAD_AFTER).await?;
        Ok(sets.into_iter().next().unwrap_or_default())
    }

    /// Whether the locks have been held without a gap. If so, they hold for another [`DEAD_AFTER`].
    pub(crate) async fn have_lasted(&self) -> bool {
        renew(&self.session).await
    }

    pub(crate) async fn close(self) {
        // A renewal that is under way shares the session until it has its answer.
        drop(self.session.lock().await);
        if let Some(session) = Arc::into_inner(self.session) {
            session.into_inner().close().await;
        }
    }
}

async fn renew(session: &Mutex<LockingSession>) -> bool {
    session.lock().await.query("DO 0").await.is_ok()
}
