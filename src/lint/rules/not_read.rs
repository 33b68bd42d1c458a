//! Migrations that are no SQL. The linter itself finds those in another language, before any other rule.
//!
//! This is an error if the run checked no SQL at all, and a warning otherwise. If a folder has several such migrations, the
//! finding names the last one.
//!
//! A tag of a template that writes whole statements, such as `{{ addColumn "t" "a" }}`, is a warning.
//!
//! Django's `sqlmigrate` prints a comment in the place of an operation in Python. That is an error if the file has no statement.

use crate::lint::{Group, ParsedFile, Rule, Severity, Sink};

pub(crate) const RULE: Rule = Rule::new("not-read", Group::Migration, Severity::Error)
    .also_for_down_migrations()
    .page(include_str!("../../../docs/rules/not-read.md"))
    .check(check);

/// Every release of Django has these words in that comment.
const DJANGO_MARKER: &str = "CANNOT BE WRITTEN AS SQL";

fn check(file: &ParsedFile<'_>, sink: &mut Sink) {
    template_tags(file, sink);
    python_operations(file, sink);
}

fn python_operations(file: &ParsedFile<'_>, sink: &mut Sink) {
    let severity = if file.units.is_empty() { Severity::Error } else { Severity::Warning };
    let is_in_comment = |at: usize| file.text[..at].rsplit('\n').next().is_some_and(|line| line.starts_with("--"));
    for (at, words) in file.text.match_indices(DJANGO_MARKER).filter(|(at, _)| is_in_comment(*at)) {
        sink.report(at..at + words.len(), "Django runs Python here. The SQL that it sends was not checked.")
            .severity(severity)
            .help("`schema migrate --dry-run -- python manage.py migrate` runs it on a copy, and plans what it sends.");
    }
}

/// Tags of a template that write statements.
fn template_tags(file: &ParsedFile<'_>, sink: &mut Sink) {
    for tag in file.migration.unread() {
        sink.report(tag.clone(), "The template writes SQL here, which was not read.")
            .severity(Severity::Warning)
            .help("Let the template's program write the SQL, and look at that: PROGRAM | schema lint -");
    }
}
