//! Writes the values of a prepared statement into its text, so that another session can run it and a plan can read it.
//!
//! Each value becomes a literal of the type that the server gives the parameter. Where no literal is sure to mean the same,
//! there is no text, and the statement stays in the client's session. The forms are those of the protocol's COM_STMT_EXECUTE.

use super::response::length_encoded_int;
use crate::sql::{self, Dialect, Token, TokenKind};

/// The command, the statement's number, a flag and a count come before the values.
const HEAD_BYTES: usize = 10;
const EXECUTE: u8 = 0x17;
const UNSIGNED: u8 = 0x80;

/// The types of the protocol.
mod types {
    pub(super) const TINY: u8 = 1;
    pub(super) const SHORT: u8 = 2;
    pub(super) const LONG: u8 = 3;
    pub(super) const FLOAT: u8 = 4;
    pub(super) const DOUBLE: u8 = 5;
    pub(super) const NULL: u8 = 6;
    pub(super) const TIMESTAMP: u8 = 7;
    pub(super) const LONGLONG: u8 = 8;
    pub(super) const DATE: u8 = 10;
    pub(super) const TIME: u8 = 11;
    pub(super) const DATETIME: u8 = 12;
    pub(super) const VARCHAR: u8 = 15;
    pub(super) const NEWDECIMAL: u8 = 246;
    pub(super) const TINY_BLOB: u8 = 249;
    pub(super) const BLOB: u8 = 252;
    pub(super) const VAR_STRING: u8 = 253;
    pub(super) const STRING: u8 = 254;
}

/// A prepared text with the values of `execute` for its placeholders. The command must have their types, and all the values.
pub(super) fn text_with_values(text: &str, execute: &[u8], dialect: Dialect) -> Option<String> {
    let tokens = sql::tokens(text, dialect);
    let places = Vec::from_iter((0..tokens.len()).filter(|at| tokens[*at].is_punct(b'?')));
    let mut rest = Values(execute.get(HEAD_BYTES..).filter(|_| execute[0] == EXECUTE)?);
    if places.is_empty() {
        return rest.0.is_empty().then(|| text.to_owned());
    }
    let nulls = rest.take(places.len().div_ceil(8))?;
    let has_types = rest.take(1)? == [1];
    let types = rest.take(2 * places.len()).filter(|_| has_types)?;
    let first_by = tokens.iter().position(|token| token.is_word(text, "BY")).unwrap_or(usize::MAX);
    let mut edits = Vec::new();
    for (number, (at, kind)) in places.into_iter().zip(types.chunks(2)).enumerate() {
        let is_limit = at > 0 && tokens[at - 1].is_any(text, &["LIMIT", "OFFSET"]);
        // After ORDER BY a number may name a column, and two strings in a row are one.
        if at > first_by && !is_limit || tokens.get(at + 1).is_some_and(|next| next.kind == TokenKind::String) {
            return None;
        }
        let literal = match nulls[number / 8] >> (number % 8) & 1 {
            1 => "NULL".to_owned(),
            _ => rest.literal(kind[0], kind[1] & UNSIGNED != 0, is_limit, dialect)?,
        };
        edits.push((tokens[at].span.range(), set_apart(literal, tokens[at], text)));
    }
    rest.0.is_empty().then(|| sql::spliced(text, edits))
}

/// A literal that does not merge with what stands around its placeholder, as in `LIMIT?` or `a-?`.
fn set_apart(literal: String, placeholder: Token, text: &str) -> String {
    let gap = |neighbour: Option<char>| if neighbour.is_none_or(|it| " \n(),=".contains(it)) { "" } else { " " };
    let place = placeholder.span.range();
    let literal = if literal.starts_with('-') { format!("({literal})") } else { literal };
    format!("{}{literal}{}", gap(text[..place.start].chars().next_back()), gap(text[place.end..].chars().next()))
}

/// The values that are still to be read.
struct Values<'a>(&'a [u8]);

impl<'a> Values<'a> {
    fn take(&mut self, count: usize) -> Option<&'a [u8]> {
        self.0.split_off(..count)
    }

    /// A value that begins with its length.
    fn sized(&mut self) -> Option<&'a [u8]> {
        let (length, head) = length_encoded_int(self.0)?;
        self.take(head)?;
        self.take(length.try_into().ok()?)
    }

    fn literal(&mut self, kind: u8, is_unsigned: bool, is_limit: bool, dialect: Dialect) -> Option<String> {
        let integer = |bytes: &[u8]| {
            let (value, unused) = (little_endian(bytes), 64 - 8 * bytes.len());
            match is_unsigned {
                // A literal is signed, so `? - 1` would no longer fail for 0. LIMIT takes no expression.
                true if !is_limit => format!("CAST({value} AS UNSIGNED)"),
                true => value.to_string(),
                false => ((value << unused).cast_signed() >> unused).to_string(),
            }
        };
        match kind {
            types::NULL => Some("NULL".to_owned()),
            types::TINY => self.take(1).map(integer),
            types::SHORT => self.take(2).map(integer),
            types::LONG => self.take(4).map(integer),
            types::LONGLONG => self.take(8).map(integer),
            types::FLOAT => double(f32::from_le_bytes(self.take(4)?.try_into().ok()?).into()),
            types::DOUBLE => double(f64::from_le_bytes(self.take(8)?.try_into().ok()?)),
            types::NEWDECIMAL => decimal(str::from_utf8(self.sized()?).ok()?),
            types::DATE => Some(format!("DATE '{}'", date(self.sized()?)?)),
            types::DATETIME | types::TIMESTAMP => {
                let bytes = self.sized()?;
                Some(format!("TIMESTAMP '{} {}'", date(bytes)?, clock(0, bytes.get(4..)?)?))
            }
            types::TIME => time(self.sized()?),
            types::VARCHAR | types::VAR_STRING | types::STRING => string(str::from_utf8(self.sized()?).ok()?, dialect),
            types::TINY_BLOB..=types::BLOB => Some(format!("x'{}'", hex::encode(self.sized()?))),
            _ => None,
        }
    }
}

fn little_endian(bytes: &[u8]) -> u64 {
    bytes.iter().rev().fold(0, |number, byte| number << 8 | u64::from(*byte))
}

/// The exponent makes it a DOUBLE, and Rust prints the digits that give the same one back.
fn double(value: f64) -> Option<String> {
    value.is_finite().then(|| format!("{value:e}"))
}

fn decimal(text: &str) -> Option<String> {
    let is_digits = |part: &str| (1..=30).contains(&part.len()) && part.bytes().all(|byte| byte.is_ascii_digit());
    let digits = text.strip_prefix('-').unwrap_or(text);
    match digits.split_once('.') {
        Some((whole, fraction)) => (is_digits(whole) && is_digits(fraction)).then(|| text.to_owned()),
        None => is_digits(digits).then(|| format!("CAST({text} AS DECIMAL({}))", digits.len())),
    }
}

/// `None` with a zero in it: `sql_mode` decides about such a literal otherwise than about a parameter.
fn date(bytes: &[u8]) -> Option<String> {
    let &[low, high, month @ 1..=12, day @ 1..=31, ..] = bytes else { return None };
    Some(format!("{:04}-{month:02}-{day:02}", u16::from_le_bytes([low, high])))
}

/// Hours, minutes, seconds and microseconds, of which the protocol leaves out those at the end that are zero.
fn clock(days: u64, bytes: &[u8]) -> Option<String> {
    let (&[hours, minutes, seconds], micros) = bytes.split_first_chunk().unwrap_or((&[0; 3], &[]));
    let (hours, micros) = (24 * days + u64::from(hours), little_endian(micros));
    let fraction = if micros == 0 { String::new() } else { format!(".{micros:06}") };
    (hours <= 838 && micros < 1_000_000).then(|| format!("{hours:02}:{minutes:02}:{seconds:02}{fraction}"))
}

fn time(bytes: &[u8]) -> Option<String> {
    let ([is_negative, days @ ..], rest) = bytes.split_first_chunk().unwrap_or((&[0; 5], &[]));
    Some(format!("TIME '{}{}'", if *is_negative == 0 { "" } else { "-" }, clock(little_endian(days), rest)?))
}

/// It has no introducer, so that it gets the collation of the connection, as the parameter does.
fn string(text: &str, dialect: Dialect) -> Option<String> {
    if dialect.no_backslash_escapes {
        return (!text.contains('\0')).then(|| format!("'{}'", text.replace('\'', "''")));
    }
    Some(sql::quote_text(text).replace('\0', "\\0"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sql::ServerVersion;

    const DIALECT: Dialect = Dialect::new(ServerVersion::new(10, 11, 19));

    fn execute(nulls: u8, types: &[u8], values: &[u8]) -> Vec<u8> {
        [&[EXECUTE, 1, 0, 0, 0, 0, 1, 0, 0, 0, nulls, 1], types, values].concat()
    }

    #[test]
    fn a_value_becomes_a_literal_of_its_type_or_none() {
        for (kind, value, literal) in [
            ([types::TINY, 0], &[0xFF][..], Some("(-1)")),
            ([types::TINY, UNSIGNED], &[0xFF], Some("CAST(255 AS UNSIGNED)")),
            ([types::LONGLONG, 0], &i64::MAX.to_le_bytes(), Some("9223372036854775807")),
            ([types::FLOAT, 0], &0.1_f32.to_le_bytes(), Some("1.0000000149011612e-1")),
            ([types::DOUBLE, 0], &2_f64.to_le_bytes(), Some("2e0")),
            ([types::DOUBLE, 0], &f64::NAN.to_le_bytes(), None),
            ([types::NEWDECIMAL, 0], b"\x041.50", Some("1.50")),
            ([types::NEWDECIMAL, 0], b"\x031;2", None),
            ([types::DATE, 0], &[4, 0xE8, 7, 2, 29], Some("DATE '2024-02-29'")),
            ([types::DATE, 0], &[0], None),
            ([types::DATETIME, 0], &[4, 0xE8, 7, 2, 29], Some("TIMESTAMP '2024-02-29 00:00:00'")),
            ([types::TIME, 0], &[12, 1, 2, 0, 0, 0, 1, 2, 3, 4, 0, 0, 0], Some("TIME '-49:02:03.000004'")),
            ([types::STRING, 0], b"\x04'\\\0?", Some(r"'''\\\0?'")),
            ([types::STRING, 0], b"\x01\xFF", None),
            ([types::BLOB, 0], b"\x02\xFF'", Some("x'ff27'")),
            ([types::LONG, 0], &[1, 0], None),
            ([types::TINY, 0], &[1, 0], None),
        ] {
            let text = text_with_values("DO ?", &execute(0, &kind, value), DIALECT);
            assert_eq!(text, literal.map(|literal| format!("DO {literal}")));
        }
    }

    #[test]
    fn a_literal_means_what_its_placeholder_did() {
        let null_and_five = execute(1, &[types::LONG, 0, types::TINY, UNSIGNED], &[5]);
        for (text, expected) in [
            ("UPDATE t SET a=?, b='?' ORDER BY c LIMIT?", Some("UPDATE t SET a=NULL, b='?' ORDER BY c LIMIT 5")),
            ("INSERT INTO t SELECT ?, a FROM u GROUP BY ?", None),
            ("INSERT INTO t SELECT ? 'a', ?", None),
        ] {
            assert_eq!(text_with_values(text, &null_and_five, DIALECT).as_deref(), expected);
        }
    }
}
