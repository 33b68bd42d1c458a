//! Checks whether the platform that runs the nodes, such as Kubernetes, would disrupt a roll.

use crate::balancer::{Fleet, Hazard};
use crate::cluster::{Connector, Session};
use crate::plan::check::{Finding, Verdict};

const CHECK: &str = "platform";

/// The platform's hazards for a roll. Unreachable balancers and nodes are skipped, because other checks report them.
pub(super) async fn findings(connector: &Connector, fleet: &Fleet) -> Vec<Finding> {
    let hazards = fleet.hazards().await.unwrap_or_default();
    let refusal = |Hazard { saw, advice }| Finding::new(CHECK, Verdict::Failed, saw, advice);
    let mut found: Vec<Finding> = hazards.found.into_iter().map(refusal).collect();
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
    found
}
