//! Tables without a primary key.

use crate::ddl::ast::{AlterTable, Body, ColumnKey, CreateTable, KeyType, Operation};
use crate::ddl::model::Table;
use crate::lint::clauses::may_give_key;
use crate::lint::file::version_rows::names_a_version;
use crate::lint::{Group, NameChange, ParsedFile, Problem, Rule, Severity, Sink, Unit};

pub(super) const RULE: Rule = Rule::new("missing-primary-key", Group::Galera, Severity::Error)
    .page(include_str!("../../../docs/rules/missing-primary-key.md"))
    .check(check);

/// What follows. Where the table has another key, or gets one later, replication finds rows by that. Measured on 10.11.19.
const NO_KEY_CONSEQUENCE: &str = "the other nodes may have to search the whole table for every row that changes, and may hold the rows in another order";

fn check(file: &ParsedFile<'_>, sink: &mut Sink) {
    for unit in &file.units {
        match &unit.ast.body {
            Body::CreateTable(create) => check_create_table(file, unit, create, sink),
            Body::AlterTable(alter) if !file.is_new(unit, &alter.table) => check_dropped_key(file, unit, alter, sink),
            _ => {}
        }
    }
}

fn check_create_table(file: &ParsedFile<'_>, unit: &Unit<'_>, create: &CreateTable, sink: &mut Sink) {
    // What was not understood may hold the key; so may the table or the query that it is made from.
    let elsewhere = create.temporary || create.source.is_some() || !create.unknown.is_empty() || unit.unfinished;
    if elsewhere || create.columns.is_empty() || identifies_rows(create) {
        return;
    }
    if file.done_after(unit, NameChange::GivesKey, &create.table.name) || names_a_version(&create.table.name.value) {
        return;
    }
    sink.report(unit.head(), format!("{} has no primary key: {NO_KEY_CONSEQUENCE}.", unit.quoted(&create.table)))
        .about(Problem::NoKey)
        .help("Declare a PRIMARY KEY; for a table of pairs, over both columns.");
}

/// DROP PRIMARY KEY without another one.
fn check_dropped_key(file: &ParsedFile<'_>, unit: &Unit<'_>, alter: &AlterTable, sink: &mut Sink) {
    let drops = |operation: &Operation| match operation {
        Operation::DropPrimaryKey { .. } => true,
        Operation::DropKey { name, .. } => name.value.eq_ignore_ascii_case("primary"),
        _ => false,
    };
    let Some(clause) = alter.clauses.iter().find(|clause| drops(&clause.operation)) else { return };
    let keyed = |table: &Table| {
        table.keys.iter().any(|key| match key.kind {
            KeyType::Primary => true,
            KeyType::Unique => {
                let mut columns = key.parts.iter().map(|part| table.column_by_id(part.column));
                columns.all(|column| column.is_some_and(|column| !column.nullable))
            }
            _ => false,
        })
    };
    let stays = match &unit.after {
        Some(after) => keyed(after),
        None => alter.operations().any(may_give_key),
    };
    if stays || file.done_after(unit, NameChange::GivesKey, &alter.table.name) {
        return;
    }
    let unless = if unit.after.is_some() { "" } else { "Unless a unique key over NOT NULL columns is left, " };
    let wait = file.wait_text(unit, "It is copied row by row for this while every write of the cluster waits.");
    let message =
        format!("{unless}{} has no primary key from then on: {NO_KEY_CONSEQUENCE}.{wait}", unit.quoted(&alter.table));
    sink.report(unit.range(clause.span), message)
        .severity(if unless.is_empty() { Severity::Error } else { Severity::Warning })
        .mentions(Problem::Stall)
        .help("Add the new primary key in the same statement: DROP PRIMARY KEY, ADD PRIMARY KEY (..).");
}

/// Whether a primary key, or a unique key over NOT NULL columns, which InnoDB takes for one, is declared.
fn identifies_rows(create: &CreateTable) -> bool {
    let not_null = |name: &str| {
        create.columns.iter().any(|column| {
            column.name.value.eq_ignore_ascii_case(name) && (column.nullable == Some(false) || column.auto_increment)
        })
    };
    let in_column = create.columns.iter().any(|column| match column.key {
        Some(ColumnKey::Primary) => true,
        Some(ColumnKey::Unique) => column.nullable == Some(false) || column.auto_increment,
        None => column.data_type.name == crate::ddl::ast::BaseType::Serial,
    });
    in_column
        || create.keys.iter().any(|key| match key.key_type {
            KeyType::Primary => true,
            KeyType::Unique => key.parts.iter().all(|part| not_null(&part.column.value)),
            _ => false,
        })
}

#[cfg(test)]
mod tests {
    use crate::lint::Severity;
    use crate::lint::testing::{found, lint_finds, lint_finds_with_schema};

    const RULE: &str = "missing-primary-key";

    #[test]
    fn a_key_that_goes_needs_another_one() {
        assert_eq!(lint_finds("ALTER TABLE t DROP PRIMARY KEY", RULE).severity, Severity::Warning);
        let sql = "ALTER TABLE t DROP PRIMARY KEY";
        assert_eq!(lint_finds_with_schema("CREATE TABLE t (id INT PRIMARY KEY)", sql, RULE).severity, Severity::Error);
        for (schema, sql) in [
            ("CREATE TABLE t (id INT PRIMARY KEY, a INT NOT NULL UNIQUE)", sql),
            ("", "ALTER TABLE t DROP PRIMARY KEY, ADD PRIMARY KEY (a)"),
            ("", "ALTER TABLE t DROP PRIMARY KEY; ALTER TABLE t ADD PRIMARY KEY (a)"),
        ] {
            assert!(!found(schema, sql).iter().any(|finding| finding.rule == RULE), "{schema}; {sql}");
        }
    }
}
