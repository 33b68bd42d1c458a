//! MODIFY and CHANGE to NOT NULL.
//!
//! Without the old definition, `cluster-stall` says "if".

use super::not_null_without_default::{null_failure_message, unknown_to_application};
use crate::lint::{Group, ParsedFile, Problem, Rule, Severity, Sink};
use crate::reason_code::RowDefect;

pub(super) const RULE: Rule = Rule::new("null-to-not-null", Group::Compatibility, Severity::Warning)
    .needs_context()
    .page(include_str!("../../../docs/rules/null-to-not-null.md"))
    .check(check);

fn check(file: &ParsedFile<'_>, sink: &mut Sink) {
    for (unit, alter, clause) in file.clauses() {
        let Some((old, column)) = clause.operation.redefined_column() else { continue };
        // `not-null-without-default` says both.
        if unknown_to_application(file, unit, alter, clause).is_some() {
            continue;
        }
        let Some(fails) = null_failure_message(file, unit, alter, clause) else { continue };
        sink.report(unit.range(column.span), fails)
            .mentions(Problem::Stall)
            .column(&old.value)
            .help("Let every application write a value, fill the rows that have none in batches, and change the column last.")
            .asks(file.ask(unit, Some(clause), RowDefect::Nulls));
    }
}

#[cfg(test)]
mod tests {
    use crate::lint::testing::found;

    #[test]
    fn a_column_that_the_file_has_filled_has_no_null() {
        let table = "CREATE TABLE t (id INT PRIMARY KEY, a INT NULL)";
        let says = |before: &str| {
            let found = found(table, &format!("{before}; ALTER TABLE t MODIFY a INT NOT NULL"));
            found.iter().any(|finding| finding.rule == "null-to-not-null")
        };
        assert!(!says("UPDATE t SET a = 0 WHERE a IS NULL"));
        assert!(!says("UPDATE t SET a = 0"));
        assert!(says("UPDATE t SET a = 0 WHERE id < 5"));
        assert!(says("UPDATE t SET a = id WHERE a IS NULL"), "what is not written out may be NULL");
        assert!(says("UPDATE t JOIN u ON t.id = u.id SET t.a = 0"));
        assert!(says("UPDATE t SET a = 0 WHERE b = 1 && a IS NULL"));
        assert!(says("UPDATE t SET a = 0; UPDATE t SET a = NULL WHERE id = 3"));
        assert!(says("UPDATE t SET a = 0; INSERT INTO t (id) VALUES (3)"));
        assert!(!says("UPDATE t SET a = 0; UPDATE t SET a = 5 WHERE id = 3; DELETE FROM t WHERE id = 4"));
        assert!(says("DO 0"));
    }
}
