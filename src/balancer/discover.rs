//! Which load balancers stand in front of a cluster, as far as they can be recognised without a login.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use super::{Addresses, Recognised, haproxy};
use crate::config::{Address, Node};
use crate::join::join_all;

/// How long a port may take to answer.
const PORT_TIMEOUT: Duration = Duration::from_secs(1);
/// The ports of HAProxy's runtime API (by habit), ProxySQL's admin interface, and MaxScale's REST API.
const ADMIN_PORTS: [u16; 3] = [9999, 6032, 8989];

/// Looks for balancers on this machine, on the nodes' hosts, and at `places` (`HOST` or `HOST:PORT`). The notes are for a
/// person. Changes nothing.
pub async fn find(nodes: &[Node], places: &[Address]) -> (Vec<Recognised>, Vec<String>) {
    let mut addresses = Addresses::new();
    let mut hosts = BTreeSet::from(["127.0.0.1".to_owned()]);
    for node in nodes {
        let Address::Tcp { host, port } = &node.address else { continue };
        hosts.insert(host.clone());
        let resolved = tokio::time::timeout(PORT_TIMEOUT, tokio::net::lookup_host((host.as_str(), *port))).await;
        let resolved = resolved.ok().and_then(Result::ok).into_iter().flatten();
        addresses.insert(node.name.clone(), resolved.map(|one| format!("{}:{}", one.ip(), one.port())).collect());
    }
    let (mut found, mut notes, mut seen) = (Vec::new(), Vec::new(), BTreeSet::new());
    for socket in haproxy::sockets() {
        found.extend(haproxy::recognise(&socket, &addresses, &mut seen, &mut notes).await);
    }
    let everywhere = hosts.iter().flat_map(|host| ADMIN_PORTS[1..].iter().map(|port| (host.clone(), *port)));
    let named = places.iter().filter_map(|place| match place {
        Address::Tcp { host, port } => Some((host.clone(), *port)),
        Address::Unix(_) => None,
    });
    let ports: BTreeSet<(String, u16)> = everywhere.chain(named).collect();
    let greetings = join_all(ports.iter().map(|(host, port)| greeting(host, *port))).await;
    for ((host, port), greeting) in ports.iter().zip(greetings) {
        let address = Address::Tcp { host: host.clone(), port: *port };
        let (kind, address) = match greeting {
            Some(Greeting::Mysql) => ("proxysql", address.to_string()),
            Some(Greeting::Mariadb) if *port == ADMIN_PORTS[1] => ("proxysql", address.to_string()),
            Some(Greeting::Mariadb) => {
                if nodes.iter().all(|node| node.address != address) {
                    notes.push(format!(
                        "{address} answers as MariaDB does, like a balancer's port for clients. If it is ProxySQL's admin \
                         port, add a [[balancer]] with kind = \"proxysql\", address = \"{address}\", user and password_file."
                    ));
                }
                continue;
            }
            Some(Greeting::Rest) => ("maxscale", format!("http://{address}")),
            Some(Greeting::Silent) => {
                found.extend(haproxy::recognise(&address, &addresses, &mut seen, &mut notes).await);
                continue;
            }
            None => continue,
        };
        // One that listens on all addresses of this machine answers at each of them.
        if !found
            .iter()
            .any(|one: &Recognised| one.kind == kind && is_local(host) && one.address.contains("127.0.0.1:"))
        {
            let (backends, servers, strangers) = Default::default();
            found.push(Recognised { context: None, kind, address, backends, servers, needs_login: true, strangers });
        }
    }
    for place in places {
        let text = place.to_string();
        if let Address::Unix(_) = place {
            found.extend(haproxy::recognise(place, &addresses, &mut seen, &mut notes).await);
        }
        if !found.iter().any(|one| one.address.ends_with(&text)) {
            notes.push(format!("No load balancer with nodes of this cluster was recognised at {text}."));
        }
    }
    (found, notes)
}

fn is_local(host: &str) -> bool {
    host == "localhost" || host.starts_with("127.")
}

/// Which side speaks first, and how the peer answers a request.
enum Greeting {
    /// A server of MySQL's protocol greets whoever comes: on 6032 that is ProxySQL's admin interface.
    Mysql,
    /// The same, with a version of MariaDB.
    Mariadb,
    /// The peer speaks HTTP, and wants a login or knows MaxScale's first page.
    Rest,
    /// The peer sends no greeting and waits for a command.
    Silent,
}

async fn greeting(host: &str, port: u16) -> Option<Greeting> {
    let connect = || async { tokio::time::timeout(PORT_TIMEOUT, TcpStream::connect((host, port))).await.ok()?.ok() };
    let mut stream = connect().await?;
    let mut first = [0; 128];
    match tokio::time::timeout(PORT_TIMEOUT / 2, stream.read(&mut first)).await {
        // Three bytes of length, a number, the version of the protocol, and that of the server. A node of the cluster, or a
        // balancer's port for clients, has MariaDB's. So has ProxySQL's admin port, where `mysql-server_version` says so.
        Ok(Ok(length)) if first[3] == 0 && first[4] == 10 => {
            let is_server = String::from_utf8_lossy(&first[5..length.max(5)]).contains("MariaDB");
            return Some(if is_server { Greeting::Mariadb } else { Greeting::Mysql });
        }
        Ok(_) => return None,
        Err(_) => {}
    }
    let mut answer = Vec::new();
    let request = format!("GET /v1/maxscale HTTP/1.0\r\nHost: {host}\r\n\r\n");
    let asked = async {
        stream.write_all(request.as_bytes()).await?;
        stream.take(4096).read_to_end(&mut answer).await
    };
    let _ = tokio::time::timeout(PORT_TIMEOUT, asked).await;
    let answer = String::from_utf8_lossy(&answer).to_lowercase();
    let is_rest = answer.starts_with("http/1") && (answer.contains(" 401 ") || answer.contains("maxscale"));
    Some(if is_rest { Greeting::Rest } else { Greeting::Silent })
}
