//! The nodes of a cluster of which one is known.

use futures_util::future::LocalBoxFuture;

use super::{ClusterError, Connector, Session};
use crate::config::{Address, Node, Settings};
use crate::join::join_all;

impl Connector {
    /// Fetches the password, and asks the node to start from for the others when the settings name no nodes. With
    /// nodes in the settings nothing is sent to anybody.
    ///
    /// # Errors
    /// When no node is named at all, the password cannot be had, or discovery fails.
    pub fn open(settings: &Settings) -> LocalBoxFuture<'_, Result<Self, ClusterError>> {
        Box::pin(async move {
            let mut connector = Self::new(settings)?;
            if connector.nodes.is_empty() {
                let Some(seed) = &settings.discover_from else {
                    return Err(ClusterError::Usage(no_node_message(settings)));
                };
                connector.nodes = nodes(&connector, seed).await?;
            }
            Ok(connector)
        })
    }
}

/// There is no node to ask. Most often the program was started in another folder than the configuration's.
fn no_node_message(settings: &Settings) -> String {
    let place = match (&settings.file, std::env::current_dir()) {
        (Some(file), _) => format!("{} names no node: write `nodes` under [cluster]", file.display()),
        (None, Ok(here)) => format!("There is no schema.toml in {}, and no node is named", here.display()),
        (None, Err(_)) => "No node is named".to_owned(),
    };
    format!("{place}. `schema init` writes a configuration; --config FILE names one, --node HOST a node.")
}

/// Asks `seed` for the members of its cluster.
///
/// `mysql.wsrep_cluster_members` (10.4 and later) has names and addresses; the status variable
/// `wsrep_incoming_addresses` has addresses only. Either may say `AUTO` for a node whose
/// `wsrep_node_incoming_address` was never set; such a node cannot be found this way.
async fn nodes(connector: &Connector, seed: &Address) -> Result<Vec<Node>, ClusterError> {
    let first = Node { name: seed.to_string(), address: seed.clone() };
    let mut session = connector.session(&first).await?;
    let members = members(&mut session).await;
    let group = gcomm_hosts(&mut session).await;
    session.close().await;
    let members = members?;
    if members.iter().any(|(_, address)| matches!(address.trim(), "" | "AUTO"))
        && let Some(nodes) = nodes_at_gcomm_hosts(connector, seed, &group, members.len()).await
    {
        return Ok(nodes);
    }
    let mut nodes: Vec<Node> = Vec::new();
    for (name, said) in members {
        let address = match said.trim() {
            "" | "AUTO" => None,
            text => reported_address(text, seed),
        };
        let Some(address) = address else {
            return Err(ClusterError::Usage(format!(
                "Node {name} of the cluster does not report its address (it says `{said}`). Set \
                 wsrep_node_incoming_address there, or list the nodes with --nodes."
            )));
        };
        let name = if name == said { address.to_string() } else { name };
        nodes.push(Node { name, address });
    }
    if nodes.is_empty() {
        return Err(ClusterError::Unsupported(format!(
            "{seed} is not a member of a cluster at the moment: it names no other node."
        )));
    }
    let mut nodes = with_own_names(connector, nodes).await;
    nodes.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(nodes)
}

/// The address that a member reports. Without `port` in its option file it says port 0, and is sought at the port of the seed.
pub(super) fn reported_address(text: &str, seed: &Address) -> Option<Address> {
    Address::parse(text.strip_suffix(":0").unwrap_or(text), port_of(seed)).ok()
}

/// The nodes, with those named by address renamed to their name in the cluster. A node that reports no name, or
/// another node's name, keeps its address.
pub(crate) async fn with_own_names(connector: &Connector, nodes: Vec<Node>) -> Vec<Node> {
    let names = join_all(nodes.iter().map(async |node| {
        if Address::parse(&node.name, port_of(&node.address)).ok().as_ref() != Some(&node.address) {
            return None;
        }
        own_name(connector, node).await
    }));
    let names = names.await;
    let taken = |name: &String| {
        names.iter().flatten().filter(|other| *other == name).count()
            + nodes.iter().filter(|node| node.name == *name).count()
            > 1
    };
    let named = nodes.iter().zip(&names).map(|(node, name)| Node {
        name: name.clone().filter(|name| !name.is_empty() && !taken(name)).unwrap_or_else(|| node.name.clone()),
        address: node.address.clone(),
    });
    named.collect()
}

/// What a node calls itself.
async fn own_name(connector: &Connector, node: &Node) -> Option<String> {
    let mut session = connector.session(node).await.ok()?;
    let name = session.query("SELECT @@wsrep_node_name").await.and_then(|rows| rows.scalar::<String>());
    session.close().await;
    name.ok().flatten()
}

/// The hosts of `wsrep_cluster_address`, `gcomm://10.0.0.1,10.0.0.2:4567?option`; empty where it may not be read.
async fn gcomm_hosts(session: &mut Session) -> Vec<String> {
    let address = session.query("SELECT @@wsrep_cluster_address").await.and_then(|rows| rows.scalar::<String>());
    let Ok(Some(address)) = address else { return Vec::new() };
    let list = address.trim_start_matches("gcomm://").split('?').next().unwrap_or_default();
    let host = |member: &str| match Address::parse(member.trim(), 4567) {
        Ok(Address::Tcp { host, .. }) => Some(host),
        _ => None,
    };
    list.split(',').filter_map(host).collect()
}

/// The members at the hosts of the group, each by its own name, for a cluster whose nodes do not show where clients reach them.
/// `None` unless every one of the members answers there.
async fn nodes_at_gcomm_hosts(
    connector: &Connector,
    seed: &Address,
    hosts: &[String],
    members: usize,
) -> Option<Vec<Node>> {
    if hosts.len() != members {
        return None;
    }
    let mut nodes: Vec<Node> = Vec::new();
    for host in hosts {
        let address = Address::Tcp { host: host.clone(), port: port_of(seed) };
        let name = own_name(connector, &Node { name: address.to_string(), address: address.clone() }).await?;
        if nodes.iter().any(|node| node.name == name) {
            return None;
        }
        nodes.push(Node { name, address });
    }
    nodes.sort_by(|a, b| a.name.cmp(&b.name));
    Some(nodes)
}

fn port_of(seed: &Address) -> u16 {
    match seed {
        Address::Tcp { port, .. } => *port,
        Address::Unix(_) => 3306,
    }
}

/// Name and address of every member, as the node knows them.
async fn members(session: &mut Session) -> Result<Vec<(String, String)>, ClusterError> {
    let status = session.wsrep_status().await?;
    let addresses = status.text("wsrep_incoming_addresses").split(',');
    let incoming: Vec<String> = addresses.map(|one| one.trim().to_owned()).filter(|one| !one.is_empty()).collect();
    let table = "SELECT node_name, node_incoming_address FROM mysql.wsrep_cluster_members";
    let named = match session.query(table).await {
        Ok(rows) => rows.iter().map(|row| Ok((row.get(0)?, row.get(1)?))).collect::<Result<Vec<_>, ClusterError>>()?,
        // No privilege for the table, or a server without it: addresses alone will do.
        Err(ClusterError::Server { .. }) => Vec::new(),
        Err(error) => return Err(error),
    };
    // The table is written at each membership change; the status is the present. Trust the table only when they agree.
    let agree = named.len() == incoming.len();
    let distinct: std::collections::BTreeSet<&str> =
        named.iter().map(|(name, _): &(String, String)| name.as_str()).collect();
    if agree && distinct.len() == named.len() {
        return Ok(named);
    }
    Ok(incoming.into_iter().map(|address| (address.clone(), address)).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn port_zero_is_the_port_of_the_node_that_was_asked() {
        let seed: Address = "10.0.0.11:3307".parse().unwrap();
        for (said, meant) in [("10.0.0.12:0", "10.0.0.12:3307"), ("[::2]:0", "[::2]:3307"), ("db3:3310", "db3:3310")] {
            assert_eq!(reported_address(said, &seed).unwrap().to_string(), meant);
        }
    }
}
