//! The link between a run under `schema migrate` and its client. TOI statements are sent in the client's own session: its account
//! becomes the definer, its own locks do not block it, and it gets the server's real answer.

use std::sync::{Arc, PoisonError};
use std::time::Duration;

use tokio::sync::Mutex;

use super::fingerprints::{Fill, Fingerprints};
use super::saved_values::SavedValues;
use super::warning::Warning;
use crate::cluster::{ClusterError, Outcome, Session};
use crate::endpoint::{BackendConnection, Reply, ServerError};
use crate::engine::apply::safeguard::speller::{NotDone, Ordered};
use crate::ordering::Form;

/// A client's session, and the last answer that it got.
#[derive(Clone)]
pub(crate) struct ClientSession {
    node: String,
    backend: Arc<Mutex<BackendConnection>>,
    answer: Slot<Reply>,
    /// The client is known to have the privileges for its statement, so the run's account may send it instead.
    pub(crate) is_entitled: bool,
}

impl ClientSession {
    pub(crate) fn new(node: &str, backend: Arc<Mutex<BackendConnection>>) -> Self {
        Self { node: node.to_owned(), backend, answer: Slot::default(), is_entitled: false }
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

    /// Gets the session ready for a statement. Returns the server's words if the client lacks a privilege without which that
    /// would fail on its node alone.
    pub(crate) async fn get_ready(&self, ordered: &Ordered) -> Result<Option<String>, ClusterError> {
        let mut backend = self.backend.lock().await;
        for probe in ordered.privilege_probes() {
            if let Some(error) = backend.ask(&probe).await.map_err(|error| self.broken(&error))?.error {
                return Ok(Some(error.message));
            }
        }
        // The statement would end the transaction too, but until then its tables would never be free.
        if backend.is_in_transaction() || !ordered.privilege_probes().is_empty() {
            let reply = backend.ask("COMMIT AND NO CHAIN NO RELEASE").await.map_err(|error| self.broken(&error))?;
            if let Some(ServerError { code, state, message }) = reply.error {
                return Err(ClusterError::Server {
                    node: self.node.clone(),
                    code,
                    sqlstate: state,
                    message,
                    grant: None,
                });
            }
        }
        Ok(None)
    }

    /// Executes a TOI statement in the client's session, and keeps the server's reply for the client.
    pub(crate) async fn execute(&self, ordered: &Ordered) -> Result<(), NotDone> {
        const SESSION_STATE_QUERY: &str = "SELECT @@SESSION.wsrep_on AND @@SESSION.wsrep_OSU_method = 'TOI', \
                             @@SESSION.max_statement_time, @@SESSION.sql_notes + 0, @@character_set_client LIKE 'utf8%'";
        let broken = |error: std::io::Error| self.broken(&error);
        let mut backend = self.backend.lock().await;
        let rows = backend.values(SESSION_STATE_QUERY).await.map_err(broken)?;
        let value = |column: usize| rows.first().and_then(|row| row.get(column)?.as_deref());
        if value(0) != Some("1") {
            let text = "This session would run the statement on one node only: it has changed wsrep_on or \
                        wsrep_OSU_method. Nothing was sent.";
            return Err(ClusterError::Unsupported(text.to_owned()).into());
        }
        if ordered.needs_utf8() && value(3) != Some("1") {
            return Err(NotDone::not_utf8());
        }
        // The settings that are 0 for this statement, with their values.
        let mut suspended = Vec::new();
        // A time limit would end the statement on one node only.
        if let Some(limit) = value(1).filter(|limit| limit.parse() != Ok(0.0)) {
            suspended.push(("max_statement_time", limit));
        }
        // The server notes each clause that it skips. A client that wrote IF EXISTS expects notes, and others do not.
        if ordered.names_tables() && value(2) == Some("1") && !ordered.written().to_uppercase().contains("EXISTS") {
            suspended.push(("sql_notes", "1"));
        }
        for (name, _) in &suspended {
            backend.ask(&format!("SET SESSION {name} = 0")).await.map_err(broken)?;
        }
        let reply = backend.ask(&ordered.sql()).await.map_err(broken)?;
        for (name, value) in &suspended {
            backend.ask(&format!("SET SESSION {name} = {value}")).await.map_err(broken)?;
        }
        let outcome = reply.error.clone().map_or(Ok(()), |ServerError { code, state, message }| {
            let node = self.node.clone();
            Err(ordered.failure(ClusterError::Server { node, code, sqlstate: state, message, grant: None }))
        });
        if !matches!(outcome, Err(NotDone::WrongSession(_))) {
            self.answer.set(reply);
        }
        outcome
    }

    /// Keeps the reply for a statement that another session has sent in the client's place. It has copied `rows`.
    pub(crate) async fn keep_reply_for_client(&self, ordered: &Ordered, outcome: &Result<(), ClusterError>, rows: u64) {
        match (outcome, ordered.form()) {
            (Err(ClusterError::Server { code, sqlstate, message, .. }), _) => {
                self.answer.set(Reply::refusal(*code, sqlstate, message));
            }
            (Ok(()), Some(Form::Steps { result: Some(query), .. })) => {
                if let Ok(reply) = self.backend.lock().await.ask(query).await {
                    self.answer.set(reply);
                }
            }
            (Ok(()), Some(Form::Statement(_))) => self.answer.set(Reply::ok_with_counts(rows, 0)),
            _ => {}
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
    /// The client's session has counted too many rows for one write set.
    pub(crate) is_too_large: bool,
    /// The SET that copies the client's user variables into the run's session, which executes the client's DML.
    pub(crate) values: Option<String>,
    /// Receives the result of the row change, to be passed on to the client's session.
    pub(crate) rows_left: Slot<RowsLeft>,
    /// Receives the longest time for which a statement of the run has stopped writes, and the time of its fences.
    pub(crate) stall_and_fences: Slot<(Duration, Duration)>,
    /// The first warning of the row change.
    pub(crate) first_warning: Option<Warning>,
    /// What the client's earlier fills have stored.
    pub(crate) fingerprints: Fingerprints,
    /// The run's statement, if it belongs to a fill. Its fingerprints are taken while it holds its rows.
    pub(crate) fill: Option<Fill>,
    /// Those fingerprints, once it has committed.
    pub(crate) filled: Slot<Vec<u64>>,
}

impl ToolRequest {
    /// Keeps the first warning of a client's row change, which has just had this outcome in `session`.
    pub(crate) async fn note_warning(&mut self, session: &mut Session, outcome: &Outcome) -> Result<(), ClusterError> {
        if self.values.is_some() && outcome.warnings > 0 && self.first_warning.is_none() {
            self.first_warning = Warning::read_first(session).await?;
        }
        Ok(())
    }
}

/// The variables and row counts that a row change would have left in the client's own session.
pub(crate) struct RowsLeft {
    pub(crate) values: SavedValues,
    pub(crate) changed: u64,
    /// The rows matched, including those that an UPDATE did not need to change.
    pub(crate) matched: u64,
    /// 0 if it has run as one transaction.
    pub(crate) chunks: u64,
    pub(crate) warnings: u64,
    pub(crate) first_warning: Option<Warning>,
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
