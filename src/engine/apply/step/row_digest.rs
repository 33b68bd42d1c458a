//! SQL expressions that stand for the stored values of a row, so that two readings of it can be compared.

use crate::ddl::model::Column;
use crate::ddl::rewrite::safe_conversions::stored;
use crate::sql::quote_name;

/// An expression that differs wherever the stored values of these columns do.
pub(crate) fn row_text<'c>(columns: impl Iterator<Item = &'c Column>) -> String {
    let part =
        |column: &Column| format!(", QUOTE(CAST({} AS BINARY))", stored(&column.data_type, &quote_name(&column.name)));
    format!("CONCAT_WS(',', NULL{})", String::from_iter(columns.map(part)))
}

/// A checksum of these columns of a row. No value is copied for it, so it may be longer than `max_allowed_packet` allows.
/// Callers add these up. CRC32 is linear, so its sum would survive some exchanges of values between rows.
pub(crate) fn row_digest<'c>(columns: impl Iterator<Item = &'c Column>) -> String {
    let part = |column: &Column| format!(", IFNULL(MD5({}), -1)", stored(&column.data_type, &quote_name(&column.name)));
    format!("CAST(CONV(LEFT(MD5(CONCAT_WS(',', 0{})), 15), 16, 10) AS UNSIGNED)", String::from_iter(columns.map(part)))
}
