//! RENAME COLUMN, and CHANGE to another name.
//!
//! The rule skips columns that the same file added, tables that the file renamed, and tables that record which migration ran
//! last.

use crate::ddl::ast::{AlterTable, Body, Ident, ObjectName, Operation};
use crate::ddl::model::same_name;
use crate::lint::clauses::{adds_column, old_and_new_name};
use crate::lint::file::statement::quoted;
use crate::lint::file::version_rows::names_a_version;
use crate::lint::{Group, NameChange, ParsedFile, Rule, Severity, Sink, Unit};

pub(super) const RULE: Rule = Rule::new("rename-column", Group::Compatibility, Severity::Warning)
    .page(include_str!("../../../docs/rules/rename-column.md"))
    .check(check);

fn check(file: &ParsedFile<'_>, sink: &mut Sink) {
    for (unit, alter, clause) in file.clauses() {
        let Some((from, to)) = old_and_new_name(&clause.operation) else { continue };
        // Another spelling of the same name is the same column to every query.
        if from.value.eq_ignore_ascii_case(&to.value) {
            continue;
        }
        // No application knows a column that this file has added, or one whose name says which file ran last.
        if names_a_version(&alter.table.name.value)
            || file.column_done_before(unit, NameChange::MakesColumn, &alter.table, &from.value)
            || has_new_name(file, unit, &alter.table)
        {
            continue;
        }
        let again = is_added_again(file, unit, alter, from);
        let happens = if again {
            "the running application reads and writes the new column of the old name, without an error"
        } else {
            "the running release fails after this statement, and the new release fails before it"
        };
        let message = format!("{} of {} becomes {}: {happens}.", quoted(from), unit.quoted(&alter.table), quoted(to));
        let draft = sink
            .report(unit.range(clause.span), message)
            .help("Add a column under the new name, write both, copy the values, and drop the old one later.");
        // That does not apply to the statement's other columns.
        if !again {
            draft.column(&from.value);
        }
    }
}

/// Whether the file gave the table this name, and leaves it there: the running application does not find it at all.
pub(super) fn has_new_name(file: &ParsedFile<'_>, unit: &Unit<'_>, table: &ObjectName) -> bool {
    let is_it = |name: &ObjectName| same_name(&name.name.value, &table.name.value);
    let moves = |other: &Unit<'_>| match &other.ast.body {
        Body::RenameTable { renames, .. } => renames.iter().any(|rename| is_it(&rename.from)),
        Body::AlterTable(alter) => {
            is_it(&alter.table) && alter.operations().any(|operation| matches!(operation, Operation::RenameTable(_)))
        }
        _ => false,
    };
    file.done_before(unit, NameChange::MakesTable, &table.name)
        && !file.units.iter().any(|other| other.offset >= unit.offset && moves(other))
}

/// Whether the file adds a column of the old name at once, or later.
fn is_added_again(file: &ParsedFile<'_>, unit: &Unit<'_>, alter: &AlterTable, name: &Ident) -> bool {
    let adds = |alter: &AlterTable| alter.operations().any(|operation| adds_column(operation, name));
    let same = |other: &AlterTable| same_name(&other.table.name.value, &alter.table.name.value);
    adds(alter)
        || file.column_done_after(unit, NameChange::MakesColumn, &alter.table, &name.value)
            && file.alters().any(|(other, later)| other.offset > unit.offset && same(later) && adds(later))
}

#[cfg(test)]
mod tests {
    use crate::lint::testing::{found, lint_finds, lint_ok};

    #[test]
    fn what_the_running_application_meets() {
        let says = |sql: &str| {
            found("", sql).into_iter().find(|finding| finding.rule == "rename-column").map(|finding| finding.message)
        };
        assert_eq!(says("ALTER TABLE t RENAME TO u; ALTER TABLE u CHANGE a b INT NULL"), None);
        assert!(says("RENAME TABLE t TO u; ALTER TABLE u CHANGE a b INT NULL; RENAME TABLE u TO t").is_some());
        for again in
            ["ALTER TABLE t CHANGE a b INT, ADD a INT", "ALTER TABLE t CHANGE a b INT; ALTER TABLE t ADD a INT"]
        {
            assert!(says(again).unwrap().contains("without an error"), "{again}");
        }
    }

    #[test]
    fn a_column_of_the_same_file_may_have_any_name() {
        lint_finds("ALTER TABLE t CHANGE a b INT NULL, ALGORITHM=INSTANT", "rename-column");
        lint_ok(
            "ALTER TABLE t ADD a INT NULL, ALGORITHM=INSTANT; ALTER TABLE t CHANGE a b INT NULL, ALGORITHM=INSTANT",
        );
        lint_ok("ALTER TABLE db_version CHANGE needs_012 needs_013 BIT, ALGORITHM=INSTANT");
    }
}
