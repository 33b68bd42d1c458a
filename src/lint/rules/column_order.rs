//! MODIFY and CHANGE that move a column.
//!
//! Many tools name the place of every column that they change, and mostly it is the old one.
//!
//! Where the same statement renames a column and is quick, only the rename is reported.

use crate::ddl::ast::{ColumnPosition, Operation};
use crate::ddl::model::{Column, Table, same_name};
use crate::lint::clauses::renames_column;
use crate::lint::file::statement::quoted;
use crate::lint::{Group, ParsedFile, Problem, Rule, Severity, Sink};

pub(super) const RULE: Rule = Rule::new("column-order", Group::Compatibility, Severity::Warning)
    .needs_context()
    .page(include_str!("../../../docs/rules/column-order.md"))
    .check(check);

fn check(file: &ParsedFile<'_>, sink: &mut Sink) {
    for (unit, _, clause) in file.clauses() {
        let (old, column, position) = match &clause.operation {
            Operation::ModifyColumn { column, position: Some(position), .. } => (&column.name, column, position),
            Operation::ChangeColumn { old, column, position: Some(position), .. } => (old, column, position),
            _ => continue,
        };
        // Without the old definition it is unknown whether it moves, and tools that generate statements name the place always.
        let stays = |table: &Table| {
            let column = table.column(&old.value)?;
            Some(match &unit.after {
                Some(after) => has_same_predecessor(table, after, column),
                None => is_at_position(table, column, position),
            })
        };
        if unit.before.as_deref().and_then(stays) != Some(false) {
            continue;
        }
        let roll = match file.wait(unit) {
            Some(_) => " The change cannot roll through the cluster node by node, because rows replicate by position.",
            None => "",
        };
        let start = unit.range(column.span).end;
        // For another name the application is changed anyway.
        if roll.is_empty() && unit.operations().any(renames_column) {
            continue;
        }
        let message =
            format!("{} moves: an INSERT without a list of columns then fills other columns.{roll}", quoted(old));
        sink.report(start..unit.range(clause.span).end.max(start), message)
            .severity(if roll.is_empty() { Severity::Info } else { Severity::Warning })
            .mentions(Problem::Roll)
            .column(&old.value)
            .help("Leave FIRST or AFTER out: the column stays where it is.");
    }
}

/// Whether a column comes after the same one as before. Another clause may have renamed that.
fn has_same_predecessor(before: &Table, after: &Table, column: &Column) -> bool {
    let one_before = |table: &Table, other: &Table| {
        let at = table.column_index(column.id)?;
        let ids: Vec<_> = table.columns.iter().take(at).map(|one| one.id).collect();
        ids.into_iter().rev().find(|id| other.column_by_id(*id).is_some())
    };
    one_before(before, after) == one_before(after, before)
}

/// Whether a column stands there already.
fn is_at_position(table: &Table, column: &Column, position: &ColumnPosition) -> bool {
    let index = table.column_index(column.id).unwrap_or_default();
    match (index.checked_sub(1).and_then(|before| table.columns.get(before)), position) {
        (Some(before), ColumnPosition::After(after)) => same_name(&before.name, &after.value),
        (before, ColumnPosition::First) => before.is_none(),
        (None, ColumnPosition::After(_)) => false,
    }
}

#[cfg(test)]
mod tests {
    use crate::lint::testing::lint_finds_with_schema;

    #[test]
    fn another_name_is_said_alone() {
        let table = "CREATE TABLE t (id INT PRIMARY KEY, a INT, b INT)";
        lint_finds_with_schema(table, "ALTER TABLE t MODIFY b INT AFTER id, ALGORITHM=INSTANT", "column-order");
        lint_finds_with_schema(table, "ALTER TABLE t CHANGE b c INT AFTER id, ALGORITHM=INSTANT", "rename-column");
    }
}
