//! What an upgrade asks the nodes besides what every command asks (`cluster::facts`).

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::cluster::{ClusterError, Connector, Node, Rows, Session};
use crate::plan::facts::{NodeObservation, seen_node};

/// Gives every node its rates since an earlier look, `apart` ago.
pub(super) fn rate(nodes: &mut [NodeObservation], earlier: &[NodeObservation], apart: Duration) {
    for node in nodes {
        if let (Ok(now), Some(before)) = (&mut node.facts, seen_node(earlier, &node.node)) {
            now.rates = now.counters.since(&before.counters, apart.as_secs_f64());
        }
    }
}

/// By node: the variables that a file or the command line sets, in lower case. A node that does not say is left out.
pub(super) async fn configured(connector: &Connector) -> BTreeMap<String, BTreeSet<String>> {
    const CONFIGURED: &str = "SELECT VARIABLE_NAME FROM information_schema.SYSTEM_VARIABLES WHERE GLOBAL_VALUE_ORIGIN \
                              IN ('CONFIG', 'COMMAND-LINE')";
    let asked = connector
        .observe_all(async |session| {
            let rows = session.query(CONFIGURED).await?;
            rows.iter().map(|row| Ok(row.get::<String>(0)?.to_lowercase())).collect()
        })
        .await;
    let named = connector.nodes().iter().zip(asked);
    named.filter_map(|(node, names)| Some((node.name.clone(), names.ok()?))).collect()
}

/// All variables and all status of a node, as the server has them.
#[derive(Default)]
pub(super) struct Everything {
    pub(super) variables: BTreeMap<String, String>,
    pub(super) status: BTreeMap<String, String>,
}

/// Reads [`Everything`].
pub(super) async fn everything(connector: &Connector, node: &Node) -> Result<Everything, ClusterError> {
    let read = async |session: &mut Session| {
        Ok(Everything {
            variables: pairs(&session.query("SHOW GLOBAL VARIABLES").await?)?,
            status: pairs(&session.query("SHOW GLOBAL STATUS").await?)?,
        })
    };
    connector.observe(node, read).await
}

fn pairs(rows: &Rows) -> Result<BTreeMap<String, String>, ClusterError> {
    rows.iter().map(|row| Ok((row.get::<String>(0)?.to_lowercase(), row.get::<String>(1)?))).collect()
}
