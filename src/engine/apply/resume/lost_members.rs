//! Nodes and balancers that went away for good while a run was open. Only a person can know that; the run then ends
//! without them.

use crate::cluster::Connector;
use crate::engine::runtime::node_state::provider;
use crate::failure::Failure;

/// Balancers and nodes that will not come back, by name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LostMembers {
    pub balancers: Vec<String>,
    pub nodes: Vec<String>,
}

/// Refuses (exit 3) if a node declared gone is still in the primary component: the run would leave it with another schema.
pub(crate) async fn are_away(nodes: &[String], connector: &Connector) -> Result<(), Failure> {
    for name in nodes {
        if is_member(name, connector).await {
            return Err(Failure::refused(format!(
                "Node {name} is in the cluster, so the run cannot end without it. Nothing was changed."
            ))
            .next("schema resume"));
        }
    }
    Ok(())
}

/// Warns of nodes declared gone that rejoined before the run ended. Their state transfer copied the donor's half-done state.
pub(crate) async fn back_too_early(nodes: &[String], connector: &Connector) -> Vec<String> {
    let mut warnings = Vec::new();
    for name in nodes {
        if is_member(name, connector).await {
            warnings.push(format!(
                "Node {name} has joined again before the end of the run. It may hold the old schema, or triggers of the run. \
                 Stop it, delete grastate.dat and ddl_recovery.log in its data folder, and start it again."
            ));
        }
    }
    warnings
}

async fn is_member(name: &str, connector: &Connector) -> bool {
    // The node may already have been removed from the configuration.
    let Ok(node) = connector.node(name) else { return false };
    let Ok(mut session) = connector.observer(node).await else { return false };
    let now = provider(&mut session).await;
    session.close().await;
    now.is_ok_and(|now| now.primary)
}
