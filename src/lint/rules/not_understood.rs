//! Text that a server would refuse, or that this tool cannot parse.

use crate::ddl::ast::{Body, Kind, Operation};
use crate::lint::{Group, ParsedFile, Rule, Severity, Sink, Unit};
use crate::sql::first_words;

pub(super) const RULE: Rule = Rule::new("not-understood", Group::Migration, Severity::Error)
    .also_for_down_migrations()
    .page(include_str!("../../../docs/rules/not-understood.md"))
    .check(check);

fn check(file: &ParsedFile<'_>, sink: &mut Sink) {
    // What is known to be wrong with a text says more than that it cannot be read.
    for unit in file.units.iter().filter(|unit| !unit.unfinished && unit.refusals.is_empty()) {
        match &unit.ast.body {
            Body::Opaque if unit.ast.kind == Kind::Unknown => no_statement(unit, sink),
            Body::Opaque => {
                sink.report(unit.head(), "MariaDB's grammar, as it is known here, does not take this statement.")
                    .help("Look for a typing error, or for a clause of another database system.");
            }
            Body::AlterTable(alter) => {
                for clause in alter.clauses.iter().filter(|clause| clause.operation == Operation::Opaque) {
                    let begins = first_words(unit.text(clause.span));
                    let message =
                        format!("MariaDB's grammar, as it is known here, has no clause that begins with `{begins}`.");
                    sink.report(unit.range(clause.span), message)
                        .help("Look for a typing error, or for a clause of another database system.");
                }
            }
            _ => {}
        }
    }
}

fn no_statement(unit: &Unit<'_>, sink: &mut Sink) {
    let begins = first_words(unit.sql);
    let draft = sink.report(unit.head(), format!("MariaDB has no statement that begins with `{begins}`."));
    if matches!(begins.as_str(), "<<<<<<<" | "=======" | ">>>>>>>") {
        draft.help("Git leaves this where a merge has a conflict. Resolve it first.");
    }
}
