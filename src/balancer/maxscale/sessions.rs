//! Whether a node's turn makes MaxScale move open sessions.
//!
//! When another server becomes the master, readwritesplit goes on there with each open session, and tells its client nothing
//! (`RWSplitSession::replace_master` in MaxScale's source). It repeats the session's SET statements, but `LAST_INSERT_ID()` is 0.
//! readconnroute keeps a session on its server.

use serde_json::Value;

use super::layout::{id, is_master, parameter, priority, router};
use super::{Error, MaxScale};
use crate::balancer::Absence;

impl MaxScale {
    pub(super) async fn why_sessions_move(&self, node: &str, absence: Absence) -> Result<Option<String>, Error> {
        let layout = self.layout().await?;
        let servers = self.read_servers(&layout.servers)?;
        let own = &self.find(node, &servers)?.name;
        let Some(monitor) = layout.monitor_of(own) else { return Ok(None) };
        let Some(master) = layout.servers_of(monitor).find(|server| is_master(server)) else { return Ok(None) };
        let cause = if id(master) == own {
            format!("Node {node} is the master of {}, so another server becomes it for that node's turn.", self.label)
        } else if absence == Absence::Restart
            && may_take_over(monitor, layout.server(own).map_or(0, priority), priority(master))
        {
            format!("After its restart, node {node} can become the master of {}.", self.label)
        } else {
            return Ok(None);
        };
        let names = Vec::from_iter(layout.services_on(monitor).filter(|it| router(it) == "readwritesplit").map(id));
        Ok((!names.is_empty()).then(|| {
            format!("{cause} The open sessions of service {} then lose their LAST_INSERT_ID(), and an open transaction that has drawn an id fails.", names.join(" and "))
        }))
    }
}

/// Whether galeramon could prefer a restarted server to the master. Without priorities it takes the lowest `wsrep_local_index`, which
/// a restart draws anew (`get_candidate_master`).
fn may_take_over(monitor: &Value, own_priority: i64, masters_priority: i64) -> bool {
    let is_on = |name: &str| parameter(monitor, name) == true;
    let is_outranked = own_priority < 0 || masters_priority > 0 && !(1..masters_priority).contains(&own_priority);
    !(is_on("disable_master_failback") || is_on("use_priority") && is_outranked)
}
