//! Whether clients use a table. A gap on a table that nobody uses is no question.

use std::collections::{BTreeMap, BTreeSet};

use super::probe::Probe;
use crate::cluster::facts::written::{QUIET_SECONDS, last_write, written_among};
use crate::cluster::{ClusterError, Session};
use crate::plan::facts::TableName;
use crate::usage::lower;

#[derive(Default)]
pub(super) struct Clients {
    /// Whether clients write to a table, by the name in lower case that it had when the tool came. The tool's own statements hide
    /// that later, so an answer stays.
    writes: BTreeMap<TableName, bool>,
    /// The tables, in lower case, that clients used when a gap was opened. The user has been asked about these.
    pub(super) seen_at_gap: BTreeSet<TableName>,
    /// The node and thread id of the tool's sessions, and of our own.
    pub(super) aside: Vec<(String, u64)>,
}

impl Clients {
    /// Notes which tables are quiet before the tool has touched them. That needs no wait.
    pub(super) async fn note_quiet(&mut self, probe: &Probe<'_>, tables: &[TableName]) -> Result<(), ClusterError> {
        if tables.is_empty() {
            return Ok(());
        }
        let look = async |session: &mut Session| {
            for table in tables {
                if last_write(session, table).await?.1 >= QUIET_SECONDS.0 {
                    self.writes.insert(lower(table), false);
                }
            }
            Ok(())
        };
        probe.ask(look).await
    }

    /// Watches those of the tables of which it is not known yet whether clients write to them.
    pub(super) async fn watch(&mut self, probe: &Probe<'_>, tables: &[TableName]) -> Result<(), ClusterError> {
        let unknown = tables.iter().filter(|table| !self.writes.contains_key(&lower(table)));
        let unknown = BTreeMap::from_iter(unknown.map(|table| (table.clone(), 0.0)));
        if !unknown.is_empty() {
            let written = probe.ask(async |session| written_among(session, &unknown).await).await?;
            self.writes.extend(unknown.keys().map(|table| (lower(table), written.contains(table))));
        }
        Ok(())
    }

    /// Whether clients write to one of the tables, or are connected to its database. An INSERT that a unique index turns away leaves
    /// no other trace.
    pub(super) async fn use_any(&mut self, probe: &Probe<'_>, tables: &[TableName]) -> Result<bool, ClusterError> {
        const SESSIONS: &str = "SELECT id, db FROM information_schema.processlist WHERE db IS NOT NULL AND user <> 'system user' \
                                AND id <> CONNECTION_ID()";
        let is_written =
            |writes: &BTreeMap<TableName, bool>| tables.iter().any(|it| writes.get(&lower(it)) == Some(&true));
        if is_written(&self.writes) {
            return Ok(true);
        }
        let sessions = async |session: &mut Session| -> Result<Vec<(u64, String)>, ClusterError> {
            session.query(SESSIONS).await?.iter().map(|row| Ok((row.get(0)?, row.get(1)?))).collect()
        };
        // A node that takes no connection has no clients either. After any other error, it may have some.
        for (node, seen) in probe.connector.nodes().iter().zip(probe.connector.observe_all(sessions).await) {
            let is_client = |(thread, database): (u64, String)| {
                tables.iter().any(|table| table.database == database)
                    && !self.aside.contains(&(node.name.clone(), thread))
            };
            if seen.map_or_else(|error| !error.is_connect_failure(), |seen| seen.into_iter().any(is_client)) {
                return Ok(true);
            }
        }
        self.watch(probe, tables).await?;
        Ok(is_written(&self.writes))
    }
}
