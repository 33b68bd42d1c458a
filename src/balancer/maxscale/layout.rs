//! MaxScale's monitors, services and servers at one moment, and whether a drain is known to be safe on them: decisions without I/O.
//!
//! A layout is known if a real MaxScale has passed `tests/live/balancer/contract/` on it.

use serde_json::{Value, json};

use super::Server;
use crate::balancer::{Donors, Service, UnknownLayout};

/// The resources of the REST API.
pub(super) struct Layout {
    /// MaxScale's own.
    pub(super) core: Value,
    pub(super) servers: Vec<Value>,
    pub(super) monitors: Vec<Value>,
    pub(super) services: Vec<Value>,
}

pub(super) fn id(resource: &Value) -> &str {
    resource["id"].as_str().unwrap_or_default()
}

pub(super) fn parameter<'a>(resource: &'a Value, name: &str) -> &'a Value {
    &resource["attributes"]["parameters"][name]
}

pub(super) fn priority(server: &Value) -> i64 {
    parameter(server, "priority").as_i64().unwrap_or(0)
}

pub(super) fn router(service: &Value) -> &str {
    service["attributes"]["router"].as_str().unwrap_or_default()
}

fn has_relationship(resource: &Value, kind: &str, name: &str) -> bool {
    resource["relationships"][kind]["data"].as_array().into_iter().flatten().any(|one| id(one) == name)
}

pub(super) fn is_master(server: &Value) -> bool {
    Server::read(server).is_some_and(|server| server.has_state("Master"))
}

fn needs_master(service: &Value) -> bool {
    router(service) == "readwritesplit" || parameter(service, "router_options") == "master"
}

/// A setting with which readwritesplit could not carry a session over to the next master. A version that lacks one has no such limit.
fn unknown_replay(service: &Value) -> Option<UnknownLayout> {
    const ENDS_SESSIONS: &str = "sessions hang or end";
    /// The default of `transaction_replay_max_size`.
    const REPLAYED_BYTES: u64 = 1 << 20;
    let replayed_bytes = parameter(service, "transaction_replay_max_size").as_u64().unwrap_or(0).max(REPLAYED_BYTES);
    let needed = [
        ("transaction_replay", json!(true), "open transactions fail"),
        ("transaction_replay_max_size", json!(replayed_bytes), "open transactions fail"),
        (
            "transaction_replay_checksum",
            json!("full"),
            "a transaction can commit with another id than its client was given",
        ),
        ("disable_sescmd_history", json!(false), ENDS_SESSIONS),
        ("prune_sescmd_history", json!(true), ENDS_SESSIONS),
        ("strict_multi_stmt", json!(false), ENDS_SESSIONS),
        ("strict_sp_calls", json!(false), ENDS_SESSIONS),
    ];
    let differs = |(name, value, _): &(&str, Value, &str)| ![&Value::Null, value].contains(&parameter(service, name));
    let (name, value, harm) = needed.into_iter().find(differs)?;
    let text = |value: &Value| value.to_string().replace('"', "");
    let (found, service) = (text(parameter(service, name)), id(service));
    Some(UnknownLayout::new(
        format!("The service {service} has {name}={found}, so {harm} when the master changes."),
        format!(
            "For sessions that begin afterwards, this prevents it: maxctrl alter service {service} {name}={}",
            text(&value)
        ),
    ))
}

impl Layout {
    pub(super) fn server(&self, name: &str) -> Option<&Value> {
        self.servers.iter().find(|server| id(server) == name)
    }

    pub(super) fn monitor_of(&self, server: &str) -> Option<&Value> {
        self.monitors.iter().find(|monitor| has_relationship(monitor, "servers", server))
    }

    /// The servers of a monitor or a service. A service with `cluster` has those of that monitor.
    pub(super) fn servers_of<'a>(&'a self, owner: &'a Value) -> impl Iterator<Item = &'a Value> {
        self.servers.iter().filter(move |server| self.has_server(owner, id(server)))
    }

    fn has_server(&self, owner: &Value, server: &str) -> bool {
        has_relationship(owner, "servers", server)
            || self.monitor_of(server).is_some_and(|monitor| has_relationship(owner, "monitors", id(monitor)))
    }

    /// The services that have any server of a monitor.
    pub(super) fn services_on<'a>(&'a self, monitor: &'a Value) -> impl Iterator<Item = &'a Value> {
        self.services.iter().filter(move |it| self.servers_of(monitor).any(|server| self.has_server(it, id(server))))
    }

    /// The accounts with which MaxScale itself keeps connections to the servers.
    pub(super) fn own_users(&self) -> Vec<String> {
        let of_servers = self.servers.iter().map(|server| parameter(server, "monitoruser"));
        let of_monitors = self.monitors.iter().map(|monitor| parameter(monitor, "user"));
        let all = of_servers.chain(of_monitors).chain([parameter(&self.core, "config_sync_user")]);
        let mut users = Vec::from_iter(all.filter_map(Value::as_str).filter(|it| !it.is_empty()).map(str::to_owned));
        users.sort();
        users.dedup();
        users
    }

    /// Galeramon closes all sessions on a server that is not Synced (`Monitor::hangup_failed_servers`), also for the second of an IST.
    pub(super) fn donors<'a>(&self, nodes: impl Iterator<Item = &'a String>) -> Donors {
        let mut monitors = nodes.filter_map(|server| self.monitor_of(server));
        if monitors.all(|monitor| parameter(monitor, "available_when_donor") == true) {
            Donors::KeptWithMariabackup
        } else {
            Donors::Dropped
        }
    }

    /// `name_of` gives the node's name for a server that is one.
    pub(super) fn describe_services(&self, name_of: impl Fn(&str) -> String) -> Vec<Service> {
        let describe = |service: &Value| {
            let usable = self.servers_of(service).filter_map(Server::read).filter(|it| it.standing().is_usable());
            let usable = Vec::from_iter(usable);
            Service {
                name: format!("service {}", id(service)),
                serving: usable.iter().map(|server| name_of(&server.name)).collect(),
                lacks_writer: needs_master(service) && !usable.iter().any(|server| server.has_state("Master")),
                follows_read_only: false,
            }
        };
        self.services.iter().map(describe).collect()
    }

    /// The first setting that makes the layout around this server an unknown one.
    pub(super) fn unknown_around(&self, server: &str) -> Option<UnknownLayout> {
        if let Some(cluster) = parameter(&self.core, "config_sync_cluster").as_str().filter(|it| !it.is_empty()) {
            return Some(UnknownLayout::new(
                format!(
                    "It shares its configuration (config_sync_cluster={cluster}). A MaxScale that fetches a change opens a drained \
                     server again, and may choose another master."
                ),
                format!(
                    "For the time of the run, switch that off in each MaxScale: maxctrl --skip-sync alter maxscale \
                     config_sync_cluster=\"\". Afterwards set it to {cluster} in the same way."
                ),
            ));
        }
        let Some(monitor) = self.monitor_of(server).filter(|it| it["attributes"]["module"] == "galeramon") else {
            let setting = format!("No monitor with module=galeramon watches the server {server}.");
            return Some(UnknownLayout::new(setting, "Let a galeramon watch all nodes."));
        };
        if monitor["attributes"]["state"] == "Stopped" {
            let setting = format!("The monitor {} is stopped, so it sees no drain and chooses no master.", id(monitor));
            return Some(UnknownLayout::new(setting, format!("Start it: maxctrl start monitor {}", id(monitor))));
        }
        if parameter(monitor, "root_node_as_master") == true {
            return Some(UnknownLayout::new(
                format!(
                    "The monitor {} has root_node_as_master=true, so only one node can be its master.",
                    id(monitor)
                ),
                format!("For the time of the run: maxctrl alter monitor {} root_node_as_master=false", id(monitor)),
            ));
        }
        let of_service = |service| self.unknown_router(service).or_else(|| self.heir_outside(monitor, service));
        self.no_heir(monitor).or_else(|| self.services_on(monitor).find_map(of_service))
    }

    fn no_heir(&self, monitor: &Value) -> Option<UnknownLayout> {
        let master = self.servers_of(monitor).find(|server| is_master(server))?;
        let has_heir = self.servers_of(monitor).any(|other| id(other) != id(master) && priority(other) >= 0);
        (!has_heir).then(|| {
            UnknownLayout::new(
                format!(
                    "All servers but the master {} have a negative priority, so none can take its role.",
                    id(master)
                ),
                format!(
                    "Give one of them a priority above the master's: maxctrl alter server NAME priority={}",
                    priority(master).max(0) + 1
                ),
            )
        })
    }

    fn unknown_router(&self, service: &Value) -> Option<UnknownLayout> {
        const USE_READWRITESPLIT: &str =
            "For a roll, serve these clients by readwritesplit with transaction_replay=true.";
        let name = id(service);
        if let Some(outer) = self.services.iter().find(|outer| has_relationship(outer, "services", name)) {
            let setting = format!("The service {} has the service {name} among its targets.", id(outer));
            return Some(UnknownLayout::new(setting, USE_READWRITESPLIT));
        }
        Some(match (router(service), parameter(service, "router_options").as_str().unwrap_or("running")) {
            ("readwritesplit", _) => return unknown_replay(service),
            ("readconnroute", "synced" | "running") => return None,
            // RCRSession::connection_is_valid
            ("readconnroute", role) => UnknownLayout::new(
                format!(
                    "The service {name} has router_options={role}, so a session ends when its server changes its role."
                ),
                USE_READWRITESPLIT,
            ),
            (other, _) => UnknownLayout::new(
                format!("The service {name} has router={other}, behind which no drain has been tried."),
                "Take the nodes out of that service for the time of the run.",
            ),
        })
    }

    /// A server that galeramon could make the master, although a service that writes lacks it. Without priorities that is any
    /// server: the lowest `wsrep_local_index` wins, and each restart draws those anew.
    fn heir_outside(&self, monitor: &Value, service: &Value) -> Option<UnknownLayout> {
        if !needs_master(service) || !self.servers_of(service).any(is_master) {
            return None;
        }
        let is_outranked = |outsider: &Value| {
            let own = priority(outsider);
            let comes_first = |member: &&Value| priority(member) > 0 && (own == 0 || priority(member) < own);
            // One of the members is out at a time.
            let has_two_before = self.servers_of(service).filter(comes_first).count() >= 2;
            parameter(monitor, "use_priority") == true && (own < 0 || has_two_before)
        };
        let outsider = self.servers_of(monitor).find(|it| !self.has_server(service, id(it)) && !is_outranked(it))?;
        let (outsider, monitor) = (id(outsider), id(monitor));
        Some(UnknownLayout::new(
            format!("The server {outsider} could become the master, and the service {} does not have it.", id(service)),
            format!(
                "Rule that out, at a quiet time because the monitor then chooses its master anew: maxctrl alter server {outsider} \
                 priority=-1; maxctrl alter monitor {monitor} use_priority=true"
            ),
        ))
    }
}
