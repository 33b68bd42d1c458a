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

use super::login::{Login, LoginRefusal, log_in};
use super::{Encryption, Wire};
use crate::config::Address;

/// Logs in at that address with the account of `opts`, which names neither an address nor encryption.
///
/// # Errors
/// As [`Conn::new`]. A server that asks for the password itself gives [`DriverError::CleartextPluginDisabled`].
pub(crate) async fn connect(opts: Opts, address: &Address, encryption: &Encryption) -> Result<Conn, Error> {
    let mut node = Wire::connect(address).await?;
    let (name, listener) = listen()?;
    let conn = Conn::new(OptsBuilder::from_opts(opts).socket(Some(name)));
    let pass = async {
        let mut client = Wire::new(own(&listener).await?);
        let login = log_in(&mut client, &mut node, encryption, None).await?;
        if let Login::Accepted(..) = login {
            // Ends with either side.
            tokio::spawn(client.join(node));
        }
        Ok::<_, io::Error>(login)
    };
    let (conn, login) = tokio::join!(conn, pass);
    match login? {
        Login::Accepted(..) | Login::Refused => conn,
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
async fn own(listener: &UnixListener) -> io::Result<UnixStream> {
    loop {
        let (stream, _) = listener.accept().await?;
        if stream.peer_cred()?.pid().and_then(|pid| u32::try_from(pid).ok()) == Some(std::process::id()) {
            return Ok(stream);
        }
    }
}
