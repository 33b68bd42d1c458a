//! Keeps a thread, and what it starts, from all unix sockets where Landlock cannot.
//!
//! A seccomp filter cannot read the address of a connection, so it refuses to make the socket. That also stops a tool from listening
//! on one of its own. Pairs of sockets stay, through which programs talk to their children, and so do datagrams, which syslog takes.

use std::collections::BTreeMap;

use nix::libc;
use seccompiler::{
    BackendError, BpfProgram, SeccompAction, SeccompCmpArgLen, SeccompCmpOp, SeccompCondition, SeccompFilter,
    SeccompRule,
};

/// The bits of a socket's type that are no flags.
const TYPE_MASK: u64 = 0xf;

pub(super) struct SocketFilter(BpfProgram);

impl SocketFilter {
    /// Fails on a processor for which no filter can be written.
    pub(super) fn new() -> Result<Self, BackendError> {
        let argument = |index, test, value: libc::c_int| {
            SeccompCondition::new(index, SeccompCmpArgLen::Dword, test, value.unsigned_abs().into())
        };
        let unix_stream = SeccompRule::new(vec![
            argument(0, SeccompCmpOp::Eq, libc::AF_UNIX)?,
            argument(1, SeccompCmpOp::MaskedEq(TYPE_MASK), libc::SOCK_STREAM)?,
        ])?;
        // io_uring makes sockets without that system call.
        let refused = BTreeMap::from([(libc::SYS_socket, vec![unix_stream]), (libc::SYS_io_uring_setup, Vec::new())]);
        let refusal = SeccompAction::Errno(libc::EPERM.unsigned_abs());
        let filter = SeccompFilter::new(refused, SeccompAction::Allow, refusal, std::env::consts::ARCH.try_into()?)?;
        Ok(Self(filter.try_into()?))
    }

    pub(super) fn restrict_this_thread(&self) -> Result<(), seccompiler::Error> {
        seccompiler::apply_filter(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use std::io::ErrorKind;
    use std::net::TcpListener;
    use std::os::linux::net::SocketAddrExt;
    use std::os::unix::net::{SocketAddr, UnixListener, UnixStream};

    use super::*;

    #[test]
    fn unix_sockets_are_closed_and_pairs_stay() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("proxy.sock");
        let name = path.to_str().unwrap();
        for address in [SocketAddr::from_pathname(name).unwrap(), SocketAddr::from_abstract_name(name).unwrap()] {
            let _listener = UnixListener::bind_addr(&address).unwrap();
            let confined = || {
                SocketFilter::new().unwrap().restrict_this_thread().unwrap();
                assert_eq!(UnixStream::connect_addr(&address).unwrap_err().kind(), ErrorKind::PermissionDenied);
                UnixStream::pair().unwrap();
                TcpListener::bind("127.0.0.1:0").unwrap();
            };
            std::thread::scope(|scope| scope.spawn(confined).join().unwrap());
            UnixStream::connect_addr(&address).unwrap();
        }
    }
}
