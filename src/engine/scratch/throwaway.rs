//! Starts a server on this machine, for SQL that must not be tried on a node.

use crate::cluster::Connector;
use crate::config::Node;
use crate::failure::Failure;
use crate::sandbox::{Options, Scoped, Shape};

/// The settings that decide what a statement does, or that tools ask for.
const GLOBALS: &str = "SHOW GLOBAL VARIABLES WHERE Variable_name IN ('character_set_collations', \
    'character_set_server', 'collation_server', \
    'default_storage_engine', 'explicit_defaults_for_timestamp', 'innodb_default_row_format', 'innodb_strict_mode', \
    'lower_case_table_names', 'max_allowed_packet', 'old_mode', 'sql_mode')";

/// A single node, with the global settings of the cluster's node if one is given. It stops when the value is dropped.
pub(crate) async fn throwaway_server(name: &str, like: Option<(&Connector, &Node)>) -> Result<Scoped, Failure> {
    // No plugin can be loaded, so no engine reaches another server.
    let mut extra_my_cnf = "plugin_dir = /nonexistent\nlog_bin_trust_function_creators = ON\n".to_owned();
    if let Some((connector, node)) = like {
        // Servers before 11.2 lack this variable, and act as if it were empty.
        extra_my_cnf.push_str("loose-character_set_collations = \"\"\n");
        for row in connector.observe(node, async |session| session.query(GLOBALS).await).await?.iter() {
            let (name, value): (String, String) = (row.get(0)?, row.get(1)?);
            if value.chars().all(|char| char.is_ascii_alphanumeric() || "_,=".contains(char)) {
                extra_my_cnf.push_str(&format!("loose-{name} = \"{value}\"\n"));
            }
        }
    }
    let options =
        Options { nodes: 1, haproxies: Vec::new(), shapes: vec![Shape::NoBinlog], extra_my_cnf, ..Options::default() };
    Ok(Scoped::up(name, &options).await?)
}
