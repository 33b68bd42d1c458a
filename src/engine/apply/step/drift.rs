//! Detects schema drift before a pass. Its statements were planned on the definitions that the rehearsal predicted, but somebody
//! else may have changed the tables since, or the server may have behaved differently.

use std::collections::{BTreeMap, BTreeSet};

use crate::cluster::{ClusterError, Session, quote_name, snapshot};
use crate::ddl::ServerProfile;
use crate::engine::apply::context::current_pass::CurrentPass;
use crate::engine::apply::nodes::Nodes;
use crate::engine::runtime::node_state::{Look, one_node_per_schema};
use crate::engine::runtime::reporter::Reporter;
use crate::engine::scratch::database::{Likeness, ScratchDatabase};
use crate::engine::scratch::rehearsal::is_rehearsed;
use crate::engine::scratch::session::open_trial_session;
use crate::plan::facts::TableName;
use crate::plan::{Method, Plan, PlannedStatement};
use crate::sql::Dialect;
use crate::verify::{SchemaSnapshot, Scope};

/// For each table of `statements` that was changed before statement `first`: the last such statement, and the predicted fingerprint.
pub(crate) fn predicted_fingerprints(
    plan: &Plan,
    first: usize,
    statements: &[&PlannedStatement],
) -> BTreeMap<TableName, (usize, String)> {
    let (mut known, mut copied) = (BTreeMap::new(), BTreeSet::new());
    for statement in plan.statements.iter().filter(|statement| statement.index < first) {
        for table in &statement.effect.tables {
            known.remove(table);
        }
        if statement.escapes_rehearsal() {
            copied.extend(&statement.effect.tables);
        }
        for left in statement.rehearsal.leaves.iter().filter(|left| !copied.contains(&left.table)) {
            known.insert(left.table.clone(), (statement.index, left.definition.clone()));
        }
    }
    let concerned: BTreeSet<&TableName> = statements.iter().flat_map(|statement| &statement.effect.tables).collect();
    known.retain(|table, _| concerned.contains(table));
    known
}

/// Marks nodes in a survey whose tables differ from the plan's prediction. `reported` holds the tables already warned about.
pub(crate) async fn check_definitions(
    nodes: &mut Nodes,
    pass: CurrentPass<'_>,
    reporter: &Reporter<'_>,
    reported: &mut BTreeSet<TableName>,
    looks: &mut [Result<Look, ClusterError>],
) {
    let foreseen = predicted_fingerprints(pass.plan, pass.first_index(), &pass.statements());
    if foreseen.is_empty() {
        return;
    }
    let scope = Scope::of_tables(foreseen.keys().cloned().collect());
    for node in one_node_per_schema(looks) {
        let surveyed = looks[node].as_ref().ok().map(|look| &look.definitions);
        let has_all =
            |seen: &&SchemaSnapshot| foreseen.keys().all(|name| seen.table(&name.database, &name.table).is_some());
        let seen = match surveyed.filter(has_all) {
            Some(seen) => Ok(seen.clone()),
            None => async { snapshot(nodes.observer(node).await?, &scope).await }.await,
        };
        let seen = match seen {
            Ok(seen) => seen,
            Err(error) => {
                looks[node] = Err(error);
                continue;
            }
        };
        let other = foreseen.iter().find(|(table, (_, planned))| seen.fingerprint_of(table).as_ref() != Some(planned));
        let Some((table, (statement, _))) = other else { continue };
        if still_fits(nodes, pass, node).await.unwrap_or(false) {
            if reported.insert(table.clone()) {
                reporter.hint(format!(
                    "Somebody else has changed {table} since statement {statement}. The run goes on as long as the server takes \
                     what is left as it was planned, which it tries on an empty copy of the table."
                ));
            }
            continue;
        }
        if let Ok(look) = &mut looks[node] {
            look.obstacle = Some(format!(
                "{table} is not defined as statement {statement} leaves it, and the next statement was planned on that. \
                 Somebody else may have changed it. End this run with `schema abort --forget`, and plan the rest again."
            ));
        }
    }
}

/// Whether the pass's statements still succeed on empty copies of the current tables. Only TOI and row changes qualify: a roll
/// also depends on rows replicating between the two schemas.
async fn still_fits(nodes: &Nodes, pass: CurrentPass<'_>, node: usize) -> Result<bool, ClusterError> {
    let Some(method @ (Method::Toi | Method::Rows)) = pass.method() else { return Ok(false) };
    let statements = pass.statements();
    let mut session = open_trial_session(&nodes.connector, &nodes.all[node]).await?;
    let mut profile = ServerProfile::of(session.version()?);
    for row in session
        .query("SHOW GLOBAL VARIABLES WHERE Variable_name IN ('lower_case_table_names', 'sql_mode')")
        .await?
        .iter()
    {
        profile.set(&row.get::<String>(0)?, &row.get::<String>(1)?);
    }
    let mut scratch = ScratchDatabase::new(&mut session, &profile.settings).await?;
    let fits =
        succeeds_on_empty_copies(&mut session, &mut scratch, &statements, (method, profile.settings.dialect)).await;
    scratch.end(session).await?;
    fits
}

async fn succeeds_on_empty_copies(
    session: &mut Session,
    scratch: &mut ScratchDatabase,
    statements: &[&PlannedStatement],
    (method, dialect): (Method, Dialect),
) -> Result<bool, ClusterError> {
    for statement in statements {
        // Session settings could change how the SQL is parsed, so such a statement is not tried.
        if !statement.source.session.is_empty()
            || method == Method::Toi && !is_rehearsed(statement.effect.kind, &statement.execute, dialect)
        {
            return Ok(false);
        }
        for table in &statement.effect.tables {
            scratch.add(session, &table.database, false).await?;
            if scratch.copy_one(session, table).await? == Likeness::None {
                return Ok(false);
            }
        }
        if let Some(scratch) = statement.source.database.as_ref().and_then(|name| scratch.scratch_name_of(name)) {
            session.query(&format!("USE {}", quote_name(scratch))).await?;
        }
        let sql = scratch.with_scratch_names(&statement.execute, dialect);
        let sql = if method == Method::Rows { format!("EXPLAIN {sql}") } else { sql };
        match scratch.run(session, &sql, false).await {
            Ok(()) => {}
            Err(ClusterError::Server { .. }) => return Ok(false),
            Err(error) => return Err(error),
        }
    }
    Ok(true)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn plan(methods: [&str; 2]) -> Plan {
        let statement = |index: usize, method: &str, table: &str| {
            let table = json!({ "database": "a", "table": table });
            json!({
                "index": index, "file": "-e", "line": 1, "sql": "", "kind": "alter_table", "object": null, "tables": [table],
                "leaves": [{ "table": table, "definition": format!("after {index}") }],
                "operations": [], "algorithm": null, "lock": null,
                "rsu": { "verdict": "safe", "old_to_new": "ok", "new_to_old": "ok", "conditions": [] },
                "copy": { "database": "a", "table": "t", "alter": "", "adds_unique": false, "renames_constraints": false },
                "method": method, "reasons": [], "execute": "", "estimate": {},
            })
        };
        let [first, second] = methods;
        let passes: Vec<_> = (1..=4).map(|index| json!({ "method": "TOI", "statements": [index] })).collect();
        serde_json::from_value(json!({
            "v": 1, "server_version": "10.11.19", "passes": passes,
            "statements": [statement(1, first, "t"), statement(2, second, "t"), statement(3, "TOI", "u"), statement(4, "TOI", "t")],
        }))
        .unwrap()
    }

    #[test]
    fn the_last_statement_before_a_pass_says_how_its_table_is() {
        let table = TableName::new("a", "t");
        for (methods, pass, expected) in [
            (["TOI", "TOI"], 0, None),
            (["TOI", "TOI"], 1, Some(1)),
            (["TOI", "TOI"], 2, None),
            (["TOI", "TOI"], 3, Some(2)),
        ] {
            let plan = plan(methods);
            let own = plan.statements_of(pass);
            let known = predicted_fingerprints(&plan, own[0].index, &own);
            let expected = expected.map(|index| (table.clone(), (index, format!("after {index}"))));
            assert_eq!(known, expected.into_iter().collect(), "{methods:?} {pass}");
        }
    }
}
