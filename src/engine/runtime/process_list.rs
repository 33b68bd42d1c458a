//! The clients of a node, by its process list: who is there, what they run, and how their connections are closed.

use std::collections::BTreeMap;
use std::time::Duration;

use super::named_locks;
use crate::balancer::{Client, Clients, Error, Pending, Trouble};
use crate::cluster::{ClusterError, OWN_DATABASE, Session, only_reads, quote_text};
use crate::server_error;
use crate::verify::SCRATCH_PREFIX;

/// A SQL condition on the process list: the session is executing a client's statement.
pub(crate) const EXECUTING: &str = "COMMAND IN ('Query', 'Execute')";

/// A statement that another session is running.
pub(crate) struct RunningStatement {
    pub(crate) thread: u64,
    pub(crate) user: String,
    pub(crate) sql: String,
}

impl RunningStatement {
    /// The process list query for statements that meet `condition`. Separate from [`Self::read`], so that it can be pipelined.
    pub(crate) fn query(condition: &str) -> String {
        format!("SELECT ID, USER, INFO FROM information_schema.PROCESSLIST WHERE {condition} AND ID <> CONNECTION_ID()")
    }

    pub(crate) async fn read(session: &mut Session, query: &str) -> Result<Vec<Self>, ClusterError> {
        let rows = session.query(query).await?;
        rows.iter().map(|row| Ok(Self { thread: row.get(0)?, user: row.get(1)?, sql: row.get(2)? })).collect()
    }

    pub(crate) fn describe(&self) -> String {
        format!("`{:.80}` of {} (thread {})", self.sql, self.user, self.thread)
    }
}

/// Lists and kills the clients of one node through its process list.
pub(crate) struct ProcessList<'a> {
    session: &'a mut Session,
    ours: Vec<u64>,
    monitors: Vec<String>,
    /// A cache, by user, of whether a drain can ignore the user's connections: read-only accounts and ignored users.
    bystanders: BTreeMap<String, bool>,
    /// Counts the reads of `INNODB_TRX`, to give each query a unique text.
    asked: u64,
}

impl<'a> ProcessList<'a> {
    /// Lists all connections except the server's own threads, replication, this program's sessions, the thread ids `ours` and the
    /// users `monitors`. Users in `ignored` are listed, but hold up no drain. Needs the PROCESS privilege.
    pub(crate) fn new(session: &'a mut Session, ours: Vec<u64>, monitors: Vec<String>, ignored: &[String]) -> Self {
        let bystanders = ignored.iter().map(|user| (user.clone(), true)).collect();
        Self { session, ours, monitors, bystanders, asked: 0 }
    }

    async fn is_read_only_user(&mut self, user: &str) -> Result<bool, ClusterError> {
        if !self.bystanders.contains_key(user) {
            self.bystanders.insert(user.to_owned(), only_reads(self.session, user).await?);
        }
        Ok(self.bystanders[user])
    }

    pub(crate) async fn read(&mut self) -> Result<Vec<Client>, ClusterError> {
        // `Connect` is somebody who has not logged in yet, such as a balancer's health check.
        let others: String = self.monitors.iter().map(|user| format!(",{}", quote_text(user))).collect();
        let sql = format!(
            "SELECT ID, USER, HOST, COMMAND, QUERY_ID, TIME_MS FROM information_schema.PROCESSLIST WHERE ID <> CONNECTION_ID() AND \
             USER NOT IN ('system user','event_scheduler','unauthenticated user'{others}) AND COMMAND NOT IN \
             ('Daemon','Connect') AND COMMAND NOT LIKE 'Binlog Dump%' AND COMMAND NOT LIKE 'Slave%' AND NOT (USER = \
             SUBSTRING_INDEX(USER(), '@', 1) AND (DB <=> '{OWN_DATABASE}' OR IFNULL(DB, '') LIKE '{SCRATCH_PREFIX}%'))"
        );
        let mut clients = Vec::new();
        for row in self.session.query(&sql).await?.iter() {
            let id = row.get("ID")?;
            if !self.ours.contains(&id) {
                let user: String = row.get("USER")?;
                clients.push(Client {
                    id,
                    bystander: self.is_read_only_user(&user).await?,
                    user,
                    host: row.get("HOST")?,
                    command: row.get("COMMAND")?,
                    query_id: row.get("QUERY_ID")?,
                    // Right after a state has changed the time can be a little below zero.
                    since: Duration::try_from_secs_f64(row.get::<f64>("TIME_MS")? / 1e3).unwrap_or_default(),
                });
            }
        }
        Ok(clients)
    }

    /// The connections that are in a transaction of InnoDB; `None` when that could not be seen.
    ///
    /// The server keeps a copy of this table that it refreshes only when nobody has read it for 100 ms. Whether this
    /// reading is fresh shows in the row of our own transaction, which holds the text of the statement that reads.
    async fn in_transaction(&mut self) -> Result<Option<Vec<u64>>, ClusterError> {
        self.asked += 1;
        let mark = format!("reading {} of {}", self.asked, self.session.thread_id());
        self.session.query_all("START TRANSACTION WITH CONSISTENT SNAPSHOT").await?;
        let sql =
            format!("SELECT '{mark}', trx_mysql_thread_id, COALESCE(trx_query, '') FROM information_schema.INNODB_TRX");
        let rows = self.session.query(&sql).await?;
        self.session.roll_back().await?;
        let (mut busy, mut fresh) = (Vec::new(), false);
        for row in rows.iter() {
            let (id, query): (u64, String) = (row.get(1)?, row.get(2)?);
            if id == u64::from(self.session.thread_id()) {
                fresh = query.contains(&mark);
            } else {
                busy.push(id);
            }
        }
        Ok(fresh.then_some(busy))
    }

    async fn close_those_still_idle(&mut self, idle: &[Client]) -> Result<usize, ClusterError> {
        // The transaction list is newer than the client list, so a client whose query id is unchanged is outside a transaction.
        // The server checks that id again right before the KILL.
        let Some(mut busy) = self.in_transaction().await? else { return Ok(0) };
        busy.extend(named_locks::holders(self.session).await?.unwrap_or_default());
        let mut closed = 0;
        for Client { id, query_id, .. } in idle.iter().filter(|client| !busy.contains(&client.id)) {
            closed += usize::from(close_if_idle(self.session, *id, *query_id).await?);
        }
        Ok(closed)
    }

    async fn close(&mut self, clients: &[Client]) -> Result<usize, ClusterError> {
        let mut closed = 0;
        for Client { id, .. } in clients {
            match self.session.query_all(&format!("KILL CONNECTION {id}")).await {
                Ok(_) => closed += 1,
                // A session in the middle of a TOI statement cannot be killed. The next sample counts it again.
                Err(error) if is_not_ours_to_close(&error) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(closed)
    }

    fn unreachable_error(&self, error: &ClusterError) -> Error {
        Error::new(Trouble::Unreachable, format!("node {}", self.session.node()), error.to_string())
    }
}

/// Closes a connection that has run nothing since the statement `query_id`, and says whether it has.
async fn close_if_idle(session: &mut Session, id: u64, query_id: u64) -> Result<bool, ClusterError> {
    let sql = format!(
        "BEGIN NOT ATOMIC IF EXISTS (SELECT 1 FROM information_schema.PROCESSLIST WHERE ID = {id} AND QUERY_ID = {query_id} AND \
         COMMAND = 'Sleep') THEN KILL CONNECTION {id}; SELECT 1; ELSE SELECT 0; END IF; END"
    );
    match session.query(&sql).await {
        Ok(rows) => Ok(rows.iter().any(|row| row.get::<i64>(0).is_ok_and(|did| did == 1))),
        Err(error) if is_not_ours_to_close(&error) => Ok(false),
        Err(error) => Err(error),
    }
}

/// An empty client list, for a node that also has clients which bypass the balancers. The process list cannot tell them apart, so
/// the drain relies on the balancers' counts.
pub(crate) struct Unlisted;

impl Clients for Unlisted {
    fn list(&mut self) -> Pending<'_, Vec<Client>> {
        Box::pin(async { Ok(Vec::new()) })
    }

    fn listed(&self) -> bool {
        false
    }

    fn close_idle<'a>(&'a mut self, _idle: &'a [Client]) -> Pending<'a, usize> {
        Box::pin(async { Ok(0) })
    }

    fn close_all<'a>(&'a mut self, _clients: &'a [Client]) -> Pending<'a, usize> {
        Box::pin(async { Ok(0) })
    }
}

impl Clients for ProcessList<'_> {
    fn list(&mut self) -> Pending<'_, Vec<Client>> {
        Box::pin(async move {
            let result = self.read().await;
            result.map_err(|error| self.unreachable_error(&error))
        })
    }

    fn close_idle<'a>(&'a mut self, idle: &'a [Client]) -> Pending<'a, usize> {
        Box::pin(async move {
            let result = self.close_those_still_idle(idle).await;
            result.map_err(|error| self.unreachable_error(&error))
        })
    }

    fn close_all<'a>(&'a mut self, clients: &'a [Client]) -> Pending<'a, usize> {
        Box::pin(async move {
            let result = self.close(clients).await;
            result.map_err(|error| self.unreachable_error(&error))
        })
    }
}

/// Whether KILL failed because the connection is gone or the account may not kill it. The plan checks that privilege if the
/// policy depends on it; without it, the connection may still leave by itself.
fn is_not_ours_to_close(error: &ClusterError) -> bool {
    matches!(error.code(), Some(server_error::NO_SUCH_THREAD | server_error::KILL_DENIED_ERROR))
}
