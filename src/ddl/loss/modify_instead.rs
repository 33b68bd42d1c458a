//! DROP COLUMN and ADD COLUMN of the same name, written as the MODIFY that keeps the values. It is made of the user's own
//! clauses.

use super::{Instead, Loss, Lost};
use crate::ddl::ast::{AlterTable, Body, Clause, ColumnDef, Operation, Statement};
use crate::ddl::model::same_name;

impl Loss {
    /// Whether a column is lost for a new one of the same name.
    pub(super) fn is_added_again(&self) -> bool {
        matches!(self.lost, Lost::Column { then: Instead::EmptyColumn, .. })
    }

    /// Looks at a statement after the one that drops a column. Where it adds the column again, the loss says so, and which
    /// statement would keep the values. `text` is what `later` was parsed from, `database` the default database there.
    pub(crate) fn note_if_added_again(&mut self, later: &Statement, text: &str, database: Option<&str>) {
        let (Body::AlterTable(alter), Lost::Column { column, then }) = (&later.body, &mut self.lost) else { return };
        let same_table = self.table.as_ref().is_some_and(|table| *table == alter.table.name.value)
            && self.database.as_deref().or(database) == alter.table.database_or(database);
        if *then != Instead::Nothing || !same_table {
            return;
        }
        let Some(clause) = clause_adding_column(alter, column) else { return };
        *then = Instead::EmptyColumn;
        let table = alter.table.span().of(text);
        self.keep = modify(clause, text).map(|modify| format!("ALTER TABLE {table} {modify}"));
    }
}

fn clause_adding_column<'a>(alter: &'a AlterTable, name: &str) -> Option<&'a Clause> {
    alter.clauses.iter().find(|clause| match &clause.operation {
        Operation::AddColumn { column, .. } => same_name(&column.name.value, name),
        _ => false,
    })
}

/// More clauses than this are no column that a tool has changed.
const MAX_CLAUSES: usize = 64;

/// The whole statement with MODIFY in the place of DROP and ADD; `None` where the two are not the same change.
pub(super) fn statement_with_modify(alter: &AlterTable, text: &str) -> Option<String> {
    if alter.clauses.len() > MAX_CLAUSES {
        return None;
    }
    let dropped = |name: &str| {
        alter.operations().any(|other| match other {
            Operation::DropColumn { name: other, .. } => same_name(&other.value, name),
            _ => false,
        })
    };
    let mut clauses = Vec::new();
    for clause in &alter.clauses {
        match &clause.operation {
            Operation::DropColumn { name, .. } if clause_adding_column(alter, &name.value).is_some() => {}
            Operation::AddColumn { column, .. } if dropped(&column.name.value) => clauses.push(modify(clause, text)?),
            // In `ADD (a INT, b INT)` a column's text is no clause.
            Operation::AddColumn { .. } if !clause.begins_with_add(text) => {
                clauses.push(format!("ADD COLUMN {}", clause.span.of(text)));
            }
            _ => clauses.push(clause.span.of(text).to_owned()),
        }
    }
    Some(format!("ALTER TABLE {} {}", alter.table.span().of(text), clauses.join(", ")))
}

/// The clause as MODIFY. A key or a reference in the definition would be made a second time, and computed values keep
/// nothing.
fn modify(clause: &Clause, text: &str) -> Option<String> {
    let Operation::AddColumn { column, .. } = &clause.operation else { return None };
    let ColumnDef { span, key, references, generated, .. } = &**column;
    if key.is_some() || references.is_some() || generated.is_some() {
        return None;
    }
    let definition = text.get(span.start as usize..clause.span.end.max(span.end) as usize)?;
    Some(format!("MODIFY COLUMN {}", definition.trim_end()))
}
