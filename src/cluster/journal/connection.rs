//! The journal's session: which node it goes through, and when it takes another.

use super::Journal;
use crate::cluster::connect::OWN_DATABASE;
use crate::cluster::{ClusterError, Connector, Members, Node, Seat, Session};
use futures_util::future::BoxFuture;
use std::time::Duration;

/// A node that has not let a new session in by then is taken for frozen. Another run takes the lease after 10 s without a beat.
pub(super) const LOGIN_TIMEOUT: Duration = Duration::from_secs(4);

/// How the journal's sessions are set up. Texts are quoted for a mode without NO_BACKSLASH_ESCAPES; its tables must be
/// made on every node, and a row that does not fit must be an error, whatever the server's globals say. Without
/// `unique_checks`, the first row of a table could begin a bulk insert, which InnoDB rolls back without an error.
const SETTINGS: &str = "SET SESSION sql_mode = 'STRICT_ALL_TABLES', wsrep_OSU_method = 'TOI', innodb_lock_wait_timeout = 5, \
    lock_wait_timeout = 5, unique_checks = 1";

/// The key under which the journal's sessions are pooled.
pub(super) const POOL_KEY: &str = "journal";

impl Journal {
    /// Writes go through any node but this one from now on.
    pub(crate) async fn avoid(&mut self, node: Option<String>) {
        if let Some(session) = self.session.take_if(|session| Some(session.node()) == node.as_deref()) {
            session.close().await;
        }
        self.avoid = node;
    }

    /// The thread numbers of its sessions, by node, so that they are not taken for a client's.
    pub fn thread(&self) -> Option<(String, u64)> {
        self.session.as_ref().map(|session| (session.node().to_owned(), u64::from(session.thread_id())))
    }

    /// A session with a node that is part of the primary component.
    pub(in crate::cluster) fn session(&mut self) -> BoxFuture<'_, Result<&mut Session, ClusterError>> {
        self.ensure_session(self.causal)
    }

    /// With `catches_up`, a new session waits for the cluster's writes. A read does that by itself.
    pub(super) fn ensure_session(&mut self, catches_up: bool) -> BoxFuture<'_, Result<&mut Session, ClusterError>> {
        Box::pin(async move {
            if !self.session.as_ref().is_some_and(Session::is_usable) {
                self.session = Some(self.connect(catches_up).await?);
            }
            self.session
                .as_mut()
                .ok_or_else(|| ClusterError::Unsupported("No node accepts writes to the journal.".to_owned()))
        })
    }

    async fn connect(&self, catches_up: bool) -> Result<Session, ClusterError> {
        let (mut last, mut standby) = (None, None);
        let mut nodes: Vec<_> = self.connector.nodes().iter().collect();
        nodes.sort_by_key(|node| self.unfit.as_ref() == Some(&node.name));
        for node in nodes.into_iter().filter(|node| self.avoid.as_deref() != Some(&node.name)) {
            match self.connect_to(node, catches_up).await {
                // It does for reading, and for an account that may write there.
                Ok(Some((session, true))) => drop(standby.get_or_insert(session)),
                Ok(Some((session, false))) => return Ok(session),
                Ok(None) => {}
                Err(error) => last = Some(error),
            }
        }
        if let Some(session) = standby {
            return Ok(session);
        }
        Err(last.unwrap_or_else(|| {
            ClusterError::Unsupported("No node in service accepts writes to the journal.".to_owned())
        }))
    }

    /// A session, and whether the node has `read_only`. `None` where the node is not in service.
    async fn connect_to(&self, node: &Node, catches_up: bool) -> Result<Option<(Session, bool)>, ClusterError> {
        const READ_ONLY: &str = "SELECT CONCAT(@@GLOBAL.read_only) NOT IN ('0', 'OFF')";
        let mut session = match self.connector.take_kept_session(node, POOL_KEY).await {
            Some(session) => session,
            None => log_in(&self.connector, node).await?,
        };
        session.send_ahead(&[crate::wsrep_status::QUERY, READ_ONLY]).await?;
        let status = session.wsrep_status().await?;
        // A node that has become a cluster of its own has a journal of its own, too.
        let is_alone = status.number("wsrep_cluster_size") == 1 && self.connector.nodes().len() > 1;
        if !status.is_synced() || !status.is_ready() || is_alone && self.is_outvoted(node).await {
            session.close().await;
            return Ok(None);
        }
        let read_only = session.query(READ_ONLY).await?.scalar()? == Some(true);
        if catches_up {
            // What was written through another node, the tables themselves included, may not be here yet.
            session.query_all("SET SESSION wsrep_sync_wait = 1; SELECT 1; SET SESSION wsrep_sync_wait = 0").await?;
        }
        Ok(Some((session, read_only)))
    }

    async fn is_outvoted(&self, node: &Node) -> bool {
        let mut seats = Vec::new();
        for other in self.connector.nodes() {
            seats.push(self.seat_of(other).await);
        }
        !Members::of(self.connector.nodes(), seats).has(&node.name)
    }

    /// `Members::read` takes a closure, whose future cannot be sent to the journal's task.
    async fn seat_of(&self, node: &Node) -> Result<Option<Seat>, ClusterError> {
        let mut session = self.connector.observer(node).await?;
        let seat = Seat::read(&mut session).await;
        session.close().await;
        seat
    }

    /// After an error that another node may not give: one that has lost its cluster, is read-only, or has a full disk.
    pub(super) fn try_another_node(&mut self) {
        if let Some(session) = self.session.take() {
            self.unfit = Some(session.node().to_owned());
        }
    }

    /// Finds a node in service, so that what follows takes no longer than its answers.
    ///
    /// # Errors
    /// When there is none.
    pub async fn open(&mut self) -> Result<(), ClusterError> {
        self.session().await.map(drop)
    }

    pub async fn close(mut self) {
        if let Some(session) = self.session.take() {
            self.connector.keep_for(POOL_KEY, session).await;
        }
    }
}

pub(super) async fn log_in(connector: &Connector, node: &Node) -> Result<Session, ClusterError> {
    connector.session_with(node, &format!("; USE {OWN_DATABASE}; {SETTINGS}")).await
}
