//! Foreign keys whose actions make nodes collide.
//!
//! Where several files are checked, only keys that are added to an existing table are reported.

use foldhash::HashSet;

use crate::ddl::ast::{Body, Kind, Operation, References, ReferentialAction};
use crate::lint::{Group, ParsedFile, Rule, Severity, Sink};

pub(crate) const RULE: Rule = Rule::new("foreign-key-parent", Group::Galera, Severity::Info)
    .needs_context()
    .page(include_str!("../../../docs/rules/foreign-key-parent.md"))
    .check(check);

fn check(file: &ParsedFile<'_>, sink: &mut Sink) {
    let mut reported = HashSet::default();
    for unit in &file.units {
        let (table, references): (_, Vec<&References>) = match &unit.ast.body {
            Body::CreateTable(create) if !create.temporary => {
                let in_columns = create.columns.iter().filter_map(|column| column.references.as_ref());
                let in_table = create.foreign_keys.iter().map(|key| &key.references);
                (&create.table, in_columns.chain(in_table).collect())
            }
            Body::AlterTable(alter) => {
                let added = alter.operations().filter_map(|operation| match operation {
                    Operation::AddForeignKey(key) => Some(&key.references),
                    Operation::AddColumn { column, .. } => column.references.as_ref(),
                    _ => None,
                });
                (&alter.table, added.collect())
            }
            _ => continue,
        };
        // A project has chosen its style long ago. Only a table in use gets new collisions.
        if file.context.among_others && (unit.ast.kind == Kind::CreateTable || unit.of_new_table) {
            continue;
        }
        let Some(references) = references.into_iter().find(|references| {
            let itself = references.table.name.value.eq_ignore_ascii_case(&table.name.value);
            !itself && (writes_to_child(references.on_delete) || writes_to_child(references.on_update))
        }) else {
            continue;
        };
        // It is a matter of the schema's style: once for a file is enough.
        if !reported.insert(unit.direction) {
            continue;
        }
        let message = format!(
            "{} a row of {} also changes rows of {}, on every node: if both tables are written on several nodes, appliers \
             and sessions collide there.",
            if writes_to_child(references.on_delete) { "Deleting" } else { "Changing the key of" },
            unit.quoted(&references.table),
            unit.quoted(table)
        );
        sink.report(unit.range(references.span), message).help(match references.on_delete {
            Some(ReferentialAction::SetNull) => "Prefer RESTRICT, and set the column to NULL in batches first.",
            _ => "Prefer RESTRICT, and delete children explicitly in batches.",
        });
    }
}

/// Whether a write to the parent writes to the child.
fn writes_to_child(action: Option<ReferentialAction>) -> bool {
    matches!(action, Some(ReferentialAction::Cascade | ReferentialAction::SetNull))
}

#[cfg(test)]
mod tests {
    use crate::lint::testing::lint_finds;

    #[test]
    fn once_for_a_file() {
        lint_finds(
            "CREATE TABLE a (id INT PRIMARY KEY, b INT REFERENCES b (id) ON DELETE CASCADE);
             CREATE TABLE c (id INT PRIMARY KEY, b INT, FOREIGN KEY (b) REFERENCES b (id) ON DELETE SET NULL)",
            "foreign-key-parent",
        );
    }
}
