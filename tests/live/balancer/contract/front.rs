//! The balancers in front of a sandbox, and what a DBA does to them. A real program and its stand-in get the same commands.
//!
//! Each has a service for the application with all three nodes, and one for reports with n1 and n2.

use std::path::PathBuf;
use std::time::Duration;

use galera_schema::balancer::Fleet;
use galera_schema::config::{self, Address, BalancerKind, BalancerSettings, Node, PasswordSource, ServerNames};
use galera_schema::sandbox::{Haproxy, HaproxyOptions, Options, Sandbox};
use mysql_async::prelude::Queryable;
use serde_json::json;

use super::super::maxscale::{MaxScale, rest};
use super::super::maxscale_server::StandIn;
use super::super::proxysql_server::{Group, Server};
use super::super::stand_ins::behind;
use crate::real_proxysql::{self, ProxySql};
use crate::servers::balancer;
use crate::support::{POLICY, Ran, schema_with, until};

pub const ACCOUNTS: &str = "CREATE USER web IDENTIFIED BY 'web', report IDENTIFIED BY 'report', monitor IDENTIFIED BY 'monitor', \
    maxscale IDENTIFIED BY 'maxscale'; GRANT ALL ON d.* TO web, report; GRANT ALL ON *.* TO maxscale";

/// Host group, node, status, weight and connections. n3 writes, and 50 has the reports.
const PROXYSQL_SERVERS: &str =
    "10,1,ONLINE,100,200 10,2,ONLINE,200,200 10,3,ONLINE,300,200 50,1,ONLINE,100,200 50,2,ONLINE,200,200";

#[derive(Clone, Copy)]
pub enum Kind {
    Haproxy,
    /// With a Galera group of one writer, whose backups read.
    ProxySql,
    ProxySqlStandIn,
    MaxScale {
        monitor: &'static str,
        service: &'static str,
    },
    MaxScaleStandIn,
}

impl Kind {
    pub fn sandbox_options(self, peers: usize) -> Options {
        match self {
            Self::Haproxy => {}
            // Only with this method does MaxScale keep the sessions on a donor.
            Self::MaxScale { .. } => {
                return Options { extra_my_cnf: "wsrep_sst_method = mariabackup".into(), ..Options::default() };
            }
            _ => return Options::default(),
        }
        let backends = vec!["galera".to_owned(), "reports".to_owned()];
        let one = HaproxyOptions { backends, server_state_file: true, ..HaproxyOptions::default() };
        Options { haproxies: vec![one; peers], ..Options::default() }
    }

    pub fn carries_clients(self) -> bool {
        !matches!(self, Self::ProxySqlStandIn | Self::MaxScaleStandIn)
    }

    pub fn moves_sessions(self) -> bool {
        matches!(self, Self::MaxScale { service, .. } if service.contains("readwritesplit"))
    }
}

enum Program<'a> {
    Haproxy(&'a Haproxy),
    ProxySql(ProxySql),
    ProxySqlStandIn(Server),
    MaxScale(MaxScale),
    MaxScaleStandIn(StandIn),
}

/// Where a program takes commands.
enum Admin<'a> {
    Haproxy(&'a Haproxy),
    ProxySql(u16),
    MaxScale(u16),
}

impl Program<'_> {
    fn admin(&self) -> Admin<'_> {
        match self {
            Self::Haproxy(haproxy) => Admin::Haproxy(haproxy),
            Self::ProxySql(ProxySql { admin, .. }) | Self::ProxySqlStandIn(Server { port: admin, .. }) => {
                Admin::ProxySql(*admin)
            }
            Self::MaxScale(MaxScale { admin, .. }) | Self::MaxScaleStandIn(StandIn { port: admin, .. }) => {
                Admin::MaxScale(*admin)
            }
        }
    }
}

pub struct Front<'a> {
    pub kind: Kind,
    pub sandbox: &'a Sandbox,
    programs: Vec<Program<'a>>,
    config: PathBuf,
}

fn number(node: &str) -> u16 {
    node[1..].parse().unwrap()
}

impl<'a> Front<'a> {
    pub async fn start(kind: Kind, sandbox: &'a Sandbox, count: usize) -> Self {
        let mut programs = Vec::new();
        match kind {
            Kind::Haproxy => {
                for haproxy in sandbox.haproxies() {
                    haproxy.ask("set server reports/n3 state maint").await.unwrap();
                    programs.push(Program::Haproxy(haproxy));
                }
            }
            Kind::ProxySql => programs.extend(real_proxysqls(sandbox, count).await.into_iter().map(Program::ProxySql)),
            Kind::ProxySqlStandIn => programs.resize_with(count, || {
                let group = Group { active: true, max_writers: 1, readers: 2, comment: String::new() };
                Program::ProxySqlStandIn(Server::start(PROXYSQL_SERVERS, Some(group)))
            }),
            Kind::MaxScale { monitor, service } => {
                for _ in 0..count {
                    let mut maxscale =
                        MaxScale::new(sandbox, "", &format!("available_when_donor=true\n{monitor}"), service);
                    maxscale.start().await;
                    programs.push(Program::MaxScale(maxscale));
                }
            }
            Kind::MaxScaleStandIn => programs.resize_with(count, || {
                let maxscale = StandIn::start();
                maxscale.state().servers.iter_mut().for_each(|server| server.connections = 0);
                Program::MaxScaleStandIn(maxscale)
            }),
        }
        let mut front = Self { kind, sandbox, programs, config: PathBuf::new() };
        let policy = format!("{POLICY}max_stall = '1ms'\ndrain_timeout = '6s'");
        front.config = behind(sandbox, &front.section(), &policy);
        front
    }

    /// The port under which ProxySQL knows a node.
    fn port_of(&self, node: &str) -> u16 {
        match self.kind {
            Kind::ProxySqlStandIn => 46060 + number(node),
            _ => self.sandbox.nodes()[usize::from(number(node)) - 1].port(),
        }
    }

    fn addresses(&self) -> Vec<String> {
        let address = |program: &Program<'_>| match program.admin() {
            Admin::Haproxy(haproxy) => format!("unix:{}", haproxy.master_socket().display()),
            Admin::ProxySql(port) => format!("127.0.0.1:{port}"),
            Admin::MaxScale(port) => format!("http://127.0.0.1:{port}"),
        };
        self.programs.iter().map(address).collect()
    }

    /// The `[[balancer]]` of these programs.
    fn section(&self) -> String {
        let rest = match self.programs[0].admin() {
            Admin::Haproxy(_) => "kind = 'haproxy'\nbackend = ['galera', 'reports']".to_owned(),
            Admin::ProxySql(_) => {
                let servers = ["n1", "n2", "n3"].map(|node| format!("{node} = '127.0.0.1:{}'", self.port_of(node)));
                let login = "user = 'radmin'\npassword_command = 'echo radmin'";
                format!("kind = 'proxysql'\n{login}\nservers = {{ {} }}", servers.join(", "))
            }
            Admin::MaxScale(_) => "kind = 'maxscale'\npassword_command = 'echo mariadb'".to_owned(),
        };
        format!("address = {:?}\n{rest}", self.addresses())
    }

    /// The same as a fleet in this process, of whose nodes one must serve.
    pub fn fleet(&self) -> Fleet {
        let addresses = || self.addresses().iter().map(|it| it.parse::<Address>().unwrap()).collect();
        let password = |text: &str| PasswordSource::Known(text.to_owned().into());
        let kind = match self.programs[0].admin() {
            Admin::Haproxy(haproxy) => BalancerKind::HaProxy(config::HaProxy {
                addresses: addresses(),
                backends: haproxy.backends().to_vec(),
                master_cli: false,
            }),
            Admin::ProxySql(_) => BalancerKind::ProxySql(config::ProxySql {
                addresses: addresses(),
                user: "radmin".into(),
                password: password("radmin"),
                hostgroups: Vec::new(),
            }),
            Admin::MaxScale(_) => BalancerKind::MaxScale(config::MaxScale {
                urls: self.addresses(),
                user: "admin".into(),
                password: password("mariadb"),
                token: None,
                ca: None,
            }),
        };
        let (servers, timeout) = (ServerNames(Default::default()), Duration::from_secs(10));
        let node = |name: &str| Node {
            name: name.into(),
            address: format!("127.0.0.1:{}", self.port_of(name)).parse().unwrap(),
        };
        let settings = BalancerSettings { name: "front".into(), servers, timeout, kind };
        Fleet::open(&[settings], &["n1", "n2", "n3"].map(node), 1).unwrap()
    }

    pub fn schema(&self, arguments: &[&str]) -> Ran {
        schema_with(&self.config, arguments)
    }

    /// The ports for the application's clients.
    pub fn ports(&self) -> Vec<u16> {
        let port = |program: &Program<'_>| match program {
            Program::Haproxy(haproxy) => Some(haproxy.port()),
            Program::ProxySql(ProxySql { port, .. }) | Program::MaxScale(MaxScale { port, .. }) => Some(*port),
            Program::ProxySqlStandIn(_) | Program::MaxScaleStandIn(_) => None,
        };
        self.programs.iter().filter_map(port).collect()
    }

    /// All that a run could have changed, as lines.
    pub async fn configuration(&self) -> Vec<String> {
        let mut lines = Vec::new();
        for program in &self.programs {
            match program.admin() {
                Admin::Haproxy(haproxy) => lines.extend(super::super::states(haproxy).await),
                Admin::ProxySql(port) => {
                    for (table, mut rows) in real_proxysql::servers(port).await {
                        rows.sort();
                        lines.extend(rows.iter().map(|row| format!("{table} {row}")));
                    }
                }
                Admin::MaxScale(port) => lines.extend(super::super::maxscale::configuration(port)),
            }
        }
        lines
    }

    /// Monitors and peers may take some seconds.
    pub async fn comes_to(&self, expected: &[String]) {
        for _ in 0..60 {
            if self.configuration().await == expected {
                return;
            }
            tokio::time::sleep(Duration::from_millis(250)).await;
        }
        let now = self.configuration().await;
        let only_in =
            |these: &[String], those: &[String]| Vec::from_iter(these.iter().filter(|it| !those.contains(it)).cloned());
        assert!(
            now == expected,
            "It has {:#?}\nin the place of {:#?}",
            only_in(&now, expected),
            only_in(expected, &now)
        );
    }

    /// A DBA takes n1 or n2 out of rotation, or puts it back.
    pub async fn take_out(&self, node: &str, is_out: bool) {
        for program in &self.programs {
            match program.admin() {
                Admin::Haproxy(haproxy) => {
                    for backend in haproxy.backends() {
                        let state = if is_out { "maint" } else { "ready" };
                        haproxy.ask(&format!("set server {backend}/{node} state {state}")).await.unwrap();
                    }
                }
                Admin::ProxySql(port) => {
                    let (weight, connections) = if is_out { (0, 0) } else { (100 * number(node), 200) };
                    self.load(port, node, &format!("weight={weight},max_connections={connections}")).await;
                }
                Admin::MaxScale(port) => {
                    let verb = if is_out { "set" } else { "clear" };
                    rest(port, "PUT", &format!("servers/{node}/{verb}?state=maintenance"), None).unwrap();
                }
            }
        }
        self.let_monitors_look().await;
        let fleet = self.fleet();
        until("the balancers show it", async || fleet.serves(node).await.unwrap() != is_out).await;
    }

    /// A DBA gives a node another weight, comment or priority, or takes that back.
    pub async fn edit(&self, node: &str, is_edited: bool) {
        for program in &self.programs {
            match program.admin() {
                Admin::Haproxy(haproxy) => {
                    let weight = if is_edited { "7" } else { "100%" };
                    haproxy.ask(&format!("set server galera/{node} weight {weight}")).await.unwrap();
                }
                Admin::ProxySql(port) => {
                    self.load(port, node, if is_edited { "comment='edited'" } else { "comment='it''s n'" }).await;
                }
                Admin::MaxScale(port) => {
                    // The stand-in has no priorities. The real one's stay in their order.
                    let own = if self.kind.carries_clients() { 10 * number(node) } else { 0 };
                    let parameters = json!({ "priority": own + u16::from(is_edited) });
                    rest(port, "PATCH", &format!("servers/{node}"), Some(parameters)).unwrap();
                }
            }
        }
        self.let_monitors_look().await;
    }

    async fn load(&self, admin: u16, node: &str, change: &str) {
        let mut admin = real_proxysql::connect(admin).await.unwrap();
        let update = format!("UPDATE mysql_servers SET {change} WHERE port={}", self.port_of(node));
        for sql in [&update, "LOAD MYSQL SERVERS TO RUNTIME"] {
            admin.query_drop(sql).await.unwrap();
        }
        admin.disconnect().await.unwrap();
    }

    async fn let_monitors_look(&self) {
        let milliseconds = match self.kind {
            Kind::Haproxy | Kind::MaxScaleStandIn => 0,
            Kind::ProxySqlStandIn => 150,
            Kind::MaxScale { .. } => 1_200,
            Kind::ProxySql => 3_000,
        };
        tokio::time::sleep(Duration::from_millis(milliseconds)).await;
    }

    /// Has each program store the state of a drained node, for its next start. MaxScale does so when that node is desynced.
    pub async fn store_state(&self, node: &str) {
        for program in &self.programs {
            match program {
                Program::Haproxy(haproxy) => super::super::reload(haproxy).await,
                Program::ProxySql(proxysql) => proxysql.run_all(&["SAVE MYSQL SERVERS TO DISK".into()]).await,
                Program::ProxySqlStandIn(server) => {
                    let mut state = server.state();
                    state.disk = state.memory.clone();
                }
                Program::MaxScale(_) => {}
                Program::MaxScaleStandIn(maxscale) => maxscale.state().write_journal(),
            }
        }
        if let Kind::MaxScale { .. } = self.kind {
            let node = &self.sandbox.nodes()[usize::from(number(node)) - 1];
            for value in ["ON", "OFF"] {
                node.execute(&format!("SET GLOBAL wsrep_desync = {value}")).await.unwrap();
                self.let_monitors_look().await;
            }
        }
    }

    /// Each program dies, and starts with what it has stored.
    pub async fn crash(&mut self) {
        for program in &mut self.programs {
            match program {
                Program::Haproxy(haproxy) => {
                    haproxy.stop().await.unwrap();
                    haproxy.start().await.unwrap();
                }
                Program::ProxySql(proxysql) => {
                    proxysql.kill();
                    proxysql.run().await;
                }
                Program::ProxySqlStandIn(server) => server.state().restart(),
                Program::MaxScale(maxscale) => {
                    maxscale.kill();
                    maxscale.start().await;
                }
                Program::MaxScaleStandIn(maxscale) => maxscale.state().crash(),
            }
        }
        self.let_monitors_look().await;
    }

    /// An orderly restart, at which HAProxy and MaxScale store their state. ProxySQL stores nothing then.
    pub async fn restart(&mut self) {
        for program in &mut self.programs {
            if let Program::MaxScale(maxscale) = program {
                maxscale.stop();
            }
        }
        match self.kind {
            Kind::Haproxy => self.store_state("").await,
            _ => self.crash().await,
        }
    }
}

async fn real_proxysqls(sandbox: &Sandbox, count: usize) -> Vec<ProxySql> {
    let program = balancer("ProxySQL").unwrap();
    let all = ProxySql::start(&program, sandbox.dir(), count, "monitor_galera_healthcheck_interval=1000").await;
    let server = |row: &str| {
        let [hostgroup, node, _, weight, connections] = row.split(',').collect::<Vec<_>>()[..] else { panic!("{row}") };
        let port = sandbox.nodes()[node.parse::<usize>().unwrap() - 1].port();
        format!(
            "INSERT INTO mysql_servers (hostgroup_id, hostname, port, weight, max_connections, comment) \
             VALUES ({hostgroup}, '127.0.0.1', {port}, {weight}, {connections}, 'it''s n')"
        )
    };
    let mut statements = Vec::from_iter(PROXYSQL_SERVERS.split(' ').map(server));
    statements.extend(
        [
            "INSERT INTO mysql_galera_hostgroups (writer_hostgroup, backup_writer_hostgroup, reader_hostgroup, offline_hostgroup, \
             max_writers, writer_is_also_reader, max_transactions_behind) VALUES (10, 20, 30, 9999, 1, 2, 100)",
            "INSERT INTO mysql_users (username, password, default_hostgroup) VALUES ('web', 'web', 10), ('report', 'report', 30)",
            "LOAD MYSQL USERS TO RUNTIME",
            "SAVE MYSQL USERS TO DISK",
            "LOAD MYSQL SERVERS TO RUNTIME",
            "SAVE MYSQL SERVERS TO DISK",
        ]
        .map(str::to_owned),
    );
    for proxysql in &all {
        proxysql.run_all(&statements).await;
    }
    // Peers fetch what is new after three looks, a second apart.
    tokio::time::sleep(Duration::from_secs(4 * count as u64)).await;
    all
}
