//! Checks whether the platform that runs the nodes, such as Kubernetes, would disrupt a roll, and whether it runs these nodes at all.

use std::net::{IpAddr, SocketAddr};

use crate::balancer::{Fleet, Hazard};
use crate::cluster::{ClusterError, Connector, Node, Session};
use crate::config::{Address, BalancerKind, Settings};
use crate::plan::check::{Finding, Verdict};

const CHECK: &str = "platform";

/// The platform's hazards for a roll. Unreachable nodes are skipped, because other checks report them.
pub(super) async fn findings(connector: &Connector, settings: &Settings, fleet: &Fleet) -> Vec<Finding> {
    let hazards = match fleet.hazards().await {
        Ok(hazards) => hazards,
        Err(error) => {
            let saw = format!("It is unknown whether the platform would disrupt a roll. {error}");
            return vec![Finding::new(CHECK, Verdict::Unseen, saw, error.hints.join(" "))];
        }
    };
    let refusal = |Hazard { saw, advice }| Finding::new(CHECK, Verdict::Failed, saw, advice);
    let mut found: Vec<Finding> = hazards.found.into_iter().map(refusal).collect();
    if hazards.needs_maxscale && !settings.balancers.iter().any(|it| matches!(it.kind, BalancerKind::MaxScale(_))) {
        let saw =
            "The operator leaves the choice of the primary to its MaxScale, so `podIndex` cannot move it.".to_owned();
        found.push(refusal(Hazard { saw, advice: "Add that MaxScale as a balancer of kind maxscale." }));
    }
    for node in connector.nodes().iter().filter(|_| hazards.sync_wait != 0) {
        let ask = async |session: &mut Session| session.query("SELECT @@GLOBAL.wsrep_sync_wait").await?.scalar::<u64>();
        if let Ok(Some(bits)) = connector.observe(node, ask).await
            && bits & hazards.sync_wait != 0
        {
            let name = &node.name;
            let saw = format!(
                "Node {name} has wsrep_sync_wait={bits}. Its liveness probe would hang during RSU, and the pod would be restarted."
            );
            let advice = "Set wsrep_sync_wait in the sessions that need it, and to 0 globally.";
            found.push(Finding { node: Some(name.clone()), ..refusal(Hazard { saw, advice }) });
        }
    }
    found.extend(find_mismatched_pods(connector, fleet).await);
    found
}

/// Refuses each node whose pod has another IP address: the Kubernetes context may be wrong, as staging often has the same pod names.
pub(crate) async fn find_mismatched_pods(connector: &Connector, fleet: &Fleet) -> Vec<Finding> {
    let mut found = Vec::new();
    for (name, of_pod) in fleet.hazards().await.unwrap_or_default().pod_addresses {
        let Ok(node) = connector.node(&name) else { continue };
        let Ok(of_node) = addresses(connector, node).await else { continue };
        if let Some(address) = of_pod.first().filter(|_| !of_pod.iter().any(|it| of_node.contains(it))) {
            let saw =
                format!("The pod that is taken for node {name} has the address {address}, and that node has not.");
            let advice =
                "This is another Kubernetes cluster. Set `context` in the [[balancer]] to the one that runs the nodes.";
            found.push(Finding { node: Some(name), ..Finding::new(CHECK, Verdict::Failed, saw, advice) });
        }
    }
    found
}

/// A node's IP addresses, as configured and as in its wsrep settings. Host names in the latter could resolve to another pod here.
async fn addresses(connector: &Connector, node: &Node) -> Result<Vec<IpAddr>, ClusterError> {
    const NODE_ADDRESSES_QUERY: &str = "SELECT CONCAT_WS(';', @@wsrep_node_address, @@wsrep_node_incoming_address, \
        SUBSTRING_INDEX(SUBSTRING_INDEX(@@wsrep_provider_options, 'base_host = ', -1), ';', 1))";
    let own: Option<String> =
        connector.observe(node, async |session| session.query(NODE_ADDRESSES_QUERY).await?.scalar()).await?;
    let literal =
        |text: &str| text.parse::<SocketAddr>().map(|it| it.ip()).or(text.trim_matches(['[', ']']).parse()).ok();
    let mut all = Vec::from_iter(own.unwrap_or_default().split(';').filter_map(literal));
    if let Address::Tcp { host, port } = &node.address {
        all.extend(tokio::net::lookup_host((host.as_str(), *port)).await.into_iter().flatten().map(|it| it.ip()));
    }
    Ok(all)
}
