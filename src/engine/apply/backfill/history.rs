//! Runs a large DELETE HISTORY in steps of BEFORE SYSTEM_TIME. A step that is repeated finds nothing, so no progress is marked.

use super::run_with_retries;
use crate::cluster::ClusterError;
use crate::cluster::facts::row_history;
use crate::dml::DeleteHistory;
use crate::engine::apply::context::Context;
use crate::engine::apply::context::migration_session::MigrationSession;
use crate::plan::PlannedStatement;

/// The versions in one step. Each step reads the whole table, so they are larger than chunks.
const STEP_ROWS: u64 = 10_000;

pub(super) fn is_deleted_by(statement: &PlannedStatement) -> bool {
    statement.deletes.as_ref().is_some_and(|deletion| deletion.of_history)
}

/// Deletes all but the last step's worth of what the statement will delete, and counts it. Does nothing for other statements.
pub(super) async fn delete_oldest(cx: &mut Context<'_>, statement: &PlannedStatement) -> Result<u64, ClusterError> {
    let is_in_transaction = statement.rows().is_none_or(|rows| rows.transaction.is_some());
    let delete = DeleteHistory::read(&statement.execute, cx.plan.dialect()).filter(|_| !is_in_transaction);
    let (Some(delete), Some(table)) = (delete, statement.effect.names.first()) else { return Ok(0) };
    let mut open = MigrationSession::take(cx).await?;
    open.run_steps_before(cx.pass, statement).await?;
    let mut deleted = 0;
    for step in row_history::steps(&mut open.session, table, delete, STEP_ROWS).await? {
        deleted += run_with_retries(&mut open.session, &step).await?;
    }
    open.put_back(cx);
    Ok(deleted)
}
