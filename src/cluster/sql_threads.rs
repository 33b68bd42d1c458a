//! The SQL threads by which a node replicates from a server outside the cluster, and the journal's list of those that a
//! command has stopped.

use serde::{Deserialize, Serialize};
use serde_json::json;

use super::journal::Journal;
use super::{ClusterError, Row, Session, quote_text};

/// The name of the list in the journal.
const STOPPED_LIST: &str = "stopped-sql-threads";

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SqlThread {
    pub(crate) node: String,
    /// The name of its source, which is empty unless the node has several.
    connection: String,
    /// How often replication had been started on the node when this thread was seen running.
    starts: u64,
}

impl SqlThread {
    pub(crate) fn stop_sql(&self) -> String {
        format!("STOP SLAVE {}SQL_THREAD", self.name())
    }

    fn start_sql(&self) -> String {
        format!("START SLAVE {}SQL_THREAD", self.name())
    }

    fn name(&self) -> String {
        if self.connection.is_empty() { String::new() } else { format!("{} ", quote_text(&self.connection)) }
    }

    /// Whether nobody has started replication on the node since. Otherwise a thread that stands now was stopped by
    /// somebody else, perhaps for a failover, and must stay so. One that still runs may be about to stop: the STOP of a killed
    /// process goes on waiting.
    pub(crate) async fn is_untouched(&self, session: &mut Session) -> Result<bool, ClusterError> {
        Ok(self.has_status(session, |_| Ok(true)).await? && starts(session).await? == self.starts)
    }

    pub(crate) async fn stands(&self, session: &mut Session) -> Result<bool, ClusterError> {
        self.has_status(session, |row| Ok(row.get::<String>("Slave_SQL_Running")? == "No")).await
    }

    /// A sentence on how to start the thread by hand without losing a transaction.
    pub(crate) fn start_advice(&self) -> String {
        format!(
            "If its I/O thread runs, `{}` there starts it. If not, a start can drop the relay log: save that first, unless \
             the source still has its transactions.",
            self.start_sql()
        )
    }

    /// # Errors
    /// Also if the start would lose transactions.
    pub(crate) async fn start(&self, session: &mut Session) -> Result<(), ClusterError> {
        if self.stands(session).await? && self.has_status(session, would_drop_relay_log).await? {
            return Err(ClusterError::Unsupported(DROPS_RELAY_LOG.into()));
        }
        // The node may not have applied the DDL yet.
        session
            .query_all(&format!("SET STATEMENT wsrep_sync_wait = 1 FOR SELECT 1; {}", self.start_sql()))
            .await
            .map(drop)
    }

    async fn has_status(
        &self,
        session: &mut Session,
        is_so: fn(&Row<'_>) -> Result<bool, ClusterError>,
    ) -> Result<bool, ClusterError> {
        let rows = session.query(STATUS).await?;
        let own =
            rows.iter().find(|row| row.get::<String>("Connection_name").is_ok_and(|name| name == self.connection));
        own.map_or(Ok(false), |row| is_so(&row))
    }
}

const DROPS_RELAY_LOG: &str = "Its I/O thread stands, and with GTIDs a new start drops what the relay log still holds. Those \
                               transactions then come only from the source.";

fn would_drop_relay_log(status: &Row<'_>) -> Result<bool, ClusterError> {
    let text = |column: &str| status.get::<String>(column);
    let is_applied = text("Master_Log_File")? == text("Relay_Master_Log_File")?
        && status.get::<u64>("Read_Master_Log_Pos")? == status.get::<u64>("Exec_Master_Log_Pos")?;
    Ok(text("Using_Gtid")? != "No" && text("Slave_IO_Running")? == "No" && !is_applied)
}

const STATUS: &str = "SHOW ALL SLAVES STATUS";

/// How many SQL threads run on a node. This needs no privilege. The process list would miss one that it shows as "Busy".
pub(crate) async fn count(session: &mut Session) -> Result<u64, ClusterError> {
    const SQL: &str = "SELECT CAST(variable_value AS UNSIGNED) FROM information_schema.global_status WHERE variable_name = 'SLAVES_RUNNING'";
    Ok(session.query(SQL).await?.scalar()?.unwrap_or(0))
}

/// The SQL threads that run on a node.
///
/// # Errors
/// Also if one could not be started again as it is: it would forget an UNTIL, or drop its relay log.
pub(crate) async fn running(session: &mut Session) -> Result<Vec<SqlThread>, ClusterError> {
    if count(session).await? == 0 {
        return Ok(Vec::new());
    }
    let (node, starts, mut threads) = (session.node().to_owned(), starts(session).await?, Vec::new());
    for row in session.query(STATUS).await?.iter() {
        if row.get::<String>("Slave_SQL_Running")? != "Yes" {
            continue;
        }
        if row.get::<String>("Until_Condition")? != "None" {
            return Err(ClusterError::Unsupported("It was started with UNTIL, which a new start would lose.".into()));
        }
        if would_drop_relay_log(&row)? {
            return Err(ClusterError::Unsupported(format!("{DROPS_RELAY_LOG} Wait until it has applied them.")));
        }
        threads.push(SqlThread { node: node.clone(), connection: row.get("Connection_name")?, starts });
    }
    Ok(threads)
}

/// The number of the error at which an SQL thread of the node has stopped. Its text is left out, because it quotes rows.
pub(crate) async fn last_error(session: &mut Session) -> Option<u16> {
    let rows = session.query(STATUS).await.ok()?;
    rows.iter().filter_map(|row| row.get("Last_SQL_Errno").ok()).find(|number| *number != 0)
}

async fn starts(session: &mut Session) -> Result<u64, ClusterError> {
    const SQL: &str = "SELECT CAST(SUM(variable_value) AS UNSIGNED) FROM information_schema.global_status \
                       WHERE variable_name IN ('COM_START_SLAVE', 'COM_START_ALL_SLAVES')";
    Ok(session.query(SQL).await?.scalar()?.unwrap_or(0))
}

impl Journal {
    pub(crate) async fn stopped_sql_threads(&mut self) -> Result<Vec<SqlThread>, ClusterError> {
        let last = self.last_entry(STOPPED_LIST).await?;
        Ok(last.and_then(|entry| serde_json::from_value(entry.body).ok()).unwrap_or_default())
    }

    pub(crate) async fn set_stopped_sql_threads(&mut self, threads: &[SqlThread]) -> Result<(), ClusterError> {
        if threads.is_empty() {
            return self.delete_list(STOPPED_LIST).await;
        }
        let seq = self.last_entry(STOPPED_LIST).await?.map_or(0, |entry| entry.seq + 1);
        self.append(STOPPED_LIST, seq, &json!(threads)).await
    }
}
