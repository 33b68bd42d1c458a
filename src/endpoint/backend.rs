//! A client's session with its node, and what the endpoint itself asks there.

use std::io;

use mysql_common::io::{BufMutExt, ParseBuf};

use super::refused::Refusal;
use super::response::{AUTOCOMMIT, Form, IN_TRANSACTION, Kind, NO_BACKSLASH_ESCAPES, Response, ResponseState, ok_head};
use super::run_once::EarlyCommit;
use super::transaction::Status;
use crate::dml::timestamp_setting;
use crate::failure::Failure;
use crate::server_error;
use crate::wire::{Agreed, HEADER_BYTES, MAX_PAYLOAD_BYTES, Wire, packets, read_head};

/// How many bytes of a packet are looked at.
pub(super) const PEEK_BYTES: usize = 64;

const QUERY: u8 = 0x03;
const PING: u8 = 0x0E;
const PREPARE: u8 = 0x16;
const CLOSE: u8 = 0x19;

/// The rows of a query, as text.
pub(crate) type Texts = Vec<Vec<Option<String>>>;

fn query(sql: &str) -> Vec<u8> {
    [&[QUERY], sql.as_bytes()].concat()
}

/// A client's session with its node.
pub struct BackendConnection {
    pub(super) wire: Wire,
    pub(super) agreed: Agreed,
    pub(super) status: u16,
    thread: u32,
    /// A question is under way. One that was dropped half-way leaves the session unusable.
    busy: bool,
    /// What `ROW_COUNT()` would be, had the last statement run in this session.
    pub(super) row_count: Option<u64>,
    /// How many rows the last command has changed.
    pub(super) changed_rows: u64,
    /// The last command ended with an error.
    pub(super) has_failed: bool,
    /// The error with which the server has aborted the client's transaction, until the client has it. The server reports an abort
    /// only once, to whichever command comes next, and that may be one of the endpoint's own.
    abort: Option<Reply>,
}

/// An answer that was read to its end.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Reply {
    /// The packets, with sequence numbers from 1 on.
    pub(super) bytes: Vec<u8>,
    /// Where its last packet has the state of the session.
    pub(super) status_at: Option<usize>,
    /// The error that the reply ends with.
    pub error: Option<ServerError>,
    /// Set if the server would not have given that error to the plain client.
    pub(crate) refusal: Option<Box<Refusal>>,
    /// The statement was a run of its own, so the endpoint need not record it.
    pub(super) has_run_record: bool,
    /// The statement has committed its rows, although the client's transaction goes on.
    pub(crate) early_commit: Option<Box<EarlyCommit>>,
    /// The engine has not run the row change, so this is no answer for the client.
    pub(super) handed_back: Option<Box<HandedBack>>,
    /// The announced row change is a fill, whose rows the engine wants to see before they commit.
    pub(crate) wants_to_see_rows: bool,
    /// The NOW() that the announced row change must get, in microseconds since 1970.
    pub(crate) clock: Option<u64>,
}

/// A row change that must run in the client's session.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct HandedBack {
    /// Why it cannot run in chunks, as sentences.
    pub(super) why: String,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServerError {
    pub code: u16,
    /// The five characters of the SQL state.
    pub state: String,
    pub message: String,
}

impl ServerError {
    fn read(payload: &[u8]) -> Self {
        let code = payload.get(1..3).and_then(|two| two.try_into().ok()).map_or(0, u16::from_le_bytes);
        let rest = payload.get(3..).unwrap_or_default();
        let marked = rest.strip_prefix(b"#").and_then(|rest| rest.split_at_checked(5));
        let (state, message) = marked.unwrap_or((b"HY000", rest));
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        Self { code, state: text(state), message: text(message) }
    }
}

impl BackendConnection {
    pub(super) fn new(wire: Wire, agreed: Agreed, thread: u32) -> Self {
        Self {
            wire,
            agreed,
            status: 0,
            thread,
            busy: false,
            row_count: None,
            changed_rows: 0,
            has_failed: false,
            abort: None,
        }
    }

    /// The node's number for the session.
    pub fn thread(&self) -> u32 {
        self.thread
    }

    /// What the server last said of the session: an open transaction, whether each statement commits, and how texts are read.
    pub(super) fn state(&self) -> u16 {
        self.status & (IN_TRANSACTION | AUTOCOMMIT | NO_BACKSLASH_ESCAPES)
    }

    /// Whether a transaction is open, as far as the client can know.
    pub(crate) fn is_in_transaction(&self) -> bool {
        self.status & IN_TRANSACTION != 0 || self.abort.is_some()
    }

    pub(super) fn status(&self) -> Status {
        Status { autocommit: self.status & AUTOCOMMIT != 0, in_transaction: self.is_in_transaction() }
    }

    /// Takes the error that the client must get in place of its next statement, because its transaction was aborted.
    pub(crate) fn take_abort(&mut self) -> Option<Reply> {
        self.has_failed |= self.abort.is_some();
        self.abort.take()
    }

    /// Sends a command of the client's and reads the answer to its end, unless its transaction was aborted.
    pub(super) async fn forward(&mut self, command: &[u8], kind: Kind) -> io::Result<Reply> {
        if let Some(abort) = self.take_abort() {
            return Ok(abort);
        }
        let reply = self.command(command, kind).await?;
        if reply.has_lost_conflict() {
            self.take_abort();
        }
        Ok(reply)
    }

    /// Forwards a row change whose NOW() is `time`, unless the client has set a `timestamp` of its own.
    pub(super) async fn forward_at(&mut self, command: &[u8], time: u64) -> io::Result<Reply> {
        const HAS_OWN_CLOCK: &str =
            "SELECT 1 FROM DUAL WHERE ABS(@@timestamp - UNIX_TIMESTAMP(SYSDATE(6))) > 1 LIMIT 1";
        const RESTART: &str = "SET SESSION timestamp = DEFAULT";
        if !self.values(HAS_OWN_CLOCK).await?.is_empty() {
            return self.forward(command, Kind::Results).await;
        }
        let stopped = self.ask(&format!("SET {}", timestamp_setting(time))).await?;
        if stopped.error.is_some() {
            return Ok(self.take_abort().unwrap_or(stopped));
        }
        let reply = self.forward(command, Kind::Results).await?;
        let (changed_rows, has_failed) = (self.changed_rows, self.has_failed);
        // An abort is reported once, in the place of the next statement.
        if self.ask(RESTART).await?.error.is_some() {
            self.ask(RESTART).await?;
        }
        (self.changed_rows, self.has_failed) = (changed_rows, has_failed);
        self.row_count = reply.counts().map(|(rows, _)| rows);
        Ok(reply)
    }

    /// Commits in the client's place, whatever `completion_type` says.
    pub(super) async fn commit(&mut self) -> io::Result<Reply> {
        self.forward(&query("COMMIT AND NO CHAIN NO RELEASE"), Kind::Results).await
    }

    /// The answer to a change of rows that ran in another session. `id` is the first AUTO_INCREMENT value that it made, or 0.
    pub(crate) fn row_change_reply(&mut self, changed: u64, matched: u64, id: u64) -> Reply {
        let rows = if self.agreed.counts_found { matched } else { changed };
        (self.row_count, self.has_failed) = (Some(rows), false);
        Reply::ok_with_counts(rows, id)
    }

    /// Sends one statement and reads the answer to its end.
    ///
    /// # Errors
    /// When the connection breaks, or broke before.
    pub async fn ask(&mut self, sql: &str) -> io::Result<Reply> {
        self.command(&query(sql), Kind::Results).await
    }

    /// Has the server read a statement without running it, and answer queries, all in one round trip. Returns the rows of each
    /// query, or the error where it cannot read the statement.
    ///
    /// # Errors
    /// When the connection breaks.
    pub async fn read(&mut self, sql: &str, queries: &[&str]) -> io::Result<Result<Vec<Texts>, Reply>> {
        /// ER_UNSUPPORTED_PS and ER_MAX_PREPARED_STMT_COUNT_REACHED: the statement was parsed, but is not kept.
        const PARSED_NOT_PREPARED_ERRORS: [u16; 2] =
            [server_error::UNSUPPORTED_PS, server_error::MAX_PREPARED_STMT_COUNT_REACHED];
        let mut commands: Vec<(Vec<u8>, Kind)> = queries.iter().map(|sql| (query(sql), Kind::Results)).collect();
        commands.push(([&[PREPARE], sql.as_bytes()].concat(), Kind::Prepared));
        let mut replies = self.commands(&commands).await?;
        let prepared = replies.pop().unwrap_or_default();
        match &prepared.error {
            Some(error) if !PARSED_NOT_PREPARED_ERRORS.contains(&error.code) => return Ok(Err(prepared)),
            Some(_) => {}
            None => {
                let number = prepared.bytes.get(HEADER_BYTES + 1..HEADER_BYTES + 5).unwrap_or_default();
                self.command(&[&[CLOSE], number].concat(), Kind::Silent).await?;
            }
        }
        Ok(Ok(replies.iter().map(|reply| reply.rows(self.agreed.short)).collect()))
    }

    /// Sends one command and reads the answer to its end.
    async fn command(&mut self, command: &[u8], kind: Kind) -> io::Result<Reply> {
        let reply = self.commands(&[(command, kind)]).await?.pop().unwrap_or_default();
        if reply.error.is_some() && self.is_in_transaction() {
            self.read_status().await?;
        }
        Ok(reply)
    }

    /// Sends commands at once, and reads their answers. None of them may ask for a file, but the last one.
    async fn commands(&mut self, commands: &[(impl AsRef<[u8]>, Kind)]) -> io::Result<Vec<Reply>> {
        if std::mem::replace(&mut self.busy, true) {
            return Err(io::Error::other("an earlier statement of the session was left half-way"));
        }
        let all: Vec<u8> = commands.iter().flat_map(|(command, _)| packets(0, command.as_ref())).collect();
        self.wire.send(&all).await?;
        let mut replies = Vec::new();
        for (_, kind) in commands {
            replies.push(self.answer(*kind).await?);
        }
        self.busy = false;
        Ok(replies)
    }

    async fn answer(&mut self, kind: Kind) -> io::Result<Reply> {
        let mut reply = Reply::default();
        let Some(mut answer) = Response::new(kind, Form { short: self.agreed.short }) else { return Ok(reply) };
        loop {
            let message = self.wire.message().await?;
            let payload = &message.payload;
            let at = reply.bytes.len() + HEADER_BYTES;
            // The length of a full packet would say that the message goes on, and this one is whole.
            let length = payload.len() + usize::from(payload.len() == MAX_PAYLOAD_BYTES);
            let step = answer.packet(&payload[..payload.len().min(PEEK_BYTES)], length);
            reply.bytes.extend_from_slice(&message.packets());
            match step {
                ResponseState::More => {}
                // There is no local file to send.
                ResponseState::File => self.wire.send(&packets(message.number.wrapping_add(1), &[])).await?,
                ResponseState::End => {
                    (self.status, self.has_failed) = (answer.status.unwrap_or(self.status), answer.failed);
                    self.changed_rows = answer.changed_rows;
                    reply.status_at = answer.status_at.map(|place| at + place);
                    reply.error = answer.failed.then(|| ServerError::read(payload));
                    if reply.has_lost_conflict() && self.is_in_transaction() {
                        self.status &= !IN_TRANSACTION;
                        self.abort = Some(reply.clone());
                    }
                    return Ok(reply);
                }
            }
        }
    }

    /// After an error, which does not say whether it has ended the transaction. A ping says it, and leaves the warnings.
    pub(super) async fn read_status(&mut self) -> io::Result<()> {
        self.commands(&[([PING], Kind::One)]).await?;
        self.has_failed = true;
        Ok(())
    }

    /// Shows the node that the session lives.
    pub(super) async fn keep_alive(&mut self) -> io::Result<()> {
        self.command(&[PING], Kind::One).await.map(drop)
    }

    /// The rows of a query, as text. None where the server refuses it.
    ///
    /// # Errors
    /// When the connection breaks.
    pub async fn values(&mut self, sql: &str) -> io::Result<Texts> {
        let mut reply = self.ask(sql).await?;
        // The error is that of the client's transaction, and not of this query.
        if reply.has_lost_conflict() {
            reply = self.ask(sql).await?;
        }
        Ok(reply.rows(self.agreed.short))
    }
}

impl Reply {
    /// An OK. It says nothing of the session, which [`Reply::add_status`] does.
    pub fn done() -> Self {
        Self::of(&[0, 0, 0, 0, 0, 0, 0], Some(3), None)
    }

    /// The engine's answer to a row change that it has not run, because it cannot run in chunks.
    pub(crate) fn hand_back(why: String) -> Self {
        Self { handed_back: Some(Box::new(HandedBack { why })), ..Self::default() }
    }

    /// This reply, to a statement that the journal has as a run.
    pub(crate) fn marked_recorded(self) -> Self {
        Self { has_run_record: true, ..self }
    }

    /// An OK with a count of changed rows and an insert id.
    pub(crate) fn ok_with_counts(rows: u64, id: u64) -> Self {
        let mut payload = vec![0];
        payload.put_lenenc_int(rows);
        payload.put_lenenc_int(id);
        let status_at = payload.len();
        payload.extend_from_slice(&[0, 0, 0, 0]);
        Self::of(&payload, Some(status_at), None)
    }

    /// An error that a server could have given.
    pub fn refusal(code: u16, state: &str, message: &str) -> Self {
        let bytes = crate::wire::error(1, code, state, message);
        let error = ServerError { code, state: state.to_owned(), message: message.to_owned() };
        Self { bytes, error: Some(error), ..Self::default() }
    }

    /// An error of the endpoint's own.
    pub(crate) fn own_error(code: u16, state: &str, failure: Failure) -> Self {
        let next = failure.next.as_ref().map(|next| format!(" Next: {next}")).unwrap_or_default();
        Self::refusal(code, state, &format!("{}{next}", failure.message)).marked_own(failure, None)
    }

    /// This error, as one that the server would not have given the plain client.
    pub(crate) fn marked_own(self, failure: Failure, apply_command: Option<String>) -> Self {
        Self { refusal: Some(Box::new(Refusal { failure, apply_command })), ..self }
    }

    /// Says more of the session, at the reply's end.
    pub(super) fn add_status(&mut self, flag: u16) {
        let place = self.status_at.and_then(|at| self.bytes.get_mut(at..at + 2));
        if let Some(place) = place {
            place.iter_mut().zip(flag.to_le_bytes()).for_each(|(byte, flag)| *byte |= flag);
        }
    }

    /// Sets the number of warnings of an OK. The protocol has room for 65,535.
    pub(crate) fn set_warnings(&mut self, count: u64) {
        if let Some(place) = self.status_at.and_then(|at| self.bytes.get_mut(at + 2..at + 4)) {
            place.copy_from_slice(&u16::try_from(count).unwrap_or(u16::MAX).to_le_bytes());
        }
    }

    /// Clears a session status flag in the reply.
    pub(super) fn remove_status(&mut self, flag: u16) {
        if let Some(place) = self.status_at.and_then(|at| self.bytes.get_mut(at..at + 2)) {
            place.iter_mut().zip(flag.to_le_bytes()).for_each(|(byte, flag)| *byte &= !flag);
        }
    }

    /// The packets, with sequence numbers from `number` on. Advances `number` past the last packet.
    pub(super) fn renumbered_packets(mut self, number: &mut u8) -> Vec<u8> {
        let mut at = 0;
        while let Some((length, _)) = self.bytes.get(at..).and_then(read_head) {
            self.bytes[at + HEADER_BYTES - 1] = *number;
            *number = number.wrapping_add(1);
            at += HEADER_BYTES + length;
        }
        self.bytes
    }

    fn of(payload: &[u8], status_at: Option<usize>, error: Option<ServerError>) -> Self {
        Self { bytes: packets(1, payload), status_at: status_at.map(|at| HEADER_BYTES + at), error, ..Self::default() }
    }

    /// The row count and the insert id of an OK. `None` for a result.
    pub(crate) fn counts(&self) -> Option<(u64, u64)> {
        let ok = self.bytes.get(HEADER_BYTES..).filter(|payload| payload.starts_with(&[0]))?;
        ok_head(ok).map(|(rows, id, _)| (rows, id))
    }

    /// The rows of its first result; none after an error.
    fn rows(&self, short: bool) -> Texts {
        if self.error.is_some() {
            return Vec::new();
        }
        let mut rest = ParseBuf(&self.bytes);
        let payloads = Vec::from_iter(std::iter::from_fn(|| {
            let (length, _) = read_head(rest.checked_eat(HEADER_BYTES)?)?;
            rest.checked_eat(length)
        }));
        let Some(columns) = payloads.first().and_then(|first| ParseBuf(first).checked_eat_lenenc_int()) else {
            return Vec::new();
        };
        let before = 1 + usize::try_from(columns).unwrap_or_default() + usize::from(!short);
        let rows = payloads.get(before..payloads.len().max(before + 1) - 1).unwrap_or_default();
        rows.iter().map(|row| values(row)).collect()
    }
}

fn values(row: &[u8]) -> Vec<Option<String>> {
    const NULL: u8 = 0xFB;
    let mut rest = ParseBuf(row);
    Vec::from_iter(std::iter::from_fn(|| match *rest.0.first()? {
        NULL => rest.checked_eat_u8().map(|_| None),
        _ => rest.checked_eat_lenenc_str().map(|value| Some(String::from_utf8_lossy(value).into_owned())),
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_are_read() {
        let payloads: [&[u8]; 6] =
            [&[2], b"\x03def", b"\x03def", &[0xFE, 0, 0, 2, 0], b"\x011\xFB", &[0xFE, 0, 0, 2, 0]];
        let bytes = payloads.iter().flat_map(|payload| packets(1, payload)).collect();
        let reply = Reply { bytes, ..Reply::default() };
        assert_eq!(reply.rows(false), [[Some("1".to_owned()), None]]);
    }

    #[test]
    fn several_replies_become_one_answer() {
        let mut number = 3;
        let mut one = Reply::done();
        one.add_status(crate::endpoint::response::MORE_RESULTS);
        assert_eq!(one.renumbered_packets(&mut number), [7, 0, 0, 3, 0, 0, 0, 8, 0, 0, 0]);
        assert_eq!(Reply::done().renumbered_packets(&mut number), [7, 0, 0, 4, 0, 0, 0, 0, 0, 0, 0]);
    }

    #[test]
    fn an_error_is_read() {
        let error = ServerError::read(b"\xFF\x15\x04#28000Access denied");
        assert_eq!((error.code, error.state.as_str(), error.message.as_str()), (1045, "28000", "Access denied"));
    }
}
