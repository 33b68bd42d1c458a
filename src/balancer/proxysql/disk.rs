//! A drain that somebody's SAVE MYSQL SERVERS TO DISK has stored, or a peer. ProxySQL's next start would take the node out for good.

use super::admin::Admin;
use super::layout::Tables;
use super::servers::{Server, ServerRow, change_statements};
use super::{BeforeDrain, ProxySql};

const DISK_TABLE: &str = "disk.mysql_servers";

impl ProxySql {
    /// Empty if the table cannot be read.
    pub(super) async fn rows_on_disk(&self, admin: &mut Admin, server: Server<'_>) -> Vec<ServerRow> {
        let mut rows = self.server_rows(admin, DISK_TABLE).await.unwrap_or_default();
        rows.retain(|row| row.server() == server);
        rows
    }

    /// Changes only the marks of the drain. A SAVE would also store edits that nobody has meant to keep.
    pub(super) async fn take_drain_off_disk(&self, admin: &mut Admin, found: &BeforeDrain) {
        if found.disk.iter().any(ServerRow::blocks_new_sessions) {
            return;
        }
        let (now, given) = (self.rows_on_disk(admin, found.server()).await, self.given_limits());
        let restore = |row: &ServerRow| match row.blocks_new_sessions() {
            true => found.tables.restored_row(row, &found.tables.memory, &given),
            false => row.clone(),
        };
        for sql in change_statements(DISK_TABLE, &now, &Vec::from_iter(now.iter().map(restore))) {
            if let Err(error) = admin.change(&sql).await {
                tracing::warn!("{} {error}", drain_on_disk(found.server()));
            }
        }
    }

    /// A sentence on each node that takes sessions now, and would not after a restart.
    pub(super) async fn describe_drains_on_disk(&self, admin: &mut Admin, tables: &Tables) -> Vec<String> {
        let disk = self.server_rows(admin, DISK_TABLE).await.unwrap_or_default();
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
