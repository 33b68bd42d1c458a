//! Whether the rows still have what an earlier start has written. Only then does a second start skip a row change unasked.
//!
//! A failed start ends with a checksum of what its row changes have written. The second start computes it again when such a
//! statement arrives. A service can wait for hours before that, and most starts need no checksum at all.
//!
//! For an UPDATE the checksum covers the key, the assigned columns and, unless these are new, those that it reads. It leaves out the
//! rows that have only NULL in the assigned ones, or that lie above the last integer key. So it survives the repair of another
//! column, and the usual INSERTs of the application.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::Instant;

use super::choose_node;
use crate::cluster::{ClusterError, Connector, Session, quote_name, quote_text};
use crate::endpoint::run_once::{RowsLeft, TableChecksum, Target};
use crate::endpoint::{Endpoint, Repetition};
use crate::migration::is_framework_table;
use crate::plan::Plan;
use crate::sql::TableName;

/// The most rows of a table that gets a checksum.
const MOST_ROWS: u64 = 1_000_000;
/// For how long a failed start takes checksums, in all. The row changes that are left over get none.
const TAKEN_WITHIN: Duration = Duration::from_secs(10);
/// For how long the tool waits for one table to be compared.
const COMPARED_WITHIN: Duration = Duration::from_secs(30);

/// The checksums of what row changes have `written`, each given with the run of its start. The last ones come first, because the
/// tool is most likely to send them again. `plans` are the command's, which may have renamed or dropped a table since.
pub(super) async fn take(
    connector: &Connector,
    endpoint: &Endpoint,
    written: &[(String, Target)],
    plans: &[&Plan],
    is_fill: impl Fn(&Target) -> bool,
) -> Vec<RowsLeft> {
    let is_bookkeeping =
        |target: &Target| !target.tables().is_empty() && target.tables().iter().all(|it| is_framework_table(&it.table));
    let mut wanted: Vec<RowsLeft> = Vec::new();
    for (run, target) in written.iter().rev().filter(|(_, target)| !is_bookkeeping(target)) {
        match wanted.iter_mut().find(|left| left.target == *target) {
            Some(left) => left.runs.extend([run.clone()]),
            None => wanted.push(RowsLeft { target: target.clone(), runs: [run.clone()].into(), tables: Vec::new() }),
        }
    }
    if wanted.is_empty() {
        return wanted;
    }
    let taken = on_another_node(connector, endpoint, async |session| {
        let (deadline, mut taken) = (Instant::now() + TAKEN_WITHIN, Vec::new());
        for left in wanted.into_iter().take_while(|_| Instant::now() < deadline) {
            // A write to the source of a fill counts as one after it, and is replayed before that source goes.
            let covered = if is_fill(&left.target) { left.target.without_sources() } else { left.target.clone() };
            match checksums_of(session, &covered, plans, deadline).await {
                Ok(tables) => taken.extend(tables.map(|tables| RowsLeft { tables, ..left })),
                Err(error) => tracing::info!("The rows of {} have no checksum. {error}", left.target),
            }
        }
        Ok(taken)
    });
    taken.await.unwrap_or_default()
}

/// Whether the rows that a repeated statement has written are seen to be as its start has left them.
pub(super) async fn are_unchanged(connector: &Connector, endpoint: &Endpoint, repetition: &Repetition) -> bool {
    let Some(left) = endpoint.run_once().rows_left(&repetition.database, repetition.place) else { return false };
    let compared = on_another_node(connector, endpoint, async |session| {
        for then in &left.tables {
            if checksum(session, then, COMPARED_WITHIN).await? != then.checksum {
                return Ok(false);
            }
        }
        Ok(true)
    });
    compared.await.unwrap_or(false)
}

/// Reads all that the cluster has committed. The tool may have locked its tables on its own node.
async fn on_another_node<T>(
    connector: &Connector,
    endpoint: &Endpoint,
    read: impl AsyncFnOnce(&mut Session) -> Result<T, ClusterError>,
) -> Option<T> {
    let other = connector.nodes().iter().find(|node| node.name != endpoint.node().name);
    let node = choose_node(connector, other.map(|node| node.name.as_str())).await.ok()?;
    let seen = connector.observe(&node, read).await;
    seen.inspect_err(|error| tracing::info!("The rows of an earlier start could not be read. {error}")).ok()
}

/// `None` if a table is too large, or it is unknown where the rows are.
async fn checksums_of(
    session: &mut Session,
    target: &Target,
    plans: &[&Plan],
    deadline: Instant,
) -> Result<Option<Vec<TableChecksum>>, ClusterError> {
    let Some(tables) = tables_of(session, target, plans).await? else { return Ok(None) };
    if tables.iter().any(|(_, rows)| *rows > MOST_ROWS) {
        return Ok(None);
    }
    let mut all = Vec::new();
    for (table, _) in tables {
        let mut one = coverage(session, table, target).await?;
        one.checksum = checksum(session, &one, deadline.saturating_duration_since(Instant::now())).await?;
        all.push(one);
    }
    Ok(Some(all))
}

/// The tables that now hold what was written to `target`, with their estimated rows. For a CALL, those of its default database.
async fn tables_of(
    session: &mut Session,
    target: &Target,
    plans: &[&Plan],
) -> Result<Option<Vec<(TableName, u64)>>, ClusterError> {
    if target.tables().is_empty() {
        let mut all = base_tables(session, &target.database, None).await?;
        all.retain(|(name, _)| !is_framework_table(&name.table));
        return Ok(Some(all).filter(|all| !all.is_empty()));
    }
    let mut all = Vec::new();
    for name in target.tables() {
        let found = base_tables(session, &name.database, Some(&name.table)).await?;
        if found.is_empty() {
            // The command has renamed or dropped the table. Otherwise it is a view, whose tables are not known.
            let later = names_changed_with(name, plans);
            if later.is_empty() {
                return Ok(None);
            }
            for name in later {
                all.extend(base_tables(session, &name.database, Some(&name.table)).await?);
            }
        }
        all.extend(found);
    }
    Ok(Some(all))
}

/// The objects of the statements that name a table, and of those that name one of these later. All names are in lower case.
fn names_changed_with(table: &TableName, plans: &[&Plan]) -> BTreeSet<TableName> {
    let mut names = BTreeSet::new();
    for statement in plans.iter().flat_map(|plan| &plan.statements).filter(|it| it.rows().is_none()) {
        let own = statement.effect.names.iter().chain(&statement.effect.tables);
        let own = own.chain(statement.rehearsal.leaves.iter().map(|left| &left.table));
        let own = Vec::from_iter(own.map(|it| TableName::new(it.database.to_lowercase(), it.table.to_lowercase())));
        if own.iter().any(|name| name == table || names.contains(name)) {
            names.extend(own);
        }
    }
    names
}

/// The tables of a database, or those of one name, whatever the case of their letters.
async fn base_tables(
    session: &mut Session,
    database: &str,
    table: Option<&str>,
) -> Result<Vec<(TableName, u64)>, ClusterError> {
    let named = table.map_or(String::new(), |table| format!(" AND LOWER(table_name) = {}", quote_text(table)));
    let sql = format!(
        "SELECT table_schema, table_name, IFNULL(table_rows, 0) FROM information_schema.tables WHERE LOWER(table_schema) = {} AND \
         table_type IN ('BASE TABLE', 'SYSTEM VERSIONED'){named}",
        quote_text(&database.to_lowercase())
    );
    let rows = session.query(&sql).await?;
    rows.iter().map(|row| Ok((TableName::new(row.get::<String>(0)?, row.get::<String>(1)?), row.get(2)?))).collect()
}

/// What the checksum of a table covers: the columns of an UPDATE if the table has them all and a key, or else whole rows.
async fn coverage(session: &mut Session, table: TableName, target: &Target) -> Result<TableChecksum, ClusterError> {
    const COLUMNS: &str = "SELECT column_name, column_key, data_type FROM information_schema.columns WHERE table_schema = ? AND \
                           table_name = ? AND is_generated = 'NEVER' ORDER BY ordinal_position";
    let rows = session.query_with(COLUMNS, (&table.database, &table.table)).await?;
    let (mut columns, mut key, mut has_integer_key) = (Vec::new(), Vec::new(), false);
    for row in rows.iter() {
        let name: String = row.get(0)?;
        if row.get::<String>(1)? == "PRI" {
            has_integer_key = key.is_empty() && row.get::<String>(2)?.ends_with("int");
            key.push(name.clone());
        }
        columns.push(name);
    }
    let assigned = target.columns();
    let has = |name: &String| columns.iter().any(|column| column.to_lowercase() == *name);
    if assigned.is_empty() || key.is_empty() || !assigned.iter().all(has) {
        return Ok(TableChecksum {
            table,
            key: Vec::new(),
            columns,
            sources: Vec::new(),
            last_key: None,
            checksum: String::new(),
        });
    }
    let mut last_key = None;
    if has_integer_key {
        let sql = format!("SELECT IFNULL(MAX({}), '') FROM {}", quote_name(&key[0]), table.quoted());
        last_key = session.ask(&sql, TAKEN_WITHIN).await?.scalar()?.and_then(|last: String| last.parse().ok());
    }
    let sources = Vec::from_iter(columns.into_iter().filter(|name| target.may_read(name) && !key.contains(name)));
    Ok(TableChecksum { table, key, columns: assigned.to_vec(), sources, last_key, checksum: String::new() })
}

async fn checksum(session: &mut Session, of: &TableChecksum, limit: Duration) -> Result<String, ClusterError> {
    Ok(session.ask(&checksum_query(of), limit).await?.scalar()?.unwrap_or_default())
}

/// Each row is hashed before the sum, so changes of two rows do not cancel out.
fn checksum_query(of: &TableChecksum) -> String {
    let values = of
        .key
        .iter()
        .chain(&of.columns)
        .chain(&of.sources)
        .map(|name| format!(", IFNULL(MD5({}), '')", quote_name(name)));
    let mut sql = format!(
        "SELECT CONCAT(COUNT(*), ' ', IFNULL(SUM(CAST(CONV(LEFT(MD5(CONCAT_WS(',', 0{})), 15), 16, 10) AS UNSIGNED)), 0)) FROM {}",
        String::from_iter(values),
        of.table.quoted()
    );
    if let Some(first) = of.key.first() {
        let has_value = Vec::from_iter(of.columns.iter().map(|name| format!("{} IS NOT NULL", quote_name(name))));
        sql += &format!(" WHERE ({})", has_value.join(" OR "));
        sql.extend(of.last_key.map(|last| format!(" AND {} <= {last}", quote_name(first))));
    }
    sql
}
