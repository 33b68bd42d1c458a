//! MaxScale's driver against a stand-in for its REST API: shapes and words as in its documentation and source
//! (`Resources-Server.md`, `resource.cc`, `galeramon.cc`).

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpListener;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use galera_schema::balancer::{Fleet, Trouble};
use galera_schema::config::{BalancerKind, MaxScale, PasswordSource};
use galera_schema::failure::{ExitCode, Failure};
use serde_json::{Value, json};

use super::{drain, fleet, nodes, settings};

#[derive(Clone, Debug)]
struct Server {
    name: &'static str,
    priority: i64,
    maintenance: bool,
    draining: bool,
    connections: u64,
    /// Reads of this server before a change shows: the monitor takes it up at its next tick.
    lag: u8,
    next: Option<(bool, bool)>,
}

#[derive(Default)]
struct State {
    servers: Vec<Server>,
    use_priority: bool,
    disable_master_failback: bool,
    /// The server that galeramon has chosen.
    master: &'static str,
    /// Whether the service is a readwritesplit that cannot replay transactions.
    loses_transactions: bool,
    /// The configuration in `config_sync_cluster`, and the version of it that this MaxScale has.
    shared: Option<Arc<Mutex<Shared>>>,
    version: u64,
    /// The server that has got the lowest `wsrep_local_index` by a restart.
    restarted: &'static str,
    had_drained_master: bool,
    log: Vec<String>,
}

#[derive(Default)]
struct Shared {
    version: u64,
    servers: Vec<Server>,
    use_priority: bool,
}

struct StandIn {
    port: u16,
    state: Arc<Mutex<State>>,
}

impl StandIn {
    fn start() -> Self {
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

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    fn kind(&self, password: &str, token: Option<&str>) -> BalancerKind {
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
    fn related(&self) -> Vec<Value> {
        self.servers.iter().map(|server| json!({ "id": server.name, "type": "servers" })).collect()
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
                self.use_priority = parameters["use_priority"].as_bool().unwrap();
                self.disable_master_failback = parameters["disable_master_failback"].as_bool().unwrap();
            }
        }
        self.choose(server.is_none());
    }

    /// Fetches the shared configuration. Returns whether it was newer.
    fn sync(&mut self) -> bool {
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
        if !["Basic YWRtaW46bWFyaWFkYg==", "Basic bG9va2VyOmxvb2tlcg==", "Bearer t0ken"].contains(&authorization) {
            return (401, r#"{"errors": [{"detail": "Access denied"}]}"#.into());
        }
        match (verb, path) {
            ("GET", "/v1/servers") => {
                let master = self.master;
                let servers: Vec<Value> = self.servers.iter_mut().map(|server| server.json(master)).collect();
                (200, json!({ "data": servers }).to_string())
            }
            ("GET", "/v1/maxscale") => {
                let parameters = json!({ "config_sync_cluster": self.shared.as_ref().map(|_| "galera") });
                (200, json!({ "data": { "attributes": { "parameters": parameters } } }).to_string())
            }
            ("GET", "/v1/monitors") => {
                let parameters = json!({
                    "user": "mxsmon",
                    "use_priority": self.use_priority,
                    "disable_master_failback": self.disable_master_failback,
                });
                let monitor = json!({
                    "id": "galera", "type": "monitors",
                    "attributes": { "module": "galeramon", "parameters": parameters },
                    "relationships": { "servers": { "data": self.related() } },
                });
                (200, json!({ "data": [monitor] }).to_string())
            }
            ("GET", "/v1/services") => {
                let service = json!({
                    "id": "rw", "type": "services",
                    "attributes": {
                        "router": "readwritesplit",
                        "parameters": { "transaction_replay": !self.loses_transactions },
                    },
                    "relationships": { "servers": { "data": self.related() } },
                });
                (200, json!({ "data": [service] }).to_string())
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

#[test]
fn no_proxy_of_the_environment_sees_the_password() {
    let (maxscale, proxy, folder) =
        (StandIn::start(), TcpListener::bind("127.0.0.1:0").unwrap(), tempfile::tempdir().unwrap());
    let config = format!(
        "[cluster]\nnodes = [{{ name = 'n1', address = 'unix:{}/none' }}]\n\
         [[balancer]]\nkind = 'maxscale'\naddress = 'http://127.0.0.1:{}'\npassword_command = 'echo mariadb'\ntimeout = '2s'\n",
        folder.path().display(),
        maxscale.port
    );
    std::fs::write(folder.path().join("schema.toml"), config).unwrap();
    let mut status = crate::deadline::command(env!("CARGO_BIN_EXE_schema"));
    status.args(["status", "--format", "json"]).current_dir(&folder).env_clear().env("PATH", "/usr/bin:/bin");
    let said = status.env("HTTPS_PROXY", format!("http://{}", proxy.local_addr().unwrap())).output().unwrap();
    assert!(String::from_utf8_lossy(&said.stdout).contains("Master, Synced, Running"), "{said:?}");
    proxy.set_nonblocking(true).unwrap();
    assert!(proxy.accept().is_err());
}

#[tokio::test]
async fn a_server_is_drained_and_comes_back() {
    for (password, token) in [("mariadb", None), ("", Some("t0ken"))] {
        let maxscale = StandIn::start();
        let fleet = fleet(maxscale.kind(password, token));
        fleet.check().await.unwrap();
        let saved = drain(&fleet, "n2").await.unwrap();
        let watch = fleet.watch(&saved).await.unwrap();
        assert!(watch.holds && watch.sessions == Some(2), "{watch:?}");
        maxscale.state().servers[1].connections = 0;
        assert_eq!(fleet.watch(&saved).await.unwrap().sessions, Some(0), "Drained is a drain as well");
        // A restart of MaxScale forgets the drain.
        maxscale.state().servers[1].draining = false;
        assert_eq!(fleet.watch(&saved).await.unwrap().repaired.len(), 1);
        fleet.admit(&saved).await.unwrap();
        fleet.wait_until_served(&saved).await.unwrap();
        assert!(fleet.serves("n2").await.unwrap());
        let drain = "/v1/servers/n2/set?state=drain";
        assert_eq!(maxscale.state().log, [drain, drain, "/v1/servers/n2/clear?state=drain"]);
        assert_eq!(fleet.monitors().await.unwrap(), ["mxsmon"]);
    }
}

#[tokio::test]
async fn the_master_comes_last_and_another_server_becomes_it() {
    let maxscale = StandIn::start();
    let fleet = fleet(maxscale.kind("mariadb", None));
    let names = ["n1", "n2", "n3"].map(str::to_owned);
    assert_eq!(fleet.order(&names).await.unwrap(), ["n2", "n3", "n1"]);
    let saved = drain(&fleet, "n1").await.unwrap();
    assert_eq!(maxscale.state().master, "n2");
    assert!(fleet.watch(&saved).await.unwrap().holds);
    fleet.admit(&saved).await.unwrap();
    {
        let state = maxscale.state();
        assert_eq!((state.master, state.use_priority, state.servers[0].priority), ("n1", false, 0), "{:?}", state.log);
    }
    // So it is where a master stays until it fails: galeramon has been started again.
    maxscale.state().disable_master_failback = true;
    let saved = drain(&fleet, "n1").await.unwrap();
    fleet.admit(&saved).await.unwrap();
    {
        let state = maxscale.state();
        assert_eq!((state.master, state.disable_master_failback, state.servers[0].priority), ("n1", true, 0));
    }
    // A person's own priority stays.
    let saved = drain(&fleet, "n1").await.unwrap();
    maxscale.state().servers[0].priority = 7;
    fleet.admit(&saved).await.unwrap();
    assert_eq!(maxscale.state().servers[0].priority, 7);
    // It becomes the master between the look and the order.
    let saved = fleet.remember("n3").await.unwrap();
    maxscale.state().master = "n3";
    let error = fleet.drain(&saved).await.unwrap_err();
    assert!(error.trouble == Trouble::Refused && error.left.is_empty(), "{error:?}");
}

#[tokio::test]
async fn a_drained_server_does_not_become_the_master() {
    let maxscale = StandIn::start();
    let fleet = fleet(maxscale.kind("mariadb", None));
    let saved = fleet.remember("n1").await.unwrap();
    maxscale.state().servers[1].draining = true;
    let error = fleet.drain(&saved).await.unwrap_err();
    assert!(error.trouble == Trouble::Refused && error.message.contains("n2 could become it"), "{error}");
    let state = maxscale.state();
    assert_eq!((state.master, state.use_priority, state.servers[0].priority), ("n1", false, 0));
}

#[tokio::test]
async fn a_master_whose_transactions_would_be_lost_is_named_before_anything_is_done() {
    let maxscale = StandIn::start();
    maxscale.state().loses_transactions = true;
    let fleet = fleet(maxscale.kind("mariadb", None));
    let failure = Failure::from(fleet.check().await.unwrap_err());
    assert_eq!(failure.code, ExitCode::Refused, "{failure}");
    assert!(failure.to_string().contains("maxctrl alter service rw transaction_replay=true"), "{failure}");
    assert_eq!(maxscale.state().log, Vec::<String>::new());
}

/// The drain was accepted, and whoever asked for it is gone before the monitor's next tick.
#[tokio::test]
async fn a_drain_that_does_not_show_yet_is_taken_back() {
    let maxscale = StandIn::start();
    let fleet = fleet(maxscale.kind("mariadb", None));
    let saved = fleet.remember("n2").await.unwrap();
    let accepted = async {
        while maxscale.state().log.is_empty() {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        maxscale.state().servers[1].lag = 10;
    };
    tokio::select! {
        biased;
        () = accepted => {}
        drained = fleet.drain(&saved) => panic!("it shows already: {drained:?}"),
    }
    fleet.admit(&saved).await.unwrap();
    fleet.wait_until_served(&saved).await.unwrap();
    while maxscale.state().servers[1].next.is_some() {
        fleet.observe().await;
    }
    assert!(fleet.serves("n2").await.unwrap(), "{:?}", maxscale.state().log);
}

#[tokio::test]
async fn somebody_elses_maintenance_is_left_alone() {
    let maxscale = StandIn::start();
    let fleet = fleet(maxscale.kind("mariadb", None));
    let saved = drain(&fleet, "n2").await.unwrap();
    maxscale.state().servers[1].maintenance = true;
    let error = fleet.admit(&saved).await.unwrap_err();
    assert!(error.trouble == Trouble::Refused && error.message.contains("Somebody put n2"), "{error}");
    let state = maxscale.state();
    assert!(state.servers[1].maintenance && !state.servers[1].draining, "only our drain is taken back");
}

#[tokio::test]
async fn a_restarted_server_is_never_a_drained_master() {
    let maxscale = StandIn::start();
    let [first, resumed] = [(); 2].map(|()| fleet(maxscale.kind("mariadb", None)));
    let journalled = drain(&first, "n3").await.unwrap();
    let mut saved = journalled.clone();
    first.shut(&mut saved).await.unwrap();
    maxscale.state().restarted = "n3";
    assert!(first.watch(&saved).await.unwrap().holds);
    assert_eq!(maxscale.state().master, "n1");
    // The first process is killed before it has journalled the maintenance.
    resumed.admit(&journalled).await.unwrap();
    assert!(resumed.serves("n3").await.unwrap());
    assert_eq!(maxscale.state().master, "n3");
    // MaxScale looks the same when it has forgotten the maintenance.
    assert_eq!(first.watch(&saved).await.unwrap().repaired.len(), 1);
    let state = maxscale.state();
    assert_eq!((state.master, state.had_drained_master), ("n1", false));
}

#[tokio::test]
async fn two_that_share_their_configuration_are_both_drained() {
    let (pair, shared) = ([StandIn::start(), StandIn::start()], Arc::<Mutex<Shared>>::default());
    let each = pair.each_ref().map(|one| {
        one.state().shared = Some(Arc::clone(&shared));
        let mut settings = settings(one.kind("mariadb", None));
        settings.name = one.port.to_string();
        settings
    });
    let both = Fleet::open(&each, &nodes(), 2).unwrap();
    for node in ["n3", "n1"] {
        let mut saved = drain(&both, node).await.unwrap();
        both.shut(&mut saved).await.unwrap();
        assert!(both.watch(&saved).await.unwrap().holds);
        both.admit(&saved).await.unwrap();
        for one in &pair {
            let mut state = one.state();
            state.sync();
            assert_eq!((state.master, state.use_priority, state.servers[0].priority), ("n1", false, 0));
        }
        assert!(both.serves(node).await.unwrap());
    }
}

#[tokio::test]
async fn what_was_found_out_of_service_stays_out() {
    let maxscale = StandIn::start();
    maxscale.state().servers[2].maintenance = true;
    let one = Fleet::open(&[settings(maxscale.kind("mariadb", None))], &nodes(), 2).unwrap();
    let saved = drain(&one, "n3").await.unwrap();
    assert!(one.watch(&saved).await.unwrap().holds);
    one.admit(&saved).await.unwrap();
    assert_eq!(maxscale.state().log, Vec::<String>::new());
    assert!(maxscale.state().servers[2].maintenance);
}

#[tokio::test]
async fn what_cannot_be_used_is_said_before_anything_is_done() {
    let maxscale = StandIn::start();
    let mut unknown = settings(maxscale.kind("mariadb", None));
    unknown.servers.0.insert("n3".into(), "db3".into());
    for (settings, code, expected) in [
        (settings(maxscale.kind("wrong", None)), ExitCode::Unobservable, "did not accept admin"),
        (settings(maxscale.kind("", Some("old"))), ExitCode::Unobservable, "did not accept the token"),
        (settings(maxscale.kind("looker", None)), ExitCode::Unobservable, "type basic"),
        (unknown, ExitCode::Usage, "no server `db3` (node n3)"),
    ] {
        let failure = Failure::from(Fleet::open(&[settings], &nodes(), 2).unwrap().check().await.unwrap_err());
        assert_eq!(failure.code, code, "{failure}");
        assert!(failure.message.contains(expected) && !failure.to_string().contains("wrong"), "{failure}");
    }
}
