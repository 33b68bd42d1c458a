//! What an upgrade asks the nodes besides what every command asks (`cluster::facts`).

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::cluster::{ClusterError, Connector, Node, Rows, Session, quote_text};
use crate::ddl::knowledge::newly_reserved;
use crate::plan::facts::{NodeObservation, seen_node};
use crate::upgrade::Inventory;
use crate::verify::SYSTEM_DATABASES;

/// Computes each node's rates from its counters and those of an `earlier` observation, taken `apart` ago.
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

/// The libraries of a node's plugins.
pub(super) async fn plugins(connector: &Connector, node: &Node) -> Result<Vec<String>, ClusterError> {
    const LIBRARIES: &str =
        "SELECT DISTINCT plugin_library FROM information_schema.plugins WHERE plugin_library IS NOT NULL";
    connector
        .observe(node, async |session| session.query(LIBRARIES).await?.iter().map(|row| row.get(0)).collect())
        .await
}

/// Reads what matters for a change of series: versioned tables, newly reserved names, plugins and variables.
pub(super) async fn inventory(connector: &Connector, node: &Node) -> Result<Inventory, ClusterError> {
    let of_users = format!("table_schema NOT IN ({})", SYSTEM_DATABASES.map(quote_text).join(", "));
    let words = newly_reserved().map(quote_text).collect::<Vec<_>>().join(", ");
    let table = "CONCAT(table_schema, '.', table_name)";
    let versioned = format!(
        "SELECT {table} FROM information_schema.tables WHERE {of_users} AND table_type = 'SYSTEM VERSIONED' ORDER BY 1"
    );
    let names = format!(
        "SELECT {table}, table_name FROM information_schema.tables WHERE {of_users} AND LOWER(table_name) IN ({words}) UNION ALL SELECT \
         CONCAT({table}, '.', column_name), column_name FROM information_schema.columns WHERE {of_users} AND LOWER(column_name) IN \
         ({words}) ORDER BY 1"
    );
    let read = async |session: &mut Session| Ok((session.query(&versioned).await?, session.query(&names).await?));
    let (versioned, names) = connector.observe(node, read).await?;
    Ok(Inventory {
        versioned_tables: versioned.iter().map(|row| row.get(0)).collect::<Result<_, _>>()?,
        names: names.iter().map(|row| Ok((row.get(0)?, row.get(1)?))).collect::<Result<_, ClusterError>>()?,
        plugins: plugins(connector, node).await?,
        variables: everything(connector, node).await?.variables,
    })
}

/// All variables and all status of a node, as the server has them.
#[derive(Default)]
pub(super) struct Everything {
    pub(super) variables: BTreeMap<String, String>,
    pub(super) status: BTreeMap<String, String>,
}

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
