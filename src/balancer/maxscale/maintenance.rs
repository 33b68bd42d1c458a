//! Puts a drained and empty server into maintenance, and takes it out again.
//!
//! Galeramon skips a server in maintenance when it chooses the master, but not over a drained one. A restarted node may get
//! the lowest `wsrep_local_index`, and readwritesplit sends no write to a drained master.
//!
//! Maintenance hides a drain, and does not show who set it. A process may be killed before it has journalled its own. So only the
//! process that began a drain can know that the maintenance is somebody else's.
//!
//! A monitor writes its journal when it sees a state change, and the end of a maintenance is none. So a MaxScale that crashes within
//! five minutes starts with the run's maintenance again.

use std::collections::BTreeSet;
use std::sync::{MutexGuard, PoisonError};

use super::layout::Layout;
use super::{BeforeDrain, Error, MaxScale, Server, Trouble};

impl MaxScale {
    pub(super) fn only_drained(&self) -> MutexGuard<'_, BTreeSet<String>> {
        self.only_drained.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns what has to be put back from then on, where anything was changed.
    pub(super) async fn enter_maintenance(&self, found: &BeforeDrain) -> Result<Option<BeforeDrain>, Error> {
        if self.server(found).await?.in_maintenance() {
            return Ok(None);
        }
        self.only_drained().remove(&found.server);
        self.change_server_state("set", "maintenance", found, Server::in_maintenance).await?;
        Ok(Some(BeforeDrain { shut: true, ..found.clone() }))
    }

    pub(super) async fn put_state_back(&self, found: &BeforeDrain) -> Result<(), Error> {
        if found.maintenance {
            return self.enter_maintenance(found).await.map(drop);
        }
        if !found.draining {
            // The drain ends first, or the server could become a drained master. It is cleared whatever is shown: a request shows
            // only once the monitor has taken it up, and until then the last one counts (`MonitorServer::add_status_request`).
            self.change_server_state("clear", "drain", found, |server| !server.draining()).await?;
        }
        if self.server(found).await?.in_maintenance() {
            let is_only_drained = self.only_drained().contains(&found.server);
            if is_only_drained && !found.shut {
                let text =
                    format!("Somebody put {} into maintenance after the drain, so it stays there.", found.server);
                return Err(self.error(Trouble::Refused, text));
            }
            self.change_server_state("clear", "maintenance", found, |server| !server.in_maintenance()).await?;
        }
        if self.server(found).await?.draining() == found.draining {
            return Ok(());
        }
        let verb = if found.draining { "set" } else { "clear" };
        self.change_server_state(verb, "drain", found, |server| server.draining() == found.draining).await
    }

    pub(super) fn note_open_servers(&self, layout: &Layout) {
        let (mut seen, start) = (self.seen_open.lock().unwrap_or_else(PoisonError::into_inner), started_at(layout));
        for server in layout.servers.iter().filter_map(Server::read) {
            if !server.blocks_new_sessions() {
                seen.insert(server.name, start.clone());
            } else if seen.get(&server.name) == Some(&start) {
                // No restart has closed it, so a restart does not make that state the run's own.
                seen.remove(&server.name);
            }
        }
    }

    /// Whether a returned server has been closed ever since MaxScale's last start.
    pub(super) async fn is_closed_by_restart(&self, found: &BeforeDrain) -> Result<bool, Error> {
        let layout = self.layout().await?;
        let is_closed = layout.server(&found.server).and_then(Server::read).is_some_and(|it| it.blocks_new_sessions());
        let seen = self.seen_open.lock().unwrap_or_else(PoisonError::into_inner);
        Ok(found.usable && is_closed && seen.get(&found.server).is_some_and(|then| *then != started_at(&layout)))
    }
}

fn started_at(layout: &Layout) -> String {
    layout.core["attributes"]["started_at"].to_string()
}
