//! The tables from which a cascade reaches those of a migration. It fires no trigger on its way, so a fence must know where it can begin.

use std::collections::BTreeSet;

use crate::cluster::{ClusterError, Connector, snapshot_of};
use crate::ddl::model::{Catalog, Table};
use crate::ddl::parse;
use crate::plan::facts::TableName;
use crate::plan::parent_of;
use crate::verify::{Definition, Object, ObjectKind};

/// Adds their definitions to the catalog, one generation after the other.
///
/// One that the account may not read is left out. It cannot get triggers either, so a plan that needs its fence asks.
pub(super) async fn add(connector: &Connector, node: &str, catalog: &mut Catalog) -> Result<(), ClusterError> {
    let mut asked = BTreeSet::new();
    loop {
        let parents = catalog.tables().flat_map(|table| cascading_parents(table));
        let unknown = parents.filter(|it| catalog.table(Some(&it.database), &it.table).table().is_none());
        let unknown = unknown.filter(|parent| asked.insert(parent.clone()));
        let objects = Vec::from_iter(unknown.map(|it| Object::new(ObjectKind::Table, &it.database, &it.table)));
        if objects.is_empty() {
            return Ok(());
        }
        let seen =
            connector.observe(connector.node(node)?, async |session| snapshot_of(session, &objects).await).await?;
        for (object, definition) in &seen.objects {
            if let Definition::Known { sql, .. } = definition {
                catalog.apply(&parse(sql, catalog.settings.dialect), sql, Some(&object.database));
            }
        }
    }
}

fn cascading_parents(table: &Table) -> Vec<TableName> {
    let name = TableName::new(table.database.as_deref().unwrap_or_default(), &table.name);
    table.foreign_keys.iter().filter(|key| key.cascades()).map(|key| parent_of(&name, key)).collect()
}
