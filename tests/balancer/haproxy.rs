//! HAProxy's driver against a stand-in for its runtime API, for what the real one shows only when a person acts in between.
//! `tests/live/balancer/haproxy.rs` has the rest.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use galera_schema::balancer::{Client, Clients, Fleet, Pending, Rules};
use galera_schema::config::{BalancerKind, HaProxy};
use galera_schema::plan::AfterDrainTimeout;

use super::{drain, fleet};

const READY: u32 = 0;
const MAINTENANCE: u32 = 1;
const DRAIN: u32 = 8;
const RULES: Rules =
    Rules { timeout: Duration::from_secs(5), unused: None, moves_pools: false, then: AfterDrainTimeout::Stop };

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Server {
    /// Its `srv_admin_state`.
    admin: u32,
    weight: u64,
}

/// Three servers in the backend `galera`, without sessions.
struct StandIn {
    port: u16,
    servers: Arc<Mutex<[Server; 3]>>,
}

impl StandIn {
    fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        let servers = Arc::new(Mutex::new([Server { admin: READY, weight: 10 }; 3]));
        let shared = Arc::clone(&servers);
        std::thread::spawn(move || {
            for stream in listener.incoming() {
                let mut stream = stream.unwrap();
                let mut command = String::new();
                BufReader::new(&stream).read_line(&mut command).unwrap();
                let answer = answer(&mut shared.lock().unwrap(), command.trim());
                let _ = writeln!(stream, "{answer}");
            }
        });
        Self { port, servers }
    }

    fn servers(&self) -> MutexGuard<'_, [Server; 3]> {
        self.servers.lock().unwrap()
    }
}

fn answer(servers: &mut [Server; 3], command: &str) -> String {
    let rows = |row: &dyn Fn(usize, &Server) -> String| {
        servers.iter().enumerate().map(|(at, server)| row(at + 1, server)).collect::<Vec<_>>().join("\n")
    };
    match command.split(' ').collect::<Vec<_>>()[..] {
        ["show", "proc"] => "Unknown command.".into(),
        ["show", "cli", "level"] => "admin".into(),
        ["show", "info"] => "Name: HAProxy\nPid: 7".into(),
        ["show", "table"] => String::new(),
        ["show", "servers", "state"] => {
            let row = |n: usize, server: &Server| {
                format!("galera {n} n{n} 127.0.0.1 {} 2 {} {} 10 0 0 0 -", 46060 + n, server.admin, server.weight)
            };
            let names = "be_name srv_id srv_name srv_addr srv_port srv_op_state srv_admin_state srv_uweight srv_iweight \
                         srv_check_state srv_check_health srv_agent_state srvrecord";
            format!("1\n# {names}\n{}", rows(&row))
        }
        ["show", "stat"] => {
            format!("# pxname,svname,scur,stot,status\n{}", rows(&|n, _| format!("galera,n{n},0,0,UP")))
        }
        ["set", "server", name, what, to] => {
            let n: usize = name.strip_prefix("galera/n").unwrap().parse().unwrap();
            let server = &mut servers[n - 1];
            match (what, to) {
                ("state", "ready") => server.admin = READY,
                ("state", "drain") => server.admin = DRAIN,
                ("state", "maint") => server.admin = MAINTENANCE,
                ("weight", "100%") => server.weight = 10,
                _ => server.weight = to.parse().unwrap(),
            }
            String::new()
        }
        _ => panic!("{command}"),
    }
}

/// No client is on the node.
struct Nobody;

impl Clients for Nobody {
    fn list(&mut self) -> Pending<'_, Vec<Client>> {
        Box::pin(async { Ok(Vec::new()) })
    }

    fn close_idle<'a>(&'a mut self, _: &'a [Client]) -> Pending<'a, usize> {
        Box::pin(async { Ok(0) })
    }

    fn close_all<'a>(&'a mut self, _: &'a [Client]) -> Pending<'a, usize> {
        Box::pin(async { Ok(0) })
    }
}

fn in_front(haproxy: &StandIn) -> Fleet {
    fleet(BalancerKind::HaProxy(HaProxy {
        addresses: vec![format!("127.0.0.1:{}", haproxy.port).parse().unwrap()],
        backends: vec!["galera".into()],
        master_cli: false,
    }))
}

#[tokio::test]
async fn a_run_that_was_taken_over_drains_nothing_again() {
    let haproxy = StandIn::start();
    let mut fleet = in_front(&haproxy);
    let saved = drain(&fleet, "n2").await.unwrap();
    let (given, holds) = (Server { admin: READY, weight: 10 }, Arc::new(AtomicBool::new(true)));
    let asked = Arc::clone(&holds);
    fleet.ask_before_repairs(Arc::new(move || {
        let holds = asked.load(Ordering::Relaxed);
        Box::pin(async move { holds })
    }));
    haproxy.servers()[1] = given;
    assert_eq!(fleet.watch(&saved).await.unwrap().repaired.len(), 1, "a reload has lost the drain");
    // Its process was frozen meanwhile, and another one has given the node back.
    holds.store(false, Ordering::Relaxed);
    haproxy.servers()[1] = given;
    assert!(fleet.watch(&saved).await.is_err());
    assert_eq!(haproxy.servers()[1], given);
}

#[tokio::test]
async fn a_weight_that_a_person_sets_during_the_drain_stays() {
    let haproxy = StandIn::start();
    let fleet = in_front(&haproxy);
    let mut saved = drain(&fleet, "n2").await.unwrap();
    haproxy.servers()[1].weight = 3;
    fleet.wait_until_empty(&mut saved, &mut Nobody, RULES, |_| {}).await.unwrap();
    assert_eq!(haproxy.servers()[1], Server { admin: MAINTENANCE, weight: 0 });

    // A reload has lost all of it, and a person sets another weight before it is seen.
    haproxy.servers()[1] = Server { admin: READY, weight: 4 };
    assert_eq!(fleet.still_empty(&mut saved).await.unwrap().repaired.len(), 1);
    assert_eq!(haproxy.servers()[1], Server { admin: MAINTENANCE, weight: 0 });
    fleet.admit(&saved).await.unwrap();
    assert_eq!(haproxy.servers()[1], Server { admin: READY, weight: 4 });
}
