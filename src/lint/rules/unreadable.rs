//! What `plan` and `apply` refuse to read.
//!
//! A comment that may begin the down migration is a warning. What only the framework can decide is a note: Liquibase's contexts
//! and preconditions, a template's branches.

use crate::lint::{Group, ParsedFile, Problem, Rule, Severity, Sink};
use crate::migration::Cause;

pub(super) const RULE: Rule = Rule::new("unreadable", Group::Migration, Severity::Error)
    .also_for_down_migrations()
    .page(include_str!("../../../docs/rules/unreadable.md"))
    .check(check);

fn check(file: &ParsedFile<'_>, sink: &mut Sink) {
    for obstacle in file.migration.obstacles() {
        let (severity, lead) = match obstacle.cause {
            Cause::Mistyped | Cause::Text => (Severity::Error, ""),
            Cause::Guess => (Severity::Warning, ""),
            Cause::Condition => (Severity::Info, "`schema apply` cannot run this as it is. "),
        };
        let finding = sink.report(obstacle.span, format!("{lead}{}", obstacle.why)).severity(severity);
        if obstacle.cause == Cause::Mistyped {
            finding.about(Problem::Mistyped);
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::lint::testing::lint_finds;

    #[test]
    fn a_mistyped_statement_gets_no_other_finding() {
        for (sql, why) in [
            ("DROP VIEW IF EXISTS v;\n\u{feff}-- old\nDROP VIEW IF EXISTS w;", "byte order mark (U+FEFF)"),
            ("ALTER TABLE orders ADD COLUMN s VARCHAR(9) DEFAULT ‘new’;", "typographic quote"),
            ("ALTER TABLE users ADD COLUMN a INT\nALTER TABLE users ADD COLUMN b INT;", "semicolon is missing"),
        ] {
            assert!(lint_finds(sql, "unreadable").message.contains(why), "{sql}");
        }
    }
}
