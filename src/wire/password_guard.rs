//! A login that never sends the password itself. `mysql_async` does, whenever a server asks for it by
//! `caching_sha2_password`, even one whose certificate was not verified.
//!
//! So the login passes through this process: the client connects to a socket of our own, and what the server asks is read
//! before it is passed on. Afterwards everything passes as it is.

use std::io;
use std::os::unix::ffi::OsStrExt;
use std::sync::atomic::{AtomicU64, Ordering};

use mysql_async::{Conn, DriverError, Error, IoError, Opts, OptsBuilder};
use tokio::net::{UnixListener, UnixStream};
use tokio::task::JoinHandle;

use super::login::{Login, LoginRefusal, relay_login};
use super::{Encryption, Wire};
use crate::config::Address;

/// A logged-in connection, with the task that passes its packets on.
#[derive(Debug)]
pub(crate) struct Connection {
    pub(crate) client: Conn,
    relay: Option<JoinHandle<io::Result<()>>>,
}

impl Connection {
    pub(crate) fn direct(client: Conn) -> Self {
        Self { client, relay: None }
    }

    /// Returns once COM_QUIT has left this process. If the program ended before, the server would log an aborted connection.
    pub(crate) async fn disconnect(self) {
        if let (Ok(()), Some(relay)) = (self.client.disconnect().await, self.relay) {
            let _ = relay.await;
        }
    }
}

/// Logs in at that address with the account of `opts`, which names neither an address nor encryption.
///
/// # Errors
/// As [`Conn::new`]. A server that asks for the password itself gives [`DriverError::CleartextPluginDisabled`].
pub(crate) async fn connect(opts: Opts, address: &Address, encryption: &Encryption) -> Result<Connection, Error> {
    let mut node = Wire::connect(address).await?;
    let (name, listener) = listen()?;
    let conn = Conn::new(OptsBuilder::from_opts(opts).socket(Some(name)));
    let pass = async {
        let mut client = Wire::new(accept_own_process(&listener).await?);
        let login = relay_login(&mut client, &mut node, encryption, None).await?;
        // The relay ends with either side.
        let relay = matches!(login, Login::Accepted(..)).then(|| tokio::spawn(client.relay_both_ways(node)));
        Ok::<_, io::Error>((login, relay))
    };
    let (conn, passed) = tokio::join!(conn, pass);
    let (login, relay) = passed?;
    match login {
        Login::Accepted(..) | Login::Refused => Ok(Connection { client: conn?, relay }),
        Login::Stopped(LoginRefusal::Unencrypted) => Err(DriverError::NoClientSslFlagFromServer.into()),
        Login::Stopped(LoginRefusal::WantsPassword) => Err(DriverError::CleartextPluginDisabled.into()),
        // As rustls reports what does not hold.
        Login::Stopped(LoginRefusal::Encryption(why)) => {
            Err(IoError::Io(io::Error::new(io::ErrorKind::InvalidData, why)).into())
        }
        Login::Stopped(LoginRefusal::Client(why)) => Err(io::Error::other(why).into()),
    }
}

/// A socket without a place in the file system, which nobody else can have.
fn listen() -> io::Result<(String, UnixListener)> {
    static NUMBER: AtomicU64 = AtomicU64::new(0);
    loop {
        let name = format!("\0schema-{}-{}", std::process::id(), NUMBER.fetch_add(1, Ordering::Relaxed));
        match UnixListener::bind(std::ffi::OsStr::from_bytes(name.as_bytes())) {
            Ok(listener) => return Ok((name, listener)),
            // Somebody else has it.
            Err(error) if error.kind() == io::ErrorKind::AddrInUse => {}
            Err(error) => return Err(error),
        }
    }
}

/// The connection of this process. Others on this machine can find the socket as well.
async fn accept_own_process(listener: &UnixListener) -> io::Result<UnixStream> {
    loop {
        let (stream, _) = listener.accept().await?;
        if stream.peer_cred()?.pid().and_then(|pid| u32::try_from(pid).ok()) == Some(std::process::id()) {
            return Ok(stream);
        }
    }
}
