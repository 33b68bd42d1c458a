//! Clauses that copy the table whatever ALGORITHM says.

use crate::ddl::ast::Operation;
use crate::lint::{Group, ParsedFile, Rule, Severity, Sink};
use crate::quirk::Quirk;

pub(super) const RULE: Rule = Rule::new("silent-copy", Group::Stall, Severity::Error)
    .needs_context()
    .page(include_str!("../../../docs/rules/silent-copy.md"))
    .check(check);

fn check(file: &ParsedFile<'_>, sink: &mut Sink) {
    for (unit, alter, clause) in file.clauses() {
        let Some(wait) = file.wait(unit) else { continue };
        let others = alter
            .operations()
            .filter(|other| !matches!(other, Operation::Algorithm(_) | Operation::Lock(_) | Operation::Keys(_)))
            .count();
        let was = unit.before.as_ref().map(|table| table.options.engine.as_str());
        let what = match &clause.operation {
            // `convert-to-innodb` knows what is worse about that.
            Operation::Option(option) if option.name == "engine" => {
                if option.value.eq_ignore_ascii_case("innodb")
                    || was.is_some_and(|was| was.eq_ignore_ascii_case(&option.value))
                {
                    continue;
                }
                "The change of the engine"
            }
            Operation::OrderBy(_) => "ORDER BY",
            Operation::PartitionBy(_) => "PARTITION BY",
            Operation::RemovePartitioning => "REMOVE PARTITIONING",
            Operation::Keys(_) if others > 0 => "ENABLE or DISABLE KEYS beside other clauses",
            _ => continue,
        };
        let table = unit.quoted(&alter.table);
        let guarded = alter.algorithm.as_deref().is_some_and(|algorithm| !matches!(algorithm, "COPY" | "DEFAULT"));
        let refuses = file.context.version.is_some_and(|version| Quirk::RefusesHiddenCopy.is_in(version));
        let message = match (guarded, refuses) {
            (true, true) => {
                format!("{what} needs a copy of {table}, so the server refuses this ALGORITHM.")
            }
            (true, false) => format!(
                "{what} copies {table} row by row while every write of the cluster waits. MariaDB 10.11 accepts this \
                 ALGORITHM, but copies anyway. {wait}"
            ),
            (false, _) => format!("{what} copies {table} row by row while every write of the cluster waits. {wait}"),
        };
        sink.report(unit.range(clause.span), message).stalls(wait);
    }
}
