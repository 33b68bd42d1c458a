//! From settings to a session with a node.

use std::fmt::Debug;
use std::sync::{Arc, Mutex};

use futures_util::future::BoxFuture;
use tokio::time::Instant;

use super::login::{Credentials, Login};
use super::missing_grant::quoted_account;
use super::session::pool::Pool;
use super::sql_log::SqlLog;
use super::{ClusterError, Session};
use crate::config::{Address, Node, Settings, Timeouts, Tls, TlsMode};
use crate::join::join_all;
use crate::server_error;

/// The default database of the sessions that only look or keep the journal. With the account, it tells them from clients in the
/// process list, also those of another process. A user lock would do too, but Galera cannot abort a session that holds one.
pub(crate) const OWN_DATABASE: &str = "information_schema";

/// Every session: names and texts are UTF-8, looking at a node never waits for the others, every statement is a transaction
/// of its own and gives all its rows, and the server ends neither a statement for its length nor a session that waits.
/// Whatever the server's globals say: the limits that a site sets there are meant for its application.
///
/// An idle transaction is the exception. The server ends it when the lease lapses, so that a frozen process holds no row.
const SESSION_SETUP_SQL: &str = "SELECT VERSION(), @@version_comment, CURRENT_USER(); SET NAMES utf8mb4; SET SESSION wsrep_sync_wait = 0, \
    autocommit = 1, completion_type = 'NO_CHAIN', sql_safe_updates = 0, sql_select_limit = 18446744073709551615, \
    max_statement_time = 0, wait_timeout = 28800, idle_transaction_timeout = 10, idle_readonly_transaction_timeout = 0, \
    idle_write_transaction_timeout = 0, sql_big_selects = 1 /*M!100402 , wsrep_trx_fragment_size = 0 */";

/// The purpose of an observer's session in the pool.
const OBSERVER: &str = "observer";

/// Shows a person what a command is waiting for.
pub(crate) trait Progress: Debug + Send + Sync {
    fn waits_for(&self, text: String);
}

/// A node that a command goes without.
#[derive(Clone, Debug)]
pub(crate) struct AwayNode {
    pub(crate) name: String,
    /// Where the configuration has it.
    pub(crate) address: Option<Address>,
    /// The user has agreed that it will need an SST.
    pub(crate) is_gone: bool,
}

/// The nodes of the cluster, and how to log in.
#[derive(Clone, Debug)]
pub struct Connector {
    pub(super) nodes: Vec<Node>,
    away: Vec<AwayNode>,
    credentials: Credentials,
    timeouts: Timeouts,
    /// The servers refuse whatever would write, in every session.
    read_only: bool,
    progress: Option<Arc<dyn Progress>>,
    pool: Pool,
    pub(crate) sql_log: SqlLog,
    /// When a look has last found that no client uses streaming replication.
    pub(super) no_streaming_at: Arc<Mutex<Option<Instant>>>,
}

impl Connector {
    /// With the nodes that the settings name. Fetches the password.
    ///
    /// # Errors
    /// When the password cannot be had.
    pub(super) fn new(settings: &Settings) -> Result<Self, ClusterError> {
        let login = &settings.login;
        let password = login.password.fetch(&login.user).map_err(|error| ClusterError::Usage(error.to_string()))?;
        let (user, origin) = (login.user.clone(), login.origin.clone());
        let credentials = Credentials { user, password, origin, tls: settings.tls.clone() };
        let (nodes, timeouts) = (settings.nodes.clone(), settings.timeouts);
        Ok(Self {
            nodes,
            away: Vec::new(),
            credentials,
            timeouts,
            read_only: settings.read_only,
            progress: None,
            pool: Pool::default(),
            sql_log: SqlLog::default(),
            no_streaming_at: Arc::default(),
        })
    }

    /// The way to one server outside the cluster, whose account has no password.
    pub(crate) fn for_local_server(&self, node: Node, user: String) -> Self {
        let origin = node.name.clone();
        let tls = Tls { mode: TlsMode::Disabled, ..Tls::default() };
        Self {
            nodes: vec![node],
            away: Vec::new(),
            credentials: Credentials { user, password: None, origin, tls },
            read_only: false,
            pool: Pool::default(),
            no_streaming_at: Arc::default(),
            ..self.clone()
        }
    }

    /// This connector, reporting to `progress`.
    pub(crate) fn with_progress(self, progress: impl Progress + 'static) -> Self {
        Self { progress: Some(Arc::new(progress)), ..self }
    }

    /// Says what the command waits for on the cluster, where somebody watches.
    pub(crate) fn report_wait(&self, text: impl Into<String>) {
        if let Some(progress) = &self.progress {
            progress.waits_for(text.into());
        }
    }

    /// From now on sessions are kept for the next step, where they are as they were set up.
    pub(crate) fn keep_sessions(&self) {
        self.pool.open();
    }

    /// Opens the observers with which a plan reads its tables at the same time, if the first node has let one in.
    pub(crate) async fn log_in_ahead(&self) {
        const EXTRA_OBSERVERS: usize = 4;
        let Some(node) = self.nodes.first() else { return };
        let Some(first) = self.take_kept_session(node, OBSERVER).await else { return };
        for session in
            join_all((0..EXTRA_OBSERVERS).map(|_| self.observer(node))).await.into_iter().flatten().chain([first])
        {
            session.close().await;
        }
    }

    /// Ends the sessions that are kept, and keeps no more.
    pub(crate) async fn close_kept_sessions(&self) {
        self.pool.close().await;
    }

    /// A session with a node that [`Connector::keep_for`] has kept for this purpose.
    pub(crate) async fn take_kept_session(&self, node: &Node, purpose: &str) -> Option<Session> {
        self.pool.take(&node.name, purpose).await
    }

    /// Keeps a session that is set up for a purpose, or else ends it.
    pub(crate) async fn keep_for(&self, purpose: &str, mut session: Session) {
        session.way_back = Some(self.pool.way_back(purpose));
        session.close().await;
    }

    /// Whether nothing may be written.
    pub(crate) fn is_read_only(&self) -> bool {
        self.read_only
    }

    /// The nodes, in the order of the configuration.
    pub fn nodes(&self) -> &[Node] {
        &self.nodes
    }

    pub(crate) fn away(&self) -> &[AwayNode] {
        &self.away
    }

    /// Moves a node from [`Self::nodes`] to [`Self::away`]. It need not be configured.
    pub(crate) fn leave_out(&mut self, name: &str, is_gone: bool) {
        let address = self.nodes.extract_if(.., |node| node.name == name).next().map(|node| node.address);
        match self.away.iter_mut().find(|node| node.name == name) {
            Some(known) => known.is_gone |= is_gone,
            None => self.away.push(AwayNode { name: name.to_owned(), address, is_gone }),
        }
    }

    /// Adds a node that has joined the cluster.
    pub(crate) fn add_joined_node(&mut self, node: Node) {
        self.away.retain(|away| away.name != node.name);
        self.nodes.push(node);
    }

    /// The account that the program logs in with.
    pub(crate) fn user(&self) -> &str {
        &self.credentials.user
    }

    /// The node of this name.
    ///
    /// # Errors
    /// When there is none.
    pub fn node(&self, name: &str) -> Result<&Node, ClusterError> {
        self.nodes.iter().find(|node| node.name == name).ok_or_else(|| {
            let names: Vec<&str> = self.nodes.iter().map(|node| node.name.as_str()).collect();
            ClusterError::Usage(format!("There is no node `{name}`; the nodes are {}.", names.join(", ")))
        })
    }

    /// A new session with a node. The server's own `sql_mode` is in force, because it decides what DDL does and how a user's
    /// text is read; who puts texts of ours into SQL there sets another.
    ///
    /// # Errors
    /// When no session comes about, or the server is no MariaDB with Galera.
    pub async fn session(&self, node: &Node) -> Result<Session, ClusterError> {
        self.session_with(node, "").await
    }

    /// As [`Connector::session`], with further statements that set the session up.
    pub(super) fn session_with<'a>(
        &'a self,
        node: &'a Node,
        more: &'a str,
    ) -> BoxFuture<'a, Result<Session, ClusterError>> {
        Box::pin(async move {
            let login = Login { node: node.clone(), credentials: self.credentials.clone(), timeouts: self.timeouts };
            let mut session = Session::new(login.open().await?, login, self.sql_log.clone());
            session.missing_plugins = self.pool.missing_plugins();
            // One round trip; an unknown wsrep_sync_wait shows a server without Galera.
            let prepared = session.query_all_within(&format!("{SESSION_SETUP_SQL}{more}"), self.timeouts.connect).await;
            let sets = match prepared {
                Ok(sets) => sets,
                Err(error) if error.code() == Some(server_error::UNKNOWN_SYSTEM_VARIABLE) => {
                    let said = session.query("SELECT VERSION(), @@version_comment").await?;
                    return Err(not_mariadb_error(node, &said)?);
                }
                Err(error) => return Err(error),
            };
            let said = sets.into_iter().next().unwrap_or_default();
            let version: String = said.scalar()?.unwrap_or_default();
            if !is_mariadb(&version) {
                return Err(not_mariadb_error(node, &said)?);
            }
            let account: String = said.first().map(|row| row.get(2)).transpose()?.unwrap_or_default();
            session.set_version_and_account(version, quoted_account(&account));
            if self.read_only {
                session.query("SET SESSION TRANSACTION READ ONLY").await?;
            }
            Ok(session)
        })
    }

    /// A session for looking only: `sql_mode` is empty so that what a server prints depends on nothing but the schema,
    /// waiting for locks is short, and the server itself ends a query when its time is over.
    ///
    /// DDL in TOI ends whoever reads its table, with error 1213. This session then asks again. The server must not: its own
    /// retry of a SHOW CREATE TABLE sends a malformed packet. Measured on 10.11.19.
    ///
    /// # Errors
    /// As [`Connector::session`].
    pub fn observer<'a>(&'a self, node: &'a Node) -> BoxFuture<'a, Result<Session, ClusterError>> {
        Box::pin(async move {
            if let Some(session) = self.take_kept_session(node, OBSERVER).await {
                return Ok(session);
            }
            let seconds = self.timeouts.query.as_secs_f64();
            let locks = self.timeouts.query.as_secs().clamp(1, 10);
            let more = format!(
                "; SET SESSION sql_mode = '', sql_quote_show_create = 1, lock_wait_timeout = {locks}, max_statement_time = {seconds}, \
             wsrep_retry_autocommit = 0; USE {OWN_DATABASE}"
            );
            let mut session = self.session_with(node, &more).await?.refusing_ddl();
            (session.retries, session.way_back) = (20, Some(self.pool.way_back(OBSERVER)));
            Ok(session)
        })
    }

    /// Looks at one node, over an observer's session of its own.
    ///
    /// # Errors
    /// As [`Connector::observer`], and what the look ends with.
    pub async fn observe<T>(
        &self,
        node: &Node,
        look: impl AsyncFnOnce(&mut Session) -> Result<T, ClusterError>,
    ) -> Result<T, ClusterError> {
        let mut session = self.observer(node).await?;
        let seen = look(&mut session).await;
        session.close().await;
        seen
    }

    /// Looks at every node at the same time; what was seen comes in the nodes' order.
    pub(crate) async fn observe_all<T>(
        &self,
        look: impl AsyncFn(&mut Session) -> Result<T, ClusterError>,
    ) -> Vec<Result<T, ClusterError>> {
        self.on_every_node(async |node| self.observe(node, &look).await).await
    }

    /// Does something with every node at the same time; the answers come in the nodes' order.
    pub(crate) async fn on_every_node<T>(&self, work: impl AsyncFn(&Node) -> T) -> Vec<T> {
        join_all(self.nodes.iter().map(|node| work(node))).await
    }

    /// The cluster as a question names it: by its own name, and by the addresses of its nodes.
    pub(crate) async fn cluster_name(&self) -> String {
        let addresses: Vec<String> = self.nodes.iter().map(|node| node.address.to_string()).collect();
        let addresses = addresses.join(", ");
        for node in &self.nodes {
            let name =
                async |session: &mut Session| session.query("SELECT @@wsrep_cluster_name").await?.scalar::<String>();
            if let Ok(Some(name)) = self.observe(node, name).await {
                return format!("cluster `{name}` ({addresses})");
            }
        }
        format!("the cluster of {addresses}")
    }

    /// Stops the statement that a session with the node is running, through a second session.
    ///
    /// # Errors
    /// When there is no second session, or the server refuses. That the thread is gone already is none.
    pub async fn kill_query(&self, node: &Node, thread_id: u32) -> Result<(), ClusterError> {
        self.kill(node, &format!("KILL QUERY {thread_id}")).await
    }

    /// Ends a session with the node, through a second one.
    ///
    /// # Errors
    /// As [`Connector::kill_query`].
    pub async fn kill_connection(&self, node: &Node, thread_id: u32) -> Result<(), ClusterError> {
        self.kill(node, &format!("KILL CONNECTION {thread_id}")).await
    }

    async fn kill(&self, node: &Node, sql: &str) -> Result<(), ClusterError> {
        let mut session = self.session(node).await?;
        let killed = session.execute(sql, Some(self.timeouts.query)).await;
        session.close().await;
        match killed {
            Ok(_) => Ok(()),
            Err(error) if error.code() == Some(server_error::NO_SUCH_THREAD) => Ok(()),
            Err(error) => Err(error),
        }
    }
}

/// Whether `VERSION()` is a MariaDB server's. A site may have replaced the text by its own `version` option, but the
/// number of a MariaDB is never below 10.
fn is_mariadb(version: &str) -> bool {
    version.parse::<crate::sql::ServerVersion>().is_ok()
}

/// The sentence for a server that is something else.
fn not_mariadb_error(node: &Node, said: &super::Rows) -> Result<ClusterError, ClusterError> {
    let row = said.first();
    let version: String = row.map(|row| row.get(0)).transpose()?.unwrap_or_default();
    let comment: String = row.map(|row| row.get(1)).transpose()?.unwrap_or_default();
    let what = if comment.contains("Percona XtraDB Cluster") {
        format!("Percona XtraDB Cluster {version}, whose DDL behaves differently")
    } else if !is_mariadb(&version) {
        format!("MySQL or one of its relatives ({version}, {comment})")
    } else {
        format!("a MariaDB without Galera ({version})")
    };
    Ok(ClusterError::Unsupported(format!(
        "Node {} ({}) is {what}; this program works with MariaDB Galera Cluster only.",
        node.name, node.address
    )))
}
