//! Takes over a pass whose method only an earlier release had: removes its copy, and plans its statement again.

use serde_json::Value;

use super::withheld;
use crate::config::Settings;
use crate::consent::Consent;
use crate::ddl::ast::Kind;
use crate::engine::apply::context::{Context, failed};
use crate::engine::apply::earlier::retired_copy::Leftovers;
use crate::engine::apply::lifecycle::drive::journal_entry;
use crate::engine::planner::{self, Planned};
use crate::plan::check::Verdict;
use crate::plan::{Plan, PlannedStatement, Policy};
use crate::run::{Fault, FaultKind, RunPlan, State, WayOn};

/// Removes the copy. `state` is then at the start of this pass, or of the next one if the copy had been swapped in.
pub(super) async fn end_copy(cx: &mut Context<'_>, state: &mut State) -> Result<(), Fault> {
    let Some((statement, copy)) = cx.pass.statement(0).and_then(|it| Some((it, it.retired_copy()?))) else {
        return Ok(());
    };
    let leftovers = Leftovers::find(cx, copy).await?;
    if leftovers.is_swapped {
        // The removal takes the only other evidence of the swap away.
        state.nodes.iter_mut().for_each(|node| node.done = 1);
        let entry = journal_entry(state, &Default::default(), cx);
        cx.run.writer.write("tidy", &entry).await.map_err(|error| failed(error.to_string()))?;
    }
    leftovers.remove(cx, statement).await?;
    cx.nodes.end_step().await?;
    state.pass += usize::from(state.all_hold(1));
    state.enter(&RunPlan::of(cx.plan));
    cx.pass.number = state.pass;
    Ok(())
}

/// The run's plan with one of today's methods for `statement`, as a plan and as the journal has stored it in the place of `stored`.
pub(super) async fn replan(
    cx: &mut Context<'_>,
    statement: &PlannedStatement,
    (state, stored): (&State, &mut Value),
    settings: &Settings,
) -> Result<Plan, Fault> {
    let (index, method) = (statement.index, statement.method().name());
    let planned = plan_alone(cx, statement, settings).await.map_err(|why| {
        let text = format!(
            "Statement {index} was planned for the method {method}, which is gone. No other method can take over. {why}"
        );
        Fault { way_on: WayOn::Abort, ..Fault::new(FaultKind::Refused, text) }
    })?;
    let mut plan = cx.plan.clone();
    plan.pauses_purge |= planned.pauses_purge;
    for new in planned.statements.into_iter().filter(|new| new.index == index) {
        cx.hint(format!("The method {method} is gone. Statement {index} runs by {} instead.", new.method().name()));
        plan.passes[state.pass].method = new.method();
        plan.statements[index - 1] = PlannedStatement { source: statement.source.clone(), ..new };
    }
    // The stored plan has further members, such as the run's window.
    for (member, value) in withheld::stored(&plan).as_object().into_iter().flatten() {
        stored[member] = value.clone();
    }
    Ok(plan)
}

/// Plans one statement on the tables as they are now. The error is a sentence on why it cannot run.
async fn plan_alone(cx: &Context<'_>, statement: &PlannedStatement, settings: &Settings) -> Result<Plan, String> {
    let (mut alone, index) = (cx.plan.clone(), statement.index);
    if statement.execute.is_empty() {
        return Err("The journal does not keep its text, which may hold a secret.".to_owned());
    }
    if alone.statements[index - 1..].iter().flat_map(|later| &later.watches).any(|watch| watch.from <= index) {
        return Err("It stands between a backfill and the removal of its source. Apply it as a migration of its own."
            .to_owned());
    }
    alone.statements.truncate(index);
    // The planner passes over an idle block, and keeps its number and its SETs.
    for earlier in alone.statements[..index - 1].iter_mut().filter(|earlier| earlier.touches_cluster()) {
        (earlier.idle, earlier.effect.kind, earlier.source.sql) = (true, Kind::Compound, "DO 0".to_owned());
    }
    alone.files = Default::default();
    // The run keeps its limits, but the user may have allowed a method since. Later statements know of no kept old table.
    let policy = Policy { forbid: settings.policy.forbid.clone(), keep_old: None, ..alone.policy.clone() };
    let settings = Settings { policy, ..settings.clone() };
    let Planned { plan, findings, .. } = planner::recheck(&cx.nodes.connector, &settings, &alone, &Consent::NONE)
        .await
        .map_err(|failure| failure.to_string())?;
    if let Some(refused) = plan.refused().next() {
        let deciding = refused.reasons.iter().filter(|reason| refused.decided_by.contains(&reason.code));
        return Err(Vec::from_iter(deciding.map(|reason| reason.text.as_str())).join(" "));
    }
    match findings.iter().find(|finding| finding.verdict >= Verdict::Failed) {
        Some(finding) => Err(format!("{} {}", finding.saw, finding.advice)),
        None => Ok(plan),
    }
}
