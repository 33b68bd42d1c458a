//! Tables in engines whose rows Galera does not replicate.
//!
//! A table that the same file drops again is not reported. A change to an existing non-InnoDB table is a warning, unless the
//! table was reported in an earlier file. With `--stats`, a change that copies a large table is reported each time.

use crate::ddl::ast::{Body, Operation, TableOption};
use crate::ddl::model::Table;
use crate::lint::clauses::engine_option;
use crate::lint::{Group, NameChange, ParsedFile, Problem, Rule, Severity, Sink, Unit};

pub(super) const RULE: Rule = Rule::new("non-innodb-engine", Group::Galera, Severity::Error)
    .page(include_str!("../../../docs/rules/non-innodb-engine.md"))
    .check(check);

/// Engines that hold rows of their own and do not replicate them.
pub(super) const UNREPLICATED_ENGINES: &[&str] =
    &["aria", "archive", "csv", "heap", "memory", "mrg_myisam", "myisam", "rocksdb", "s3", "tokudb"];
/// Engines that a MariaDB server does not have, so that, without NO_ENGINE_SUBSTITUTION, another takes their place.
const UNAVAILABLE_ENGINES: &[&str] = &["bdb", "berkeleydb", "falcon", "isam", "ndb", "ndbcluster"];

fn check(file: &ParsedFile<'_>, sink: &mut Sink) {
    for unit in &file.units {
        check_existing_engine(file, unit, sink);
        match &unit.ast.body {
            // A dump makes such a table in the place of each view, and drops it later.
            Body::CreateTable(create)
                if !create.temporary && !file.done_after(unit, NameChange::Drops, &create.table.name) =>
            {
                for option in create.options.iter().filter(|option| option.name == "engine") {
                    check_engine_option(file, unit, &unit.quoted(&create.table), option, sink);
                }
            }
            Body::AlterTable(alter) => {
                for option in alter.operations().filter_map(engine_option) {
                    check_engine_option(file, unit, &unit.quoted(&alter.table), option, sink);
                }
            }
            _ => {}
        }
    }
}

/// A table that has such an engine already. It is reported once, where the files first make or change it.
fn check_existing_engine(file: &ParsedFile<'_>, unit: &Unit<'_>, sink: &mut Sink) {
    let Some(table) = unit.before.as_ref().filter(|table| !table.temporary) else { return };
    // Dumps switch the keys off before they fill a table.
    let changes = match &unit.ast.body {
        Body::AlterTable(alter) => !alter.operations().all(|operation| matches!(operation, Operation::Keys(_))),
        Body::CreateIndex(_) => true,
        _ => false,
    };
    let changes_engine = unit.operations().any(|operation| engine_option(operation).is_some());
    if !changes || changes_engine || !is_local(table) {
        return;
    }
    // A table that is known to be large is worth a finding each time it is copied.
    if !unit.first && file.size(unit).is_some() {
        return;
    }
    let name = unit.quoted_table();
    let message = format!(
        "{name} is a table of {}: Galera does not replicate its rows, and such an engine copies the table for most changes.",
        table.options.engine
    );
    let draft = sink
        .report(unit.head(), message)
        .severity(Severity::Warning)
        .mentions(Problem::Stall)
        .help("Move its rows into an InnoDB table; `schema rules convert-to-innodb` says how.");
    if !unit.first {
        draft.quiet();
    }
}

/// Whether rows of the table are in no write set.
pub(super) fn is_local(table: &Table) -> bool {
    UNREPLICATED_ENGINES.contains(&table.options.engine.to_ascii_lowercase().as_str())
}

fn check_engine_option(file: &ParsedFile<'_>, unit: &Unit<'_>, table: &str, option: &TableOption, sink: &mut Sink) {
    let engine = option.value.to_ascii_lowercase();
    let span = unit.range(option.span);
    let help = "Write ENGINE=InnoDB instead.";
    if UNREPLICATED_ENGINES.contains(&engine.as_str()) {
        // An ALGORITHM that the server ignores is a problem of its own.
        let wait = file.wait(unit).filter(|_| unit.alter().is_some_and(|alter| alter.algorithm.is_none()));
        let which = if wait.is_some() { "This and most" } else { "Most" };
        let message = format!(
            "Rows of {table} do not replicate: Galera replicates InnoDB, and {} keeps them on the node where they \
             were written. {which} later changes of the table copy it while every write of the cluster waits.",
            option.value
        );
        let draft = sink.report(span, message).help(help);
        if wait.is_some() {
            draft.mentions(Problem::Stall);
        }
    } else if UNAVAILABLE_ENGINES.contains(&engine.as_str()) {
        let message = format!("MariaDB has no engine {}, and {table} gets the server's default one.", option.value);
        sink.report(span, message).severity(Severity::Warning).help(help);
    }
}
