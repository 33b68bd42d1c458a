//! What several rules ask of a clause of ALTER TABLE, or of a column's definition.

use crate::ddl::ast::{ColumnDef, Ident, KeyType, Operation, TableOption};
use crate::ddl::model::same_name;
use crate::sql::Span;

pub(super) fn adds_column(operation: &Operation, name: &Ident) -> bool {
    matches!(operation, Operation::AddColumn { column, .. } if same_name(&column.name.value, &name.value))
}

/// The old and the new name of RENAME COLUMN or CHANGE. They may be the same.
pub(super) fn old_and_new_name(operation: &Operation) -> Option<(&Ident, &Ident)> {
    match operation {
        Operation::RenameColumn { from, to, .. } => Some((from, to)),
        Operation::ChangeColumn { old, column, .. } => Some((old, &column.name)),
        _ => None,
    }
}

/// Whether it gives a column another name.
pub(super) fn renames_column(operation: &Operation) -> bool {
    match operation {
        Operation::RenameColumn { .. } => true,
        Operation::ChangeColumn { old, column, .. } => !same_name(&old.value, &column.name.value),
        _ => false,
    }
}

pub(super) fn adds_primary_key(operation: &Operation) -> bool {
    matches!(operation, Operation::AddKey(key) if key.key_type == KeyType::Primary)
}

pub(super) fn drops_primary_key(operation: &Operation) -> bool {
    matches!(operation, Operation::DropPrimaryKey { .. })
}

/// Whether a clause may give the table a key that identifies its rows.
pub(super) fn may_give_key(operation: &Operation) -> bool {
    match operation {
        Operation::AddKey(key) => key.key_type.is_unique(),
        Operation::Opaque => true,
        _ => operation.definition().is_some_and(|column| column.key.is_some()),
    }
}

/// The option, where the clause is ENGINE.
pub(super) fn engine_option(operation: &Operation) -> Option<&TableOption> {
    match operation {
        Operation::Option(option) if option.name == "engine" => Some(option),
        _ => None,
    }
}

/// A column's definition as it is written in `sql`, without its name.
pub(super) fn definition_text<'t>(column: &ColumnDef, sql: &'t str) -> &'t str {
    Span::new(column.data_type.span.start.min(column.span.end), column.span.end).of(sql)
}

/// Whether the definition names a character set. Else the column has the table's.
pub(super) fn names_charset(column: &ColumnDef) -> bool {
    let data_type = &column.data_type;
    data_type.charset.is_some() || data_type.collation.is_some() || data_type.binary
}

/// Whether the definition needs nothing else of the table. Such a column can be added instantly.
pub(super) fn is_plain(column: &ColumnDef) -> bool {
    column.key.is_none()
        && column.references.is_none()
        && column.check.is_none()
        && column.generated.is_none()
        && !column.auto_increment
}
