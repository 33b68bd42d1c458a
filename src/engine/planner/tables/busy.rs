//! Finds the plan's tables that are never free of transactions, and the nodes that allow no quiet moment.

use std::collections::BTreeSet;

use crate::cluster::facts::busy::{LockLimits, MANY_TRANSACTIONS, open_transaction_databases, remove_lockable_tables};
use crate::cluster::{ClusterError, Connector, LockingSession, Node};
use crate::plan::facts::{NodeObservation, TableName, seen_nodes};
use crate::plan::{Plan, Traffic, contended_tables};

/// What cannot be seen is left to the run, which finds out by itself.
pub(crate) async fn traffic(connector: &Connector, nodes: &[NodeObservation], plan: &Plan) -> Traffic {
    let tables = BTreeSet::from_iter(plan.statements.iter().flat_map(contended_tables).cloned());
    let mut traffic = Traffic::default();
    for (name, facts) in seen_nodes(nodes) {
        if !tables.is_empty()
            && facts.client_sessions.as_ref().is_ok_and(|count| *count > 0)
            && let Ok(node) = connector.node(name)
            && let Err(error) = add_node(connector, node, &tables, &mut traffic).await
        {
            tracing::info!("Whether the tables are busy on {name} is unknown: {error}");
        }
    }
    // A quiet moment must come on all nodes at once, which no probe of one node shows.
    if traffic.busy.is_empty()
        && traffic.writers > 1
        && (2 * MANY_TRANSACTIONS..2 * MANY_TRANSACTIONS * traffic.writers).contains(&traffic.open)
    {
        (traffic.busy, traffic.is_inferred) = (tables, true);
    }
    traffic
}

async fn add_node(
    connector: &Connector,
    node: &Node,
    tables: &BTreeSet<TableName>,
    traffic: &mut Traffic,
) -> Result<(), ClusterError> {
    let (limits, mut open) = connector
        .observe(node, async |observer| {
            Ok((LockLimits::read(observer).await?, open_transaction_databases(observer).await?))
        })
        .await?;
    traffic.thread_pools.extend(limits.has_thread_pool.then(|| node.name.clone()));
    traffic.spare_connections.insert(node.name.clone(), limits.spare_connections);
    open.retain(|database| database.is_empty() || tables.iter().any(|table| table.database == *database));
    traffic.open += open.len();
    traffic.writers += usize::from(!open.is_empty());
    if open.len() < MANY_TRANSACTIONS {
        return Ok(());
    }
    let (mut session, mut held) =
        (LockingSession::new(connector.observer(node).await?), Vec::from_iter(tables.iter().cloned()));
    // The account of a plan may lack LOCK TABLES.
    traffic.is_inferred |= remove_lockable_tables(&mut session, &mut held).await.is_err();
    session.close().await;
    traffic.busy.extend(held);
    Ok(())
}
