//! The greeting and the login pass through; only what both sides offer each other is read, and narrowed to what can be
//! relayed. The client answers the node's own challenge, so its account and its password are checked by the node.

use std::io;

use sha1::{Digest, Sha1};

use super::tls::{Encryption, TlsOffer};
use super::{Message, Wire, packets};
use crate::server_error;

/// Without it the client speaks as MariaDB's own do.
const CLIENT_MYSQL: u32 = 0x01;
const MARIADB_CLIENT_PROGRESS: u8 = 0x01;
const CLIENT_COMPRESS: u32 = 0x20;
const CLIENT_SSL: u32 = 0x800;
const CLIENT_FOUND_ROWS: u32 = 0x02;
const CLIENT_MULTI_STATEMENTS: u32 = 0x1_0000;
const CLIENT_DEPRECATE_EOF: u32 = 0x0100_0000;
const CLIENT_ZSTD_COMPRESSION: u32 = 0x0400_0000;
/// In the server's own word for more features: clients keep the columns of a prepared statement, and several commands in
/// one packet. Both change the form of what passes.
const MARIADB_CLIENT_CACHE_METADATA: u32 = 0x10;
const MARIADB_CLIENT_COM_MULTI: u32 = 0x02;

/// What the node said of itself.
#[derive(Clone, Debug, Default)]
pub(crate) struct Greeting {
    /// It takes encrypted sessions.
    pub(crate) encrypts: bool,
    /// Its version, in its own words.
    pub(crate) version: String,
    /// Its number for this session.
    pub(crate) thread: u32,
    /// The random bytes with which a client scrambles its password.
    challenge: Vec<u8>,
}

/// What a client has sent for its password under `mysql_native_password`. A guess can be checked against it.
#[derive(Clone)]
pub(crate) struct PasswordProof {
    challenge: Vec<u8>,
    response: Vec<u8>,
}

impl std::fmt::Debug for PasswordProof {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("PasswordProof")
    }
}

impl PasswordProof {
    /// Reads the response in a client's login. `None` if it is not one of that plugin.
    fn of(login: &[u8], greeting: &Greeting) -> Option<Self> {
        let user = login.get(32..)?;
        let (length, rest) = user[user.iter().position(|byte| *byte == 0)? + 1..].split_first()?;
        let response = rest.get(..usize::from(*length)).filter(|response| matches!(response.len(), 0 | 20))?;
        Some(Self { challenge: greeting.challenge.clone(), response: response.to_vec() })
    }

    pub(crate) fn matches_password(&self, password: &str) -> bool {
        let hash = Sha1::digest(password);
        let mask = Sha1::new().chain_update(&self.challenge).chain_update(Sha1::digest(hash)).finalize();
        hash.iter().zip(mask).map(|(byte, mask)| byte ^ mask).eq(self.response.iter().copied())
    }
}

/// Why a login was not passed on, although the node has not refused it.
#[derive(Debug)]
pub(crate) enum LoginRefusal {
    /// The client asks for something that cannot be relayed.
    Client(&'static str),
    /// The node offers no encryption, and the settings demand it.
    Unencrypted,
    /// It did not come about.
    Encryption(io::Error),
    /// The server asks for the password itself, and has not proven that it is the node.
    WantsPassword,
}

impl std::fmt::Display for LoginRefusal {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Client(why) => f.write_str(why),
            Self::Unencrypted => f.write_str("The node offers no encryption, and `tls` demands it."),
            Self::Encryption(why) => write!(f, "The session with the node could not be encrypted: {why}."),
            Self::WantsPassword => f.write_str(
                "The node asks for the password itself, as caching_sha2_password does, and that cannot be relayed. Use an account \
                 that logs in with another plugin.",
            ),
        }
    }
}

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Agreed {
    /// Answers end with a short OK.
    pub(crate) short: bool,
    /// One command may hold several statements.
    pub(crate) several: bool,
    /// An UPDATE answers how many rows it found, and not how many it changed.
    pub(crate) counts_found: bool,
    /// The client understands how far a statement is.
    pub(crate) hears_progress: bool,
    /// The beginning of the client's login: its flags, its longest packet and its character set.
    head: [u8; 32],
}

/// Reads a greeting, and takes out of it what cannot be relayed. `None` where it is none, but an error.
fn read_and_restrict_greeting(payload: &mut [u8], offers_tls: bool) -> Option<Greeting> {
    if payload.first() != Some(&10) {
        return None;
    }
    let end = 1 + payload.get(1..)?.iter().position(|byte| *byte == 0)?;
    let version = String::from_utf8_lossy(&payload[1..end]).into_owned();
    let thread = u32::from_le_bytes(payload.get(end + 1..end + 5)?.try_into().ok()?);
    // The number, eight bytes of the challenge, and a zero.
    let low = end + 14;
    let high = low + 5;
    let more = high + 2 + 1 + 6;
    let encrypts = u32::from(*payload.get(low + 1)?) << 8 & CLIENT_SSL != 0;
    clear(payload, low, CLIENT_COMPRESS | CLIENT_SSL, 2)?;
    payload[low + 1] |= u8::from(offers_tls) << 3;
    clear(payload, high, CLIENT_ZSTD_COMPRESSION >> 16, 2)?;
    clear(payload, more, MARIADB_CLIENT_CACHE_METADATA | MARIADB_CLIENT_COM_MULTI, 4)?;
    let challenge = [payload.get(end + 5..end + 13)?, payload.get(more + 4..more + 16).unwrap_or_default()].concat();
    Some(Greeting { encrypts, version, thread, challenge })
}

fn clear(payload: &mut [u8], at: usize, bits: u32, width: usize) -> Option<()> {
    let place = payload.get_mut(at..at + width)?;
    place.iter_mut().zip(bits.to_le_bytes()).for_each(|(byte, bits)| *byte &= !bits);
    Some(())
}

/// What a client's login asks for.
fn read_client_capabilities(payload: &[u8]) -> Result<Agreed, &'static str> {
    let Some(flags) = payload.first_chunk().map(|four| u32::from_le_bytes(*four)) else {
        return Err("The login could not be read.");
    };
    if flags & CLIENT_SSL != 0 {
        return Err("The login asks for TLS, which was not offered.");
    }
    if flags & (CLIENT_COMPRESS | CLIENT_ZSTD_COMPRESSION) != 0 {
        return Err("This endpoint has no compression, because it listens only on this machine. Connect without it.");
    }
    // After the flags: the longest packet, the character set, 19 bytes without a meaning, and MariaDB's own flags.
    let own = payload.get(28).copied().unwrap_or_default();
    Ok(Agreed {
        short: flags & CLIENT_DEPRECATE_EOF != 0,
        counts_found: flags & CLIENT_FOUND_ROWS != 0,
        several: flags & CLIENT_MULTI_STATEMENTS != 0,
        hears_progress: flags & CLIENT_MYSQL == 0 && own & MARIADB_CLIENT_PROGRESS != 0,
        head: payload.first_chunk().copied().unwrap_or_default(),
    })
}

/// How a login ended.
pub(crate) enum Login {
    /// The node has accepted the client.
    Accepted(Greeting, Agreed, Option<PasswordProof>),
    /// It has not; the client knows why.
    Refused,
    /// It was not passed on, and the client knows it.
    Stopped(LoginRefusal),
}

/// Passes a login through. With `offer`, the client may encrypt its own part of the way.
pub(crate) async fn relay_login(
    client: &mut Wire,
    node: &mut Wire,
    encryption: &Encryption,
    offer: Option<&TlsOffer>,
) -> io::Result<Login> {
    let mut first = node.message().await?;
    let Some(greeting) = read_and_restrict_greeting(&mut first.payload, offer.is_some()) else {
        client.send(&first.packets()).await?;
        return Ok(Login::Refused);
    };
    client.send(&first.packets()).await?;
    let mut login = client.message().await?;
    let wants_tls = login.payload.get(1).is_some_and(|flags| u32::from(*flags) << 8 & CLIENT_SSL != 0);
    // The client's wish to encrypt is a packet that the node does not hear.
    let mut unheard = 0;
    if let Some(offer) = offer.filter(|_| wants_tls) {
        client.accept_encryption(offer).await?;
        (login, unheard) = (client.message().await?, 1);
        clear(&mut login.payload, 0, CLIENT_SSL, 2);
        login.number = login.number.wrapping_sub(unheard);
    }
    let (agreed, ahead) = match negotiate_with_node(&mut login, node, encryption, &greeting).await? {
        Ok(begun) => begun,
        Err(refusal) => {
            client
                .send(&error(
                    login.number.wrapping_add(1 + unheard),
                    server_error::HANDSHAKE_ERROR,
                    "08S01",
                    &refusal.to_string(),
                ))
                .await?;
            return Ok(Login::Stopped(refusal));
        }
    };
    node.send(&packets(login.number.wrapping_add(ahead), &login.payload)).await?;
    // After a change of plugin the response in the login is not the one that counts.
    let proof = if node.peek().await? == Some(0x00) { PasswordProof::of(&login.payload, &greeting) } else { None };
    Ok(match relay_auth_exchange(client, node, ahead.wrapping_sub(unheard), encryption.proven).await? {
        Ok(true) => Login::Accepted(greeting, agreed, proof),
        Ok(false) => Login::Refused,
        Err(refusal) => Login::Stopped(refusal),
    })
}

/// Logs in without a password, with what a client has agreed on with another server. Returns the number of the session.
pub(crate) async fn log_in_without_password(server: &mut Wire, agreed: &Agreed, user: &str) -> io::Result<u32> {
    const CLIENT_CONNECT_WITH_DB: u32 = 0x08;
    const CLIENT_CONNECT_ATTRS: u32 = 0x10_0000;
    let refused = || io::Error::other("the server has refused the login");
    let greeting = read_and_restrict_greeting(&mut server.message().await?.payload, false).ok_or_else(refused)?;
    let mut head = agreed.head;
    clear(&mut head, 0, CLIENT_CONNECT_WITH_DB | CLIENT_CONNECT_ATTRS, 4);
    server.send(&packets(1, &[&head, user.as_bytes(), b"\0\0mysql_native_password\0"].concat())).await?;
    loop {
        let said = server.message().await?;
        match said.payload.first() {
            Some(0x00) => return Ok(greeting.thread),
            Some(0xFE) => server.send(&packets(said.number.wrapping_add(1), &[])).await?,
            _ => return Err(refused()),
        }
    }
}

/// Encrypts the way to the node where that is wanted. What the client asks for, and how many packets the node has heard by then
/// that the client has not said.
async fn negotiate_with_node(
    login: &mut Message,
    node: &mut Wire,
    encryption: &Encryption,
    greeting: &Greeting,
) -> io::Result<Result<(Agreed, u8), LoginRefusal>> {
    let agreed = match read_client_capabilities(&login.payload) {
        Ok(agreed) => agreed,
        Err(why) => return Ok(Err(LoginRefusal::Client(why))),
    };
    let Some((connector, name)) = encryption.connector_and_server_name().filter(|_| greeting.encrypts) else {
        return Ok(if encryption.required { Err(LoginRefusal::Unencrypted) } else { Ok((agreed, 0)) });
    };
    // The node first gets the beginning of the login, as a wish to encrypt.
    login.payload[1] |= 0x08;
    let wish = login.payload.get(..32).unwrap_or_default();
    node.send(&packets(login.number, wish)).await?;
    Ok(match node.encrypt(connector, name).await {
        Ok(()) => Ok((agreed, 1)),
        Err(why) => Err(LoginRefusal::Encryption(why)),
    })
}

/// With these bytes `caching_sha2_password` asks for the password itself. Other plugins that do are refused by clients, unless
/// they were configured otherwise.
const SHA2_FULL_AUTH_REQUEST: &[u8] = &[0x01, 0x04];
/// With these it says that it knows the password already. An OK follows, and the client says nothing in between.
const SHA2_FAST_AUTH_SUCCESS: &[u8] = &[0x01, 0x03];

/// Passes on what a client and the node say until the node has accepted the client, or refused it. The node has heard so many
/// packets more than the client has said. It is sent no password unless it has proven who it is.
pub(crate) async fn relay_auth_exchange(
    client: &mut Wire,
    node: &mut Wire,
    ahead: u8,
    proven: bool,
) -> io::Result<Result<bool, LoginRefusal>> {
    loop {
        let said = node.message().await?;
        let number = said.number.wrapping_sub(ahead);
        if said.payload.starts_with(SHA2_FULL_AUTH_REQUEST) && !proven {
            let refusal = LoginRefusal::WantsPassword;
            client.send(&error(number, server_error::HANDSHAKE_ERROR, "08S01", &refusal.to_string())).await?;
            return Ok(Err(refusal));
        }
        client.send(&packets(number, &said.payload)).await?;
        match said.payload.first() {
            Some(0x00) => return Ok(Ok(true)),
            Some(0xFF) => return Ok(Ok(false)),
            _ if said.payload == SHA2_FAST_AUTH_SUCCESS => {}
            _ => {
                let reply = client.message().await?;
                node.send(&packets(reply.number.wrapping_add(ahead), &reply.payload)).await?;
            }
        }
    }
}

/// An error as a server sends it.
pub(crate) fn error(number: u8, code: u16, state: &str, text: &str) -> Vec<u8> {
    let payload = [&[0xFF][..], &code.to_le_bytes(), b"#", state.as_bytes(), text.as_bytes()].concat();
    packets(number, &payload)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// As MariaDB 10.11 greets.
    fn greeting() -> Vec<u8> {
        let mut bytes = vec![10];
        bytes.extend_from_slice(b"5.5.5-10.11.19-MariaDB\0");
        bytes.extend_from_slice(&42_u32.to_le_bytes());
        bytes.extend_from_slice(b"12345678\0");
        bytes.extend_from_slice(&[0xFE, 0xFF, 45, 2, 0, 0xFF, 0x81, 21]);
        bytes.extend_from_slice(&[0; 6]);
        bytes.extend_from_slice(&0x1D_u32.to_le_bytes());
        bytes.extend_from_slice(b"123456789012\0mysql_native_password\0");
        bytes
    }

    #[test]
    fn the_greeting_offers_what_can_be_relayed() {
        let before = greeting();
        let mut after = before.clone();
        let greeting = read_and_restrict_greeting(&mut after, false).unwrap();
        assert_eq!((greeting.version.as_str(), greeting.thread), ("5.5.5-10.11.19-MariaDB", 42));
        assert!(greeting.encrypts);
        let changed: Vec<(u8, u8)> = before.iter().zip(&after).filter(|(a, b)| a != b).map(|(a, b)| (*a, *b)).collect();
        assert_eq!(changed, [(0xFE, 0xDE), (0xFF, 0xF7), (0x1D, 0x0D)]);
        assert!(read_and_restrict_greeting(&mut [0xFF, 0x10, 4, b'T'], false).is_none(), "too many connections");
    }

    #[tokio::test]
    async fn a_password_that_is_known_needs_no_word_of_the_client() {
        let ((client, gone), (node, far)) = (tokio::io::duplex(64), tokio::io::duplex(64));
        let mut far = Wire::new(far);
        far.send(&[packets(2, SHA2_FAST_AUTH_SUCCESS), packets(3, &[0])].concat()).await.unwrap();
        // Whoever waits for this client reads the end of its stream.
        let (_hears, mut says) = tokio::io::split(gone);
        tokio::io::AsyncWriteExt::shutdown(&mut says).await.unwrap();
        let accepted = relay_auth_exchange(&mut Wire::new(client), &mut Wire::new(node), 0, false).await;
        assert!(matches!(accepted, Ok(Ok(true))));
    }

    #[test]
    fn a_client_that_demands_what_cannot_be_relayed_is_reported() {
        let login = |flags: u32| [&flags.to_le_bytes()[..], &[0; 28]].concat();
        assert!(read_client_capabilities(&login(CLIENT_SSL | 1)).unwrap_err().contains("TLS"));
        assert!(read_client_capabilities(&login(CLIENT_COMPRESS)).unwrap_err().contains("compression"));
        let agreed = read_client_capabilities(&login(CLIENT_MULTI_STATEMENTS | CLIENT_DEPRECATE_EOF)).unwrap();
        assert!(agreed.several && agreed.short);
    }
}
