//! Stops the session's clock for a row change that [shares it](crate::plan::RowWork::clock_of) with others.
//!
//! The time is read from the progress marks, so it is the same after a kill and `resume`.

use super::marks::Marks;
use crate::cluster::ClusterError;
use crate::engine::apply::context::Context;
use crate::engine::apply::context::migration_session::MigrationSession;
use crate::plan::PlannedStatement;
use crate::sql::hex_text;

/// Sets the time that a statement shares, if it does. Its own mark must be written.
pub(super) async fn stop_if_shared(
    cx: &Context<'_>,
    open: &mut MigrationSession,
    marks: &Marks,
    statement: &PlannedStatement,
) -> Result<(), ClusterError> {
    let Some(first) = statement.rows().and_then(|rows| cx.plan.statement(rows.clock_of?)) else { return Ok(()) };
    let time = match first.rows() {
        Some(rows) => marks.first_time_from_sql(rows.unit),
        // A CREATE TABLE .. SELECT that runs as DDL has no mark. The start of the run is no later than its time.
        None => format!(
            "SELECT TIMESTAMPDIFF(MICROSECOND, '1970-01-01', started) * 0.000001 FROM {}.run WHERE id = {}",
            cx.run.writer.database(),
            hex_text(cx.run.id())
        ),
    };
    open.session.query(&format!("SET SESSION timestamp = ({time})")).await?;
    open.shares_clock = true;
    Ok(())
}

/// Lets the session's clock run again.
pub(super) async fn restart(open: &mut MigrationSession) -> Result<(), ClusterError> {
    open.shares_clock = false;
    open.session.query("SET SESSION timestamp = DEFAULT").await.map(drop)
}
