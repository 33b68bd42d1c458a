//! ADD COLUMN .. NOT NULL without a default.
//!
//! A column that the file drops and adds again is not reported.

use crate::ddl::ast::{AlterTable, BaseType, Clause, ColumnDef, Operation};
use crate::lint::file::statement::quoted;
use crate::lint::{Group, NameChange, ParsedFile, Problem, Rule, Severity, Sink, Unit};
use crate::reason_code::{ReasonCode, RowDefect};

pub(super) const RULE: Rule = Rule::new("not-null-without-default", Group::Compatibility, Severity::Warning)
    .page(include_str!("../../../docs/rules/not-null-without-default.md"))
    .check(check);

fn check(file: &ParsedFile<'_>, sink: &mut Sink) {
    for (unit, alter, clause) in file.clauses() {
        let Some(column) = unknown_to_application(file, unit, alter, clause) else { continue };
        let fails = null_failure_message(file, unit, alter, clause);
        let question = fails.as_ref().and_then(|_| file.ask(unit, Some(clause), RowDefect::Nulls));
        let fails = fails.or_else(|| rebuild_cost_note(file, unit, clause)).map(|fails| format!(" {fails}"));
        let message = format!(
            "The running application does not know {} of {}, and its INSERTs fail without a value for it.{}",
            quoted(&column.name),
            unit.quoted(&alter.table),
            fails.as_deref().unwrap_or_default()
        );
        let draft = sink
            .report(unit.range(column.span), message)
            .column(&column.name.value)
            .help("Give it a DEFAULT, or let it be NULL until every application writes it.");
        if fails.is_some() {
            draft.mentions(Problem::Stall).asks(question);
        }
    }
}

/// What NOT NULL costs where the file has filled the column, or the table is not known.
fn rebuild_cost_note(file: &ParsedFile<'_>, unit: &Unit<'_>, clause: &Clause) -> Option<String> {
    clause.operation.redefined_column()?;
    file.cost(unit)?.reasons.iter().find(|reason| reason.is(ReasonCode::NotNull))?;
    let wait = file.wait(unit)?;
    Some(format!(
        "NOT NULL rebuilds the table while every write of the cluster waits, and fails on the first NULL. {wait}"
    ))
}

/// The column that needs a value after the clause, where the running application cannot know that.
pub(super) fn unknown_to_application<'c>(
    file: &ParsedFile<'_>,
    unit: &Unit<'_>,
    alter: &AlterTable,
    clause: &'c Clause,
) -> Option<&'c ColumnDef> {
    let column = match &clause.operation {
        Operation::AddColumn { column, .. } => column,
        // No application knows it yet.
        Operation::ModifyColumn { column, .. } if file.began_empty(unit, &alter.table, &column.name) => column,
        Operation::ChangeColumn { old, column, .. } if file.began_empty(unit, &alter.table, old) => column,
        _ => return None,
    };
    let filled = column.default.is_some()
        || column.auto_increment
        || column.generated.is_some()
        || column.row_start
        || column.row_end
        // An ENUM gets its first member, also under a strict sql_mode (measured on 10.11.19).
        || matches!(column.data_type.name, BaseType::Serial | BaseType::Enum)
        || column.on_update.is_some() && column.data_type.name == BaseType::Timestamp;
    // An application that has written the column before writes it still.
    let again = || {
        file.column_done_before(unit, NameChange::DropsColumn, &alter.table, &column.name.value)
            || alter.operations().any(|other| match other {
                Operation::DropColumn { name, .. } => name.value.eq_ignore_ascii_case(&column.name.value),
                _ => false,
            })
    };
    (column.nullable == Some(false) && !filled && !again()).then_some(column)
}

/// What happens where the clause forbids a NULL that rows may have, in sentences.
pub(super) fn null_failure_message(
    file: &ParsedFile<'_>,
    unit: &Unit<'_>,
    alter: &AlterTable,
    clause: &Clause,
) -> Option<String> {
    let (old, column) = clause.operation.redefined_column()?;
    // For an unknown table, `cluster-stall` says what would happen.
    let was_nullable = unit.before.as_ref()?.column(&old.value)?.nullable;
    if !was_nullable
        || column.nullable != Some(false)
        || column.auto_increment
        || file.is_filled(unit, &alter.table, old)
    {
        return None;
    }
    let wait =
        file.wait_text(unit, "To find out, the server rebuilds the table while every write of the cluster waits.");
    Some(format!("The statement fails if `{}` of {} is NULL in a row.{wait}", old.value, unit.quoted(&alter.table)))
}

#[cfg(test)]
mod tests {
    use crate::lint::testing::found;

    #[test]
    fn a_column_may_become_not_null_after_it_was_filled() {
        let says = |made: &str, forbids: &str| {
            let sql = format!("ALTER TABLE t {made}; UPDATE t SET a = id; ALTER TABLE t {forbids}");
            found("", &sql).iter().any(|finding| finding.rule == "not-null-without-default")
        };
        assert!(says("ADD COLUMN a INT", "MODIFY a INT NOT NULL"));
        assert!(says("ADD COLUMN a INT", "CHANGE a c INT NOT NULL"));
        assert!(!says("ADD COLUMN a INT", "MODIFY a INT NOT NULL DEFAULT 0"));
        assert!(!says("ADD COLUMN a ENUM('x')", "MODIFY a ENUM('x') NOT NULL"));
        assert!(!says("ADD COLUMN b INT", "MODIFY a INT NOT NULL"));
    }

    #[test]
    fn a_new_column_that_forbids_null_is_one_finding() {
        let sql = "ALTER TABLE t ADD COLUMN a INT; ALTER TABLE t MODIFY a INT NOT NULL";
        let mut found = found("CREATE TABLE t (id INT PRIMARY KEY)", sql);
        found.retain(|finding| !finding.note);
        assert!(found.len() == 1 && found[0].message.contains("is NULL in a row"), "{found:#?}");
    }
}
