//! New columns whose default is recomputed for each row.

use crate::ddl::ast::{AlterTable, ColumnDef, ColumnKey, DefaultValue, Operation};
use crate::ddl::{own_values, reads_fraction};
use crate::lint::clauses::{adds_primary_key, drops_primary_key};
use crate::lint::file::statement::quoted;
use crate::lint::{Group, ParsedFile, Problem, Rule, Severity, Sink};
use crate::sql::Span;

pub(super) const RULE: Rule = Rule::new("volatile-default", Group::Data, Severity::Error)
    .page(include_str!("../../../docs/rules/volatile-default.md"))
    .check(check);

fn check(file: &ParsedFile<'_>, sink: &mut Sink) {
    for (unit, alter, clause) in file.clauses() {
        let Operation::AddColumn { column, .. } = &clause.operation else { continue };
        let name = quoted(&column.name);
        let table = unit.quoted(&alter.table);
        let own = || own_values(&unit.ast, unit.sql, unit.before.as_ref()?, unit.after.as_ref()?, unit.dialect, None);
        let differs = |sink: &mut Sink, span: Span, severity: Severity| {
            let wait = file.wait_text(unit, "For this the table is rebuilt while every write of the cluster waits.");
            let instead = own().and_then(|own| own.instead);
            let message = format!(
                "Each node computes {name} for the existing rows of {table} by itself, so the rows differ from node to node, and \
                 nothing reports it.{wait}"
            );
            sink.report(unit.range(span), message)
                .severity(severity)
                .mentions(Problem::Stall)
                .help("Run it with `schema apply`, which gives all nodes the same values, or in these steps.")
                .instead(instead.map(|alike| alike.statements.join(";\n") + ";"));
        };
        match &column.default {
            Some(DefaultValue::Now(expr))
                if reads_fraction(expr.span.of(unit.sql), unit.dialect) || own().is_some() =>
            {
                differs(sink, expr.span, Severity::Warning);
            }
            // In total order isolation every node takes the time of the statement, in whole seconds.
            Some(DefaultValue::Now(_)) if file.wait(unit).is_none() => {}
            Some(DefaultValue::Now(expr)) => {
                let message = format!(
                    "Existing rows of {table} get the time of the change in {name}. If the change rolls node by node, each node \
                     has another time."
                );
                sink.report(unit.range(expr.span), message)
                    .severity(Severity::Info)
                    .about(Problem::Roll)
                    .help("Add the column with a constant or NULL, and set this default in a second statement.");
            }
            Some(DefaultValue::Expression(expr)) if expr.facts.is_volatile() => {
                let severity = if expr.facts.is_volatile_by_clock_only() { Severity::Warning } else { Severity::Error };
                differs(sink, expr.span, severity);
            }
            _ if column.auto_increment && own().is_some() => differs(sink, column.span, Severity::Error),
            _ if column.auto_increment && unit.before.is_none() && makes_the_first_key(alter, column) => {
                let wait = file.wait(unit).map_or(String::new(), |wait| format!(" {wait}"));
                let text = format!(
                    "{table} has no primary key yet. Unless a unique key over NOT NULL columns orders its rows, each node gives them the \
                     numbers of {name} in another order, and nothing reports it. Every write of the cluster waits while the table is \
                     rebuilt.{wait}"
                );
                let help = "Run it with `schema apply`, which gives all nodes the same numbers.";
                sink.report(unit.range(column.span), text)
                    .severity(Severity::Warning)
                    .mentions(Problem::Stall)
                    .help(help);
            }
            _ => {}
        }
    }
}

/// Whether the column gets the primary key of a table that has none.
fn makes_the_first_key(alter: &AlterTable, column: &ColumnDef) -> bool {
    let makes = column.key == Some(ColumnKey::Primary) || alter.operations().any(adds_primary_key);
    makes && !alter.operations().any(drops_primary_key)
}

#[cfg(test)]
mod tests {
    use crate::lint::Severity;
    use crate::lint::testing::{found, lint_finds};

    #[test]
    fn rows_without_a_key_are_numbered_by_each_node() {
        let add = "ALTER TABLE t ADD COLUMN id INT AUTO_INCREMENT PRIMARY KEY";
        assert_eq!(lint_finds(add, "volatile-default").severity, Severity::Warning);
        for (table, sql, says) in [
            ("CREATE TABLE t (a INT)", add, true),
            ("CREATE TABLE t (a INT NOT NULL UNIQUE)", add, false),
            ("", "ALTER TABLE t DROP PRIMARY KEY, ADD COLUMN id INT AUTO_INCREMENT PRIMARY KEY", false),
            ("", "ALTER TABLE t ADD COLUMN id INT AUTO_INCREMENT UNIQUE", false),
        ] {
            let found = found(table, sql);
            assert_eq!(
                found.iter().any(|finding| finding.rule == "volatile-default"),
                says,
                "{table} {sql}: {found:?}"
            );
        }
    }
}
