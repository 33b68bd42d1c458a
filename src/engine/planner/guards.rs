//! Whether guards can be made for a statement, and which statements of the application they would reject.

use std::collections::{BTreeMap, BTreeSet};

use super::tables::KnownTables;
use crate::cluster::{ClusterError, Connector, Node, Session};
use crate::config::Settings;
use crate::ddl::ast::BaseType;
use crate::ddl::model::{Column, ColumnDefault};
use crate::ddl::{Guard, Reason, rejections};
use crate::engine::usage::digests;
use crate::plan::facts::{NodeObservation, TableName, seen_nodes};
use crate::plan::{Analysis, Level, SchemaSoFar, TableGuards, is_rejected_write, rejecting_table, replicates_by_text};
use crate::reason_code::ReasonCode;
use crate::usage::query_for_display;

/// By statement: why no guard triggers can be created for it. Each is judged on the schema that the earlier statements leave.
pub(super) async fn why_unguardable(
    connector: &Connector,
    node: &Node,
    nodes: &[NodeObservation],
    seen: &KnownTables,
    analyses: &[Analysis],
) -> BTreeMap<usize, Reason> {
    let needs_triggers = |analysis: &Analysis| !analysis.methods.rolling.guards.is_empty();
    let mut found = BTreeMap::new();
    let mut schema = SchemaSoFar::new(&seen.before, &[]);
    for analysis in &analyses[..analyses.iter().rposition(needs_triggers).map_or(0, |last| last + 1)] {
        if let Some(table) = analysis.effect.tables.first().filter(|_| needs_triggers(analysis)) {
            let parents = analysis.methods.rolling.guards.iter().filter_map(|guard| guard.parent(&table.database));
            let parents: Vec<TableName> = parents.map(|(database, name)| TableName::new(database, name)).collect();
            let lacking = seen_nodes(nodes).find_map(|(_, facts)| {
                std::iter::once(table).chain(&parents).find_map(|table| TableGuards::objection(table, facts))
            });
            let is_fence = analysis.methods.rolling.guards.iter().any(|guard| matches!(guard, Guard::Fence { .. }));
            let engine = analysis.before.as_ref().map(|table| &table.options.engine).filter(|_| is_fence);
            // Each node runs such a write by itself. One that had the trigger before the others would be voted out.
            let by_text = engine.filter(|engine| seen_nodes(nodes).any(|(_, facts)| replicates_by_text(engine, facts)));
            let lacking = lacking.or(by_text.map(|engine| {
                Reason::new(
                    ReasonCode::NoGuards,
                    format!("Triggers cannot guarantee them while `wsrep_mode` replicates {engine}."),
                )
            }));
            let mut objection = lacking;
            if objection.is_none() {
                objection = why_cascades_bypass_guards(connector, node, &schema, &parents).await;
            }
            if objection.is_none() && !is_fence {
                let changed = tables_with_before_triggers(table, &analysis.methods.rolling.guards);
                objection = why_inserts_would_fail(connector, node, &schema, &changed).await;
            }
            found.extend(objection.map(|reason| (analysis.index, reason)));
        }
        schema.follow(analysis);
    }
    found
}

/// Why guard triggers would miss changes to these tables: a cascading foreign key changes their rows, on each node by itself.
async fn why_cascades_bypass_guards(
    connector: &Connector,
    node: &Node,
    schema: &SchemaSoFar,
    tables: &[TableName],
) -> Option<Reason> {
    const CASCADING: &str = "SELECT constraint_name FROM information_schema.referential_constraints WHERE constraint_schema = ? \
        AND table_name = ? AND (delete_rule IN ('CASCADE', 'SET NULL') OR update_rule IN ('CASCADE', 'SET NULL')) LIMIT 1";
    let reason = |text: String| Some(Reason::new(ReasonCode::NoGuards, text));
    for name in tables {
        let ask = async |session: &mut Session| -> Result<Option<String>, ClusterError> {
            session.query_with(CASCADING, (&name.database, &name.table)).await?.scalar()
        };
        let cascading = match schema.table(name) {
            Some(table) => Ok(table.foreign_keys.iter().find(|key| key.cascades()).map(|key| key.name.clone())),
            // No statement changes this table, so the server's current definition applies.
            None => connector.observe(node, ask).await,
        };
        match cascading {
            Ok(None) => {}
            Ok(Some(key)) => {
                return reason(format!(
                    "Triggers cannot guarantee them, because foreign key `{key}` changes rows of {name} by itself."
                ));
            }
            Err(error) => return reason(format!("It is unknown whether triggers can guarantee them: {error}")),
        }
    }
    None
}

/// The tables that `guards` of `table` give a trigger BEFORE INSERT or BEFORE UPDATE.
fn tables_with_before_triggers(table: &TableName, guards: &[Guard]) -> BTreeSet<TableName> {
    let pieces = guards.iter().flat_map(|guard| guard.pieces(""));
    let early = pieces.filter(|piece| matches!(piece.moment, "BEFORE INSERT" | "BEFORE UPDATE"));
    early.map(|piece| TableGuards::table_of(table, &piece)).collect()
}

/// Under such a trigger, an INSERT that omits a NOT NULL ENUM without a default gets error 1364, and not the first member (seen on
/// 10.11.19).
async fn why_inserts_would_fail(
    connector: &Connector,
    node: &Node,
    schema: &SchemaSoFar,
    tables: &BTreeSet<TableName>,
) -> Option<Reason> {
    const WITHOUT_DEFAULT: &str = "SELECT column_name FROM information_schema.columns WHERE table_schema = ? AND \
        table_name = ? AND data_type = 'enum' AND is_nullable = 'NO' AND column_default IS NULL LIMIT 1";
    let reason = |text: String| Some(Reason::new(ReasonCode::NoGuards, text));
    let lacks_default = |column: &&Column| {
        column.data_type.base == BaseType::Enum && !column.nullable && column.default == ColumnDefault::None
    };
    for name in tables {
        let ask = async |session: &mut Session| -> Result<Option<String>, ClusterError> {
            session.query_with(WITHOUT_DEFAULT, (&name.database, &name.table)).await?.scalar()
        };
        let found = match schema.table(name) {
            Some(table) => Ok(table.columns.iter().find(lacks_default).map(|column| column.name.clone())),
            None => connector.observe(node, ask).await,
        };
        match found {
            Ok(None) => {}
            Ok(Some(column)) => {
                return reason(format!(
                    "Triggers cannot guarantee them, because an INSERT that omits `{column}` of {name} would then fail. \
                     Give that ENUM column a default first."
                ));
            }
            Err(error) => return reason(format!("It is unknown whether triggers can guarantee them: {error}")),
        }
    }
    None
}

/// Finds out which valid statements the guards of each analysis reject, and whether the application has sent such lately.
pub(super) async fn annotate(
    connector: &Connector,
    settings: &Settings,
    nodes: &[NodeObservation],
    seen: &KnownTables,
    analyses: &mut [Analysis],
) {
    restrict_cascades(nodes, seen, analyses);
    let of_analysis = |analysis: &Analysis| -> Vec<String> {
        let own = analysis.effect.tables.first();
        let each = analysis
            .methods
            .rolling
            .rejections
            .iter()
            .filter_map(|one| Some(rejecting_table(one, own?).table.to_lowercase()));
        each.collect()
    };
    let names: BTreeSet<String> = analyses.iter().flat_map(of_analysis).collect();
    if names.is_empty() {
        return;
    }
    let digests = digests(connector, settings, &Vec::from_iter(names)).await;
    let (known, dialect) = (&seen.before, seen.before.settings.dialect);
    for analysis in analyses {
        let Some(own) = analysis.effect.tables.first() else { continue };
        for rejection in &mut analysis.methods.rolling.rejections {
            let table = rejecting_table(rejection, own);
            let queries = digests.seen.iter().map(|(_, query)| query);
            let found = queries.filter(|query| is_rejected_write(query, &rejection.writes, &table, known, dialect));
            let found: BTreeSet<String> = found.map(|query| query_for_display(&query.text, dialect)).collect();
            rejection.seen = found.into_iter().collect();
        }
    }
}

/// Forbids a guard to emulate cascades if the account lacks DELETE or UPDATE, or if the child table has triggers. A real foreign
/// key would not fire them.
fn restrict_cascades(nodes: &[NodeObservation], seen: &KnownTables, analyses: &mut [Analysis]) {
    for analysis in analyses {
        let Some(child) = analysis.effect.tables.first() else { continue };
        let may = |privilege: &&str| {
            seen_nodes(nodes).all(|(_, facts)| facts.may_on(privilege, &Level::Table(child.clone())))
        };
        if analysis.has_triggers(&seen.sizes) || !["DELETE", "UPDATE"].iter().all(may) {
            for guard in &mut analysis.methods.rolling.guards {
                if let Guard::Parent(parent) = guard {
                    parent.may_cascade = false;
                }
            }
            analysis.methods.rolling.rejections = rejections(&analysis.methods.rolling.guards);
        }
    }
}
