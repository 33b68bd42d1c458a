//! Whether tables are ever free of transactions, and how many of those are open.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::cluster::{ClusterError, LockingSession, OWN_DATABASE, Session};
use crate::server_error;
use crate::sql::TableName;

/// With so many transactions open at once, a table is free for less than a fiftieth of the time.
pub(crate) const MANY_TRANSACTIONS: usize = 4;

/// How long [`remove_lockable_tables`] tries, and its pause between two rounds.
const FREE_TABLE_SEARCH_TIME: Duration = Duration::from_millis(300);
const PAUSE: Duration = Duration::from_millis(2);

/// The default database of each client that has a transaction open. InnoDB's list may be a tenth of a second old.
pub(crate) async fn open_transaction_databases(session: &mut Session) -> Result<Vec<String>, ClusterError> {
    let sql = format!(
        "SELECT IFNULL(db, '') FROM information_schema.innodb_trx JOIN information_schema.processlist ON id = \
         trx_mysql_thread_id WHERE user <> 'system user' AND NOT db <=> '{OWN_DATABASE}'"
    );
    session.query(&sql).await?.column()
}

/// Removes the tables that are free for a moment, which proves that no older transaction holds them. The caller must
/// close the session at once, also after an error.
pub(crate) async fn remove_lockable_tables(
    session: &mut LockingSession,
    tables: &mut Vec<TableName>,
) -> Result<(), ClusterError> {
    // The server raises the last two only once it has the lock: under `read_only`, and for a sequence (10.11.19).
    const CODES_MEANING_FREE: [u16; 4] = [
        server_error::NO_SUCH_TABLE,
        server_error::BAD_DB_ERROR,
        server_error::OPTION_PREVENTS_STATEMENT,
        server_error::NOT_SUPPORTED_YET,
    ];
    let end = Instant::now() + FREE_TABLE_SEARCH_TIME;
    let mut untried = tables.clone();
    while !untried.is_empty() && Instant::now() < end {
        for table in std::mem::take(&mut untried) {
            // Appliers would queue behind a lock that waits.
            let sql = format!("LOCK TABLES {} WRITE NOWAIT; UNLOCK TABLES", table.quoted());
            match session.lock(&sql, Duration::from_secs(1)).await {
                Err(error) if error.code() == Some(server_error::LOCK_WAIT_TIMEOUT) => untried.push(table),
                Err(error) if error.code().is_none_or(|code| !CODES_MEANING_FREE.contains(&code)) => return Err(error),
                _ => tables.retain(|other| *other != table),
            }
        }
        sleep(PAUSE).await;
    }
    Ok(())
}

/// What limits the locks that can be held on a node.
pub(crate) struct LockLimits {
    /// Commits that wait for DDL keep their threads, so a request that would unlock may find none.
    pub(crate) has_thread_pool: bool,
    /// What the account may still open, and at most half of what the server has left for the application.
    pub(crate) spare_connections: u64,
}

impl LockLimits {
    pub(crate) async fn read(session: &mut Session) -> Result<Self, ClusterError> {
        const LIMITS: &str = "SELECT @@thread_handling = 'pool-of-threads'; SELECT CAST(GREATEST(0, LEAST(\
            FLOOR((@@max_connections - SUM(user <> 'system user')) / 2), IF(@@max_user_connections > 0, @@max_user_connections \
            - SUM(user = SUBSTRING_INDEX(USER(), '@', 1)), @@max_connections))) AS UNSIGNED) FROM information_schema.processlist";
        let [pool, spare] = session.query_sets(LIMITS).await?;
        Ok(Self { has_thread_pool: pool.scalar()? == Some(true), spare_connections: spare.scalar()?.unwrap_or(0) })
    }
}
