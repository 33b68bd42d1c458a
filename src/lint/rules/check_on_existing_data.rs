//! CHECKs on tables that hold rows.

use crate::ddl::ast::Operation;
use crate::lint::{Group, ParsedFile, Problem, Rule, Severity, Sink};
use crate::reason_code::RowDefect;

pub(super) const RULE: Rule = Rule::new("check-on-existing-data", Group::Data, Severity::Warning)
    .page(include_str!("../../../docs/rules/check-on-existing-data.md"))
    .check(check);

fn check(file: &ParsedFile<'_>, sink: &mut Sink) {
    for (unit, alter, clause) in file.clauses() {
        let check = match &clause.operation {
            Operation::AddCheck(check) => Some(&**check),
            operation => operation.redefined_column().and_then(|(_, column)| column.check.as_ref()),
        };
        let Some(check) = check else { continue };
        let Some(question) = file.ask(unit, Some(clause), RowDefect::Violations) else { continue };
        let wait =
            file.wait_text(unit, "To find out, the server copies the table while every write of the cluster waits.");
        let message =
            format!("The statement fails if a row of {} violates the condition.{wait}", unit.quoted(&alter.table));
        sink.report(unit.range(check.span), message).mentions(Problem::Stall).asks([question]);
    }
}
