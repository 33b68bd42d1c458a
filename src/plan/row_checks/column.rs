//! Row checks for values that a column's new definition would refuse, truncate or lose.

use super::source::Source;
use super::{DataCheck, data_check_where, nulls};
use crate::ddl::model::{BaseType, Column, ColumnType};
use crate::ddl::rewrite::safe_conversions::{
    is_bytes, is_name, is_text, is_wide, literal, member_places, not_a_timestamp_sql,
};
use crate::reason_code::RowDefect;
use crate::sql::quote_name;

/// Adds the row checks for a column that is redefined from `old` to `new`. `source` is its table before the change.
pub(super) fn add_column_checks(old: &Column, new: &Column, source: Source<'_>, checks: &mut Vec<DataCheck>) {
    if new.generated.is_some() {
        return;
    }
    let name = old.name.as_str();
    let quoted = quote_name(name);
    let mut ask = |code, what: String, condition: String| {
        checks.push(data_check_where(&source, code, what, &[name], true, &condition))
    };
    if let Some(characters) = longest_text(&new.data_type)
        && longest_text(&old.data_type).is_none_or(|before| before > characters)
    {
        let text = length_checked_expression(&old.data_type, &new.data_type, &quoted);
        ask(
            RowDefect::TooLong,
            format!("values of `{name}` over {characters} characters"),
            format!("CHAR_LENGTH({text}) > {characters}"),
        );
    }
    // UUID and INET values have their own binary form, so the checks of byte length and numeric range do not apply.
    let is_packed = matches!(old.data_type.base, BaseType::Uuid | BaseType::Inet4 | BaseType::Inet6);
    if let Some(bytes) = longest_bytes(&new.data_type).filter(|_| !is_packed)
        && most_bytes(&old.data_type, &new.data_type).is_none_or(|before| before > bytes)
    {
        let stored = match new.data_type.charset.as_deref().filter(|charset| is_name(charset)) {
            Some(charset) if new.data_type.base.is_text() => format!("CONVERT({quoted} USING {charset})"),
            _ => quoted.clone(),
        };
        ask(
            RowDefect::TooLong,
            format!("values of `{name}` over {bytes} bytes"),
            format!("LENGTH({stored}) > {bytes}"),
        );
    }
    if let Some((what, condition)) = out_of_range(&old.data_type, &new.data_type, &quoted).filter(|_| !is_packed) {
        let junk = non_numeric_condition(&old.data_type, &new.data_type, &quoted);
        let what = if junk.is_some() { format!("{what}, or not written as such a number") } else { what };
        let condition = junk.map_or(condition.clone(), |junk| format!("{condition} OR {junk}"));
        ask(RowDefect::OutOfRange, format!("values of `{name}` {what}"), condition);
    }
    if let Some(charset) = narrower_charset(&old.data_type, &new.data_type) {
        // A character that the new character set lacks becomes `?`, so it does not survive a round trip.
        ask(
            RowDefect::InvalidCharacters,
            format!("values of `{name}` that {charset} cannot hold"),
            format!(
                "BINARY CONVERT(CONVERT({quoted} USING {charset}) USING utf8mb4) <> BINARY CONVERT({quoted} USING utf8mb4)"
            ),
        );
    }
    // When it converts ENUM or SET members to a wide character set, the server misreads them and matches no value (10.11.19).
    let misread = is_wide(&new.data_type) && !is_wide(&old.data_type);
    let members = &new.data_type.members;
    let gone: Vec<&String> =
        old.data_type.members.iter().filter(|member| misread || !members.contains(member)).collect();
    if !gone.is_empty() && !new.data_type.members.is_empty() {
        // Members are compared in the new collation.
        let unknown = |text: &str| match misread {
            true => String::new(),
            false => format!(" AND {} = 0", member_places(&new.data_type, text)),
        };
        let condition = if old.data_type.base == BaseType::Set {
            let names = gone.iter().map(|member| literal(member));
            let each: Vec<String> =
                names.map(|name| format!("FIND_IN_SET({name}, {quoted}){}", unknown(&name))).collect();
            each.join(" OR ")
        } else {
            format!("{quoted} + 0 <> 0{}", unknown(&quoted))
        };
        let what = match misread {
            true => format!("values of `{name}`, which the server cannot convert to this character set"),
            false => format!("values of `{name}` that are no longer members"),
        };
        ask(RowDefect::MembersInUse, what, condition);
    }
    if let Some((what, condition)) = invalid_values(&old.data_type, &new.data_type, &quoted) {
        let found = data_check_where(
            &source,
            RowDefect::InvalidValues,
            format!("values of `{name}` {what}"),
            &[name],
            true,
            &condition,
        );
        // The session's time zone decides on the range of a TIMESTAMP, and its `sql_mode` on what is a date.
        checks.push(DataCheck { as_written: found.blind.is_none(), ..found });
    }
    // Without a clustered key, each node would assign AUTO_INCREMENT values in its own row order.
    let keyless = source.table.is_some_and(|table| table.clustered_key().is_none());
    if keyless && new.auto_increment && !old.auto_increment {
        let what = format!("rows without a number in `{name}`, which each node would number for itself,");
        checks.push(data_check_where(
            &source,
            RowDefect::Unnumbered,
            what,
            &[name],
            true,
            &format!("IFNULL({quoted}, 0) = 0"),
        ));
    // A TIMESTAMP needs no check for NULLs: they become the time of the statement.
    } else if old.nullable && !new.nullable && new.data_type.base != BaseType::Timestamp {
        checks.push(nulls(name, &source));
    }
}

/// The expression whose length the server checks: it converts bytes to characters first, and may silently trim trailing blanks.
fn length_checked_expression(old: &ColumnType, new: &ColumnType, quoted: &str) -> String {
    let text = match new.charset.as_deref().filter(|charset| is_name(charset)) {
        Some(charset) if is_bytes(&old.base) => format!("CONVERT({quoted} USING {charset})"),
        _ => quoted.to_owned(),
    };
    let has_blanks = is_text(&old.base) && old.base != BaseType::Char || is_bytes(&old.base);
    let cuts = new.base == BaseType::Char || old.base != BaseType::VarChar || old.charset != new.charset;
    if has_blanks && cuts { format!("RTRIM({text})") } else { text }
}

/// The values of `quoted` that are certainly invalid for type `new`, as a description and a condition. The server refuses some
/// more.
fn invalid_values(old: &ColumnType, new: &ColumnType, quoted: &str) -> Option<(String, String)> {
    use BaseType as T;
    let kind = new.base.name().to_uppercase();
    let (text, number) = (is_text(&old.base), old.base.is_integer());
    let no_time = |cast: &str| {
        let letters = if text { format!(" OR {quoted} REGEXP '[[:alpha:]][[:space:]]*$'") } else { String::new() };
        format!("CONCAT(CAST({quoted} AS {cast})) IS NULL{letters}")
    };
    let condition = match &new.base {
        T::Timestamp if matches!(old.base, T::Date | T::DateTime) => {
            not_a_timestamp_sql(&format!("CAST({quoted} AS DATETIME(6))"))
        }
        T::Timestamp if text || number => {
            format!("{} OR {}", no_time("DATETIME"), not_a_timestamp_sql(&format!("CAST({quoted} AS DATETIME(6))")))
        }
        T::Date | T::DateTime if text || number => no_time("DATETIME"),
        T::Time if text => no_time("TIME"),
        T::Float | T::Double => non_numeric_condition(old, new, quoted)?,
        T::Uuid | T::Inet4 | T::Inet6 if text => format!("CAST({quoted} AS {kind}) IS NULL"),
        // The server takes a numeric string as the ordinal of a member.
        T::Enum | T::Set if text && !is_wide(old) && !is_wide(new) => {
            let filled = if new.base == T::Set { format!(" AND LENGTH(RTRIM({quoted})) > 0") } else { String::new() };
            let condition =
                format!("{} = 0 AND {quoted} NOT REGEXP '^[[:space:]]*[-+]?[0-9]+ *$'", member_places(new, quoted));
            return Some((
                format!("that are no members of the {kind}"),
                format!("{quoted} IS NOT NULL AND {condition}{filled}"),
            ));
        }
        base if is_text(base) && is_bytes(&old.base) => {
            let charset = new.charset.as_deref().filter(|charset| matches!(*charset, "utf8mb3" | "utf8mb4"))?;
            let condition = format!("NOT (CAST(CONVERT({quoted} USING {charset}) AS BINARY) <=> {quoted})");
            return Some((format!("that are no text in {charset}"), condition));
        }
        _ => return None,
    };
    Some((format!("that no {kind} holds"), format!("{quoted} IS NOT NULL AND ({condition})")))
}

/// The values of the expression `value` that are too long or out of range for a type: reason code, description and condition.
pub(super) fn misfits(data_type: &ColumnType, value: &str) -> Option<(RowDefect, String, String)> {
    if let Some(characters) = longest_text(data_type) {
        let condition = format!("CHAR_LENGTH({value}) > {characters}");
        return Some((RowDefect::TooLong, format!("over {characters} characters"), condition));
    }
    let (low, high) = integer_range(data_type)?;
    Some((RowDefect::OutOfRange, format!("outside {low} to {high}"), format!("{value} < {low} OR {value} > {high}")))
}

/// The length limit of CHAR or VARCHAR, in characters.
fn longest_text(data_type: &ColumnType) -> Option<u64> {
    match data_type.base {
        BaseType::Char => Some(data_type.length.unwrap_or(1)),
        BaseType::VarChar => data_type.length,
        // No other type has a limit in characters. Numbers, dates and addresses are usually shorter than declared; the server
        // decides.
        _ => None,
    }
}

/// The length limit of a TEXT, BLOB or binary type, in bytes.
fn longest_bytes(data_type: &ColumnType) -> Option<u64> {
    match data_type.base {
        BaseType::TinyText | BaseType::TinyBlob => Some((1 << 8) - 1),
        BaseType::Text | BaseType::Blob => Some((1 << 16) - 1),
        BaseType::MediumText | BaseType::MediumBlob => Some((1 << 24) - 1),
        BaseType::Binary | BaseType::VarBinary => data_type.length,
        _ => None,
    }
}

/// The most bytes that a value of `old` can have after conversion to `new`; `None` where no useful limit is known.
fn most_bytes(old: &ColumnType, new: &ColumnType) -> Option<u64> {
    match old.base {
        BaseType::Char | BaseType::VarChar => old.length?.checked_mul(4),
        // The same characters may take more bytes in another character set.
        _ if old.base.is_text() && old.charset != new.charset => longest_bytes(old)?.checked_mul(4),
        _ => longest_bytes(old),
    }
}

/// Which values of `quoted` a number of type `new` does not hold, in words and as a condition; `None` where all values of
/// `old` fit. What has more decimals than the new type is rounded before it is compared, as the server does.
fn out_of_range(old: &ColumnType, new: &ColumnType, quoted: &str) -> Option<(String, String)> {
    // Convert a time to a number first, or the server would round it and compare the bounds as times.
    let is_time = matches!(old.base, BaseType::Date | BaseType::DateTime | BaseType::Timestamp | BaseType::Time);
    let quoted = &if is_time { format!("TRUNCATE({quoted} + 0, 0)") } else { quoted.to_owned() };
    if new.base == BaseType::Decimal {
        // ABS overflows on the smallest BIGINT, so make the value a DECIMAL first.
        let quoted = if old.base == BaseType::BigInt { &format!("({quoted} + 0.0)") } else { quoted };
        let (digits, decimals) = digits(new);
        let fits = match old.base {
            BaseType::Decimal => {
                let (old_digits, old_decimals) = self::digits(old);
                // Rounding may carry into one more digit.
                old_digits < digits || old_digits == digits && old_decimals <= decimals
            }
            _ => integer_range(old).is_some_and(|(low, high)| digits > 38 || low.abs().max(high) < 10_i128.pow(digits)),
        };
        if fits && (old.unsigned || !new.unsigned) {
            return None;
        }
        let negative = if new.unsigned { format!(" OR {quoted} < 0") } else { String::new() };
        let unsigned = if new.unsigned { " UNSIGNED" } else { "" };
        let bound = format!("1{}", "0".repeat(digits as usize));
        return Some((
            format!("that DECIMAL({},{decimals}){unsigned} does not hold", digits + decimals),
            format!("ROUND(ABS({quoted}), {decimals}) >= {bound}{negative}"),
        ));
    }
    // The server silently stores the nearest BIGINT for any FLOAT.
    let (low, high) = integer_range(new).filter(|_| (&old.base, &new.base) != (&BaseType::Float, &BaseType::BigInt))?;
    let reach = match old.base {
        // Rounding may carry into one more digit.
        BaseType::Decimal => {
            10_i128.checked_pow(digits(old).0).map(|most| (if old.unsigned { 0 } else { -most }, most))
        }
        _ => integer_range(old),
    };
    if reach.is_some_and(|(old_low, old_high)| old_low >= low && old_high <= high) {
        return None;
    }
    let rounded = if old.base.is_integer() { quoted.to_owned() } else { format!("ROUND({quoted})") };
    Some((format!("outside {low} to {high}"), format!("{rounded} < {low} OR {rounded} > {high}")))
}

/// The condition for texts that are no number of type `new`: compared with numbers they count as 0, but the server refuses them
/// (10.11.19).
fn non_numeric_condition(old: &ColumnType, new: &ColumnType, quoted: &str) -> Option<String> {
    let digits = if new.base.is_integer() { "[0-9]+" } else { "([0-9]+[.]?[0-9]*|[.][0-9]+)([eE][-+]?[0-9]+)?" };
    // An empty TEXT silently becomes 0, unlike an empty VARCHAR.
    let filled = if old.base.is_text() { format!(" AND LENGTH({quoted}) > 0") } else { String::new() };
    (is_text(&old.base) && !is_wide(old))
        .then(|| format!("{quoted} NOT REGEXP '^[[:space:]]*[-+]?{digits}[[:space:]]*$'{filled}"))
}

/// Digits of a DECIMAL before and after its point.
fn digits(data_type: &ColumnType) -> (u32, u32) {
    let decimals = data_type.decimals.unwrap_or(0);
    let all = u32::try_from(data_type.length.unwrap_or(10)).unwrap_or(u32::MAX);
    // The server's widest DECIMAL has 65 digits.
    (all.saturating_sub(decimals).min(65), decimals)
}

/// The smallest and the largest value of an integer type.
fn integer_range(data_type: &ColumnType) -> Option<(i128, i128)> {
    let bits = match data_type.base {
        BaseType::TinyInt => 8,
        BaseType::SmallInt => 16,
        BaseType::MediumInt => 24,
        BaseType::Int => 32,
        BaseType::BigInt => 64,
        _ => return None,
    };
    Some(if data_type.unsigned { (0, (1 << bits) - 1) } else { (-(1 << (bits - 1)), (1 << (bits - 1)) - 1) })
}

/// The new character set, where it may lack characters of the old one.
fn narrower_charset<'a>(old: &ColumnType, new: &'a ColumnType) -> Option<&'a str> {
    const UNICODE: [&str; 4] = ["utf8mb4", "utf16", "utf16le", "utf32"];
    let charset = new.charset.as_deref()?;
    let same = old.charset.as_deref() == Some(charset);
    (!same && is_name(charset) && charset != "binary" && !UNICODE.contains(&charset) && old.base.has_charset())
        .then_some(charset)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::tests::data_type;

    #[test]
    fn trailing_blanks_do_not_count_where_the_server_trims_them() {
        for (old, new, expected) in [
            ("VARCHAR(9)", "VARCHAR(5)", "c"),
            ("CHAR(9)", "CHAR(5)", "c"),
            ("VARCHAR(9)", "CHAR(5)", "RTRIM(c)"),
            ("TEXT", "VARCHAR(5)", "RTRIM(c)"),
            ("VARCHAR(9) CHARSET latin1", "VARCHAR(5)", "RTRIM(c)"),
            ("BLOB", "VARCHAR(5)", "RTRIM(CONVERT(c USING utf8mb4))"),
        ] {
            assert_eq!(length_checked_expression(&data_type(old), &data_type(new), "c"), expected, "{old} to {new}");
        }
    }

    #[test]
    fn texts_and_numbers_are_checked_before_they_become_dates() {
        for old in ["VARCHAR(20)", "BIGINT"] {
            for new in ["DATE", "TIMESTAMP"] {
                let (_, condition) = invalid_values(&data_type(old), &data_type(new), "c").unwrap();
                assert!(condition.contains("CONCAT(CAST(c AS DATETIME)) IS NULL"), "{old} to {new}: {condition}");
            }
        }
    }

    #[test]
    fn a_text_grows_only_in_another_character_set() {
        let bytes = |old| most_bytes(&data_type(old), &data_type("TEXT"));
        assert_eq!(["TINYTEXT", "TINYBLOB", "TINYTEXT CHARSET latin1"].map(bytes), [255, 255, 1020].map(Some));
    }

    #[test]
    fn a_text_must_be_a_member_of_its_new_enum() {
        let (what, _) = invalid_values(&data_type("VARCHAR(9)"), &data_type("ENUM('a')"), "c").unwrap();
        assert_eq!(what, "that are no members of the ENUM");
    }
}
