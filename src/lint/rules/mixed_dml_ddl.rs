//! Schema and rows changed in one file.
//!
//! The finding is a note. It is a warning if BEGIN or START TRANSACTION shows that the author expects a rollback.
//!
//! The rule skips idempotent statements, and INSERTs with an explicit key (the server refuses them the second time). It also
//! skips rows of tables that the file creates, and the row in which a migration tool records that the file has run.

use crate::ddl::ast::{Body, Kind};
use crate::dml::{Head, change};
use crate::lint::file::version_rows::names_a_version;
use crate::lint::{Group, ParsedFile, Problem, Rule, Severity, Sink, Unit};
use crate::migration::Direction;
use crate::sql::{Lexer, LineIndex, Token, TokenKind};

pub(crate) const RULE: Rule = Rule::new("mixed-dml-ddl", Group::Migration, Severity::Info)
    .page(include_str!("../../../docs/rules/mixed-dml-ddl.md"))
    .check(check);

fn check(file: &ParsedFile<'_>, sink: &mut Sink) {
    let up = || file.units.iter().filter(|unit| unit.direction == Direction::Up);
    let changes_schema = |unit: &&Unit<'_>| {
        let table = match &unit.ast.body {
            Body::AlterTable(alter) => &alter.table,
            Body::CreateIndex(create) => &create.table,
            Body::DropIndex(drop) => &drop.table,
            _ => return false,
        };
        !file.is_new(unit, table) && !names_a_version(&table.name.value)
    };
    let Some(ddl) = up().find(changes_schema) else { return };
    let line = |unit: &Unit<'_>| LineIndex::new(file.text).line(unit.offset);
    let transaction =
        up().take_while(|unit| unit.offset < ddl.offset).filter(|unit| unit.ast.kind == Kind::Transaction);
    let begins =
        |unit: &Unit<'_>| unit.tokens().first().is_some_and(|token| token.is_any(unit.sql, &["BEGIN", "START"]));
    let transaction = transaction.last().filter(|unit| begins(unit));
    let of_an_old_table =
        |unit: &Unit<'_>, dml: &Head| !file.is_new(unit, &dml.table) && !unit.records_schema_version(dml);
    let changes = || up().filter_map(|unit| Some((unit, unit.dml()?))).filter(|(unit, dml)| of_an_old_table(unit, dml));
    let Some(first) = changes().next() else {
        if let Some(transaction) = transaction {
            let message = format!(
                "The transaction protects nothing: the schema change in line {} commits, and cannot be rolled back.",
                line(ddl)
            );
            sink.report(transaction.whole(), message).help("Leave BEGIN and COMMIT out.");
        }
        return;
    };
    // Whoever runs the rest of the file, or all of it again, has the same rows after it.
    let runs_twice = |unit: &Unit<'_>| {
        let has = |word: &str| unit.sql.len() < 100_000 && unit.sql.to_ascii_uppercase().contains(word);
        has("ON DUPLICATE KEY UPDATE")
            || has("INSERT IGNORE")
            || unit.assigned_literals().is_some()
            || change(unit.sql, unit.dialect).is_some_and(|change| change.may_run_twice())
    };
    // A second run stops at such a row as it stops at a schema change.
    let once = || changes().find(|(unit, dml)| !writes_key(unit, dml) && !runs_twice(unit));
    // An author who wrote a transaction relies on it.
    let Some((unit, dml)) = transaction.map_or_else(once, |_| Some(first)) else { return };
    let in_vain = match transaction {
        Some(transaction) => {
            format!(" The transaction of line {} does not help, because a schema change commits.", line(transaction))
        }
        None => String::new(),
    };
    let message = format!(
        "The file changes rows of {} and the schema (line {}). If it fails between the two, it stays half done.{in_vain}",
        unit.quoted(&dml.table),
        line(ddl)
    );
    sink.report(unit.up_to(dml.table.span()), message)
        .severity(if transaction.is_some() { Severity::Warning } else { Severity::Info })
        .about(Problem::HalfDone)
        .help("Put the rows into a file of their own, after the schema changes that they need and before those that take away what they read.");
}

/// Whether an INSERT writes out the keys of its rows, so that the server refuses them the second time. As a rule the first column is
/// the key of a table that is not known.
fn writes_key(unit: &Unit<'_>, dml: &Head) -> bool {
    let Some(next) = dml.next.filter(|_| dml.verb.inserts()) else { return false };
    let text = unit.sql;
    let tokens = Lexer::new(text, unit.dialect).significant();
    let after = tokens.skip_while(|token| token.span.start < next.span.start);
    let opens = |token: &Token| token.is_punct(b'(');
    let column = after.clone().nth(1).filter(|_| opens(&next)).and_then(|token| unit.ident(token));
    let mut row = after.skip_while(|token| !token.is_any(text, &["VALUES", "VALUE"])).skip(1);
    let (Some(open), Some(value), Some(end)) = (row.next(), row.next(), row.next()) else { return false };
    let written = opens(&open)
        && matches!(value.kind, TokenKind::Number | TokenKind::String)
        && !["0", "''"].contains(&value.text(text))
        && matches!(end.kind, TokenKind::Punct(b',' | b')'));
    let is_key = match (&unit.before, column) {
        (Some(table), column) => {
            let first = column.map_or_else(|| table.columns.first(), |name| table.column(&name.value));
            let key = table.primary_key().map(|key| key.parts.as_slice());
            matches!((first, key), (Some(first), Some([part])) if part.column == first.id)
        }
        (None, column) => column.is_none_or(|name| name.value.eq_ignore_ascii_case("id")),
    };
    written && is_key
}

#[cfg(test)]
mod tests {
    use crate::lint::Severity;
    use crate::lint::testing::{lint_finds, lint_ok};

    const ALTER: &str = "ALTER TABLE job ADD COLUMN a INT NULL, ALGORITHM=INSTANT;";

    #[test]
    fn the_row_that_a_tool_writes_beside_a_change_is_no_mixture() {
        lint_finds(&format!("{ALTER} INSERT INTO job (b) VALUES (1)"), "mixed-dml-ddl");
        lint_ok(&format!("{ALTER} INSERT INTO schema_migration (schema_version, migration_time) VALUES (97, NOW())"));
        lint_ok(&format!("{ALTER} UPDATE dbMetadata SET value = '15' WHERE name = 'schema-patch-level'"));
    }

    #[test]
    fn a_row_with_its_key_is_refused_the_second_time() {
        let says = |schema: &str, insert: &str| {
            let found = crate::lint::testing::found(schema, &format!("{ALTER} {insert}"));
            found.iter().any(|finding| finding.rule == "mixed-dml-ddl")
        };
        assert!(!says("", "INSERT INTO menu (id, name) VALUES (12, 'a')"));
        assert!(says("", "INSERT INTO menu (name, id) VALUES ('a', 12)"));
        assert!(says("", "INSERT INTO menu (id, name) VALUES (NULL, 'a')"));
        assert!(says("", "INSERT INTO menu (id, name) SELECT 12, 'a'"));
        let menu = "CREATE TABLE menu (n INT PRIMARY KEY, id INT)";
        assert!(!says(menu, "INSERT INTO menu VALUES (12, 1)"));
        assert!(says(menu, "INSERT INTO menu (id, n) VALUES (12, 1)"));
    }

    #[test]
    fn what_can_run_twice_is_not_half_done() {
        lint_ok(&format!("{ALTER} UPDATE job SET b = 1 WHERE id = 1"));
        lint_finds(
            "UPDATE t SET a = a + 1 WHERE id = 5; ALTER TABLE t MODIFY a INT NULL, ALGORITHM=INSTANT",
            "mixed-dml-ddl",
        );
    }

    #[test]
    fn a_transaction_around_a_schema_change_is_no_protection() {
        let only = lint_finds(&format!("BEGIN; {ALTER} COMMIT"), "mixed-dml-ddl");
        assert_eq!(only.severity, Severity::Info);
        let rows =
            lint_finds(&format!("START TRANSACTION; DELETE FROM a WHERE id = 1; {ALTER} COMMIT"), "mixed-dml-ddl");
        assert!(rows.message.contains("transaction of line 1"), "{rows:?}");
        lint_ok(&format!("BEGIN; INSERT INTO version (n) VALUES (1); COMMIT; {ALTER}"));
    }
}
