//! The connections by which the nodes replicate from other servers, and what somebody has changed about them.

use serde::{Deserialize, Serialize};

use super::{ClusterError, Row, Session};

pub(super) const STATUS: &str = "SHOW ALL SLAVES STATUS";

/// One row of SHOW ALL SLAVES STATUS. The journal holds it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Link {
    pub(super) node: String,
    pub(super) connection: String,
    /// `host:port`.
    pub(super) source: String,
    /// Its I/O thread runs, or tries to connect.
    pub(super) reads: bool,
    /// Its SQL thread runs.
    pub(super) applies: bool,
    /// The position in the source's log up to which it has applied.
    pub(super) applied: String,
    /// How often replication has been started on its node.
    pub(super) starts: u64,
}

impl Link {
    pub(super) fn of(row: &Row<'_>, node: &str, starts: u64) -> Result<Self, ClusterError> {
        let text = |column: &str| row.get::<String>(column);
        Ok(Self {
            node: node.to_owned(),
            connection: text("Connection_name")?,
            source: format!("{}:{}", text("Master_Host")?, row.get::<u64>("Master_Port")?),
            reads: text("Slave_IO_Running")? != "No",
            applies: text("Slave_SQL_Running")? != "No",
            applied: format!("{}:{}", text("Relay_Master_Log_File")?, row.get::<u64>("Exec_Master_Log_Pos")?),
            starts,
        })
    }

    /// This connection of this node, as it was `then`.
    pub(super) fn as_in<'l>(&self, then: &'l [Self]) -> Option<&'l Self> {
        then.iter().find(|it| it.node == self.node && it.connection == self.connection)
    }

    /// Whether it has been set up, started or pointed to another source since the links were as in `then`.
    pub(super) fn has_begun_since(&self, then: &[Self]) -> bool {
        let Some(then) = self.as_in(then) else { return true };
        let has_applied = self.applies || self.applied != then.applied;
        self.source != then.source || self.reads && !then.reads || has_applied && !then.applies
    }
}

/// Whether the relay log of a row of [`STATUS`] holds transactions that are not applied.
pub(super) fn has_backlog(status: &Row<'_>) -> Result<bool, ClusterError> {
    Ok(status.get::<String>("Master_Log_File")? != status.get::<String>("Relay_Master_Log_File")?
        || status.get::<u64>("Read_Master_Log_Pos")? != status.get::<u64>("Exec_Master_Log_Pos")?)
}

/// The links of one node.
pub(crate) async fn links(session: &mut Session) -> Result<Vec<Link>, ClusterError> {
    let (node, starts) = (session.node().to_owned(), starts(session).await?);
    session.query(STATUS).await?.iter().map(|row| Link::of(&row, &node, starts)).collect()
}

/// How often replication has been started on a node.
pub(super) async fn starts(session: &mut Session) -> Result<u64, ClusterError> {
    const SQL: &str = "SELECT CAST(SUM(variable_value) AS UNSIGNED) FROM information_schema.global_status \
                       WHERE variable_name IN ('COM_START_SLAVE', 'COM_START_ALL_SLAVES')";
    Ok(session.query(SQL).await?.scalar()?.unwrap_or(0))
}
