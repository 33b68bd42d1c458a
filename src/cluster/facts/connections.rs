//! Reads the graph of connected tables, and whether clients write to some of them.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::BoxFuture;
use tokio::time::sleep;

use super::filename;
use crate::cluster::{ClusterError, Rows, Session, programs, quote_text};
use crate::ordering::{ForeignKey, Server, TableGraph};
use crate::sql::{Dialect, TableName};
use crate::verify::SYSTEM_DATABASES;

/// For how many seconds a table must have had no write to count as idle.
const IDLE_SECONDS: u64 = 5;

/// The foreign keys without InnoDB's dictionary, which needs PROCESS. This opens every table.
const VISIBLE_FOREIGN_KEYS_QUERY: &str = "SELECT constraint_name, delete_rule IN ('CASCADE', 'SET NULL') OR update_rule IN ('CASCADE', \
    'SET NULL'), constraint_schema, table_name, unique_constraint_schema, referenced_table_name \
    FROM information_schema.referential_constraints";

/// Reads the graph on one node, in two round trips. It lacks the triggers and routines that the account may not see.
pub(crate) fn table_graph(session: &mut Session) -> BoxFuture<'_, Result<TableGraph, ClusterError>> {
    Box::pin(async move {
        let programs = programs(session, Dialect::new(session.version()?)).await?.all;
        let names = format!(
            "SELECT @@GLOBAL.sql_mode, @@lower_case_table_names > 0, 0 /*M! /*!99997 + 1 */ /*M! */, \
         @@wsrep_ignore_apply_errors & 4 = 0, CONCAT('' /*M!100600 , @@wsrep_mode */); \
         SELECT table_schema, table_name FROM information_schema.tables WHERE table_schema NOT IN ({})",
            SYSTEM_DATABASES.map(quote_text).join(", ")
        );
        // Before 12.1 an id begins with the database. The four low bits of the type are CASCADE and SET NULL.
        let keys = format!(
            "SELECT SUBSTRING(id, LOCATE('/', id) + 1), type & 15 > 0, {}, {} FROM information_schema.innodb_sys_foreign",
            filename::decode_name_sql("for_name"),
            filename::decode_name_sql("ref_name")
        );
        session.send_ahead(&[&names, &keys]).await?;
        let [settings, names] = session.query_sets(&names).await?;
        let keys = match session.query(&keys).await {
            Err(error) if error.is_denied() => session.query(VISIBLE_FOREIGN_KEYS_QUERY).await?,
            keys => keys?,
        };
        let mut foreign_keys = Vec::new();
        for row in keys.iter() {
            let (child, parent) = (filename::table(&row, 2)?, filename::table(&row, 4)?);
            foreign_keys.push(ForeignKey { name: row.get(0)?, cascades: row.get(1)?, child, parent });
        }
        let tables = names.iter().map(|row| filename::table(&row, 0)).collect::<Result<_, _>>()?;
        Ok(TableGraph::new(server(session, &settings)?, tables, foreign_keys, programs))
    })
}

fn server(session: &Session, settings: &Rows) -> Result<Server, ClusterError> {
    let missing = || ClusterError::Shape { node: session.node().to_owned(), what: "a row was expected".to_owned() };
    let row = settings.first().ok_or_else(missing)?;
    let dialect = Dialect::new(session.version()?).with_sql_mode(&row.get::<String>(0)?);
    let wsrep_mode: String = row.get(4)?;
    Ok(Server {
        dialect,
        folds_names: row.get(1)?,
        reads_galera_comments: row.get(2)?,
        votes_on_ddl: row.get(3)?,
        requires_primary_key: wsrep_mode.contains("REQUIRED_PRIMARY_KEY"),
        rejects_rename: wsrep_mode.contains("BINLOG_ROW_FORMAT_ONLY"),
        ignores_databases: false,
    })
}

/// One of these tables that is being written, on any node. A recent write may be the migration's own, so this waits
/// until it sees another one, or all tables are idle.
pub(crate) async fn find_table_being_written(
    session: &mut Session,
    tables: &BTreeSet<TableName>,
) -> Result<Option<TableName>, ClusterError> {
    if tables.is_empty() {
        return Ok(None);
    }
    let recent_write = |table: &TableName| {
        format!(
            "SELECT table_schema, table_name, CAST(update_time AS CHAR) FROM information_schema.tables WHERE table_schema \
             = {} AND table_name = {} AND update_time BETWEEN NOW() - INTERVAL {IDLE_SECONDS} SECOND AND NOW() + \
             INTERVAL 1 SECOND",
            quote_text(&table.database),
            quote_text(&table.table)
        )
    };
    let sql = tables.iter().map(recent_write).collect::<Vec<_>>().join(" UNION ALL ");
    let mut first: Option<BTreeSet<(TableName, String)>> = None;
    loop {
        let mut writes = BTreeSet::new();
        for row in session.query(&sql).await?.iter() {
            writes.insert((filename::table(&row, 0)?, row.get(2)?));
        }
        if writes.is_empty() {
            return Ok(None);
        }
        if let Some((table, _)) = writes.difference(first.get_or_insert_with(|| writes.clone())).next() {
            return Ok(Some(table.clone()));
        }
        sleep(Duration::from_millis(100)).await;
    }
}
