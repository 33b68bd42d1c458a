//! What an upgrade asks the nodes besides what every command asks (`cluster::facts`).

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::hosts::Hosts;
use crate::cluster::{ClusterError, Connector, Node, Session, quote_text};
use crate::config::Address;
use crate::ddl::knowledge::newly_reserved;
use crate::plan::facts::{NodeObservation, seen_node};
use crate::quirk::Quirk;
use crate::sql::ServerVersion;
use crate::upgrade::{Inventory, NextStart, Protocols, Variable};
use crate::verify::SYSTEM_DATABASES;

/// Computes each node's rates from its counters and those of an `earlier` observation, taken `apart` ago.
pub(super) fn compute_rates(nodes: &mut [NodeObservation], earlier: &[NodeObservation], apart: Duration) {
    for node in nodes {
        if let (Ok(now), Some(before)) = (&mut node.facts, seen_node(earlier, &node.node)) {
            now.rates = now.counters.since(&before.counters, apart.as_secs_f64());
        }
    }
}

/// By node: the variables that a file or the command line sets, in lower case. A node that does not say is left out.
pub(super) async fn configured_variables(connector: &Connector) -> BTreeMap<String, BTreeSet<String>> {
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

/// What the next start of a running node will do.
pub(super) async fn next_start(connector: &Connector, hosts: &Hosts, node: &Node) -> NextStart {
    let read =
        async { Ok::<_, ClusterError>((connector.observe(node, variables).await?, plugins(connector, node).await?)) };
    let (running, plugins) = match read.await {
        Ok(read) => read,
        Err(error) => return NextStart { unknown: Some(error.to_string()), ..NextStart::default() },
    };
    let value = |name: &str| running.iter().find(|it| it.name == name).map_or("", |it| it.value.as_str());
    let pid_file = std::path::Path::new(value("datadir")).join(value("pid_file"));
    let (pid_file, plugins) = (pid_file.to_string_lossy(), plugins.join(";"));
    let mut finished = hosts.inspect(&node.name, &pid_file, value("datadir"), &plugins, false).await;
    // The trial takes seconds, and the running options have passed it.
    if finished.succeeded() && NextStart::of(&running, &finished.stdout()).changes_provider {
        finished = hosts.inspect(&node.name, &pid_file, value("datadir"), &plugins, true).await;
    }
    if finished.succeeded() {
        let mut next = NextStart::of(&running, &finished.stdout());
        if let Address::Tcp { host, port } = &node.address {
            let addresses = tokio::net::lookup_host((host.as_str(), *port)).await.into_iter().flatten();
            next.require_listener_at(&Vec::from_iter(addresses.map(|it| it.ip().to_string()).chain([host.clone()])));
        }
        return next;
    }
    // The last line of an answer that was cut short may be any option's value.
    finished.output.retain(|line| line.error);
    NextStart { unknown: Some(finished.why()), ..NextStart::of(&running, "") }
}

async fn variables(session: &mut Session) -> Result<Vec<Variable>, ClusterError> {
    // SYSTEM_VARIABLES cuts long values, such as the provider's options.
    const VARIABLES_QUERY: &str = "SELECT LOWER(VARIABLE_NAME), IFNULL(IF(VARIABLE_NAME = 'WSREP_PROVIDER_OPTIONS', \
        @@wsrep_provider_options, GLOBAL_VALUE), ''), GLOBAL_VALUE_ORIGIN, IFNULL(DEFAULT_VALUE, '') \
        FROM information_schema.SYSTEM_VARIABLES WHERE VARIABLE_SCOPE <> 'SESSION ONLY' ORDER BY 1";
    let rows = session.query(VARIABLES_QUERY).await?;
    rows.iter()
        .map(|row| Ok(Variable { name: row.get(0)?, value: row.get(1)?, origin: row.get(2)?, default: row.get(3)? }))
        .collect()
}

pub(super) async fn protocols(connector: &Connector) -> Protocols {
    let all = connector.observe_all(async |session| session.wsrep_status().await).await;
    let highest = |name: &str| all.iter().flatten().filter_map(|status| status.text(name).parse().ok()).max();
    Protocols { application: highest("wsrep_protocol_application"), group: highest("wsrep_protocol_gcs") }
}

/// The arbitrators' names. There are none for a user who may not read them.
pub(super) async fn arbitrators(connector: &Connector) -> Vec<String> {
    const ARBITRATOR_NAMES_QUERY: &str =
        "SELECT node_name FROM mysql.wsrep_cluster_members WHERE node_incoming_address = ''";
    let answers = connector.observe_all(async |session| session.query(ARBITRATOR_NAMES_QUERY).await?.column()).await;
    answers.into_iter().flatten().next().unwrap_or_default()
}

/// The libraries of a node's plugins.
pub(super) async fn plugins(connector: &Connector, node: &Node) -> Result<Vec<String>, ClusterError> {
    const LIBRARIES: &str =
        "SELECT DISTINCT plugin_library FROM information_schema.plugins WHERE plugin_library IS NOT NULL";
    connector.observe(node, async |session| session.query(LIBRARIES).await?.column()).await
}

/// The files without which a node cannot start, join, or open its tables, by their names.
pub(super) async fn needed_files(
    connector: &Connector,
    node: &Node,
    to: ServerVersion,
) -> Result<Vec<String>, ClusterError> {
    const GALERA_FILES_QUERY: &str = "SELECT SUBSTRING_INDEX(@@wsrep_provider, '/', -1) UNION SELECT CONCAT('wsrep_sst_', @@wsrep_sst_method) \
        UNION SELECT 'wsrep_sst_common' UNION SELECT 'mariadb-backup' FROM DUAL WHERE @@wsrep_sst_method = 'mariabackup'";
    // In a tablespace's `flag`, bit 4 marks full_crc32, with the algorithm in bits 5 to 7. Otherwise bit 16 says only "compressed".
    const COMPRESSION_FILES_QUERY: &str = "WITH known (number, name) AS (VALUES (2, 'lz4'), (3, 'lzo'), (4, 'lzma'), (5, 'bzip2'), (6, 'snappy')) \
        SELECT CONCAT('provider_', known.name, '.so') FROM known WHERE known.name = @@innodb_compression_algorithm OR EXISTS (SELECT 1 FROM \
        information_schema.innodb_sys_tablespaces WHERE IF(flag & 16, flag >> 5 & 7 = number, flag & 65536 AND EXISTS (SELECT 1 FROM \
        information_schema.global_status WHERE variable_name = UPPER(CONCAT('innodb_have_', known.name)) AND variable_value = 'ON')))";
    let mut files = plugins(connector, node).await?;
    for sql in
        [GALERA_FILES_QUERY].into_iter().chain(Quirk::CompressionPlugins.is_in(to).then_some(COMPRESSION_FILES_QUERY))
    {
        let rows = connector.observe(node, async |session| session.query(sql).await).await?;
        files.extend(rows.iter().map(|row| row.get(0)).collect::<Result<Vec<String>, _>>()?);
    }
    Ok(files)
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
        versioned_tables: versioned.column()?,
        names: names.iter().map(|row| Ok((row.get(0)?, row.get(1)?))).collect::<Result<_, ClusterError>>()?,
        plugins: plugins(connector, node).await?,
        variables: variables_and_status(connector, node).await?.variables,
    })
}

/// All variables and all status of a node, as the server has them.
#[derive(Default)]
pub(super) struct Everything {
    pub(super) variables: BTreeMap<String, String>,
    pub(super) status: BTreeMap<String, String>,
}

pub(super) async fn variables_and_status(connector: &Connector, node: &Node) -> Result<Everything, ClusterError> {
    let read = async |session: &mut Session| {
        Ok(Everything {
            variables: session.query("SHOW GLOBAL VARIABLES").await?.pairs()?,
            status: session.query("SHOW GLOBAL STATUS").await?.pairs()?,
        })
    };
    connector.observe(node, read).await
}
