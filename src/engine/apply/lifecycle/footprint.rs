//! Notes what a run of files does to its tables, so that a later restore from a backup is noticed.

use std::collections::BTreeSet;

use crate::cluster::facts::table_marks::{TableIds, program_marks, table_marks};
use crate::cluster::{ClusterError, Connector, Session};
use crate::engine::apply::context::Context;
use crate::failure::Failure;
use crate::plan::Plan;
use crate::plan::files::footprint::{RunFootprint, TableFootprint, TableMarks};

/// The footprint of a run that has done nothing yet. `None` if it has no files, or its tables cannot be read.
pub(crate) async fn footprint_before_run(plan: &Plan, connector: &Connector) -> Option<RunFootprint> {
    let mut footprint = RunFootprint::of(plan, &BTreeSet::new());
    footprint.node.clone_from(plan.nodes.first().filter(|_| footprint.tables_and_programs().next().is_some())?);
    let (_, marks) = marks_now(&footprint, connector).await?;
    entries(&mut footprint).zip(marks).for_each(|(table, marks)| table.before = marks);
    Some(footprint)
}

/// Completes a footprint with the tables as they are now.
pub(super) async fn complete_footprint(mut footprint: RunFootprint, cx: &Context<'_>) -> Option<RunFootprint> {
    let connector = &cx.nodes.connector;
    // A row change that has changed no row is no evidence of anything.
    for unchanged in RunFootprint::of(cx.plan, &cx.idle_row_changes).tables.iter().filter(|it| !it.changes_rows) {
        let own = footprint.tables.iter_mut().filter(|it| it.table == unchanged.table && it.tenant == unchanged.tenant);
        own.for_each(|it| it.changes_rows = false);
    }
    if connector.node(&footprint.node).is_err() {
        footprint.node.clone_from(&connector.nodes().first()?.name);
    }
    let (ids, marks) = marks_now(&footprint, connector).await?;
    footprint.highest_id = ids.highest();
    entries(&mut footprint).zip(marks).for_each(|(table, marks)| table.after = marks);
    Some(footprint)
}

/// The refusal to go on with a stopped run whose row changes a restore has undone. A survey finds undone DDL.
pub(crate) async fn refusal_to_resume(footprint: &RunFootprint, connector: &Connector) -> Option<Failure> {
    let (_, marks) = marks_now(footprint, connector).await?;
    let (undone, _) = footprint.tables.iter().zip(marks).find(|(table, now)| table.has_earlier_rows(now))?;
    let text = format!(
        "{} seems to have been restored from a backup: it has the rows from before this run again. Nothing was changed.",
        undone.table
    );
    Some(Failure::refused(text).hint("End the run, and apply the migration again.").next("schema abort"))
}

fn entries(footprint: &mut RunFootprint) -> impl Iterator<Item = &mut TableFootprint> {
    footprint.tables.iter_mut().chain(footprint.programs.iter_mut().map(|(_, it)| it))
}

/// The marks of the tables, and then those of the programs.
async fn marks_now(footprint: &RunFootprint, connector: &Connector) -> Option<(TableIds, Vec<TableMarks>)> {
    let tables = Vec::from_iter(footprint.tables.iter().map(|it| (&it.table, it.changes_rows)));
    let programs = Vec::from_iter(footprint.programs.iter().map(|(object, _)| object.clone()));
    let read = async |session: &mut Session| -> Result<_, ClusterError> {
        let ids = TableIds::read(session).await?;
        let mut marks = table_marks(session, &tables, &ids).await?;
        marks.extend(program_marks(session, &programs).await?);
        Ok((ids, marks))
    };
    let seen = Box::pin(connector.observe(connector.node(&footprint.node).ok()?, read)).await;
    seen.inspect_err(|error| tracing::info!("A restore of this run's tables would not be noticed. {error}")).ok()
}
