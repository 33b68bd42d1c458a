//! Whether the schema is still as the statements of a command have left it.

use std::collections::{BTreeMap, BTreeSet};

use super::choose_node;
use crate::cluster::{Connector, quote_name, quote_text, snapshot};
use crate::ddl::ast::{Body, KeyType, Kind, ObjectName, Operation, Statement};
use crate::engine::runtime::fingerprint::affected_objects;
use crate::failure::Failure;
use crate::plan::facts::TableName;
use crate::plan::{Plan, PlannedStatement};
use crate::sql::Dialect;
use crate::verify::{Definition, Object, SchemaSnapshot, Scope};

/// The expected state of a table, view or routine after a command's statements.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Expected {
    /// The object exists, and has columns or indexes of these names.
    There(Vec<String>),
    Gone,
    /// The object exists, and its definition has this fingerprint.
    Defined(String),
}

/// Objects with the fingerprints of their definitions; `None` for an object that does not exist.
pub(super) type Left = Vec<(TableName, Option<String>)>;

async fn take_schema_snapshot(connector: &Connector, scope: &Scope) -> Result<SchemaSnapshot, Failure> {
    let node = choose_node(connector, None).await?;
    Ok(connector.observe(&node, async |session| snapshot(session, scope).await).await?)
}

/// The current fingerprints of the objects that these plans change.
pub(super) async fn current_fingerprints(connector: &Connector, plans: &[&Plan]) -> Result<Left, Failure> {
    let statements: Vec<&PlannedStatement> = plans.iter().flat_map(|plan| &plan.statements).collect();
    let changes = statements.iter().filter(|statement| !statement.idle && statement.rows().is_none());
    let names: BTreeSet<&TableName> =
        changes.flat_map(|one| one.effect.names.iter().chain(&one.effect.tables)).collect();
    if names.is_empty() {
        return Ok(Vec::new());
    }
    let seen = take_schema_snapshot(connector, &affected_objects(&statements).scope).await?;
    Ok(names
        .into_iter()
        .map(|name| (name.clone(), definitions_named(&seen, name).next().and_then(Definition::fingerprint)))
        .collect())
}

/// Whether the objects are still as these plans left them; if not, the statements must run again. `left` holds the fingerprints
/// taken afterwards. A killed command took none, so the plans' predictions are used.
pub(super) async fn are_still_applied(
    connector: &Connector,
    plans: &[Plan],
    left: Option<&Left>,
) -> Result<bool, Failure> {
    let Some(dialect) = plans.last().map(Plan::dialect) else { return Ok(true) };
    if let Some(left) = left {
        return Ok(current_fingerprints(connector, &plans.iter().collect::<Vec<_>>())
            .await?
            .iter()
            .all(|now| left.iter().find(|(name, _)| *name == now.0).is_none_or(|then| then == now)));
    }
    let statements: Vec<&PlannedStatement> = plans.iter().flat_map(|plan| &plan.statements).collect();
    let seen = take_schema_snapshot(connector, &affected_objects(&statements).scope).await?;
    Ok(expected_after(&statements, dialect).iter().all(|(name, left)| is_as_expected(&seen, name, left)))
}

/// Those of `tables` (in lower case) that were created or rebuilt after `time` (UTC). An empty `database` searches all.
pub(super) async fn tables_created_after(
    connector: &Connector,
    database: &str,
    tables: &BTreeSet<&String>,
    time: &str,
) -> Result<Vec<String>, Failure> {
    if tables.is_empty() {
        return Ok(Vec::new());
    }
    let home =
        if database.is_empty() { String::new() } else { format!(" AND table_schema = {}", quote_text(database)) };
    let sql = format!(
        "SET STATEMENT time_zone = '+00:00' FOR SELECT LOWER(table_name) FROM information_schema.tables WHERE LOWER(table_name) IN \
         ({}) AND create_time > {}{home}",
        tables.iter().map(|table| quote_text(table)).collect::<Vec<_>>().join(", "),
        quote_text(time)
    );
    let node = choose_node(connector, None).await?;
    Ok(connector.observe(&node, async |session| session.query(&sql).await?.column()).await?)
}

fn definitions_named<'a>(seen: &'a SchemaSnapshot, name: &'a TableName) -> impl Iterator<Item = &'a Definition> {
    // A server may keep names in lower case.
    let same = |one: &str, other: &str| one.eq_ignore_ascii_case(other);
    let is_it = move |object: &Object| same(&object.database, &name.database) && same(&object.name, &name.table);
    seen.objects.iter().filter(move |(object, _)| is_it(object)).map(|(_, definition)| definition)
}

fn is_as_expected(seen: &SchemaSnapshot, name: &TableName, left: &Expected) -> bool {
    let mut found = definitions_named(seen, name);
    match left {
        Expected::There(parts) => found.any(|now| match now {
            Definition::Known { sql, .. } => {
                parts.iter().all(|part| sql.to_lowercase().contains(&quote_name(part).to_lowercase()))
            }
            _ => true,
        }),
        Expected::Gone => found.next().is_none(),
        Expected::Defined(definition) => found.any(|now| Definition::fingerprint(now).as_ref() == Some(definition)),
    }
}

fn expected_after(statements: &[&PlannedStatement], dialect: Dialect) -> BTreeMap<TableName, Expected> {
    use Kind as K;
    let mut left = BTreeMap::new();
    for statement in statements.iter().filter(|statement| !statement.idle && statement.rows().is_none()) {
        let tree = crate::ddl::parse(&statement.execute, dialect);
        let home = statement.source.database.as_deref();
        let named = |name: &ObjectName| Some(TableName::new(name.database_or(home)?, &name.name.value));
        let touched: Vec<TableName> = tree.touched().iter().filter_map(named).collect();
        for name in touched.iter().chain(&statement.effect.tables) {
            left.remove(name);
        }
        match statement.effect.kind {
            K::CreateTable
            | K::CreateView
            | K::CreateSequence
            | K::CreateFunction
            | K::CreateProcedure
            | K::CreateEvent
            | K::CreateTrigger => {
                left.extend(touched.first().map(|name| (name.clone(), Expected::There(Vec::new()))));
            }
            K::AlterTable | K::CreateIndex if touched.len() == 1 => {
                left.insert(touched[0].clone(), Expected::There(added_names(&tree)));
            }
            K::DropTrigger
            | K::DropTable
            | K::DropView
            | K::DropSequence
            | K::DropFunction
            | K::DropProcedure
            | K::DropEvent => {
                left.extend(touched.into_iter().map(|name| (name, Expected::Gone)));
            }
            _ => {}
        }
        let renames = |operation: &&Operation| {
            matches!(
                operation,
                Operation::RenameTable(_) | Operation::RenameColumn { .. } | Operation::ChangeColumn { .. }
            )
        };
        if statement.effect.kind == K::RenameTable || tree.operations().iter().any(renames) {
            // A rename changes the foreign keys of other tables, so only their existence is still known.
            for (_, other) in left.iter_mut().filter(|(_, left)| matches!(left, Expected::Defined(_))) {
                *other = Expected::There(Vec::new());
            }
        }
        if !statement.escapes_rehearsal() {
            let defined = statement
                .rehearsal
                .leaves
                .iter()
                .map(|table| (table.table.clone(), Expected::Defined(table.definition.clone())));
            left.extend(defined);
        }
    }
    left
}

/// The names of the columns and indexes that a statement adds.
fn added_names(tree: &Statement) -> Vec<String> {
    let of_clauses = tree.operations().into_iter().filter_map(|operation| match operation {
        Operation::AddColumn { column, .. } => Some(&column.name),
        Operation::AddKey(key) if key.key_type != KeyType::Primary => key.name.as_ref(),
        _ => None,
    });
    let of_index = if let Body::CreateIndex(create) = &tree.body { create.key.name.as_ref() } else { None };
    of_clauses.chain(of_index).map(|name| name.value.clone()).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::sql::ServerVersion;

    fn statement(kind: &str, sql: &str, leaves: &[&str]) -> PlannedStatement {
        let leaves: Vec<_> = leaves
            .iter()
            .map(|name| json!({ "table": { "database": "a", "table": name }, "definition": "x" }))
            .collect();
        serde_json::from_value(json!({
            "index": 1, "file": "-e", "line": 1, "sql": sql, "execute": sql, "kind": kind, "object": null, "database": "a",
            "operations": [], "algorithm": null, "lock": null, "leaves": leaves, "method": "TOI", "reasons": [], "estimate": {},
            "rsu": { "verdict": "safe", "old_to_new": "ok", "new_to_old": "ok", "conditions": [] },
        }))
        .unwrap()
    }

    #[test]
    fn the_last_statement_of_a_table_counts() {
        let dialect = Dialect::new(ServerVersion::new(10, 11, 19));
        let rebuilt = [
            statement("create_table", "CREATE TABLE n (id INT)", &["n"]),
            statement("drop_table", "DROP TABLE t", &[]),
            statement("rename_table", "RENAME TABLE n TO t", &[]),
            statement("create_view", "CREATE VIEW v AS SELECT 1", &[]),
        ];
        let view = (TableName::new("a", "v"), Expected::There(Vec::new()));
        assert_eq!(expected_after(&rebuilt.iter().collect::<Vec<_>>(), dialect), BTreeMap::from([view]));
        let renamed = [
            statement("create_table", "CREATE TABLE n (id INT)", &["n"]),
            statement("alter_table", "ALTER TABLE n RENAME TO m", &["m"]),
        ];
        assert_eq!(
            expected_after(&renamed.iter().collect::<Vec<_>>(), dialect),
            BTreeMap::from([(TableName::new("a", "m"), Expected::Defined("x".to_owned()))])
        );
    }
}
