//! The changes of a column's type that a table copy may make, and what ALTER TABLE makes of each value.
//!
//! ALTER TABLE converts with other code than UPDATE, INSERT .. SELECT and triggers do: '1.5' becomes 1 or an error there and
//! 2 here, and only ALTER TABLE keeps the zeros of ZEROFILL. So this is a list of what is known to be equal.
//! `tests/live/conversion.rs` holds every entry against a real server, with untidy values.
//!
//! The SQL here reads the same under every `sql_mode` that [`unlisted_mode`] lets pass.

use crate::ddl::model::{BaseType as T, Column, ColumnDefault, ColumnType};
use crate::ddl::{Fit, fit};
use crate::sql::hex_text;

/// How the values of a column become those of another type.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Conversion {
    /// What ALTER TABLE stores, as [`stored`] reads it from the new column.
    pub value: String,
    /// An assignment of the old column stores the same. Else only an assignment of `value` does.
    pub assignable: bool,
    /// The condition for rows of which nothing is promised: they do not fit, or the two ways may differ on them.
    pub irregular: Option<String>,
}

impl Conversion {
    fn of(value: String) -> Self {
        Self { value, assignable: true, irregular: None }
    }

    fn irregular_if(self, condition: impl Into<Option<String>>) -> Self {
        let irregular = match (self.irregular, condition.into()) {
            (Some(one), Some(other)) => Some(format!("{one} OR {other}")),
            (one, other) => one.or(other),
        };
        Self { irregular, ..self }
    }
}

/// How `column`, an SQL name, gets from one type to the other; `None` where the pair is not on the list.
pub fn conversion(old: &ColumnType, new: &ColumnType, column: &str) -> Option<Conversion> {
    if holds_the_same(old, new) {
        return Some(Conversion::of(stored(new, column)));
    }
    let found = match &new.base {
        base if base.is_numeric() => to_number(old, new, column),
        base if is_text(base) => to_text(old, new, column),
        base if is_bytes(base) => to_bytes(old, new, column),
        T::Enum | T::Set => to_members(old, new, column),
        T::Date | T::DateTime | T::Timestamp | T::Time => to_time(old, new, column),
        T::Year if old.base.is_integer() && new.length != Some(2) => Some(
            Conversion::of(format!("{column} + 0"))
                .irregular_if(format!("{column} <> 0 AND {column} NOT BETWEEN 1901 AND 2155")),
        ),
        T::Bit if old.base.is_integer() || old.base == T::Bit => {
            let (number, most) = (stored(old, column), (1_u128 << new.length.unwrap_or(1).min(64)) - 1);
            Some(Conversion::of(number.clone()).irregular_if(format!("{number} NOT BETWEEN 0 AND {most}")))
        }
        T::Uuid | T::Inet4 | T::Inet6 if is_text(&old.base) || old.base == T::Binary => {
            let cast = format!("CAST({column} AS {})", new.base.name());
            Some(Conversion::of(stored(new, &cast)).irregular_if(format!("{cast} IS NULL")))
        }
        _ => None,
    }?;
    let irregular = found.irregular.map(|condition| format!("{column} IS NOT NULL AND ({condition})"));
    Some(Conversion { irregular, ..found })
}

/// An expression whose text differs wherever the stored values of a column do, in every time zone.
pub fn stored(data_type: &ColumnType, column: &str) -> String {
    match &data_type.base {
        // A FLOAT is printed with six digits only.
        T::Float | T::Double => format!("CAST({column} AS DOUBLE)"),
        T::Enum | T::Set | T::Bit => format!("CAST({column} AS UNSIGNED)"),
        // Of a zero TIMESTAMP the function gives 0 in a table, but NULL in a trigger's row.
        T::Timestamp if column.starts_with("NEW.") || column.starts_with("OLD.") => {
            format!("CAST(IF({column} IS NULL, NULL, IFNULL(UNIX_TIMESTAMP({column}), 0)) AS DECIMAL(18,6))")
        }
        T::Timestamp => format!("CAST(UNIX_TIMESTAMP({column}) AS DECIMAL(18,6))"),
        T::Uuid | T::Inet4 | T::Inet6 => format!("CAST({column} AS CHAR CHARACTER SET ascii)"),
        base if base.is_geometry() => format!("CONCAT(ST_SRID({column}), ST_ASBINARY({column}))"),
        base if data_type.zerofill || *base == T::Year => format!("({column} + 0)"),
        _ => column.to_owned(),
    }
}

/// Whether the session's time zone decides on the new values.
pub(crate) fn depends_on_zone(old: &ColumnType, new: &ColumnType) -> bool {
    (old.base == T::Timestamp) != (new.base == T::Timestamp)
}

/// Whether SHOW CREATE TABLE may print a member or the default wrongly: a character of four bytes becomes `?` there, and
/// bytes that are no text do not survive being read as text (10.11.19).
pub(crate) fn may_be_misprinted(column: &Column) -> bool {
    let data_type = &column.data_type;
    if data_type.members.is_empty() && !matches!(column.default, ColumnDefault::Literal(_)) {
        return false;
    }
    let four_bytes = matches!(data_type.charset.as_deref(), Some("utf8mb4" | "utf16" | "utf16le" | "utf32"));
    let default = match &column.default {
        ColumnDefault::Literal(text) if !data_type.base.is_text_or_blob() => text.as_str(),
        _ => "",
    };
    let mut texts = data_type.members.iter().map(String::as_str).chain([default]);
    let is_lost =
        |char: char| four_bytes && (char == '?' || char.len_utf8() == 4) || char == char::REPLACEMENT_CHARACTER;
    let is_no_text = |text: &str| {
        let bytes = text.strip_prefix("x'").and_then(|digits| hex::decode(digits.trim_end_matches('\'')).ok());
        bytes.is_some_and(|bytes| std::str::from_utf8(&bytes).is_err())
    };
    texts.any(|text| text.contains(is_lost) || is_no_text(text))
}

/// The words of `sql_mode` that change neither the conversions of this list nor how their SQL is read.
const HARMLESS_SQL_MODES: &[&str] = &[
    "ALLOW_INVALID_DATES",
    "ANSI",
    "ANSI_QUOTES",
    "ERROR_FOR_DIVISION_BY_ZERO",
    "IGNORE_BAD_TABLE_OPTIONS",
    "IGNORE_SPACE",
    "NO_AUTO_CREATE_USER",
    "NO_AUTO_VALUE_ON_ZERO",
    "NO_BACKSLASH_ESCAPES",
    "NO_DIR_IN_CREATE",
    "NO_ENGINE_SUBSTITUTION",
    "NO_UNSIGNED_SUBTRACTION",
    "NO_ZERO_DATE",
    "NO_ZERO_IN_DATE",
    "ONLY_FULL_GROUP_BY",
    "PIPES_AS_CONCAT",
    "REAL_AS_FLOAT",
    "SIMULTANEOUS_ASSIGNMENT",
    "STRICT_ALL_TABLES",
    "STRICT_TRANS_TABLES",
    "TRADITIONAL",
];

/// The words of a `sql_mode` in upper case; `None` where it is a variable or an expression, whose value only a session knows.
pub(crate) fn mode_words(sql_mode: &str) -> Option<Vec<&str>> {
    let words: Vec<&str> = sql_mode.split(',').map(str::trim).filter(|word| !word.is_empty()).collect();
    let is_word = |word: &&str| {
        *word != "DEFAULT"
            && word.starts_with(|char: char| char.is_ascii_uppercase())
            && word.chars().all(|char| char.is_ascii_alphanumeric() || char == '_')
    };
    words.iter().all(is_word).then_some(words)
}

/// A word of the `sql_mode` under which the list was not refereed.
pub(crate) fn unlisted_mode(sql_mode: &str) -> Option<&str> {
    mode_words(sql_mode)?.into_iter().find(|word| !HARMLESS_SQL_MODES.contains(word))
}

/// CHAR, VARCHAR and the TEXTs.
pub(crate) const fn is_text(base: &T) -> bool {
    base.is_text() || matches!(base, T::Char | T::VarChar)
}

/// BINARY, VARBINARY and the BLOBs.
pub(crate) const fn is_bytes(base: &T) -> bool {
    base.is_blob() || matches!(base, T::Binary | T::VarBinary)
}

/// Whether each letter takes two bytes or more.
pub(crate) fn is_wide(data_type: &ColumnType) -> bool {
    matches!(data_type.charset.as_deref(), Some("ucs2" | "utf16" | "utf16le" | "utf32"))
}

/// The types differ at most in how values are sorted, or kept on the disk.
fn holds_the_same(old: &ColumnType, new: &ColumnType) -> bool {
    *old == ColumnType { collation: old.collation.clone(), old_format: old.old_format, ..new.clone() }
}

/// The value as the number that the server takes it for; `None` for types that are none.
fn number(old: &ColumnType, column: &str) -> Option<String> {
    Some(match &old.base {
        T::Date | T::DateTime | T::Timestamp | T::Time => format!("({column} + 0)"),
        T::Year if old.length == Some(2) => return None,
        base if base.is_numeric() || matches!(base, T::Year | T::Enum | T::Set | T::Bit) => stored(old, column),
        _ => return None,
    })
}

fn to_number(old: &ColumnType, new: &ColumnType, column: &str) -> Option<Conversion> {
    let (floats, was_float) = (matches!(new.base, T::Float | T::Double), matches!(old.base, T::Float | T::Double));
    let (number, junk) = if is_text(&old.base) {
        let digits = match new.base.is_integer() {
            true => "[0-9]{1,30}",
            false => "([0-9]{1,20}([.][0-9]{0,20})?|[.][0-9]{1,20})([eE][-+]?0?[0-9])?",
        };
        let number = format!("CAST({column} AS {})", if floats { "DOUBLE" } else { "DECIMAL(65,30)" });
        (number, Some(format!("{column} NOT REGEXP '^ *[-+]?{digits} *$'")))
    } else {
        (number(old, column)?, None)
    };
    let (value, outside) = match &new.base {
        // FLOAT(m,d) rounds in a way of its own.
        T::Float | T::Double if new.decimals.is_some() || !(old.base.is_numeric() || junk.is_some()) => return None,
        T::Float => {
            (stored(new, &format!("CAST({number} AS FLOAT)")), Some(format!("{number} NOT BETWEEN -3.4e38 AND 3.4e38")))
        }
        T::Double => (stored(new, &number), None),
        T::Decimal => {
            let (digits, decimals) = (new.length.unwrap_or(10), new.decimals.unwrap_or(0));
            let bound = "0".repeat(usize::try_from(digits).ok()?.saturating_sub(decimals as usize));
            let outside = format!("ROUND(ABS(CAST({number} AS DECIMAL(65,{decimals}))), {decimals}) >= 1{bound}");
            (format!("CAST({number} AS DECIMAL({digits},{decimals}))"), Some(outside))
        }
        _ => {
            let whole = match &old.base {
                // Fractions of a second are cut, those of a DECIMAL rounded away from zero, those of a DOUBLE to an even number.
                T::DateTime | T::Timestamp | T::Time => format!("TRUNCATE({number}, 0)"),
                _ if was_float => format!("ROUND({number})"),
                _ => number.clone(),
            };
            let (value, (low, high)) = (format!("CAST({whole} AS DECIMAL(65,0))"), new.integer_range());
            let inexact = if was_float { format!(" OR ABS({number}) > 1e15") } else { String::new() };
            (value.clone(), Some(format!("{value} NOT BETWEEN {low} AND {high}{inexact}")))
        }
    };
    let may_not_fit = was_float || fit(old, new) != Fit::Whole;
    let negative = (new.unsigned && may_not_fit).then(|| format!("{number} < 0"));
    Some(Conversion::of(value).irregular_if(junk).irregular_if(outside.filter(|_| may_not_fit)).irregular_if(negative))
}

/// Whether an assignment prints a value of this type as ALTER TABLE does; `None` for types that are not on the list.
fn prints_alike(old: &ColumnType) -> Option<bool> {
    match &old.base {
        T::Year | T::Float => Some(false),
        T::Double => Some(old.decimals.is_none() && !old.zerofill),
        base if base.is_numeric() => Some(!old.zerofill),
        T::Date | T::DateTime | T::Timestamp | T::Time | T::Enum | T::Set => Some(true),
        base => (is_text(base) || is_bytes(base)).then_some(true),
    }
}

fn to_text(old: &ColumnType, new: &ColumnType, column: &str) -> Option<Conversion> {
    let assignable = matches!(old.base, T::Uuid | T::Inet4 | T::Inet6) || prints_alike(old)?;
    if is_bytes(&old.base) && is_wide(new) {
        return None;
    }
    // A plan without a cluster may not know it, and runs nothing.
    let charset = charset(new).unwrap_or("utf8mb4");
    let text = format!("CONVERT({column} USING {charset})");
    let lost = match (self::charset(old), charset) {
        _ if is_bytes(&old.base) => Some(format!("NOT (CAST({text} AS BINARY) <=> {column})")),
        (None, _) | (Some("latin1"), "utf8mb3" | "utf8mb4") | (Some("utf8mb3"), "utf8mb4") => None,
        (Some(from), to) if from == to => None,
        (Some(from), _) => {
            Some(format!("NOT (CAST(CONVERT({text} USING {from}) AS BINARY) <=> CAST(CONCAT({column}) AS BINARY))"))
        }
    };
    let value = if new.base == T::Char { format!("RTRIM({text})") } else { text.clone() };
    // The server does not know the blanks of wide characters that it may cut.
    let too_long = too_long_sql(old, new, if is_wide(old) { &text } else { &value });
    Some(Conversion { assignable, ..Conversion::of(value) }.irregular_if(lost).irregular_if(too_long))
}

fn to_bytes(old: &ColumnType, new: &ColumnType, column: &str) -> Option<Conversion> {
    let is_own_bytes = old.base == T::Uuid && new.base == T::Binary && new.length == Some(16);
    let assignable = is_own_bytes || prints_alike(old)?;
    let bytes = format!("CAST({column} AS BINARY)");
    let too_long = too_long_sql(old, new, &bytes);
    let value = match new.base {
        T::Binary => format!("CAST({bytes} AS BINARY({}))", new.length.unwrap_or(1)),
        _ => bytes,
    };
    Some(Conversion { assignable, ..Conversion::of(value) }.irregular_if(too_long))
}

fn too_long_sql(old: &ColumnType, new: &ColumnType, value: &str) -> Option<String> {
    let is_plain = !old.zerofill && !is_wide(old) && !is_wide(new) && !matches!(old.base, T::Float | T::Double);
    let counts_characters = matches!(new.base, T::Char | T::VarChar);
    if is_plain && fit(old, new) == Fit::Whole && (counts_characters || old.charset == new.charset) {
        return None;
    }
    let (characters, bytes) = crate::ddl::classify::type_change::capacity(new);
    Some(if counts_characters {
        format!("CHAR_LENGTH({value}) > {characters}")
    } else {
        format!("LENGTH({value}) > {bytes}")
    })
}

/// Members are found by their names. A number would be taken for a place in one way, and for a name in the other.
fn to_members(old: &ColumnType, new: &ColumnType, column: &str) -> Option<Conversion> {
    if !(is_text(&old.base) || matches!(old.base, T::Enum | T::Set)) || is_wide(old) || is_wide(new) {
        return None;
    }
    let places = member_places(new, column);
    let found = Conversion::of(format!("IF({column} IS NULL, NULL, {places})"));
    let lost =
        to_text(old, &ColumnType { base: T::LongText, members: Vec::new(), length: None, ..new.clone() }, column)?;
    let missing = match (&old.base, &new.base) {
        // The empty value that a lenient mode stores for a wrong one stays what it is.
        (T::Enum, T::Enum) => format!("({places} = 0) <> ({column} + 0 = 0)"),
        (_, T::Enum) => format!("{places} = 0"),
        _ => {
            let text = as_member(new, column);
            let named = format!("1 + CHAR_LENGTH({text}) - CHAR_LENGTH(REPLACE({text}, ',', ''))");
            format!("BIT_COUNT({places}) <> IF(LENGTH({column}) = 0, 0, {named})")
        }
    };
    Some(found.irregular_if(missing).irregular_if(lost.irregular))
}

/// The place of a text among the members of an ENUM, or the bits of those members of a SET that it names; 0 for none.
pub(crate) fn member_places(new: &ColumnType, column: &str) -> String {
    let (text, members) = (as_member(new, column), new.members.iter().map(|member| literal(member)));
    if new.base == T::Enum {
        return format!("FIELD({text}, {})", members.collect::<Vec<_>>().join(", "));
    }
    let bits = members.enumerate().map(|(at, member)| format!("((FIND_IN_SET({member}, {text}) > 0) << {at})"));
    format!("({})", bits.collect::<Vec<_>>().join(" | "))
}

/// The text as the new column compares it with its members.
fn as_member(new: &ColumnType, column: &str) -> String {
    let charset = charset(new).unwrap_or("utf8mb4");
    let collation = new.collation.as_deref().filter(|name| is_name(name) && *name != "binary");
    let collate = collation.map_or_else(String::new, |name| format!(" COLLATE {name}"));
    format!("RTRIM(CONVERT({column} USING {charset}){collate})")
}

fn to_time(old: &ColumnType, new: &ColumnType, column: &str) -> Option<Conversion> {
    const TIME_OF_DAY_REGEX: &str = "[0-9]{1,2}:[0-9]{2}:[0-9]{2}([.][0-9]{1,6})?";
    let decimals = new.decimals.unwrap_or(0);
    let junk = match (&old.base, &new.base) {
        (T::Timestamp, T::Timestamp) => {
            return Some(Conversion::of(format!(
                "CAST(TRUNCATE({}, {decimals}) AS DECIMAL(18,6))",
                stored(old, column)
            )));
        }
        (T::Date | T::DateTime | T::Timestamp, _) | (T::Time, T::Time) => None,
        (base, T::Time) if is_text(base) => Some(format!("{column} NOT REGEXP '^-?{TIME_OF_DAY_REGEX}$'")),
        (base, _) if is_text(base) => Some(format!(
            "{column} NOT REGEXP '^([0-9]{{8}}|[0-9]{{4}}-[0-9]{{1,2}}-[0-9]{{1,2}}([ T]{TIME_OF_DAY_REGEX})?)$'"
        )),
        (base, T::Date | T::DateTime) if base.is_integer() => {
            Some(format!("LENGTH({column} + 0) NOT IN (8, 14) OR {column} < 0"))
        }
        _ => return None,
    };
    let cast = match new.base {
        T::Date => format!("CAST({column} AS DATE)"),
        T::Time => format!("CAST({column} AS TIME({decimals}))"),
        _ => format!("CAST({column} AS DATETIME({decimals}))"),
    };
    // `IS NULL` would also hold for the zero date of a NOT NULL column.
    let invalid = format!("CONCAT({cast}) IS NULL");
    let found = match new.base {
        T::Timestamp => Conversion::of(format!("IF({cast} = 0, 0.000000, {})", stored(new, &cast)))
            .irregular_if(not_a_timestamp_sql(&cast)),
        _ => Conversion::of(cast),
    };
    Some(found.irregular_if(junk).irregular_if(invalid))
}

/// The condition for a DATETIME that no TIMESTAMP holds in the session's zone: too early, too late, or in the hour that is left
/// out when clocks go forward.
pub(crate) fn not_a_timestamp_sql(time: &str) -> String {
    format!("{time} <> 0 AND NOT (FROM_UNIXTIME(NULLIF(UNIX_TIMESTAMP({time}), 0)) <=> {time})")
}

/// A text that every `sql_mode` and every character set of a connection reads alike.
pub(crate) fn literal(text: &str) -> String {
    let is_plain = text.chars().all(|char| char == ' ' || char.is_ascii_graphic() && !matches!(char, '\'' | '\\'));
    if is_plain { format!("'{text}'") } else { hex_text(text) }
}

fn charset(data_type: &ColumnType) -> Option<&str> {
    data_type.charset.as_deref().filter(|name| is_name(name))
}

/// Whether the name of a character set or a collation may stand in a query as it is.
pub(crate) fn is_name(name: &str) -> bool {
    name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
}
