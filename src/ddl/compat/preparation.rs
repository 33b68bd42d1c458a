//! What makes a statement ready for a roll.

use super::render::qualified;
use crate::ddl::ast::{Body, GeneratedKind, Operation, Statement};
use crate::ddl::model::{Applied, Table};

/// What goes before a statement, and after it, so that more of the conditions for a roll of it can be kept.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Preparation {
    /// The statement before it.
    pub first: String,
    /// The statement itself, as it is to be sent then.
    pub then: String,
    /// The statements after it, where something is to go again.
    pub last: Vec<String>,
}

/// The new columns first, and their keys afterwards: an index on a virtual column may roll only once every node has the column.
pub(super) fn virtual_columns_first(statement: &Statement, text: &str, applied: &Applied) -> Option<Preparation> {
    let Body::AlterTable(alter) = &statement.body else { return None };
    let (before, after) = (applied.before.as_deref()?, applied.after.as_deref()?);
    let only_columns_and_keys = alter.clauses.iter().all(|clause| match &clause.operation {
        // One of several columns in parentheses has no clause of its own.
        Operation::AddColumn { column, .. } => column.span.start != clause.span.start,
        operation => matches!(operation, Operation::AddKey(_)),
    });
    if !only_columns_and_keys || alter.ignore || !indexes_new_virtual_column(before, after) {
        return None;
    }
    let table = qualified(before.database.as_deref(), &before.name);
    let statement = |keys: bool| {
        let clauses = alter.clauses.iter().filter(|clause| matches!(clause.operation, Operation::AddKey(_)) == keys);
        let written: Vec<&str> = clauses.map(|clause| clause.span.of(text)).collect();
        (!written.is_empty()).then(|| format!("ALTER TABLE {table} {}", written.join(", ")))
    };
    Some(Preparation { first: statement(false)?, then: statement(true)?, last: Vec::new() })
}

fn indexes_new_virtual_column(before: &Table, after: &Table) -> bool {
    let indexed = after.keys.iter().flat_map(|key| &key.parts).filter_map(|part| after.column_by_id(part.column));
    let mut new = indexed.filter(|column| before.column_by_id(column.id).is_none());
    new.any(|column| column.generated.as_ref().is_some_and(|by| by.kind != GeneratedKind::Stored))
}
