//! Finds the triggers, foreign keys, columns and helper tables that runs have left behind, and that no open run needs.
//!
//! Those of the [retired methods](crate::plan::RetiredCopy) count too.

use std::collections::BTreeSet;

use super::keep_old::revertible_swaps;
use crate::cluster::{ClusterError, Connector, Session, quote_name, quote_text};
use crate::config::Settings;
use crate::engine::open_run;
use crate::engine::shadow_table::surroundings::definition;
use crate::plan::facts::TableName;
use crate::plan::{GUARD_PREFIX, KeyNames, Link, SHADOW_COLUMN_PREFIX, SHADOW_TABLE_PREFIX, TriggerKind};
use crate::verify::Leftover;

/// The condition that the application's trigger is back beside the stand-in `t`. Until then, that may be its only copy.
const IS_REPLACED: &str = "EXISTS (SELECT 1 FROM information_schema.triggers own WHERE (own.trigger_schema, \
    own.event_object_table) = (t.trigger_schema, t.event_object_table) AND own.trigger_name <> t.trigger_name AND \
    LOCATE(own.action_statement, t.action_statement) > 0)";

/// The leftovers on all reachable nodes, in an order in which they can be dropped. Empty while a run is open, or may be.
pub(crate) async fn leftovers(connector: &Connector, settings: &Settings) -> Vec<Leftover> {
    let on_all_nodes = async || -> BTreeSet<Leftover> {
        let seen = connector.observe_all(async |session| on_node(session, &settings.journal.database).await).await;
        seen.into_iter().flatten().flatten().collect()
    };
    let first = on_all_nodes().await;
    if first.is_empty() || !matches!(open_run(connector, settings).await, Ok(None)) {
        return Vec::new();
    }
    // Report only what both scans found: a run may have ended in between, and another one begun.
    let (second, Ok(swaps)) = (on_all_nodes().await, revertible_swaps(connector, settings).await) else {
        return Vec::new();
    };
    let is_kept = |leftover: &&Leftover| {
        let (Leftover::Trigger { name, .. }
        | Leftover::ForeignKey { name, .. }
        | Leftover::Column { name, .. }
        | Leftover::Table(TableName { table: name, .. })) = leftover;
        swaps.iter().flat_map(|swap| &swap.tables).any(|table| name.contains(&table.back.tag))
    };
    first.intersection(&second).filter(|leftover| !is_kept(leftover)).cloned().collect()
}

async fn on_node(session: &mut Session, journal: &str) -> Result<Vec<Leftover>, ClusterError> {
    let begins = |column: &str, prefix: &str| format!("LEFT({column}, {}) = '{prefix}'", prefix.len());
    let mut tables = Vec::new();
    let sql = format!(
        "SELECT table_schema, table_name FROM information_schema.tables WHERE table_schema = {} AND {} OR {} OR table_name \
         REGEXP '^_.+_[0-9a-f]{{6}}_(new|old)$'",
        quote_text(journal),
        begins("table_name", GUARD_PREFIX),
        begins("table_name", SHADOW_TABLE_PREFIX)
    );
    for row in session.query(&sql).await?.iter() {
        let table = TableName::new(row.get::<String>(0)?, row.get::<String>(1)?);
        let is_own = [GUARD_PREFIX, SHADOW_TABLE_PREFIX].iter().any(|prefix| table.table.starts_with(prefix));
        if is_own || is_copy_of_a_run(session, journal, &table).await? {
            tables.push(table);
        }
    }
    let mut found = foreign_keys(session).await?;
    // pt-osc's triggers are recognised by the `_new` table that they write to, even after the swap has renamed it.
    let copies = tables.iter().map(|table| {
        quote_name(&table.table.strip_suffix("_old").map_or(table.table.clone(), |stem| format!("{stem}_new")))
    });
    let copies: String =
        copies.map(|copy| format!(" OR LOCATE({}, action_statement) > 0", quote_text(&copy))).collect();
    let sql = format!(
        "SELECT trigger_schema, trigger_name FROM information_schema.triggers t WHERE {}{copies} OR {} AND {IS_REPLACED}",
        begins("trigger_name", GUARD_PREFIX),
        begins("trigger_name", TriggerKind::StandIn.prefix())
    );
    for row in session.query(&sql).await?.iter() {
        found.push(Leftover::Trigger { database: row.get(0)?, name: row.get(1)? });
    }
    // Ask InnoDB first, which answers at once: listing columns opens every table.
    let any = format!(
        "SELECT 1 FROM information_schema.innodb_sys_columns WHERE {} LIMIT 1",
        begins("name", SHADOW_COLUMN_PREFIX)
    );
    if session.query(&any).await.map_or(true, |rows| !rows.is_empty()) {
        let sql = format!(
            "SELECT table_schema, table_name, column_name FROM information_schema.columns WHERE {}",
            begins("column_name", SHADOW_COLUMN_PREFIX)
        );
        for row in session.query(&sql).await?.iter() {
            let table = TableName::new(row.get::<String>(0)?, row.get::<String>(1)?);
            found.push(Leftover::Column { table, name: row.get(2)? });
        }
    }
    found.extend(tables.into_iter().map(Leftover::Table));
    Ok(found)
}

/// The foreign keys of the application's tables that have a temporary name.
async fn foreign_keys(session: &mut Session) -> Result<Vec<Leftover>, ClusterError> {
    const ANY_TEMPORARY_KEY_QUERY: &str =
        "SELECT 1 FROM information_schema.innodb_sys_foreign WHERE LOCATE('galera_', id) > 0 LIMIT 1";
    const TABLES: &str = "SELECT DISTINCT constraint_schema, table_name FROM information_schema.referential_constraints \
                          WHERE LOCATE(?, constraint_name) > 0 AND LOCATE('galera_schema_', table_name) <> 1";
    const MIRRORED: &str = "SELECT event_object_table FROM information_schema.triggers WHERE trigger_schema = ? AND \
                            LOCATE(?, action_statement) > 0 LIMIT 1";
    let (mut found, marker) = (Vec::new(), KeyNames::InOrder.marker());
    // Ask InnoDB first, which answers at once: listing constraints opens every table.
    if session.query(ANY_TEMPORARY_KEY_QUERY).await.is_ok_and(|rows| rows.is_empty()) {
        return Ok(found);
    }
    for row in session.query_with(TABLES, (marker,)).await?.iter() {
        let table = TableName::new(row.get::<String>(0)?, row.get::<String>(1)?);
        let keys = Link::all_of(&table, &*definition(session, &table).await?);
        for mut key in keys.into_iter().filter(|key| key.name.contains(marker)) {
            if key.parent.table.starts_with(SHADOW_TABLE_PREFIX) {
                let mirrored =
                    session.query_with(MIRRORED, (&key.parent.database, quote_name(&key.parent.table))).await?;
                let Some(parent) = mirrored.scalar()? else { continue };
                key.parent.table = parent;
            }
            let original = key.original().map(|original| original.clause());
            found.push(Leftover::ForeignKey { table: table.clone(), name: key.name, original });
        }
    }
    Ok(found)
}

/// Whether the six hex digits in a table's name match the id of a run in the journal.
async fn is_copy_of_a_run(session: &mut Session, journal: &str, table: &TableName) -> Result<bool, ClusterError> {
    let digits = table.table.rsplit('_').nth(1).unwrap_or_default();
    let sql = format!("SELECT 1 FROM {}.run WHERE RIGHT(id, 6) = ?", quote_name(journal));
    match session.query_with(&sql, (digits,)).await {
        Err(ClusterError::Server { .. }) => Ok(false),
        rows => Ok(!rows?.is_empty()),
    }
}
