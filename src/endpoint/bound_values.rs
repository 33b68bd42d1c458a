//! Writes the values of a prepared statement into its text, so that another session can run it and a plan can read it.
//!
//! Each value becomes a literal of the type that the server gives the parameter. Where no literal is sure to mean the same,
//! there is no text, and the statement stays in the client's session. The forms are those of the protocol's COM_STMT_EXECUTE.

use mysql_common::constants::{ColumnFlags, ColumnType};
use mysql_common::io::ParseBuf;
use mysql_common::value::{BinValue, Value, ValueDeserializer};

use crate::sql::{self, Dialect, Token, TokenKind};

/// The command, the statement's number, a flag and a count come before the values.
pub(super) const HEAD_BYTES: usize = 10;
const EXECUTE: u8 = 0x17;
const UNSIGNED: u8 = 0x80;

/// A prepared text with the values of `execute` for its placeholders. The command must have their types, and all the values.
pub(super) fn text_with_values(text: &str, execute: &[u8], dialect: Dialect) -> Option<String> {
    let tokens = sql::tokens(text, dialect);
    let places = Vec::from_iter((0..tokens.len()).filter(|at| tokens[*at].is_punct(b'?')));
    let mut rest = ParseBuf(execute.get(HEAD_BYTES..).filter(|_| execute[0] == EXECUTE)?);
    if places.is_empty() {
        return rest.is_empty().then(|| text.to_owned());
    }
    let nulls = rest.checked_eat(places.len().div_ceil(8))?;
    let has_types = rest.checked_eat(1)? == [1];
    let types = rest.checked_eat(2 * places.len()).filter(|_| has_types)?;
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
            _ => literal(&mut rest, kind[0].try_into().ok()?, kind[1] & UNSIGNED != 0, is_limit, dialect)?,
        };
        edits.push((tokens[at].span.range(), set_apart(literal, tokens[at], text)));
    }
    rest.is_empty().then(|| sql::spliced(text, edits))
}

/// A literal that does not merge with what stands around its placeholder, as in `LIMIT?` or `a-?`.
fn set_apart(literal: String, placeholder: Token, text: &str) -> String {
    let gap = |neighbour: Option<char>| if neighbour.is_none_or(|it| " \n(),=".contains(it)) { "" } else { " " };
    let place = placeholder.span.range();
    let literal = if literal.starts_with('-') { format!("({literal})") } else { literal };
    format!("{}{literal}{}", gap(text[..place.start].chars().next_back()), gap(text[place.end..].chars().next()))
}

/// Takes the next value.
fn literal(
    rest: &mut ParseBuf<'_>,
    kind: ColumnType,
    is_unsigned: bool,
    is_limit: bool,
    dialect: Dialect,
) -> Option<String> {
    use ColumnType::*;
    let flags = if is_unsigned { ColumnFlags::UNSIGNED_FLAG } else { ColumnFlags::empty() };
    // The reader panics on some types, so it gets only those that are named below.
    let mut value = || rest.parse::<ValueDeserializer<BinValue>>((kind, flags)).ok().map(|read| read.0);
    match kind {
        MYSQL_TYPE_NULL => Some("NULL".to_owned()),
        MYSQL_TYPE_TINY | MYSQL_TYPE_SHORT | MYSQL_TYPE_LONG | MYSQL_TYPE_LONGLONG => {
            let number = value()?.as_sql(false);
            // A literal is signed, so `? - 1` would no longer fail for 0. LIMIT takes no expression.
            Some(if is_unsigned && !is_limit { format!("CAST({number} AS UNSIGNED)") } else { number })
        }
        MYSQL_TYPE_FLOAT => double(rest.checked_eat_f32_le()?.into()),
        MYSQL_TYPE_DOUBLE => double(rest.checked_eat_f64_le()?),
        MYSQL_TYPE_NEWDECIMAL => decimal(str::from_utf8(rest.checked_eat_lenenc_str()?).ok()?),
        MYSQL_TYPE_DATE | MYSQL_TYPE_DATETIME | MYSQL_TYPE_TIMESTAMP | MYSQL_TYPE_TIME => match value()? {
            Value::Date(year, month @ 1..=12, day @ 1..=31, hours, minutes, seconds, micros) => {
                let date = format!("{year:04}-{month:02}-{day:02}");
                Some(match kind {
                    MYSQL_TYPE_DATE => format!("DATE '{date}'"),
                    _ => format!("TIMESTAMP '{date} {}'", clock(hours.into(), minutes, seconds, micros)?),
                })
            }
            Value::Time(is_negative, days, hours, minutes, seconds, micros) => {
                let clock = clock(24 * u64::from(days) + u64::from(hours), minutes, seconds, micros)?;
                Some(format!("TIME '{}{clock}'", if is_negative { "-" } else { "" }))
            }
            // `sql_mode` decides about a date with a zero in it otherwise than about such a parameter.
            _ => None,
        },
        MYSQL_TYPE_VARCHAR | MYSQL_TYPE_VAR_STRING | MYSQL_TYPE_STRING => {
            string(str::from_utf8(rest.checked_eat_lenenc_str()?).ok()?, dialect)
        }
        MYSQL_TYPE_TINY_BLOB | MYSQL_TYPE_MEDIUM_BLOB | MYSQL_TYPE_LONG_BLOB | MYSQL_TYPE_BLOB => {
            Some(format!("x'{}'", hex::encode(rest.checked_eat_lenenc_str()?)))
        }
        _ => None,
    }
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

fn clock(hours: u64, minutes: u8, seconds: u8, micros: u32) -> Option<String> {
    let fraction = if micros == 0 { String::new() } else { format!(".{micros:06}") };
    (hours <= 838 && micros < 1_000_000).then(|| format!("{hours:02}:{minutes:02}:{seconds:02}{fraction}"))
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
    use super::ColumnType::*;
    use super::*;
    use crate::sql::ServerVersion;

    const DIALECT: Dialect = Dialect::new(ServerVersion::new(10, 11, 19));

    fn execute(nulls: u8, types: &[u8], values: &[u8]) -> Vec<u8> {
        [&[EXECUTE, 1, 0, 0, 0, 0, 1, 0, 0, 0, nulls, 1], types, values].concat()
    }

    #[test]
    fn a_value_becomes_a_literal_of_its_type_or_none() {
        for (kind, value, literal) in [
            ((MYSQL_TYPE_TINY, 0), &[0xFF][..], Some("(-1)")),
            ((MYSQL_TYPE_TINY, UNSIGNED), &[0xFF], Some("CAST(255 AS UNSIGNED)")),
            ((MYSQL_TYPE_LONGLONG, 0), &i64::MAX.to_le_bytes(), Some("9223372036854775807")),
            ((MYSQL_TYPE_FLOAT, 0), &0.1_f32.to_le_bytes(), Some("1.0000000149011612e-1")),
            ((MYSQL_TYPE_DOUBLE, 0), &2_f64.to_le_bytes(), Some("2e0")),
            ((MYSQL_TYPE_DOUBLE, 0), &f64::NAN.to_le_bytes(), None),
            ((MYSQL_TYPE_NEWDECIMAL, 0), b"\x041.50", Some("1.50")),
            ((MYSQL_TYPE_NEWDECIMAL, 0), b"\x031;2", None),
            ((MYSQL_TYPE_DATE, 0), &[4, 0xE8, 7, 2, 29], Some("DATE '2024-02-29'")),
            ((MYSQL_TYPE_DATE, 0), &[0], None),
            ((MYSQL_TYPE_DATETIME, 0), &[4, 0xE8, 7, 2, 29], Some("TIMESTAMP '2024-02-29 00:00:00'")),
            ((MYSQL_TYPE_TIME, 0), &[12, 1, 2, 0, 0, 0, 1, 2, 3, 4, 0, 0, 0], Some("TIME '-49:02:03.000004'")),
            ((MYSQL_TYPE_STRING, 0), b"\x04'\\\0?", Some(r"'''\\\0?'")),
            ((MYSQL_TYPE_STRING, 0), b"\x01\xFF", None),
            ((MYSQL_TYPE_BLOB, 0), b"\x02\xFF'", Some("x'ff27'")),
            ((MYSQL_TYPE_LONG, 0), &[1, 0], None),
            ((MYSQL_TYPE_TIME2, 0), &[0], None),
            ((MYSQL_TYPE_LONGLONG, UNSIGNED), &[0xFF; 8], Some("CAST(18446744073709551615 AS UNSIGNED)")),
            ((MYSQL_TYPE_TINY, 0), &[1, 0], None),
        ] {
            let text = text_with_values("DO ?", &execute(0, &[kind.0 as u8, kind.1], value), DIALECT);
            assert_eq!(text, literal.map(|literal| format!("DO {literal}")));
        }
    }

    #[test]
    fn a_literal_means_what_its_placeholder_did() {
        let null_and_five = execute(1, &[MYSQL_TYPE_LONG as u8, 0, MYSQL_TYPE_TINY as u8, UNSIGNED], &[5]);
        for (text, expected) in [
            ("UPDATE t SET a=?, b='?' ORDER BY c LIMIT?", Some("UPDATE t SET a=NULL, b='?' ORDER BY c LIMIT 5")),
            ("INSERT INTO t SELECT ?, a FROM u GROUP BY ?", None),
            ("INSERT INTO t SELECT ? 'a', ?", None),
        ] {
            assert_eq!(text_with_values(text, &null_and_five, DIALECT).as_deref(), expected);
        }
    }
}
