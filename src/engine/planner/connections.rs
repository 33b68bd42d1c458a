//! What a plan says about connected tables: whose clients must retry, and which statements could hang the cluster.

use crate::cluster::facts::{being_written, table_graph};
use crate::cluster::{Connector, Node};
use crate::ddl::Reason;
use crate::ordering::{CLUSTER_HANG, Ddl, TableGraph, hang_warning};
use crate::plan::{Analysis, Hang, Method, Named, Plan, SWAP_BACK_TABLE_PREFIX};

/// Reads the graph from the first node that answers, if a statement needs it. An error is left to the run, which reads
/// the same.
pub(super) async fn read(connector: &Connector, named: &Named) -> Option<TableGraph> {
    if !named.locks_table {
        return None;
    }
    for node in connector.nodes() {
        if let Ok(mut graph) = connector.observe(node, table_graph).await {
            // A run drops a kept old table before it changes a table that it concerns.
            graph.remove_tables(|table| table.table.starts_with(SWAP_BACK_TABLE_PREFIX));
            return Some(graph);
        }
    }
    None
}

/// Gives each statement its connected tables, as the statements before it leave them.
pub(super) fn annotate(mut graph: TableGraph, analyses: &mut [Analysis]) {
    for analysis in analyses.iter_mut().filter(|analysis| analysis.is_valid_change()) {
        let source = &analysis.source;
        let ddl = Ddl::new(&source.sql, analysis.dialect, source.database.as_deref(), graph.server);
        // Triggers are made on each node, outside of TOI.
        if !analysis.effect.kind.is_of_trigger() {
            let connections = &mut analysis.methods.connections;
            let unordered = graph.locks(&ddl).unordered;
            connections.tables = graph.connected(&ddl);
            if graph.spelling(&ddl, &unordered, false).is_none() {
                connections.unordered = unordered;
            }
        }
        graph.follow(&ddl);
    }
}

/// Rules out the chosen method where it could hang the cluster now. Returns whether the plan must be built again.
pub(super) async fn rule_out(
    connector: &Connector,
    node: &Node,
    may_roll: bool,
    plan: &Plan,
    analyses: &mut [Analysis],
) -> bool {
    let mut ruled_out = false;
    for (planned, analysis) in plan.statements.iter().zip(analyses) {
        let connections = &mut analysis.methods.connections;
        let exposed = match planned.method() {
            Method::Toi => &connections.unordered,
            // That tool makes its triggers in TOI, and names no other table.
            Method::PtOsc => &connections.tables,
            _ => continue,
        };
        if exposed.is_empty() || connections.hang.is_some() {
            continue;
        }
        if let Ok(Some(table)) = connector.observe(node, async |session| being_written(session, exposed).await).await {
            let reason = Reason::new(CLUSTER_HANG, hang_warning(&table));
            connections.hang = Some(Hang { method: planned.method(), reason, may_roll });
            ruled_out = true;
        }
    }
    ruled_out
}
