//! Fills around the values that clients have stored in a new column or table before the backfill came there.
//!
//! An UPDATE skips each row in which a client has written one of its new columns. If it sets other columns, they are filled here, by the
//! same statement without the assignments to the client's columns. The table's triggers run once for such a row, as for any other.
//! An INSERT that meets a client's row goes on without that row.

use super::{dialect_of, needs_session_state, rows_clause};
use crate::cluster::ClusterError;
use crate::dml::{Chunks, touching, without_assignments};
use crate::engine::apply::context::migration_session::MigrationSession;
use crate::plan::{Execution, Plan, PlannedStatement};
use crate::sql::quote_name;

/// The rows on which an UPDATE is about to run.
#[derive(Clone, Copy)]
pub(super) enum Extent<'a> {
    All,
    Chunk { after: Option<&'a [String]>, last: &'a [String], is_locked: bool },
}

/// Fills the rows of which clients have written some of the columns, and returns how many it has changed. It must come before
/// the UPDATE, in its transaction: afterwards a client's value cannot be told from a computed one.
pub(super) async fn fill_partly_written_rows(
    plan: &Plan,
    open: &mut MigrationSession,
    statement: &PlannedStatement,
    extent: Extent<'_>,
) -> Result<u64, ClusterError> {
    let Some(rows) = statement.rows().filter(|rows| !rows.unwritten.is_empty()) else { return Ok(0) };
    let (Some(chunks), sql) = (&rows.chunks, &statement.execute) else { return Ok(0) };
    let Some(from) = rows_clause(plan, statement, chunks, matches!(extent, Extent::Chunk { .. })) else { return Ok(0) };
    let (range, is_locked) = match extent {
        Extent::All => ("TRUE".to_owned(), false),
        Extent::Chunk { after, last, is_locked } => (chunks.range(chunks.shown.as_deref(), after, last), is_locked),
    };
    let conditions = Vec::from_iter(rows.unwritten.values().map(String::as_str)).join(", ");
    let lock = if is_locked { "" } else { " FOR UPDATE" };
    let found = open.query_narrowed(sql, &format!("SELECT DISTINCT {conditions} {from} AND {range}{lock}")).await?;
    let mut patterns: Vec<Vec<bool>> =
        found.iter().map(|row| (0..rows.unwritten.len()).map(|at| row.get(at)).collect()).collect::<Result<_, _>>()?;
    patterns.retain(|is_unwritten| is_unwritten.contains(&false));
    // A filled row has fewer unwritten columns, so in this order none is met twice.
    patterns.sort();

    let (row_count, mut changed) = (open.row_count, 0);
    for pattern in patterns {
        let (mut written, mut conditions) = (Vec::new(), Vec::new());
        for ((column, condition), is_unwritten) in rows.unwritten.iter().zip(pattern) {
            written.extend((!is_unwritten).then_some(column.as_str()));
            conditions.push(format!("({condition}) = {is_unwritten}"));
        }
        let Some(rest) = without_assignments(sql, dialect_of(plan, statement), &written) else {
            if rows.fires_triggers
                && let Some(column) = written.first().map(|name| quote_name(name))
                && let column =
                    chunks.shown.iter().fold(column, |column, shown| format!("{}.{column}", quote_name(shown)))
                && let Some(touch) = touching(
                    sql,
                    dialect_of(plan, statement),
                    &column,
                    &format!("{range} AND {}", conditions.join(" AND ")),
                )
            {
                open.execute_narrowed(sql, &touch, needs_session_state(statement)).await?;
                open.row_count = row_count;
            }
            continue;
        };
        let chunks = Chunks { only_where: Some(conditions.join(" AND ")), ..chunks.clone() };
        let narrowed = match extent {
            Extent::All => chunks.unchunked_statement(&rest),
            Extent::Chunk { after, last, .. } => chunks.statement(&rest, after, last),
        };
        changed += open.execute_narrowed(sql, &narrowed, needs_session_state(statement)).await?.affected_rows;
        open.row_count = row_count;
    }
    Ok(changed)
}

/// The INSERT of a move, without the rows whose copies clients have stored themselves. It locks what it reads, so that no
/// further copy can come between its look and its row. Other statements stay as they are.
pub(super) fn without_copied_rows(statement: &PlannedStatement) -> PlannedStatement {
    let mut statement = statement.clone();
    if let Execution::Rows { rows } = &mut statement.execution
        && let (Some(chunks), Some(_)) = (&mut rows.chunks, &rows.uncopied)
    {
        (chunks.only_where, rows.locks_source, rows.own_isolation) = (rows.uncopied.take(), true, false);
    }
    statement
}
