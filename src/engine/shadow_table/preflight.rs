//! Whether the cluster allows the shadow tables that a plan has chosen: privileges, and the triggers and children of the tables.

use std::collections::BTreeSet;

use super::definers;
use super::old_tables::exists;
use super::own_triggers::temporary_trigger_names;
use super::surroundings::Surroundings;
use crate::cluster::{ClusterError, Connector, Node, Session};
use crate::ddl::Reason;
use crate::ordering::TableGraph;
use crate::plan::check::has_privilege;
use crate::plan::facts::{NodeFacts, NodeObservation, TableName, seen_nodes};
use crate::plan::{Analysis, Level, Plan, ShadowTable, TableGuards};
use crate::reason_code::ReasonCode;

/// Rules out the shadow table for statements where it would fail. `definer` is that of the mirrors, if it is known.
/// Returns whether the plan must be built again.
pub(crate) async fn rule_out(
    connector: &Connector,
    node: &Node,
    nodes: &[NodeObservation],
    graph: Option<&TableGraph>,
    plan: &Plan,
    definer: Option<&str>,
    analyses: &mut [Analysis],
) -> bool {
    let mut ruled_out = false;
    for (planned, analysis) in plan.statements.iter().zip(analyses).filter(|(it, _)| !it.shadow_tables().is_empty()) {
        let tables = planned.shadow_tables();
        let connected = graph.map(|graph| ShadowTable::connected(tables, graph)).unwrap_or_default();
        let mut objection = seen_nodes(nodes)
            .find_map(|(_, facts)| tables.iter().find_map(|table| why_unusable_on_node(table, &connected, facts)));
        if objection.is_none() {
            // An error is left to the run, which reads the same before it begins.
            let read =
                connector.observe(node, async |session| why_cannot_carry_over(session, tables, definer).await).await;
            objection = read.ok().flatten();
        }
        if let Some(why) = objection {
            analysis.methods.alter_step = Some(Err(why));
            ruled_out = true;
        }
    }
    ruled_out
}

/// A sentence on why the triggers or children of the tables cannot be carried over. `definer` is that of the mirrors.
pub(crate) async fn why_cannot_carry_over(
    session: &mut Session,
    tables: &[ShadowTable],
    definer: Option<&str>,
) -> Result<Option<String>, ClusterError> {
    match Surroundings::read(session, tables).await? {
        Ok(_) => definers::objection(session, tables, definer).await,
        Err(why) => Ok(Some(why)),
    }
}

/// A sentence on a table or trigger that has a name which these shadow tables need. It may hold another change.
pub(crate) async fn leftover(session: &mut Session, tables: &[ShadowTable]) -> Result<Option<String>, ClusterError> {
    const ADVICE: &str = "is left over from another run. `schema purge --leftovers` removes it.";
    for table in tables {
        for name in [table.swap_evidence_table(), table.rescue_table()] {
            if exists(session, &name).await? {
                return Ok(Some(format!("The table {name} is left over from a swap. Check it, and drop it.")));
            }
        }
        for name in [table.shadow(), table.original_after_swap()] {
            if exists(session, &name).await? {
                return Ok(Some(format!("The table {name} {ADVICE}")));
            }
        }
        if let Some(name) = temporary_trigger_names(session, table, &table.table).await?.first() {
            return Ok(Some(format!("The trigger `{name}` {ADVICE}")));
        }
    }
    Ok(None)
}

/// Adds what the user must know about the plan's shadow tables on these nodes. `account` is the one that will run it.
pub(crate) fn warn(plan: &mut Plan, nodes: &[NodeObservation], account: Option<&str>) {
    let mut always = Vec::new();
    if seen_nodes(nodes).any(|(_, facts)| facts.is_on("innodb_snapshot_isolation")) {
        let text = "With innodb_snapshot_isolation, a transaction fails with error 1020 if it changes a row that was \
                    copied after its first read. It must be retried, as after 1213.";
        always.push(Reason::new(ReasonCode::SnapshotIsolation, text));
    }
    let histograms = Level::Table(TableName::new("mysql", "column_stats"));
    if !seen_nodes(nodes)
        .all(|(_, facts)| ["DELETE", "INSERT", "SELECT"].iter().all(|it| has_privilege(facts, it, &histograms)))
    {
        let text = "If the table has histograms, collect them again afterwards. Carrying them over needs DELETE, INSERT \
                    and SELECT on mysql.table_stats, column_stats and index_stats.";
        always.push(Reason::new(ReasonCode::HistogramsLost, text));
    }
    let (account, advice) = match &plan.policy.definer {
        Some(definer) => (definer.as_str(), ""),
        None => (account.unwrap_or("that applies this"), " `definer` in [policy] names a lasting one."),
    };
    for statement in plan.statements.iter_mut().filter(|it| !it.shadow_tables().is_empty()) {
        if statement.shadow_tables()[0].back.is_some() {
            let text = format!(
                "The account {account} must keep its privileges while the old table is kept, or all writes to the \
                 table fail.{advice}"
            );
            statement.reasons.push(Reason::new(ReasonCode::DefinerMustStay, text));
        }
        if !statement.shadow_tables()[0].is_swap_back() {
            statement.reasons.extend(always.clone());
        }
    }
}

/// Why the account cannot make a shadow table on this node, or why its triggers would miss writes.
fn why_unusable_on_node(shadow: &ShadowTable, connected: &BTreeSet<TableName>, facts: &NodeFacts) -> Option<String> {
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
    needed.retain(|(privilege, on)| !has_privilege(facts, privilege, on));
    let missing = Vec::from_iter(needed.iter().map(|(privilege, on)| format!("{privilege} ON {on}")));
    if !missing.is_empty() {
        return Some(format!("The account lacks {}.", missing.join(", ")));
    }
    TableGuards::objection(&shadow.table, facts).map(|reason| format!("It needs triggers. {}", reason.text))
}
