//! What a run under `schema migrate` has of its client. Statements in TOI go out in that client's session: its account
//! is the definer of what it makes, its locks do not stand in its own way, and the answer is the server's own.

use std::sync::{Arc, PoisonError};

use tokio::sync::Mutex;

use super::session::saved_values::SavedValues;
use crate::cluster::ClusterError;
use crate::endpoint::{BackendConnection, Reply};

/// A client's session, and the last answer that it got.
#[derive(Clone)]
pub(crate) struct ClientSession {
    node: String,
    backend: Arc<Mutex<BackendConnection>>,
    answer: Slot<Reply>,
}

impl ClientSession {
    pub(crate) fn new(node: &str, backend: Arc<Mutex<BackendConnection>>) -> Self {
        Self { node: node.to_owned(), backend, answer: Slot::default() }
    }

    /// The node that the session is with.
    pub(crate) fn node(&self) -> &str {
        &self.node
    }

    /// The server's answer to the statement, where it was sent.
    pub(crate) fn answer(&self) -> Option<Reply> {
        self.answer.take()
    }

    /// The client's account, and the collation of its literals, quoted. `None` where its statements are in another character set
    /// than those of the run.
    pub(crate) async fn identity(&self) -> Result<Option<(String, String)>, ClusterError> {
        let sql = "SELECT CURRENT_USER(), QUOTE(@@collation_connection), @@character_set_client LIKE 'utf8%'";
        let rows = self.backend.lock().await.values(sql).await.map_err(|error| self.broken(&error))?;
        Ok(match rows.first().map(Vec::as_slice) {
            Some([Some(account), Some(collation), Some(known)]) if known == "1" => {
                Some((account.clone(), collation.clone()))
            }
            _ => None,
        })
    }

    fn broken(&self, error: &std::io::Error) -> ClusterError {
        ClusterError::Interrupted { node: self.node.clone(), why: error.to_string() }
    }

    /// Sends a statement, and waits for the answer.
    pub(crate) async fn execute(&self, sql: &str) -> Result<(), ClusterError> {
        let broken = |error: std::io::Error| self.broken(&error);
        let mut backend = self.backend.lock().await;
        // Whatever the client has set, the last word on whether the statement reaches the others is had here. And what ends a
        // statement on one node ends it on no other.
        let state = "SELECT @@SESSION.wsrep_on AND @@SESSION.wsrep_OSU_method = 'TOI', @@SESSION.max_statement_time";
        let rows = backend.values(state).await.map_err(broken)?;
        let value = |column: usize| rows.first().and_then(|row| row.get(column)?.as_deref());
        if value(0) != Some("1") {
            return Err(ClusterError::Unsupported(
                "This session would run the statement on one node only: it has changed wsrep_on or wsrep_OSU_method. \
                 Nothing was sent."
                    .to_owned(),
            ));
        }
        let limit = value(1).filter(|limit| limit.parse() != Ok(0.0)).map(ToOwned::to_owned);
        if limit.is_some() {
            backend.ask("SET SESSION max_statement_time = 0").await.map_err(broken)?;
        }
        let reply = backend.ask(sql).await.map_err(broken)?;
        if let Some(limit) = limit {
            backend.ask(&format!("SET SESSION max_statement_time = {limit}")).await.map_err(broken)?;
        }
        let error = reply.error.clone();
        self.answer.set(reply);
        match error {
            None => Ok(()),
            Some(error) => Err(ClusterError::Server {
                node: self.node.clone(),
                code: error.code,
                sqlstate: error.state,
                message: error.message,
                grant: None,
            }),
        }
    }
}

/// For whom a plan runs, where that is a client of a migration tool.
#[derive(Default)]
pub(crate) struct ToolRequest {
    /// What goes to all nodes is sent in this session.
    pub(crate) client: Option<ClientSession>,
    /// Sessions that wait for the run, by node and thread: they are no clients that a drain waits for.
    pub(crate) aside: Vec<(String, u64)>,
    /// The client gets the error of a change of rows, and decides: nothing is left to be resumed.
    pub(crate) takes_errors: bool,
    /// Unless a statement has changed some of its rows, and would change them once more if it began again.
    pub(crate) is_half_way: bool,
    /// The SET that gives the run's session the variables of the client's, for a change of rows.
    pub(crate) values: Option<String>,
    /// What that change leaves for the client's session.
    pub(crate) rows_left: Slot<RowsLeft>,
}

/// What a change of rows would have left in the client's own session.
pub(crate) struct RowsLeft {
    pub(crate) values: SavedValues,
    pub(crate) changed: u64,
    /// With those that an UPDATE found as it wants them.
    pub(crate) matched: u64,
}

/// A place in which a run leaves something for whoever began it.
pub(crate) struct Slot<T>(Arc<std::sync::Mutex<Option<T>>>);

impl<T> Slot<T> {
    pub(crate) fn set(&self, value: T) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Some(value);
    }

    pub(crate) fn take(&self) -> Option<T> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).take()
    }
}

impl<T> Clone for Slot<T> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

impl<T> Default for Slot<T> {
    fn default() -> Self {
        Self(Arc::default())
    }
}
