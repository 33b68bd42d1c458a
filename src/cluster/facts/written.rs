//! Whether clients write to a table now. InnoDB notes the second of each table's last commit, also of one from another node.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::cluster::{ClusterError, Session};
use crate::sql::TableName;

/// A table counts as unused once it has gone so many seconds without a write: at least, and where much is at stake.
pub(crate) const QUIET_SECONDS: (f64, f64) = (2.0, 10.0);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The time of a table's last write, and the seconds since then. DDL makes the server forget that time, so it counts like a write.
pub(crate) async fn last_write(session: &mut Session, table: &TableName) -> Result<(Option<u64>, f64), ClusterError> {
    const LAST_WRITE: &str = "SELECT UNIX_TIMESTAMP(update_time), UNIX_TIMESTAMP(SYSDATE(3)) - 1e0 - \
        UNIX_TIMESTAMP(IFNULL(update_time, create_time)) FROM information_schema.tables WHERE table_schema = ? AND table_name = ?";
    let rows = session.query_with(LAST_WRITE, (&table.database, &table.table)).await?;
    let Some(row) = rows.first() else { return Ok((None, f64::INFINITY)) };
    Ok((row.get(0)?, row.get::<Option<f64>>(1)?.unwrap_or(f64::INFINITY)))
}

/// Those of the tables that are written while this watches them. Each is watched until it has been quiet for its seconds. A single
/// earlier write shows nothing: it may be that of the migration before.
pub(crate) async fn written_among(
    session: &mut Session,
    tables: &BTreeMap<TableName, f64>,
) -> Result<BTreeSet<TableName>, ClusterError> {
    let (mut watched, mut written, began) = (Vec::new(), BTreeSet::new(), Instant::now());
    for (table, seconds) in tables {
        watched.push((table, seconds.clamp(QUIET_SECONDS.0, QUIET_SECONDS.1), last_write(session, table).await?.0));
    }
    loop {
        for (table, quiet, first) in std::mem::take(&mut watched) {
            let (last, age) = last_write(session, table).await?;
            if last > first {
                written.insert(table.clone());
            } else if age.max(began.elapsed().as_secs_f64()) < quiet {
                watched.push((table, quiet, first));
            }
        }
        if watched.is_empty() {
            return Ok(written);
        }
        sleep(POLL_INTERVAL).await;
    }
}
