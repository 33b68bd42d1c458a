//! How a connection with one node comes about.

use std::io;
use std::time::Duration;

use mysql_async::{Conn, DriverError, Error, IoError, Opts, OptsBuilder};
use secrecy::{ExposeSecret, SecretString};

use super::error::bare_message;
use super::{ClusterError, ConnectReason};
use crate::config::{Address, Node, Timeouts, Tls};
use crate::server_error;
use crate::wire::{self, Connection, Encryption};

/// The largest packet that is accepted: what the protocol allows. The server's own limit is the one that counts.
const MAX_PACKET: usize = 1 << 30;
/// How long a statement waits for its answer before it is looked whether the node lives, and again.
const LIVENESS_CHECK_INTERVAL: Duration = Duration::from_secs(2);

#[derive(Clone)]
pub(super) struct Credentials {
    pub(super) user: String,
    pub(super) password: Option<SecretString>,
    /// Where user and password come from, for messages.
    pub(super) origin: String,
    pub(super) tls: Tls,
}

impl std::fmt::Debug for Credentials {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} ({:?})", self.user, self.tls.mode)
    }
}

/// The way into one node.
#[derive(Clone, Debug)]
pub(super) struct Login {
    pub(super) node: Node,
    pub(super) credentials: Credentials,
    pub(super) timeouts: Timeouts,
}

impl Login {
    /// Opens a connection.
    ///
    /// # Errors
    /// Why none came about.
    pub(super) async fn open(&self) -> Result<Connection, ClusterError> {
        match tokio::time::timeout(self.timeouts.connect, self.log_in()).await {
            Ok(connected) => connected.map_err(|error| connect_error(&self.node, error, &self.credentials.origin)),
            Err(_) => Err(ClusterError::Connect {
                node: self.node.name.clone(),
                address: self.node.address.to_string(),
                reason: ConnectReason::TimedOut,
                message: format!("no answer within {} seconds", self.timeouts.connect.as_secs_f64()),
            }),
        }
    }

    /// Ends when the node lets no new session in within that time. Its process may be frozen, or its machine gone: the sessions
    /// that it has would wait for a minute.
    pub(super) async fn wait_until_frozen(&self, within: Duration) {
        loop {
            tokio::time::sleep(LIVENESS_CHECK_INTERVAL).await;
            // An error is an answer too.
            match tokio::time::timeout(within, self.log_in()).await {
                Ok(Ok(conn)) => conn.disconnect().await,
                Ok(Err(_)) => {}
                Err(_) => return,
            }
        }
    }

    async fn log_in(&self) -> Result<Connection, Error> {
        let tls = &self.credentials.tls;
        let encryption = Encryption::new(tls, &self.node.address)?;
        let builder = OptsBuilder::default()
            .user(Some(self.credentials.user.clone()))
            .pass(self.credentials.password.as_ref().map(|password| password.expose_secret().to_owned()))
            .prefer_socket(false)
            .max_allowed_packet(Some(MAX_PACKET))
            // Only used to detect when an idle pooled connection is stale, and there is no pool.
            .wait_timeout(Some(0))
            // A session closes each statement after its use.
            .stmt_cache_size(0)
            // mysql_clear_password, as PAM wants it. It goes only to the node.
            .enable_cleartext_plugin(encryption.proven)
            .connect_attribute("program_name", "schema");
        if let Address::Unix(path) = &self.node.address {
            // A Unix socket cannot be overheard, and MariaDB's clients do not encrypt either.
            return Conn::new(builder.socket(Some(path.display().to_string()))).await.map(Connection::direct);
        }
        wire::connect(Opts::from(builder), &self.node.address, &encryption).await
    }
}

fn connect_error(node: &Node, error: Error, origin: &str) -> ClusterError {
    let (reason, message) = match error {
        Error::Server(error) => {
            let reason = match error.code {
                code if server_error::LOGIN_DENIED.contains(&code) => ConnectReason::Denied,
                code if server_error::TOO_MANY_CONNECTIONS.contains(&code) => ConnectReason::TooMany,
                server_error::UNKNOWN_COM_ERROR | server_error::SERVER_SHUTDOWN => ConnectReason::NotReady,
                _ => ConnectReason::Other,
            };
            let (code, message) = (error.code, error.message);
            let message = match reason {
                _ if code == server_error::CON_COUNT_ERROR => {
                    format!("all its connections are taken: max_connections is reached (error {code})")
                }
                ConnectReason::Denied if !origin.is_empty() => format!("{message} (error {code}); {origin}"),
                _ => format!("{message} (error {code})"),
            };
            (reason, message)
        }
        Error::Driver(DriverError::CleartextPluginDisabled) => (
            ConnectReason::Tls,
            "it asks for the password itself (PAM, caching_sha2_password), which goes only to a server whose certificate \
             is verified, or through a unix socket; `tls = \"verify-ca\"` verifies it"
                .to_owned(),
        ),
        Error::Driver(DriverError::NoClientSslFlagFromServer) => {
            (ConnectReason::Tls, "the server offers no encryption, and `tls` demands it".to_owned())
        }
        error if bare_message(&error).contains("UnsupportedCertVersion") => (
            ConnectReason::Tls,
            "its TLS certificate is not of X.509 version 3; replace it, or connect unencrypted with `tls = \"disabled\"`".to_owned(),
        ),
        error => (network_reason(&error), bare_message(&error)),
    };
    ClusterError::Connect { node: node.name.clone(), address: node.address.to_string(), reason, message }
}

fn network_reason(error: &Error) -> ConnectReason {
    let Error::Io(io) = error else { return ConnectReason::Other };
    match io {
        IoError::Tls(_) => ConnectReason::Tls,
        IoError::Io(error) => match error.kind() {
            io::ErrorKind::ConnectionRefused
            | io::ErrorKind::HostUnreachable
            | io::ErrorKind::NetworkUnreachable
            | io::ErrorKind::NotFound => ConnectReason::Refused,
            io::ErrorKind::TimedOut => ConnectReason::TimedOut,
            // rustls reports a certificate that does not hold through an io::Error.
            io::ErrorKind::InvalidData => ConnectReason::Tls,
            _ if error.to_string().contains("failed to lookup address") => ConnectReason::NoSuchHost,
            _ => ConnectReason::Other,
        },
    }
}
