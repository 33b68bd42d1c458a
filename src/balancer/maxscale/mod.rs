//! MaxScale, by its REST API.
//!
//! `PUT /v1/servers/NAME/set?state=drain` keeps new sessions away. The master's turn comes last: another server becomes the
//! master first (`master.rs`), which can move open sessions (`sessions.rs`). An empty server
//! goes into maintenance (`maintenance.rs`). `layout.rs` says on which layouts that is done at all.

mod layout;
mod maintenance;
mod master;
mod rest;
mod sessions;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use self::layout::Layout;
use self::master::Choice;
use self::rest::{HttpMethod, percent_encoded};
use super::password::Password;
use super::{
    Absence, Balancer, BalancerEntry, DownServer, Error, NodeView, Pending, SavedState, Standing, Traffic, Trouble,
    UnknownLayout, View, Watch,
};
use crate::plan::Failover;

/// How long a change may take to show: the monitor takes it up at its next tick (2 s by default).
const STATE_CHANGE_TIMEOUT: Duration = Duration::from_secs(10);
/// The interval at which MaxScale is polled for a change.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

pub(super) struct MaxScale {
    label: String,
    url: String,
    /// The user for basic authentication; without one the password is a bearer token.
    user: Option<String>,
    password: Arc<Password>,
    ca: Option<PathBuf>,
    /// Node name to server name.
    servers: BTreeMap<String, String>,
    timeout: Duration,
    /// The servers whose drain this process has begun, and which it has not put into maintenance.
    only_drained: Mutex<BTreeSet<String>>,
    /// By server: when the MaxScale had started that has it open. One that somebody has closed since is missing.
    seen_open: Mutex<BTreeMap<String, String>>,
}

/// What was found before a drain.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BeforeDrain {
    server: String,
    maintenance: bool,
    draining: bool,
    usable: bool,
    /// `Some` if the server was the master.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    master: Option<Choice>,
    /// The server was empty, and has gone into maintenance.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    shut: bool,
}

impl BeforeDrain {
    /// A sentence on the settings that the move of the master changes, if the server was the master.
    pub(super) fn describe_move(&self, label: &str) -> Option<String> {
        let commands = self.master.as_ref()?.undo_commands(&self.server).join("; ");
        Some(format!("{label} may keep the settings that moved its master. By hand: {commands}"))
    }
}

/// One server, as MaxScale shows it.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Server {
    name: String,
    /// `Master, Synced, Running`
    state: String,
    connections: u64,
    /// Connections that are kept in MaxScale's own pool.
    pooled: u64,
}

impl Server {
    fn read(data: &Value) -> Option<Self> {
        let attributes = data.get("attributes")?;
        let statistics = attributes.get("statistics")?;
        Some(Self {
            name: data.get("id")?.as_str()?.to_owned(),
            state: attributes.get("state")?.as_str()?.to_owned(),
            connections: statistics.get("connections")?.as_u64()?,
            pooled: statistics.get("persistent_connections").and_then(Value::as_u64).unwrap_or(0),
        })
    }

    fn has_state(&self, word: &str) -> bool {
        self.state.split(',').any(|part| part.trim().eq_ignore_ascii_case(word))
    }

    fn draining(&self) -> bool {
        self.has_state("Draining") || self.has_state("Drained")
    }

    fn in_maintenance(&self) -> bool {
        self.has_state("Maintenance")
    }

    fn blocks_new_sessions(&self) -> bool {
        self.draining() || self.in_maintenance()
    }

    fn standing(&self) -> Standing {
        match self {
            _ if self.has_state("Maintenance") => Standing::Maintenance,
            _ if self.draining() => Standing::Draining,
            _ if !self.has_state("Running") => Standing::Down,
            // With galeramon's `disable_master_role_setting` a node has no role.
            _ if self.has_state("Master") || self.has_state("Slave") || self.has_state("Synced") => Standing::Serving,
            _ => Standing::Down,
        }
    }
}

impl MaxScale {
    /// A MaxScale whose REST API is at `url`, without a slash at the end.
    pub(super) fn new(
        label: String,
        url: &str,
        settings: &crate::config::MaxScale,
        password: Arc<Password>,
        servers: BTreeMap<String, String>,
        timeout: Duration,
    ) -> Self {
        let user = settings.token.is_none().then(|| settings.user.clone());
        Self {
            label,
            url: url.to_owned(),
            user,
            password,
            ca: settings.ca.clone(),
            servers,
            timeout,
            only_drained: Mutex::default(),
            seen_open: Mutex::default(),
        }
    }

    fn error(&self, trouble: Trouble, message: impl Into<String>) -> Error {
        Error::new(trouble, &self.label, message)
    }

    async fn list(&self, kind: &str) -> Result<Vec<Value>, Error> {
        match self.get(&format!("/v1/{kind}")).await?["data"].take() {
            Value::Array(resources) => Ok(resources),
            _ => Err(self.unexpected_format(kind)),
        }
    }

    fn unexpected_format(&self, kind: &str) -> Error {
        self.error(Trouble::Unreachable, format!("MaxScale's list of {kind} has an unexpected format."))
    }

    /// MaxScale's own resource is read first, so the servers are never those of an earlier start than it names.
    async fn layout(&self) -> Result<Layout, Error> {
        Ok(Layout {
            core: self.get("/v1/maxscale").await?["data"].take(),
            servers: self.list("servers").await?,
            monitors: self.list("monitors").await?,
            services: self.list("services").await?,
        })
    }

    async fn servers(&self) -> Result<Vec<Server>, Error> {
        self.read_servers(&self.list("servers").await?)
    }

    fn read_servers(&self, resources: &[Value]) -> Result<Vec<Server>, Error> {
        resources.iter().map(Server::read).collect::<Option<_>>().ok_or_else(|| self.unexpected_format("servers"))
    }

    fn find<'a>(&self, node: &str, servers: &'a [Server]) -> Result<&'a Server, Error> {
        let name = self.servers.get(node).map_or(node, String::as_str);
        servers.iter().find(|server| server.name == name).ok_or_else(|| {
            let known: Vec<&str> = servers.iter().map(|server| &*server.name).collect();
            self.error(
                Trouble::Settings,
                format!("MaxScale has no server `{name}` (node {node}). It has: {}.", known.join(", ")),
            )
            .hint("Name it in `servers` of the balancer: servers = { node = \"server\" }.")
        })
    }

    async fn view(&self) -> Result<View, Error> {
        let layout = self.layout().await?;
        let servers = self.read_servers(&layout.servers)?;
        self.note_open_servers(&layout);
        let (mut nodes, mut last, mut notes) = (Vec::new(), Vec::new(), Vec::new());
        for node in self.servers.keys() {
            let server = self.find(node, &servers)?;
            if server.has_state("Master") {
                last.push(node.clone());
                notes.push(format!("{node} is the master, so it comes last. Another server becomes the master first."));
            }
            let place = BalancerEntry {
                name: server.name.clone(),
                standing: server.standing(),
                status: server.state.clone(),
                weight: None,
                sessions: Some(server.connections),
                errors: None,
            };
            nodes.push(NodeView::of(node, vec![place]));
        }
        notes
            .extend(self.unknown_in(&layout).map(|it| format!("No node can be drained. {} {}", it.setting, it.remedy)));
        let node_of =
            |server: &str| self.servers.iter().find(|(_, name)| *name == server).map(|(node, _)| node.clone());
        let services = layout.describe_services(|server| node_of(server).unwrap_or_else(|| format!("server {server}")));
        // MaxScale may serve further clusters.
        let is_beside_nodes = |server: &Server| {
            let monitor_of = |name: &str| layout.monitor_of(name).map(layout::id);
            node_of(&server.name).is_none()
                && self.servers.values().any(|node| monitor_of(node) == monitor_of(&server.name))
        };
        let down = servers.iter().filter(|it| it.has_state("Down") && is_beside_nodes(it));
        let down = down.map(|it| DownServer { name: it.name.clone(), is_unused: false }).collect();
        Ok(View {
            balancer: self.label.clone(),
            kind: "maxscale",
            nodes,
            monitors: layout.own_users(),
            last,
            notes,
            down,
            services,
            donors: layout.donors(self.servers.values()),
        })
    }

    fn unknown_in(&self, layout: &Layout) -> Option<UnknownLayout> {
        self.servers.values().filter(|name| layout.server(name).is_some()).find_map(|name| layout.unknown_around(name))
    }

    async fn check_usable(&self) -> Result<View, Error> {
        // A user of type `basic` may look and not touch; that would show only at the first drain.
        if let Some(user) = &self.user {
            let answer = self.request(HttpMethod::Get, &format!("/v1/users/inet/{user}")).await?;
            if answer.body.pointer("/data/attributes/account").and_then(Value::as_str) == Some("basic") {
                return Err(self
                    .error(Trouble::Forbidden, format!("MaxScale's user {user} is of type basic, which may only read."))
                    .hint("Draining needs one of type admin (maxctrl create user NAME PASSWORD --type=admin)."));
            }
        }
        self.view().await
    }

    async fn capture_before_drain(&self, node: &str) -> Result<BeforeDrain, Error> {
        let layout = self.layout().await?;
        let servers = self.read_servers(&layout.servers)?;
        let server = self.find(node, &servers)?;
        let master = server.has_state("Master") && !server.blocks_new_sessions();
        self.only_drained().insert(server.name.clone());
        Ok(BeforeDrain {
            shut: false,
            master: if master { Choice::of(&layout, &server.name) } else { None },
            server: server.name.clone(),
            maintenance: server.has_state("Maintenance"),
            draining: server.draining(),
            usable: server.standing().is_usable(),
        })
    }

    async fn server(&self, found: &BeforeDrain) -> Result<Server, Error> {
        self.server_among(self.servers().await?, found)
    }

    fn server_among(&self, servers: Vec<Server>, found: &BeforeDrain) -> Result<Server, Error> {
        servers.into_iter().find(|server| server.name == found.server).ok_or_else(|| {
            self.error(Trouble::Settings, format!("MaxScale has no server `{}` any more.", found.server))
        })
    }

    async fn set_drain(&self, found: &BeforeDrain) -> Result<(), Error> {
        let server = self.server(found).await?;
        if server.blocks_new_sessions() {
            return Ok(());
        }
        if server.has_state("Master") && found.shut {
            // MaxScale has forgotten the maintenance. A master cannot be drained, but it can go back there.
            return self.change_server_state("set", "maintenance", found, Server::in_maintenance).await;
        }
        if server.has_state("Master") {
            let Some(choice) = &found.master else {
                let text = format!("{} has just become MaxScale's master, which cannot be drained.", server.name);
                return Err(self
                    .error(Trouble::Refused, text)
                    .hint("Try again: another server becomes the master first."));
            };
            self.move_master(&server.name, choice).await?;
        }
        // What was found in maintenance and has lost it goes back there, which keeps new sessions away as well.
        let state = if found.maintenance { "maintenance" } else { "drain" };
        self.change_server_state("set", state, found, Server::blocks_new_sessions).await
    }

    async fn change_server_state(
        &self,
        verb: &str,
        state: &str,
        found: &BeforeDrain,
        shown: impl Fn(&Server) -> bool,
    ) -> Result<(), Error> {
        let path = format!("/v1/servers/{}/{verb}?state={state}", percent_encoded(&found.server));
        self.change(HttpMethod::Put, &path).await?;
        let started = tokio::time::Instant::now();
        loop {
            let server = self.server(found).await?;
            if shown(&server) {
                return Ok(());
            }
            if started.elapsed() > STATE_CHANGE_TIMEOUT {
                return Err(self.error(
                    Trouble::NotObeyed,
                    format!(
                        "MaxScale reported success for {verb} {state} on {}, but still shows `{}`.",
                        found.server, server.state
                    ),
                ));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    async fn read_sessions(&self, found: &BeforeDrain) -> Result<Watch, Error> {
        let layout = self.layout().await?;
        self.note_open_servers(&layout);
        let server = self.server_among(self.read_servers(&layout.servers)?, found)?;
        let mut notes = Vec::new();
        if server.pooled > 0 {
            notes.push(format!(
                "MaxScale keeps {} connection(s) to the node in its own pool (persistpoolmax).",
                server.pooled
            ));
        }
        Ok(Watch { holds: server.blocks_new_sessions(), sessions: Some(server.connections), notes, ..Watch::default() })
    }

    /// The master's settings are put back even if its state cannot be.
    async fn put_back(&self, found: &BeforeDrain) -> Result<(), Error> {
        let (server, label) = (&found.server, &self.label);
        let state = self.put_state_back(found).await.map_err(|error| {
            let state = if found.maintenance || found.draining { "as it was" } else { "in service" };
            error.left(format!(
                "{server} in {label} is not {state}: maxctrl clear server {server} drain; maxctrl clear server {server} maintenance"
            ))
        });
        if let Ok(layout) = self.layout().await {
            self.note_open_servers(&layout);
        }
        let Some(choice) = &found.master else { return state };
        let Err(error) = self.restore_choice(server, choice).await else { return state };
        let mut error = state.err().unwrap_or(error);
        error.left.extend(found.describe_move(label));
        Err(error)
    }

    async fn why_not_back(&self, found: &BeforeDrain) -> Result<Option<String>, Error> {
        let server = self.server(found).await?;
        Ok((found.usable && !server.standing().is_usable()).then(|| format!("{} is {}", server.name, server.state)))
    }

    fn before_drain<'a>(&self, saved: &'a SavedState) -> Result<&'a BeforeDrain, Error> {
        match saved {
            SavedState::Maxscale(found) => Ok(found),
            _ => Err(super::kind_mismatch_error(&self.label)),
        }
    }
}

impl Balancer for MaxScale {
    fn label(&self) -> &str {
        &self.label
    }

    fn traffic(&self) -> Pending<'_, Option<Traffic>> {
        Box::pin(async {
            let (servers, mut connections, mut failover) = (self.servers().await?, BTreeMap::new(), None);
            for node in self.servers.keys() {
                let server = self.find(node, &servers)?;
                connections.insert(node.clone(), server.connections + server.pooled);
                if server.has_state("Master") {
                    failover = Some(Failover { active: node.clone(), ranking: Vec::new() });
                }
            }
            Ok(Some(Traffic {
                connections: Some(connections),
                failover,
                shares_connections: false,
                follows_roles: true,
            }))
        })
    }

    fn moves_open_sessions<'a>(&'a self, node: &'a str, absence: Absence) -> Pending<'a, Option<String>> {
        Box::pin(self.why_sessions_move(node, absence))
    }

    fn check(&self) -> Pending<'_, View> {
        Box::pin(self.check_usable())
    }

    fn observe(&self) -> Pending<'_, View> {
        Box::pin(self.view())
    }

    fn unknown_layout(&self) -> Pending<'_, Option<UnknownLayout>> {
        Box::pin(async { Ok(self.unknown_in(&self.layout().await?)) })
    }

    fn is_shut<'a>(&'a self, _node: &'a str, saved: &'a SavedState) -> Pending<'a, bool> {
        Box::pin(async move { self.is_closed_by_restart(self.before_drain(saved)?).await })
    }

    fn remember<'a>(&'a self, node: &'a str) -> Pending<'a, SavedState> {
        Box::pin(async move { Ok(SavedState::Maxscale(self.capture_before_drain(node).await?)) })
    }

    fn drain<'a>(&'a self, _node: &'a str, saved: &'a SavedState) -> Pending<'a, ()> {
        Box::pin(async move { self.set_drain(self.before_drain(saved)?).await })
    }

    fn watch<'a>(&'a self, _node: &'a str, saved: &'a SavedState) -> Pending<'a, Watch> {
        Box::pin(async move { self.read_sessions(self.before_drain(saved)?).await })
    }

    fn shut<'a>(&'a self, _node: &'a str, saved: &'a SavedState) -> Pending<'a, Option<SavedState>> {
        Box::pin(async move { Ok(self.enter_maintenance(self.before_drain(saved)?).await?.map(SavedState::Maxscale)) })
    }

    fn admit<'a>(&'a self, _node: &'a str, saved: &'a SavedState) -> Pending<'a, ()> {
        Box::pin(async move { self.put_back(self.before_drain(saved)?).await })
    }

    fn missing<'a>(&'a self, _node: &'a str, saved: &'a SavedState) -> Pending<'a, Option<String>> {
        Box::pin(async move { self.why_not_back(self.before_drain(saved)?).await })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn states_are_read_word_by_word() {
        for (state, standing, away) in [
            ("Master, Synced, Running", Standing::Serving, false),
            ("Slave, Synced, Running", Standing::Serving, false),
            ("Draining, Slave, Synced, Running", Standing::Draining, true),
            ("Drained, Slave, Synced, Running", Standing::Draining, true),
            ("Maintenance, Synced, Running", Standing::Maintenance, true),
            ("Synced, Running", Standing::Serving, false),
            ("Running", Standing::Down, false),
            ("Down", Standing::Down, false),
        ] {
            let server = Server { name: "n".into(), state: state.into(), connections: 0, pooled: 0 };
            assert_eq!((server.standing(), server.blocks_new_sessions()), (standing, away), "{state}");
        }
    }
}
