//! The transactions that read a server as it was at an earlier moment, whichever tables they have used so far.

use std::time::Duration;

use tokio::time::sleep;

use crate::cluster::{ClusterError, Session};

/// Other isolation levels take a new snapshot for each statement.
const OPEN_SNAPSHOTS_QUERY: &str = "SELECT trx_mysql_thread_id, CAST(trx_started AS CHAR), trx_id, CONCAT(user, '@', host) FROM \
    information_schema.innodb_trx JOIN information_schema.processlist ON id = trx_mysql_thread_id WHERE \
    trx_isolation_level IN ('REPEATABLE READ', 'SERIALIZABLE') AND user <> 'system user'";

struct Transaction {
    thread: u64,
    /// To the second.
    started: String,
    /// 0 until it writes.
    id: u64,
    account: String,
}

/// The snapshots that were open on one server at one moment, and may still be.
pub(crate) struct Snapshots(Vec<Transaction>);

impl Snapshots {
    /// InnoDB renews its list of transactions only when nobody has read it for a tenth of a second.
    pub(crate) const TRX_LIST_REFRESH_DELAY: Duration = Duration::from_millis(105);

    /// Lists the open snapshots. `session` must be new: only a current list has the transaction that it begins here.
    pub(crate) async fn list_open(mut session: Session) -> Result<Self, ClusterError> {
        const ATTEMPTS: usize = 100;
        let own = u64::from(session.thread_id());
        session
            .query_all("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ; START TRANSACTION WITH CONSISTENT SNAPSHOT")
            .await?;
        for _ in 0..ATTEMPTS {
            let mut open = read(&mut session).await?;
            if let Some(at) = open.iter().position(|it| it.thread == own) {
                open.remove(at);
                session.close().await;
                return Ok(Self(open));
            }
            sleep(Self::TRX_LIST_REFRESH_DELAY).await;
        }
        Err(ClusterError::Unsupported(format!(
            "{} does not renew information_schema.innodb_trx, because something reads it ten times a second.",
            session.node()
        )))
    }

    /// Forgets those that have ended, and describes the others. `ignored` are threads.
    pub(crate) async fn describe_still_open(
        &mut self,
        session: &mut Session,
        ignored: &[u64],
    ) -> Result<Vec<String>, ClusterError> {
        self.0.retain(|old| !ignored.contains(&old.thread));
        if !self.0.is_empty() {
            let open = read(session).await?;
            self.0.retain(|old| {
                open.iter()
                    .any(|it| it.thread == old.thread && it.started == old.started && [0, it.id].contains(&old.id))
            });
        }
        let described = |Transaction { thread, started, account, .. }: &Transaction| {
            format!("{}: {account} (thread {thread}), since {started}", session.node())
        };
        Ok(self.0.iter().map(described).collect())
    }
}

async fn read(session: &mut Session) -> Result<Vec<Transaction>, ClusterError> {
    let mut open = Vec::new();
    for row in session.query(OPEN_SNAPSHOTS_QUERY).await?.iter() {
        open.push(Transaction { thread: row.get(0)?, started: row.get(1)?, id: row.get(2)?, account: row.get(3)? });
    }
    Ok(open)
}
