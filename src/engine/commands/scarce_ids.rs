//! Finds AUTO_INCREMENT columns whose values will run out, and writes the migration that widens each.

use std::collections::BTreeMap;

use crate::cluster::facts::next_auto_increments;
use crate::cluster::{ClusterError, Connector, Session};
use crate::ddl::model::{BaseType, ColumnType};
use crate::engine::shadow_table::family::type_change_statements;
use crate::engine::shadow_table::surroundings::definition;
use crate::plan::facts::{ScarceIds, TableName};

/// The columns that have used three quarters of their values, by the highest counter of any node. What cannot be read is left out.
pub(crate) async fn scarce_ids(connector: &Connector) -> Vec<ScarceIds> {
    let mut highest: BTreeMap<TableName, u64> = BTreeMap::new();
    for (table, next) in
        connector.observe_all(async |session| next_auto_increments(session).await).await.into_iter().flatten().flatten()
    {
        let known = highest.entry(table).or_default();
        *known = next.max(*known);
    }
    // Only a table whose counter is near the end of some integer type is worth opening.
    highest.retain(|_, next| [7, 8, 15, 16, 23, 24, 31, 32].iter().any(|bits| is_scarce(*next, (1 << bits) - 1)));
    if highest.is_empty() {
        return Vec::new();
    }
    for node in connector.nodes() {
        let nodes = connector.nodes().len() as u64;
        if let Ok(found) = connector.observe(node, async |session| examine(session, &highest, nodes).await).await {
            return found;
        }
    }
    Vec::new()
}

/// Whether the counter `next` has used three quarters of a type's range. An exhausted one is up to one increment above `largest`.
fn is_scarce(next: u64, largest: u64) -> bool {
    (largest / 4 * 3..=largest + 16).contains(&next)
}

async fn examine(
    session: &mut Session,
    counters: &BTreeMap<TableName, u64>,
    nodes: u64,
) -> Result<Vec<ScarceIds>, ClusterError> {
    let mut found = Vec::new();
    for (table, &next) in counters.iter().filter(|(table, _)| !table.table.starts_with("galera_schema_")) {
        let Ok(defined) = definition(session, table).await else { continue };
        let is_narrow = |it: &ColumnType| it.base.is_integer() && it.base != BaseType::BigInt;
        let Some(column) = defined.columns.iter().find(|it| it.auto_increment && is_narrow(&it.data_type)) else {
            continue;
        };
        let largest = u64::try_from(column.data_type.integer_range().1).unwrap_or_default();
        if is_scarce(next, largest) {
            let wide = ColumnType { base: BaseType::BigInt, length: Some(20), ..column.data_type.clone() };
            found.push(ScarceIds {
                table: table.clone(),
                column: column.name.clone(),
                next,
                largest,
                // Galera gives each node every third value in a cluster of three, also when only one node writes.
                rows_left: largest.saturating_sub(next) / nodes.max(1),
                migration: type_change_statements(session, &[(table.clone(), column.name.clone(), wide)], &[])
                    .await?
                    .join("; ")
                    + ";",
            });
        }
    }
    Ok(found)
}
