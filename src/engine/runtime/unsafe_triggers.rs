//! Finds the triggers that an earlier release has left, and that can miss a write: their handlers let cached statements pass,
//! or their fence lets a client pass that writes both the old and the new column.

use std::collections::BTreeSet;

use crate::cluster::{ClusterError, Connector, Session};
use crate::sql::TableName;
use crate::stored::triggers;

/// Each such trigger of a node, as its table and its name.
pub(crate) async fn on_node(session: &mut Session) -> Result<Vec<(TableName, String)>, ClusterError> {
    let rows = session.query(&triggers::query()).await?;
    rows.iter().map(|row| Ok((TableName::new(row.get::<String>(0)?, row.get::<String>(1)?), row.get(2)?))).collect()
}

/// The tables that have such triggers on a node that answers.
pub(crate) async fn tables(connector: &Connector) -> Vec<TableName> {
    let found = connector.observe_all(async |session| on_node(session).await).await;
    BTreeSet::from_iter(found.into_iter().flatten().flatten().map(|(table, _)| table)).into_iter().collect()
}
