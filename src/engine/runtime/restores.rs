//! Whether a restore has undone the work of an unfinished run.

use std::collections::{BTreeMap, BTreeSet};

use super::open_run::{plan_of, recorded_state};
use super::still_applied::{Definitions, replaced_tables, trace_of};
use crate::cluster::ClusterError;
use crate::cluster::journal::{Journal, RunRow};
use crate::ddl::ast::Kind;
use crate::plan::facts::TableName;
use crate::plan::files::HISTORY_TABLE;
use crate::plan::{Method, Plan, PlannedStatement};
use crate::run::StatementState;
use crate::usage::lower;

fn tables_of<'s>(statements: impl IntoIterator<Item = &'s PlannedStatement>) -> BTreeSet<TableName> {
    statements.into_iter().flat_map(|it| it.effect.names.iter().chain(&it.effect.tables)).map(lower).collect()
}

/// Whether a statement of the plan may take a database's table of applied files along.
pub(crate) fn drops_history(plan: &Plan) -> bool {
    plan.statements.iter().filter(|it| it.touches_cluster() && it.rows().is_none()).any(|it| {
        it.effect.kind == Kind::DropDatabase || it.effect.names.iter().any(|name| name.table == HISTORY_TABLE)
    })
}

/// The databases of an open run whose table of applied files has been replaced since the run has noted its files there.
pub(crate) async fn restored_databases(journal: &mut Journal, run: &RunRow) -> Result<Vec<String>, ClusterError> {
    let Some(plan) = plan_of(run) else { return Ok(Vec::new()) };
    let databases = BTreeSet::from_iter(plan.files.all.iter().map(|file| file.database.as_str()));
    let mut tracked = journal.tracked_by(&run.id, &databases).await?;
    let since = match (drops_history(&plan), journal.last_entry(&run.id).await?) {
        (false, _) => run.started.clone(),
        // The run has made the table again when it stopped.
        (true, Some(last)) if last.step == "end" => last.at,
        (true, _) => return Ok(Vec::new()),
    };
    let intact = journal.with_begun_rows(&run.id, &databases).await?;
    let history = |database: &String| TableName::new(database, HISTORY_TABLE);
    let replaced =
        replaced_tables(journal.connector(), &tracked.iter().map(|it| (history(it), &*since)).collect()).await;
    tracked.retain(|database| !intact.contains(database) || replaced.contains(&lower(&history(database))));
    Ok(tracked)
}

/// A sentence on why the work of an unfinished run seems to be undone: its database or one of its tables was replaced.
pub(crate) async fn restored_since(journal: &mut Journal, run: &RunRow) -> Result<Option<String>, ClusterError> {
    let (Some(plan), id) = (plan_of(run), &run.id) else { return Ok(None) };
    if run.is_open()
        && let Some(database) = restored_databases(journal, run).await?.first()
    {
        return Ok(Some(format!("`{database}` was restored from a backup since run {id} began.")));
    }
    let last = journal.last_entry(id).await?;
    let Some((run_plan, state)) = recorded_state(&plan, last.as_ref()) else { return Ok(None) };
    let applied = state.results(&run_plan).into_iter().filter(|result| result.state == StatementState::Applied);
    let done = Vec::from_iter(applied.filter_map(|result| plan.statement(result.index)));
    let passes = state.pass..plan.passes.len().min(state.pass + state.batch.unwrap_or(1));
    let (begun_rows, begun): (Vec<_>, Vec<_>) = passes
        .flat_map(|pass| plan.statements_of(pass))
        .filter(|it| done.last().is_none_or(|last| last.index < it.index))
        .partition(|it| it.rows().is_some());

    let redefined = tables_of(done.iter().copied().filter(|it| it.rows().is_none()).chain(begun.iter().copied()));
    let changed_rows = done.iter().chain(&begun_rows).filter(|it| it.rows().is_some()).flat_map(|it| &it.effect.names);
    let mut tables = BTreeSet::from_iter(changed_rows.map(lower));
    if !run.is_open() {
        // An abort may have come after the restore, so its time says nothing. And a table of applied files comes with its dump.
        let tracked = journal.tracked_by(id, &plan.files.databases()).await?;
        tables.retain(|it| !redefined.contains(it) && !tracked.iter().any(|name| name.to_lowercase() == it.database));
    } else {
        // A schema change that is under way may have made its table anew after the last record, or a person may have finished it.
        let now = Definitions::read(journal.connector(), begun.iter().copied(), plan.dialect()).await?;
        let is_unfinished = |it: &&PlannedStatement| {
            let leaves = &it.rehearsal.leaves;
            (state.is_between_statements(&run_plan) || matches!(it.method(), Method::Toi | Method::Rsu))
                && !leaves.is_empty()
                && !it.effect.kind.keeps_definitions()
                && leaves.iter().all(|left| now.fingerprint(&left.table).as_ref() != Some(&left.definition))
        };
        let mut excused = tables_of(begun.iter().copied().filter(|it| !is_unfinished(it)));
        // A copy counts as applied from its swap on, but alters its table and the children until it is tidied up.
        let untidy = if state.method.copy().is_there() { plan.statements_of(state.pass) } else { Vec::new() };
        let copies = begun.iter().chain(&untidy).flat_map(|it| it.shadow_tables());
        excused.extend(copies.flat_map(|it| it.children.iter().chain([&it.table])).map(lower));
        tables.extend(tables_of(done.iter().copied()).intersection(&redefined).cloned());
        tables.retain(|it| !excused.contains(it));

        let traces = Vec::from_iter(begun.iter().map(|it| trace_of(it, plan.dialect())));
        let undone = Definitions::read(journal.connector(), done.iter().copied(), plan.dialect()).await?.undone_names();
        if let Some(name) = undone.iter().find(|name| !traces.iter().any(|trace| trace.concerns(name))) {
            return Ok(Some(format!("{} is not as run {id} has left it, as after a restore.", name.object)));
        }
    }
    let stopped = last.map_or_else(|| run.started.clone(), |last| last.at);
    let since = |table: TableName| {
        let time = if redefined.contains(&table) { &stopped } else { &run.started };
        (table, time.as_str())
    };
    let replaced = replaced_tables(journal.connector(), &BTreeMap::from_iter(tables.into_iter().map(since))).await;
    Ok(replaced.first().map(|table| format!("{table} was made anew since run {id} changed it, as by a restore.")))
}
