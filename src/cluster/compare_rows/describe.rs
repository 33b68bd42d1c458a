//! Asks every node for a table's columns and keys.

use super::readers::Readers;
use crate::cluster::{ClusterError, Rows, quote_text};
use crate::sql::TableName;
use crate::verify::rows::{Column, Described, KeyPart, NodeTable};

/// A table on all nodes.
pub(super) struct Found {
    pub(super) nodes: Vec<NodeTable>,
    /// Rows and bytes by the statistics, on the node that has most.
    pub(super) rows: u64,
    pub(super) bytes: u64,
}

/// `None` when no node has such a table.
///
/// # Errors
/// [`ClusterError::Unsupported`] when only some have it.
pub(super) async fn table(readers: &mut Readers, name: &TableName) -> Result<Option<Found>, ClusterError> {
    let it = format!("TABLE_SCHEMA = {} AND TABLE_NAME = {}", quote_text(&name.database), quote_text(&name.table));
    let sql = format!(
        "SET STATEMENT wsrep_sync_wait = 1 FOR SELECT TABLE_TYPE, ENGINE, TABLE_ROWS, DATA_LENGTH \
         FROM information_schema.TABLES WHERE {it} AND TABLE_TYPE NOT IN ('VIEW', 'SEQUENCE'); \
         SELECT COLUMN_NAME, DATA_TYPE, COLUMN_TYPE, IS_NULLABLE, CHARACTER_SET_NAME, COLLATION_NAME, EXTRA, \
         GENERATION_EXPRESSION FROM information_schema.COLUMNS WHERE {it} ORDER BY ORDINAL_POSITION; \
         SELECT INDEX_NAME, COLUMN_NAME, COLLATION <=> 'D', SUB_PART IS NULL AND INDEX_TYPE = 'BTREE' \
         FROM information_schema.STATISTICS WHERE {it} AND NON_UNIQUE = 0"
    );
    let (mut found, mut lacking) = (Found { nodes: Vec::new(), rows: 0, bytes: 0 }, Vec::new());
    for (node, [table, columns, keys]) in readers.names().into_iter().zip(readers.query_all_verbatim(&sql).await?) {
        let Some(table) = table.first() else {
            lacking.push(node);
            continue;
        };
        found.rows = found.rows.max(table.get::<Option<u64>>(2)?.unwrap_or(0));
        found.bytes = found.bytes.max(table.get::<Option<u64>>(3)?.unwrap_or(0));
        let Some(engine) = table.get(1)? else {
            return Err(ClusterError::Unsupported(format!("Node {node} cannot open the table.")));
        };
        let described = parse_columns(&columns)?;
        found.nodes.push(NodeTable {
            engine,
            versioned: table.get::<String>(0)? == "SYSTEM VERSIONED",
            declares_period: described.iter().any(|column| column.generation.as_deref() == Some("ROW END")),
            columns: described.into_iter().filter_map(Column::of).collect(),
            unique: key_parts(&keys)?,
        });
    }
    match (found.nodes.is_empty(), lacking.is_empty()) {
        (true, _) => Ok(None),
        (false, true) => Ok(Some(found)),
        (false, false) => {
            Err(ClusterError::Unsupported(format!("The table does not exist on {}.", lacking.join(", "))))
        }
    }
}

fn parse_columns(columns: &Rows) -> Result<Vec<Described>, ClusterError> {
    let each = columns.iter().map(|row| {
        Ok(Described {
            name: row.get(0)?,
            data_type: row.get(1)?,
            column_type: row.get(2)?,
            nullable: row.get(3)?,
            charset: row.get(4)?,
            collation: row.get(5)?,
            extra: row.get(6)?,
            generation: row.get(7)?,
        })
    });
    each.collect()
}

fn key_parts(keys: &Rows) -> Result<Vec<KeyPart>, ClusterError> {
    let each = keys.iter().map(|row| {
        Ok(KeyPart { index: row.get(0)?, column: row.get(1)?, descending: row.get(2)?, sorted: row.get(3)? })
    });
    each.collect()
}

/// Whether a node has a trigger on the table.
pub(super) async fn has_triggers(readers: &mut Readers, name: &TableName) -> Result<bool, ClusterError> {
    let sql = format!(
        "SELECT 1 FROM information_schema.TRIGGERS WHERE EVENT_OBJECT_SCHEMA = {} AND EVENT_OBJECT_TABLE = {}",
        quote_text(&name.database),
        quote_text(&name.table)
    );
    Ok(readers.query_all_verbatim(&sql).await?.iter().any(|[triggers]| !triggers.is_empty()))
}
