//! What a plan says about connected tables: whose clients must retry, and which statements could hang the cluster.

use std::collections::BTreeSet;

use crate::cluster::facts::{find_table_being_written, table_graph};
use crate::cluster::{Connector, Node};
use crate::consent::Risk;
use crate::ddl::Reason;
use crate::ddl::ast::Kind;
use crate::lint::in_plan::server_bug;
use crate::ordering::{Ddl, TableGraph, hang_warning, long_hang_warning};
use crate::plan::check::has_privilege;
use crate::plan::facts::{NodeFacts, NodeObservation, TableName, seen_nodes};
use crate::plan::{Analysis, Hang, Level, Method, Named, Plan, SWAP_BACK_TABLE_PREFIX};
use crate::quirk::Quirk;

/// Reads the graph from the first node that answers, if a statement needs it. An error is left to the run, which reads
/// the same.
pub(super) async fn read(connector: &Connector, named: &Named) -> Option<TableGraph> {
    if !named.can_hang {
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
pub(super) fn annotate(mut graph: TableGraph, nodes: &[NodeObservation], analyses: &mut [Analysis]) {
    for analysis in analyses.iter_mut().filter(|analysis| analysis.is_valid_change()) {
        let source = &analysis.source;
        let ddl = Ddl::new(&source.sql, analysis.dialect, source.database.as_deref(), graph.server);
        // Triggers are made on each node, outside of TOI.
        if !analysis.effect.kind.is_of_trigger() {
            let connections = &mut analysis.methods.connections;
            let unordered = graph.locks(&ddl).unordered;
            connections.tables = graph.connected(&ddl);
            let altered = analysis.effect.tables.first().filter(|_| analysis.effect.kind == Kind::AlterTable);
            connections.trigger_writers = altered.map(|table| graph.trigger_writers(table)).unwrap_or_default();
            if let Some(spelling) = graph.spell_as_rename_away(&ddl, 0) {
                let removed = graph.removed_by(&ddl);
                connections.can_rename_away =
                    seen_nodes(nodes).all(|(_, facts)| may_rename_away(facts, &removed, &spelling.named));
            }
            if graph.spelling(&ddl, &unordered, false).is_none() {
                connections.unordered = unordered;
            }
        }
        graph.follow(&ddl);
    }
}

/// Says at the first statement concerned that the server is too old for the clause that names connected tables.
pub(super) fn name_old_server(plan: &mut Plan, analyses: &[Analysis]) {
    let (quirk, version) = (Quirk::LosesTableList, plan.dialect().version);
    if !quirk.is_in(version) {
        return;
    }
    for (planned, analysis) in plan.statements.iter_mut().zip(analyses) {
        let alters = matches!(
            analysis.effect.kind,
            Kind::AlterTable | Kind::CreateIndex | Kind::DropIndex | Kind::OptimizeTable
        );
        if alters && planned.method() != Method::ShadowTable && !analysis.methods.connections.unordered.is_empty() {
            planned.reasons.push(server_bug(format!(
                "MariaDB {version} has {}: the clause that names connected tables has no effect. So TOI is safe for \
                 this statement only while nobody writes to them. That concerns releases {}.",
                quirk.entry().source,
                quirk.entry().releases
            )));
            return;
        }
    }
}

/// Whether the account may rename the tables `removed` away, name the others, and drop outside of replication.
fn may_rename_away(facts: &NodeFacts, removed: &BTreeSet<TableName>, named: &BTreeSet<TableName>) -> bool {
    let has = |privileges: &[&str], on: Level| privileges.iter().all(|privilege| has_privilege(facts, privilege, &on));
    removed.iter().all(|table| has(&["ALTER", "CREATE", "DROP", "INSERT"], Level::Database(table.database.clone())))
        && named.iter().all(|table| has(&["CREATE", "INSERT", "SELECT"], Level::Table(table.clone())))
        && has(&["SUPER"], Level::Everything)
        && (!facts.is_on("read_only") || has(&["READ_ONLY ADMIN"], Level::Everything))
        && (!facts.is_on("log_bin") || has(&["BINLOG ADMIN", "BINLOG REPLAY"], Level::Everything))
}

/// Rules out the chosen method where it could hang the cluster now. Returns whether the plan must be built again.
pub(super) async fn rule_out_hanging_methods(
    connector: &Connector,
    node: &Node,
    may_roll: bool,
    plan: &Plan,
    analyses: &mut [Analysis],
) -> bool {
    let mut ruled_out = false;
    for (planned, analysis) in plan.statements.iter().zip(analyses) {
        let connections = &mut analysis.methods.connections;
        // A conversion lasts so long that it does not matter whether those tables are being written at present.
        if let (true, Some(writer), None) =
            (planned.rolls_in_service(), connections.trigger_writers.first(), &connections.hang)
        {
            let reason = Reason::of_harm(Risk::ClusterHang, conversion_hang_warning(writer));
            connections.hang = Some(Hang { method: planned.method(), reason, may_roll });
            ruled_out = true;
        }
        let exposed = &connections.unordered;
        if planned.method() != Method::Toi || exposed.is_empty() || connections.hang.is_some() {
            continue;
        }
        let written = connector.observe(node, async |session| find_table_being_written(session, exposed).await).await;
        let long = exposed.first().filter(|_| planned.outlasts_quiet_time()).map(long_hang_warning);
        if let Some(warning) = written.ok().flatten().as_ref().map(hang_warning).or(long) {
            let reason = Reason::of_harm(Risk::ClusterHang, warning);
            connections.hang = Some(Hang { method: planned.method(), reason, may_roll });
            ruled_out = true;
        }
    }
    ruled_out
}

/// The write sets of a converted node name the table. Another node's applier then waits for MyISAM's table lock, and the client that
/// holds it waits for the applier (seen on 10.11.19). No fence on the converted table keeps such a write set out.
fn conversion_hang_warning(writer: &TableName) -> String {
    format!(
        "A trigger of {writer} can write to its table. While only some nodes have converted that table, a write to {writer} can hang \
         the whole cluster, even if the trigger changes no row. Convert it on all nodes at once with `--method toi`, or drop the \
         trigger for that time. As it is, it is safe only if nobody writes to {writer} meanwhile."
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn renaming_away_takes_more_privileges_under_read_only_or_a_binary_log() {
        const ALL: [&str; 9] = [
            "ALTER",
            "CREATE",
            "DROP",
            "INSERT",
            "SELECT",
            "SUPER",
            "READ_ONLY ADMIN",
            "BINLOG ADMIN",
            "BINLOG REPLAY",
        ];
        let tables = BTreeSet::from([TableName::new("app", "t")]);
        for (switch, needed) in [("OFF", &ALL[..6]), ("ON", &ALL[..])] {
            let mut facts = crate::plan::facts::healthy("n1").facts.unwrap();
            facts.grants.clear();
            // Before 11.0, SUPER includes the privileges for the binary log.
            facts.version = "11.8.9".parse().unwrap();
            facts.globals.extend(["read_only", "log_bin"].map(|name| (name.to_owned(), switch.to_owned())));
            for lacking in ALL.into_iter().chain(["nothing"]) {
                facts.privileges = Ok(ALL.into_iter().filter(|it| *it != lacking).map(str::to_owned).collect());
                assert_eq!(
                    may_rename_away(&facts, &tables, &tables),
                    !needed.contains(&lacking),
                    "{switch}, {lacking}"
                );
            }
        }
    }
}
