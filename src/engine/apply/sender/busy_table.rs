//! When trigger DDL on one node may wait for a table that is never free (docs/dev/ordering.md).
//!
//! An applier can lose a deadlock against the waiting statement only if it has locked the table for reading, and then
//! needs it for writing. Where nothing makes it read the table, a wait just holds it up, until the server ends that wait.

use std::time::Duration;

use tokio::time::Instant;

use crate::cluster::facts::table_graph;
use crate::cluster::{ClusterError, Session};
use crate::engine::apply::nodes::Nodes;
use crate::sql::{TableName, quote_name};

/// The bounds of one wait. Within them it is half of `max_stall`.
const WAIT: (Duration, Duration) = (Duration::from_millis(10), Duration::from_millis(500));
/// The least time before each wait, in which the statement is tried without one.
const BETWEEN: Duration = Duration::from_secs(1);
/// Each wait stalls the table's clients, and a long transaction outlasts them all.
const MOST_WAITS: usize = 10;

/// The table of a trigger, as its statement names it.
pub(super) struct TriggerTable {
    pub(super) database: Option<String>,
    pub(super) name: String,
}

impl TriggerTable {
    pub(super) fn quoted(&self) -> String {
        self.database.as_deref().map_or_else(String::new, |name| quote_name(name) + ".") + &quote_name(&self.name)
    }
}

/// The waits that are left to one statement.
pub(super) struct Waits {
    left: usize,
    next: Instant,
}

impl Waits {
    pub(super) fn new(nodes: &Nodes) -> Self {
        Self { left: MOST_WAITS, next: Instant::now() + nodes.quiet_wait.min(nodes.patience / 2).max(BETWEEN) }
    }

    pub(super) fn is_due(&self) -> bool {
        self.left > 0 && Instant::now() > self.next
    }

    /// Sets up a session whose statement is to wait briefly. False if none is due, or it could cost the node.
    pub(super) async fn allow(
        &mut self,
        nodes: &mut Nodes,
        node: usize,
        session: &mut Session,
        table: Option<&TriggerTable>,
    ) -> Result<bool, ClusterError> {
        if !self.is_due() {
            return Ok(false);
        }
        let Some(table) = safe_to_wait_for(nodes, node, session, table).await? else {
            self.left = 0;
            return Ok(false);
        };
        nodes.busy_tables.insert(table);
        let wait = (nodes.max_stall / 2).clamp(WAIT.0, WAIT.1);
        (self.left, self.next) = (self.left - 1, Instant::now() + wait + BETWEEN);
        // `lock_wait_timeout` takes whole seconds only.
        let limits = format!("SET SESSION lock_wait_timeout = 1, max_statement_time = {:.3}", wait.as_secs_f64());
        session.query(&limits).await.map(|_| true)
    }
}

async fn safe_to_wait_for(
    nodes: &mut Nodes,
    node: usize,
    session: &mut Session,
    table: Option<&TriggerTable>,
) -> Result<Option<TableName>, ClusterError> {
    let Some(TriggerTable { database, name }) = table else { return Ok(None) };
    let default = session.query("SELECT DATABASE()").await?.scalar::<Option<String>>()?.flatten();
    let Some(database) = database.clone().or(default) else { return Ok(None) };
    let table = TableName::new(database, name);
    // During a roll this node may have a foreign key that the writer lacks.
    let graph = table_graph(nodes.observer(node).await?).await?;
    Ok((!graph.is_read_by_appliers(&table)).then_some(table))
}
