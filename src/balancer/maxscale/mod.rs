//! MaxScale, by its REST API.
//!
//! `PUT /v1/servers/NAME/set?state=drain` keeps new sessions away. The master's turn comes last: another server becomes the
//! master first (`master.rs`), which can move open sessions (`sessions.rs`). An empty server
//! goes into maintenance (`maintenance.rs`).

mod maintenance;
mod master;
mod sessions;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use secrecy::{ExposeSecret, SecretString};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use ureq::tls::{RootCerts, TlsConfig};

use self::master::Choice;
use super::https::{agent, certificates};
use super::password::Password;
use super::{
    Absence, Balancer, BalancerEntry, DownServer, Error, NodeView, Pending, SavedState, Standing, Traffic, Trouble,
    View, Watch,
};
use crate::plan::Failover;

/// How long a change may take to show: the monitor takes it up at its next tick (2 s by default).
const STATE_CHANGE_TIMEOUT: Duration = Duration::from_secs(10);
/// The interval at which MaxScale is polled for a change.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// How long a MaxScale may take to fetch the shared configuration: three times the default `config_sync_interval`.
const CONFIG_SYNC_TIMEOUT: Duration = Duration::from_secs(15);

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

/// One server, as MaxScale shows it.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Server {
    name: String,
    /// `Master, Synced, Running`
    state: String,
    connections: u64,
    /// Connections that are kept in MaxScale's own pool.
    pooled: u64,
    /// The user with which MaxScale checks this server (`monitoruser`), if it is not the monitor's.
    monitor: Option<String>,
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
            monitor: attributes.pointer("/parameters/monitoruser").and_then(Value::as_str).map(str::to_owned),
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

/// What is asked of the REST API.
#[derive(Clone)]
enum HttpMethod {
    Get,
    Put,
    Patch(Value),
}

struct HttpResponse {
    status: u16,
    body: Value,
}

impl HttpResponse {
    /// Whether a change was refused because a MaxScale with the same `config_sync_cluster` has made one first.
    fn is_out_of_sync(&self) -> bool {
        let mut details = self.body["errors"].as_array().into_iter().flatten().filter_map(|it| it["detail"].as_str());
        details.any(|detail| detail.contains("Configuration conflict"))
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
        }
    }

    fn error(&self, trouble: Trouble, message: impl Into<String>) -> Error {
        Error::new(trouble, &self.label, message)
    }

    fn agent(&self) -> Result<ureq::Agent, Error> {
        let mut tls = TlsConfig::builder();
        if let Some(path) = &self.ca {
            let unreadable = |error: String| {
                self.error(
                    Trouble::Settings,
                    format!("The certificate authority {} cannot be read: {error}.", path.display()),
                )
            };
            let pem = std::fs::read(path).map_err(|error| unreadable(error.to_string()))?;
            tls = tls.root_certs(RootCerts::new_with_certs(&certificates(&pem).map_err(unreadable)?));
        }
        Ok(agent(tls, self.timeout))
    }

    async fn request(&self, verb: HttpMethod, path: &str) -> Result<HttpResponse, Error> {
        let agent = self.agent()?;
        let who = self.user.as_deref().unwrap_or("the token");
        let password = self.password.get(&self.label, who).await?;
        let authorization = match (&self.user, &password) {
            (None, Some(token)) => format!("Bearer {}", token.expose_secret()),
            (user, password) => format!(
                "Basic {}",
                BASE64_STANDARD.encode(format!(
                    "{}:{}",
                    user.as_deref().unwrap_or_default(),
                    password.as_ref().map_or("", ExposeSecret::expose_secret)
                ))
            ),
        };
        let authorization = SecretString::from(authorization);
        let url = format!("{}{path}", self.url);
        tracing::info!(balancer = self.label, change = !matches!(verb, HttpMethod::Get), url, "MaxScale request");
        let sent = url.clone();
        let answer = tokio::task::spawn_blocking(move || {
            let secret = authorization.expose_secret();
            let mut response = match verb {
                HttpMethod::Get => agent.get(&sent).header("Authorization", secret).call()?,
                HttpMethod::Put => agent.put(&sent).header("Authorization", secret).send_empty()?,
                HttpMethod::Patch(body) => agent
                    .patch(&sent)
                    .header("Authorization", secret)
                    .content_type("application/json")
                    .send(body.to_string())?,
            };
            let text = response.body_mut().read_to_string()?;
            Ok::<_, ureq::Error>((response.status().as_u16(), text))
        })
        .await
        .map_err(|error| self.error(Trouble::Unreachable, format!("The request to {url} failed: {error}.")))?;
        let (status, text) = answer.map_err(|error| {
            self.error(Trouble::Unreachable, format!("MaxScale's REST API did not answer at {url}: {error}."))
                .hint("Check `address`. If the certificate is not trusted, set `ca` to the certificate authority.")
        })?;
        if status == 401 || status == 403 {
            let hint =
                "Draining needs an administrator of the REST API (maxctrl create user NAME PASSWORD --type=admin).";
            return Err(self
                .error(Trouble::Forbidden, format!("MaxScale did not accept {who} for {url} (status {status})."))
                .hint(hint));
        }
        Ok(HttpResponse { status, body: serde_json::from_str(&text).unwrap_or(Value::Null) })
    }

    async fn get(&self, path: &str) -> Result<Value, Error> {
        let answer = self.request(HttpMethod::Get, path).await?;
        if answer.status == 200 { Ok(answer.body) } else { Err(self.refused("GET", path, &answer)) }
    }

    /// Sends a change. A MaxScale that is out of sync refuses it and fetches the shared configuration, so it is asked again
    /// (`ConfigManager::verify_sync` in its source).
    async fn change(&self, verb: HttpMethod, path: &str) -> Result<(), Error> {
        let started = tokio::time::Instant::now();
        loop {
            let answer = self.request(verb.clone(), path).await?;
            if matches!(answer.status, 200 | 204) {
                return Ok(());
            }
            if !answer.is_out_of_sync() || started.elapsed() > CONFIG_SYNC_TIMEOUT {
                return Err(self.refused(if matches!(verb, HttpMethod::Put) { "PUT" } else { "PATCH" }, path, &answer));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    fn refused(&self, verb: &str, path: &str, answer: &HttpResponse) -> Error {
        let detail = answer.body.pointer("/errors/0/detail").and_then(Value::as_str).unwrap_or("no reason");
        let trouble = match answer.status {
            404 => Trouble::Settings,
            // It starts or ends (seen on 24.08): it is asked again, as one that does not answer.
            503 => Trouble::Unreachable,
            _ => Trouble::NotObeyed,
        };
        self.error(trouble, format!("MaxScale answered {verb} {path} with {}: {detail}", answer.status))
    }

    async fn servers(&self) -> Result<Vec<Server>, Error> {
        let body = self.get("/v1/servers").await?;
        let read = |data: &Value| data.as_array()?.iter().map(Server::read).collect::<Option<Vec<_>>>();
        body.get("data")
            .and_then(read)
            .ok_or_else(|| self.error(Trouble::Unreachable, "MaxScale's list of servers has an unexpected format."))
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
        let servers = self.servers().await?;
        let (mut nodes, mut last, mut notes) = (Vec::new(), Vec::new(), Vec::new());
        let mut monitors: Vec<String> = servers.iter().filter_map(|server| server.monitor.clone()).collect();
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
        let body = self.get("/v1/monitors").await?;
        for monitor in body.get("data").and_then(Value::as_array).into_iter().flatten() {
            monitors.extend(monitor.pointer("/attributes/parameters/user").and_then(Value::as_str).map(str::to_owned));
        }
        monitors.sort();
        monitors.dedup();
        let down =
            servers.iter().filter(|it| it.has_state("Down") && self.servers.values().all(|name| *name != it.name));
        let down = down.map(|it| DownServer { name: it.name.clone(), is_unused: false }).collect();
        Ok(View { balancer: self.label.clone(), kind: "maxscale", nodes, monitors, last, notes, down })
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
        let servers = self.servers().await?;
        for node in self.servers.keys() {
            let server = self.find(node, &servers)?;
            if server.has_state("Master") && !server.blocks_new_sessions() {
                self.read_master_choice(node, &server.name).await?;
            }
        }
        self.view().await
    }

    async fn capture_before_drain(&self, node: &str) -> Result<BeforeDrain, Error> {
        let servers = self.servers().await?;
        let server = self.find(node, &servers)?;
        let master = server.has_state("Master") && !server.blocks_new_sessions();
        self.only_drained().insert(server.name.clone());
        Ok(BeforeDrain {
            shut: false,
            master: if master { Some(self.read_master_choice(node, &server.name).await?) } else { None },
            server: server.name.clone(),
            maintenance: server.has_state("Maintenance"),
            draining: server.draining(),
            usable: server.standing().is_usable(),
        })
    }

    async fn server(&self, found: &BeforeDrain) -> Result<Server, Error> {
        self.servers().await?.into_iter().find(|server| server.name == found.server).ok_or_else(|| {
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
        let server = self.server(found).await?;
        let mut notes = Vec::new();
        if server.pooled > 0 {
            notes.push(format!(
                "MaxScale keeps {} connection(s) to the node in its own pool (persistpoolmax).",
                server.pooled
            ));
        }
        Ok(Watch { holds: server.blocks_new_sessions(), sessions: Some(server.connections), notes, ..Watch::default() })
    }

    async fn put_back(&self, found: &BeforeDrain) -> Result<(), Error> {
        self.put_state_back(found).await.map_err(|error| {
            let state = if found.maintenance || found.draining { "as it was" } else { "in service" };
            error.left(format!(
                "{0} in {1} is not {state}: maxctrl clear server {0} drain; maxctrl clear server {0} maintenance",
                found.server, self.label
            ))
        })?;
        let Some(choice) = &found.master else { return Ok(()) };
        self.restore_choice(&found.server, choice).await.map_err(|error| {
            error.left(format!(
                "{} keeps the priority -1 in {}, so it does not become the master: maxctrl alter server {0} priority={}",
                found.server, self.label, choice.priority
            ))
        })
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

/// A server's name in a path.
fn percent_encoded(name: &str) -> String {
    const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');
    utf8_percent_encode(name, RESERVED).to_string()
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
            Ok(Some(Traffic { connections: Some(connections), failover, moves_sessions: true }))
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
            let server = Server { name: "n".into(), state: state.into(), connections: 0, pooled: 0, monitor: None };
            assert_eq!((server.standing(), server.blocks_new_sessions()), (standing, away), "{state}");
        }
    }
}
