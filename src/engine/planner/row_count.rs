//! How many rows a row change touches, as the server expects it. That decides between one transaction and chunks.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use super::cascades;
use crate::cluster::{Connector, Node, Rows, Session, quote_name};
use crate::dml::{without_limit, written_rows};
use crate::engine::scratch::session;
use crate::plan::facts::{TableFacts, TableName};
use crate::plan::{Analysis, Deletion, RowBytes, StatementRole, beyond_reading, whole_up_to};
use crate::sql::{Dialect, hex_text};

/// How many rows EXPLAIN expects a row change to examine. EXPLAIN evaluates functions, also those in views, so it is not asked
/// if one could have side effects.
pub(crate) async fn rows_examined(session: &mut Session, sql: &str, tables: &[TableName]) -> Option<u64> {
    if !only_reads(session, sql, tables).await {
        return None;
    }
    let plan = session.one(&format!("EXPLAIN {sql}"), session::LIMIT).await.ok()?;
    let looked = plan.iter().filter_map(|row| row.get::<Option<u64>>("rows").ok().flatten());
    // A table that is joined is looked at for each row of the one before it.
    looked.map(|rows| rows.max(1)).reduce(u64::saturating_mul)
}

/// Whether evaluating the statement's expressions has no side effects. False for views, which may call any function.
async fn only_reads(session: &mut Session, sql: &str, tables: &[TableName]) -> bool {
    /// A longer statement is a dump's INSERT, and is not examined.
    const LONGEST: usize = 1_000_000;
    let views = tables.iter().map(|name| {
        let (database, table) = (hex_text(&name.database), hex_text(&name.table));
        format!(
            "; SELECT 1 FROM information_schema.tables WHERE table_schema = {database} AND table_name = {table} AND \
             table_type LIKE '%VIEW'"
        )
    });
    let sets = session.query_all(&format!("{}{}", session::SQL_MODE, String::from_iter(views))).await;
    let (Ok([mode, views @ ..]), Ok(version)) = (sets.as_deref(), session.version()) else { return false };
    let Ok(Some(mode)) = mode.scalar::<String>() else { return false };
    let dialect = Dialect::new(version).with_sql_mode(&mode);
    sql.len() <= LONGEST && beyond_reading(sql, dialect).is_none() && views.iter().all(Rows::is_empty)
}

/// The rows that a statement writes, however many it reads, if they are at `most` so many.
async fn few_written(
    session: &mut Session,
    analysis: &Analysis,
    tables: &[TableName],
    most: u64,
    limit: Duration,
) -> Option<u64> {
    let query = written_rows(&analysis.source.sql, analysis.dialect)?;
    if !only_reads(session, &query, tables).await {
        return None;
    }
    let beyond = session.ask(&format!("({query}) LIMIT 1 OFFSET {most}"), limit).await.ok()?;
    if !beyond.is_empty() {
        return None;
    }
    Some(session.query("SELECT FOUND_ROWS()").await.ok()?.scalar().ok()?.unwrap_or(0))
}

/// Counts what a DELETE would remove now, also from children. A count that takes long is given up.
async fn count_deleted(
    session: &mut Session,
    deletion: &mut Deletion,
    analysis: &Analysis,
    tables: &[TableName],
    has_children: bool,
    limit: Duration,
) {
    let (sql, patience) = (&analysis.source.sql, limit.min(Duration::from_secs(2)));
    let mut counted = None;
    if let Some(query) = written_rows(sql, analysis.dialect)
        && without_limit(sql, analysis.dialect).is_none()
        && only_reads(session, &query, tables).await
        && let Ok(count) = session.ask(&format!("SELECT COUNT(*) FROM ({query}) deleted"), patience).await
    {
        (deletion.rows, counted) = (count.scalar().ok().flatten(), Some(query));
    }
    if has_children {
        let deleted = counted.as_deref().and_then(|query| query.strip_prefix("SELECT 1 "));
        let cascades = Box::pin(cascades::follow(session, deletion, deleted, Instant::now() + patience)).await;
        deletion.cascades = cascades.unwrap_or_default();
    }
}

/// Marks the row changes that touch few enough rows for one transaction. If the server cannot tell, because the migration has yet
/// to create an object, the table's size decides.
pub(super) async fn count_rows(
    connector: &Connector,
    node: &Node,
    sizes: &BTreeMap<TableName, TableFacts>,
    analyses: &mut [Analysis],
    max_stall: Duration,
    limit: Duration,
) {
    let is_wanted = |analysis: &Analysis| analysis.role == StatementRole::Rows && !analysis.backfill.few;
    let Some(last) = analyses.iter().rposition(is_wanted) else { return };
    let mut session = connector.session(node).await.ok();
    let mut database = None;
    for analysis in &mut analyses[..=last] {
        let Some(session) = session.as_mut().filter(|session| session.is_usable()) else { return };
        if let Some(name) = analysis.source.database.as_ref().filter(|name| database.as_ref() != Some(*name)) {
            // Ignore a database that does not exist yet: it has no rows to count.
            let _ = session.query(&format!("USE {}", quote_name(name))).await;
            database = Some(name.clone());
        }
        if analysis.role == StatementRole::Session {
            let _ = session::set(session, &analysis.source.sql, analysis.dialect, analysis.source.database.as_deref())
                .await;
        }
        if !is_wanted(analysis) {
            continue;
        }
        let tables: Vec<TableName> = analysis.effect.tables.iter().chain(&analysis.mentions).cloned().collect();
        let row = RowBytes::of(analysis.data.weighs.iter().flatten().filter_map(|table| sizes.get(table)));
        let most = row.whole_up_to(whole_up_to(max_stall));
        let examined = rows_examined(session, &analysis.source.sql, &tables).await;
        let mut few = examined.filter(|rows| *rows <= most);
        if few.is_none() && analysis.backfill.rows.as_ref().is_some_and(|rows| rows.parts.is_none()) {
            few = few_written(session, analysis, &tables, row.large_above(max_stall), limit).await;
        }
        (analysis.backfill.few, analysis.backfill.expected) = (few.is_some(), few.or(examined));
        if let Some(mut deletion) = analysis.backfill.deletes.take() {
            let has_children = sizes.get(&deletion.table).is_some_and(|facts| !facts.referred_by.is_empty());
            count_deleted(session, &mut deletion, analysis, &tables, has_children, limit).await;
            let has_chunks = analysis.backfill.rows.as_ref().is_some_and(|rows| rows.parts.is_some());
            if has_chunks && deletion.cascaded_at_once(false) > Some(most) {
                analysis.backfill.few = false;
            }
            analysis.backfill.deletes = Some(deletion);
        }
    }
    if let Some(session) = session {
        session.close().await;
    }
}
