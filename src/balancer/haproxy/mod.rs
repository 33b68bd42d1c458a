//! HAProxy, by its runtime API.
//!
//! A node is drained with `set server ... state drain` in every backend in which it stands. Three things undo that
//! silently, and each is dealt with here: an agent check that answers `ready` (the agent is switched off for
//! as long as the drain lasts), a reload (the new process starts from its configuration: the drain is set again, and
//! the sessions that stay with the old process are counted through the master's socket where that is what the
//! configuration names), and a person (who is not overruled on the way back).
//!
//! A drain lets persistent sessions through (`management.txt`, `set server`): those of a stick table, whose entries
//! for the node are therefore cleared (`sticky`), and those of `use-server` rules and cookies, against which the empty
//! node goes into maintenance (`shut`).

mod discover;
mod failover;
mod maintenance;
mod socket;
mod sticky;
mod tables;

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

pub(super) use discover::{recognise, sockets};
use socket::Socket;
use tables::{Server, admin};

use super::{
    Balancer, BalancerEntry, DownServer, Error, NodeView, Pending, Route, SavedState, Service, Standing, Traffic,
    Trouble, View, Watch,
};
use crate::config::Address;

#[derive(Clone, Debug)]
pub(super) struct HaProxy {
    label: String,
    socket: Socket,
    backends: Vec<String>,
    /// Node name to server name.
    servers: BTreeMap<String, String>,
}

/// What was found of one node before its drain.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BeforeDrain {
    servers: Vec<FoundServer>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct FoundServer {
    backend: String,
    /// As the configuration names it.
    server: String,
    /// Bits of `srv_admin_state`.
    admin: u32,
    /// The agent check was enabled.
    agent: bool,
    /// The server took new sessions, at least as a backup.
    usable: bool,
    /// The server's weight. Also 0 where a weight that we set would not last, and in state saved by an earlier version of this
    /// program.
    #[serde(default)]
    weight: u64,
    /// `weight` was the configured weight, so the server gets back whatever weight is configured when the drain ends.
    #[serde(default)]
    configured: bool,
    /// We have put it into maintenance since, in the process with this number.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    shut: Option<u32>,
}

impl FoundServer {
    fn now(server: &Server, name: &str) -> Self {
        Self {
            backend: server.backend.clone(),
            server: name.to_owned(),
            admin: server.admin,
            agent: server.agent,
            usable: standing(server).is_usable(),
            weight: if server.weighed_by_dns { 0 } else { server.weight },
            configured: server.weight == server.initial_weight,
            shut: None,
        }
    }

    /// The state that keeps new sessions away: what was found in maintenance stays in maintenance.
    fn drain_state(&self) -> &'static str {
        if self.admin & admin::FORCED_MAINTENANCE != 0 { "maint" } else { "drain" }
    }

    fn find_in<'a>(&self, servers: &'a [Server]) -> Option<&'a Server> {
        servers.iter().find(|server| server.backend == self.backend && server.is_named(&self.server))
    }
}

/// The process of a HAProxy that a command is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Process {
    /// The one behind the socket.
    Direct,
    /// The current worker of a master.
    Worker,
    /// A worker that a reload has replaced, by its process id.
    Old(u32),
}

impl Process {
    fn prefix(self) -> String {
        match self {
            Self::Direct => String::new(),
            Self::Worker => "@1 ".into(),
            Self::Old(pid) => format!("@!{pid} "),
        }
    }
}

impl HaProxy {
    /// A HAProxy at `address`, with the nodes in `backends` under the names of `servers` (node to server).
    pub(super) fn new(
        label: String,
        address: Address,
        backends: Vec<String>,
        servers: BTreeMap<String, String>,
        timeout: Duration,
    ) -> Self {
        Self { socket: Socket::new(address, label.clone(), timeout), label, backends, servers }
    }

    /// The process that has the configuration, and those that a reload left behind.
    async fn processes(&self) -> Result<(Process, Vec<u32>), Error> {
        // Only a master knows the command.
        Ok(match tables::old_workers(&self.socket.ask("show proc").await?) {
            Some(old) => (Process::Worker, old),
            None => (Process::Direct, Vec::new()),
        })
    }

    async fn read(&self, process: Process) -> Result<Vec<Server>, Error> {
        let prefix = process.prefix();
        let state = self.socket.ask(&format!("{prefix}show servers state")).await?;
        let stat = self.socket.ask(&format!("{prefix}show stat")).await?;
        tables::servers(&state, &stat).ok_or_else(|| {
            let said = [&state, &stat].map(|text| text.lines().next().unwrap_or("nothing").to_owned());
            self.error(
                Trouble::Unreachable,
                format!("HAProxy's tables of servers could not be read; it said `{}` and `{}`.", said[0], said[1]),
            )
        })
    }

    /// The system's number of a process.
    async fn pid(&self, process: Process) -> Result<Option<u32>, Error> {
        let info = self.socket.ask(&format!("{}show info", process.prefix())).await?;
        Ok(info.lines().find_map(|line| line.strip_prefix("Pid: ")?.trim().parse().ok()))
    }

    /// The servers of the process that has the configuration.
    async fn current_servers(&self) -> Result<(Process, Vec<u32>, Vec<Server>), Error> {
        let (process, old) = self.processes().await?;
        let servers = self.read(process).await?;
        Ok((process, old, servers))
    }

    /// What the configuration calls the node's servers.
    fn name_of<'a>(&'a self, node: &'a str) -> &'a str {
        self.servers.get(node).map_or(node, String::as_str)
    }

    /// The places of `node`, in the order of the configured backends.
    fn servers_of_node<'a>(&self, node: &str, servers: &'a [Server]) -> Result<Vec<&'a Server>, Error> {
        let name = self.name_of(node);
        let mut places = Vec::new();
        for backend in &self.backends {
            if !servers.iter().any(|server| server.backend == *backend) {
                let mut known: Vec<&str> = servers.iter().map(|server| &*server.backend).collect();
                known.dedup();
                return Err(self.error(
                    Trouble::Settings,
                    format!("HAProxy has no backend `{backend}` with servers. It has: {}.", known.join(", ")),
                ));
            }
            places.extend(servers.iter().filter(|server| server.backend == *backend && server.is_named(name)));
        }
        if places.is_empty() {
            // After a reload the places of a `server-template` are empty until DNS has answered.
            let is_waiting = |server: &Server| {
                self.backends.contains(&server.backend) && server.by_dns && server.address.starts_with("-:")
            };
            let trouble = if servers.iter().any(is_waiting) { Trouble::Unreachable } else { Trouble::Settings };
            let known: Vec<&str> =
                servers.iter().filter(|s| self.backends.contains(&s.backend)).map(|server| &*server.name).collect();
            return Err(self
                .error(
                    trouble,
                    format!(
                        "HAProxy has no server `{name}` (node {node}) in {}. It has: {}.",
                        self.backends.join(", "),
                        known.join(", ")
                    ),
                )
                .hint("Name it in `servers` of the balancer: servers = { node = \"server\" }."));
        }
        if let Some(place) = places.iter().find(|place| place.by_dns && place.name == name) {
            return Err(self
                .error(
                    Trouble::Settings,
                    format!(
                        "HAProxy gets the address of {}/{name} from DNS: it is {} now, and may be another node after a reload.",
                        place.backend, place.address
                    ),
                )
                .hint("Name the nodes by their addresses: servers = { node = \"ADDRESS:PORT\" }."));
        }
        if let Some(stray) = servers.iter().find(|server| {
            places.iter().any(|place| place.address == server.address)
                && !places.iter().any(|place| place.backend == server.backend && place.name == server.name)
                && !server.address.starts_with("-:")
        }) {
            return Err(self
                .error(
                    Trouble::Settings,
                    format!(
                        "Node {node} is also in HAProxy as {}/{} ({}), which the configuration does not name; a drain \
                         would leave sessions there.",
                        stray.backend, stray.name, stray.address
                    ),
                )
                .hint("Add the backend to `backend` of this balancer. Where the server's name differs, name the nodes by their addresses: \
                       servers = { node = \"ADDRESS:PORT\" }."));
        }
        Ok(places)
    }

    fn view(&self, servers: &[Server], old: &[u32]) -> Result<View, Error> {
        let nodes = self
            .servers
            .keys()
            .map(|node| {
                Ok(NodeView::of(node, self.servers_of_node(node, servers)?.into_iter().map(balancer_entry).collect()))
            })
            .collect::<Result<_, Error>>()?;
        let mut notes = match old.len() {
            0 => Vec::new(),
            n => vec![format!("{n} old worker(s) of an earlier reload still run and may hold sessions.")],
        };
        notes.extend(self.backends.iter().filter_map(|backend| self.second_writers_warning(backend, servers)));
        let is_down = |server: &&Server| {
            let is_node = self.servers.keys().any(|node| self.is_server_of_node(node, server));
            // A free place of a `server-template` has no address.
            let is_other = self.backends.contains(&server.backend) && !is_node && !server.address.starts_with("-:");
            is_other && !standing(server).is_usable()
        };
        let down = servers.iter().filter(is_down);
        let down =
            down.map(|it| DownServer { name: it.name.clone(), is_unused: !it.has_answered && !it.backup }).collect();
        Ok(View {
            balancer: self.label.clone(),
            kind: "haproxy",
            nodes,
            monitors: Vec::new(),
            last: Vec::new(),
            notes,
            down,
            services: self.backends.iter().map(|backend| self.service(backend, servers)).collect(),
            donors: Default::default(),
        })
    }

    fn service(&self, backend: &str, servers: &[Server]) -> Service {
        let usable = servers.iter().filter(|server| server.backend == backend && standing(server).is_usable());
        let node_of = |server: &Server| self.servers.keys().find(|node| self.is_server_of_node(node, server)).cloned();
        let serving = usable.map(|server| node_of(server).unwrap_or_else(|| server.full_name())).collect();
        Service { name: format!("backend {backend}"), serving, ..Service::default() }
    }

    /// Sends a command that changes something. Blank is success; every other answer is an error.
    async fn send_change(&self, process: Process, command: &str) -> Result<(), Error> {
        tracing::info!(balancer = self.label, command, "HAProxy command");
        let answer = self.socket.ask(&format!("{}{command}", process.prefix())).await?;
        let answer = answer.trim();
        let trouble = match answer {
            "" => return Ok(()),
            _ if answer.starts_with("Permission denied") => return Err(self.forbidden_error("lower than admin")),
            _ if answer.starts_with("No such") => Trouble::Settings,
            _ => Trouble::NotObeyed,
        };
        Err(self.error(trouble, format!("HAProxy refused `{command}`: {answer}")))
    }

    fn forbidden_error(&self, level: &str) -> Error {
        self.error(
            Trouble::Forbidden,
            format!("The HAProxy socket has the access level `{level}`; draining needs `admin`."),
        )
        .hint("In haproxy.cfg: stats socket PATH mode 660 level admin. Then reload HAProxy.")
    }

    fn error(&self, trouble: Trouble, message: String) -> Error {
        Error::new(trouble, &self.label, message)
    }

    fn before_drain<'a>(&self, saved: &'a SavedState) -> Result<&'a BeforeDrain, Error> {
        match saved {
            SavedState::Haproxy(found) => Ok(found),
            _ => Err(super::kind_mismatch_error(&self.label)),
        }
    }

    async fn check_level(&self, process: Process) -> Result<(), Error> {
        let level = self.socket.ask(&format!("{}show cli level", process.prefix())).await?;
        if level.trim() == "admin" {
            Ok(())
        } else {
            Err(self.forbidden_error(level.lines().next().unwrap_or("unknown")))
        }
    }

    async fn capture_before_drain(&self, node: &str) -> Result<BeforeDrain, Error> {
        let (_, _, servers) = self.current_servers().await?;
        let places = self.servers_of_node(node, &servers)?;
        Ok(BeforeDrain {
            servers: places.into_iter().map(|server| FoundServer::now(server, self.name_of(node))).collect(),
        })
    }

    /// A place that was drained but not saved would never be put back in rotation.
    async fn with_new_servers(&self, node: &str, found: &BeforeDrain) -> Result<BeforeDrain, Error> {
        let (_, _, servers) = self.current_servers().await?;
        let places = self.servers_of_node(node, &servers)?;
        let new = places.into_iter().filter(|server| found.of(server).is_none());
        let new = new.map(|server| FoundServer::now(server, self.name_of(node)));
        Ok(BeforeDrain { servers: found.servers.iter().cloned().chain(new).collect() })
    }

    async fn set_drain(&self, node: &str, found: &BeforeDrain) -> Result<(), Error> {
        let (process, _, servers) = self.current_servers().await?;
        for server in self.servers_of_node(node, &servers)? {
            let name = server.full_name();
            // First the agent: one that answers `ready` ends a drain and a maintenance alike.
            if server.agent {
                self.send_change(process, &format!("disable agent {name}")).await?;
            }
            let state = found.of(server).map_or("drain", FoundServer::drain_state);
            if !blocks_new_sessions(server) {
                self.send_change(process, &format!("set server {name} state {state}")).await?;
            }
        }
        self.unstick(process, node, &servers).await?;
        let (_, _, servers) = self.current_servers().await?;
        for server in self.servers_of_node(node, &servers)? {
            if !blocks_new_sessions(server) || server.agent {
                return Err(self.error(
                    Trouble::NotObeyed,
                    format!(
                        "HAProxy reported no error for the drain of {}/{}, but shows it as {} (admin state {}, agent \
                         {}).",
                        server.backend,
                        server.name,
                        server.status,
                        server.admin,
                        if server.agent { "on" } else { "off" }
                    ),
                ));
            }
        }
        Ok(())
    }

    /// Drains the servers that were there at the beginning, whatever a reload has brought beside them.
    async fn drain_known(&self, found: &BeforeDrain) -> Result<(), Error> {
        let (process, _, servers) = self.current_servers().await?;
        for was in &found.servers {
            if let Some(is) = was.find_in(&servers).filter(|is| !blocks_new_sessions(is)) {
                self.send_change(
                    process,
                    &format!("set server {}/{} state {}", is.backend, is.name, was.drain_state()),
                )
                .await?;
            }
        }
        Ok(())
    }

    /// A server that closes its end leaves a session that lasts until its client notices, or `timeout client` ends it.
    async fn end_sessions_of(&self, node: &str) -> Result<(), Error> {
        let command = |server: &Server| format!("shutdown sessions server {}/{}", server.backend, server.name);
        let (process, old, servers) = self.current_servers().await?;
        for server in self.servers_of_node(node, &servers)? {
            self.send_change(process, &command(server)).await?;
        }
        for process in old.into_iter().map(Process::Old) {
            // It may end in between.
            let servers = self.read(process).await.unwrap_or_default();
            for server in servers.iter().filter(|server| self.is_server_of_node(node, server)) {
                if let Err(error) = self.send_change(process, &command(server)).await {
                    tracing::warn!("{error}");
                }
            }
        }
        Ok(())
    }

    /// Whether a server of any process is the node's. One that a reload has taken out of the configuration is known to the old one.
    fn is_server_of_node(&self, node: &str, server: &Server) -> bool {
        self.backends.contains(&server.backend) && server.is_named(self.name_of(node))
    }

    async fn read_sessions(&self, node: &str) -> Result<Watch, Error> {
        let (process, old, servers) = self.current_servers().await?;
        let places = self.servers_of_node(node, &servers)?;
        let stuck = self.stick_entries_of(process, node, &servers).await?;
        let mut watch = Watch {
            holds: places.iter().all(|server| blocks_new_sessions(server) && !server.agent) && stuck.is_empty(),
            sessions: Some(places.iter().map(|server| server.sessions).sum()),
            begun: Some(places.iter().map(|server| server.begun).sum()),
            ..Watch::default()
        };
        watch.notes.extend(stuck.iter().map(ToString::to_string));
        for pid in old {
            // An old worker may end between the list and the question: then it holds no session any more.
            let sessions = match self.read(Process::Old(pid)).await {
                Ok(servers) => {
                    let places = servers.iter().filter(|server| self.is_server_of_node(node, server));
                    Some(places.map(|server| server.sessions).sum())
                }
                Err(_) if !self.processes().await?.1.contains(&pid) => Some(0),
                Err(_) => None,
            };
            match sessions {
                Some(0) => {}
                Some(n) => watch.notes.push(format!("Worker {pid}, replaced by a reload, holds {n} session(s).")),
                None => watch.notes.push(format!("Worker {pid}, replaced by a reload, does not answer.")),
            }
            watch.sessions = watch.sessions.zip(sessions).map(|(sum, n)| sum + n);
        }
        Ok(watch)
    }
}

impl BeforeDrain {
    fn of(&self, server: &Server) -> Option<&FoundServer> {
        self.servers.iter().find(|found| found.backend == server.backend && server.is_named(&found.server))
    }
}

fn blocks_new_sessions(server: &Server) -> bool {
    server.admin & (admin::DRAIN | admin::MAINTENANCE) != 0
}

fn standing(server: &Server) -> Standing {
    match server {
        _ if server.admin & admin::MAINTENANCE != 0 => Standing::Maintenance,
        _ if server.admin & admin::DRAIN != 0 => Standing::Draining,
        // 0 is stopped, 3 is stopping (404 of a check with disable-on-404).
        _ if server.operational == 0 => Standing::Down,
        _ if server.operational == 3 || server.weight == 0 => Standing::Draining,
        _ if server.backup => Standing::Backup,
        _ => Standing::Serving,
    }
}

fn balancer_entry(server: &Server) -> BalancerEntry {
    BalancerEntry {
        name: server.full_name(),
        standing: standing(server),
        status: server.status.clone(),
        weight: Some(server.weight),
        sessions: Some(server.sessions),
        errors: Some(server.errors),
    }
}

impl Balancer for HaProxy {
    fn label(&self) -> &str {
        &self.label
    }

    fn routes<'a>(&'a self, node: &'a str) -> Pending<'a, Vec<Route>> {
        Box::pin(self.read_routes(node))
    }

    fn uses_spares<'a>(&'a self, node: &'a str, backend: &'a str) -> Pending<'a, bool> {
        Box::pin(self.try_spares(node, backend))
    }

    fn hand_over<'a>(&'a self, from: &'a str, to: &'a str) -> Pending<'a, ()> {
        Box::pin(self.move_stuck_sessions(from, to))
    }

    fn traffic(&self) -> Pending<'_, Option<Traffic>> {
        Box::pin(async { self.read_traffic().await.map(Some) })
    }

    fn check(&self) -> Pending<'_, View> {
        Box::pin(async move {
            let (process, old, servers) = self.current_servers().await?;
            self.check_level(process).await?;
            self.view(&servers, &old)
        })
    }

    fn observe(&self) -> Pending<'_, View> {
        Box::pin(async move {
            let (_, old, servers) = self.current_servers().await?;
            self.view(&servers, &old)
        })
    }

    fn remember<'a>(&'a self, node: &'a str) -> Pending<'a, SavedState> {
        Box::pin(async move { Ok(SavedState::Haproxy(self.capture_before_drain(node).await?)) })
    }

    fn extend<'a>(&'a self, node: &'a str, saved: &'a SavedState) -> Pending<'a, SavedState> {
        Box::pin(async move { Ok(SavedState::Haproxy(self.with_new_servers(node, self.before_drain(saved)?).await?)) })
    }

    fn drain<'a>(&'a self, node: &'a str, saved: &'a SavedState) -> Pending<'a, ()> {
        Box::pin(async move { self.set_drain(node, self.before_drain(saved)?).await })
    }

    fn end_sessions<'a>(&'a self, node: &'a str) -> Pending<'a, ()> {
        Box::pin(self.end_sessions_of(node))
    }

    fn watch<'a>(&'a self, node: &'a str, saved: &'a SavedState) -> Pending<'a, Watch> {
        Box::pin(async move {
            let seen = self.read_sessions(node).await;
            if seen.as_ref().is_err_and(|error| error.trouble == Trouble::Settings) {
                self.drain_known(self.before_drain(saved)?).await?;
            }
            seen
        })
    }

    fn shut<'a>(&'a self, _node: &'a str, saved: &'a SavedState) -> Pending<'a, Option<SavedState>> {
        Box::pin(async move { Ok(self.enter_maintenance(self.before_drain(saved)?).await?.map(SavedState::Haproxy)) })
    }

    fn is_shut<'a>(&'a self, _node: &'a str, saved: &'a SavedState) -> Pending<'a, bool> {
        Box::pin(async move { self.has_inherited_mark(self.before_drain(saved)?).await })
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
    fn what_the_administrative_bits_mean() {
        for (admin, expected) in [
            (0, Standing::Serving),
            (0x04, Standing::Serving),
            (0x40, Standing::Serving),
            (0x05, Standing::Maintenance),
            (0x60, Standing::Maintenance),
            (0x48, Standing::Draining),
        ] {
            let server = Server { admin, operational: 2, weight: 1, ..Server::default() };
            assert_eq!(
                (standing(&server), blocks_new_sessions(&server)),
                (expected, expected != Standing::Serving),
                "{admin}"
            );
        }
    }
}
