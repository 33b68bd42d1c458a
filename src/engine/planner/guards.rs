//! Whether guards can be made for a statement, and which statements of the application they would reject.

use std::collections::{BTreeMap, BTreeSet};

use super::tables::KnownTables;
use crate::cluster::{ClusterError, Connector, Node, Session};
use crate::config::Settings;
use crate::ddl::{Guard, Reason, rejections};
use crate::engine::usage::{digests, known};
use crate::plan::facts::{NodeObservation, TableName, seen_nodes};
use crate::plan::{Draft, Level, SchemaSoFar, TableGuards, is_among, rejected_on};
use crate::usage::shown;

/// By statement: why no triggers can be made for it. Each is judged on the schema that those before it leave.
pub(super) async fn unguardable(
    connector: &Connector,
    node: &Node,
    nodes: &[NodeObservation],
    seen: &KnownTables,
    drafts: &[Draft],
) -> BTreeMap<usize, Reason> {
    let needs_triggers = |draft: &Draft| !draft.methods.rolling.guards.is_empty() || draft.methods.new_column.is_some();
    let mut found = BTreeMap::new();
    let mut schema = SchemaSoFar::new(&seen.before, &[]);
    for draft in &drafts[..drafts.iter().rposition(needs_triggers).map_or(0, |last| last + 1)] {
        if let Some(table) = draft.effect.tables.first().filter(|_| needs_triggers(draft)) {
            let parents = draft.methods.rolling.guards.iter().filter_map(|guard| guard.parent(&table.database));
            let parents: Vec<TableName> = parents.map(|(database, name)| TableName::new(database, name)).collect();
            let lacking = seen_nodes(nodes).find_map(|(_, facts)| {
                std::iter::once(table).chain(&parents).find_map(|table| TableGuards::objection(table, facts))
            });
            let objection = match lacking {
                None => changed_by_others(connector, node, &schema, &parents).await,
                some => some,
            };
            found.extend(objection.map(|reason| (draft.index, reason)));
        }
        schema.follow(draft);
    }
    found
}

/// Why triggers do not see all that becomes of these tables: their own foreign keys change them, on each node.
async fn changed_by_others(
    connector: &Connector,
    node: &Node,
    schema: &SchemaSoFar,
    tables: &[TableName],
) -> Option<Reason> {
    const CASCADING: &str = "SELECT constraint_name FROM information_schema.referential_constraints WHERE constraint_schema = ? \
        AND table_name = ? AND (delete_rule IN ('CASCADE', 'SET NULL') OR update_rule IN ('CASCADE', 'SET NULL')) LIMIT 1";
    let reason = |text: String| Some(Reason::new("no-guards", text));
    for name in tables {
        let ask = async |session: &mut Session| -> Result<Option<String>, ClusterError> {
            session.query_with(CASCADING, (&name.database, &name.table)).await?.scalar()
        };
        let cascading = match schema.table(name) {
            Some(table) => Ok(table.foreign_keys.iter().find(|key| key.cascades()).map(|key| key.name.clone())),
            // No statement names it, so it stays as it is today.
            None => connector.look(node, ask).await,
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

/// Finds out which valid statements the guards of each draft reject, and whether the application has sent such lately.
pub(super) async fn annotate(
    connector: &Connector,
    settings: &Settings,
    nodes: &[NodeObservation],
    seen: &KnownTables,
    drafts: &mut [Draft],
) {
    restrict_cascades(nodes, seen, drafts);
    let of_draft = |draft: &Draft| -> Vec<String> {
        let own = draft.effect.tables.first();
        let each =
            draft.methods.rolling.rejections.iter().filter_map(|one| Some(rejected_on(one, own?).table.to_lowercase()));
        each.collect()
    };
    let names: BTreeSet<String> = drafts.iter().flat_map(of_draft).collect();
    if names.is_empty() {
        return;
    }
    let digests = digests(connector, settings, &Vec::from_iter(names)).await;
    if digests.places.is_empty() {
        return;
    }
    let (known, dialect) = (known(&seen.before), seen.before.settings.dialect);
    for draft in drafts {
        let Some(own) = draft.effect.tables.first() else { continue };
        for rejection in &mut draft.methods.rolling.rejections {
            let table = rejected_on(rejection, own);
            let queries = digests.seen.iter().map(|(_, query)| query);
            let found = queries.filter(|query| is_among(query, &rejection.writes, &table, &known, dialect));
            let found: BTreeSet<String> = found.map(|query| shown(&query.text, dialect)).collect();
            rejection.seen = Some(found.into_iter().collect());
        }
    }
}

/// A guard cascades by DELETE and UPDATE. These need privileges, and run the child's triggers, which a foreign key does not.
fn restrict_cascades(nodes: &[NodeObservation], seen: &KnownTables, drafts: &mut [Draft]) {
    for draft in drafts {
        let Some(child) = draft.effect.tables.first() else { continue };
        let may = |privilege: &&str| {
            seen_nodes(nodes).all(|(_, facts)| facts.may_on(privilege, &Level::Table(child.clone())))
        };
        if draft.has_triggers(&seen.sizes) || !["DELETE", "UPDATE"].iter().all(may) {
            for guard in &mut draft.methods.rolling.guards {
                if let Guard::Parent(parent) = guard {
                    parent.may_cascade = false;
                }
            }
            draft.methods.rolling.rejections = rejections(&draft.methods.rolling.guards);
        }
    }
}
