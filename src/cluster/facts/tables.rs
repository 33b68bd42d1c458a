//! Tables: sizes, keys between them, partitions, triggers. A few queries for all of them together.

use std::collections::{BTreeMap, HashSet};

use futures_util::future::LocalBoxFuture;

use super::{filename, unseen};
use crate::cluster::{ClusterError, Rows, Session, quote_text};
use crate::plan::facts::{Seen, TableFacts, TableName};
use crate::plan::{SWAP_BACK_TABLE_PREFIX, TriggerKind};
use crate::verify::SYSTEM_DATABASES;

/// Which tables are looked at.
#[derive(Clone, Copy, Debug)]
pub enum Tables<'a> {
    /// Every table of the application's databases.
    All,
    /// The named tables; one that does not exist is left out of the answer.
    Named(&'a [TableName]),
    /// Every table of these databases.
    Of(&'a [String]),
}

/// What InnoDB's dictionary is asked. One look takes tens of milliseconds for 5,000 tables; the same facts from the
/// standard information_schema open every table (docs/deploy/privileges-and-security.md says what PROCESS is needed for).
fn dictionary_query() -> String {
    let [name, child, parent] = ["name", "for_name", "ref_name"].map(filename::decode_name_sql);
    format!(
        "SELECT file_size, {name} FROM information_schema.innodb_sys_tablespaces; \
         SELECT {child}, {parent} FROM information_schema.innodb_sys_foreign; \
         SELECT table_id, name, {name} FROM information_schema.innodb_sys_tables; \
         SELECT table_id FROM information_schema.innodb_sys_indexes WHERE name = 'PRIMARY'; \
         SELECT table_id FROM information_schema.innodb_sys_columns WHERE name = 'FTS_DOC_ID'"
    )
}

/// What was seen of a node's tables.
#[derive(Clone, Debug)]
pub struct TablesSeen {
    pub tables: BTreeMap<TableName, TableFacts>,
    /// Whether InnoDB's dictionary could be read. Without it the sizes of files are unknown, and so are foreign keys
    /// of tables that the user may not see.
    pub dictionary: Seen<()>,
}

/// Looks at tables on one node, over an observer's session. Views are no tables. The triggers and foreign keys of
/// kept old tables are left out: a run drops them before it changes a table that they concern.
///
/// # Errors
/// When the node cannot be asked.
pub fn tables<'a>(session: &'a mut Session, which: Tables<'a>) -> LocalBoxFuture<'a, Result<TablesSeen, ClusterError>> {
    Box::pin(async move {
        let mut found = BTreeMap::new();
        let Some(condition) = condition(which, "table_schema", "table_name") else {
            return Ok(TablesSeen { tables: found, dictionary: Ok(()) });
        };
        let of_tables = format!(
            "SELECT table_schema, table_name, table_type, engine, row_format, table_rows, data_length, index_length, table_collation, \
         create_options FROM information_schema.tables WHERE table_type <> 'VIEW' AND {condition}"
        );
        let of_triggers = triggers_query(which);
        let of_dictionary = dictionary_query();
        session.send_ahead(&[&of_tables, &of_triggers, &of_dictionary]).await?;
        let rows = session.query(&of_tables).await?;
        for row in rows.iter() {
            let facts = TableFacts {
                kind: row.get(2)?,
                engine: row.get(3)?,
                row_format: row.get(4)?,
                rows: row.get(5)?,
                data_bytes: row.get(6)?,
                index_bytes: row.get(7)?,
                collation: row.get(8)?,
                create_options: row.get::<Option<String>>(9)?.unwrap_or_default(),
                ..TableFacts::default()
            };
            found.insert(TableName { database: row.get(0)?, table: row.get(1)? }, facts);
        }
        add_triggers(&mut found, &session.query(&of_triggers).await?)?;
        let dictionary = match session.query_sets(&of_dictionary).await {
            Ok(sets) => Ok(add_dictionary(&mut found, &sets)?),
            Err(error @ ClusterError::Server { .. }) => {
                add_without_dictionary(session, which, &mut found).await?;
                Err(unseen(&error))
            }
            Err(error) => return Err(error),
        };
        add_partition_sizes(session, which, &mut found).await?;
        for facts in found.values_mut() {
            // The marks of an instant change stand in the table's own pages and in no table of information_schema. Only
            // a format that never takes one is known to be free of them.
            let compressed = facts.row_format.as_deref() == Some("Compressed");
            let innodb = facts.engine.as_deref() == Some("InnoDB");
            facts.instant_history = (compressed || !innodb).then_some(false);
        }
        Ok(TablesSeen { tables: found, dictionary })
    })
}

/// The WHERE clause for the tables; `None` when there is nothing to look at.
fn condition(which: Tables<'_>, database: &str, table: &str) -> Option<String> {
    match which {
        Tables::All => {
            let system = SYSTEM_DATABASES.map(quote_text).join(", ");
            Some(format!("{database} NOT IN ({system})"))
        }
        Tables::Named([]) | Tables::Of([]) => None,
        Tables::Of(names) => {
            let names: Vec<String> = names.iter().map(|name| quote_text(name)).collect();
            Some(format!("{database} IN ({})", names.join(", ")))
        }
        Tables::Named(names) => {
            let each: Vec<String> = names
                .iter()
                .map(|name| {
                    format!("({database} = {} AND {table} = {})", quote_text(&name.database), quote_text(&name.table))
                })
                .collect();
            Some(format!("({})", each.join(" OR ")))
        }
    }
}

fn triggers_query(which: Tables<'_>) -> String {
    let condition = condition(which, "event_object_schema", "event_object_table").unwrap_or_else(|| "FALSE".to_owned());
    format!(
        "SELECT event_object_schema, event_object_table, trigger_name FROM information_schema.triggers WHERE {condition}"
    )
}

fn add_triggers(found: &mut BTreeMap<TableName, TableFacts>, triggers: &Rows) -> Result<(), ClusterError> {
    for row in triggers.iter() {
        let name = TableName { database: row.get(0)?, table: row.get(1)? };
        let trigger: String = row.get(2)?;
        if let Some(facts) = found.get_mut(&name)
            && TriggerKind::of(&trigger) != Some(TriggerKind::SwapBackMirror)
        {
            facts.triggers.push(trigger);
        }
    }
    Ok(())
}

/// The sizes of partitions, of tables that are named: the server opens each of them for it.
async fn add_partition_sizes(
    session: &mut Session,
    which: Tables<'_>,
    found: &mut BTreeMap<TableName, TableFacts>,
) -> Result<(), ClusterError> {
    let any = found.values().any(|facts| facts.partitions > 0);
    let (Tables::Named(_), Some(condition), true) = (which, condition(which, "table_schema", "table_name"), any) else {
        return Ok(());
    };
    let sql = format!(
        "SELECT table_schema, table_name, LOWER(partition_name), CAST(SUM(table_rows) AS UNSIGNED), \
         CAST(SUM(data_length + index_length) AS UNSIGNED) FROM information_schema.partitions \
         WHERE partition_name IS NOT NULL AND {condition} GROUP BY 1, 2, 3"
    );
    for row in session.query(&sql).await?.iter() {
        if let Some(facts) = found.get_mut(&TableName { database: row.get(0)?, table: row.get(1)? }) {
            facts.by_partition.insert(row.get(2)?, (row.get(3)?, row.get(4)?));
        }
    }
    Ok(())
}

fn add_dictionary(
    found: &mut BTreeMap<TableName, TableFacts>,
    [spaces, keys, tables, primary, doc_ids]: &[Rows; 5],
) -> Result<(), ClusterError> {
    for row in spaces.iter() {
        let size: u64 = row.get(0)?;
        if let Some(facts) = found.get_mut(&filename::table(&row, 1)?) {
            facts.file_bytes = Some(facts.file_bytes.unwrap_or(0) + size);
        }
    }
    for row in keys.iter() {
        add_key(found, filename::table(&row, 0)?, filename::table(&row, 2)?);
    }
    // Joined here: these tables have no index in the server, and its join of 5,000 tables took 2.7 s.
    let primary: HashSet<u64> = primary.column()?;
    let doc_ids: HashSet<u64> = doc_ids.column()?;
    for row in tables.iter() {
        let (id, name): (u64, String) = (row.get(0)?, row.get(1)?);
        if let Some(facts) = found.get_mut(&filename::table(&row, 2)?) {
            facts.partitions += u64::from(filename::is_partition(&name));
            facts.primary_key |= primary.contains(&id);
            facts.doc_id = Some(facts.doc_id == Some(true) || doc_ids.contains(&id));
        }
    }
    Ok(())
}

fn add_key(found: &mut BTreeMap<TableName, TableFacts>, child: TableName, parent: TableName) {
    if let Some(facts) = found.get_mut(&child) {
        facts.refers_to.push(parent.clone());
    }
    if let Some(facts) = found.get_mut(&parent)
        && !child.table.starts_with(SWAP_BACK_TABLE_PREFIX)
    {
        facts.referred_by.push(child);
    }
}

/// Keys, partitions and primary keys without InnoDB's dictionary: slower, and sizes of files stay unknown.
async fn add_without_dictionary(
    session: &mut Session,
    which: Tables<'_>,
    found: &mut BTreeMap<TableName, TableFacts>,
) -> Result<(), ClusterError> {
    let Some(tables) = condition(which, "table_schema", "table_name") else { return Ok(()) };
    let [keys, partitions, primary] = session
        .query_sets(&format!(
            "SELECT constraint_schema, table_name, unique_constraint_schema, referenced_table_name \
             FROM information_schema.referential_constraints; \
             SELECT table_schema, table_name, COUNT(partition_name) FROM information_schema.partitions \
             WHERE {tables} GROUP BY table_schema, table_name; \
             SELECT DISTINCT table_schema, table_name FROM information_schema.statistics \
             WHERE index_name = 'PRIMARY' AND {tables}"
        ))
        .await?;
    for row in keys.iter() {
        let child = TableName { database: row.get(0)?, table: row.get(1)? };
        let parent = TableName { database: row.get(2)?, table: row.get(3)? };
        add_key(found, child, parent);
    }
    for row in partitions.iter() {
        if let Some(facts) = found.get_mut(&TableName { database: row.get(0)?, table: row.get(1)? }) {
            facts.partitions = row.get(2)?;
        }
    }
    for row in primary.iter() {
        if let Some(facts) = found.get_mut(&TableName { database: row.get(0)?, table: row.get(1)? }) {
            facts.primary_key = true;
        }
    }
    Ok(())
}

/// The next AUTO_INCREMENT value of each table that InnoDB has in memory. `information_schema.tables` would open all tables.
pub(crate) async fn next_auto_increments(session: &mut Session) -> Result<Vec<(TableName, u64)>, ClusterError> {
    let name = filename::decode_name_sql("name");
    let sql = format!("SELECT autoinc, {name} FROM information_schema.innodb_sys_tablestats WHERE autoinc > 1");
    session.query(&sql).await?.iter().map(|row| Ok((filename::table(&row, 1)?, row.get(0)?))).collect()
}

/// InnoDB's ids of a table, one for each partition. Instant changes and RENAME keep them; TRUNCATE and a rebuild do not.
pub(crate) async fn table_ids(session: &mut Session, table: &TableName) -> Result<Vec<u64>, ClusterError> {
    let mut ids = Vec::new();
    let name = filename::decode_name_sql("name");
    let sql = format!("SELECT table_id, {name} FROM information_schema.innodb_sys_tables ORDER BY 1");
    for row in session.query(&sql).await?.iter() {
        if filename::table(&row, 1)? == *table {
            ids.push(row.get(0)?);
        }
    }
    Ok(ids)
}
