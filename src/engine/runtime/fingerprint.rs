//! What the objects of a pass look like on one node, in a form that can be compared.

use crate::cluster::{ClusterError, Session, snapshot};
use crate::ddl::ast::Kind;
use crate::ordering::AWAITING_DROP_PREFIX;
use crate::plan::facts::TableName;
use crate::plan::{OLD_TABLE_PREFIX, PlannedStatement, SHADOW_TABLE_PREFIX, SWAP_BACK_TABLE_PREFIX};
use crate::verify::{Definition, ObjectKind, SchemaSnapshot, Scope};

/// The database objects that the statements of a pass affect.
#[derive(Clone, Debug, Default)]
pub(crate) struct Objects {
    /// `db.table` of every statement, without repetition.
    pub(crate) tables: Vec<TableName>,
    /// The tables that the statements lock or name besides their own.
    pub(crate) connected: Vec<TableName>,
    /// The objects whose definitions go into the fingerprint.
    pub(crate) scope: Scope,
    /// The pass has shadow tables. They are left out, and so are triggers and foreign keys, which change their names on the way.
    has_shadow_tables: bool,
}

fn is_on_users(kind: Kind) -> bool {
    use Kind as K;
    matches!(
        kind,
        K::CreateUser
            | K::AlterUser
            | K::DropUser
            | K::RenameUser
            | K::CreateRole
            | K::DropRole
            | K::SetRole
            | K::SetDefaultRole
            | K::SetPassword
            | K::Grant
            | K::Revoke
    )
}

/// The objects that these statements affect. If one names no table, or may touch more than it names, its whole database counts.
pub(crate) fn affected_objects(statements: &[&PlannedStatement]) -> Objects {
    let mut tables: Vec<TableName> = Vec::new();
    let mut databases: Vec<String> = Vec::new();
    let mut wide = false;
    let mut users = false;
    for statement in statements {
        users |= is_on_users(statement.effect.kind);
        wide |= statement.idempotence.reaches_others;
        databases.extend(statement.table().map(|table| table.database).or_else(|| statement.source.database.clone()));
        databases.extend(statement.effect.names.iter().map(|name| name.database.clone()));
        for table in statement.table().iter().chain(&statement.effect.tables) {
            if !tables.contains(table) {
                tables.push(table.clone());
            }
        }
    }
    databases.sort();
    databases.dedup();
    let mut scope =
        if wide || tables.is_empty() { Scope::of_databases(databases) } else { Scope::of_tables(tables.clone()) };
    scope.users = users;
    // CREATE TRIGGER locks its table, so that table is checked for blockers too.
    let triggers = statements.iter().filter(|statement| statement.effect.kind == Kind::CreateTrigger);
    tables.extend(triggers.filter_map(|statement| statement.effect.names.get(1).cloned()));
    // A swap alters the children of its tables too.
    let shadow_tables = || statements.iter().flat_map(|statement| statement.shadow_tables());
    for child in shadow_tables().flat_map(|table| &table.children) {
        tables.extend((!tables.contains(child)).then(|| child.clone()));
    }
    Objects { tables, connected: Vec::new(), scope, has_shadow_tables: shadow_tables().next().is_some() }
}

/// A fingerprint over the definitions of the objects as the node holds them now.
pub(crate) async fn fingerprint(session: &mut Session, objects: &Objects) -> Result<String, ClusterError> {
    fingerprint_of(snapshot(session, &objects.scope).await?, objects, session.node())
}

/// The fingerprint of a snapshot that was already read, without the temporary objects of a copy.
pub(super) fn fingerprint_of(
    mut snapshot: SchemaSnapshot,
    objects: &Objects,
    node: &str,
) -> Result<String, ClusterError> {
    snapshot.objects.retain(|object, _| {
        ![SWAP_BACK_TABLE_PREFIX, AWAITING_DROP_PREFIX].iter().any(|prefix| object.name.starts_with(prefix))
    });
    if objects.has_shadow_tables {
        strip_swap_objects(&mut snapshot);
    }
    snapshot.fingerprint().ok_or_else(|| {
        ClusterError::Unsupported(format!(
            "The definition of an object on node {node} cannot be read, so it cannot be compared."
        ))
    })
}

/// Removes from a snapshot what a shadow table swap changes temporarily: helper tables, triggers and foreign keys.
fn strip_swap_objects(snapshot: &mut SchemaSnapshot) {
    let is_temporary = |name: &str| name.starts_with(SHADOW_TABLE_PREFIX) || name.starts_with(OLD_TABLE_PREFIX);
    snapshot.objects.retain(|object, _| object.kind != ObjectKind::Trigger && !is_temporary(&object.name));
    let is_foreign_key = |line: &&str| line.trim_start().starts_with("CONSTRAINT ") && line.contains(" FOREIGN KEY (");
    for definition in snapshot.objects.values_mut() {
        if let Definition::Known { sql, .. } = definition {
            let lines = sql.lines().filter(|line| !is_foreign_key(line)).map(|line| line.trim_end_matches(','));
            *sql = lines.collect::<Vec<_>>().join("\n");
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn statement(kind: &str, names: &[TableName]) -> PlannedStatement {
        serde_json::from_value(json!({
            "index": 1, "file": "-e", "line": 1, "sql": "", "kind": kind, "object": null, "names": names,
            "operations": [], "algorithm": null, "lock": null,
            "rsu": { "verdict": "safe", "old_to_new": "ok", "new_to_old": "ok", "conditions": [] },
            "method": "RSU", "reasons": [], "execute": "", "reaches_others": kind == "drop_table", "estimate": {},
        }))
        .unwrap()
    }

    #[test]
    fn names_may_hold_dots() {
        for (database, table) in [("a.b", "t"), ("a", "b.t"), ("a", "t")] {
            let names = [TableName::new(database, table)];
            assert_eq!(affected_objects(&[&statement("create_view", &names)]).tables, names);
        }
    }

    #[test]
    fn every_database_of_a_statement_is_compared() {
        let scope =
            affected_objects(&[&statement("drop_table", &[TableName::new("a", "t"), TableName::new("b", "t")])]).scope;
        assert!(scope.has_database("a") && scope.has_database("b") && !scope.has_database("c"));
    }
}
