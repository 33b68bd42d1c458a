//! A trial run before a chunked backfill: each chunk is executed and rolled back, so nothing reaches another node.
//!
//! The server rolls a whole statement back when one row fails. Committed chunks cannot be rolled back, so such a row is looked
//! for first. Where [all rows fail alike](crate::dml::Chunks::fails_alike), the first one stands for the others.

use tokio::time::Instant;

use super::chunk::{ChunkStart, send_copy};
use super::duplicates::NewKeys;
use super::progress::ScanProgress;
use super::ranges::{estimated_rows, last_key};
use super::scope::Scope;
use super::throttle::Throttle;
use super::{Count, dialect_of, is_lock_conflict, is_too_large, needs_session_state};
use crate::cluster::ClusterError;
use crate::dml::{Chunks, Verb, change, rows_that_may_fail};
use crate::engine::apply::context::Context;
use crate::engine::apply::context::migration_session::MigrationSession;
use crate::engine::apply::nodes::Nodes;
use crate::engine::shadow_table::surroundings::definition;
use crate::event::ScanKind;
use crate::plan::{Plan, PlannedStatement, Trial};
use crate::sql::tokens;

/// Executes and rolls back every chunk. Fails with the error of the first row that the statement cannot change, or with a duplicate.
pub(super) async fn run(
    cx: &mut Context<'_>,
    open: &mut MigrationSession,
    scope: &Scope<'_>,
) -> Result<(), ClusterError> {
    let &Scope { statement, chunks, .. } = scope;
    let is_needed = statement.rows().is_some_and(|rows| rows.trial == Trial::Complete);
    if !is_needed && !leaves_no_trace(&mut cx.nodes, cx.plan, statement).await? {
        return Ok(());
    }
    let Some(last) = last_key(&mut open.session, chunks).await? else { return Ok(()) };
    let mut walk = Box::pin(scope.walk(&mut cx.nodes, cx.plan, open, (None, last))).await?;
    let (row_count, mut throttle) = (open.row_count, Throttle::new());
    let chunk_start = ChunkStart::of(open, scope, cx.nodes.speller.home());
    let mut progress =
        ScanProgress::new(statement.index, ScanKind::Trial, estimated_rows(&mut open.session, chunks).await?, 0);
    let suspects = chunks_that_may_fail(&mut cx.nodes, cx.plan, open, scope).await?;
    let new_keys = Box::pin(NewKeys::prepare(&mut cx.nodes, cx.plan, open, scope)).await?;
    let (mut rows, mut count) = (0, Count::default());
    if !chunks.fails_alike {
        cx.run.reporter.report_waiting(&format!(
            "Trial run of statement {}, which is rolled back: it looks for errors before any row changes.",
            statement.index
        ));
    }
    while !(walk.is_done() || chunks.fails_alike && count.matched > 0) {
        let end = walk.next_end(&mut open.session).await?;
        let sql = suspects.statement(&statement.execute, walk.last_done_key(), &end);
        let began = Instant::now();
        let tried = async {
            let locked = chunk_start.send("", &mut open.session, &walk, &end).await?;
            if let Some(insert) = scope.copied_first {
                send_copy(open, insert, |chunks, sql| chunks.statement(sql, walk.last_done_key(), &end)).await?;
            }
            let outcome = open.execute_narrowed(&statement.execute, &sql, needs_session_state(statement)).await?;
            count.add(&outcome);
            if let Some(new_keys) = &new_keys {
                new_keys.collect(&mut open.session, &chunks.range(None, walk.last_done_key(), &end)).await?;
            }
            Ok::<_, ClusterError>(locked.unwrap_or(outcome.affected_rows))
        }
        .await;
        let work = began.elapsed().saturating_sub(open.session.round_trip() * 2);
        open.row_count = row_count;
        open.session.roll_back().await?;
        match tried {
            // At a row that stays locked, or is too large alone, the backfill would fail too, but with the rows before it committed.
            Err(error) if is_lock_conflict(&error) || is_too_large(&error) => {
                walk.recover(&mut open.session, walk.size.size(), error).await?;
            }
            passed => {
                rows += passed?;
                progress.report(&cx.run.reporter, rows);
                walk.adapt_to_work(work);
                walk.advance_to(end);
            }
        }
        throttle.wait(cx, &mut open.session).await;
    }
    match new_keys {
        Some(new_keys) => new_keys.refuse_duplicates(&mut open.session).await,
        None => Ok(()),
    }
}

/// The statement's chunks, restricted to the rows on which it can fail, where a condition can tell.
async fn chunks_that_may_fail(
    nodes: &mut Nodes,
    plan: &Plan,
    open: &MigrationSession,
    scope: &Scope<'_>,
) -> Result<Chunks, ClusterError> {
    let (mut chunks, statement) = (scope.chunks.clone(), scope.statement);
    // Another character set would misread the names of columns.
    if !chunks.fails_alike && open.reads_utf8() && statement.rows().is_some_and(|rows| !rows.fires_triggers) {
        let table = definition(nodes.writer_observer().await?, &chunks.table).await?;
        if let Some(may_fail) = rows_that_may_fail(&statement.execute, dialect_of(plan, statement), &table) {
            chunks.only_where =
                Some(chunks.only_where.into_iter().fold(may_fail, |all, more| format!("{more} AND {all}")));
        }
    }
    Ok(chunks)
}

/// Whether a trial run is safe: ROLLBACK undoes all of it, and chunks fail independently. Sequence and AUTO_INCREMENT numbers are
/// not given back, and a trigger may draw them. A self-referencing foreign key ties rows of several chunks together.
async fn leaves_no_trace(nodes: &mut Nodes, plan: &Plan, statement: &PlannedStatement) -> Result<bool, ClusterError> {
    const SIDE_EFFECTS_QUERY: &str = "SELECT 1 FROM information_schema.triggers WHERE event_object_schema = ? AND event_object_table = ? AND \
                          LOCATE(?, trigger_name) <> 1 UNION SELECT 1 FROM information_schema.referential_constraints WHERE \
                          constraint_schema = ? AND table_name = ? AND referenced_table_name = table_name UNION SELECT 1 FROM \
                          information_schema.columns WHERE table_schema = ? AND table_name = ? AND (? AND extra LIKE \
                          '%auto_increment%' OR column_default LIKE '%nextval(%')";
    let (sql, dialect) = (&statement.execute, dialect_of(plan, statement));
    let (Some(table), Some(change)) = (statement.table(), change(sql, dialect)) else { return Ok(false) };
    if tokens(sql, dialect).iter().any(|token| token.is_any(sql, &["NEXT", "NEXTVAL"])) {
        return Ok(false);
    }
    let (database, name, adds) = (&table.database, &table.table, matches!(change.verb, Verb::Insert | Verb::Replace));
    let values = (database, name, crate::plan::GUARD_PREFIX, database, name, database, name, adds);
    Ok(nodes.writer_observer().await?.query_with(SIDE_EFFECTS_QUERY, values).await?.is_empty())
}
