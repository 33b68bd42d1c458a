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
const STOPPED_BATCH_TIME: Duration = Duration::from_secs(4);
/// The same while the node reads pages from disk, for which a healthy batch may be waiting.
const STOPPED_BATCH_TIME_WITH_READS: Duration = Duration::from_secs(20);
/// A transaction of this age may be what holds purge back. Younger ones would let it advance within [`STOPPED_BATCH_TIME`].
const OLD_TRANSACTION_SECONDS: u64 = 2;

/// Purge waits for a table that DDL has locked.
const LONG_DDL: &str = "SELECT 1 FROM information_schema.processlist WHERE id <> CONNECTION_ID() AND time > 0 AND \
    info REGEXP '[[:<:]](ALTER|CREATE|DROP|OPTIMIZE|RENAME|REPAIR|TRUNCATE)[[:space:]]'";

/// False also where the account lacks PROCESS, which the preflight reports.
pub(crate) async fn is_prone_to_stopping(session: &mut Session) -> Result<bool, ClusterError> {
    if !Quirk::ToiKillsPurge.is_in(session.version()?) {
        return Ok(false);
    }
    match session.query(VIRTUAL_INDEXES).await {
        Ok(rows) => Ok(rows.scalar()? == Some(true)),
        Err(ClusterError::Server { .. }) => Ok(false),
        Err(error) => Err(error),
    }
}

/// Whether purge runs and does not advance, and nothing harmless explains that.
pub(crate) async fn has_stopped(session: &mut Session) -> Result<bool, ClusterError> {
    if !is_prone_to_stopping(session).await? {
        return Ok(false);
    }
    let (began, first) = (Instant::now(), innodb_status(session).await?);
    let Some(position) = unhindered_position(&first) else { return Ok(false) };
    loop {
        sleep(Duration::from_millis(50)).await;
        let (watched, now) = (began.elapsed(), innodb_status(session).await?);
        if unhindered_position(&now) != Some(position) || !session.query(LONG_DDL).await?.is_empty() {
            return Ok(false);
        }
        if watched
            > if pages_read(&now) == pages_read(&first) { STOPPED_BATCH_TIME } else { STOPPED_BATCH_TIME_WITH_READS }
        {
            return Ok(true);
        }
    }
}

async fn innodb_status(session: &mut Session) -> Result<String, ClusterError> {
    let rows = session.query("SHOW ENGINE INNODB STATUS").await?;
    Ok(rows.first().map(|row| row.get(2)).transpose()?.unwrap_or_default())
}

/// Where purge stands, if it runs, has work, and no old transaction holds it back. "running" alone says little, because
/// SHOW ENGINE wakes purge before it prints the state (`ha_innodb.cc`).
fn unhindered_position(status: &str) -> Option<&str> {
    let explains = |line: &str| {
        let age = line.strip_prefix("---TRANSACTION").and_then(|rest| rest.split_once("ACTIVE"));
        let seconds = age.and_then(|(_, rest)| rest.split(' ').find_map(|word| word.parse::<u64>().ok()));
        // The server cuts a long list of transactions.
        seconds >= Some(OLD_TRANSACTION_SECONDS) || line.contains("... truncated...") || line == "History list length 0"
    };
    if status.lines().any(explains) {
        return None;
    }
    status.lines().find(|line| line.starts_with("Purge done for") && line.ends_with("state: running"))
}

fn pages_read(status: &str) -> Option<&str> {
    status.lines().find_map(|line| line.strip_prefix("Pages read ")?.split(',').next())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_holds_purge_back_raises_no_alarm() {
        for (rest, is_suspect) in [
            ("\nHistory list length 95\n---TRANSACTION (0x7fe2bd662b80), not started", true),
            ("\n---TRANSACTION 416, ACTIVE 0 sec inserting", true),
            ("\n---TRANSACTION (0x7fe2bd663680), ACTIVE 2 sec", false),
            ("\n---TRANSACTION 416, ACTIVE (PREPARED) 900 sec recovered trx", false),
            ("\n... truncated...", false),
            ("\nHistory list length 0", false),
            (" but idle", false),
        ] {
            let status = format!("Purge done for trx's n:o < 227 undo n:o < 0 state: running{rest}");
            assert_eq!(unhindered_position(&status).is_some(), is_suspect, "{rest}");
        }
    }
}
