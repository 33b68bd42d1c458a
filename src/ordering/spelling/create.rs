//! Gives CREATE TABLE the keys of other tables, by a default that the column's own default replaces.

use super::conditions::can_open;
use super::form::{Spelling, insert_at_offsets, replaced_default};
use crate::ddl::ast::{BaseType, ColumnDef, CreateTable, DefaultValue};
use crate::ordering::graph::{TableGraph, Tables};
use crate::ordering::statement::Ddl;
use crate::sql::tokens;

impl TableGraph {
    pub(super) fn create(&self, ddl: &Ddl, create: &CreateTable, unordered: &Tables) -> Option<Spelling> {
        let naming = replaced_default(unordered);
        match create.columns.iter().find_map(|column| second_default(ddl, column, &naming)) {
            Some((at, default)) if create.source.is_none() => {
                let sql = insert_at_offsets(&ddl.sql, [(at, self.server.comment_for_first_node(&default))]);
                Some(Spelling::statement(sql, unordered.clone()).with_precondition(can_open(unordered)))
            }
            _ if self.tables.contains(&ddl.name(&create.table)) => None,
            // An applier may have to wait for a new table, but cannot have locked it first.
            _ => Some(Spelling::plain(ddl.sql.clone())),
        }
    }
}

/// Where the default `naming` can stand in a column's definition without changing it, and the text to put there.
fn second_default(ddl: &Ddl, column: &ColumnDef, naming: &str) -> Option<(u32, String)> {
    let has_tail = column.check.is_some() || column.references.is_some() || !column.options.is_empty();
    let is_computed = column.generated.is_some() || column.row_start || column.row_end;
    if has_tail || is_computed || ddl.is_serial(column) || column.data_type.name == BaseType::Timestamp {
        return None;
    }
    let takes_null = column.auto_increment || column.nullable != Some(false) && column.key.is_none();
    match &column.default {
        None | Some(DefaultValue::Null) if takes_null && column.on_update.is_none() => {
            Some((column.span.end, format!("{naming} DEFAULT NULL")))
        }
        // The literal stays outside of the comment, which it could end.
        Some(DefaultValue::Literal(value)) => {
            let before = tokens(&ddl.sql[..value.span.start as usize], ddl.dialect);
            let keyword = before.iter().rfind(|token| token.is_word(&ddl.sql, "DEFAULT"))?;
            Some((keyword.span.start, naming.to_owned()))
        }
        _ => None,
    }
}
