//! A dry run: the real node checks a client's password, and a throwaway server gets all that the client says after that.

use std::io;

use tokio::sync::{mpsc, oneshot};

use super::backend::{BackendConnection, Reply};
use super::{Request, Waiting};
use crate::config::Address;
use crate::server_error;
use crate::sql::quote_name;
use crate::wire::{Wire, log_in_without_password, packets};

/// The server of a dry run.
#[derive(Clone, Debug)]
pub struct Throwaway {
    /// The server's unix socket.
    pub address: Address,
    /// An account without a password, which only that socket takes.
    pub user: String,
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

impl BackendConnection {
    /// Runs a statement once more where it has missed a parent row: that may be among the rows that were not copied.
    ///
    /// # Errors
    /// When the connection breaks.
    pub(crate) async fn retry_if_parent_missing(&mut self, sql: &str, reply: Reply) -> io::Result<Reply> {
        match &reply.error {
            Some(error) if error.code == server_error::NO_REFERENCED_ROW_2 => {
                self.ask(&format!("SET STATEMENT foreign_key_checks = 0 FOR {sql}")).await
            }
            _ => Ok(reply),
        }
    }
}
