//! Where a server's answer ends, and how many rows it says were changed. Nothing else in it is read.
//!
//! The forms are those of the client/server protocol, "Server response packets": an OK, an error, a request for a local
//! file, or columns and rows. What is tracked is how many packets are still to come.

use mysql_common::io::ParseBuf;

/// What the client and the server have agreed on, as far as it changes the form of answers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Form {
    /// CLIENT_DEPRECATE_EOF: no packet between columns and rows.
    pub(super) short: bool,
}

/// What kind of answer a command has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    /// None at all.
    Silent,
    /// One packet.
    One,
    /// OK, an error, or rows; perhaps several of them.
    Results,
    /// The columns of a table.
    Fields,
    /// Rows without their columns.
    Rows,
    /// A prepared statement.
    Prepared,
}

/// What is known after a packet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ResponseState {
    /// More is to come.
    More,
    /// The server waits for a file of the client's, and answers when it has it.
    File,
    /// That was the last packet.
    End,
}

/// More results follow this one.
pub(super) const MORE_RESULTS: u16 = 0x0008;
/// A transaction is open.
pub(super) const IN_TRANSACTION: u16 = 0x0001;
/// Each statement commits by itself.
pub(super) const AUTOCOMMIT: u16 = 0x0002;
/// A backslash is a letter like any other.
pub(super) const NO_BACKSLASH_ESCAPES: u16 = 0x0200;
/// The rows are fetched later.
const CURSOR: u16 = 0x0040;

const OK: u8 = 0x00;
const FILE: u8 = 0xFB;
const END: u8 = 0xFE;
const ERROR: u8 = 0xFF;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Expected {
    /// The first packet of a result.
    Head,
    /// A fixed number of packets, whatever they hold; `rows` says whether rows follow the last one.
    Count {
        left: u64,
        rows: bool,
    },
    /// Row packets, up to the terminating packet.
    Rows,
    /// The columns of a table.
    Fields,
    Prepared,
    One,
}

/// An answer on its way.
#[derive(Clone, Debug)]
pub(super) struct Response {
    form: Form,
    next: Expected,
    /// The packet before this one was too long for one, and goes on.
    goes_on: bool,
    /// What the server last said of the session.
    pub(super) status: Option<u16>,
    /// The offset of `status` in the payload of the last packet.
    pub(super) status_at: Option<usize>,
    /// The answer ended with an error.
    pub(super) failed: bool,
    /// How many rows its statements have changed.
    pub(super) changed_rows: u64,
}

impl Response {
    /// The answer to a command; `None` where there is none.
    pub(super) fn new(kind: Kind, form: Form) -> Option<Self> {
        let next = match kind {
            Kind::Silent => return None,
            Kind::One => Expected::One,
            Kind::Results => Expected::Head,
            Kind::Fields => Expected::Fields,
            Kind::Rows => Expected::Rows,
            Kind::Prepared => Expected::Prepared,
        };
        Some(Self { form, next, goes_on: false, status: None, status_at: None, failed: false, changed_rows: 0 })
    }

    /// Takes the next packet: the beginning of its payload, and how long it is.
    pub(super) fn packet(&mut self, payload: &[u8], length: usize) -> ResponseState {
        self.status_at = None;
        let continued = std::mem::replace(&mut self.goes_on, length == crate::wire::MAX_PAYLOAD_BYTES);
        if continued {
            return ResponseState::More;
        }
        let first = payload.first().copied().unwrap_or_default();
        // The server shows how far it is: an error with the number 0xFFFF.
        if payload.starts_with(&[ERROR, 0xFF, 0xFF]) {
            return ResponseState::More;
        }
        if first == ERROR && !matches!(self.next, Expected::Count { .. }) {
            self.failed = true;
            return ResponseState::End;
        }
        match self.next {
            Expected::One => {
                if first == OK {
                    self.ok(payload);
                }
                ResponseState::End
            }
            Expected::Head => match first {
                OK => {
                    self.ok(payload);
                    self.changed_rows += changed_rows(payload).unwrap_or(0);
                    self.state_after_result()
                }
                FILE => ResponseState::File,
                _ => {
                    let columns = ParseBuf(payload).checked_eat_lenenc_int().unwrap_or(0);
                    let between = u64::from(!self.form.short);
                    self.next = Expected::Count { left: columns + between, rows: true };
                    ResponseState::More
                }
            },
            Expected::Count { left, rows } => {
                if left > 1 {
                    self.next = Expected::Count { left: left - 1, rows };
                    return ResponseState::More;
                }
                if !rows {
                    return ResponseState::End;
                }
                self.next = Expected::Rows;
                if !self.form.short && first == END {
                    self.end(payload);
                    if self.status.is_some_and(|status| status & CURSOR != 0) {
                        return ResponseState::End;
                    }
                }
                ResponseState::More
            }
            Expected::Rows
                if first == END && length < if self.form.short { crate::wire::MAX_PAYLOAD_BYTES } else { 9 } =>
            {
                if self.form.short && length > 5 {
                    self.ok(payload)
                } else {
                    self.end(payload)
                }
                self.state_after_result()
            }
            Expected::Fields if first == END && length < 9 => ResponseState::End,
            Expected::Rows | Expected::Fields => ResponseState::More,
            Expected::Prepared => {
                let (_, columns, parameters) = prepared_head(payload).unwrap_or_default();
                let between = u64::from(!self.form.short);
                let group = |count: u16| if count > 0 { u64::from(count) + between } else { 0 };
                match group(columns) + group(parameters) {
                    0 => ResponseState::End,
                    left => {
                        self.next = Expected::Count { left, rows: false };
                        ResponseState::More
                    }
                }
            }
        }
    }

    /// After the last packet of a result.
    fn state_after_result(&mut self) -> ResponseState {
        if self.status.is_some_and(|status| status & MORE_RESULTS != 0) {
            self.next = Expected::Head;
            return ResponseState::More;
        }
        ResponseState::End
    }

    fn ok(&mut self, payload: &[u8]) {
        self.note_status(payload, ok_head(payload).map(|(_, _, status_at)| status_at));
    }

    /// The number of warnings comes before the status.
    fn end(&mut self, payload: &[u8]) {
        self.note_status(payload, Some(3));
    }

    fn note_status(&mut self, payload: &[u8], at: Option<usize>) {
        if let Some(word) = at.and_then(|at| ParseBuf(payload.get(at..)?).checked_eat_u16_le()) {
            (self.status, self.status_at) = (Some(word), at);
        }
    }
}

/// The row count and the insert id of an OK, and the offset of the status after them.
pub(super) fn ok_head(ok: &[u8]) -> Option<(u64, u64, usize)> {
    let mut rest = ParseBuf(ok.get(1..)?);
    Some((rest.checked_eat_lenenc_int()?, rest.checked_eat_lenenc_int()?, ok.len() - rest.len()))
}

/// The number of a statement that was prepared, and how many columns and parameters it has.
pub(super) fn prepared_head(ok: &[u8]) -> Option<(u32, u16, u16)> {
    let mut rest = ParseBuf(ok.strip_prefix(&[OK])?);
    Some((rest.checked_eat_u32_le()?, rest.checked_eat_u16_le()?, rest.checked_eat_u16_le()?))
}

/// The rows that the statement of an OK has changed. Its count also has those that an UPDATE has only found, if the client wants
/// that, and a replaced row twice; its text says better.
fn changed_rows(ok: &[u8]) -> Option<u64> {
    let (affected, ..) = ok_head(ok)?;
    let text = String::from_utf8_lossy(ok);
    let after = |label: &str| text.split_once(label)?.1.split_once(' ')?.0.parse().ok();
    Some(after("Changed: ").or_else(|| after("Records: ")).map_or(affected, |rows: u64| rows.min(affected)))
}

#[cfg(test)]
mod tests {
    use super::*;

    const LONG: Form = Form { short: false };
    const SHORT: Form = Form { short: true };
    const OKAY: &[u8] = &[0, 0, 0, 2, 0, 0, 0];
    const OKAY_MORE: &[u8] = &[0, 0xFC, 1, 1, 0, 0x0A, 0, 0, 0];
    const EOF: &[u8] = &[0xFE, 0, 0, 2, 0];
    const EOF_MORE: &[u8] = &[0xFE, 0, 0, 0x0A, 0];
    const EOF_CURSOR: &[u8] = &[0xFE, 0, 0, 0x42, 0];
    const LAST_OK: &[u8] = &[0xFE, 0, 0, 2, 0, 0, 0];
    const COLUMN: &[u8] = &[3, b'd', b'e', b'f'];
    const ROW: &[u8] = &[1, b'1'];
    const ERR: &[u8] = &[0xFF, 0x15, 4, b'#'];
    const PROGRESS: &[u8] = &[0xFF, 0xFF, 0xFF, 1, 1, 2];

    /// The steps of an answer whose packets are these.
    fn steps(kind: Kind, form: Form, packets: &[&[u8]]) -> Vec<ResponseState> {
        let mut answer = Response::new(kind, form).unwrap();
        packets.iter().map(|packet| answer.packet(packet, packet.len())).collect()
    }

    #[test]
    fn an_answer_ends_with_its_last_packet_and_not_before() {
        let prepared = |columns: u8, parameters: u8| vec![0, 1, 0, 0, 0, columns, 0, parameters, 0, 0, 0, 0];
        for (kind, form, packets) in [
            (Kind::Results, LONG, vec![OKAY]),
            (Kind::Results, LONG, vec![ERR]),
            (Kind::Results, LONG, vec![PROGRESS, PROGRESS, OKAY]),
            (Kind::Results, LONG, vec![&[2], COLUMN, COLUMN, EOF, ROW, ROW, EOF]),
            (Kind::Results, SHORT, vec![&[2], COLUMN, COLUMN, ROW, ROW, LAST_OK]),
            (Kind::Results, LONG, vec![&[1], COLUMN, EOF, ROW, ERR]),
            (Kind::Results, LONG, vec![OKAY_MORE, &[1], COLUMN, EOF, EOF_MORE, OKAY]),
            (Kind::Results, SHORT, vec![&[1], COLUMN, LAST_OK]),
            (Kind::Results, LONG, vec![&[1], COLUMN, EOF_CURSOR]),
            (Kind::Rows, LONG, vec![&[0, 0, 5], EOF]),
            (Kind::Fields, LONG, vec![COLUMN, COLUMN, EOF]),
            (Kind::One, LONG, vec![b"Uptime: 1"]),
            (Kind::Prepared, LONG, vec![&prepared(0, 0)]),
            (Kind::Prepared, LONG, vec![&prepared(1, 2), COLUMN, COLUMN, EOF, COLUMN, EOF]),
            (Kind::Prepared, SHORT, vec![&prepared(1, 2), COLUMN, COLUMN, COLUMN]),
            (Kind::Prepared, SHORT, vec![ERR]),
        ] {
            let mut expected = vec![ResponseState::More; packets.len() - 1];
            expected.push(ResponseState::End);
            assert_eq!(steps(kind, form, &packets), expected, "{kind:?} {form:?} {packets:?}");
        }
    }

    #[test]
    fn only_changed_rows_are_counted() {
        for (text, rows) in
            [("", 9), ("(Rows matched: 9  Changed: 2  Warnings: 0", 2), ("&Records: 5  Duplicates: 4", 5)]
        {
            assert_eq!(changed_rows(&[&[0, 9, 0, 2, 0, 0, 0], text.as_bytes()].concat()), Some(rows), "{text}");
        }
    }

    #[test]
    fn a_file_is_asked_for() {
        assert_eq!(steps(Kind::Results, LONG, &[&[0xFB, b'f'], OKAY]), [ResponseState::File, ResponseState::End]);
    }

    #[test]
    fn a_long_row_that_goes_on_is_no_end() {
        let mut answer = Response::new(Kind::Rows, LONG).unwrap();
        assert_eq!(answer.packet(&[0xFE, 1], crate::wire::MAX_PAYLOAD_BYTES), ResponseState::More);
        assert_eq!(answer.packet(EOF, EOF.len()), ResponseState::More);
        assert_eq!(answer.packet(EOF, EOF.len()), ResponseState::End);
    }

    #[test]
    fn the_state_of_the_session_is_read() {
        let mut answer = Response::new(Kind::Results, LONG).unwrap();
        answer.packet(&[0, 0xFC, 1, 1, 7, 3, 0, 0, 0], 9);
        assert_eq!((answer.status, answer.status_at), (Some(3), Some(5)));
    }
}
