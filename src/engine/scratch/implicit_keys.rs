//! Finds implicit keys: indexes that the server created for a foreign key, and drops as soon as another index can serve.
//!
//! Only a flag in the table's file marks it. SHOW CREATE TABLE loses the flag and CREATE TABLE .. LIKE keeps it (10.11.19).

use std::collections::BTreeSet;

use super::database::ScratchDatabase;
use super::session::open_trial_session;
use crate::cluster::{ClusterError, Connector, Node, Session, ignore_server_error, quote_name};
use crate::ddl::ast::KeyType;
use crate::ddl::model::{Catalog, Key, Table};
use crate::plan::facts::TableName;

/// The names of each table's implicit keys that begin with one of `columns` (in lower case). Only these can be replaced.
///
/// # Errors
/// The account may not make scratch databases, or the node does not answer.
pub(crate) async fn find(
    connector: &Connector,
    node: &Node,
    catalog: &Catalog,
    columns: &BTreeSet<String>,
) -> Result<Vec<(TableName, Vec<String>)>, ClusterError> {
    let tables: Vec<(&Table, Vec<&Key>)> = catalog
        .tables()
        .map(|table| {
            (&**table, table.keys.iter().filter(|key| may_be_implicit(table, key, columns)).collect::<Vec<_>>())
        })
        .filter(|(_, keys)| !keys.is_empty())
        .collect();
    if tables.is_empty() {
        return Ok(Vec::new());
    }
    let mut session = open_trial_session(connector, node).await?;
    // Today's `sql_mode` may refuse the definition of an old table.
    session.query("SET SESSION sql_mode = ''").await?;
    let mut scratch = ScratchDatabase::new(&mut session, &catalog.settings).await?;
    let mut found = Vec::new();
    let mut ask = async || {
        for (table, keys) in &tables {
            let name = TableName::new(table.database.clone().unwrap_or_default(), &table.name);
            scratch.add(&mut session, &name.database, false).await?;
            let Some(database) = scratch.scratch_name_of(&name.database) else { continue };
            let replaced =
                probe_implicit_keys(&mut session, &TableName::new(database, &name.table), &name, table, keys).await?;
            found.push((name, replaced));
        }
        Ok::<(), ClusterError>(())
    };
    let asked = ask().await;
    scratch.end(session).await?;
    asked.map(|()| found)
}

fn may_be_implicit(table: &Table, key: &Key, columns: &BTreeSet<String>) -> bool {
    let first = key.parts.first().and_then(|part| table.column_by_id(part.column));
    table.is_innodb()
        && table.partitioning.is_none()
        && key.kind == KeyType::Index
        && key.parts.iter().all(|part| part.prefix.is_none() && !part.descending)
        && first.is_some_and(|column| columns.contains(&column.name.to_lowercase()))
}

/// The indexes among `keys` that are implicit: they vanish from an empty copy of the table when an equal index is added.
async fn probe_implicit_keys(
    session: &mut Session,
    copy: &TableName,
    real: &TableName,
    table: &Table,
    keys: &[&Key],
) -> Result<Vec<String>, ClusterError> {
    let again = keys.iter().enumerate().map(|(number, key)| {
        let columns = key.parts.iter().filter_map(|part| table.column_by_id(part.column));
        let columns: Vec<String> = columns.map(|column| quote_name(&column.name)).collect();
        format!("ADD KEY galera_schema_probe_{number} ({})", columns.join(", "))
    });
    let copy = copy.quoted();
    session.query(&format!("CREATE TABLE {copy} LIKE {}", real.quoted())).await?;
    ignore_server_error(session.query(&format!("ALTER TABLE {copy} {}", again.collect::<Vec<_>>().join(", "))).await)?;
    let left = session.query(&format!("SHOW INDEX FROM {copy}")).await?;
    let left: Vec<String> = left.iter().map(|row| row.get("Key_name")).collect::<Result<_, _>>()?;
    Ok(keys.iter().map(|key| key.name.clone()).filter(|name| !left.contains(name)).collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::tests::TableChange;

    #[test]
    fn only_a_plain_index_may_stem_from_a_foreign_key() {
        for (clauses, expected) in [
            ("ADD KEY (a)", true),
            ("ADD KEY (b)", false),
            ("ADD UNIQUE (a)", false),
            ("ADD KEY (a(3))", false),
            ("ADD KEY (a DESC)", false),
            ("ADD KEY (a), ENGINE=MyISAM", false),
            ("ADD KEY (a) PARTITION BY HASH (b)", false),
        ] {
            let table = TableChange::new("a CHAR(9), b INT", clauses).after;
            assert_eq!(
                may_be_implicit(&table, &table.keys[0], &BTreeSet::from(["a".to_owned()])),
                expected,
                "{clauses}"
            );
        }
    }
}
