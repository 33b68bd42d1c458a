//! LOCK TABLES.

use crate::ddl::ast::{Kind, ObjectName};
use crate::lint::{Group, ParsedFile, Rule, Severity, Sink, Unit};

pub(super) const RULE: Rule = Rule::new("lock-tables", Group::Galera, Severity::Warning)
    .also_for_down_migrations()
    .page(include_str!("../../../docs/rules/lock-tables.md"))
    .check(check);

fn check(file: &ParsedFile<'_>, sink: &mut Sink) {
    for unit in file.units.iter().filter(|unit| unit.ast.kind == Kind::LockTables) {
        // A dump locks the table that it has just created and fills it: nobody else knows the table yet.
        let tables = locked(unit);
        if !tables.is_empty() && tables.iter().all(|name| file.is_new(unit, name)) {
            continue;
        }
        let message = "LOCK TABLES locks one node only. A schema change that reaches that node waits for it, and every write of the cluster \
         waits for the schema change.";
        sink.report(unit.whole(), message)
            .help("Use a transaction; to keep other migrations out, run this one under `schema lock -- COMMAND`.");
    }
}

/// The tables after LOCK TABLES, each the first word of its part.
fn locked(unit: &Unit<'_>) -> Vec<ObjectName> {
    let tokens = unit.tokens();
    let parts = tokens.get(2..).unwrap_or_default().split(|token| token.is_punct(b','));
    parts
        .filter_map(|part| {
            // `db.table READ LOCAL`, `table AS t WRITE`
            let dotted = part.get(1).is_some_and(|token| token.is_punct(b'.'));
            let name = unit.ident(*part.get(if dotted { 2 } else { 0 })?)?;
            let database = if dotted { unit.ident(*part.first()?) } else { None };
            Some(ObjectName { database, name })
        })
        .collect()
}
