//! The IST barrier: one replicated row that only a node with all DDL so far can apply
//! (docs/troubleshooting/nodes-that-leave-and-join.md).
//!
//! IST brings write sets, but nothing that ran on each node. So each member also gets an empty table in that way, and
//! the row goes into it. A node that lacks the table fails its IST, and takes an SST at its next start.
//!
//! The row is streamed to the other nodes before its transaction ends, and then rolled back. So neither the table nor
//! the row is in any binary log, and no replica or recovery can meet them.

use std::time::Duration;

use futures_util::future::try_join_all;

use crate::cluster::{ClusterError, Connector, Node, Session, View, quote_name};
use crate::join::join_all;
use crate::verify::BARRIER_PREFIX;

const STOP_REPLICATING_SQL: &str = "SET SESSION lock_wait_timeout = 1, wsrep_on = OFF; SELECT @@GLOBAL.log_bin";
const DDL_TIMEOUT: Option<Duration> = Some(Duration::from_secs(60));

/// What a run has done on each node since its last barrier.
#[derive(Debug, Default)]
pub(crate) enum LocalChanges {
    #[default]
    None,
    /// A step is under way, which began with these members.
    Step(View),
    /// A roll, a step that has failed, or an earlier process may have changed something.
    Earlier,
}

/// A barrier whose table is on every member, and whose row is not yet written.
pub(crate) struct Barrier {
    /// The journal's database.
    home: String,
    table: String,
    /// One session outside of replication for each node.
    sessions: Vec<Session>,
}

impl Barrier {
    /// Creates the table. If that fails on a node, the next barrier drops it from the others.
    pub(crate) async fn prepare(connector: &Connector, nodes: &[Node], home: &str) -> Result<Self, ClusterError> {
        let table = format!("{}.{BARRIER_PREFIX}{}", quote_name(home), jiff::Timestamp::now().as_millisecond());
        let create = format!("CREATE TABLE {table} (id INT PRIMARY KEY) ENGINE=InnoDB STATS_PERSISTENT=0");
        let on_node = async |node: &Node| {
            let mut session = connector.session(node).await?;
            // An account that may roll need not have BINLOG ADMIN where there is no binary log.
            if session.query(STOP_REPLICATING_SQL).await?.scalar()? == Some(true) {
                session.query("SET SESSION sql_log_bin = 0").await?;
            }
            session.execute_ddl(None, &create, DDL_TIMEOUT).await.map(|_| session)
        };
        let sessions = try_join_all(nodes.iter().map(on_node)).await?;
        Ok(Self { home: home.to_owned(), table, sessions })
    }

    /// Writes the row in a replicated session. It is one request, so that the transaction never waits for this process.
    pub(crate) async fn write(&self, session: &mut Session) -> Result<(), ClusterError> {
        const STREAM: &str = "SET SESSION wsrep_trx_fragment_unit = 'rows', wsrep_trx_fragment_size = 1";
        let sql = format!("{STREAM}; START TRANSACTION; INSERT INTO {} VALUES (1); ROLLBACK", self.table);
        session.query_all(&sql).await.map(drop)
    }

    /// Drops the tables of this barrier and of earlier ones. No row for them may be on its way to a server. A table
    /// that stays is empty, and harms nothing.
    pub(crate) async fn remove(self) {
        let on_node = async |mut session: Session| {
            if let Err(error) = drop_tables(&mut session, &self.home).await {
                tracing::info!("The table of the IST barrier stays: {error}");
            }
            session.close().await;
        };
        join_all(self.sessions.into_iter().map(on_node)).await;
    }
}

async fn drop_tables(session: &mut Session, home: &str) -> Result<(), ClusterError> {
    // The node must have applied the row first, or it would fail on it like a latecomer.
    const CATCH_UP: &str =
        "SET SESSION wsrep_on = ON; SET STATEMENT wsrep_sync_wait = 1 FOR SELECT 1; SET SESSION wsrep_on = OFF";
    let home = quote_name(home);
    let [tables, _] =
        session.query_sets(&format!("SHOW TABLES FROM {home} LIKE '{BARRIER_PREFIX}%'; {CATCH_UP}")).await?;
    for name in tables.column::<String, Vec<_>>()? {
        session
            .execute_ddl(None, &format!("DROP TABLE IF EXISTS {home}.{} NOWAIT", quote_name(&name)), DDL_TIMEOUT)
            .await?;
    }
    Ok(())
}
