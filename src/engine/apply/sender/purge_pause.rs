//! Pauses InnoDB's purge on all nodes, so that DDL in TOI finds no purge thread to kill (`cluster::facts::purge`).
//!
//! FLUSH TABLES .. FOR EXPORT waits for the present batch, and starts no other until its lock is released. It locks
//! only its own table, and the node stays Synced (seen on 10.11.19).

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use crate::cluster::facts::purge::has_stopped;
use crate::cluster::{ClusterError, Connector, Node, OWN_DATABASE, Session};
use crate::join::join_all;
use crate::run::hang::stopped_purge;

/// How long a node may take to end its batch.
const LIMIT: Duration = Duration::from_secs(10);
/// After so many seconds the server ends the pause, also that of a frozen run.
const LONGEST_SECONDS: u64 = 600;

#[derive(Default)]
pub(crate) struct PurgePause {
    /// The quoted name of an empty table that nothing else uses. Without it nothing is paused.
    table: Option<String>,
    /// The nodes on which a pause cannot succeed.
    skipped: BTreeSet<String>,
    /// Shared with the pause in force, so that one inside of it does nothing.
    in_force: Arc<()>,
    /// What is not yet reported.
    pub(crate) problems: Vec<String>,
}

/// Purge rests until this is ended or dropped.
#[derive(Default)]
pub(crate) struct Paused {
    sessions: Vec<Session>,
    _in_force: Arc<()>,
}

impl PurgePause {
    pub(crate) fn is_enabled(&self) -> bool {
        self.table.is_some()
    }

    /// Leaves out the nodes whose purge has stopped already. A FLUSH would never return there.
    pub(crate) async fn enable(&mut self, connector: &Connector, table: String) {
        let stopped = connector.observe_all(async |session| has_stopped(session).await).await;
        for (node, _) in connector.nodes().iter().zip(stopped).filter(|(_, stopped)| matches!(stopped, Ok(true))) {
            self.problems.push(stopped_purge(&node.name));
            self.skipped.insert(node.name.clone());
        }
        self.table = Some(table);
    }

    pub(crate) async fn begin(&mut self, connector: &Connector, nodes: &[Node]) -> Paused {
        let (Some(table), 1) = (&self.table, Arc::strong_count(&self.in_force)) else { return Paused::default() };
        let nodes: Vec<&Node> = nodes.iter().filter(|node| !self.skipped.contains(&node.name)).collect();
        let answers = join_all(nodes.iter().map(|node| pause(connector, node, table))).await;
        let mut sessions = Vec::new();
        for (node, answer) in nodes.into_iter().zip(answers) {
            match answer {
                Ok(session) => sessions.push(session),
                Err(error) => {
                    self.has_failed(&node.name, &error);
                    if error.is_denied() {
                        self.skipped.insert(node.name.clone());
                    }
                }
            }
        }
        Paused { sessions, _in_force: Arc::clone(&self.in_force) }
    }

    pub(crate) fn has_failed(&mut self, place: &str, error: &ClusterError) {
        self.problems.push(format!("Purge was not paused on {place}, so DDL can stop it (MDEV-41450). {error}"));
    }
}

impl Paused {
    pub(crate) fn holds_a_node(&self) -> bool {
        !self.sessions.is_empty()
    }

    pub(crate) async fn end(self) {
        join_all(self.sessions.into_iter().map(async |mut session| {
            // Closing releases the lock too, but perhaps only after the next pause has begun.
            let _ = session.query_all_within("UNLOCK TABLES", LIMIT).await;
            session.close().await;
        }))
        .await;
    }
}

async fn pause(connector: &Connector, node: &Node, table: &str) -> Result<Session, ClusterError> {
    let mut session = connector.session(node).await?;
    // By its default database, a drain knows that the session is no client.
    let sql = format!(
        "USE {OWN_DATABASE}; SET SESSION wait_timeout = {LONGEST_SECONDS}; FLUSH LOCAL TABLES {table} FOR EXPORT"
    );
    session.query_all_within(&sql, LIMIT).await?;
    Ok(session)
}
