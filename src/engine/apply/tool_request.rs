//! The link between a run under `schema migrate` and its client. TOI statements are sent in the client's own session: its account
//! becomes the definer, its own locks do not block it, and it gets the server's real answer.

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

    pub(crate) fn node(&self) -> &str {
        &self.node
    }

    /// Takes the server's reply to the last TOI statement, to forward it to the client. `None` if there is none.
    pub(crate) fn answer(&self) -> Option<Reply> {
        self.answer.take()
    }

    /// The client's account and its quoted `collation_connection`. `None` if the client's character set is not UTF-8.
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

    /// Executes a TOI statement in the client's session, and keeps the server's reply for the client.
    pub(crate) async fn execute(&self, sql: &str) -> Result<(), ClusterError> {
        let broken = |error: std::io::Error| self.broken(&error);
        let mut backend = self.backend.lock().await;
        // Check that the client has not switched replication or TOI off. Also lift its `max_statement_time`, which would end the
        // statement on one node only.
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

/// What a run needs to know about the `schema migrate` client that it works for. The default is for a run without one.
#[derive(Default)]
pub(crate) struct ToolRequest {
    /// The client's session, in which TOI statements are sent.
    pub(crate) client: Option<ClientSession>,
    /// The node and thread id of sessions that a drain must not wait for: the run's own, and those that wait for the run.
    pub(crate) aside: Vec<(String, u64)>,
    /// A failed row change ends the run instead of leaving it resumable: the client gets the error and decides.
    pub(crate) takes_errors: bool,
    /// The row change has committed chunks, which a second start must not repeat. This overrides `takes_errors`.
    pub(crate) is_half_way: bool,
    /// The SET that copies the client's user variables into the run's session, which executes the client's DML.
    pub(crate) values: Option<String>,
    /// Receives the result of the row change, to be passed on to the client's session.
    pub(crate) rows_left: Slot<RowsLeft>,
}

/// The variables and row counts that a row change would have left in the client's own session.
pub(crate) struct RowsLeft {
    pub(crate) values: SavedValues,
    pub(crate) changed: u64,
    /// The rows matched, including those that an UPDATE did not need to change.
    pub(crate) matched: u64,
}

/// A shared cell in which a run leaves a result for its caller.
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
