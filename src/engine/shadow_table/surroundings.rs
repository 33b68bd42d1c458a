//! Reads what a table hands over to its shadow table at the swap: its triggers, and the foreign keys of its children.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::own_triggers::{self, OwnTrigger};
use crate::cluster::facts::{Tables, tables};
use crate::cluster::{ClusterError, Session, exact_table};
use crate::ddl::model::{Catalog, Settings, Table};
use crate::ddl::parse;
use crate::plan::facts::TableName;
use crate::plan::{Link, SHADOW_TABLE_PREFIX, ShadowTable};

/// The triggers and children that the tables of a swap have now.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Surroundings {
    /// The foreign keys that refer to the tables from outside the swap.
    pub(crate) children: Vec<Link>,
    /// The triggers of each table, in the order of the tables and then in that of firing.
    pub(crate) triggers: Vec<Vec<OwnTrigger>>,
}

impl Surroundings {
    /// Reads the tables' triggers and incoming foreign keys on one node. The inner error says why they cannot be moved.
    pub(crate) async fn read(
        session: &mut Session,
        shadows: &[ShadowTable],
    ) -> Result<Result<Self, String>, ClusterError> {
        let names: Vec<TableName> = shadows.iter().map(|shadow| shadow.table.clone()).collect();
        let mut found = match incoming_keys(session, &names).await? {
            Ok(children) => Self { children, triggers: Vec::new() },
            Err(why) => return Ok(Err(why)),
        };
        for shadow in shadows {
            match own_triggers::record_own_triggers(session, shadow).await? {
                Ok(own) => found.triggers.push(own),
                Err(why) => return Ok(Err(why)),
            }
        }
        Ok(Ok(found))
    }
}

/// The foreign keys by which other tables of the application refer to these. The inner error says why one cannot be moved.
pub(super) async fn incoming_keys(
    session: &mut Session,
    parents: &[TableName],
) -> Result<Result<Vec<Link>, String>, ClusterError> {
    let seen = tables(session, Tables::Named(parents)).await?;
    if seen.dictionary.is_err() {
        return Ok(Err("Without the privilege PROCESS, not all foreign keys to the table can be seen.".to_owned()));
    }
    let mut children: BTreeSet<&TableName> = seen.tables.values().flat_map(|facts| &facts.referred_by).collect();
    children.retain(|child| !parents.contains(child) && !child.table.starts_with(SHADOW_TABLE_PREFIX));
    let mut keys = Vec::new();
    for child in children {
        let table = definition(session, child).await?;
        if table.versioning.is_some() || table.incomplete {
            return Ok(Err(format!("The foreign key of {child} cannot be moved to the new table.")));
        }
        keys.extend(Link::all_of(child, &table).into_iter().filter(|link| parents.contains(&link.parent)));
    }
    Ok(Ok(keys))
}

pub(crate) async fn show_create(session: &mut Session, table: &TableName) -> Result<String, ClusterError> {
    let rows = session.query(&format!("SET STATEMENT sql_mode = '' FOR SHOW CREATE TABLE {}", table.quoted())).await?;
    Ok(rows.first().map(|row| row.get(1)).transpose()?.unwrap_or_default())
}

/// A table's current definition, parsed from SHOW CREATE TABLE.
pub(crate) async fn definition(session: &mut Session, table: &TableName) -> Result<Arc<Table>, ClusterError> {
    let create = show_create(session, table).await?;
    Ok(parse_catalog_and_table(session, table, &create)?.1)
}

/// Like [`definition`], for a caller that restates columns.
pub(crate) async fn exact_definition(session: &mut Session, table: &TableName) -> Result<Arc<Table>, ClusterError> {
    Ok(read_catalog_and_table(session, table).await?.1)
}

/// A table exactly as the node has it now, and a schema model that holds only this table.
pub(super) async fn read_catalog_and_table(
    session: &mut Session,
    table: &TableName,
) -> Result<(Catalog, Arc<Table>), ClusterError> {
    let printed = show_create(session, table).await?;
    let create = exact_table(session, table, &printed).await?;
    parse_catalog_and_table(session, table, &create)
}

fn parse_catalog_and_table(
    session: &Session,
    table: &TableName,
    create: &str,
) -> Result<(Catalog, Arc<Table>), ClusterError> {
    let settings = Settings::of(session.version()?);
    let tree = parse(create, settings.dialect);
    let mut catalog = Catalog::new(settings);
    let read = catalog.apply(&tree, create, Some(&table.database)).after;
    read.map(|read| (catalog, read))
        .ok_or_else(|| ClusterError::Unsupported(format!("The definition of {table} could not be read.")))
}
