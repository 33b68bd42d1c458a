//! A dry run: the real node checks a client's password, and a throwaway server gets all that the client says after that.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use tokio::sync::{mpsc, oneshot};

use super::backend::{BackendConnection, Reply};
use super::transaction::{Handling, RowChange, Rows, Transaction};
use super::{Request, Waiting};
use crate::config::Address;
use crate::plan::{RowBytes, max_unchunked_rows};
use crate::server_error;
use crate::sql::{Dialect, quote_name};
use crate::wire::{Wire, log_in_without_password, packets};

/// The server of a dry run.
#[derive(Clone, Debug)]
pub struct Throwaway {
    /// The server's unix socket.
    pub address: Address,
    /// An account without a password, which only that socket takes.
    pub user: String,
    /// Of some table, not all rows were copied.
    pub has_samples: Arc<AtomicBool>,
}

impl Throwaway {
    /// Runs a statement again without the check on which it has failed, if rows that were not copied may be the reason: a parent
    /// is missing, or a value that `may_lack_values` of another table. Returns the new answer, and the first error.
    ///
    /// # Errors
    /// When the connection breaks.
    pub(crate) async fn retry(
        &self,
        backend: &mut BackendConnection,
        sql: &str,
        reply: &Reply,
        may_lack_values: bool,
    ) -> io::Result<Option<(Reply, String)>> {
        const NULL_ERRORS: [u16; 3] =
            [server_error::BAD_NULL_ERROR, server_error::DATA_TRUNCATED, server_error::INVALID_USE_OF_NULL];
        let Some(error) = reply.error.as_ref().filter(|_| self.has_samples.load(Ordering::Relaxed)) else {
            return Ok(None);
        };
        let lenient = match error.code {
            server_error::NO_REFERENCED_ROW_2 => "foreign_key_checks = 0",
            code if may_lack_values && NULL_ERRORS.contains(&code) => "foreign_key_checks = 0, sql_mode = ''",
            _ => return Ok(None),
        };
        let again = backend.ask(&format!("SET STATEMENT {lenient} FOR {sql}")).await?;
        Ok(again.error.is_none().then(|| (again, error.message.clone())))
    }
}

/// What a client has done on the throwaway server, besides schema changes.
pub enum Trial {
    /// A query that may have read the tables with these lower-case names.
    Read(Vec<String>),
    /// The answer is whether the real run would chunk it.
    Wrote(TriedWrite, oneshot::Sender<bool>),
    /// The transaction of a session has ended.
    Ended { session: u32, is_committed: bool },
}

/// A row change that has run on the throwaway server.
pub struct TriedWrite {
    pub session: u32,
    /// Its default database; empty without one.
    pub database: String,
    pub sql: String,
    pub dialect: Dialect,
    /// It is not a transaction of its own.
    pub expects_rollback: bool,
    pub holds_table_locks: bool,
    /// Its form and its transaction allow chunks.
    pub may_be_chunked: bool,
    /// It changes at most one row, on any table.
    pub is_by_key: bool,
    pub began: Instant,
    /// How many rows it has changed there.
    pub rows: u64,
    /// The error that it got there before [`Throwaway::retry`].
    pub error_on_sample: Option<String>,
}

impl TriedWrite {
    /// Whether the endpoint would hand it to the engine for chunks, if it `examined` and `changed` so many rows of this length.
    pub(crate) fn is_too_large(&self, examined: u64, changed: u64, row: RowBytes, max_stall: Duration) -> bool {
        let limit = row.max_unchunked_rows(max_unchunked_rows(max_stall));
        let decide = |rows| {
            let change = RowChange { needs_own_session: !self.may_be_chunked, rows, limit };
            Transaction::default().decide(change, !self.expects_rollback)
        };
        [Rows::Examined(examined), Rows::Changed(changed)].map(decide).contains(&Handling::Chunk)
    }
}

/// Ends a client's session with the real node, and gives it one with the throwaway server. That server gets the databases that
/// the client's account can see.
pub(super) async fn move_to_throwaway(
    server: &Throwaway,
    mut real: BackendConnection,
    database: &str,
    requests: &mpsc::UnboundedSender<Request>,
) -> io::Result<BackendConnection> {
    const QUIT: u8 = 0x01;
    let databases = real.values("SHOW DATABASES").await?.into_iter().flatten().flatten().collect();
    real.wire.send(&packets(0, &[QUIT])).await?;
    let (waiting, copied) = oneshot::channel();
    let _ = requests.send(Request::Copy(databases, Waiting { _client: waiting }));
    let _ = copied.await;
    let mut wire = Wire::connect(&server.address).await?;
    let thread = log_in_without_password(&mut wire, &real.agreed, &server.user).await?;
    let mut backend = BackendConnection::new(wire, real.agreed, thread);
    let first = if database.is_empty() { "DO 0".to_owned() } else { format!("USE {}", quote_name(database)) };
    match backend.ask(&first).await?.error {
        Some(error) => Err(io::Error::other(error.message)),
        None => Ok(backend),
    }
}
