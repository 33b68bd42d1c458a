//! A HAProxy that gets its servers from DNS (`server-template`): a reload may put the nodes in other places.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use galera_schema::balancer::{Error, Fleet, Trouble};
use galera_schema::config::ServerNames;
use galera_schema::sandbox::{Haproxy, Options, Sandbox, Scoped};
use tokio::net::UdpSocket;

use super::{drain, fleet, reload, settings, unix};
use crate::support::{Test, until};

pub fn tests() -> Vec<Test> {
    vec![test!(Long, haproxy_whose_servers_come_from_dns)]
}

const SRV: u8 = 33;
const A: u8 = 1;

/// A record of the name that was asked for.
fn record(kind: u8, data: &[u8]) -> Vec<u8> {
    let mut record = vec![0xC0, 12, 0, kind, 0, 1, 0, 0, 0, 1];
    record.extend((data.len() as u16).to_be_bytes());
    record.extend(data);
    record
}

/// Answers one question: SRV with a record for each port, the first one after `turn` others, and A with 127.0.0.1.
fn answer(question: &[u8], ports: &[u16], turn: usize) -> Vec<u8> {
    let name = question[12..].iter().position(|byte| *byte == 0).unwrap();
    let end = 12 + name + 5;
    let kind = question[12 + name + 2];
    let records: Vec<Vec<u8>> = match kind {
        SRV => (0..ports.len())
            .map(|at| {
                let port = ports[(at + turn) % ports.len()];
                let host = format!("n{port}");
                let mut data = vec![0, 0, 1, 0];
                data.extend(port.to_be_bytes());
                data.push(host.len() as u8);
                data.extend(host.bytes());
                data.extend(b"\x04test\0");
                record(SRV, &data)
            })
            .collect(),
        A => vec![record(A, &[127, 0, 0, 1])],
        _ => Vec::new(),
    };
    let mut answer = question[..2].to_vec();
    answer.extend([0x85, 0x80, 0, 1, 0, records.len() as u8, 0, 0, 0, 0]);
    answer.extend(&question[12..end]);
    answer.extend(records.concat());
    answer
}

/// The port of each server that has one.
async fn places(haproxy: &Haproxy) -> BTreeMap<String, String> {
    let text = haproxy.ask("show servers state").await.unwrap();
    let cells = text.lines().skip(2).map(|line| line.split(' ').collect::<Vec<_>>());
    let known = cells.filter(|cells| cells.len() > 18 && cells[4] != "-");
    known.map(|cells| (cells[3].to_owned(), cells[18].to_owned())).collect()
}

async fn all_serve(haproxy: &Haproxy, fleet: &Fleet) {
    until("DNS has given every node a place", async || places(haproxy).await.len() == 3).await;
    until("every node serves", async || {
        fleet.serves("n1").await.unwrap() && fleet.serves("n2").await.unwrap() && fleet.serves("n3").await.unwrap()
    })
    .await;
}

fn named(sandbox: &Sandbox, names: impl Fn(usize, &str) -> String) -> Fleet {
    let mut settings = settings(vec![unix(sandbox.haproxy().unwrap().socket())], &["galera"]);
    let nodes = sandbox.nodes().iter().enumerate();
    settings.servers = ServerNames(nodes.map(|(at, n)| (n.name().to_owned(), names(at, &n.address()))).collect());
    fleet(sandbox, settings)
}

async fn haproxy_whose_servers_come_from_dns() -> Result<(), Error> {
    let sandbox = Scoped::up("balancer-dns", &Options::default()).await.unwrap();
    let haproxy = sandbox.haproxy().unwrap();
    let ports: Vec<u16> = sandbox.nodes().iter().map(|node| node.port()).collect();
    let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let dns = socket.local_addr().unwrap().port();
    let turn = Arc::new(AtomicUsize::new(0));
    let turned = turn.clone();
    let server = tokio::spawn(async move {
        let mut question = [0; 4096];
        loop {
            let (length, from) = socket.recv_from(&mut question).await.unwrap();
            let answer = answer(&question[..length], &ports, turned.load(Ordering::Relaxed));
            socket.send_to(&answer, from).await.unwrap();
        }
    });
    let own = std::fs::read_to_string(haproxy.config()).unwrap();
    let kept: Vec<&str> = own.lines().filter(|line| !line.trim_start().starts_with("server ")).collect();
    let text = format!(
        "{}\n    server-template db 5 _mysql._tcp.test resolvers local check init-addr none\n\nresolvers local\n    nameserver \
         own 127.0.0.1:{dns}\n    accepted_payload_size 8192\n    timeout resolve 200ms\n    timeout retry 200ms\n",
        kept.join("\n")
    );
    std::fs::write(haproxy.config(), text).unwrap();
    reload(haproxy).await;

    let fleet = named(&sandbox, |_, address| address.to_owned());
    all_serve(haproxy, &fleet).await;
    // By the name of a place it would be another node tomorrow.
    let error = named(&sandbox, |at, _| format!("db{}", at + 1)).check().await.unwrap_err();
    assert!(error.trouble == Trouble::Settings && error.message.contains("from DNS"), "{error}");

    let before = places(haproxy).await;
    let saved = drain(&fleet, "n1").await?;
    assert!(fleet.watch(&saved).await?.holds && !fleet.serves("n1").await? && fleet.serves("n2").await?);
    turn.store(1, Ordering::Relaxed);
    reload(haproxy).await;
    until("the drain holds after the reload", async || fleet.watch(&saved).await.is_ok_and(|watch| watch.holds)).await;
    // HAProxy fills the places in the order of an answer, and by chance that is the old one.
    for _ in 0..20 {
        until("DNS has given every node a place", async || places(haproxy).await.len() == 3).await;
        if places(haproxy).await != before {
            break;
        }
        turn.fetch_add(1, Ordering::Relaxed);
        reload(haproxy).await;
    }
    assert_ne!(places(haproxy).await, before, "the reloads were to put the nodes in other places");
    until("the drain holds after the last reload", async || fleet.watch(&saved).await.is_ok_and(|watch| watch.holds))
        .await;
    assert!(!fleet.serves("n1").await? && fleet.serves("n2").await?);
    fleet.admit(&saved).await?;
    fleet.wait_until_served(&saved).await?;
    all_serve(haproxy, &fleet).await;
    server.abort();
    Ok(())
}
