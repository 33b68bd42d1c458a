//! The exact definition of a table, for everything that writes SQL from it.
//!
//! SHOW CREATE TABLE prints `?` for a character of four bytes in a default or a member, raw bytes for a binary default,
//! six digits of a FLOAT, and no REF_SYSTEM_ID of a geometry. Those values are read from the table itself. Expressions are printed exactly.

use super::{ClusterError, Session, quote_name, quote_text, snapshot};
use crate::ddl::ast::{BaseType, Body, ColumnDef, DefaultValue};
use crate::ddl::parse;
use crate::ddl::rewrite::safe_conversions::is_bytes;
use crate::failure::Unseen;
use crate::ordering::Ddl;
use crate::sql::{Dialect, TableName, spliced};
use crate::verify::{Definition, ObjectKind, SchemaSnapshot, Scope};

const LOSSY_CHARACTERS: [char; 2] = ['?', char::REPLACEMENT_CHARACTER];

/// Whether [`exact_table`] has anything to ask about this text.
pub(crate) fn may_be_inexact(printed: &str) -> bool {
    const TYPES: [&str; 6] = ["` float ", "` point", "` linestring", "` polygon", "` multi", "` geometry"];
    printed.contains(LOSSY_CHARACTERS) || TYPES.iter().any(|name| printed.contains(name))
}

/// A snapshot with exact tables. The fingerprints of plans and runs are those of a plain [`snapshot()`].
pub(crate) async fn exact_snapshot(session: &mut Session, scope: &Scope) -> Result<SchemaSnapshot, ClusterError> {
    let mut seen = snapshot(session, scope).await?;
    for (object, definition) in &mut seen.objects {
        let (ObjectKind::Table, Definition::Known { sql, .. }) = (object.kind, &mut *definition) else { continue };
        match exact_table(session, &TableName::new(&object.database, &object.name), sql).await {
            // `geometry_columns.srid` is a SMALLINT, to which the server cuts a larger number.
            Ok(exact) if exact.contains(" REF_SYSTEM_ID=32767") => {
                let why = "it has a REF_SYSTEM_ID of 32767 or more, whose number the server does not show".to_owned();
                *definition = Definition::Unreadable(Unseen { why, grant: None });
            }
            Ok(exact) => *sql = exact,
            Err(ClusterError::Server { message, .. }) => {
                *definition = Definition::Unreadable(Unseen { why: message, grant: None });
            }
            Err(error) => return Err(error),
        }
    }
    Ok(seen)
}

/// Corrects what SHOW CREATE TABLE has `printed`. It only reads. Without SELECT on the table, the text stays as it is.
pub(crate) async fn exact_table(
    session: &mut Session,
    table: &TableName,
    printed: &str,
) -> Result<String, ClusterError> {
    if !may_be_inexact(printed) {
        return Ok(printed.to_owned());
    }
    match Box::pin(corrected(session, table, printed)).await {
        Err(error) if error.is_denied() => Ok(printed.to_owned()),
        exact => exact,
    }
}

/// Gives a TRUNCATE the definition of its table, where its safe form cannot use LIKE.
pub(crate) async fn add_definition_to_truncate(session: &mut Session, ddl: &mut Ddl) -> Result<(), ClusterError> {
    let is_needed = ddl.server.requires_primary_key && ddl.rounded_defaults.is_some();
    let (Some(table), true) = (ddl.truncated(), is_needed) else { return Ok(()) };
    if let Some(row) = session.query(&format!("SHOW CREATE TABLE {}", table.quoted())).await?.first() {
        ddl.definition = Some(exact_table(session, &table, &row.get::<String>(1)?).await?);
    }
    Ok(())
}

async fn corrected(session: &mut Session, table: &TableName, printed: &str) -> Result<String, ClusterError> {
    let Body::CreateTable(create) = parse(printed, Dialect::new(session.version()?)).body else {
        return Ok(printed.to_owned());
    };
    let mut edits = Vec::new();
    for column in &create.columns {
        for (place, member) in column.data_type.members.iter().enumerate() {
            if member.value.contains(LOSSY_CHARACTERS) {
                edits.push((member.span.range(), exact_enum_or_set_member(session, table, column, place).await?));
            }
        }
        if column.data_type.name.is_geometry()
            && let Some(srid) = declared_srid(session, table, column).await?
        {
            let type_start = column.name.span.end as usize + 1;
            let type_end = type_start + printed[type_start..].bytes().take_while(u8::is_ascii_alphabetic).count();
            edits.push((type_end..type_end, format!(" REF_SYSTEM_ID={srid}")));
        }
        if let Some(DefaultValue::Literal(literal)) = &column.default
            && let Some(exact) = default_of(session, table, column, literal.span.of(printed)).await?
        {
            edits.push((literal.span.range(), exact));
        }
    }
    Ok(spliced(printed, edits))
}

async fn declared_srid(
    session: &mut Session,
    table: &TableName,
    column: &ColumnDef,
) -> Result<Option<u32>, ClusterError> {
    const SRID: &str = "SELECT srid FROM information_schema.geometry_columns WHERE f_table_schema = ? AND f_table_name = ? AND \
                        g_geometry_column = ? AND srid <> 0";
    let srid = session.query_with(SRID, (&table.database, &table.table, &column.name.value)).await?.scalar::<i64>()?;
    Ok(srid.and_then(|srid| u32::try_from(srid).ok()))
}

async fn exact_enum_or_set_member(
    session: &mut Session,
    table: &TableName,
    column: &ColumnDef,
    place: usize,
) -> Result<String, ClusterError> {
    let number = if column.data_type.name == BaseType::Set { 1_u64 << place } else { place as u64 + 1 };
    let (table, name) = (table.quoted(), quote_name(&column.name.value));
    let block = format!("BEGIN NOT ATOMIC DECLARE v TYPE OF {table}.{name} DEFAULT {number}; SELECT CONCAT(v); END");
    let bytes = session.query(&block).await?.scalar()?;
    Ok(literal(bytes.unwrap_or_default()))
}

/// `None` if the `printed` default is exact.
async fn default_of(
    session: &mut Session,
    table: &TableName,
    column: &ColumnDef,
    printed: &str,
) -> Result<Option<String>, ClusterError> {
    let (base, name) = (&column.data_type.name, quote_name(&column.name.value));
    let is_float = *base == BaseType::Float && column.data_type.decimals.is_none();
    let is_string = (base.has_charset() || is_bytes(base)) && !base.is_text_or_blob();
    let value = if is_float && printed != "0" {
        format!("DEFAULT({name}) + 0e0")
    } else if is_string && printed.contains(LOSSY_CHARACTERS) {
        format!("DEFAULT({name})")
    } else {
        return Ok(None);
    };
    // In a WHERE, DEFAULT() is evaluated also on an empty table.
    let query = format!(
        "SET @galera_schema_default = NULL; \
         SELECT 1 FROM {} WHERE LENGTH(@galera_schema_default := CONCAT({value})) LIMIT 1; SELECT @galera_schema_default",
        table.quoted()
    );
    let [_, found] = session.query_sets(&query).await?;
    if !is_float {
        return Ok(found.scalar()?.map(literal));
    }
    let Some(exact) = found.scalar::<f64>()? else { return Ok(None) };
    if printed.parse() == Ok(exact as f32) {
        return Ok(None);
    }
    // The shortest digits of the largest FLOAT lie beyond it.
    Ok(Some(if (1e-9..1e15).contains(&exact.abs()) { (exact as f32).to_string() } else { format!("{exact:e}") }))
}

/// A value on one line: as text if it is UTF-8, and else in hexadecimal.
fn literal(bytes: Vec<u8>) -> String {
    match String::from_utf8(bytes) {
        Ok(text) => quote_text(&text).replace('\n', "\\n").replace('\r', "\\r").replace('\0', "\\0"),
        Err(other) => format!("x'{}'", hex::encode(other.as_bytes())),
    }
}
