//! Brings the nodes of a stopped run up to date. New members join it. That a node or a balancer is gone for good, only
//! a person can know.

use super::stored_run::StoredRun;
use crate::balancer::FleetSaved;
use crate::cluster::{Connector, Members, Presence};
use crate::engine::apply::safeguard::gtid;
use crate::engine::apply::step::conversion_window;
use crate::engine::runtime::away;
use crate::failure::Failure;

/// Balancers and nodes that will not come back, by name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LostMembers {
    pub balancers: Vec<String>,
    pub nodes: Vec<String>,
}

/// Where a stopped run goes on.
pub(super) struct Present {
    /// It has just the nodes of the run.
    pub(super) connector: Connector,
    /// The saved balancer state of drained nodes that are gone.
    pub(super) lost: Vec<FleetSaved>,
    /// The cluster was restored from a backup, or is a promoted replica.
    pub(super) is_other_cluster: bool,
}

/// Gives a stopped run the members of now. Changes nothing in the cluster.
///
/// # Errors
/// One of `gone` is a member (exit 3), or a node of the run is unknown and not among them (exit 4).
pub(super) async fn update(run: &mut StoredRun, gone: &[String], connector: &Connector) -> Result<Present, Failure> {
    let mut connector = connector.clone();
    let members = Members::read(&connector).await;
    away::refuse_members(gone, |name| members.has(name))?;
    for name in members.names_below_presence(Presence::Synced) {
        if !run.plan.nodes.iter().any(|node| node == name) {
            connector.leave_out(name, true);
        }
    }
    gone.iter().for_each(|name| connector.leave_out(name, true));
    // While a node does not answer, a member without a name may be that very node.
    if connector.nodes().iter().all(|node| members.has(&node.name)) {
        members.newcomers(&connector).await.into_iter().for_each(|node| connector.add_joined_node(node));
    }
    away::refuse_members(gone, |name| connector.node(name).is_ok())?;

    let cluster = members.view.map(|view| view.cluster);
    let planned_on = run.plan.basis.as_ref().and_then(|basis| basis.parts.get("cluster"));
    let is_other_cluster = planned_on.zip(cluster.as_ref()).is_some_and(|(then, now)| then != now);
    // Each cluster has a GTID domain of its own.
    run.gtids.take_if(|gtids| cluster.is_some_and(|cluster| gtid::domain(&cluster) != gtids.after.domain));

    let mut unknown = run.plan.nodes.clone();
    unknown.retain(|name| connector.node(name).is_err() && !gone.contains(name));
    // A node of another cluster could join this one only by SST anyway.
    if !unknown.is_empty() && !is_other_cluster {
        return Err(not_found(&unknown, gone));
    }
    let gone = [gone, &unknown].concat();
    join_new(run, &gone, &mut connector).await?;
    let lost = run.remove_lost_nodes(&gone)?;
    for name in run.plan.without.iter().chain(&run.plan.away).filter(|name| !run.plan.nodes.contains(name)) {
        connector.leave_out(name, true);
    }
    Ok(Present { connector, lost, is_other_cluster })
}

/// Adds the connector's other nodes to the run. They wait for a drained node's return, since a balancer may not know them.
async fn join_new(run: &mut StoredRun, gone: &[String], connector: &mut Connector) -> Result<(), Failure> {
    let is_in_turn = run.rotation.keys().any(|name| !gone.contains(name));
    let mut new = connector.nodes().to_vec();
    new.retain(|node| !run.plan.nodes.contains(&node.name));
    for node in new {
        if is_in_turn {
            connector.leave_out(&node.name, true);
        } else {
            run.add_member(&node.name, connector.observe(&node, conversion_window::read_conversions).await?);
        }
    }
    Ok(())
}

fn not_found(unknown: &[String], gone: &[String]) -> Failure {
    let text = format!("The run has node {}, which is neither configured nor a member.", unknown.join(", node "));
    Failure::unobservable(format!("{text} Nothing was changed.")).hint(format!(
        "Bring it back, or add `{}`. It can then join only by a full state transfer (SST).",
        away::gone_node_flags(&[gone, unknown].concat())
    ))
}
