//! A procedure or a block that commits by itself.

use super::marks::{Mark, Marks};
use super::{Count, check_wsrep_on, needs_session_state, report_started};
use crate::cluster::{ClusterError, Session};
use crate::engine::apply::context::Context;
use crate::engine::apply::context::migration_session::MigrationSession;
use crate::plan::{PlannedStatement, RowWork};

/// No progress mark can commit with its rows, so it is never started twice.
pub(super) async fn run(
    cx: &mut Context<'_>,
    open: &mut MigrationSession,
    marks: &Marks,
    statements: &[&PlannedStatement],
    mark: Option<Mark>,
) -> Result<Count, ClusterError> {
    let mut count = Count::default();
    let without_autocommit = statements.iter().filter_map(|it| it.rows()).any(|rows| rows.without_autocommit);
    for (at, statement) in statements.iter().enumerate() {
        if mark.is_some() {
            return Err(ClusterError::Unsupported(format!(
                "Statement {} commits its rows in batches, and has stopped half-way. To begin it again could change rows \
                 twice. Check its rows, end the run with `schema abort`, and apply what is missing.",
                statement.index
            )));
        }
        // A procedure's COMMIT would remove a savepoint, so the state of the transaction must show an abort that a SET has lost.
        let was_open = at > 0 && is_in_transaction(&mut open.session).await?;
        open.run_steps_before(cx.pass, statement).await?;
        if was_open && !is_in_transaction(&mut open.session).await? {
            let why = "the server has ended the transaction".to_owned();
            return Err(ClusterError::Interrupted { node: open.session.node().to_owned(), why });
        }
        if at == 0 {
            marks.begin(&mut open.session, None).await?;
            if let Some(level) = statement.rows().and_then(RowWork::isolation_sql) {
                open.session.query(&level).await?;
            }
            if without_autocommit {
                open.session.query("SET SESSION autocommit = 0").await?;
            } else if statement.rows().is_some_and(|rows| rows.transaction.is_some()) {
                open.session.query("START TRANSACTION").await?;
            }
        }
        report_started(&cx.run.reporter, open.session.node(), statement);
        count.add(&open.execute(&statement.execute, needs_session_state(statement)).await?);
    }
    cx.watcher.fence.check().await?;
    check_wsrep_on(&mut open.session).await?;
    open.session.query("COMMIT").await?;
    if without_autocommit {
        open.session.query("SET SESSION autocommit = 1").await?;
    }
    open.save(cx).await?;
    marks.advance(&mut open.session, None, None, count.changed, true).await?;
    Ok(count)
}

async fn is_in_transaction(session: &mut Session) -> Result<bool, ClusterError> {
    Ok(session.query("SELECT @@in_transaction LIMIT 1").await?.scalar()? == Some(true))
}
