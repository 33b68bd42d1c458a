//! Names that are reserved words, in this version or a later one.

use crate::ddl::ast::{Body, Ident, Operation};
use crate::ddl::knowledge::{is_reserved_in, reserved_since};
use crate::lint::context::OLDEST_MAINTAINED_VERSION;
use crate::lint::{Edit, Group, ParsedFile, Rule, Severity, Sink, Unit};

pub(super) const RULE: Rule = Rule::new("reserved-word", Group::Migration, Severity::Error)
    .needs_context()
    .page(include_str!("../../../docs/rules/reserved-word.md"))
    .check(check);

fn check(file: &ParsedFile<'_>, sink: &mut Sink) {
    for unit in &file.units {
        each_new_name(unit, |name| judge(file, unit, name, sink));
    }
}

/// Calls `see` with every name of a table or column that the statement makes.
fn each_new_name<'u>(unit: &'u Unit<'_>, mut see: impl FnMut(&'u Ident)) {
    match &unit.ast.body {
        Body::CreateTable(create) => {
            see(&create.table.name);
            for column in &create.columns {
                see(&column.name);
            }
        }
        Body::AlterTable(alter) => {
            for operation in alter.operations() {
                match operation {
                    Operation::AddColumn { column, .. } | Operation::ChangeColumn { column, .. } => see(&column.name),
                    Operation::RenameColumn { to, .. } => see(to),
                    _ => {}
                }
            }
        }
        _ => {}
    }
}

fn judge(file: &ParsedFile<'_>, unit: &Unit<'_>, name: &Ident, sink: &mut Sink) {
    // Quotes make the text longer than the name.
    if name.span.end - name.span.start != u32::try_from(name.value.len()).unwrap_or(u32::MAX) {
        return;
    }
    // After a dot every word is a name.
    if unit.sql[..name.span.start as usize].trim_end().ends_with('.') {
        return;
    }
    let Some(since) = reserved_since(&name.value) else { return };
    let upper = name.value.to_ascii_uppercase();
    let series = format!("{}.{}", since.major, since.minor);
    let (severity, message) = match file.context.version {
        // A later release has freed the word.
        Some(version) if version >= since && !is_reserved_in(&name.value, version) => return,
        Some(version) if version >= since => (
            Severity::Error,
            format!("{upper} is a reserved word in MariaDB {version}: without backticks this is a syntax error."),
        ),
        Some(_) => (
            Severity::Info,
            format!("{upper} becomes a reserved word in MariaDB {series}; then this is a syntax error."),
        ),
        None if since <= OLDEST_MAINTAINED_VERSION => (
            Severity::Error,
            format!("{upper} is a reserved word in MariaDB: without backticks this is a syntax error."),
        ),
        None => (
            Severity::Warning,
            format!("{upper} is a reserved word since MariaDB {series}; there this is a syntax error."),
        ),
    };
    let range = unit.range(name.span);
    let text = format!("`{}`", name.value);
    let help = format!("Write {text}, here and in every query, or choose another name.");
    sink.report(range.clone(), message).severity(severity).help(help).fix(Some(Edit { range, text }));
}
