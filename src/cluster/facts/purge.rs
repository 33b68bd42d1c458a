//! Whether InnoDB's purge can stop for good on a node, and whether it has (MDEV-41450).
//!
//! Purge holds a shared metadata lock on each table of a batch. DDL in TOI kills the holder, and nothing resets that
//! mark (10.11.18, `wsrep_mysqld.cc`). A killed thread cannot open a table, which purge needs only for an indexed
//! virtual column. It then tries for ever, and allocates memory each time (`trx0purge.cc`).

use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::cluster::{ClusterError, Session};
use crate::quirk::Quirk;

/// Bit 128 marks an index with a virtual column, also the hidden one of a long UNIQUE key. The first list is short, and
/// spares most servers the second.
pub(crate) const VIRTUAL_INDEXES: &str = "SELECT IF(EXISTS (SELECT 1 FROM information_schema.innodb_sys_virtual), \
    EXISTS (SELECT 1 FROM information_schema.innodb_sys_indexes WHERE type & 128), 0)";

/// How long one batch must last to count as endless.
const STOPPED_FOR: Duration = Duration::from_secs(4);

/// False also where the account lacks PROCESS, which the preflight reports.
pub(crate) async fn can_stop(session: &mut Session) -> Result<bool, ClusterError> {
    if !Quirk::ToiKillsPurge.is_in(session.version()?) {
        return Ok(false);
    }
    match session.query(VIRTUAL_INDEXES).await {
        Ok(rows) => Ok(rows.scalar()? == Some(true)),
        Err(ClusterError::Server { .. }) => Ok(false),
        Err(error) => Err(error),
    }
}

/// Whether purge runs and does not advance. A long history alone proves nothing: after an old snapshot purge is idle.
pub(crate) async fn has_stopped(session: &mut Session) -> Result<bool, ClusterError> {
    if !can_stop(session).await? {
        return Ok(false);
    }
    let (began, mut first) = (Instant::now(), None);
    loop {
        let rows = session.query("SHOW ENGINE INNODB STATUS").await?;
        let status: String = rows.first().map(|row| row.get(2)).transpose()?.unwrap_or_default();
        let is_running = |line: &&str| line.starts_with("Purge done for") && line.ends_with("state: running");
        let Some(position) = status.lines().find(is_running) else { return Ok(false) };
        if first.get_or_insert_with(|| position.to_owned()).as_str() != position {
            return Ok(false);
        }
        if began.elapsed() > STOPPED_FOR {
            return Ok(true);
        }
        sleep(Duration::from_millis(50)).await;
    }
}
