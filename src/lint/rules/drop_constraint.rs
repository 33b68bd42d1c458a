//! DROP CONSTRAINT of a foreign key in a statement that copies the table.
//!
//! Where the table is not known, the message says "if": `DROP CONSTRAINT` also drops checks and unique keys, and that does work.

use crate::ddl::Algorithm;
use crate::ddl::ast::Operation;
use crate::lint::file::statement::quoted;
use crate::lint::{Edit, Group, ParsedFile, Rule, Severity, Sink};
use crate::sql::Span;

pub(super) const RULE: Rule = Rule::new("drop-constraint", Group::Migration, Severity::Error)
    .also_for_down_migrations()
    .needs_context()
    .page(include_str!("../../../docs/rules/drop-constraint.md"))
    .check(check);

fn check(file: &ParsedFile<'_>, sink: &mut Sink) {
    for (unit, alter, clause) in file.clauses() {
        let Operation::DropConstraint { name, .. } = &clause.operation else { continue };
        // Measured on 10.11.19 and 11.8.9: only a copy leaves the foreign key in place.
        if file.cost(unit).is_none_or(|cost| cost.algorithm != Algorithm::Copy) {
            continue;
        }
        let is_foreign_key = unit.before.as_ref().map(|table| table.foreign_key(&name.value).is_some());
        if is_foreign_key == Some(false) {
            continue;
        }
        let (severity, stays) = match is_foreign_key {
            Some(_) => (Severity::Error, format!("{} stays", quoted(name))),
            None => (Severity::Warning, format!("If {} is a foreign key, it stays", quoted(name))),
        };
        // DROP CONSTRAINT, up to the name or IF EXISTS.
        let text = unit.text(clause.span);
        let word = text.to_ascii_uppercase().find("CONSTRAINT").and_then(|at| u32::try_from(at).ok());
        let fix = word.filter(|_| is_foreign_key == Some(true)).map(|at| {
            let start = clause.span.start + at;
            let length = u32::try_from("CONSTRAINT".len()).unwrap_or_default();
            Edit { range: unit.range(Span::new(start, start + length)), text: "FOREIGN KEY".to_owned() }
        });
        let message = format!(
            "{stays}, and the server reports success: this statement copies {}, and then DROP CONSTRAINT has no effect on \
             foreign keys.",
            unit.quoted(&alter.table)
        );
        sink.report(unit.range(clause.span), message)
            .severity(severity)
            .help(format!("Write DROP FOREIGN KEY {}.", quoted(name)))
            .fix(fix);
    }
}

#[cfg(test)]
mod tests {
    use crate::lint::testing::found;

    fn says(schema: &str, sql: &str) -> Option<bool> {
        let found = found(schema, sql);
        found.iter().find(|finding| finding.rule == "drop-constraint").map(|finding| finding.fix.is_some())
    }

    #[test]
    fn only_foreign_keys_stay_and_only_when_the_table_is_copied() {
        let table = "CREATE TABLE p (id INT PRIMARY KEY); CREATE TABLE t (id INT PRIMARY KEY, a INT, b INT, KEY (a), CONSTRAINT old FOREIGN KEY (a) REFERENCES p (id), \
                     CONSTRAINT c CHECK (a > 0))";
        let copies = "ALTER TABLE t DROP CONSTRAINT old, ADD CONSTRAINT new FOREIGN KEY (a) REFERENCES p (id)";
        assert_eq!(says("", copies), Some(false));
        assert_eq!(says(table, copies), Some(true));
        assert_eq!(says(table, "ALTER TABLE t DROP CONSTRAINT old, MODIFY b BIGINT"), Some(true));
        assert_eq!(says(table, "ALTER TABLE t DROP CONSTRAINT old"), None);
        assert_eq!(says(table, "ALTER TABLE t DROP CONSTRAINT old, ADD COLUMN n INT"), None);
        assert_eq!(says(table, "ALTER TABLE t DROP CONSTRAINT c, MODIFY b BIGINT"), None);
        assert_eq!(says(table, &copies.replace("DROP CONSTRAINT", "DROP FOREIGN KEY")), None);
    }
}
