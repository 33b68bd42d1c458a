//! The `schema.toml` that `schema init` writes. A checksum in its first line shows whether a person has edited it.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use sha2::{Digest, Sha256};
use toml::{Table, Value};

use super::{Address, Node};

/// Begins the first line.
const GENERATED_HEADER_PREFIX: &str = "# Written by `schema init`, which leaves it alone once it was edited. ";

const MOVE_POOLS: &str =
    "# Pools keep their connections, so a drain closes each between two transactions.\nmove_pools = true\n";

/// What is to stand in the file.
#[derive(Clone, Debug, Default)]
pub struct Draft {
    pub nodes: Vec<Node>,
    /// The other keys of `[cluster]`: who logs in, and how.
    pub cluster: Vec<(String, String)>,
    /// Every `[[balancer]]`.
    pub balancers: Vec<DraftBalancer>,
    /// `min_serving`, where the default would not do.
    pub min_serving: Option<usize>,
    /// `move_pools`, where the earlier file has it.
    pub move_pools: bool,
    /// The lasting answers.
    pub accept: Vec<String>,
}

/// A `[[balancer]]`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DraftBalancer {
    /// `haproxy`, `proxysql`, `maxscale`, `kubernetes`.
    pub kind: String,
    /// Where it takes commands.
    pub address: String,
    /// The backends in which the nodes stand.
    pub backends: Vec<String>,
    /// Node name to the balancer's name for it.
    pub servers: BTreeMap<String, String>,
    /// It cannot be used before a person writes down who logs in, so it stands as a comment.
    pub needs_login: bool,
    /// The context of the kubeconfig.
    pub context: Option<String>,
}

impl Draft {
    /// Reads a file that was not edited by hand; `None` for any other.
    pub fn read(text: &str) -> Option<Self> {
        if !is_untouched(text) {
            return None;
        }
        // A balancer that waits for its login stands as a comment, and ends with an empty line.
        let mut waits = false;
        let mut plain = String::new();
        for line in text.lines() {
            waits = line == "# [[balancer]]" || waits && !line.is_empty();
            let line = if waits { line.trim_start_matches("# ") } else { line };
            plain.push_str(line);
            plain.push('\n');
        }
        let file: Table = plain.parse().ok()?;
        let cluster = file.get("cluster")?.as_table()?;
        let word = |value: &Value| value.as_str().map(ToOwned::to_owned);
        let nodes = cluster.get("nodes")?.as_array()?.iter().map(|node| {
            Some(Node { name: word(node.get("name")?)?, address: node.get("address")?.as_str()?.parse().ok()? })
        });
        let keys = cluster.iter().filter_map(|(key, value)| Some((key.clone(), word(value)?)));
        let balancers = file.get("balancer").and_then(Value::as_array).into_iter().flatten();
        let balancer = |one: &Value| {
            let backends = match one.get("backend") {
                Some(Value::Array(several)) => several.iter().filter_map(word).collect(),
                one => one.and_then(word).into_iter().collect(),
            };
            let servers = one.get("servers").and_then(Value::as_table).into_iter().flatten();
            Some(DraftBalancer {
                kind: word(one.get("kind")?)?,
                address: word(one.get("address")?)?,
                backends,
                servers: servers.filter_map(|(node, name)| Some((node.clone(), word(name)?))).collect(),
                needs_login: one.get("password_file").is_some(),
                context: one.get("context").and_then(word),
            })
        };
        let accept = file.get("policy").and_then(|policy| policy.get("accept")?.as_array());
        Some(Self {
            accept: accept.into_iter().flatten().filter_map(word).collect(),
            nodes: nodes.collect::<Option<_>>()?,
            cluster: keys.collect(),
            balancers: balancers.map(balancer).collect::<Option<_>>()?,
            min_serving: file.get("policy").and_then(|policy| policy.get("min_serving")?.as_integer()?.try_into().ok()),
            move_pools: file.get("policy").is_some_and(|policy| policy.get("move_pools").is_some()),
        })
    }

    /// What stood there before, with what was found since: a balancer that does not answer today is not forgotten.
    #[must_use]
    pub fn after(mut self, before: Self) -> Self {
        if self.cluster.is_empty() {
            self.cluster = before.cluster;
        }
        self.move_pools |= before.move_pools;
        self.accept = before.accept;
        let known = |one: &DraftBalancer| before.balancers.iter().any(|old| old.address == one.address);
        self.balancers.retain(|one| !known(one));
        self.balancers.splice(0..0, before.balancers);
        self
    }

    /// What an edited file lacks of this: the list of nodes, and balancers, as they are to stand there. Empty when nothing is missing,
    /// or when the file cannot be read.
    pub(crate) fn missing_in(&self, text: &str) -> String {
        let Ok(file) = text.parse::<Table>() else { return String::new() };
        let nodes = file.get("cluster").and_then(|cluster| cluster.get("nodes")).and_then(Value::as_array);
        let parsed = |text: &str| text.parse::<Address>().ok();
        let known = |node: &Node| {
            let addresses = nodes.into_iter().flatten().filter_map(|one| parsed(one.get("address")?.as_str()?));
            addresses.into_iter().any(|address| address == node.address)
        };
        let balancers = file.get("balancer").and_then(Value::as_array);
        let has = |balancer: &DraftBalancer| {
            let addresses = balancers.into_iter().flatten().filter_map(|one| one.get("address")?.as_str());
            addresses.into_iter().any(|address| parsed(address) == parsed(&balancer.address))
        };
        let mut missing = String::new();
        if !self.nodes.iter().all(known) {
            missing = format!("[cluster]\n{}", self.node_list());
        }
        for balancer in self.balancers.iter().filter(|balancer| !has(balancer)) {
            missing.push_str(&format!("\n{}", balancer.text()));
        }
        if self.move_pools && file.get("policy").is_none_or(|policy| policy.get("move_pools").is_none()) {
            missing.push_str(&format!("\n[policy]\n{MOVE_POOLS}"));
        }
        missing.trim_start().to_owned()
    }

    fn node_list(&self) -> String {
        let mut list = "nodes = [\n".to_owned();
        for node in &self.nodes {
            let (name, address) = (quoted(&node.name), quoted(&node.address.to_string()));
            // Writing to a string does not fail.
            let _ = writeln!(list, "  {{ name = {name}, address = {address} }},");
        }
        list + "]\n"
    }

    pub fn text(&self) -> String {
        let mut body = format!("# docs/reference/configuration.md has every key.\n\n[cluster]\n{}", self.node_list());
        let mut keys = self.cluster.clone();
        // As they are read back.
        keys.sort();
        for (key, value) in &keys {
            let _ = writeln!(body, "{key} = {}", quoted(value));
        }
        for balancer in &self.balancers {
            body.push('\n');
            for line in balancer.text().lines() {
                let _ = writeln!(body, "{}{line}", if balancer.needs_login { "# " } else { "" });
            }
        }
        let min_serving = self.min_serving.map(|nodes| format!("min_serving = {nodes}\n"));
        let mut policy = min_serving.unwrap_or_default() + if self.move_pools { MOVE_POOLS } else { "" };
        if !self.accept.is_empty() {
            let _ = writeln!(policy, "accept = {:?}", self.accept);
        }
        if !policy.is_empty() {
            let _ = write!(body, "\n[policy]\n{policy}");
        }
        format!("{GENERATED_HEADER_PREFIX}{}\n{body}", checksum(&body))
    }
}

impl DraftBalancer {
    fn text(&self) -> String {
        let mut text = format!("[[balancer]]\nkind = {}\naddress = {}\n", quoted(&self.kind), quoted(&self.address));
        text.extend(self.context.iter().map(|context| format!("context = {}\n", quoted(context))));
        let backends: Vec<String> = self.backends.iter().map(|name| quoted(name)).collect();
        match &backends[..] {
            [] => {}
            [one] => text.push_str(&format!("backend = {one}\n")),
            several => text.push_str(&format!("backend = [{}]\n", several.join(", "))),
        }
        if self.servers.iter().any(|(node, name)| node != name) {
            let pairs = self.servers.iter().map(|(node, name)| format!("{} = {}", quoted(node), quoted(name)));
            text.push_str(&format!("servers = {{ {} }}\n", pairs.collect::<Vec<_>>().join(", ")));
        }
        if self.needs_login {
            text.push_str("user = \"admin\"\npassword_file = \"balancer-password\"\n");
        }
        text
    }
}

/// Whether a file is as `schema init` wrote it.
pub(crate) fn is_untouched(text: &str) -> bool {
    text.strip_prefix(GENERATED_HEADER_PREFIX)
        .and_then(|rest| rest.split_once('\n'))
        .is_some_and(|(sum, body)| sum == checksum(body))
}

fn checksum(body: &str) -> String {
    hex::encode(&Sha256::digest(body.as_bytes())[..8])
}

fn quoted(text: &str) -> String {
    Value::String(text.to_owned()).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::{BalancerKind, ConnectionArgs, Environment, Settings};

    #[test]
    fn what_is_written_is_read_back() {
        let node = |name: &str, address: &str| Node { name: name.into(), address: address.parse().unwrap() };
        let draft = Draft {
            nodes: vec![node("n\"1", "10.0.0.1:3307"), node("n2", "unix:/run/a b.sock")],
            cluster: vec![("user".into(), "o'neil".into())],
            accept: Vec::new(),
            balancers: vec![
                DraftBalancer {
                    kind: "haproxy".into(),
                    address: "unix:/run/haproxy/admin.sock".into(),
                    backends: vec!["rw".into(), "ro".into()],
                    servers: [("n\"1".into(), "db1".into()), ("n2".into(), "n2".into())].into(),
                    ..DraftBalancer::default()
                },
                DraftBalancer {
                    kind: "proxysql".into(),
                    address: "127.0.0.1:6032".into(),
                    needs_login: true,
                    ..DraftBalancer::default()
                },
            ],
            min_serving: Some(1),
            move_pools: true,
        };
        let text = draft.text();
        assert!(is_untouched(&text) && !is_untouched(&text.replace("db1", "db2")) && !is_untouched("[cluster]\n"));
        let back = Draft::read(&text).unwrap();
        assert_eq!(back.text(), text);
        // A second look that finds less takes nothing away.
        assert_eq!(Draft { balancers: Vec::new(), cluster: Vec::new(), ..draft.clone() }.after(back).text(), text);
        assert_eq!(
            draft.missing_in(&text.replace(" }", "  }")),
            draft.balancers[1].text(),
            "the one that waits for its login"
        );
        let lacks = draft.missing_in("[cluster]\nnodes = [{ name = \"n2\", address = \"unix:/run/a b.sock\" }]\n");
        assert!(lacks.parse::<Table>().is_ok() && lacks.contains("10.0.0.1:3307") && lacks.contains("db1"), "{lacks}");
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), &text).unwrap();
        let read =
            || Settings::load_from(Some(file.path()), &ConnectionArgs::default(), &Environment::default()).unwrap();
        let settings = read();
        assert_eq!((&settings.nodes, settings.login.user.as_str()), (&draft.nodes, "o'neil"));
        assert_eq!((settings.policy.min_serving, settings.balancers.len()), (1, 1));
        let BalancerKind::HaProxy(haproxy) = &settings.balancers[0].kind else { panic!("{settings:?}") };
        assert_eq!(haproxy.backends, ["rw", "ro"]);
        assert_eq!(settings.balancers[0].servers.of("n\"1"), "db1");
        // The commented one is sound as well, once somebody takes the signs away.
        let (head, tail) = text.split_once("\n# [[").unwrap();
        let (balancer, policy) = tail.split_once("[policy]").unwrap();
        std::fs::write(file.path(), format!("{head}\n[[{}[policy]{policy}", balancer.replace("\n# ", "\n"))).unwrap();
        assert_eq!(read().balancers.len(), 2);
    }
}
