//! Keys: what they may hold, and how long they may be.

use super::{Scene, expressions, names, rows, sure_charset};
use crate::ddl::Refusal;
use crate::ddl::ast::{
    BaseType, ColumnDef, ColumnKey, CreateTable, Ident, KeyDef, KeyOption, KeyPart, KeyType, Operation,
};
use crate::ddl::model::{Column, ColumnType, Table, bytes_per_character, same_name};

/// The keys of CREATE TABLE, and its checks.
pub(super) fn of_create(scene: &Scene<'_>, create: &CreateTable, table: &Table, found: &mut Vec<Refusal>) {
    for def in &create.columns {
        of_column(scene, def, table, found);
    }
    for def in &create.keys {
        let missing = def.parts.iter().find(|part| table.column(&part.column.value).is_none());
        if let Some(part) = missing {
            let text = format!("The key names the column `{}`, which does not exist.", part.column.value);
            found.push(Refusal::does_not_fit(part.span, text));
        }
        check_key(scene, def, table, found);
    }
    create.checks.iter().for_each(|check| expressions::of_check(scene, check, table, found));
}

/// The keys and checks that ALTER TABLE adds, and the new names of old ones.
pub(super) fn of_alter(
    scene: &Scene<'_>,
    operations: &[&Operation],
    before: &Table,
    after: &Table,
    found: &mut Vec<Refusal>,
) {
    for operation in operations {
        match operation {
            Operation::AddKey(def) => check_key(scene, def, after, found),
            Operation::AddColumn { column, .. }
            | Operation::ModifyColumn { column, .. }
            | Operation::ChangeColumn { column, .. } => of_column(scene, column, after, found),
            Operation::AddCheck(check) => expressions::of_check(scene, check, after, found),
            Operation::RenameKey { from, to, .. } => {
                names::check_name(to, "key", found);
                for name in [from, to].into_iter().filter(|name| same_name(&name.value, "PRIMARY")) {
                    let text = "The primary key is always called PRIMARY, and no other key is.";
                    found.push(Refusal::does_not_fit(name.span, text));
                }
            }
            Operation::AlterKey { name, ignored: true, .. } if same_name(&name.value, "PRIMARY") => {
                found.push(Refusal::does_not_fit(name.span, "The primary key cannot be IGNORED."));
            }
            _ => {}
        }
    }
    found.extend(broken_keys(before, after, operations));
}

/// A column leaves a primary or unique key only together with all others: fewer columns would mean something else.
pub(crate) fn broken_keys(before: &Table, after: &Table, operations: &[&Operation]) -> Vec<Refusal> {
    let mut found = Vec::new();
    for operation in operations {
        let Operation::DropColumn { name, .. } = operation else { continue };
        let Some(column) = before.column(&name.value).filter(|column| after.column(&column.name).is_none()) else {
            continue;
        };
        let kept = |key: &&crate::ddl::model::Key| {
            let stands = after.keys.iter().any(|other| other.id == key.id);
            key.kind.is_unique() && stands && key.has_column(column.id)
        };
        if let Some(key) = before.keys.iter().find(kept) {
            let text = format!(
                "`{}` is a part of the key `{}`, which cannot do without it. Drop that key in the same statement.",
                column.name, key.name
            );
            found.push(Refusal::does_not_fit(name.span, text));
        }
    }
    found
}

/// The key that a column definition makes.
fn of_column(scene: &Scene<'_>, def: &ColumnDef, table: &Table, found: &mut Vec<Refusal>) {
    let Some(kind) = def.key else { return };
    let key_type = if kind == ColumnKey::Primary { KeyType::Primary } else { KeyType::Unique };
    let part = KeyPart { span: def.name.span, column: def.name.clone(), prefix: None, descending: false };
    check_key_parts(scene, key_type, &[part], table, found);
}

/// A key that is written by itself.
pub(super) fn check_key(scene: &Scene<'_>, def: &KeyDef, table: &Table, found: &mut Vec<Refusal>) {
    if def.key_type != KeyType::Primary {
        def.written_name().into_iter().for_each(|name| check_key_name(name, table, found));
    }
    for option in &def.options {
        match option {
            KeyOption::Ignored(true) if def.key_type == KeyType::Primary => {
                found.push(Refusal::does_not_fit(def.span, "The primary key cannot be IGNORED."));
            }
            KeyOption::Comment(comment) if comment.chars().count() > 1024 && scene.profile.is_strict() => {
                found.push(Refusal::does_not_fit(
                    def.span,
                    "The comment of the key is too long; 1024 characters are allowed.",
                ));
            }
            _ => {}
        }
    }
    check_key_parts(scene, def.key_type, &def.parts, table, found);
}

fn check_key_name(name: &Ident, table: &Table, found: &mut Vec<Refusal>) {
    names::check_name(name, "key", found);
    let taken = name.value.is_empty()
        || same_name(&name.value, "PRIMARY")
        || table.is_innodb() && same_name(&name.value, "GEN_CLUST_INDEX");
    if taken {
        found.push(Refusal::does_not_fit(name.span, format!("`{}` is no name for a key.", name.value)));
    }
}

fn check_key_parts(scene: &Scene<'_>, kind: KeyType, parts: &[KeyPart], table: &Table, found: &mut Vec<Refusal>) {
    if parts.len() > 32 {
        let text = format!("The key has {} columns; 32 are allowed.", parts.len());
        found.push(Refusal::does_not_fit(parts[0].span, text));
    }
    for (index, part) in parts.iter().enumerate() {
        if parts[..index].iter().any(|other| same_name(&other.column.value, &part.column.value)) {
            let text = format!("The key names `{}` twice.", part.column.value);
            found.push(Refusal::does_not_fit(part.span, text));
        }
        let Some(column) = table.column(&part.column.value) else { continue };
        if let Some(text) = why_part_invalid(kind, part, column) {
            found.push(Refusal::does_not_fit(part.span, text));
        } else if let Some(read) = expressions::padded_char_source(scene, column, table) {
            let text = format!(
                "No key holds `{}`, which reads `{}`: {}",
                column.name,
                read.name,
                expressions::CHAR_PADDING_ADVICE
            );
            found.push(Refusal::does_not_fit(part.span, text));
        }
    }
    if found.is_empty() {
        found.extend(
            why_too_long(scene, kind, parts, table)
                .map(|text| Refusal::does_not_fit(parts.first().map(|part| part.span), text)),
        );
    }
}

/// Why a column cannot be a part of such a key. Source: mysql_prepare_create_table() in sql/sql_table.cc; measured.
fn why_part_invalid(kind: KeyType, part: &KeyPart, column: &Column) -> Option<String> {
    let (name, data_type) = (&column.name, &column.data_type);
    let base = &data_type.base;
    let sized = base.is_sized_string();
    let long = base.is_text_or_blob();
    match kind {
        KeyType::Fulltext => {
            let text = base.is_text() || matches!(base, BaseType::Char | BaseType::VarChar);
            return (!text).then(|| format!("`{name}` is no text, and a FULLTEXT key holds texts."));
        }
        KeyType::Spatial if !base.is_geometry() => {
            return Some(format!("`{name}` is no geometry, and a SPATIAL key holds one."));
        }
        KeyType::Spatial if column.nullable => {
            return Some(format!("`{name}` can be NULL, and a SPATIAL key takes only NOT NULL."));
        }
        KeyType::Spatial | KeyType::Vector => return None,
        KeyType::Primary if column.generated.is_some() => {
            return Some(format!("`{name}` is computed, and cannot be a part of the primary key."));
        }
        KeyType::Primary if long && part.prefix.is_none() => {
            return Some(format!(
                "`{name}` is too long to be a part of the primary key as a whole: write how many characters count, `{name}`(100)."
            ));
        }
        _ => {}
    }
    if column.compressed.is_some() {
        return Some(format!("`{name}` is COMPRESSED, and no key takes it."));
    }
    match part.prefix {
        Some(0) => Some(format!("A key over 0 characters of `{name}` is not allowed.")),
        Some(prefix) if sized && data_type.length.is_some_and(|length| prefix > length) => {
            Some(format!("`{name}` is shorter than the {prefix} characters that the key asks for."))
        }
        Some(prefix) if !prefix_passes(data_type, prefix) => {
            Some(format!("`{name}` is no text, and a key holds all of it: leave out ({prefix})."))
        }
        _ => None,
    }
}

/// Whether a prefix is taken for a type: as many as a value has bytes are, and mean all of it (measured).
fn prefix_passes(data_type: &ColumnType, prefix: u64) -> bool {
    use BaseType as B;
    match data_type.base {
        B::Enum | B::Set => false,
        // The format and the digits after the second decide.
        B::Time | B::DateTime | B::Timestamp => (3..=8).contains(&prefix),
        B::TinyInt
        | B::SmallInt
        | B::MediumInt
        | B::Int
        | B::BigInt
        | B::Float
        | B::Double
        | B::Date
        | B::Year
        | B::Uuid
        | B::Inet4
        | B::Inet6 => prefix == rows::fixed_type_bytes(data_type),
        _ => true,
    }
}

/// Why a key is too long. A unique key that is too long is kept as a hash, and other keys hold as much of a single long
/// column as fits.
fn why_too_long(scene: &Scene<'_>, kind: KeyType, parts: &[KeyPart], table: &Table) -> Option<String> {
    if !kind.is_ordinary() || scene.profile.page_size != 16_384 {
        return None;
    }
    let most = match table.options.engine.as_str() {
        "InnoDB" => 3072,
        "MyISAM" => 1000,
        "Aria" => 2300,
        _ => return None,
    };
    let format = table.options.row_format.as_deref().unwrap_or(&scene.profile.settings.row_format);
    let short = table.is_innodb() && matches!(format, "REDUNDANT" | "COMPACT");
    let (mut total, mut longest, mut hashed) = (0, None, false);
    for part in parts {
        let column = table.column(&part.column.value)?;
        let base = &column.data_type.base;
        let least = min_part_bytes(table, part, column);
        let whole = part.prefix.is_none() && (base.is_text_or_blob());
        // With another character set it may be longer, and become a hash.
        hashed |= whole || base.has_charset() && sure_charset(table, &column.data_type).is_none();
        if least > 767 {
            longest = longest.or(Some((least, &column.name)));
        }
        // What is too long for a plain key is cut.
        total += if kind == KeyType::Index { least.min(most) } else { least };
    }
    hashed = kind == KeyType::Unique && (hashed || total > most);
    if let Some((bytes, name)) = longest.filter(|_| short && !hashed) {
        return Some(format!(
            "The key would hold {bytes} bytes of `{name}`, and with ROW_FORMAT={format} 767 are allowed."
        ));
    }
    (total > most && !hashed).then(|| {
        format!("The key would have {total} bytes, and {most} are allowed. Let it hold fewer characters: `name`(100).")
    })
}

/// At least how many bytes of a column a key holds.
fn min_part_bytes(table: &Table, part: &KeyPart, column: &Column) -> u64 {
    let data_type = &column.data_type;
    let width = match sure_charset(table, data_type) {
        Some(charset) if data_type.base.has_charset() => bytes_per_character(Some(charset)),
        _ => 1,
    };
    match data_type.base {
        ref base if base.is_sized_string() => part.prefix.or(data_type.length).unwrap_or(1) * width,
        BaseType::TinyText | BaseType::TinyBlob if part.prefix.is_none() => 0,
        ref base if base.is_text_or_blob() => part.prefix.map_or(3072, |prefix| prefix * width),
        _ => rows::fixed_type_bytes(data_type).max(1),
    }
}
