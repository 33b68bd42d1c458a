//! Migrations that are no SQL. The linter itself finds those in another language, before any other rule.
//!
//! This is an error if the run checked no SQL at all, and a warning otherwise. If a folder has several such migrations, the
//! finding names the last one.
//!
//! A tag of a template that writes whole statements, such as `{{ addColumn "t" "a" }}`, is a warning.

use crate::lint::{Group, ParsedFile, Rule, Severity, Sink};

pub(crate) const RULE: Rule = Rule::new("not-read", Group::Migration, Severity::Error)
    .also_for_down_migrations()
    .page(include_str!("../../../docs/rules/not-read.md"))
    .check(check);

/// Tags of a template that write statements.
fn check(file: &ParsedFile<'_>, sink: &mut Sink) {
    for tag in file.migration.unread() {
        sink.report(tag.clone(), "The template writes SQL here, which was not read.")
            .severity(Severity::Warning)
            .help("Let the template's program write the SQL, and look at that: PROGRAM | schema lint -");
    }
}
