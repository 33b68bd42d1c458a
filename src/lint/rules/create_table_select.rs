//! CREATE TABLE .. SELECT.

use crate::ddl::ast::{Body, CreateSource};
use crate::lint::{Group, ParsedFile, Rule, Severity, Sink};

pub(super) const RULE: Rule = Rule::new("create-table-select", Group::Galera, Severity::Warning)
    .page(include_str!("../../../docs/rules/create-table-select.md"))
    .check(check);

fn check(file: &ParsedFile<'_>, sink: &mut Sink) {
    for unit in &file.units {
        let Body::CreateTable(create) = &unit.ast.body else { continue };
        let Some(CreateSource::Query(query)) = &create.source else { continue };
        if create.temporary {
            continue;
        }
        let message = format!(
            "{} and all its rows are sent to the other nodes as one write set, which fails above wsrep_max_ws_size \
             and stalls the cluster long before.",
            unit.quoted(&create.table)
        );
        sink.report(unit.range(*query), message)
            .help("CREATE TABLE with columns and keys first, then INSERT .. SELECT in batches along the primary key.");
    }
}
