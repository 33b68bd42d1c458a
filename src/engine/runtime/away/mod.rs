//! Lets a command work on the members alone, while other nodes are away.

pub(crate) mod kept_out;

use crate::balancer::{self, Fleet};
use crate::cluster::{Connector, Members, Presence};
use crate::config::{BalancerSettings, Settings};
use crate::failure::Failure;
use crate::text::shell_word;

/// Takes the nodes that are out of the cluster off the connector's list. `gone` are those of `--gone-node`.
///
/// # Errors
/// One of `gone` is a member (exit 3).
pub(crate) async fn exclude_away_nodes(
    connector: &mut Connector,
    settings: &Settings,
    gone: &[String],
) -> Result<(), Failure> {
    let members = Members::read(connector).await;
    refuse_members(gone, |name| members.has(name))?;
    // Otherwise the preflight names the node that cannot be reached.
    if members.have_all_answered() {
        members.names_below_presence(Presence::Apart).into_iter().for_each(|name| connector.leave_out(name, false));
    }
    // Discovery finds only members, but a balancer's `servers` names the others too.
    for name in settings.balancers.iter().flat_map(|balancer| balancer.servers.0.keys()) {
        if settings.nodes.is_empty() && connector.node(name).is_err() {
            connector.leave_out(name, false);
        }
    }
    gone.iter().for_each(|name| connector.leave_out(name, true));
    Ok(())
}

/// Refuses (exit 3) to go without a node that is a member: it would be left with another schema.
pub(crate) fn refuse_members(gone: &[String], is_member: impl Fn(&str) -> bool) -> Result<(), Failure> {
    let Some(name) = gone.iter().find(|name| is_member(name)) else { return Ok(()) };
    let text = format!("Node {name} is in the cluster, so the run cannot end without it. Nothing was changed.");
    Err(Failure::refused(text).hint(format!("Leave out `{}`.", gone_node_flags(&[name]))))
}

/// `--gone-node` for each of these nodes.
pub(crate) fn gone_node_flags(names: &[impl AsRef<str>]) -> String {
    Vec::from_iter(names.iter().map(|name| format!("--gone-node {}", shell_word(name.as_ref())))).join(" ")
}

/// The balancers in front of the connector's nodes. They need not know those that are away.
pub(crate) fn fleet(
    balancers: &[BalancerSettings],
    connector: &Connector,
    min_serving: usize,
) -> Result<Fleet, balancer::Error> {
    let mut balancers = balancers.to_vec();
    for balancer in &mut balancers {
        balancer.servers.0.retain(|name, _| connector.away().iter().all(|away| away.name != *name));
    }
    Fleet::open(&balancers, connector.nodes(), min_serving)
}
