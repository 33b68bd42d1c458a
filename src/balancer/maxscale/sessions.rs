//! Whether a node's turn makes MaxScale move open sessions.
//!
//! When another server becomes the master, readwritesplit goes on there with each open session, and tells its client nothing
//! (`RWSplitSession::replace_master` in MaxScale's source). It repeats the session's SET statements, but `LAST_INSERT_ID()` is 0.
//! readconnroute keeps a session on its server.

use serde_json::Value;

use super::master::{has_relationship, parameter, priority, serves_from};
use super::{Error, MaxScale};
use crate::balancer::Absence;

impl MaxScale {
    pub(super) async fn why_sessions_move(&self, node: &str, absence: Absence) -> Result<Option<String>, Error> {
        let states = self.servers().await?;
        let own = self.find(node, &states)?;
        let (monitors, servers) = (self.list_resources("monitors").await?, self.list_resources("servers").await?);
        let Some(monitor) = monitors.iter().find(|monitor| has_relationship(monitor, "servers", &own.name)) else {
            return Ok(None);
        };
        let master = states.iter().find(|it| it.has_state("Master") && has_relationship(monitor, "servers", &it.name));
        let Some(master) = master else { return Ok(None) };
        let priority_of = |name: &str| servers.iter().find(|server| server["id"] == name).map_or(0, priority);
        let cause = if master.name == own.name {
            format!("Node {node} is the master of {}, so another server becomes it for that node's turn.", self.label)
        } else if absence == Absence::Restart
            && may_take_over(monitor, priority_of(&own.name), priority_of(&master.name))
        {
            format!("After its restart, node {node} can become the master of {}.", self.label)
        } else {
            return Ok(None);
        };
        let services = self.list_resources("services").await?;
        let moves = |service: &&Value| {
            service["attributes"]["router"] == "readwritesplit" && serves_from(service, monitor, &servers)
        };
        let names = Vec::from_iter(services.iter().filter(moves).filter_map(|service| service["id"].as_str()));
        Ok((!names.is_empty()).then(|| {
            format!("{cause} The open sessions of service {} then lose their LAST_INSERT_ID().", names.join(" and "))
        }))
    }
}

/// Whether galeramon could prefer a restarted server to the master. Without priorities it takes the lowest `wsrep_local_index`, which
/// a restart draws anew (`get_candidate_master`).
fn may_take_over(monitor: &Value, own_priority: i64, masters_priority: i64) -> bool {
    let is_on = |name: &str| parameter(monitor, name).and_then(Value::as_bool) == Some(true);
    let is_outranked = own_priority < 0 || masters_priority > 0 && !(1..masters_priority).contains(&own_priority);
    !(is_on("disable_master_failback") || is_on("use_priority") && is_outranked)
}
