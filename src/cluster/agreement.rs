//! Do the nodes agree? Nodes of a live cluster apply the same statement a moment apart, so a difference counts only when
//! it is still there once every node has caught up.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;

use super::{ClusterError, Connector, Session, exact_snapshot, snapshot_queries};
use crate::verify::{Comparison, Difference, Object, ObjectKind, SchemaSnapshot, Scope, compare};

/// How long a node may take to catch up before what it shows counts. Longer than any pause that flow control should
/// make, shorter than a person's patience; a node in RSU or after a long TOI statement differs until it is done.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(5);

/// What the nodes hold, and whether it is the same.
#[derive(Debug)]
pub struct Agreement {
    /// The schema of each node that could be read, in the nodes' order.
    pub snapshots: Vec<(String, SchemaSnapshot)>,
    /// The nodes that could not be read, and why.
    pub missing: Vec<(String, ClusterError)>,
    /// What differs, and still does after the nodes have caught up.
    pub comparison: Comparison,
}

/// Reads all nodes and compares them. Where they differ, waits until each has applied what is on its way, and reads the
/// databases concerned again: what differs both times differs.
pub(crate) fn agreement<'a>(connector: &'a Connector, scope: &'a Scope) -> LocalBoxFuture<'a, Agreement> {
    Box::pin(async move {
        let (snapshots, missing) = read(connector, scope).await;
        let mut comparison = compare(&snapshots);
        if !comparison.differences.is_empty() {
            catch_up(connector, CATCH_UP_TIMEOUT).await;
            let (again, _) = read(connector, &scope_of_differences(scope, &comparison)).await;
            let second = compare(&again);
            let first: BTreeSet<Object> = comparison.differences.iter().map(|one| one.object.clone()).collect();
            comparison.differences = second.differences;
            comparison.differences.retain(|difference| first.contains(&difference.object));
            drop_time_zone_differences(connector, scope, &mut comparison).await;
        }
        Agreement { snapshots, missing, comparison }
    })
}

/// A node prints the default of a TIMESTAMP in its own time zone. A table that is the same in UTC does not differ. The others keep
/// their text, because their repair is run in the node's zone.
async fn drop_time_zone_differences(connector: &Connector, scope: &Scope, comparison: &mut Comparison) {
    let may_be_zone = |one: &Difference| one.object.kind == ObjectKind::Table && one.diff.contains(" timestamp");
    if !comparison.differences.iter().any(may_be_zone) {
        return;
    }
    let scope = scope_of_differences(scope, comparison);
    let in_utc = async |session: &mut Session| {
        session.query("SET SESSION time_zone = '+00:00'").await?;
        Ok((session.node().to_owned(), exact_snapshot(session, &scope).await?))
    };
    let Ok(snapshots) = connector.observe_all(in_utc).await.into_iter().collect::<Result<Vec<_>, _>>() else { return };
    let utc = compare(&snapshots);
    let is_open = |object: &Object| {
        utc.differences.iter().any(|one| one.object == *object)
            || utc.unreadable.iter().any(|(_, one, _)| one == object)
    };
    comparison.differences.retain(|one| !may_be_zone(one) || is_open(&one.object));
}

async fn read(connector: &Connector, scope: &Scope) -> (Vec<(String, SchemaSnapshot)>, Vec<(String, ClusterError)>) {
    let (mut snapshots, mut missing) = (Vec::new(), Vec::new());
    let ahead = snapshot_queries(scope);
    let look = async |session: &mut Session| {
        session.send_ahead(&Vec::from_iter(ahead.iter().map(String::as_str))).await?;
        exact_snapshot(session, scope).await
    };
    let names = connector.nodes().iter().map(|node| node.name.clone());
    for (node, snapshot) in names.zip(connector.observe_all(look).await) {
        match snapshot {
            Ok(snapshot) => snapshots.push((node, snapshot)),
            Err(error) => missing.push((node, error)),
        }
    }
    (snapshots, missing)
}

/// The databases in which something differs.
fn scope_of_differences(scope: &Scope, comparison: &Comparison) -> Scope {
    let objects = comparison.differences.iter().map(|difference| &difference.object);
    let databases: BTreeSet<&str> = objects.clone().map(|object| object.database.as_str()).collect();
    let accounts = objects.clone().any(|object| object.kind == ObjectKind::User);
    if !scope.tables.is_empty() || accounts {
        return scope.clone();
    }
    Scope { databases: databases.into_iter().map(ToOwned::to_owned).collect(), users: false, ..scope.clone() }
}

/// Waits until every node has applied what the cluster had committed at this moment. A node that cannot be asked, or does
/// not catch up in time, is left as it is; one that is not Synced may stand still for hours, and is given [`CATCH_UP_TIMEOUT`] at most.
pub async fn catch_up(connector: &Connector, patience: Duration) {
    connector
        .on_every_node(async |node| {
            let Ok(mut session) = connector.observer(node).await else { return };
            let synced = session.wsrep_status().await.is_ok_and(|status| status.is_synced());
            let patience = if synced { patience } else { patience.min(CATCH_UP_TIMEOUT) };
            let caught_up = "SET SESSION wsrep_sync_wait = 1; SELECT 1";
            if let Err(error) = session.query_all_within(caught_up, patience).await {
                tracing::debug!(node = %node.name, %error, "has not caught up");
            }
            session.close().await;
        })
        .await;
}
