//! Reads from the journal what a run has applied.

use std::collections::BTreeMap;

use super::open_run::{plan_of, recorded_state};
use crate::cluster::journal::{Journal, RunRow};
use crate::cluster::{ClusterError, Session, snapshot_of};
use crate::plan::Plan;
use crate::plan::files::planned::PlannedFile;
use crate::plan::files::progress::records;
use crate::run::{RunState, StatementResult, StatementState};
use crate::verify::{Definition, Object};
use crate::wanted::Declared;

/// The state of each statement of a schema change. Empty for runs of other kinds, and where the journal has no step.
pub(crate) async fn results(journal: &mut Journal, run: &RunRow) -> Result<Vec<StatementResult>, ClusterError> {
    let Some(plan) = plan_of(run) else { return Ok(Vec::new()) };
    if run.state == RunState::Done {
        let sent = plan.passes.iter().flat_map(|pass| &pass.statements);
        return Ok(sent.map(|index| StatementResult { index: *index, state: StatementState::Applied }).collect());
    }
    let last = journal.last_entry(&run.id).await?;
    let Some((run_plan, state)) = recorded_state(&plan, last.as_ref()) else { return Ok(Vec::new()) };
    let mut results = state.results(&run_plan);
    // What a person has done by hand about the last pass is unknown.
    let by_hand = plan.passes.get(state.pass).filter(|_| run.state == RunState::Forgotten);
    for result in results.iter_mut().filter(|it| by_hand.is_some_and(|pass| pass.statements.contains(&it.index))) {
        result.state = StatementState::PartlyApplied;
    }
    Ok(results)
}

/// A run that has stopped between two statements, or was aborted there.
pub(crate) struct Unfinished {
    pub(crate) plan: Plan,
    /// The files that it has applied, whole or in part.
    pub(crate) records: Vec<PlannedFile>,
    /// The number of its first statement that is not applied.
    pub(crate) next: usize,
}

/// How far a run got that stopped or was aborted between two statements. `None` for any other end, including a killed process.
pub(crate) async fn unfinished(journal: &mut Journal, run: &RunRow) -> Result<Option<Unfinished>, ClusterError> {
    if !matches!(run.state, RunState::Stopped | RunState::RolledBack) {
        return Ok(None);
    }
    let end = journal.last_entry(&run.id).await?.filter(|entry| entry.step == "end");
    let Some(plan) = plan_of(run) else { return Ok(None) };
    let state = recorded_state(&plan, end.as_ref()).filter(|(plan, state)| state.is_between_statements(plan));
    Ok(state.and_then(|(run_plan, state)| {
        let next = state.results(&run_plan).into_iter().find(|result| !result.state.has_left_change())?.index;
        Some(Unfinished { records: records(&plan, state.reached()), plan, next })
    }))
}

/// The field of a run's summary that holds the [`program_digests`] at its end.
pub(crate) const PROGRAM_DIGESTS_KEY: &str = "programs_left";

/// A digest of each view, trigger, routine and event that a revert of the plan would replace, by [`program_name`].
/// It is `None` for one that does not exist.
pub(crate) async fn program_digests(
    session: &mut Session,
    plan: &Plan,
) -> Result<BTreeMap<String, Option<String>>, ClusterError> {
    let texts = plan.statements.iter().flat_map(|it| it.old_texts.iter().flatten());
    let objects = Vec::from_iter(texts.map(|text| text.object.clone()));
    let now = snapshot_of(session, &objects).await?;
    let digest = |object: &Object| {
        let Definition::Known { sql, .. } = now.objects.get(object)? else { return None };
        // A later run and its revert spell the head of a CREATE otherwise. Only one node knows an event's status.
        let sql = Declared::parse(sql, plan.dialect()).map_or_else(|| sql.clone(), |it| it.scratch_statement());
        Definition::Known { context: Vec::new(), sql }.fingerprint()
    };
    Ok(objects.iter().map(|object| (program_name(object), digest(object))).collect())
}

pub(crate) fn program_name(object: &Object) -> String {
    format!("{} {object}", object.kind.word())
}
