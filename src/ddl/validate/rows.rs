//! How long the longest row of a table is.

use super::sure_charset;
use crate::ddl::ServerProfile;
use crate::ddl::ast::BaseType;
use crate::ddl::model::{Column, ColumnType, Table, bytes_per_character};

/// The longest row of any engine, in bytes. Texts and blobs count as the pointers to them.
const MAX_ROW_BYTES: u64 = 65_535;
/// What of a row InnoDB keeps in a page of 16 KiB.
const MAX_IN_PAGE_ROW_BYTES: u64 = 8_126;

/// Says where the least that a row can come to is too long. Sources: pack_fields() in sql/unireg.cc,
/// dict_index_t::rec_potentially_too_big() in InnoDB; measured.
pub(super) fn check_row_size(table: &Table, profile: &ServerProfile, flaws: &mut Vec<String>) {
    let long = |column: &Column| column.data_type.base == BaseType::VarChar && column.data_type.length > Some(16_383);
    if !profile.is_strict() && table.columns.iter().any(long) {
        // They become TEXT.
        return;
    }
    // A table in an old format takes more columns than its own format allows: they are added instantly, or with a rebuild (measured).
    let format = table.options.row_format.as_deref().unwrap_or(&profile.settings.row_format);
    // A long value is stored as a pointer; the old formats keep a prefix before it.
    let pointer = if matches!(format, "REDUNDANT" | "COMPACT") { 788 } else { 20 };
    let (mut nullable, mut row_bytes, mut page_bytes) = (0_u64, 0, 0);
    for column in table.columns.iter().filter(|column| !column.is_virtual()) {
        nullable += u64::from(column.nullable);
        row_bytes += min_bytes_in_row(table, column);
        page_bytes += min_bytes_in_page(table, column, pointer);
    }
    let nulls = nullable.div_ceil(8);
    let row = nulls + row_bytes;
    if row > MAX_ROW_BYTES {
        flaws.push(format!(
            "The longest row would have {row} bytes; {MAX_ROW_BYTES} are allowed. Make long columns TEXT or BLOB."
        ));
        return;
    }
    if !table.is_innodb() || !profile.innodb_strict_mode || profile.page_size != 16_384 {
        return;
    }
    let header = 5 + 13 + if table.primary_key().is_some() { 0 } else { 6 };
    let row = header + nulls + page_bytes;
    if row > MAX_IN_PAGE_ROW_BYTES {
        flaws.push(format!(
            "InnoDB would keep {row} bytes of a row in its page; {MAX_IN_PAGE_ROW_BYTES} fit. Make columns of up to 255 bytes fewer, or TEXT."
        ));
    }
}

/// Bytes of a character, as few as they can be and as many.
fn char_width_range(table: &Table, data_type: &ColumnType) -> (u64, u64) {
    if !data_type.base.has_charset() {
        return (1, 1);
    }
    match sure_charset(table, data_type) {
        Some(charset) => (bytes_per_character(Some(charset)), bytes_per_character(Some(charset))),
        None => (1, 4),
    }
}

/// At least how many bytes a column takes in the server's own row.
fn min_bytes_in_row(table: &Table, column: &Column) -> u64 {
    let data_type = &column.data_type;
    let (least, _) = char_width_range(table, data_type);
    let length = data_type.length.unwrap_or(0);
    match data_type.base {
        BaseType::Char | BaseType::Binary => length * least,
        BaseType::VarChar | BaseType::VarBinary => {
            let bytes = length * least;
            bytes + if bytes < 256 { 1 } else { 2 }
        }
        BaseType::TinyText | BaseType::TinyBlob => 9,
        BaseType::Text | BaseType::Blob => 10,
        BaseType::MediumText | BaseType::MediumBlob => 11,
        BaseType::LongText | BaseType::LongBlob => 12,
        _ => fixed_type_bytes(data_type),
    }
}

/// At least how many bytes InnoDB keeps of a column in the page.
fn min_bytes_in_page(table: &Table, column: &Column, pointer: u64) -> u64 {
    let data_type = &column.data_type;
    let (least, most) = char_width_range(table, data_type);
    let length = data_type.length.unwrap_or(0);
    let (shortest, longest) = match data_type.base {
        BaseType::Char if most > 1 && least > 1 => (length * least, length * most),
        BaseType::Char | BaseType::Binary if length <= 255 && most == 1 => return length,
        BaseType::Char | BaseType::VarChar | BaseType::VarBinary | BaseType::Binary => (length * least, length * most),
        ref base if base.is_text_or_blob() => (pointer, u64::MAX),
        _ => return fixed_type_bytes(data_type),
    };
    1 + if longest > 255 { shortest.min(pointer) } else { shortest }
}

/// At least how many bytes a value takes of a type whose values take as many each.
pub(super) fn fixed_type_bytes(data_type: &ColumnType) -> u64 {
    let length = data_type.length.unwrap_or(0);
    let decimals = u64::from(data_type.decimals.unwrap_or(0));
    // Nine digits take four bytes.
    let packed = |digits: u64| digits / 9 * 4 + (digits % 9).div_ceil(2);
    match data_type.base {
        BaseType::TinyInt | BaseType::Year => 1,
        BaseType::Enum | BaseType::Set => data_type.member_bytes() as u64,
        BaseType::SmallInt => 2,
        BaseType::MediumInt | BaseType::Date => 3,
        BaseType::Int | BaseType::Float | BaseType::Inet4 => 4,
        BaseType::Time => 3 + packed(decimals),
        BaseType::Timestamp => 4 + packed(decimals),
        BaseType::DateTime => 5 + packed(decimals),
        BaseType::BigInt | BaseType::Double => 8,
        BaseType::Uuid | BaseType::Inet6 => 16,
        BaseType::Bit => length / 8,
        BaseType::Decimal => packed(length.saturating_sub(decimals)) + packed(decimals),
        BaseType::Vector => length * 4,
        _ => 0,
    }
}
