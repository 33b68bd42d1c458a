//! Galeramon refuses to drain the server that it has made the master, so another one becomes it first.
//!
//! With `use_priority` a server of a negative priority is never made the master, and galeramon chooses another one at its next
//! tick. Each change of a monitor's parameters restarts it, and it then chooses again, whatever `disable_master_failback` says
//! (`get_candidate_master`, `set_cluster_master` and `pre_loop` in MaxScale's source; seen on 24.08).

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{Error, MaxScale, STATE_CHANGE_TIMEOUT, Trouble, percent_encoded};

/// What decided that a server is the master, to be put back with it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Choice {
    monitor: String,
    use_priority: bool,
    disable_master_failback: bool,
    /// The server's priority, which is -1 while it is drained.
    pub(super) priority: i64,
}

/// The priority of a server that is never made the master.
const NEVER_MASTER_PRIORITY: i64 = -1;

pub(super) fn parameter<'a>(resource: &'a Value, name: &str) -> Option<&'a Value> {
    resource.pointer("/attributes/parameters")?.get(name)
}

pub(super) fn has_relationship(resource: &Value, kind: &str, name: &str) -> bool {
    let related = resource.pointer(&format!("/relationships/{kind}/data")).and_then(Value::as_array);
    related.into_iter().flatten().any(|one| one["id"] == name)
}

/// Whether galeramon may make this server the master, once it goes by priority.
fn may_lead(server: &Value) -> bool {
    priority(server) >= 0
}

pub(super) fn priority(server: &Value) -> i64 {
    parameter(server, "priority").and_then(Value::as_i64).unwrap_or(0)
}

/// Whether a service has any of the monitor's servers. One that lacks the master counts as well: the next one may be among them.
pub(super) fn serves_from(service: &Value, monitor: &Value, servers: &[Value]) -> bool {
    let mut names = servers.iter().filter_map(|server| server["id"].as_str());
    has_relationship(service, "monitors", monitor["id"].as_str().unwrap_or_default())
        || names.any(|name| has_relationship(monitor, "servers", name) && has_relationship(service, "servers", name))
}

/// What clients of a service lose when another server becomes the master, and the parameters that prevent it.
fn loss_on_master_change(service: &Value) -> Option<(&'static str, &'static str)> {
    let option = parameter(service, "router_options").and_then(Value::as_str);
    match (service.pointer("/attributes/router").and_then(Value::as_str)?, option) {
        // A session ends when the master changes in the middle of its transaction, unless that can be replayed
        // (RWSplitSession::trx_target_still_valid).
        ("readwritesplit", _) if parameter(service, "transaction_replay").and_then(Value::as_bool) != Some(true) => {
            Some(("the transactions that are open", "transaction_replay=true"))
        }
        // A session ends at its next statement when its server no longer has the role (RCRSession::connection_is_valid).
        ("readconnroute", Some("master")) => Some(("their connections", "router_options=synced")),
        ("readconnroute", Some("slave")) => {
            Some(("their connections", "router_options=synced master_accept_reads=false"))
        }
        _ => None,
    }
}

impl MaxScale {
    pub(super) async fn list_resources(&self, kind: &str) -> Result<Vec<Value>, Error> {
        let body = self.get(&format!("/v1/{kind}")).await?;
        Ok(body.get("data").and_then(Value::as_array).cloned().unwrap_or_default())
    }

    /// What made this server the master. Changes nothing.
    ///
    /// # Errors
    /// When another one cannot become it without clients noticing.
    pub(super) async fn read_master_choice(&self, node: &str, server: &str) -> Result<Choice, Error> {
        let refused = |why: String| {
            let text = format!("Node {node} is MaxScale's master ({server}), which cannot be drained. {why}");
            self.error(Trouble::Refused, text)
        };
        let monitors = self.list_resources("monitors").await?;
        let Some(monitor) = monitors.iter().find(|monitor| has_relationship(monitor, "servers", server)) else {
            return Err(refused("No monitor of it was found that could choose another one.".to_owned()));
        };
        let name = monitor["id"].as_str().unwrap_or_default();
        if monitor.pointer("/attributes/module").and_then(Value::as_str) != Some("galeramon") {
            return Err(refused(format!(
                "Its monitor {name} is not a galeramon, so it cannot be made to choose another."
            )));
        }
        let servers = self.list_resources("servers").await?;
        let is_other = |one: &Value| {
            one["id"] != server && has_relationship(monitor, "servers", one["id"].as_str().unwrap_or_default())
        };
        if !servers.iter().any(|one| is_other(one) && may_lead(one)) {
            return Err(refused(format!(
                "Every other server of {name} has a negative priority, so none can become it."
            ))
            .hint("Give one of them another priority: maxctrl alter server NAME priority=0."));
        }
        let services = self.list_resources("services").await?;
        for service in services.iter().filter(|service| serves_from(service, monitor, &servers)) {
            let Some((lost, remedy)) = loss_on_master_change(service) else { continue };
            let service = service["id"].as_str().unwrap_or_default();
            return Err(refused(format!("When another server becomes it, clients of service {service} lose {lost}."))
                .hint(format!(
                    "This prevents it, for sessions that begin afterwards: maxctrl alter service {service} {remedy}"
                )));
        }
        let is_on = |name: &str| parameter(monitor, name).and_then(Value::as_bool).unwrap_or(false);
        let own = servers.iter().find(|one| one["id"] == server);
        Ok(Choice {
            monitor: name.to_owned(),
            use_priority: is_on("use_priority"),
            disable_master_failback: is_on("disable_master_failback"),
            priority: own.map_or(0, priority),
        })
    }

    /// Has another server become the master, and waits until it has.
    pub(super) async fn move_master(&self, server: &str, choice: &Choice) -> Result<(), Error> {
        // Galeramon skips a server in maintenance, but not over a drained one: that would be a master that accepts no clients.
        let monitors = self.list_resources("monitors").await?;
        let monitor = monitors.iter().find(|monitor| monitor["id"] == *choice.monitor);
        for one in self.list_resources("servers").await?.iter().filter(|one| may_lead(one)) {
            let Some(other) = super::Server::read(one).filter(|other| other.name != server && other.draining()) else {
                continue;
            };
            if !other.has_state("Maintenance")
                && monitor.is_some_and(|monitor| has_relationship(monitor, "servers", &other.name))
            {
                let text =
                    format!("{server} is MaxScale's master, and {} could become it, which is drained.", other.name);
                return Err(self.error(Trouble::Refused, text).hint(format!(
                    "Put it back (maxctrl clear server {0} drain) or into maintenance (maxctrl set server {0} maintenance).",
                    other.name
                )));
            }
        }
        // The priority first: by it `restore_choice` knows that there is something to put back.
        self.set_parameters("servers", server, &json!({ "priority": NEVER_MASTER_PRIORITY })).await?;
        let wanted = json!({ "use_priority": true, "disable_master_failback": false });
        self.set_parameters("monitors", &choice.monitor, &wanted).await?;
        let started = tokio::time::Instant::now();
        loop {
            let servers = self.servers().await?;
            let leads = |one: &super::Server| one.has_state("Master");
            if servers.iter().any(|one| one.name != server && leads(one))
                && !servers.iter().any(|one| one.name == server && leads(one))
            {
                return Ok(());
            }
            if started.elapsed() > STATE_CHANGE_TIMEOUT {
                return Err(self.error(
                    Trouble::NotObeyed,
                    format!("MaxScale made no other server the master, although {server} has the priority {NEVER_MASTER_PRIORITY}."),
                ));
            }
            tokio::time::sleep(super::POLL_INTERVAL).await;
        }
    }

    /// Puts back what decided. What somebody has changed since stays.
    pub(super) async fn restore_choice(&self, server: &str, choice: &Choice) -> Result<(), Error> {
        let servers = self.list_resources("servers").await?;
        let own = servers.iter().find(|one| one["id"] == server);
        if own.and_then(|own| parameter(own, "priority")).and_then(Value::as_i64) != Some(NEVER_MASTER_PRIORITY) {
            return Ok(());
        }
        // The priority last, for it is what says that there is something to put back.
        let before = json!({
            "disable_master_failback": choice.disable_master_failback,
            "use_priority": choice.use_priority,
        });
        self.set_parameters("monitors", &choice.monitor, &before).await?;
        self.set_parameters("servers", server, &json!({ "priority": choice.priority })).await
    }

    async fn set_parameters(&self, kind: &str, name: &str, parameters: &Value) -> Result<(), Error> {
        let path = format!("/v1/{kind}/{}", percent_encoded(name));
        let body = json!({ "data": { "attributes": { "parameters": parameters } } });
        self.change(super::HttpMethod::Patch(body), &path).await
    }
}
