//! A fingerprint of each object of a node's schema, to see that an upgrade left it as it was.
//!
//! `schema verify` compares what SHOW CREATE and SHOW GRANTS print. That is no measure between two versions: 10.11.19
//! quotes a PROXY grant otherwise than 10.11.18 does. So this compares what lies beneath, in information_schema and in
//! the tables of `mysql` that hold accounts.

use std::collections::BTreeMap;

use sha2::{Digest, Sha256};

use crate::cluster::{ClusterError, Connector, Session};
use crate::server_error;

/// The queries for user objects: each selects the object's name, then everything that must agree. System schemas are left out,
/// because an upgrade may change them; `REPLICATED_SYSTEM_TABLES` covers the accounts.
const USER_OBJECT_QUERIES: &[(&str, &str)] = &[
    (
        "table",
        "SELECT CONCAT(TABLE_SCHEMA, '.', TABLE_NAME), TABLE_TYPE, ENGINE, ROW_FORMAT, TABLE_COLLATION, CREATE_OPTIONS FROM \
         information_schema.TABLES",
    ),
    (
        "table",
        "SELECT CONCAT(TABLE_SCHEMA, '.', TABLE_NAME), ORDINAL_POSITION, COLUMN_NAME, COLUMN_DEFAULT, IS_NULLABLE, \
         COLUMN_TYPE, CHARACTER_SET_NAME, COLLATION_NAME, EXTRA, GENERATION_EXPRESSION FROM information_schema.COLUMNS",
    ),
    (
        "table",
        "SELECT CONCAT(TABLE_SCHEMA, '.', TABLE_NAME), INDEX_NAME, NON_UNIQUE, SEQ_IN_INDEX, COLUMN_NAME, SUB_PART, \
         INDEX_TYPE FROM information_schema.STATISTICS",
    ),
    (
        "view",
        "SELECT CONCAT(TABLE_SCHEMA, '.', TABLE_NAME), VIEW_DEFINITION, DEFINER, SECURITY_TYPE FROM information_schema.VIEWS",
    ),
    (
        "trigger",
        "SELECT CONCAT(TRIGGER_SCHEMA, '.', TRIGGER_NAME), EVENT_MANIPULATION, EVENT_OBJECT_TABLE, ACTION_TIMING, \
         ACTION_ORDER, ACTION_STATEMENT FROM information_schema.TRIGGERS",
    ),
    (
        "routine",
        "SELECT CONCAT(ROUTINE_SCHEMA, '.', ROUTINE_NAME), ROUTINE_TYPE, ROUTINE_DEFINITION, SQL_MODE, DEFINER FROM \
         information_schema.ROUTINES",
    ),
    (
        "table",
        "SELECT CONCAT(CONSTRAINT_SCHEMA, '.', TABLE_NAME), CONSTRAINT_NAME, REFERENCED_TABLE_NAME, UPDATE_RULE, \
         DELETE_RULE FROM information_schema.REFERENTIAL_CONSTRAINTS",
    ),
    (
        "table",
        "SELECT CONCAT(CONSTRAINT_SCHEMA, '.', TABLE_NAME), CONSTRAINT_NAME, CHECK_CLAUSE, 'check' FROM \
         information_schema.CHECK_CONSTRAINTS",
    ),
    (
        "table",
        "SELECT CONCAT(TABLE_SCHEMA, '.', TABLE_NAME), PARTITION_NAME, SUBPARTITION_NAME, PARTITION_METHOD, \
         PARTITION_DESCRIPTION FROM information_schema.PARTITIONS",
    ),
    (
        "event",
        "SELECT CONCAT(EVENT_SCHEMA, '.', EVENT_NAME), EVENT_DEFINITION, INTERVAL_VALUE, INTERVAL_FIELD FROM \
         information_schema.EVENTS",
    ),
    (
        // A stray folder among the data, such as lost+found, is listed with this prefix.
        "database",
        "SELECT SCHEMA_NAME, '', '', '' FROM (SELECT SCHEMA_NAME FROM information_schema.SCHEMATA WHERE SCHEMA_NAME \
         NOT LIKE '#mysql50#%') s",
    ),
];

/// The columns that hold the schema's name, to leave the system's out.
const SCHEMA_COLUMNS: [&str; 6] =
    ["TABLE_SCHEMA", "TRIGGER_SCHEMA", "ROUTINE_SCHEMA", "CONSTRAINT_SCHEMA", "EVENT_SCHEMA", "SCHEMA_NAME"];

/// Tables of `mysql` whose rows are replicated as statements and must agree on all nodes.
const REPLICATED_SYSTEM_TABLES: &[&str] =
    &["global_priv", "db", "tables_priv", "columns_priv", "procs_priv", "proxies_priv", "roles_mapping", "servers"];

/// The account columns that must agree even across series. `mariadb-upgrade` adds columns and rights, and changes system
/// accounts.
const CROSS_SERIES_ACCOUNT_COLUMNS: &[(&str, &str)] = &[
    ("global_priv", "User, Host, JSON_VALUE(Priv, '$.plugin'), JSON_VALUE(Priv, '$.authentication_string')"),
    ("db", "User, Host, Db, Select_priv, Insert_priv, Update_priv, Delete_priv"),
    ("tables_priv", "User, Host, Db, Table_name"),
    ("roles_mapping", "User, Host, Role"),
];

/// The fingerprint of each object, by its kind and name.
pub(super) type Fingerprints = BTreeMap<String, String>;

/// Fingerprints the schema of every node that is not `lost`. With `across_series` (as from 10.11 to 11.4), only the stable account
/// columns count.
///
/// # Errors
/// Names the node that could not be read. A table of `mysql` that this user may not read is left out.
pub(super) async fn read(
    connector: &Connector,
    across_series: bool,
    lost: &[&str],
) -> Result<Vec<(String, Fingerprints)>, String> {
    let all = connector.observe_all(async |session| read_session(session, across_series).await).await;
    let mut named = Vec::new();
    for (node, read) in connector.nodes().iter().zip(all) {
        match read {
            Ok(read) => named.push((node.name.clone(), read)),
            Err(_) if lost.contains(&node.name.as_str()) => {}
            Err(error) => return Err(format!("The schema of {} could not be read: {error}", node.name)),
        }
    }
    Ok(named)
}

async fn read_session(session: &mut Session, across_series: bool) -> Result<Fingerprints, ClusterError> {
    let mut hashes: BTreeMap<String, Sha256> = BTreeMap::new();
    for (kind, sql) in USER_OBJECT_QUERIES {
        let column = SCHEMA_COLUMNS.iter().find(|column| sql.contains(*column)).unwrap_or(&SCHEMA_COLUMNS[0]);
        let sql = format!(
            "{sql} WHERE {column} NOT IN ('mysql', 'sys', 'information_schema', 'performance_schema') ORDER BY 1, 2, 3, 4"
        );
        hash_query_rows(&mut hashes, session, kind, &sql).await?;
    }
    let (tables, filter) = match across_series {
        true => (CROSS_SERIES_ACCOUNT_COLUMNS.to_vec(), "WHERE User <> 'mariadb.sys'"),
        false => (REPLICATED_SYSTEM_TABLES.iter().map(|table| (*table, "t.*")).collect(), ""),
    };
    for (table, columns) in tables {
        let sql = format!("SELECT 'mysql.{table}', {columns} FROM mysql.{table} t {filter} ORDER BY 1, 2, 3, 4");
        match hash_query_rows(&mut hashes, session, "rows of", &sql).await {
            Ok(()) => {}
            // No such table in this version, or no privilege for it.
            Err(error)
                if error.is_denied()
                    || matches!(error.code(), Some(server_error::NO_SUCH_TABLE | server_error::VIEW_INVALID)) => {}
            Err(error) => return Err(error),
        }
    }
    let hex = |hash: Sha256| hex::encode(&hash.finalize()[..8]);
    Ok(hashes.into_iter().map(|(name, hash)| (name, hex(hash))).collect())
}

async fn hash_query_rows(
    hashes: &mut BTreeMap<String, Sha256>,
    session: &mut Session,
    kind: &str,
    sql: &str,
) -> Result<(), ClusterError> {
    // A restart may give a node another time zone, in which it would print each TIMESTAMP.
    let rows = session.query(&format!("SET STATEMENT time_zone = '+00:00' FOR {sql}")).await?;
    for row in rows.iter() {
        let hash = hashes.entry(format!("{kind} {}", row.get::<String>(0)?)).or_default();
        for column in 1..rows.width() {
            match row.get::<Option<Vec<u8>>>(column)? {
                Some(bytes) => {
                    hash.update([1]);
                    hash.update((bytes.len() as u64).to_le_bytes());
                    hash.update(bytes);
                }
                None => hash.update([0]),
            }
        }
    }
    Ok(())
}

/// The objects that are not the same on all nodes.
pub(super) fn differing(all: &[(String, Fingerprints)]) -> Vec<String> {
    let mut names: Vec<&String> = all.iter().flat_map(|(_, objects)| objects.keys()).collect();
    names.sort_unstable();
    names.dedup();
    let differs = |name: &&String| all.windows(2).any(|pair| pair[0].1.get(*name) != pair[1].1.get(*name));
    names.into_iter().filter(differs).cloned().collect()
}

pub(super) fn fingerprints_of_node(all: Vec<(String, Fingerprints)>, node: &str) -> Fingerprints {
    all.into_iter().find(|(name, _)| name == node).map(|(_, objects)| objects).unwrap_or_default()
}
