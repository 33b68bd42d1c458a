//! Looks after the run's triggers while they are in force: has stale procedures loaded anew, and reloads a table that has a
//! broken instance.
//!
//! A stale client's connection is never closed. No KILL can be tied to a moment between two statements, so it could hit a commit, and
//! the client would repeat a write that was kept.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::Instant;

use crate::cluster::{ClusterError, Session, quote_name};
use crate::ddl::handler::STALE_CLIENT_LOCK;
use crate::engine::apply::nodes::Nodes;
use crate::engine::apply::sender::Sender;
use crate::engine::scratch::session::unreplicated;
use crate::engine::shadow_table::own_triggers::last_loaded;
use crate::server_error;
use crate::sql::TableName;

/// The least time between two looks, and the least number of round trips.
const MIN_INTERVAL_AND_ROUND_TRIPS: (Duration, u32) = (Duration::from_millis(100), 50);
/// How long a reload searches for a quiet moment.
const QUIET_SEARCH_TIME: Duration = Duration::from_millis(200);
/// The first stale client of a node keeps its mark while it is connected, and so hides later ones. These are served this often.
const OUTDATE_INTERVAL: Duration = Duration::from_secs(2);
/// Closes all cached tables that nobody uses, and waits for nothing.
const CLOSE_UNUSED: &str = "FLUSH LOCAL TABLES";

/// Takes a look, if one is due.
pub(crate) async fn run_if_due(nodes: &mut Nodes) {
    if nodes.upkeep.next_look.is_none_or(|at| Instant::now() >= at) {
        Box::pin(run_on_all_nodes(nodes)).await;
    }
}

/// A node that does not answer gets the next look.
pub(crate) async fn run_on_all_nodes(nodes: &mut Nodes) {
    let tables = nodes.upkeep.tables.clone();
    // A drain takes any session on its node for a client.
    if tables.is_empty() || nodes.mode.must_go_on {
        return;
    }
    let on_node = async |_, observer: &mut Session| {
        Ok((
            has_stale_client(observer).await?,
            tables_with_broken_triggers(observer, &tables).await?,
            observer.round_trip(),
        ))
    };
    let mut interval = MIN_INTERVAL_AND_ROUND_TRIPS.0;
    for (node, (has_stale, broken, round_trip)) in nodes.on_answering(on_node).await {
        interval = interval.max(MIN_INTERVAL_AND_ROUND_TRIPS.1 * round_trip);
        for table in broken {
            if let Err(error) = reload(nodes, node, &table).await {
                tracing::info!("The triggers of {table} were not reloaded: {error}");
            }
        }
        if has_stale && nodes.upkeep.outdated_at.get(&node).is_none_or(|at| at.elapsed() > OUTDATE_INTERVAL) {
            nodes.upkeep.outdated_at.insert(node, Instant::now());
            if let Err(error) = outdate_procedures(nodes, node).await {
                tracing::warn!("A client of {} has a stale procedure, and must reconnect. {error}", nodes.name(node));
            }
        }
    }
    nodes.upkeep.next_look = Some(Instant::now() + interval);
}

/// Whether a trigger has marked a connection as stale.
async fn has_stale_client(observer: &mut Session) -> Result<bool, ClusterError> {
    Ok(observer.query(&format!("SELECT IS_USED_LOCK('{STALE_CLIENT_LOCK}') IS NOT NULL")).await?.scalar()?
        == Some(true))
}

/// Makes each connection of a node load its procedures anew at their next call, as any DDL on a view does. A prepared statement
/// needs only the reload of its table.
async fn outdate_procedures(nodes: &Nodes, node: usize) -> Result<(), ClusterError> {
    let view = format!("{}.outdate_procedures", quote_name(nodes.speller.home()));
    let mut session = unreplicated(&nodes.connector, &nodes.all[node]).await?;
    let done = session.query_all(&format!("CREATE OR REPLACE VIEW {view} AS SELECT 1; DROP VIEW {view}")).await;
    session.close().await;
    done.map(drop)
}

/// The tables of which the next client would get a broken instance. Such a one lacks the triggers after the broken one.
async fn tables_with_broken_triggers(
    observer: &mut Session,
    tables: &BTreeSet<TableName>,
) -> Result<Vec<TableName>, ClusterError> {
    let mut found = Vec::new();
    for table in tables {
        let Some(last) = last_loaded(observer, table).await? else { continue };
        match observer.query(&format!("SHOW CREATE TRIGGER {}", TableName::new(&table.database, last).quoted())).await {
            Err(error) if error.code() == Some(server_error::TRG_CORRUPTED_FILE) => found.push(table.clone()),
            Err(error) if error.code().is_none() => return Err(error),
            _ => {}
        }
    }
    Ok(found)
}

/// Evicts nobody: a paused run may have lent its lease.
async fn reload(nodes: &mut Nodes, node: usize, table: &TableName) -> Result<(), ClusterError> {
    tracing::info!("Node {} has cached {table} with broken triggers, and reloads it.", nodes.name(node));
    nodes.reloads.outdate(table);
    nodes.reloads.add(table.clone(), [node]);
    Sender::Alone(nodes).reload_triggers(table, [node].into(), QUIET_SEARCH_TIME, false).await?;
    if nodes.reloads.is_due(table, node) {
        nodes.observer(node).await?.query(CLOSE_UNUSED).await?;
    }
    Ok(())
}
