//! Keeps writes off the connected tables on all nodes, while DDL without a safe spelling runs.
//!
//! Such DDL hangs the cluster if a node applies a write to one of these tables beside it. Under LOCK TABLES .. READ on every node
//! no such write set comes about: the writers wait, and go on when the last node has run the statement. DDL on a parent, a child
//! or a trigger's target needs no lock that conflicts with it (seen on 10.11.19).
//!
//! The locks end with this process, so a `kill -9` during the statement leaves it as exposed as with the plain client. That is
//! why the plan still asks about a statement that lasts, or whose connected tables are being written.

use std::cell::Cell;
use std::time::Duration;

use futures_util::future::try_join_all;
use tokio::time::Instant;

use crate::cluster::lease::DEAD_AFTER;
use crate::cluster::{ClusterError, Connector, LockingSession, Node};
use crate::engine::runtime::node_state::ddl_condition_or;
use crate::engine::runtime::signals::Stop;
use crate::engine::runtime::wait::Wait;
use crate::join::join_all;
use crate::sql::TableName;

/// For how long the locks are tried. It is shorter than the idle limit of the session that is about to send the statement.
const LOCK_PATIENCE: Duration = Duration::from_secs(3);
/// The bounds of the pause between two looks. It grows with the time that the statement takes.
const POLL_BOUNDS: (Duration, Duration) = (Duration::from_millis(5), Duration::from_millis(250));
/// A statement or an applier that waits so long for a table may wait for these locks, which would then hang the cluster.
const MAX_LOCK_WAIT: Duration = Duration::from_secs(20);
/// How long after the answer the other nodes may take for the statement.
const MAX_LAG: Duration = Duration::from_secs(60);
/// Finds a row if LOCK TABLES would only begin a transaction.
const LOCKS_NOTHING_QUERY: &str = "SELECT 1 FROM information_schema.session_variables WHERE variable_name = \
                                   'WSREP_CONVERT_LOCK_TO_TRX' AND variable_value = 'ON' AND @@SESSION.wsrep_on";

/// The connected tables whose writes must wait for a statement.
#[derive(Clone, Debug, Default)]
pub(crate) struct Exposed {
    pub(crate) tables: Vec<TableName>,
    /// A sentence on why the statement's safe form is not used, if it has one.
    pub(crate) why: String,
}

impl Exposed {
    fn refusal(&self, cause: &str) -> ClusterError {
        let tables = Vec::from_iter(self.tables.iter().map(ToString::to_string)).join(", ");
        let why =
            if self.why.is_empty() { String::new() } else { format!(" Its safe form cannot be used. {}", self.why) };
        ClusterError::WouldHang(format!(
            "The statement was not sent. By a server bug it can hang the whole cluster if a client writes to {tables} \
             meanwhile, and these writes could not be held. {cause}{why} It is safe only if nobody writes to them."
        ))
    }
}

/// One session on each node. It has none if no table is exposed.
pub(crate) struct WriteHold {
    exposed: Exposed,
    sessions: Vec<LockingSession>,
    /// The node and the thread of a CALL, whose statements the process list does not show as DDL.
    caller: Option<(String, u64)>,
}

/// What the nodes show.
struct Look {
    /// The lowest and the highest `wsrep_last_committed`.
    committed: (u64, u64),
    /// DDL, an applier or the caller waits for a table.
    is_blocked: bool,
}

impl WriteHold {
    /// Logs in, and locks nothing yet.
    pub(crate) async fn open(connector: &Connector, nodes: &[Node], exposed: Exposed) -> Result<Self, ClusterError> {
        let log_in = async |node| {
            let mut session = LockingSession::for_tables(connector.observer(node).await?).await?;
            if session.query(LOCKS_NOTHING_QUERY).await?.is_empty() {
                return Ok(session);
            }
            Err(exposed.refusal("Under `wsrep_convert_LOCK_to_trx`, only an account with SUPER can lock tables."))
        };
        let sessions =
            if exposed.tables.is_empty() { Vec::new() } else { try_join_all(nodes.iter().map(log_in)).await? };
        Ok(Self { exposed, sessions, caller: None })
    }

    pub(crate) fn for_call(self, node: &str, thread: u64) -> Self {
        Self { caller: Some((node.to_owned(), thread)), ..self }
    }

    /// Returns when no write to the tables is open or on its way to a node.
    ///
    /// # Errors
    /// [`ClusterError::WouldHang`] if they are never free, or the account may not lock them.
    pub(crate) async fn lock(&mut self) -> Result<(), ClusterError> {
        if self.sessions.is_empty() {
            return Ok(());
        }
        let list = Vec::from_iter(self.exposed.tables.iter().map(|table| format!("{} READ", table.quoted())));
        // A lock that waits could deadlock with an applier.
        let sql = format!("SET SESSION lock_wait_timeout = 0; LOCK TABLES {}", list.join(", "));
        let mut wait = Wait::new("the connected tables to be free of writes", LOCK_PATIENCE, Stop::NEVER);
        loop {
            let mut has_all = true;
            for locked in join_all(self.sessions.iter_mut().map(|session| session.lock(&sql, DEAD_AFTER))).await {
                match locked {
                    Ok(_) => {}
                    Err(error) if error.is_lock_missed() => has_all = false,
                    Err(error) if error.is_transient() => return Err(error),
                    Err(error) => return Err(self.exposed.refusal(&crate::failure::sentence(error.to_string()))),
                }
            }
            if has_all && self.are_nodes_caught_up(&mut wait).await? {
                return Ok(());
            }
            try_join_all(self.sessions.iter_mut().map(LockingSession::unlock_tables)).await?;
            if wait.pause(POLL_BOUNDS.0).await.is_err() {
                let cause = format!("The tables were being written for all of {} s.", LOCK_PATIENCE.as_secs());
                return Err(self.exposed.refusal(&cause));
            }
        }
    }

    /// False if a write set that was on its way waits for the locks.
    async fn are_nodes_caught_up(&mut self, wait: &mut Wait) -> Result<bool, ClusterError> {
        let mut goal = None;
        loop {
            let Look { committed: (lowest, highest), is_blocked } = self.look().await?;
            if lowest >= *goal.get_or_insert(highest) {
                return Ok(true);
            }
            if is_blocked || wait.pause(POLL_BOUNDS.0).await.is_err() {
                return Ok(false);
            }
        }
    }

    /// Awaits the statement, and lets the writers in when all nodes have run it.
    pub(crate) async fn during<T>(mut self, statement: impl Future<Output = T>) -> T {
        let is_answered = Cell::new(false);
        let statement = async {
            let outcome = statement.await;
            is_answered.set(true);
            outcome
        };
        let hold = async {
            self.keep(&is_answered).await;
            self.close().await;
        };
        tokio::join!(statement, hold).0
    }

    /// Each look also keeps the server from ending the sessions.
    async fn keep(&mut self, is_answered: &Cell<bool>) {
        let mut blocked = Wait::new("the statement to get its tables", MAX_LOCK_WAIT, Stop::NEVER).announced();
        let (began, mut goal) = (Instant::now(), None);
        while !self.sessions.is_empty() {
            let was_answered = is_answered.get();
            let Ok(Look { committed: (lowest, highest), is_blocked }) = self.look().await else { continue };
            let mut is_overdue = false;
            if was_answered {
                let (goal, since) = *goal.get_or_insert((highest, Instant::now()));
                if lowest >= goal {
                    return;
                }
                is_overdue = since.elapsed() > MAX_LAG;
            }
            if !is_blocked {
                blocked.renew();
            }
            if is_overdue || blocked.pause((began.elapsed() / 20).clamp(POLL_BOUNDS.0, POLL_BOUNDS.1)).await.is_err() {
                tracing::warn!("Writes to the connected tables are no longer held, and the statement has not ended.");
                return;
            }
        }
    }

    /// A session that fails is left out from then on, because the locks on the other nodes still help.
    async fn look(&mut self) -> Result<Look, ClusterError> {
        let caller = self.caller.as_ref();
        let on_node = async |session: &mut LockingSession| -> Result<(u64, bool), ClusterError> {
            let caller = caller.filter(|(node, _)| node == session.node()).map_or(0, |(_, thread)| *thread);
            let blocked = format!(
                "SELECT 1 FROM information_schema.processlist WHERE state REGEXP '^Waiting (for (table|.*metadata lock)|to \
                 execute in isolation)' AND (user = 'system user' OR id = {caller} OR {}) LIMIT 1",
                ddl_condition_or(&[])
            );
            let committed = session.wsrep_status().await?.number("wsrep_last_committed");
            Ok((committed, !session.query(&blocked).await?.is_empty()))
        };
        let seen = join_all(self.sessions.iter_mut().map(on_node)).await;
        let mut has_answered = seen.iter().map(Result::is_ok);
        self.sessions.retain(|_| has_answered.next() == Some(true));
        let seen = seen.into_iter().collect::<Result<Vec<_>, _>>()?;
        let committed = || seen.iter().map(|(committed, _)| *committed);
        Ok(Look {
            committed: (committed().min().unwrap_or(0), committed().max().unwrap_or(0)),
            is_blocked: seen.iter().any(|(_, is_blocked)| *is_blocked),
        })
    }

    pub(crate) async fn close(self) {
        join_all(self.sessions.into_iter().map(LockingSession::close)).await;
    }
}
