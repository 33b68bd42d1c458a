//! A row change counts as undone only if all that it has reached goes away.

use crate::ddl::Lost;
use crate::ddl::model::same_name;
use crate::dml::{Verb, change};
use crate::plan::PlannedStatement;
use crate::sql::{Dialect, TableName};

/// Whether a row change has written only into tables and columns that the inverses of `earlier` statements drop.
pub(super) fn is_dropped_anyway(statement: &PlannedStatement, earlier: &[&PlannedStatement], dialect: Dialect) -> bool {
    let (Some(change), Some(work)) = (change(&statement.source.sql, dialect), statement.rows()) else { return false };
    let tables = &statement.effect.names;
    let is_child = |it: &&PlannedStatement| tables.iter().any(|table| it.effect.parents.contains(table));
    let may_cascade = matches!(change.verb, Verb::Delete | Verb::Replace) && earlier.iter().any(is_child);
    if work.runs_programs || may_cascade || tables.is_empty() {
        return false;
    }
    let stamps = work.chunks.as_ref().is_some_and(|chunks| chunks.stamps);
    let assigned = match change.divisible {
        Ok(divisible) if change.verb == Verb::Update && !stamps => Some(divisible.sets),
        _ => None,
    };
    tables.iter().all(|table| {
        let dropped = dropped_by_inverses(table, earlier);
        let is_new = |name: &String| {
            dropped.iter().any(|lost| matches!(lost, Lost::Column { column, .. } if same_name(column, name)))
        };
        dropped.iter().any(|lost| matches!(lost, Lost::Table { .. }))
            || assigned.as_ref().is_some_and(|columns| columns.iter().all(is_new))
    })
}

/// What the inverses drop of a table. Before a rename or an exchange, its name stood for other rows.
fn dropped_by_inverses<'p>(table: &TableName, earlier: &[&'p PlannedStatement]) -> Vec<&'p Lost> {
    let mut dropped = Vec::new();
    for statement in earlier.iter().filter(|it| it.rows().is_none() && it.effect.names.contains(table)) {
        if statement.effect.names.len() > 1 && !statement.effect.kind.is_of_trigger() {
            dropped.clear();
        }
        if statement.effect.operations.iter().any(|it| it.op == "rename_column" || it.op == "change_column") {
            dropped.retain(|lost| !matches!(lost, &&Lost::Column { .. }));
        }
        for loss in statement.rollback.iter().flat_map(|rollback| &rollback.destroys) {
            if loss.database.as_ref() == Some(&table.database) && loss.table.as_ref() == Some(&table.table) {
                dropped.push(&loss.lost);
            }
        }
    }
    dropped
}
