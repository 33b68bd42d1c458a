//! The values of a partition, as far as they can be compared here.

use std::cmp::Ordering;

use crate::sql::{Dialect, Token, TokenKind, tokens, unquote};

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) enum Bound {
    /// MAXVALUE
    Max,
    /// DEFAULT
    Rest,
    Null,
    Number(i128),
    Text(String),
    /// Whatever has to be computed by a server.
    Unknown,
}

/// Reads `LESS THAN (10)`, `IN (1, 2)`, or what stands in the parentheses; `None` where it is not known.
pub(super) fn bounds(values: &str, dialect: Dialect) -> Option<Vec<Bound>> {
    let all = tokens(values, dialect);
    let head = |token: &&Token| ["LESS", "THAN", "IN"].iter().any(|word| token.is_word(values, word));
    let mut rest = &all[all.iter().take_while(head).count()..];
    if let [first, inside @ .., last] = rest
        && rest.len() < all.len()
        && first.kind == TokenKind::Punct(b'(')
        && last.kind == TokenKind::Punct(b')')
    {
        rest = inside;
    }
    let mut found = Vec::new();
    let mut depth = 0_usize;
    let mut from = 0;
    for (index, token) in rest.iter().enumerate() {
        match token.kind {
            TokenKind::Punct(b'(') => depth += 1,
            TokenKind::Punct(b')') => depth = depth.saturating_sub(1),
            TokenKind::Punct(b',') if depth == 0 => {
                found.push(bound(values, &rest[from..index], dialect));
                from = index + 1;
            }
            _ => {}
        }
    }
    found.push(bound(values, &rest[from..], dialect));
    (!rest.is_empty()).then_some(found)
}

fn bound(text: &str, tokens: &[Token], dialect: Dialect) -> Bound {
    let value = |token: &Token| unquote(token.text(text), token.kind, dialect).into_owned();
    match tokens {
        [one] if one.is_word(text, "MAXVALUE") => Bound::Max,
        [one] if one.is_word(text, "DEFAULT") => Bound::Rest,
        [one] if one.is_word(text, "NULL") => Bound::Null,
        [one] if one.kind == TokenKind::String => Bound::Text(value(one)),
        [function, open, day, close]
            if function.is_word(text, "TO_DAYS")
                && open.kind == TokenKind::Punct(b'(')
                && day.kind == TokenKind::String
                && close.kind == TokenKind::Punct(b')') =>
        {
            to_days(&value(day)).map_or(Bound::Unknown, Bound::Number)
        }
        _ => sum(text, tokens).map_or(Bound::Unknown, Bound::Number),
    }
}

/// `10`, `-3`, `5 + 10`.
fn sum(text: &str, tokens: &[Token]) -> Option<i128> {
    let (mut total, mut sign, mut wanted) = (0_i128, 1, true);
    for token in tokens {
        match token.kind {
            TokenKind::Punct(b'-') => sign = if wanted { -sign } else { -1 },
            TokenKind::Punct(b'+') => sign = if wanted { sign } else { 1 },
            TokenKind::Number if wanted => {
                total = total.checked_add(sign * token.text(text).parse::<i128>().ok()?)?;
                wanted = false;
                continue;
            }
            _ => return None,
        }
        wanted = true;
    }
    (!wanted).then_some(total)
}

/// Days since the year 0, as TO_DAYS counts them.
fn to_days(day: &str) -> Option<i128> {
    let mut parts = day.split(' ').next()?.split('-').map(|part| part.parse::<i128>().ok());
    let (year, month, day) = (parts.next()??, parts.next()??, parts.next()??);
    if !(1..=12).contains(&month) || !(1..=31).contains(&day) || parts.next().is_some() || year < 1000 {
        return None;
    }
    let (year, shift) = if month <= 2 { (year - 1, 0) } else { (year, (month * 4 + 23) / 10) };
    let whole_years = if month <= 2 { year + 1 } else { year };
    Some(365 * whole_years + 31 * (month - 1) + day - shift + year / 4 - (year / 100 + 1) * 3 / 4)
}

/// Whether one list of values is below the other; `None` where only a server can decide.
pub(super) fn below(one: &[Bound], other: &[Bound]) -> Option<bool> {
    for (low, high) in one.iter().zip(other) {
        let order = match (low, high) {
            (Bound::Max, Bound::Max) => Ordering::Equal,
            (Bound::Max, _) => Ordering::Greater,
            (_, Bound::Max) => Ordering::Less,
            (Bound::Number(low), Bound::Number(high)) => low.cmp(high),
            // Days of the same form; other texts go by their collation.
            (Bound::Text(low), Bound::Text(high)) if same_form(low, high) => low.cmp(high),
            _ => return None,
        };
        if order != Ordering::Equal {
            return Some(order == Ordering::Less);
        }
    }
    (one.len() == other.len()).then_some(false)
}

/// Whether both have digits and signs in the same places.
fn same_form(one: &str, other: &str) -> bool {
    let sign = |(a, b): (u8, u8)| a.is_ascii_digit() && b.is_ascii_digit() || a == b && !a.is_ascii_alphanumeric();
    one.len() == other.len() && one.len() >= 10 && one.bytes().zip(other.bytes()).all(sign)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sql::ServerVersion;

    #[test]
    fn reads_and_compares_values() {
        let read = |text| bounds(text, Dialect::new(ServerVersion::new(10, 11, 19))).unwrap();
        // As SHOW CREATE TABLE has them for TO_DAYS('2025-01-01') and TO_DAYS('2024-02-29').
        assert_eq!(read("TO_DAYS('2025-01-01')"), [Bound::Number(739_617)]);
        assert_eq!(read("TO_DAYS('2024-02-29')"), [Bound::Number(739_310)]);
        assert_eq!(read("IN (1, -2, NULL)"), [Bound::Number(1), Bound::Number(-2), Bound::Null]);
        for (low, high, expected) in [
            ("LESS THAN (10)", "5 + 10", Some(true)),
            ("LESS THAN (10)", "10", Some(false)),
            ("LESS THAN MAXVALUE", "10", Some(false)),
            ("LESS THAN (10,MAXVALUE)", "10, 5", Some(false)),
            ("LESS THAN ('2025-01-01')", "'2026-01-01'", Some(true)),
            ("LESS THAN ('b')", "'a'", None),
            ("LESS THAN (10)", "UNIX_TIMESTAMP('2025-01-01')", None),
        ] {
            assert_eq!(below(&read(low), &read(high)), expected, "{low} {high}");
        }
    }
}
