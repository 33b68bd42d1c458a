//! Reads secondary indexes against their tables. It only reads, and on one node at a time, so the others serve undisturbed.

use std::time::Duration;

use super::LockingSession;
use super::{ClusterError, Connector, Node, Session, quote_text};
use crate::quirk::Quirk;
use crate::sql::TableName;
use crate::verify::indexes::{CorruptIndex, Index, IndexCheck, PAUSE_APPLIERS_SQL, query};

/// Bytes a second that a node reads at the least.
const MIN_READ_BYTES_PER_SECOND: u64 = 2 << 20;

/// ER_INDEX_CORRUPT: InnoDB has marked the index, as CHECK TABLE does.
const MARKED_CORRUPT: u16 = 1712;

/// Checks the indexes of `table` that `wanted` accepts, and adds the result to `check`.
pub(crate) async fn check_indexes(
    connector: &Connector,
    nodes: &[Node],
    table: &TableName,
    wanted: &dyn Fn(&Index) -> bool,
    check: &mut IndexCheck,
) {
    for node in nodes {
        let checked = async {
            let mut session = connector.observer(node).await?;
            let checked = check_on_node(&mut session, table, wanted, false, check).await;
            session.close().await;
            checked
        };
        if let Err(error) = checked.await {
            check.not_checked.push(format!("The indexes of {table} were not read on {}: {error}", node.name));
        }
    }
}

/// The same on a node that is drained and desynced, whose appliers pause meanwhile, as for a backup.
///
/// For each entry of an index page that has changed since a snapshot began, InnoDB looks the row up. So beside writes, a
/// table that is larger than the buffer pool can take a disk read for every entry.
pub(crate) async fn check_indexes_paused(
    session: &mut LockingSession,
    table: &TableName,
    wanted: &dyn Fn(&Index) -> bool,
    check: &mut IndexCheck,
) -> Result<(), ClusterError> {
    session.lock("SET SESSION lock_wait_timeout = 2, wsrep_sync_wait = 0", Duration::from_secs(5)).await?;
    check_on_node(session, table, wanted, true, check).await
}

async fn check_on_node(
    session: &mut Session,
    table: &TableName,
    wanted: &dyn Fn(&Index) -> bool,
    pauses: bool,
    check: &mut IndexCheck,
) -> Result<(), ClusterError> {
    let (mut indexes, bytes) = read_indexes_and_size(session, table).await?;
    indexes.retain(wanted);
    if indexes.is_empty() {
        return Ok(());
    }
    let limit = session.login.timeouts.query + Duration::from_secs(bytes / MIN_READ_BYTES_PER_SECOND);
    let whole = match compare(session, table, &indexes, limit, pauses).await {
        // The error names only one index, so each is read alone.
        Err(error) if error.code() == Some(MARKED_CORRUPT) => {
            let mut whole = Vec::new();
            for index in &indexes {
                match compare(session, table, std::slice::from_ref(index), limit, pauses).await {
                    Err(error) if error.code() == Some(MARKED_CORRUPT) => whole.push(false),
                    other => whole.extend(other?),
                }
            }
            whole
        }
        other => other?,
    };
    check.read += indexes.len();
    let corrupt = indexes.into_iter().zip(whole).filter(|(_, whole)| !whole);
    let node = session.node();
    check.corrupt.extend(corrupt.map(|(index, _)| CorruptIndex {
        table: table.clone(),
        index: index.name,
        node: node.to_owned(),
    }));
    Ok(())
}

/// For each index, whether it matches the table.
async fn compare(
    session: &mut Session,
    table: &TableName,
    indexes: &[Index],
    limit: Duration,
    pauses: bool,
) -> Result<Vec<bool>, ClusterError> {
    let sql = format!(
        "SET STATEMENT max_statement_time = {}, sql_big_selects = 1 FOR {}",
        limit.as_secs(),
        query(table, indexes)
    );
    let sql = if pauses { format!("{PAUSE_APPLIERS_SQL}; {sql}; UNLOCK TABLES") } else { sql };
    // Under READ UNCOMMITTED the scans would not share a snapshot.
    session.query("SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ").await?;
    let sets = session.query_all_within(&sql, limit).await?;
    let missing = || ClusterError::Shape { node: session.node().to_owned(), what: "a result is missing".to_owned() };
    let row = sets.first().and_then(|rows| rows.first()).ok_or_else(missing)?;
    (0..indexes.len()).map(|at| Ok(row.get::<String>(at)? == row.get::<String>(indexes.len() + at)?)).collect()
}

/// The table's secondary B-tree indexes that a query may use, and its size in bytes. Other engines have no snapshots.
async fn read_indexes_and_size(session: &mut Session, table: &TableName) -> Result<(Vec<Index>, u64), ClusterError> {
    let it = format!("TABLE_SCHEMA = {} AND TABLE_NAME = {}", quote_text(&table.database), quote_text(&table.table));
    let ignored = if Quirk::IgnoredIndexes.is_in(session.version()?) { "IGNORED" } else { "'NO'" };
    let sql = format!(
        "SET STATEMENT wsrep_sync_wait = 1 FOR SELECT DATA_LENGTH + INDEX_LENGTH FROM information_schema.TABLES \
         WHERE {it} AND ENGINE = 'InnoDB'; \
         SELECT INDEX_NAME, COLUMN_NAME, SUB_PART IS NULL FROM information_schema.STATISTICS \
         WHERE {it} AND INDEX_TYPE = 'BTREE' AND {ignored} = 'NO' ORDER BY INDEX_NAME, SEQ_IN_INDEX"
    );
    let [size, parts] = session.query_sets(&sql).await?;
    let Some(size) = size.first() else { return Ok((Vec::new(), 0)) };
    let mut indexes: Vec<Index> = Vec::new();
    for part in parts.iter() {
        let (name, column, is_whole): (String, String, bool) = (part.get(0)?, part.get(1)?, part.get(2)?);
        if indexes.last().is_none_or(|index| index.name != name) {
            indexes.push(Index { name, columns: Vec::new(), covered: Vec::new() });
        }
        if let Some(index) = indexes.last_mut() {
            index.covered.extend(is_whole.then(|| column.clone()));
            index.columns.push(column);
        }
    }
    let primary = indexes.iter().position(|index| index.name == "PRIMARY").map(|at| indexes.remove(at));
    for index in &mut indexes {
        // InnoDB does not count a key column as covered if the index also has a prefix of it.
        let key = primary.iter().flat_map(|key| &key.covered).filter(|column| !index.columns.contains(column));
        index.covered.extend(key.cloned());
    }
    Ok((indexes, size.get::<Option<u64>>(0)?.unwrap_or(0)))
}
