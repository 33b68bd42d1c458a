//! The ways in which sites run a cluster. Without any, a sandbox has binary logs with one GTID order, and spreads its clients.

/// What is different about a sandbox.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum, serde::Serialize, serde::Deserialize)]
pub enum Shape {
    /// No node has a binary log.
    NoBinlog,
    /// Without wsrep_gtid_mode, and each node with a server_id of its own.
    NoGtidMode,
    /// The cluster's GTID domain is that of each node too, as with the defaults.
    OneGtidDomain,
    /// HAProxy sends all clients to n1; the other nodes are backups.
    OneWriter,
    /// The same, and the other nodes have read_only.
    ReadOnlyStandbys,
    /// With lower_case_table_names = 1.
    LowerCaseNames,
    /// No HAProxy.
    NoBalancer,
}

/// The lines for the option file of the node with this number, from 1.
pub(super) fn my_cnf(shapes: &[Shape], shows_clients: bool, node: usize) -> String {
    let has = |shape: Shape| shapes.contains(&shape);
    let mut text = String::new();
    if !has(Shape::NoBinlog) {
        text += "log_bin = binlog\nlog_slave_updates = ON\ngtid_strict_mode = ON\n";
        text += &match () {
            () if has(Shape::NoGtidMode) => format!("server_id = {node}\n"),
            () if has(Shape::OneGtidDomain) => "wsrep_gtid_mode = ON\n".to_owned(),
            () => format!("wsrep_gtid_mode = ON\nwsrep_gtid_domain_id = 100\ngtid_domain_id = {node}\n"),
        };
    }
    if has(Shape::ReadOnlyStandbys) && node > 1 {
        text += "read_only = ON\n";
    }
    if has(Shape::LowerCaseNames) {
        text += "lower_case_table_names = 1\n";
    }
    if shows_clients {
        text += "performance_schema = ON\nperformance_schema_digests_size = 50000\nperformance_schema_instrument = '%=OFF'\n\
                 performance_schema_instrument = 'statement/%=ON'\n\
                 performance_schema_instrument = 'wait/lock/metadata/sql/mdl=ON'\n";
    }
    text
}

/// Whether HAProxy sends all clients to the first node.
pub(super) fn has_one_writer(shapes: &[Shape]) -> bool {
    shapes.contains(&Shape::OneWriter) || shapes.contains(&Shape::ReadOnlyStandbys)
}
