//! HAProxies that can be recognised without being configured: by the runtime sockets that their configuration names.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::{HaProxy, Process};
use crate::balancer::{Addresses, Recognised};
use crate::config::Address;

/// Where packages put the configuration.
const CONFIGURATION: &str = "/etc/haproxy/haproxy.cfg";
/// Where packages and guides put the socket, for somebody who may not read the configuration.
const USUAL_SOCKET_PATHS: [&str; 3] = ["/run/haproxy/admin.sock", "/run/haproxy.sock", "/var/lib/haproxy/stats"];
/// How long one answer may take.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);

/// The runtime sockets of this machine's HAProxies, those that may change something first.
pub(crate) fn sockets() -> Vec<Address> {
    let mut files = running_config_files();
    files.push(CONFIGURATION.into());
    let mut named: Vec<(bool, Address)> = Vec::new();
    for text in files.iter().filter_map(|file| std::fs::read_to_string(file).ok()) {
        named.extend(text.lines().filter_map(stats_socket));
    }
    named.sort_by_key(|(admin, address)| (!admin, matches!(address, Address::Tcp { .. })));
    let usual =
        USUAL_SOCKET_PATHS.iter().filter(|path| Path::new(path).exists()).map(|path| Address::Unix(path.into()));
    let mut sockets: Vec<Address> = Vec::new();
    for socket in named.into_iter().map(|(_, address)| address).chain(usual) {
        if !sockets.contains(&socket) {
            sockets.push(socket);
        }
    }
    sockets
}

/// The configuration files of the HAProxies that run now.
fn running_config_files() -> Vec<PathBuf> {
    let processes = std::fs::read_dir("/proc").into_iter().flatten().flatten().map(|entry| entry.path());
    let mut files = BTreeSet::new();
    for process in processes {
        let Ok(line) = std::fs::read(process.join("cmdline")) else { continue };
        let words: Vec<String> =
            line.split(|byte| *byte == 0).map(|word| String::from_utf8_lossy(word).into()).collect();
        if words.first().is_none_or(|program| Path::new(program).file_name().is_none_or(|name| name != "haproxy")) {
            continue;
        }
        let folder = std::fs::read_link(process.join("cwd")).unwrap_or_default();
        files.extend(words.windows(2).filter(|pair| pair[0] == "-f").map(|pair| folder.join(&pair[1])));
    }
    files.into_iter().collect()
}

/// `stats socket ADDRESS ... level admin`: the address, and whether that level is given.
fn stats_socket(line: &str) -> Option<(bool, Address)> {
    let mut words = line.split_whitespace();
    if words.next() != Some("stats") || words.next() != Some("socket") {
        return None;
    }
    let address = words.next()?;
    let rest: Vec<&str> = words.collect();
    let admin = rest.windows(2).any(|pair| pair == ["level", "admin"]);
    let bare = ["unix@", "ipv4@", "ipv6@"].iter().find_map(|kind| address.strip_prefix(kind)).unwrap_or(address);
    let address = match bare.strip_prefix('*').unwrap_or(bare) {
        path if path.starts_with('/') => Address::Unix(path.into()),
        port if port.starts_with(':') => format!("127.0.0.1{port}").parse().ok()?,
        other => other.parse().ok()?,
    };
    Some((admin, address))
}

/// The HAProxy behind a runtime socket, when nodes of the cluster stand behind it. `seen` are the processes that were found
/// before: one may have several sockets.
pub(crate) async fn recognise(
    address: &Address,
    nodes: &Addresses,
    seen: &mut BTreeSet<String>,
    notes: &mut Vec<String>,
) -> Option<Recognised> {
    let haproxy = HaProxy::new(address.to_string(), address.clone(), Vec::new(), BTreeMap::new(), ANSWER_TIMEOUT);
    let info = haproxy.socket.ask("show info").await.ok()?;
    let process = info.lines().find_map(|line| line.strip_prefix("Pid: "))?;
    if seen.contains(process) {
        return None;
    }
    let servers = haproxy.read(Process::Direct).await.ok()?;
    let (mut names, mut addresses) = (BTreeMap::new(), BTreeMap::new());
    let mut backends: Vec<String> = Vec::new();
    let mut one_name_each = true;
    for server in &servers {
        let Some(node) = nodes.iter().find(|(_, all)| all.contains(&server.address)).map(|(node, _)| node) else {
            continue;
        };
        one_name_each &=
            !server.by_dns && names.entry(node.clone()).or_insert_with(|| server.name.clone()) == &server.name;
        addresses.insert(node.clone(), server.address.clone());
        if !backends.contains(&server.backend) {
            backends.push(server.backend.clone());
        }
    }
    // An address stands for the node in every backend, whatever it is called there.
    let names = if one_name_each { names } else { addresses };
    if backends.is_empty() {
        return None;
    }
    let strangers: Vec<String> = servers
        .iter()
        .filter(|server| {
            backends.contains(&server.backend) && !nodes.values().flatten().any(|one| *one == server.address)
        })
        .map(|server| format!("{}/{} ({})", server.backend, server.name, server.address))
        .collect();
    // Asked last, so that the sockets of other clusters' balancers are not reported.
    let level = haproxy.socket.ask("show cli level").await.unwrap_or_default();
    if !level.trim().is_empty() && level.trim() != "admin" {
        notes.push(format!(
            "HAProxy at {address} allows only reading on this socket (level {}). Write `level admin` on its line in \
             haproxy.cfg.",
            level.trim()
        ));
    }
    seen.insert(process.to_owned());
    let address = address.to_string();
    Some(Recognised {
        context: None,
        kind: "haproxy",
        address,
        backends,
        servers: names,
        needs_login: false,
        strangers,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_of_a_configuration() {
        for (line, expected) in [
            (
                "    stats socket /run/haproxy/admin.sock mode 660 level admin",
                Some((true, "unix:/run/haproxy/admin.sock")),
            ),
            ("stats socket ipv4@127.0.0.1:9999 level operator", Some((false, "127.0.0.1:9999"))),
            ("stats socket *:9999 level admin expose-fd listeners", Some((true, "127.0.0.1:9999"))),
            ("stats socket abns@x", None),
            ("stats timeout 30s", None),
            ("# stats socket /x", None),
        ] {
            let read = stats_socket(line).map(|(admin, address)| (admin, address.to_string()));
            assert_eq!(read, expected.map(|(admin, address)| (admin, address.to_owned())), "{line}");
        }
    }
}
