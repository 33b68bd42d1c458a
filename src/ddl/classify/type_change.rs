//! Whether a column's new type can be taken without rewriting the rows.

use crate::ddl::ast::{BaseType, KeyType};
use crate::ddl::model::{Column, ColumnType, Table, bytes_per_character};

/// What becomes of the stored values.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum TypeChange {
    /// They mean the same as before.
    Same,
    /// InnoDB takes the new type as metadata.
    InEngine,
    /// They are rewritten.
    Stored,
}

/// Compares a column before and after. `before` is the table before; its keys decide what InnoDB dares to do.
///
/// Source: the server's `Field::is_equal` (field.cc) says what is the same, `ha_innobase::can_convert_string`,
/// `can_convert_varstring` and `can_convert_blob` (ha_innodb.cc) what InnoDB takes as metadata; measured.
pub(crate) fn compare(before: &Table, old: &Column, new: &Column, redundant: bool) -> TypeChange {
    let (a, b) = (&old.data_type, &new.data_type);
    // Any geometry is a GEOMETRY.
    if a.base.is_geometry() && b.base == BaseType::Geometry && a.srid == b.srid {
        return TypeChange::Same;
    }
    if a.base != b.base || old.compressed.is_some() != new.compressed.is_some() {
        return TypeChange::Stored;
    }
    let same_charset = a.charset == b.charset && a.collation == b.collation;
    match a.base {
        BaseType::TinyInt | BaseType::SmallInt | BaseType::MediumInt | BaseType::Int | BaseType::BigInt => {
            stored_unless(a.unsigned == b.unsigned)
        }
        BaseType::Decimal => {
            stored_unless(a.unsigned == b.unsigned && a.length == b.length && a.decimals == b.decimals)
        }
        // How many digits are shown is no part of what is stored (measured).
        BaseType::Float | BaseType::Double => stored_unless(a.unsigned == b.unsigned),
        BaseType::Bit | BaseType::Binary | BaseType::Vector => stored_unless(a.length == b.length),
        BaseType::Time | BaseType::DateTime | BaseType::Timestamp => {
            stored_unless(a.decimals.unwrap_or(0) == b.decimals.unwrap_or(0))
        }
        BaseType::Enum | BaseType::Set => {
            let same = |(x, y): (&String, &String)| same_member(x, y, a.collation.as_deref());
            let appended = b.members.len() >= a.members.len() && a.members.iter().zip(&b.members).all(same);
            stored_unless(same_charset && appended && a.member_bytes() == b.member_bytes())
        }
        BaseType::Char => {
            if same_charset && a.length == b.length {
                TypeChange::Same
            } else if a.length != b.length
                // There a CHAR takes as many bytes as its longest value would.
                || (redundant && bytes_per_character(a.charset.as_deref()) != bytes_per_character(b.charset.as_deref()))
            {
                TypeChange::Stored
            } else {
                collation_change(before, old, new, BlockingKeys::Primary)
            }
        }
        BaseType::VarChar => varchar_change(before, old, new, redundant),
        BaseType::VarBinary => length_change(a.length, b.length, a.length, b.length, redundant),
        _ if a.base.is_text() && !same_charset => collation_change(before, old, new, BlockingKeys::Any),
        _ if a.base.is_geometry() => stored_unless(a.srid == b.srid),
        _ => TypeChange::Same,
    }
}

const fn stored_unless(same: bool) -> TypeChange {
    if same { TypeChange::Same } else { TypeChange::Stored }
}

/// Whether the collation takes two members for the same, as the server compares them. Only letters that all collations
/// without case treat alike are looked at; others are taken to differ.
fn same_member(a: &str, b: &str, collation: Option<&str>) -> bool {
    let by_case = collation.is_some_and(|name| {
        let dotless = name.contains("turkish") && a.contains(['i', 'I']);
        name.ends_with("_ci") && !dotless
    });
    a == b || (by_case && a.is_ascii() && a.eq_ignore_ascii_case(b))
}

fn varchar_change(before: &Table, old: &Column, new: &Column, redundant: bool) -> TypeChange {
    let (a, b) = (&old.data_type, &new.data_type);
    let bytes = |data_type: &ColumnType| {
        data_type.length.map(|length| length * bytes_per_character(data_type.charset.as_deref()))
    };
    if a.charset == b.charset && a.collation == b.collation {
        return length_change(a.length, b.length, bytes(a), bytes(b), redundant);
    }
    if b.length < a.length || bytes(b) < bytes(a) {
        return TypeChange::Stored;
    }
    collation_change(before, old, new, BlockingKeys::Primary).max(length_change(
        a.length,
        b.length,
        bytes(a),
        bytes(b),
        redundant,
    ))
}

/// A VARCHAR may grow where the number of length bytes need not change: up to 255 bytes one is enough, and InnoDB
/// keeps two as soon as the column may be longer than 127 (MDEV-15563).
fn length_change(
    old: Option<u64>,
    new: Option<u64>,
    old_bytes: Option<u64>,
    new_bytes: Option<u64>,
    redundant: bool,
) -> TypeChange {
    match (old, new, old_bytes, new_bytes) {
        (Some(old), Some(new), Some(old_bytes), Some(new_bytes)) => {
            if old == new && old_bytes == new_bytes {
                TypeChange::Same
            } else if new < old || new_bytes < old_bytes {
                TypeChange::Stored
            } else if redundant || old_bytes <= 127 || new_bytes <= 255 || old_bytes > 255 {
                TypeChange::InEngine
            } else {
                TypeChange::Stored
            }
        }
        // A character set that is not known: the worst.
        _ if old == new => TypeChange::Same,
        _ => TypeChange::Stored,
    }
}

#[derive(Clone, Copy)]
enum BlockingKeys {
    Primary,
    Any,
}

/// Another collation or character set over the same bytes.
fn collation_change(before: &Table, old: &Column, new: &Column, forbidden: BlockingKeys) -> TypeChange {
    let (a, b) = (&old.data_type, &new.data_type);
    let (Some(old_set), Some(new_set)) = (a.charset.as_deref(), b.charset.as_deref()) else {
        return TypeChange::Stored;
    };
    if old_set != new_set && (old_set, new_set) != ("utf8mb3", "utf8mb4") {
        return TypeChange::Stored;
    }
    let keys = || before.keys.iter().filter(|key| key.has_column(old.id));
    if !same_specific_collation(a.collation.as_deref(), b.collation.as_deref()) {
        let blocked = match forbidden {
            BlockingKeys::Primary => keys().any(|key| before.is_clustered_by(key)),
            BlockingKeys::Any => keys().next().is_some(),
        };
        return if blocked { TypeChange::Stored } else { TypeChange::InEngine };
    }
    let prefixed = keys().any(|key| {
        key.parts.iter().any(|part| part.column == old.id && part.prefix.is_some()) || key.kind == KeyType::Fulltext
    });
    if prefixed { TypeChange::Stored } else { TypeChange::InEngine }
}

/// Whether two collations sort alike, whatever character set they belong to: `utf8mb3_general_ci` and
/// `utf8mb4_general_ci` do.
pub(super) fn same_specific_collation(a: Option<&str>, b: Option<&str>) -> bool {
    let specific = |name: &str| name.split_once('_').map_or(name, |(_, rest)| rest).to_owned();
    match (a, b) {
        (Some(a), Some(b)) => a == b || specific(a) == specific(b),
        _ => false,
    }
}

/// The most characters, and the most bytes, that a string type holds.
pub(crate) fn capacity(data_type: &ColumnType) -> (u64, u64) {
    let of_blob = |bytes: u64| (bytes, bytes);
    match data_type.base {
        BaseType::TinyText | BaseType::TinyBlob => of_blob(255),
        BaseType::Text | BaseType::Blob => of_blob(65_535),
        BaseType::MediumText | BaseType::MediumBlob => of_blob(16_777_215),
        BaseType::LongText | BaseType::LongBlob => of_blob(4_294_967_295),
        _ => {
            let length = data_type.length.unwrap_or(1);
            let each = if data_type.base.has_charset() { bytes_per_character(data_type.charset.as_deref()) } else { 1 };
            (length, length * each)
        }
    }
}
