//! An empty copy of a table without LIKE, which `wsrep_mode = REQUIRED_PRIMARY_KEY` rejects.

use crate::ddl::ast::{BaseType, Body, ColumnDef, DefaultValue, KeyType};
use crate::ddl::parse;
use crate::sql::{Dialect, ServerVersion, spliced};

/// The condition that a new session reads a definition as it was printed. SET STATEMENT does not reach the parser.
pub(super) const READS_AS_PRINTED: &str = "@@GLOBAL.sql_mode NOT REGEXP 'ORACLE|MAXDB|NO_BACKSLASH|EMPTY_STRING'";

/// The mode checks only CREATE TABLE, so a table without a primary key has this one for a moment.
const TEMPORARY_KEY: &str = "galera_schema_key";

/// What follows the name in the CREATE TABLE of the copy, and the clauses of an ALTER TABLE that must follow. `None` if
/// the copy could differ from the table, whose exact SHOW CREATE TABLE is `definition`.
pub(super) fn copy_definition_and_clauses(definition: &str, version: ServerVersion) -> Option<(String, Vec<String>)> {
    let Body::CreateTable(create) = parse(definition, Dialect::new(version)).body else { return None };
    // These depend on a node's time zone, or on `explicit_defaults_for_timestamp`.
    let depends_on_node = |column: &ColumnDef| match &column.default {
        _ if column.data_type.name != BaseType::Timestamp => false,
        Some(DefaultValue::Literal(literal)) => {
            ["'1", "'2"].iter().any(|it| literal.span.of(definition).starts_with(it))
        }
        default => default.is_none(),
    };
    if !create.unknown.is_empty() || create.columns.iter().any(depends_on_node) {
        return None;
    }
    let counter = create.options.iter().filter(|option| option.name == "auto_increment");
    let text = spliced(definition, counter.map(|option| (option.span.range(), "")));
    let (_, columns) = text[create.table.span().range().end..].split_once('(')?;
    if create.keys.iter().any(|key| key.key_type == KeyType::Primary) {
        return Some((format!("({columns}"), Vec::new()));
    }
    // Each unique key of a partitioned table must have the columns of the partitioning.
    let body = create.partition_by.is_none().then(|| format!("({TEMPORARY_KEY} INT PRIMARY KEY,{columns}"))?;
    Some((body, vec![format!("DROP COLUMN {TEMPORARY_KEY}")]))
}
