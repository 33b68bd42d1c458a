//! A drain that somebody's SAVE MYSQL SERVERS TO DISK has stored, or a peer. ProxySQL's next start would take the node out for good.

use std::collections::BTreeSet;

use super::admin::Admin;
use super::layout::Tables;
use super::servers::{Server, ServerRow, change_statements};
use super::{BeforeDrain, ProxySql};

const DISK_TABLE: &str = "disk.mysql_servers";

impl ProxySql {
    /// Empty if the table cannot be read.
    pub(super) async fn rows_on_disk(&self, admin: &mut Admin) -> Vec<ServerRow> {
        self.server_rows(admin, DISK_TABLE).await.unwrap_or_default()
    }

    /// Takes the marks of the drain of `returned` off the disk, and a monitor's layout that was stored in the place of the recorded
    /// rows. A SAVE would also store edits that nobody has meant to keep. Returns the rows there, if they can be read.
    pub(super) async fn restore_disk(
        &self,
        admin: &mut Admin,
        found: &BeforeDrain,
        returned: Option<Server<'_>>,
    ) -> Option<Vec<ServerRow>> {
        let (was, now) = (&found.tables, self.server_rows(admin, DISK_TABLE).await.ok()?);
        // If the disk was behind, somebody may have saved on purpose, and the recorded rows say nothing about it.
        let was_saved = BTreeSet::from_iter(&found.disk) == BTreeSet::from_iter(&was.memory);
        let mut rows = if was_saved { was.as_listed(&now, was, returned) } else { now.clone() };
        let is_marked = |row: &ServerRow| Some(row.server()) == returned && row.blocks_new_sessions();
        if !found.disk.iter().any(is_marked) {
            let given = self.given_limits();
            for row in rows.iter_mut().filter(|row| is_marked(row)) {
                *row = was.restored_row(row, &was.memory, &given);
            }
        }
        for sql in change_statements(DISK_TABLE, &now, &rows) {
            if let Err(error) = admin.change(&sql).await {
                tracing::warn!("ProxySQL's disk could not be put back. Run SAVE MYSQL SERVERS TO DISK. {error}");
                return Some(now);
            }
        }
        Some(rows)
    }

    /// A sentence on each node that takes sessions now, and would not after a restart.
    pub(super) async fn describe_drains_on_disk(&self, admin: &mut Admin, tables: &Tables) -> Vec<String> {
        let disk = self.rows_on_disk(admin).await;
        let servers = self.servers.values().map(|(host, port)| (host.as_str(), *port));
        let is_out_on_disk = |server: &Server<'_>| {
            let mut rows = disk.iter().filter(|row| row.server() == *server).peekable();
            rows.peek().is_some()
                && rows.all(ServerRow::blocks_new_sessions)
                && tables.runtime_rows_of(*server).any(ServerRow::is_usable)
        };
        servers.filter(is_out_on_disk).map(drain_on_disk).collect()
    }
}

fn drain_on_disk((host, port): Server<'_>) -> String {
    format!(
        "ProxySQL's disk holds a drain of {host}:{port}, so a restart would take that node out. Run SAVE MYSQL SERVERS TO DISK."
    )
}
