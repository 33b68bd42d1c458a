//! Whether the cluster allows the shadow tables that a plan has chosen: privileges, and the triggers and children of the tables.

use std::collections::BTreeSet;

use super::surroundings::Surroundings;
use crate::cluster::{Connector, Node};
use crate::ordering::TableGraph;
use crate::plan::check::may;
use crate::plan::facts::{NodeFacts, NodeObservation, TableName, seen_nodes};
use crate::plan::{Analysis, Level, Plan, ShadowTable, TableGuards};

/// Rules out the shadow table for statements where it would fail. Returns whether the plan must be built again.
pub(crate) async fn rule_out(
    connector: &Connector,
    node: &Node,
    nodes: &[NodeObservation],
    graph: Option<&TableGraph>,
    plan: &Plan,
    analyses: &mut [Analysis],
) -> bool {
    let mut ruled_out = false;
    for (planned, analysis) in plan.statements.iter().zip(analyses).filter(|(it, _)| !it.shadow_tables().is_empty()) {
        let tables = planned.shadow_tables();
        let connected = graph.map(|graph| ShadowTable::connected(tables, graph)).unwrap_or_default();
        let mut objection =
            seen_nodes(nodes).find_map(|(_, facts)| tables.iter().find_map(|table| lacking(table, &connected, facts)));
        if objection.is_none() {
            // An error is left to the run, which reads the same before it begins.
            let read = connector.observe(node, async |session| Surroundings::read(session, tables).await).await;
            objection = read.ok().and_then(Result::err);
        }
        if let Some(why) = objection {
            analysis.methods.alter_step = Some(Err(why));
            ruled_out = true;
        }
    }
    ruled_out
}

/// Why the account cannot make a shadow table on this node, or why its triggers would miss writes.
fn lacking(shadow: &ShadowTable, connected: &BTreeSet<TableName>, facts: &NodeFacts) -> Option<String> {
    if let Some(reason) = TableGuards::objection(&shadow.table, facts) {
        return Some(format!("It needs triggers. {}", reason.text));
    }
    let beside = ["ALTER", "CREATE", "DELETE", "DROP", "INSERT", "SELECT", "TRIGGER", "UPDATE"];
    let mut needed = beside.map(|privilege| (privilege, Level::Database(shadow.table.database.clone()))).to_vec();
    needed.extend(shadow.children.iter().map(|child| ("ALTER", Level::Table(child.clone()))));
    for table in connected {
        // The swap names each as the target of a rename.
        needed.extend(["CREATE", "INSERT", "SELECT"].map(|privilege| (privilege, Level::Table(table.clone()))));
    }
    // Triggers are made on each node outside of replication, and keep their definers.
    needed.extend(["SUPER", "SET USER"].map(|privilege| (privilege, Level::Everything)));
    needed.extend(facts.is_on("read_only").then_some(("READ_ONLY ADMIN", Level::Everything)));
    needed.extend(facts.is_on("log_bin").then_some(("BINLOG ADMIN", Level::Everything)));
    let (privilege, on) = needed.into_iter().find(|(privilege, on)| !may(facts, privilege, on))?;
    Some(format!("The account lacks {privilege} ON {on}."))
}
