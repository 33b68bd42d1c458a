//! Whether a literal fits a column: the server stores each default once before it takes it. `sql_mode` does not matter
//! for that, but for dates (measured).

use std::net::Ipv6Addr;

use crate::ddl::ServerProfile;
use crate::ddl::ast::BaseType;
use crate::ddl::model::ColumnType;
use crate::quirk::Quirk;
use crate::sql::{ServerVersion, TokenKind, tokens, unquote};

/// What a literal says.
enum Literal {
    Number(String),
    Text(String),
    /// `b'101'`, `0b101`, `0x5`.
    Bits(u128),
    /// Bytes in hexadecimal, with a character set, a date: not looked at.
    Other,
}

fn literal(text: &str, profile: &ServerProfile) -> Literal {
    let dialect = profile.settings.dialect;
    let tokens = tokens(text, dialect);
    let plain = |text: &str| text.starts_with(|first: char| first.is_ascii_digit() || first == '.');
    let number = |text: &str| plain(text) && !text.starts_with("0x") && !text.starts_with("0b");
    match tokens.as_slice() {
        [one] if one.kind == TokenKind::Number && number(one.text(text)) => Literal::Number(one.text(text).to_owned()),
        [sign, one] if one.kind == TokenKind::Number && number(one.text(text)) => match sign.kind {
            TokenKind::Punct(b'-') => Literal::Number(format!("-{}", one.text(text))),
            TokenKind::Punct(b'+') => Literal::Number(one.text(text).to_owned()),
            _ => Literal::Other,
        },
        [one] if bits(one.text(text)).is_some() => Literal::Bits(bits(one.text(text)).unwrap_or_default()),
        [one] if one.is_word(text, "TRUE") => Literal::Number("1".to_owned()),
        [one] if one.is_word(text, "FALSE") => Literal::Number("0".to_owned()),
        many if !many.is_empty()
            && many.iter().all(|one| one.kind == TokenKind::String && one.text(text).starts_with(['\'', '"'])) =>
        {
            Literal::Text(many.iter().map(|one| unquote(one.text(text), one.kind, dialect)).collect())
        }
        _ => Literal::Other,
    }
}

fn bits(text: &str) -> Option<u128> {
    let (head, digits) = text.split_at_checked(2)?;
    match head {
        "0x" => u128::from_str_radix(digits, 16).ok(),
        "0b" => u128::from_str_radix(digits, 2).ok(),
        "b'" | "B'" => u128::from_str_radix(digits.strip_suffix('\'')?, 2).ok(),
        _ => None,
    }
}

/// Whether the server is sure to refuse a literal as the default of a column of this type.
pub(super) fn misfits(data_type: &ColumnType, written: &str, profile: &ServerProfile) -> bool {
    use BaseType as B;
    let literal = literal(written, profile);
    let is = |wrong: fn(&str) -> bool| matches!(&literal, Literal::Text(text) if wrong(text));
    match &data_type.base {
        B::TinyInt | B::SmallInt | B::MediumInt | B::Int | B::BigInt => number_misfits(&literal, |number, exact| {
            let (least, most) = data_type.integer_range();
            data_type.unsigned && number < 0.0
                || match exact {
                    Some(exact) => exact < least || exact > most,
                    // Rounded as the server does; at the ends of BIGINT a fraction shows nothing.
                    None => number.round() < least as f64 || number.round() > most as f64,
                }
        }),
        B::Decimal => number_misfits(&literal, |number, _| {
            let (digits, after) = (data_type.length.unwrap_or(10), u64::from(data_type.decimals.unwrap_or(0)));
            let power = |exponent: u64| 10_f64.powi(i32::try_from(exponent).unwrap_or(i32::MAX));
            let most = power(digits.saturating_sub(after));
            // Half a digit more than there is room for is rounded up.
            data_type.unsigned && number < 0.0 || number.abs() > (most - 0.5 / power(after)) * (1.0 + 1e-12)
        }),
        B::Float => number_misfits(&literal, |number, _| number.abs() > f64::from(f32::MAX)),
        B::Double => number_misfits(&literal, |_, _| false),
        B::Bit => bit_misfits(&literal, data_type.length.unwrap_or(1)),
        B::Char | B::VarChar | B::Binary | B::VarBinary => {
            let most = usize::try_from(data_type.length.unwrap_or(1)).unwrap_or(usize::MAX);
            match &literal {
                Literal::Text(text) if matches!(data_type.base, B::Char | B::Binary) => {
                    text.trim_end_matches(' ').chars().count() > most
                }
                Literal::Text(text) => text.chars().count() > most,
                Literal::Number(number) => number.bytes().all(|digit| digit.is_ascii_digit()) && number.len() > most,
                Literal::Bits(_) | Literal::Other => false,
            }
        }
        // 0 stands for no member at all, whatever the members are called (measured).
        B::Enum => {
            matches!(&literal, Literal::Number(number) if number == "0")
                || members_misfit(&literal, data_type, |text| vec![text])
        }
        B::Set => {
            members_misfit(
                &literal,
                data_type,
                |text| if text.is_empty() { Vec::new() } else { text.split(',').collect() },
            )
        }
        B::Date | B::DateTime | B::Timestamp => match &literal {
            Literal::Text(text) => date_misfits(text, &data_type.base, profile),
            Literal::Number(number) => date_number_misfits(number, profile),
            Literal::Bits(_) | Literal::Other => false,
        },
        B::Time => is(time_misfits),
        B::Year => number_misfits(&literal, |number, _| {
            !((0.0..=99.0).contains(&number) || (1901.0..=2155.0).contains(&number))
        }),
        B::Uuid => is(|text| {
            let digits = text.bytes().filter(u8::is_ascii_hexdigit).count();
            digits != 32 || text.bytes().any(|byte| !byte.is_ascii_hexdigit() && byte != b'-')
        }),
        B::Inet4 => is(|text| {
            let group = |group: &str| {
                !group.is_empty()
                    && group.bytes().all(|b| b.is_ascii_digit())
                    && group.parse().is_ok_and(|number: u32| number < 256)
            };
            text.split('.').count() != 4 || !text.split('.').all(group)
        }),
        // Some versions take an address of the other kind.
        B::Inet6 => is(|text| if text.contains(':') { text.parse::<Ipv6Addr>().is_err() } else { !text.contains('.') }),
        // A geometry begins with bytes that nobody types.
        base if base.is_geometry() => is(|text| text.bytes().all(|byte| (b' '..0x7f).contains(&byte))),
        _ => false,
    }
}

/// Whether it is no number, or one that is `wrong`. That gets the number, and the exact one where it is whole.
fn number_misfits(literal: &Literal, wrong: impl Fn(f64, Option<i128>) -> bool) -> bool {
    let text = match literal {
        Literal::Number(text) => text.as_str(),
        Literal::Text(text) => text.trim_matches(' '),
        Literal::Bits(_) | Literal::Other => return false,
    };
    let looks = |byte: u8| byte.is_ascii_digit() || matches!(byte, b'+' | b'-' | b'.' | b'e' | b'E');
    match text.parse::<f64>() {
        Ok(number) if text.bytes().all(looks) => wrong(number, text.parse().ok()),
        _ => true,
    }
}

/// A string counts as its bytes: '1' is 49.
fn bit_misfits(literal: &Literal, bits: u64) -> bool {
    let value: u128 = match literal {
        Literal::Number(text) => match text.parse() {
            Ok(value) => value,
            Err(_) => return false,
        },
        Literal::Text(text) if text.is_ascii() && text.len() <= 8 => {
            text.bytes().fold(0, |value, byte| value << 8 | u128::from(byte))
        }
        Literal::Bits(value) => *value,
        _ => return false,
    };
    bits < 64 && value >> bits != 0
}

/// Whether one of the names is no member. `names` cuts a text into them.
fn members_misfit(literal: &Literal, data_type: &ColumnType, names: fn(&str) -> Vec<&str>) -> bool {
    let text = match literal {
        Literal::Text(text) | Literal::Number(text) => text.as_str(),
        Literal::Bits(_) | Literal::Other => return false,
    };
    // A member that is written in hexadecimal is kept as it is written, and letters beyond ASCII may be equal to others.
    let plain = |name: &str| name.is_ascii() && !name.starts_with("0x") && !name.starts_with("x'");
    if !plain(text) || !data_type.members.iter().all(|member| plain(member)) {
        return false;
    }
    let exact = data_type.collation.as_deref().is_some_and(|name| name.ends_with("_bin") || name.ends_with("_cs"));
    let same = |member: &String, name: &str| {
        let name = name.trim_end_matches(' ');
        if exact { member == name } else { member.eq_ignore_ascii_case(name) }
    };
    names(text).into_iter().any(|name| !data_type.members.iter().any(|member| same(member, name)))
}

/// The last year of TIMESTAMP, one more than it is sure to end in. MDEV-32188 has made it longer.
fn last_timestamp(version: ServerVersion) -> u32 {
    if Quirk::LongerTimestamp.is_in(version) { 2107 } else { 2039 }
}

/// Whether a day is none: too many months or days, or a zero that `sql_mode` forbids.
fn day_misfits(year: u32, month: u32, day: u32, profile: &ServerProfile) -> bool {
    if (year, month, day) == (0, 0, 0) {
        return profile.has_mode("NO_ZERO_DATE") || profile.has_mode("TRADITIONAL");
    }
    if month == 0 || day == 0 {
        return month > 12 || day > 31 || profile.has_mode("NO_ZERO_IN_DATE") || profile.has_mode("TRADITIONAL");
    }
    let leap = year.is_multiple_of(4) && (!year.is_multiple_of(100) || year.is_multiple_of(400));
    let days = match month {
        _ if profile.has_mode("ALLOW_INVALID_DATES") => 31,
        2 if leap => 29,
        2 => 28,
        4 | 6 | 9 | 11 => 30,
        _ => 31,
    };
    month > 12 || day > days
}

/// The number that a text begins with, how many digits it has, and what follows.
fn leading_number(text: &str) -> Option<(u32, usize, &str)> {
    let digits = text.bytes().take_while(u8::is_ascii_digit).count();
    Some((text[..digits].parse().ok()?, digits, &text[digits..]))
}

/// Source: str_to_datetime() in sql-common/my_time.c; measured.
fn date_misfits(text: &str, base: &BaseType, profile: &ServerProfile) -> bool {
    let text = text.trim();
    if !text.starts_with(|first: char| first.is_ascii_digit()) {
        return true;
    }
    if text.bytes().all(|byte| byte.is_ascii_digit()) {
        // A year alone, or a year and a month, is no day.
        return text.len() < 5 || text.len() == 8 && date_number_misfits(text, profile);
    }
    let read = || {
        let (year, digits, rest) = leading_number(text)?;
        let rest = rest.strip_prefix(['-', '/', '.'])?;
        let Some((month, _, rest)) = leading_number(rest) else { return Some(true) };
        let Some(rest) = rest.strip_prefix(['-', '/', '.']) else { return rest.is_empty().then_some(true) };
        let Some((day, day_digits, rest)) = leading_number(rest) else { return Some(true) };
        // `31.12.2024` is read as the year 31, and the day 20 with something after it.
        if digits > 4 || digits < 3 && day_digits > 2 {
            return Some(true);
        }
        // A short year lacks the century, which matters for the 29th of February only.
        let short = digits < 4 && (month, day) == (2, 29);
        if !short && day_misfits(year, month, day, profile) {
            return Some(true);
        }
        let last = last_timestamp(profile.version);
        // The time zone moves the first and the last day.
        let early = (year, month) < (1969, 12);
        if *base == BaseType::Timestamp && digits == 4 && year > 0 && (early || year >= last) {
            return Some(true);
        }
        Some(*base != BaseType::Date && clock_misfits(rest))
    };
    read().unwrap_or(false)
}

/// What comes after the day.
fn clock_misfits(text: &str) -> bool {
    let Some(mut rest) = text.strip_prefix(['T', ' ']).map(str::trim_start) else { return false };
    for (most, more) in [(23, true), (59, true), (59, false)] {
        let Some((number, _, after)) = leading_number(rest) else { return !rest.is_empty() };
        if number > most {
            return true;
        }
        rest = after;
        match rest.strip_prefix(':') {
            Some(after) if more => rest = after,
            _ => break,
        }
    }
    let fraction = rest.strip_prefix('.').map(|rest| rest.trim_start_matches(|c: char| c.is_ascii_digit()));
    !fraction.unwrap_or(rest).trim().is_empty()
}

/// 20241231, or with the time after it.
fn date_number_misfits(number: &str, profile: &ServerProfile) -> bool {
    let Ok(value) = number.parse::<u64>() else { return false };
    let day = match number.len() {
        _ if value == 0 => 0,
        _ if value < 101 => return true,
        8 => value,
        14 => value / 1_000_000,
        _ => return false,
    };
    let part = |divisor: u64, size: u64| u32::try_from(day / divisor % size).unwrap_or(0);
    day_misfits(part(10_000, 10_000), part(100, 100), part(1, 100), profile)
}

fn time_misfits(text: &str) -> bool {
    let text = text.trim();
    let bare = text.strip_prefix('-').unwrap_or(text);
    if !bare.starts_with(|first: char| first.is_ascii_digit()) {
        return true;
    }
    // A day may come first.
    if bare.contains('-') {
        return false;
    }
    if bare.bytes().any(|byte| byte.is_ascii_alphabetic()) {
        return true;
    }
    let parts: Option<Vec<u32>> = bare.split(':').map(|part| part.parse().ok()).collect();
    matches!(parts.as_deref(), Some([hours, rest @ ..]) if !rest.is_empty() && (*hours > 838 || rest.iter().any(|part| *part > 59)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ddl::model::{Catalog, ColumnDefault, Settings};

    /// Each definition of a column, and whether its default misfits: `fixtures/refusals/defaults.sql` says the same of
    /// real servers.
    #[test]
    fn a_default_fits_its_type_or_does_not() {
        let profile = ServerProfile::of(ServerVersion::new(10, 11, 19));
        for (column, expected) in [
            ("tinyint DEFAULT 127.4", false),
            ("tinyint DEFAULT 127.6", true),
            ("bigint unsigned DEFAULT 18446744073709551615", false),
            ("bigint DEFAULT 9223372036854775808", true),
            ("decimal(5,2) DEFAULT 999.994", false),
            ("decimal(5,2) DEFAULT 999.999", true),
            ("varchar(3) DEFAULT 'ab' 'c'", false),
            ("varchar(3) DEFAULT 'it''s'", true),
            ("date DEFAULT '2024-02-29'", false),
            ("date DEFAULT '2023-02-29'", true),
            ("datetime DEFAULT '2024-12-31 10:00:00.123'", false),
            ("datetime DEFAULT '2024-12-31T10:00:00Z'", true),
            ("datetime DEFAULT '0000-00-00 00:00:00'", false),
            ("date DEFAULT _latin1'x'", false),
        ] {
            let create = format!("CREATE TABLE t (c {column})");
            let catalog = Catalog::from_dump(&create, Settings::of(profile.version));
            let table = catalog.table(None, "t").table().cloned().unwrap();
            let ColumnDefault::Literal(written) = &table.columns[0].default else { panic!("{column}") };
            assert_eq!(misfits(&table.columns[0].data_type, written, &profile), expected, "{column}");
        }
    }
}
