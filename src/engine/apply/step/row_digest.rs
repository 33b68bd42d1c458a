//! SQL expressions that stand for the stored values of a row, so that two readings of it can be compared.

use crate::ddl::model::Column;
use crate::ddl::rewrite::safe_conversions::stored;
use crate::sql::quote_name;

/// An expression that differs wherever the stored values of these columns do.
pub(crate) fn row_text<'c>(columns: impl Iterator<Item = &'c Column>) -> String {
    let part = |column: &Column| format!(", QUOTE(CAST({} AS BINARY))", value(column));
    format!("CONCAT_WS(',', NULL{})", String::from_iter(columns.map(part)))
}

/// A checksum of these columns of a row. No value is copied for it, so it may be longer than `max_allowed_packet` allows.
/// Stopped runs have stored these, so the formula stays.
pub(crate) fn row_digest<'c>(columns: impl Iterator<Item = &'c Column>) -> String {
    let parts = columns.map(|column| format!(", IFNULL(CRC32({}), -1)", value(column)));
    format!("CRC32(CONCAT_WS(',', 0{}))", String::from_iter(parts))
}

/// A digest to add up over rows. CRC32 is linear, so a sum of [`row_digest`] survives some exchanges of values between rows.
pub(crate) fn summable_digest<'c>(columns: impl Iterator<Item = &'c Column>) -> String {
    // A number is short and has no comma, so it needs no hash of its own.
    let parts = columns.map(|column| match column.data_type.base.is_numeric() {
        true => format!(", IFNULL(CONCAT({}), '-')", value(column)),
        false => format!(", IFNULL(MD5({}), '-')", value(column)),
    });
    format!("CAST(CONV(LEFT(MD5(CONCAT_WS(',', 0{})), 15), 16, 10) AS UNSIGNED)", String::from_iter(parts))
}

fn value(column: &Column) -> String {
    stored(&column.data_type, &quote_name(&column.name))
}
