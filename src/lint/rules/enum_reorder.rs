//! ENUM and SET whose members change their numbers.
//!
//! On a small table only members that are removed are reported.

use crate::ddl::model::BaseType;
use crate::lint::{Group, ParsedFile, Problem, Rule, Severity, Sink};

pub(super) const RULE: Rule = Rule::new("enum-reorder", Group::Data, Severity::Error)
    .needs_context()
    .page(include_str!("../../../docs/rules/enum-reorder.md"))
    .check(check);

fn check(file: &ParsedFile<'_>, sink: &mut Sink) {
    for (unit, alter, clause) in file.clauses() {
        let Some((old, column)) = clause.operation.redefined_column() else { continue };
        let (Some(before), Some(after)) = (&unit.before, &unit.after) else { continue };
        let (Some(before), Some(after)) = (before.column(&old.value), after.column(&column.name.value)) else {
            continue;
        };
        let (old_type, new_type) = (&before.data_type, &after.data_type);
        if old_type.base != new_type.base || !matches!(old_type.base, BaseType::Enum | BaseType::Set) {
            continue;
        }
        if new_type.members.starts_with(&old_type.members) {
            continue;
        }
        let lost: Vec<String> = old_type
            .members
            .iter()
            .filter(|member| !new_type.members.contains(member))
            .map(|member| format!("'{member}'"))
            .collect();
        let wait = file.wait(unit);
        if wait.is_none() && lost.is_empty() {
            continue;
        }
        let name = format!("`{}` of {}", old.value, unit.quoted(&alter.table));
        let removed = match lost.as_slice() {
            [] => String::new(),
            lost => format!(" It fails if a row has {}.", lost.join(" or ")),
        };
        let copied = file.wait_text(unit, "All rows are copied while every write of the cluster waits.");
        let message = format!("The statement gives members of {name} other numbers.{copied}{removed}");
        sink.report(unit.range(column.data_type.span), message)
            .severity(wait.map_or(Severity::Warning, |wait| wait.severity))
            .mentions(Problem::Stall)
            .help("Put new members at the end, and leave unused ones where they are: then only the definition changes.")
            .instead(unit.cheaper().map(|cheaper| cheaper.text()));
    }
}

#[cfg(test)]
mod tests {
    use crate::lint::testing::{lint_finds_with_schema, lint_ok_with_schema};

    #[test]
    fn the_members_are_told_to_be_appended() {
        let table = "CREATE TABLE t (id INT PRIMARY KEY, e ENUM('a','b') NOT NULL)";
        let found = lint_finds_with_schema(table, "ALTER TABLE t MODIFY e ENUM('a','n','b') NOT NULL", "enum-reorder");
        let appended = "ALTER TABLE t MODIFY e ENUM('a', 'b', 'n') NOT NULL, ALGORITHM=INSTANT;";
        assert_eq!(found.instead.as_deref(), Some(appended));
        lint_ok_with_schema(table, appended);
        let removed = lint_finds_with_schema(table, "ALTER TABLE t MODIFY e ENUM('a') NOT NULL", "enum-reorder");
        assert!(removed.message.contains("fails if a row has 'b'"), "{removed:?}");
    }
}
