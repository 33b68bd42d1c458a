//! A stand-in for MaxScale's REST API: shapes and words as in its documentation and source (`Resources-Server.md`, `resource.cc`,
//! `galeramon.cc`).

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpListener;
use std::sync::{Arc, Mutex, MutexGuard};

use galera_schema::config::{BalancerKind, MaxScale, PasswordSource};
use serde_json::{Value, json};

#[derive(Clone, Debug)]
pub struct Server {
    pub name: &'static str,
    pub priority: i64,
    pub maintenance: bool,
    pub draining: bool,
    pub connections: u64,
    /// Reads of this server before a change shows: the monitor takes it up at its next tick.
    pub lag: u8,
    pub next: Option<(bool, bool)>,
}

#[derive(Default)]
pub struct State {
    pub servers: Vec<Server>,
    pub use_priority: bool,
    pub disable_master_failback: bool,
    /// The server that galeramon has chosen.
    pub master: &'static str,
    /// Whether the service is a readwritesplit that cannot replay transactions.
    pub loses_transactions: bool,
    /// Whether the service is a readconnroute over all Synced servers instead.
    pub routes_connections: bool,
    /// The configuration in `config_sync_cluster`, and the version of it that this MaxScale has.
    pub shared: Option<Arc<Mutex<Shared>>>,
    pub version: u64,
    /// The server that has got the lowest `wsrep_local_index` by a restart.
    pub restarted: &'static str,
    pub had_drained_master: bool,
    /// A server that the service `rw` lacks.
    pub outsider: &'static str,
    /// The servers as the monitor has last stored them, for the next start.
    pub journal: Vec<Server>,
    pub starts: u64,
    pub is_monitor_stopped: bool,
    /// A further parameter of the service `rw`.
    pub service_setting: Option<(&'static str, Value)>,
    /// There is a server `old` that is down, and whether the nodes' monitor has it.
    pub down_server: Option<bool>,
    /// The token that is valid, in the place of `t0ken`.
    pub token: Option<&'static str>,
    pub log: Vec<String>,
}

#[derive(Default)]
pub struct Shared {
    pub version: u64,
    pub servers: Vec<Server>,
    pub use_priority: bool,
}

pub struct StandIn {
    pub port: u16,
    state: Arc<Mutex<State>>,
}

impl StandIn {
    pub fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        let server = |name| Server {
            name,
            priority: 0,
            maintenance: false,
            draining: false,
            connections: 2,
            lag: 0,
            next: None,
        };
        let servers = ["n1", "n2", "n3"].map(server).into();
        let state = Arc::new(Mutex::new(State { servers, master: "n1", ..State::default() }));
        let shared = Arc::clone(&state);
        std::thread::spawn(move || {
            for stream in listener.incoming() {
                let mut stream = stream.unwrap();
                let mut reader = BufReader::new(stream.try_clone().unwrap());
                let mut lines = reader.by_ref().lines();
                let Some(Ok(request)) = lines.next() else { continue };
                let (mut authorization, mut length) = (String::new(), 0);
                for line in lines.map_while(Result::ok).take_while(|line| !line.is_empty()) {
                    match line.split_once(": ").map(|(name, value)| (name.to_lowercase(), value)) {
                        Some((name, value)) if name == "authorization" => authorization = value.into(),
                        Some((name, value)) if name == "content-length" => length = value.parse().unwrap(),
                        _ => {}
                    }
                }
                let mut sent = vec![0; length];
                reader.read_exact(&mut sent).unwrap();
                let sent = serde_json::from_slice(&sent).unwrap_or_default();
                let (status, body) = shared.lock().unwrap().answer_in_sync(&request, &authorization, &sent);
                let length = body.len();
                let _ = write!(
                    stream,
                    "HTTP/1.1 {status} X\r\nConnection: close\r\nContent-Length: {length}\r\n\r\n{body}"
                );
            }
        });
        Self { port, state }
    }

    pub fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    pub fn kind(&self, password: &str, token: Option<&str>) -> BalancerKind {
        let known = |text: &str| PasswordSource::Known(text.to_owned().into());
        BalancerKind::MaxScale(MaxScale {
            urls: vec![format!("http://127.0.0.1:{}", self.port)],
            user: if password == "looker" { "looker".into() } else { "admin".into() },
            password: known(password),
            token: token.map(known),
            ca: None,
        })
    }
}

impl State {
    /// The choice of galeramon at its next tick. It is `anew` after a change of the monitor's own parameters, which starts it again.
    fn choose(&mut self, anew: bool) {
        let may = |server: &&Server| !(server.maintenance || self.use_priority && server.priority < 0);
        let first = self.servers.iter().filter(may).min_by_key(|server| {
            let priority = if self.use_priority && server.priority > 0 { server.priority } else { i64::MAX };
            (priority, server.name != self.restarted)
        });
        if anew || !self.disable_master_failback {
            self.master = first.map_or("", |server| server.name);
        }
    }

    /// The servers, as monitors and services name them.
    fn related(&self, but: &str) -> Vec<Value> {
        self.servers
            .iter()
            .filter(|server| server.name != but)
            .map(|server| json!({ "id": server.name, "type": "servers" }))
            .collect()
    }

    fn patch(&mut self, path: &str, sent: &Value) {
        let parameters = &sent["data"]["attributes"]["parameters"];
        self.log.push(format!("{path} {parameters}"));
        let server = path.strip_prefix("/v1/servers/");
        match server {
            Some(name) => {
                let server = self.servers.iter_mut().find(|server| server.name == name).unwrap();
                server.priority = parameters["priority"].as_i64().unwrap();
            }
            None => {
                self.use_priority = parameters["use_priority"].as_bool().unwrap_or(self.use_priority);
                self.disable_master_failback =
                    parameters["disable_master_failback"].as_bool().unwrap_or(self.disable_master_failback);
                self.write_journal();
            }
        }
        self.choose(server.is_none());
    }

    /// The monitor does this when it stops, and when it sees a node change. The end of a maintenance is no such change.
    pub fn write_journal(&mut self) {
        self.journal = self.servers.clone();
    }

    pub fn crash(&mut self) {
        self.starts += 1;
        for (at, server) in self.servers.iter_mut().enumerate() {
            (server.maintenance, server.draining) =
                self.journal.get(at).map_or((false, false), |it| (it.maintenance, it.draining));
        }
        self.choose(true);
    }

    /// Fetches the shared configuration. Returns whether it was newer.
    pub fn sync(&mut self) -> bool {
        let Some(shared) = self.shared.clone() else { return false };
        let shared = shared.lock().unwrap();
        if shared.version == self.version {
            return false;
        }
        (self.version, self.servers, self.use_priority) = (shared.version, shared.servers.clone(), shared.use_priority);
        self.servers.iter_mut().for_each(|server| server.lag = 0);
        self.choose(true);
        true
    }

    fn answer_in_sync(&mut self, request: &str, authorization: &str, sent: &Value) -> (u16, String) {
        let changes = !request.starts_with("GET");
        if changes && self.sync() {
            let detail = "Cannot start configuration change: Configuration conflict detected";
            return (400, json!({ "errors": [{ "detail": detail }] }).to_string());
        }
        let answer = self.answer(request, authorization, sent);
        if let Some(shared) = self.shared.as_ref().filter(|_| changes) {
            self.version += 1;
            *shared.lock().unwrap() =
                Shared { version: self.version, servers: self.servers.clone(), use_priority: self.use_priority };
        }
        if !self.restarted.is_empty() {
            self.choose(false);
            self.had_drained_master |= self.servers.iter().any(|it| it.name == self.master && it.draining);
        }
        answer
    }

    fn answer(&mut self, request: &str, authorization: &str, sent: &Value) -> (u16, String) {
        let mut words = request.split(' ');
        let (verb, path) = (words.next().unwrap(), words.next().unwrap());
        // admin:mariadb, looker:looker and a token.
        let token = format!("Bearer {}", self.token.unwrap_or("t0ken"));
        if !["Basic YWRtaW46bWFyaWFkYg==", "Basic bG9va2VyOmxvb2tlcg==", &token].contains(&authorization) {
            return (401, r#"{"errors": [{"detail": "Access denied"}]}"#.into());
        }
        match (verb, path) {
            ("GET", "/v1/servers") => {
                let master = self.master;
                let mut servers: Vec<Value> = self.servers.iter_mut().map(|server| server.json(master)).collect();
                let down =
                    json!({ "id": "old", "attributes": { "state": "Down", "statistics": { "connections": 0 } } });
                servers.extend(self.down_server.map(|_| down));
                if self.servers.iter().any(|it| it.name == master && it.maintenance) {
                    self.choose(true);
                }
                (200, json!({ "data": servers }).to_string())
            }
            ("GET", "/v1/maxscale") => {
                let [cluster, user] = ["galera", "mxssync"].map(|name| self.shared.as_ref().map(|_| name));
                let parameters = json!({ "config_sync_cluster": cluster, "config_sync_user": user });
                let attributes = json!({ "parameters": parameters, "started_at": self.starts.to_string() });
                (200, json!({ "data": { "attributes": attributes } }).to_string())
            }
            ("GET", "/v1/monitors") => {
                let parameters = json!({
                    "user": "mxsmon",
                    "use_priority": self.use_priority,
                    "disable_master_failback": self.disable_master_failback,
                });
                let mut servers = self.related("");
                servers.extend((self.down_server == Some(true)).then(|| json!({ "id": "old" })));
                let state = if self.is_monitor_stopped { "Stopped" } else { "Running" };
                let monitor = json!({
                    "id": "galera", "type": "monitors",
                    "attributes": { "module": "galeramon", "state": state, "parameters": parameters },
                    "relationships": { "servers": { "data": servers } },
                });
                (200, json!({ "data": [monitor] }).to_string())
            }
            ("GET", "/v1/services") => {
                let mut service = json!({
                    "id": "rw", "type": "services",
                    "attributes": {
                        "router": if self.routes_connections { "readconnroute" } else { "readwritesplit" },
                        "parameters": { "transaction_replay": !self.loses_transactions, "router_options": "synced" },
                    },
                    "relationships": { "servers": { "data": self.related(self.outsider) } },
                });
                if let Some((name, value)) = self.service_setting.clone() {
                    service["attributes"]["parameters"][name] = value;
                }
                let reports = json!({
                    "id": "reports", "type": "services",
                    "attributes": { "router": "readconnroute", "parameters": { "router_options": "synced" } },
                    "relationships": { "servers": { "data": self.related("n3") } },
                });
                (200, json!({ "data": [service, reports] }).to_string())
            }
            ("PATCH", _) => {
                self.patch(path, sent);
                (204, String::new())
            }
            ("GET", "/v1/users/inet/admin") => (200, r#"{"data": {"attributes": {"account": "admin"}}}"#.into()),
            ("GET", "/v1/users/inet/looker") => (200, r#"{"data": {"attributes": {"account": "basic"}}}"#.into()),
            ("PUT", _) => {
                self.log.push(path.to_owned());
                let (name, order) = path.strip_prefix("/v1/servers/").unwrap().split_once('/').unwrap();
                let server = self.servers.iter_mut().find(|server| server.name == name).unwrap();
                if order == "set?state=drain" && server.name == self.master {
                    let text = "The server is master, so it cannot be set to draining mode.";
                    return (400, format!(r#"{{"errors": [{{"detail": "{text}"}}]}}"#));
                }
                let (maintenance, draining) = (server.maintenance, server.draining);
                server.next = Some(match order {
                    "set?state=drain" => (maintenance, true),
                    "clear?state=drain" => (maintenance, false),
                    "set?state=maintenance" => (true, draining),
                    "clear?state=maintenance" => (false, draining),
                    _ => panic!("{order}"),
                });
                server.lag = 2;
                (204, String::new())
            }
            _ => (404, r#"{"errors": [{"detail": "Not Found"}]}"#.into()),
        }
    }
}

impl Server {
    fn json(&mut self, master: &str) -> Value {
        self.lag = self.lag.saturating_sub(1);
        if self.lag == 0
            && let Some((maintenance, draining)) = self.next.take()
        {
            (self.maintenance, self.draining) = (maintenance, draining);
        }
        let drain = if self.connections == 0 { "Drained, " } else { "Draining, " };
        let state = format!(
            "{}{}{}, Synced, Running",
            if self.maintenance { "Maintenance, " } else { "" },
            if self.draining && !self.maintenance { drain } else { "" },
            if self.name == master { "Master" } else { "Slave" }
        );
        json!({
            "id": self.name, "type": "servers",
            "attributes": {
                "state": state,
                "parameters": { "monitoruser": null, "priority": self.priority },
                "statistics": { "connections": self.connections, "persistent_connections": 0 },
            },
        })
    }
}
