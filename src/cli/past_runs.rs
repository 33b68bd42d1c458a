//! Reads past runs for `history` and `report`.

use std::collections::{BTreeSet, HashMap};

use serde::Deserialize;

use crate::cluster::journal::{ENCLOSING_RUN_FIELD, Journal, RunRow};
use crate::engine::migrate::{Journalled, statements_of};
use crate::engine::runtime::finished_run::without_values;
use crate::engine::runtime::past_runs::results;
use crate::failure::Failure;
use crate::plan::{Pass, Plan};
use crate::report::run::{NodeSeconds, PastRun, PastStatement, ToolStatement};
use crate::report::track::Chunk;
use crate::run::{RunState, RunSummary, StatementResult, StatementState};
use crate::sql::Values;

/// The record of a run, without its `values`.
pub(super) async fn chunks_of(journal: &mut Journal, run: &str, values: &Values) -> Result<Vec<Chunk>, Failure> {
    let shown = |(_, mut part): (u64, serde_json::Value)| {
        values.mask(&mut part);
        serde_json::from_value(part).ok()
    };
    Ok(journal.track(run, 0).await?.into_iter().filter_map(shown).collect())
}

/// The statements of a `migrate` command, each with its run.
pub(super) async fn tool_statements(journal: &mut Journal, command: &str) -> Result<Vec<ToolStatement>, Failure> {
    let mut all = Vec::new();
    for statement in statements_of(journal, command).await? {
        let (plan, run) = match statement {
            Journalled::Sent(plan) => (*plan, None),
            Journalled::Run(run) => {
                let (run, _) = without_values(*run);
                let Ok(plan) = Plan::deserialize(&run.plan) else { continue };
                (plan, Some(past_run(&run, &results(journal, &run).await?, &[])))
            }
        };
        let sql = plan.sent.as_ref().filter(|_| !plan.rolls_back).or(plan.statements.last().map(|it| &it.source.sql));
        all.push(ToolStatement { sql: sql.cloned().unwrap_or_default(), method: plan.main_method(), run });
    }
    Ok(all)
}

/// The tenants of a run in which none of its `reverts` has changed anything.
fn tenants_not_reverted(run: &RunRow, reverts: &[&RunRow]) -> Vec<String> {
    if reverts.is_empty() {
        return Vec::new();
    }
    let statements = |run: &RunRow| Plan::deserialize(&run.plan).map(|plan| plan.statements).unwrap_or_default();
    let mut tenants = BTreeSet::from_iter(statements(run).into_iter().filter_map(|it| it.source.tenant));
    for statement in reverts.iter().flat_map(|revert| statements(revert)) {
        let objects = statement.effect.names.iter().chain(&statement.effect.tables);
        for database in objects.map(|it| &it.database).chain(&statement.source.tenant) {
            tenants.remove(database);
        }
    }
    Vec::from_iter(tenants)
}

/// Joins a run's plan with what has become of each statement. `reverts` are those in force, the newest first.
pub(super) fn past_run(run: &RunRow, results: &[StatementResult], reverts: &[&RunRow]) -> PastRun {
    let states: HashMap<usize, StatementState> = results.iter().map(|it| (it.index, it.state)).collect();
    let planned = Vec::<PastStatement>::deserialize(&run.plan["statements"]).ok();
    let predicted_seconds = planned.as_ref().and_then(|all| all.iter().map(|it| it.estimate.total_seconds).sum());
    let mut statements = planned.unwrap_or_default();
    let RunSummary { measured, copy_seconds, .. } = RunSummary::read(&run.summary);
    let passes = Vec::<Pass>::deserialize(&run.plan["passes"]).unwrap_or_default();
    for statement in &mut statements {
        statement.state = states.get(&statement.index).copied();
        let of_it = measured.iter().filter(|one| one.statement == statement.index);
        statement.measured = of_it.map(|one| NodeSeconds { node: one.node.clone(), seconds: one.seconds }).collect();
        let pass = passes.iter().position(|pass| pass.statements.contains(&statement.index));
        statement.copy_seconds = copy_seconds.iter().find(|(copy, _)| Some(*copy) == pass).map(|(_, seconds)| *seconds);
    }
    let mut outcome = run.summary.clone();
    if let Some(fields) = outcome.as_object_mut() {
        // Releases before 0.3.0 have noted digests of rows there.
        fields.remove("footprint");
    }
    PastRun {
        run: run.id.clone(),
        kind: run.kind,
        state: run.state,
        open: run.is_open(),
        partly_applied: run.state != RunState::Done && results.iter().any(|result| result.state.has_left_change()),
        reverts: run.plan["reverts"].as_str().map(str::to_owned),
        reverted_by: reverts.first().map(|it| it.id.clone()),
        not_reverted: tenants_not_reverted(run, reverts),
        within: run.plan[ENCLOSING_RUN_FIELD].as_str().map(str::to_owned),
        title: crate::engine::title_of(run),
        holder: run.holder.clone(),
        started: run.started.clone(),
        ended: run.ended.clone(),
        statements,
        predicted_seconds,
        outcome,
    }
}
