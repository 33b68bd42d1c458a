//! Finds the triggers that an earlier release has left, and that can miss a write: their handlers let cached statements pass,
//! or their fence lets a client pass that writes both the old and the new column.

use std::collections::BTreeSet;

use crate::cluster::{ClusterError, Connector, Session};
use crate::ddl::handler::unsafe_handler::{MIRROR_HANDLER, WATCH_HANDLER};
use crate::plan::{GUARD_PREFIX, UNFENCED_ENDING, WatchRecord};
use crate::sql::TableName;

/// Each such trigger of a node, as its table and its name.
pub(crate) async fn on_node(session: &mut Session) -> Result<Vec<(TableName, String)>, ClusterError> {
    let sql = format!(
        "SELECT trigger_schema, event_object_table, trigger_name FROM information_schema.triggers WHERE \
         LEFT(trigger_name, {}) = '{GUARD_PREFIX}' AND (LOCATE('{MIRROR_HANDLER}', action_statement) OR \
         LOCATE('{WATCH_HANDLER}', action_statement) OR action_statement LIKE '%{}%{UNFENCED_ENDING}')",
        GUARD_PREFIX.len(),
        WatchRecord::ClientValue.tag("")
    );
    let rows = session.query(&sql).await?;
    rows.iter().map(|row| Ok((TableName::new(row.get::<String>(0)?, row.get::<String>(1)?), row.get(2)?))).collect()
}

/// The tables that have such triggers on a node that answers.
pub(crate) async fn tables(connector: &Connector) -> Vec<TableName> {
    let found = connector.observe_all(async |session| on_node(session).await).await;
    BTreeSet::from_iter(found.into_iter().flatten().flatten().map(|(table, _)| table)).into_iter().collect()
}
