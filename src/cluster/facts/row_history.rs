//! The versions of rows that a DELETE HISTORY will remove.

use crate::cluster::error::ignore_server_error;
use crate::cluster::{ClusterError, Session, quote_name};
use crate::dml::DeleteHistory;
use crate::sql::TableName;

/// The quoted column in which a version's time ends. `None` for a table that is versioned by transaction ids.
async fn end_column(session: &mut Session, table: &TableName) -> Result<Option<String>, ClusterError> {
    const DECLARED: &str = "SELECT column_name, data_type FROM information_schema.columns WHERE table_schema = ? AND \
                            table_name = ? AND generation_expression = 'ROW END'";
    let rows = session.query_with(DECLARED, (&table.database, &table.table)).await?;
    let Some(row) = rows.first() else { return Ok(Some("row_end".to_owned())) };
    Ok((row.get::<String>(1)? == "timestamp").then_some(quote_name(&row.get::<String>(0)?)))
}

/// How many versions go, and the most that ended at one time. `None` if they cannot be counted within the `seconds`.
pub(crate) async fn count(
    session: &mut Session,
    table: &TableName,
    statement: DeleteHistory<'_>,
    seconds: f64,
) -> Option<(u64, u64)> {
    let end = end_column(session, table).await.ok()??;
    let sql = format!(
        "SET STATEMENT max_statement_time = {seconds} FOR SELECT IFNULL(SUM(n), 0), IFNULL(MAX(n), 0) FROM (SELECT COUNT(*) n {} \
         GROUP BY {end}) at_once",
        statement.versions(&end)
    );
    let rows = session.query(&sql).await.ok()?;
    rows.first().and_then(|row| row.get(0).ok().zip(row.get(1).ok()))
}

/// Statements that remove the oldest versions in steps of about `size`, and leave the rest to the statement itself.
pub(crate) async fn steps(
    session: &mut Session,
    table: &TableName,
    statement: DeleteHistory<'_>,
    size: u64,
) -> Result<Vec<String>, ClusterError> {
    let Some(end) = end_column(session, table).await? else { return Ok(Vec::new()) };
    let sql = format!(
        "SELECT DISTINCT ended FROM (SELECT UNIX_TIMESTAMP({end}) ended, ROW_NUMBER() OVER (ORDER BY {end}) place {}) versions \
         WHERE place % {size} = 0 ORDER BY ended",
        statement.versions(&end)
    );
    // If the server refuses the bound, the statement itself will say why.
    let Some(ends) = ignore_server_error(session.query(&sql).await)? else { return Ok(Vec::new()) };
    Ok(ends.column::<String, Vec<_>>()?.iter().map(|seconds| statement.up_to(seconds)).collect())
}
