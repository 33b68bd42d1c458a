//! The protocol between a client and a node: packets, the login, and encryption. [`Wire`] is one end of a connection.

mod login;
mod password_guard;
mod tls;

use std::io;

use mysql_common::io::ParseBuf;
use mysql_common::proto::codec::packet_to_chunks;
use nix::sys::socket::{setsockopt, sockopt};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, copy, join, split};
use tokio::net::{TcpStream, UnixStream};
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::pki_types::ServerName;

use crate::config::Address;
pub(crate) use login::{
    Agreed, Greeting, Login, PasswordProof, error, log_in_without_password, relay_auth_exchange, relay_login,
};
pub(crate) use password_guard::{Connection, connect};
pub(crate) use tls::{Encryption, TlsOffer};

/// The longest payload of one packet; what is longer goes on in the next one.
pub(crate) const MAX_PAYLOAD_BYTES: usize = 0xFF_FFFF;
/// A packet's length and number.
pub(crate) const HEADER_BYTES: usize = 4;
/// After how many silent seconds the system asks whether the other end still lives.
const KEEPALIVE_SECONDS: u32 = 15;
/// How much is read at once.
const READ_CHUNK_BYTES: usize = 64 * 1024;

/// What a connection runs over.
pub(crate) trait Socket: AsyncRead + AsyncWrite + Unpin + Send + Sync {}
impl<T: AsyncRead + AsyncWrite + Unpin + Send + Sync> Socket for T {}

/// One end of a connection.
pub(crate) struct Wire {
    socket: Box<dyn Socket>,
    buffer: Vec<u8>,
    /// What was taken from the buffer already.
    taken: usize,
}

/// What one end says at a time: one packet, or several where it is long.
pub(crate) struct Message {
    /// The number of its first packet; a command has 0.
    pub(crate) number: u8,
    /// Without the heads of its packets.
    pub(crate) payload: Vec<u8>,
}

impl Message {
    /// The number of the packet that answers it.
    pub(crate) fn next_number(&self) -> u8 {
        // What is longer than a packet goes on in the next ones.
        #[allow(clippy::cast_possible_truncation, reason = "numbers begin anew after 255")]
        let more = (self.payload.len() / MAX_PAYLOAD_BYTES) as u8;
        self.number.wrapping_add(more).wrapping_add(1)
    }

    /// As it is on the wire.
    pub(crate) fn packets(&self) -> Vec<u8> {
        packets(self.number, &self.payload)
    }
}

/// A payload as packets that count from `number` on.
pub(crate) fn packets(number: u8, mut payload: &[u8]) -> Vec<u8> {
    let mut bytes = Default::default();
    packet_to_chunks(number, &mut payload, &mut bytes);
    bytes.into()
}

/// The length and the number in a packet's head, once it is there.
pub(crate) fn read_head(bytes: &[u8]) -> Option<(usize, u8)> {
    let mut head = ParseBuf(bytes);
    Some((head.checked_eat_u24_le()? as usize, head.checked_eat_u8()?))
}

impl Wire {
    pub(crate) fn new(socket: impl Socket + 'static) -> Self {
        Self { socket: Box::new(socket), buffer: Vec::new(), taken: 0 }
    }

    pub(crate) async fn connect(address: &Address) -> io::Result<Self> {
        match address {
            Address::Tcp { host, port } => {
                let stream = TcpStream::connect((host.as_str(), *port)).await?;
                stream.set_nodelay(true)?;
                setsockopt(&stream, sockopt::KeepAlive, &true)?;
                setsockopt(&stream, sockopt::TcpKeepIdle, &KEEPALIVE_SECONDS)?;
                Ok(Self::new(stream))
            }
            Address::Unix(path) => Ok(Self::new(UnixStream::connect(path).await?)),
        }
    }

    /// Encrypts all that follows.
    pub(crate) async fn encrypt(&mut self, connector: &TlsConnector, name: ServerName<'static>) -> io::Result<()> {
        let plain = std::mem::replace(&mut self.socket, Box::new(tokio::io::empty()));
        self.socket = Box::new(connector.connect(name, plain).await?);
        Ok(())
    }

    /// Answers a client's TLS handshake, whose first bytes may have been read already.
    async fn accept_encryption(&mut self, offer: &TlsOffer) -> io::Result<()> {
        let early = io::Cursor::new(self.unread().to_vec());
        self.take(self.unread().len());
        let (read, write) = split(std::mem::replace(&mut self.socket, Box::new(tokio::io::empty())));
        self.socket = Box::new(offer.acceptor.accept(join(early.chain(read), write)).await?);
        Ok(())
    }

    /// Waits for the next packet, and returns its first byte without taking it.
    async fn peek(&mut self) -> io::Result<Option<u8>> {
        while read_head(self.unread()).is_none_or(|(length, _)| length > 0 && self.unread().len() == HEADER_BYTES) {
            self.fill().await?;
        }
        Ok(self.unread().get(HEADER_BYTES).copied())
    }

    /// What has arrived and was not taken.
    pub(crate) fn unread(&self) -> &[u8] {
        self.buffer.get(self.taken..).unwrap_or_default()
    }

    /// Takes so many bytes of [`Self::unread`].
    pub(crate) fn take(&mut self, count: usize) {
        self.taken += count;
        if self.taken >= self.buffer.len() {
            self.buffer.clear();
            self.taken = 0;
            self.buffer.shrink_to(READ_CHUNK_BYTES);
        }
    }

    /// Waits until more has arrived. May be dropped half-way without a loss.
    ///
    /// # Errors
    /// Also when the other end has closed.
    pub(crate) async fn fill(&mut self) -> io::Result<()> {
        if self.taken > 0 {
            self.buffer.drain(..self.taken);
            self.taken = 0;
        }
        self.buffer.reserve(READ_CHUNK_BYTES);
        match self.socket.read_buf(&mut self.buffer).await? {
            0 => Err(io::ErrorKind::UnexpectedEof.into()),
            _ => Ok(()),
        }
    }

    pub(crate) async fn message(&mut self) -> io::Result<Message> {
        let mut message: Option<Message> = None;
        loop {
            let (length, number) = loop {
                match read_head(self.unread()) {
                    Some((length, number)) if self.unread().len() >= HEADER_BYTES + length => break (length, number),
                    _ => self.fill().await?,
                }
            };
            let message = message.get_or_insert_with(|| Message { number, payload: Vec::new() });
            message.payload.extend_from_slice(&self.unread()[HEADER_BYTES..HEADER_BYTES + length]);
            self.take(HEADER_BYTES + length);
            if length < MAX_PAYLOAD_BYTES {
                return Ok(Message { number: message.number, payload: std::mem::take(&mut message.payload) });
            }
        }
    }

    pub(crate) async fn send(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.socket.write_all(bytes).await?;
        self.socket.flush().await
    }

    /// Passes everything on in both directions, until one end closes.
    pub(crate) async fn relay_both_ways(self, other: Self) -> io::Result<()> {
        let (mut ours, mut theirs) = (self.socket, other.socket);
        theirs.write_all(self.buffer.get(self.taken..).unwrap_or_default()).await?;
        ours.write_all(other.buffer.get(other.taken..).unwrap_or_default()).await?;
        let ((mut read, mut write), (mut far_read, mut far_write)) = (split(ours), split(theirs));
        tokio::select! {
            ended = copy(&mut read, &mut far_write) => ended.map(drop),
            ended = copy(&mut far_read, &mut write) => ended.map(drop),
        }
    }

    /// Says that nothing more will come.
    pub(crate) async fn close(&mut self) {
        let _ = self.socket.shutdown().await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_long_message_goes_in_several_packets() {
        for length in [0, 1, MAX_PAYLOAD_BYTES - 1, MAX_PAYLOAD_BYTES, MAX_PAYLOAD_BYTES + 1, 2 * MAX_PAYLOAD_BYTES] {
            let payload = vec![7; length];
            let bytes = packets(255, &payload);
            assert_eq!(bytes.len(), length + HEADER_BYTES * (length / MAX_PAYLOAD_BYTES + 1), "{length}");
            let (near, far) = tokio::io::duplex(READ_CHUNK_BYTES);
            let (mut near, mut far) = (Wire::new(near), Wire::new(far));
            let (sent, read) = tokio::join!(near.send(&bytes), far.message());
            sent.unwrap();
            let message = read.unwrap();
            assert!(message.number == 255 && message.payload == payload, "{length}");
            assert!(far.unread().is_empty(), "{length}");
        }
    }
}
