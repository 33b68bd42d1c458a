//! Whether a column's new type holds every value of the old one, and what the server does with those that it does not.

use crate::ddl::ast::BaseType;
use crate::ddl::classify::type_change::capacity;
use crate::ddl::model::{ColumnType, bytes_per_character};

/// What becomes of the values of a column whose type changes, once the rows are copied. Measured on 10.11.19
/// (`tests/live/loss.rs`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fit {
    /// The new type holds every value of the old one.
    Whole,
    /// It does not hold some values. Under a strict `sql_mode` the server refuses the statement; otherwise, and with
    /// IGNORE, it cuts them.
    Refused,
    /// It holds some values in part only, and the server cuts them under every `sql_mode`: decimals, fractions of a second,
    /// the time of a date.
    Cut,
}

/// From the old type to the new one. What is not known here counts as [`Fit::Refused`].
pub fn fit(old: &ColumnType, new: &ColumnType) -> Fit {
    if old.base == new.base && old.length == new.length && old.decimals == new.decimals {
        let same = old.unsigned == new.unsigned && old.members == new.members && old.charset == new.charset;
        if same {
            return Fit::Whole;
        }
    }
    // One kind of geometry is never made into another: the server refuses it under every sql_mode.
    if old.base.is_geometry() && new.base.is_geometry() {
        return Fit::Whole;
    }
    if let Some(to) = NumberRange::of(new) {
        return match NumberRange::of(old).or_else(|| NumberRange::of_temporal(old)) {
            Some(from) => from.fit_into(to),
            None if is_string(&old.base) && new.base == BaseType::Decimal => Fit::Cut,
            // A member becomes its number.
            None if matches!(old.base, BaseType::Enum | BaseType::Set) => Fit::Cut,
            None => Fit::Refused,
        };
    }
    if is_temporal(&new.base) {
        return fit_into_temporal(old, new);
    }
    if !new.members.is_empty() {
        // A number becomes the member at that position.
        if old.base.is_numeric() {
            return Fit::Cut;
        }
        let gone = old.members.iter().any(|member| !new.members.contains(member));
        let from_set = old.base == BaseType::Set && new.base == BaseType::Enum;
        return refused_if(old.members.is_empty() || gone || from_set);
    }
    if is_string(&new.base) {
        return fit_into_string(old, new);
    }
    let wider = (&old.base, &new.base) == (&BaseType::Inet4, &BaseType::Inet6);
    let same_bytes = old.base == BaseType::Binary && bytes_of(&new.base).is_some_and(|bytes| Some(bytes) == old.length);
    refused_if(!(wider || same_bytes || (old.base == new.base && old.length == new.length)))
}

const fn refused_if(refused: bool) -> Fit {
    if refused { Fit::Refused } else { Fit::Whole }
}

/// What a number type holds.
#[derive(Clone, Copy)]
struct NumberRange {
    low: i128,
    high: i128,
    /// Digits after the point; `None` for as many as fit.
    decimals: Option<u32>,
    /// FLOAT and DOUBLE: the bits of their digits.
    bits: Option<u32>,
}

/// Beyond every number of a type with a known range.
const UNBOUNDED: i128 = i128::MAX;

impl NumberRange {
    const fn whole(low: i128, high: i128) -> Self {
        Self { low, high, decimals: Some(0), bits: None }
    }

    fn of(data_type: &ColumnType) -> Option<Self> {
        let floating = |bits: u32| Self {
            low: if data_type.unsigned { 0 } else { -UNBOUNDED },
            high: UNBOUNDED,
            decimals: data_type.decimals.filter(|_| data_type.length.is_some()),
            bits: Some(bits),
        };
        Some(match data_type.base {
            ref base if base.is_integer() => {
                let (low, high) = data_type.integer_range();
                Self::whole(low, high)
            }
            BaseType::Year => Self::whole(0, 2155),
            BaseType::Bit => Self::whole(0, (1 << data_type.length.unwrap_or(1).min(64)) - 1),
            BaseType::Float => floating(24),
            BaseType::Double => floating(53),
            BaseType::Decimal => {
                let decimals = data_type.decimals.unwrap_or(0);
                let digits = u32::try_from(data_type.length.unwrap_or(10)).unwrap_or(u32::MAX).saturating_sub(decimals);
                let high = 10_i128.checked_pow(digits).map_or(UNBOUNDED, |next| next - 1);
                let low = if data_type.unsigned { 0 } else { -high };
                Self { low, high, decimals: Some(decimals), bits: None }
            }
            _ => return None,
        })
    }

    /// Dates and times as numbers: 20201231235959.
    fn of_temporal(data_type: &ColumnType) -> Option<Self> {
        let decimals = data_type.decimals.or(Some(0));
        let (low, high) = match data_type.base {
            BaseType::Date => (0, 99_991_231),
            BaseType::DateTime | BaseType::Timestamp => (0, 99_991_231_235_959),
            BaseType::Time => (-8_385_959, 8_385_959),
            _ => return None,
        };
        Some(Self { low, high, decimals, bits: None })
    }

    fn fit_into(self, to: Self) -> Fit {
        let decimals = match (self.decimals, to.decimals) {
            (_, None) => true,
            (None, Some(_)) => false,
            (Some(from), Some(to)) => from <= to,
        };
        if !decimals || !self.digits_fit(to) {
            return Fit::Cut;
        }
        refused_if(self.low < to.low || self.high > to.high)
    }

    /// Whether FLOAT or DOUBLE gives back every digit.
    fn digits_fit(self, to: Self) -> bool {
        let Some(bits) = to.bits else { return true };
        if let Some(own) = self.bits {
            return own <= bits;
        }
        let safe = if bits > 24 { 15 } else { 6 };
        let digits = self.high.to_string().len() + self.decimals.unwrap_or(0) as usize;
        digits <= safe || (self.decimals == Some(0) && self.high <= 1 << bits)
    }
}

const fn is_temporal(base: &BaseType) -> bool {
    matches!(base, BaseType::Date | BaseType::DateTime | BaseType::Timestamp | BaseType::Time)
}

fn fit_into_temporal(old: &ColumnType, new: &ColumnType) -> Fit {
    use BaseType::{Date, DateTime, Time, Timestamp};
    if is_string(&old.base) {
        return Fit::Cut;
    }
    if !is_temporal(&old.base) {
        return Fit::Refused;
    }
    let fewer = new.decimals.unwrap_or(0) < old.decimals.unwrap_or(0);
    match (&old.base, &new.base) {
        (DateTime | Timestamp | Time, Date) | (DateTime | Timestamp | Date, Time) => Fit::Cut,
        _ if fewer => Fit::Cut,
        // Years before 1970 and after 2038.
        (Date | DateTime, Timestamp) => Fit::Refused,
        _ => Fit::Whole,
    }
}

/// CHAR, VARCHAR, the TEXTs, and their binary kin.
const fn is_string(base: &BaseType) -> bool {
    base.is_text_or_blob() || base.is_sized_string()
}

fn fit_into_string(old: &ColumnType, new: &ColumnType) -> Fit {
    let (characters, bytes) = capacity(new);
    if !is_string(&old.base) {
        return refused_if(max_text_length(old).is_none_or(|longest| characters < longest || bytes < longest));
    }
    let (old_characters, old_bytes) = capacity(old);
    let shorter = if counts_characters(&new.base) {
        characters < old_characters
    } else {
        // Where one byte is a character, it may take three in another character set.
        let one_byte = |of: &ColumnType| bytes_per_character(of.charset.as_deref()) == 1;
        let grows = old.base.has_charset() && new.base.has_charset() && one_byte(old) && !one_byte(new);
        let most = if grows && old.charset.as_deref() != Some("ascii") { 3 * old_characters } else { old_bytes };
        bytes < most
    };
    refused_if(shorter || !characters_fit(old, new))
}

/// Whether the new character set has every character of the old one.
fn characters_fit(old: &ColumnType, new: &ColumnType) -> bool {
    const UNICODE: [&str; 4] = ["utf8mb4", "utf16", "utf16le", "utf32"];
    match (old.base.has_charset(), new.base.has_charset(), old.charset.as_deref(), new.charset.as_deref()) {
        // Any text is bytes, and not all bytes are text.
        (_, false, ..) => true,
        (false, true, ..) => false,
        (true, true, Some("latin1"), Some("utf8mb3" | "utf8")) => true,
        (true, true, Some(from), Some(to)) => from == to || from == "ascii" || UNICODE.contains(&to),
        // A character set that is inherited, and from where is not known, is rather the same.
        (true, true, ..) => true,
    }
}

/// Whether the limit of a type is in characters.
const fn counts_characters(base: &BaseType) -> bool {
    matches!(base, BaseType::Char | BaseType::VarChar)
}

/// The most characters that a value takes as a text; `None` where that is not known.
fn max_text_length(data_type: &ColumnType) -> Option<u64> {
    let fraction = data_type.decimals.filter(|decimals| *decimals > 0).map_or(0, |decimals| u64::from(decimals) + 1);
    let member = |member: &String| member.chars().count() as u64;
    Some(match &data_type.base {
        base if base.is_integer() => {
            let number = NumberRange::of(data_type)?;
            number.low.to_string().len().max(number.high.to_string().len()) as u64
        }
        BaseType::Decimal => data_type.length.unwrap_or(10) + 2,
        BaseType::Float | BaseType::Double => data_type.length.map_or(24, |digits| digits + 2),
        BaseType::Year => 4,
        BaseType::Date => 10,
        BaseType::Time => 10 + fraction,
        BaseType::DateTime | BaseType::Timestamp => 19 + fraction,
        BaseType::Uuid => 36,
        BaseType::Inet4 => 15,
        BaseType::Inet6 => 39,
        BaseType::Enum => data_type.members.iter().map(member).max().unwrap_or(0),
        BaseType::Set => data_type.members.iter().map(|one| member(one) + 1).sum::<u64>().saturating_sub(1),
        _ => return None,
    })
}

/// The bytes of a type that is kept in a fixed number of them.
const fn bytes_of(base: &BaseType) -> Option<u64> {
    match base {
        BaseType::Uuid | BaseType::Inet6 => Some(16),
        BaseType::Inet4 => Some(4),
        _ => None,
    }
}
