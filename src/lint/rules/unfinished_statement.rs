//! A file that ends within a statement.

use crate::lint::{Group, ParsedFile, Rule, Severity, Sink};

pub(super) const RULE: Rule = Rule::new("unfinished-statement", Group::Migration, Severity::Error)
    .also_for_down_migrations()
    .page(include_str!("../../../docs/rules/unfinished-statement.md"))
    .check(check);

fn check(file: &ParsedFile<'_>, sink: &mut Sink) {
    for unit in file.units.iter().filter(|unit| unit.unfinished) {
        let message = "The file ends within this statement: nothing closes its last quote, comment or block, so the rest of the \
         file was read as a part of it and not looked at.";
        sink.report(unit.head(), message).help("Close it; where the statement is complete, put DELIMITER around it.");
    }
}
