//! Nodes and balancers that went away for good while a run was open. Only a person can know that; the run then ends
//! without them.

use crate::cluster::Connector;
use crate::engine::runtime::node_state::provider;
use crate::failure::Failure;

/// Balancers and nodes that will not come back, by name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LostMembers {
    /// `--gone-balancer`.
    pub balancers: Vec<String>,
    /// `--gone-node`.
    pub nodes: Vec<String>,
}

/// Sees that these nodes are not in the cluster: the run would leave them with another schema.
///
/// # Errors
/// The node that is in the primary component (exit 3).
pub(crate) async fn are_away(nodes: &[String], connector: &Connector) -> Result<(), Failure> {
    for name in nodes {
        // It may be out of the configuration already.
        let Ok(node) = connector.node(name) else { continue };
        let Ok(mut session) = connector.observer(node).await else { continue };
        let now = provider(&mut session).await;
        session.close().await;
        if now.is_ok_and(|now| now.primary) {
            return Err(Failure::refused(format!(
                "Node {name} is in the cluster, so the run cannot end without it. Nothing was changed."
            ))
            .next("schema resume"));
        }
    }
    Ok(())
}
