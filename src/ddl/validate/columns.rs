//! Column definitions.

use std::collections::HashSet;

use super::{Scene, expressions, names, options, sure_charset, values};
use crate::ddl::Refusal;
use crate::ddl::ast::{BaseType, ColumnDef, ColumnKey, DataType, DefaultValue, GeneratedKind, Operation};
use crate::ddl::model::{Column, Table, Visibility, bytes_per_character, lone_column};
use crate::sql::ServerVersion;

/// Types that other databases have, and what to write instead. Sorted.
const OTHER_DBMS_TYPES: &[(&str, &str)] = &[
    ("autoincrement", "INT AUTO_INCREMENT PRIMARY KEY"),
    ("bigserial", "BIGINT AUTO_INCREMENT"),
    ("bpchar", "CHAR"),
    ("bytea", "BLOB"),
    ("citext", "TEXT"),
    ("datetime2", "DATETIME(6)"),
    ("datetimeoffset", "DATETIME(6)"),
    ("hstore", "JSON"),
    ("image", "LONGBLOB"),
    ("jsonb", "JSON"),
    ("money", "DECIMAL(19,4)"),
    ("nclob", "LONGTEXT"),
    ("ntext", "LONGTEXT"),
    ("serial4", "INT AUTO_INCREMENT"),
    ("serial8", "BIGINT AUTO_INCREMENT"),
    ("smalldatetime", "DATETIME"),
    ("smallserial", "SMALLINT AUTO_INCREMENT"),
    ("string", "TEXT"),
    ("timestamptz", "TIMESTAMP"),
    ("timetz", "TIME"),
    ("tsvector", "TEXT with a FULLTEXT key"),
    ("uniqueidentifier", "UUID"),
    ("xml", "TEXT"),
];

/// Types are known of all versions before this; later ones may have more.
const FIRST_UNKNOWN_VERSION: ServerVersion = ServerVersion::new(13, 0, 0);

/// Words that stand where a type was forgotten. Sorted.
const WORDS_AFTER_MISSING_TYPE: &[&str] = &[
    "after",
    "as",
    "auto_increment",
    "check",
    "comment",
    "default",
    "first",
    "generated",
    "not",
    "null",
    "primary",
    "references",
    "to",
    "unique",
];

/// What the server's parser says of definitions, before it looks at any table.
pub(super) fn check_as_written(scene: &Scene<'_>, definitions: &[&ColumnDef], found: &mut Vec<Refusal>) {
    for def in definitions {
        let name = &def.name.value;
        let mut refuse = |span, text: String| found.push(Refusal::does_not_fit(span, text));
        if let BaseType::Other(word) = &def.data_type.name {
            if let Ok(index) = OTHER_DBMS_TYPES.binary_search_by(|(other, _)| (*other).cmp(word)) {
                let text = format!("MariaDB has no type {}; it is {}.", word.to_uppercase(), OTHER_DBMS_TYPES[index].1);
                refuse(def.data_type.span, text);
            } else if WORDS_AFTER_MISSING_TYPE.binary_search(&word.as_str()).is_ok()
                || word.is_empty() && !def.row_start && !def.row_end
            {
                refuse(def.data_type.span, format!("`{name}` has no type. Write it after the name."));
            } else if !word.is_empty() && scene.profile.version < FIRST_UNKNOWN_VERSION && !word.starts_with("test_") {
                refuse(def.data_type.span, format!("MariaDB has no type {}.", word.to_uppercase()));
            }
        }
        if let Some(text) = why_size_invalid(&def.data_type) {
            refuse(def.data_type.span, format!("`{name}`: {text}"));
        }
        let nullless = def.nullable == Some(false) || def.key == Some(ColumnKey::Primary);
        if nullless && !def.auto_increment && matches!(def.default, Some(DefaultValue::Null)) {
            refuse(def.span, format!("`{name}` cannot be NULL, and DEFAULT NULL says that it is."));
        }
        if def.auto_increment {
            if !matches!(def.default, None | Some(DefaultValue::Null)) {
                refuse(def.span, format!("`{name}` is AUTO_INCREMENT, and takes no DEFAULT besides."));
            }
            if !allows_auto_increment(&def.data_type.name) {
                refuse(def.data_type.span, format!("`{name}` is AUTO_INCREMENT, which only whole numbers can be."));
            }
        }
        if let Some(text) =
            options::charset_misfits(def.data_type.charset.as_deref(), def.data_type.collation.as_deref())
        {
            refuse(def.data_type.span, format!("`{name}`: {text}"));
        }
        let clocked = matches!(def.data_type.name, BaseType::DateTime | BaseType::Timestamp | BaseType::Other(_));
        // Oracle's DATE is a DATETIME.
        if let Some(update) = def.on_update.as_ref().filter(|_| !clocked && !scene.profile.settings.dialect.oracle) {
            refuse(update.span, format!("`{name}`: ON UPDATE is for DATETIME and TIMESTAMP."));
        }
        if let Some(update) = &def.on_update
            && let (Some(digits), Some(column)) = (fractional_digits(update.span.of(scene.text)), def.data_type.length)
            && digits > 0
            && digits < column
        {
            let text = format!(
                "`{name}` has {column} fractional digits, and ON UPDATE has {digits}. They must be \
                                equal."
            );
            found.push(Refusal::does_not_fit(update.span, text));
        }
        expressions::check_as_written(scene, def, found);
    }
}

/// The 3 of `CURRENT_TIMESTAMP(3)`.
fn fractional_digits(now: &str) -> Option<u64> {
    now.split_once('(')?.1.trim_end_matches(')').trim().parse().ok()
}

/// Whether AUTO_INCREMENT is taken.
fn allows_auto_increment(name: &BaseType) -> bool {
    use BaseType as T;
    matches!(
        name,
        T::TinyInt
            | T::SmallInt
            | T::MediumInt
            | T::Int
            | T::BigInt
            | T::Bool
            | T::Serial
            | T::Float
            | T::Double
            | T::Other(_)
    )
}

/// What is wrong with the numbers in a type's parentheses. Source: Column_definition::check() in sql/field.cc; measured.
fn why_size_invalid(data_type: &DataType) -> Option<String> {
    use BaseType as T;
    let length = data_type.length.unwrap_or(0);
    let decimals = data_type.decimals.map(u64::from);
    let most = |most: u64, what: &str| (length > most).then(|| format!("{length} {what}; {most} are allowed."));
    match data_type.name {
        T::Char if length > 255 => Some(format!("CHAR holds 255 characters, and not {length}; VARCHAR holds more.")),
        T::Binary if length > 255 => Some(format!("BINARY holds 255 bytes, and not {length}; VARBINARY holds more.")),
        T::Bit => most(64, "bits"),
        T::TinyInt | T::SmallInt | T::MediumInt | T::Int | T::BigInt => most(255, "digits to show"),
        T::Time | T::DateTime | T::Timestamp => most(6, "fractional digits"),
        T::Float if decimals.is_none() => most(53, "bits"),
        T::Float | T::Double if decimals > Some(30) => Some("30 digits after the decimal point are allowed.".into()),
        T::Set if data_type.members.len() > 64 => Some("a SET can have 64 members.".into()),
        T::Float | T::Double => most(255, "digits"),
        T::Decimal => most(65, "digits").or_else(|| {
            decimals.filter(|digits| *digits > 38).map(|_| "38 digits after the decimal point are allowed.".into())
        }),
        T::Text | T::Blob => most(u64::from(u32::MAX), "characters"),
        _ => None,
    }
    .or_else(|| {
        let pointed = matches!(data_type.name, T::Decimal | T::Float | T::Double);
        let short =
            pointed && decimals.is_some_and(|decimals| data_type.length.is_some_and(|digits| digits < decimals));
        short.then(|| "it has more digits after the decimal point than in total.".to_owned())
    })
}

/// The definitions that the statement really makes, as they stand in `after`.
pub(super) fn check_in_table(
    scene: &Scene<'_>,
    definitions: &[&ColumnDef],
    before: Option<&Table>,
    after: &Table,
    found: &mut Vec<Refusal>,
) {
    for def in definitions {
        names::of_table_or_column(&def.name, "column", found);
        let Some(column) = after.column(&def.name.value) else { continue };
        let known = ResolvedColumn { column, charset: charset(def, column, after) };
        let old = before.and_then(|table| table.column_by_id(column.id));
        check_definition(scene, def, known, old, found);
        expressions::check_in_table(scene, def, after, found);
    }
}

/// The same for an unknown table: what fits no table at all.
pub(super) fn check_without_table(scene: &Scene<'_>, definitions: &[&ColumnDef], found: &mut Vec<Refusal>) {
    for def in definitions {
        names::of_table_or_column(&def.name, "column", found);
        let column = lone_column(def, &scene.profile.settings, scene.text);
        let charset = charset_written(def).then_some(column.data_type.charset.as_deref()).flatten();
        check_definition(scene, def, ResolvedColumn { column: &column, charset }, None, found);
    }
}

/// SET DEFAULT.
pub(super) fn check_set_defaults(
    scene: &Scene<'_>,
    operations: &[&Operation],
    after: &Table,
    found: &mut Vec<Refusal>,
) {
    for operation in operations {
        let Operation::SetDefault { column: name, default, .. } = operation else { continue };
        let Some(column) = after.column(&name.value) else { continue };
        let refused = match default {
            DefaultValue::Literal(expr) if !column.auto_increment => {
                let written = expr.span.of(scene.text);
                values::misfits(&column.data_type, written, scene.profile)
                    .then(|| invalid_default_message(written, column))
            }
            DefaultValue::Null if !column.nullable && !column.auto_increment => {
                Some(format!("`{}` cannot be NULL, and DEFAULT NULL says that it is.", column.name))
            }
            _ => None,
        };
        found.extend(refused.map(|text| Refusal::does_not_fit(name.span, text)));
    }
}

fn invalid_default_message(written: &str, column: &Column) -> String {
    let data_type = &column.data_type;
    let many = data_type.members.len() > 10;
    let shown = if many { data_type.base.name().to_owned() } else { data_type.to_string() };
    format!("DEFAULT {written} is no value of `{}`, which is {shown}.", column.name)
}

/// A column, and its character set where that is certain.
#[derive(Clone, Copy)]
struct ResolvedColumn<'a> {
    column: &'a Column,
    charset: Option<&'a str>,
}

/// The character set of a column where somebody named it.
fn charset<'c>(def: &ColumnDef, column: &'c Column, table: &Table) -> Option<&'c str> {
    sure_charset(table, &column.data_type).or(column.data_type.charset.as_deref().filter(|_| charset_written(def)))
}

fn charset_written(def: &ColumnDef) -> bool {
    def.data_type.charset.is_some() || def.data_type.collation.is_some()
}

fn check_definition(
    scene: &Scene<'_>,
    def: &ColumnDef,
    known: ResolvedColumn<'_>,
    old: Option<&Column>,
    found: &mut Vec<Refusal>,
) {
    let column = known.column;
    let (name, data_type) = (&column.name, &column.data_type);
    let strict = scene.profile.is_strict();
    let mut refuse = |span, text: String| found.push(Refusal::does_not_fit(span, text));
    if let Some(DefaultValue::Literal(expr)) = &def.default
        && values::misfits(data_type, expr.span.of(scene.text), scene.profile)
    {
        refuse(expr.span, invalid_default_message(expr.span.of(scene.text), column));
    }
    let bytes = known.charset.map_or(1, |charset| bytes_per_character(Some(charset)));
    let longest = 65_532 / bytes;
    if matches!(data_type.base, BaseType::VarChar | BaseType::VarBinary)
        && strict
        && let Some(length) = data_type.length.filter(|length| *length > longest)
    {
        let text =
            format!("`{name}` can hold {longest} characters in its character set, and not {length}; TEXT holds more.");
        refuse(def.data_type.span, text);
    }
    if matches!(data_type.base, BaseType::Enum | BaseType::Set) && strict {
        let mut seen = HashSet::new();
        let ci = data_type.collation.as_deref().is_some_and(|name| name.ends_with("_ci"));
        let folded = |member: &String| if ci { member.to_ascii_lowercase() } else { member.clone() };
        if let Some(twice) = data_type.members.iter().find(|member| !seen.insert(folded(member))) {
            refuse(def.data_type.span, format!("`{name}` has the member '{twice}' twice."));
        }
    }
    if data_type.base == BaseType::Set && data_type.members.iter().any(|member| member.contains(',')) {
        refuse(def.data_type.span, format!("`{name}`: a member of a SET holds no comma."));
    }
    if column.comment.chars().count() > 1024 && strict {
        refuse(def.span, format!("The comment of `{name}` is too long; 1024 characters are allowed."));
    }
    let valueless =
        def.nullable == Some(false) && def.default.is_none() && def.generated.is_none() && !def.auto_increment;
    if column.visibility == Visibility::Invisible && valueless && !def.row_start && !def.row_end {
        refuse(def.span, format!("`{name}` is INVISIBLE and NOT NULL, so it needs a DEFAULT."));
    }
    if let Some(old) = old.filter(|old| old.is_virtual() != column.is_virtual()) {
        let (from, to) = (kind(old), kind(column));
        refuse(def.span, format!("`{name}` cannot turn from {from} into {to} in place. Drop it and add it again."));
    }
}

fn kind(column: &Column) -> &'static str {
    match column.generated.as_ref().map(|generated| generated.kind) {
        Some(GeneratedKind::Virtual) => "a virtual column",
        Some(GeneratedKind::Stored) => "a stored generated column",
        None => "an ordinary column",
    }
}
