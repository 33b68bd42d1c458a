//! Reads the signs of rows that have come past the triggers.

use crate::cluster::{ClusterError, Session};
use crate::plan::Inflow;

/// The position outlasts a restart, and moves also without MASTER_USE_GTID. The counters show what a reset of it hides.
const REPLICATION_SIGNS_QUERY: &str = "SELECT @@GLOBAL.gtid_slave_pos, EXISTS (SELECT 1 FROM information_schema.processlist WHERE command = \
    'Slave_SQL'); SHOW GLOBAL STATUS WHERE Variable_name IN ('Com_binlog', 'Com_start_all_slaves', 'Com_start_slave') AND \
    Value <> '0'";

/// The signs on one node.
pub(crate) async fn inflow(session: &mut Session) -> Result<Inflow, ClusterError> {
    let cluster = session.wsrep_status().await?.text("wsrep_cluster_state_uuid").to_owned();
    let [replica, counters] = session.query_sets(REPLICATION_SIGNS_QUERY).await?;
    let mut found = Inflow { cluster: Some(cluster), ..Inflow::default() };
    for row in replica.iter() {
        found.signs.extend(row.get::<String>(0)?.split_terminator(',').map(str::to_owned));
        found.follower = row.get::<bool>(1)?.then(|| session.node().to_owned());
    }
    let counters: Vec<(String, String)> = counters.pairs()?;
    found.signs.extend(counters.iter().map(|(name, count)| format!("{} {name}={count}", session.node())));
    Ok(found)
}
