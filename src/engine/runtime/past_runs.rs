//! Reads from the journal what a run has applied.

use std::collections::{BTreeMap, BTreeSet};

use super::open_run::{plan_of, recorded_state};
use crate::cluster::journal::{Journal, RunRow};
use crate::cluster::{ClusterError, Session, snapshot_of};
use crate::ddl::ast::Kind;
use crate::plan::files::HISTORY_TABLE;
use crate::plan::files::planned::PlannedFile;
use crate::plan::files::progress::records;
use crate::plan::{Plan, PlannedStatement};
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

/// A sentence on why the work of an unfinished run of files seems to be undone by a restore.
///
/// A database with a table of applied files shows that. In another one, a table whose rows the run has changed is newer than the run.
pub(crate) async fn restored_since(journal: &mut Journal, run: &RunRow) -> Result<Option<String>, ClusterError> {
    let Some(plan) = plan_of(run).filter(|plan| !plan.files.all.is_empty()) else { return Ok(None) };
    let (id, databases) = (&run.id, plan.files.databases());
    let tracked = journal.tracked_by(id, &databases).await?;
    let definitions = plan.statements.iter().filter(|it| it.rows().is_none());
    let drops_it = |it: &PlannedStatement| {
        it.effect.kind == Kind::DropDatabase || it.effect.names.iter().any(|name| name.table == HISTORY_TABLE)
    };
    if run.is_open() && !tracked.is_empty() && !definitions.clone().any(drops_it) {
        let intact = journal.with_begun_rows(id, &databases).await?;
        let has_files = |name: &&String| plan.files.all.iter().any(|file| file.database == **name);
        if let Some(database) = tracked.iter().filter(has_files).find(|name| !intact.contains(name)) {
            return Ok(Some(format!("`{database}` was restored from a backup that is older than run {id}.")));
        }
    }
    let altered = BTreeSet::from_iter(definitions.flat_map(|it| it.effect.names.iter().chain(&it.effect.tables)));
    let applied = results(journal, run).await?.into_iter().filter(|result| result.state.has_left_change());
    let changed = applied.filter_map(|result| plan.statement(result.index)).flat_map(|it| &it.effect.names);
    for table in BTreeSet::from_iter(changed.filter(|it| !altered.contains(it) && !tracked.contains(&it.database))) {
        const IS_NEWER: &str = "SET STATEMENT time_zone = '+00:00' FOR SELECT 1 FROM information_schema.tables WHERE \
                                table_schema = ? AND table_name = ? AND create_time > ?";
        let look = async |session: &mut Session| {
            session.query_with(IS_NEWER, (&table.database, &table.table, &run.started)).await
        };
        // A state transfer makes the tables of one node anew.
        let seen = Vec::from_iter(journal.connector().observe_all(look).await.into_iter().flatten());
        if !seen.is_empty() && seen.iter().all(|rows| !rows.is_empty()) {
            return Ok(Some(format!("{table} was made anew since run {id} changed its rows, as by a restore.")));
        }
    }
    Ok(None)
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
