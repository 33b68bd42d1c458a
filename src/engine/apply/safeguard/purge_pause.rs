//! Pauses InnoDB's purge on all nodes, so that DDL in TOI finds no purge thread to kill (`cluster::facts::purge`).
//!
//! FLUSH TABLES .. FOR EXPORT waits for the present batch, and starts no other until its lock is released. It locks
//! only its own table, and the node stays Synced (seen on 10.11.19).

use std::collections::BTreeSet;

use crate::cluster::facts::purge::has_stopped;
use crate::cluster::{ClusterError, Connector, Node, OWN_DATABASE, RenewedLocks};
use crate::join::join_all;
use crate::run::hang::stopped_purge;
use crate::server_error;

#[derive(Default)]
pub(crate) struct PurgePause {
    /// The quoted name of an empty table that nothing else uses. Without it nothing is paused.
    table: Option<String>,
    /// The nodes on which a pause cannot succeed.
    skipped: BTreeSet<String>,
    /// The sessions of the pause in force.
    sessions: Vec<RenewedLocks>,
    /// What is not yet reported.
    pub(crate) problems: Vec<String>,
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

    /// Pauses purge on the nodes where it runs, as also after a pause has lapsed.
    pub(crate) async fn begin(&mut self, connector: &Connector, nodes: &[Node]) {
        let Some(table) = &self.table else { return };
        let mut lasted = join_all(self.sessions.iter().map(RenewedLocks::have_lasted)).await.into_iter();
        self.sessions.retain(|_| lasted.next() == Some(true));
        let is_paused = |node: &Node| self.sessions.iter().any(|session| session.node == node.name);
        let nodes = Vec::from_iter(nodes.iter().filter(|node| !self.skipped.contains(&node.name) && !is_paused(node)));
        let answers = join_all(nodes.iter().map(|node| pause(connector, node, table))).await;
        for (node, answer) in nodes.into_iter().zip(answers) {
            match answer {
                Ok(session) => self.sessions.push(session),
                Err(error) => {
                    self.note_failure(&node.name, &error);
                    // After a FLUSH that has not returned, each further one would wait behind it.
                    if !error.is_transient() || error.outcome_unknown() {
                        self.skipped.insert(node.name.clone());
                    }
                }
            }
        }
    }

    pub(crate) async fn end(&mut self) {
        join_all(self.sessions.drain(..).map(RenewedLocks::close)).await;
    }

    pub(crate) fn note_failure(&mut self, place: &str, error: &ClusterError) {
        self.problems.push(format!("Purge was not paused on {place}, so DDL can stop it (MDEV-41450). {error}"));
    }
}

async fn pause(connector: &Connector, node: &Node, table: &str) -> Result<RenewedLocks, ClusterError> {
    let session = RenewedLocks::new(connector.session(node).await?);
    // By its default database, a drain and the search for blockers know that the session is no client.
    let sql = format!("USE {OWN_DATABASE}; FLUSH LOCAL TABLES {table} FOR EXPORT; SHOW WARNINGS");
    let warnings = session.query(&sql).await?;
    // The server only warns, and pauses nothing.
    if warnings.iter().any(|row| row.get::<u64>("Code") == Ok(server_error::TABLE_IN_SYSTEM_TABLESPACE.into())) {
        session.close().await;
        return Err(ClusterError::Unsupported(format!(
            "{table} is in the system tablespace. Switch `innodb_file_per_table` on for a moment, and run ALTER TABLE \
             {table} FORCE."
        )));
    }
    Ok(session)
}
