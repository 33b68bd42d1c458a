//! Lets the readers of the next writer leave before it writes.
//!
//! With `writer_is_also_reader=2` the monitor takes a writer out of the readers' host group, and ProxySQL then cuts what runs there.
//! So that row goes OFFLINE_SOFT first, in the runtime table alone. The monitor sets it ONLINE again at each check. The mark must
//! therefore be renewed until the readers are gone, and a run that is killed leaves nothing.

use super::layout::Tables;
use super::publish::Load;
use super::servers::{Server, ServerRow};
use super::{BeforeDrain, ProxySql};
use crate::balancer::{Error, Trouble};

impl Tables {
    /// The readers' rows of the backups that write in the place of `node`.
    fn reader_rows_of_heirs(&self, node: Server<'_>) -> Vec<&ServerRow> {
        let writes_in = |hostgroup| self.runtime_rows_of(node).any(|row| row.hostgroup == hostgroup && row.is_usable());
        let groups = self.groups.iter().filter(|group| group.backups_read && writes_in(group.writer));
        let reader_rows = groups.filter_map(|group| {
            let backups = self.runtime.iter().filter(|row| row.hostgroup == group.backup && row.is_usable());
            let heir = backups.max_by_key(|row| row.rank())?;
            self.runtime_rows_of(heir.server()).find(|row| row.hostgroup == group.reader)
        });
        reader_rows.collect()
    }

    /// `rows`, in which the heirs of `node` get no new reads. The drain's own LOAD needs that too: a check may have come just before it.
    pub(super) fn with_heirs_released(&self, node: Server<'_>, rows: Vec<ServerRow>) -> Vec<ServerRow> {
        let leaving = self.reader_rows_of_heirs(node);
        let is_leaving = |row: &ServerRow| leaving.iter().any(|it| it.key() == row.key());
        rows.into_iter().map(|row| if is_leaving(&row) { row.with_status("OFFLINE_SOFT") } else { row }).collect()
    }
}

impl ProxySql {
    /// Returns how many sessions still read there.
    pub(super) async fn release_readers_of_heir(&self, found: &BeforeDrain) -> Result<u64, Error> {
        let mut admin = self.connect().await?;
        self.finish_cut_off_load(&mut admin, found).await?;
        let tables = self.tables(&mut admin).await?;
        let leaving = tables.reader_rows_of_heirs(found.server());
        if leaving.iter().any(|row| row.is_usable()) {
            self.checked_runtime_for_drain(&mut admin, &tables, found.server()).await?;
            let image = tables.with_heirs_released(found.server(), tables.in_force());
            let load = Load { before: tables.memory.clone(), image, after: tables.memory.clone() };
            match self.publish(&mut admin, found, &load).await {
                // Somebody has edited the table at this moment. Without the mark a session may come, so the caller must look again.
                Err(error) if error.trouble == Trouble::NotObeyed => return Ok(1),
                published => published?,
            }
        }
        let pool = self.pool(&mut admin).await?;
        let there = pool
            .iter()
            .filter(|it| leaving.iter().any(|row| (row.hostgroup, row.server()) == (it.hostgroup, it.server())));
        let sessions = there.map(|it| it.used).sum();
        admin.close().await;
        Ok(sessions)
    }
}
