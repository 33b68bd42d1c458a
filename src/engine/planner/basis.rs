//! The facts that a saved plan depends on. If one of them changes, the plan is stale.

use std::collections::BTreeMap;

use crate::plan::Plan;
use crate::plan::facts::{NodeFacts, TableName};

/// Settings whose change makes a plan stale: they decide what statements do.
const BASIS_SETTINGS: &[&str] = &[
    "alter_algorithm",
    "binlog_row_image",
    "default_storage_engine",
    "foreign_key_checks",
    "innodb_default_row_format",
    "innodb_instant_alter_column_allowed",
    "innodb_strict_mode",
    "old_mode",
    "slave_type_conversions",
    "sql_mode",
    "system_versioning_alter_history",
];

/// The named facts whose change makes a plan stale. Table sizes are left out: growth matters only if it changes a method.
pub(super) fn basis_facts(
    plan: &Plan,
    server: &NodeFacts,
    definitions: &BTreeMap<TableName, String>,
) -> Vec<(String, String)> {
    let settings =
        BASIS_SETTINGS.iter().filter_map(|name| Some((format!("setting {name}"), server.global(name)?.to_owned())));
    let tables = definitions.iter().map(|(table, definition)| (format!("table {table}"), definition.clone()));
    let statements = plan.statements.iter().flat_map(|statement| {
        let index = statement.index;
        [
            (format!("method of statement {index}"), statement.method().name().to_owned()),
            (format!("statement {index}"), statement.execute.clone()),
        ]
    });
    let mut nodes = plan.nodes.clone();
    nodes.sort();
    let whole = [
        ("server version".to_owned(), plan.server_version.clone()),
        ("cluster".to_owned(), server.cluster_uuid.clone()),
        ("nodes".to_owned(), nodes.join(", ")),
    ];
    let policy = plan.policy.settings_as_text().map(|(name, value)| (format!("policy {name}"), value));
    whole.into_iter().chain(policy).chain(settings).chain(tables).chain(statements).collect()
}
