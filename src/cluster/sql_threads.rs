//! The SQL threads by which a node replicates from a server outside the cluster, and the journal's list of those that a
//! command has stopped.

use serde::{Deserialize, Serialize};
use serde_json::json;

use super::journal::Journal;
use super::{ClusterError, Session, quote_text};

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

    pub(crate) fn start_sql(&self) -> String {
        format!("START SLAVE {}SQL_THREAD", self.name())
    }

    fn name(&self) -> String {
        if self.connection.is_empty() { String::new() } else { format!("{} ", quote_text(&self.connection)) }
    }

    /// Whether nobody has started replication on the node since. Otherwise a thread that stands now was stopped by
    /// somebody else, perhaps for a failover, and must stay so.
    pub(crate) async fn is_untouched(&self, session: &mut Session) -> Result<bool, ClusterError> {
        let stands = |row: &super::Row<'_>| {
            row.get::<String>("Connection_name").is_ok_and(|name| name == self.connection)
                && row.get::<String>("Slave_SQL_Running").is_ok_and(|runs| runs == "No")
        };
        Ok(session.query(STATUS).await?.iter().any(|row| stands(&row)) && starts(session).await? == self.starts)
    }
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
/// Also if one was started with UNTIL, because it would forget that condition.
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
