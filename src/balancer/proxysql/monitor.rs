//! Waits for the monitor of a Galera group to correct itself.
//!
//! The monitor takes a node with `read_only` offline if a check finds more write sets in its receive queue than
//! `max_transactions_behind`, which is 0 by default. So under load a healthy reader is offline for one check, now and then.

use super::ProxySql;
use super::admin::{Admin, Record};
use super::layout::Tables;
use super::servers::{Server, quote};
use crate::balancer::Error;
use crate::retry::{Backoff, retry};

/// Together a little more than two checks, at their default interval of 5 s.
const LOOKS: u32 = 44;
const LOOK_INTERVAL: Backoff = Backoff::Steady(250);

/// What the monitor's log says of a node that has nothing against it but its queue.
const HEALTHY: [(&str, &str); 4] =
    [("primary_partition", "YES"), ("wsrep_local_state", "4"), ("wsrep_desync", "NO"), ("wsrep_reject_queries", "NO")];

impl ProxySql {
    /// The tables, once no healthy node is offline, or else after two checks. Before the drain of a server, `to_drain`, the
    /// others of its group must also be in their places.
    pub(super) async fn settled_tables(
        &self,
        admin: &mut Admin,
        to_drain: Option<Server<'_>>,
    ) -> Result<Tables, Error> {
        let look = retry!(LOOKS, LOOK_INTERVAL, self.tables_and_whether_settled(admin, to_drain).await, Ok((_, false)));
        look.map(|(tables, _)| tables)
    }

    async fn tables_and_whether_settled(
        &self,
        admin: &mut Admin,
        to_drain: Option<Server<'_>>,
    ) -> Result<(Tables, bool), Error> {
        let tables = self.tables(admin).await?;
        let is_settled = match to_drain {
            Some(server) if self.is_drain_in_force(&tables, server) => true,
            Some(server) if tables.misplaced_server(server, &self.members()).is_some() => false,
            _ => !self.has_healthy_node_offline(admin, &tables).await?,
        };
        Ok((tables, is_settled))
    }

    async fn has_healthy_node_offline(&self, admin: &mut Admin, tables: &Tables) -> Result<bool, Error> {
        for (host, port) in self.members().into_iter().filter(|server| tables.is_offline_by_monitor(*server)) {
            let last_check = format!(
                "SELECT * FROM monitor.mysql_server_galera_log WHERE hostname={} AND port={port} ORDER BY time_start_us DESC \
                 LIMIT 1",
                quote(host)
            );
            if admin.rows(&last_check).await?.first().is_some_and(is_healthy) {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

fn is_healthy(check: &Record) -> bool {
    HEALTHY.iter().all(|(column, value)| check.get(*column).and_then(Option::as_deref) == Some(value))
}
