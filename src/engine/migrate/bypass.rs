//! Detects schema changes that bypassed the endpoint, by comparing definitions before and after the command. A tool may reach a
//! node through a unix socket or an option file; its DDL then runs as plain TOI, and the endpoint cannot prevent that.

use std::collections::BTreeSet;

use crate::cluster::{Connector, snapshot};
use crate::config::{Node, Settings};
use crate::ddl::ast::{Kind, Operation};
use crate::endpoint::Seen;
use crate::failure::{ExitCode, Failure};
use crate::plan::{Method, Plan, PlannedStatement};
use crate::verify::{Object, ObjectKind, SchemaSnapshot, Scope};

/// The most objects that the error message names.
const MAX_OBJECTS_IN_MESSAGE: usize = 5;

/// The definitions on one node before a command.
pub struct Baseline {
    node: Node,
    scope: Scope,
    before: SchemaSnapshot,
}

impl Baseline {
    /// Reads the definitions on a node. `None` if that fails; the command then runs without the bypass check.
    pub async fn read(connector: &Connector, settings: &Settings, node: &Node) -> Option<Self> {
        let scope = Scope { exclude: vec![settings.journal.database.clone()], ..Scope::default() };
        let before = take_schema_snapshot(connector, node, &scope).await?;
        Some(Self { node: node.clone(), scope, before })
    }

    /// Returns a failure if objects have changed since the baseline that none of these plans explains.
    pub async fn check(&self, connector: &Connector, seen: &Seen, plans: &[Plan]) -> Option<Failure> {
        // Skip the check after a CALL, whose effects are unknown. Compare only the tool's databases: others may change meanwhile.
        if seen.any_call || seen.any_client && seen.databases.is_empty() {
            return None;
        }
        let scope = Scope { databases: seen.databases.iter().cloned().collect(), ..self.scope.clone() };
        let after = take_schema_snapshot(connector, &self.node, &scope).await?;
        let all: BTreeSet<&Object> = self.before.objects.keys().chain(after.objects.keys()).collect();
        let unexplained: Vec<String> = all
            .into_iter()
            .filter(|object| scope.has_database(&object.database) && self.scope.has_database(&object.database))
            .filter(|object| self.before.objects.get(object) != after.objects.get(object))
            .filter(|object| !plans.iter().any(|plan| plan.statements.iter().any(|one| may_change(plan, one, object))))
            .map(ToString::to_string)
            .collect();
        let more = unexplained
            .len()
            .checked_sub(MAX_OBJECTS_IN_MESSAGE + 1)
            .map_or_else(String::new, |more| format!(" and {} more", more + 1));
        let names = unexplained.iter().take(MAX_OBJECTS_IN_MESSAGE).map(String::as_str).collect::<Vec<_>>().join(", ");
        let text = format!(
            "The schema has changed past the endpoint while the command ran, without any plan or check: {names}{more}."
        );
        let advice = "The tool has most likely connected to a node by itself. Take the socket, host and port out of its \
                      configuration and option files, or pass {host} and {port} as its arguments.";
        (!unexplained.is_empty()).then(|| Failure::new(ExitCode::Unknown, text).hint(advice).next("schema verify"))
    }
}

async fn take_schema_snapshot(connector: &Connector, node: &Node, scope: &Scope) -> Option<SchemaSnapshot> {
    let read = connector.observe(node, async |session| {
        session.query("SET STATEMENT wsrep_sync_wait = 1 FOR SELECT 1").await?;
        snapshot(session, scope).await
    });
    read.await
        .inspect_err(|error| tracing::warn!("A tool that goes past the endpoint will not be noticed. {error}"))
        .ok()
}

/// Whether a statement may have changed an object. In doubt, true.
fn may_change(plan: &Plan, statement: &PlannedStatement, object: &Object) -> bool {
    if statement.idle {
        return false;
    }
    let renames = |operation: &&Operation| {
        matches!(operation, Operation::RenameTable(_) | Operation::RenameColumn { .. } | Operation::ChangeColumn { .. })
    };
    let keeps_to_its_table = matches!(statement.method(), Method::Toi | Method::Rsu | Method::Rows)
        && matches!(
            statement.effect.kind,
            Kind::CreateTable | Kind::AlterTable | Kind::CreateIndex | Kind::DropIndex | Kind::Dml
        )
        && !crate::ddl::parse(&statement.source.sql, plan.dialect()).operations().iter().any(renames);
    let mut names = statement.effect.names.iter().chain(&statement.effect.tables);
    !keeps_to_its_table
        || object.kind == ObjectKind::Trigger
        || names.any(|name| {
            name.database.eq_ignore_ascii_case(&object.database) && name.table.eq_ignore_ascii_case(&object.name)
        })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::tests::plan;

    #[test]
    fn a_plain_change_explains_only_its_own_table() {
        let objects = [
            ("app", ObjectKind::Table, "t"),
            ("app", ObjectKind::Table, "u"),
            ("other", ObjectKind::Table, "t"),
            ("app", ObjectKind::Trigger, "g"),
        ];
        for (sql, expected) in [
            ("ALTER TABLE t ADD n INT", [true, false, false, true]),
            ("ALTER TABLE t RENAME COLUMN a TO n", [true; 4]),
            ("ALTER TABLE t MODIFY a BIGINT", [true; 4]),
            ("DROP TABLE t", [true; 4]),
        ] {
            let plan = plan(sql);
            let is_changed = |(database, kind, name): (&str, _, &str)| {
                may_change(&plan, &plan.statements[0], &Object { database: database.into(), kind, name: name.into() })
            };
            assert_eq!(objects.map(is_changed), expected, "{sql}");
        }
    }
}
