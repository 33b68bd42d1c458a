//! System versioning, which a table with a history restricts, and periods.

use super::Scene;
use crate::ddl::Refusal;
use crate::ddl::ast::{Body, Ident, Operation};
use crate::ddl::model::{Table, same_name};

/// `scene` is before the statement.
pub(super) fn refusals(scene: &Scene<'_>, found: &mut Vec<Refusal>) {
    let table = match &scene.statement.body {
        Body::AlterTable(alter) => &alter.table,
        Body::TruncateTable { table, .. } => table,
        _ => return,
    };
    let Some(known) = scene.table(table).table().filter(|table| table.is_fully_known()) else { return };
    let versioned = known.versioning.is_some();
    let Body::AlterTable(alter) = &scene.statement.body else {
        if versioned {
            let text = format!("{} is system-versioned, and TRUNCATE does not empty it.", known.name);
            found.push(Refusal::does_not_fit(table.span(), text));
        }
        return;
    };
    for clause in &alter.clauses {
        let text = match &clause.operation {
            Operation::AddSystemVersioning if versioned => format!("{} is system-versioned already.", known.name),
            Operation::DropSystemVersioning if !versioned => format!("{} is not system-versioned.", known.name),
            Operation::DropPeriod { if_exists: false, name } if !is_system(name) && !has_period(known, name) => {
                format!("{} has no period `{}`.", known.name, name.value)
            }
            Operation::AddPeriod { if_not_exists, name, .. }
                if !(is_system(name) || known.periods.is_empty() || *if_not_exists && has_period(known, name)) =>
            {
                let dropped = |operation: &Operation| matches!(operation, Operation::DropPeriod { .. });
                if alter.operations().any(dropped) {
                    continue;
                }
                format!("{} has the period `{}`, and a table has one.", known.name, known.periods[0].name)
            }
            // The clause counts, also where IF EXISTS finds nothing (measured).
            operation if versioned && !scene.profile.keeps_history && touches_rows(operation) => format!(
                "{} is system-versioned, and its old rows would change, too. Where that is meant: SET STATEMENT \
                 system_versioning_alter_history = KEEP FOR ALTER TABLE ..",
                known.name
            ),
            _ => continue,
        };
        found.push(Refusal::does_not_fit(clause.span, text));
    }
}

fn is_system(period: &Ident) -> bool {
    period.value.eq_ignore_ascii_case("system_time")
}

fn has_period(table: &Table, name: &Ident) -> bool {
    table.periods.iter().any(|period| same_name(&period.name, &name.value))
}

/// Whether a clause is about columns, or about what is unique.
fn touches_rows(operation: &Operation) -> bool {
    match operation {
        Operation::AddColumn { .. }
        | Operation::DropColumn { .. }
        | Operation::ModifyColumn { .. }
        | Operation::ChangeColumn { .. } => true,
        Operation::AddKey(key) => key.key_type.is_unique(),
        _ => false,
    }
}
