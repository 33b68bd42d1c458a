//! RENAME TABLE.

use crate::ddl::ast::{Body, ObjectName, Operation};
use crate::lint::{Group, ParsedFile, Rule, Severity, Sink, Unit};

pub(super) const RULE: Rule = Rule::new("rename-table", Group::Compatibility, Severity::Warning)
    .page(include_str!("../../../docs/rules/rename-table.md"))
    .check(check);

fn check(file: &ParsedFile<'_>, sink: &mut Sink) {
    for unit in &file.units {
        match &unit.ast.body {
            Body::RenameTable { renames, .. } => {
                for rename in renames {
                    // A swap: the old name has a table again when the statement is done, or the table takes the name of
                    // one that goes, and was made for that.
                    let swapped =
                        renames.iter().any(|other| same(&other.to, &rename.from) || same(&other.from, &rename.to));
                    if !swapped && !file.is_new(unit, &rename.from) && !file.is_made_again(unit, &rename.from) {
                        let span = unit.range(rename.from.span().to(rename.to.span()));
                        report(unit, span, &rename.from, &rename.to, sink);
                    }
                }
            }
            Body::AlterTable(alter) if !file.is_new(unit, &alter.table) => {
                for clause in &alter.clauses {
                    if let Operation::RenameTable(to) = &clause.operation
                        && !file.is_made_again(unit, &alter.table)
                    {
                        report(unit, unit.range(clause.span), &alter.table, to, sink);
                    }
                }
            }
            _ => {}
        }
    }
}

fn report(unit: &Unit<'_>, span: std::ops::Range<usize>, from: &ObjectName, to: &ObjectName, sink: &mut Sink) {
    let message = format!(
        "{} becomes {}: after that every statement of the running application that names it fails.",
        unit.quoted(from),
        unit.quoted(to)
    );
    sink.report(span, message)
        .help(format!("Create a view {} in the same file, until no application uses the name.", unit.quoted(from)));
}

fn same(a: &ObjectName, b: &ObjectName) -> bool {
    a.name.value.eq_ignore_ascii_case(&b.name.value)
}
