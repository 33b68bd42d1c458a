//! How many rows a row change touches, as the server expects it. That decides between one transaction and chunks.

use std::time::Duration;

use crate::cluster::{Connector, Node, Session, quote_name};
use crate::dml::{without_limit, written_rows};
use crate::engine::scratch::session;
use crate::plan::facts::TableName;
use crate::plan::{Analysis, Deletion, ONE_TRANSACTION, StatementRole, beyond_reading};
use crate::sql::Dialect;

/// Whether EXPLAIN expects a row change to examine at most `most` rows. EXPLAIN evaluates functions, also those in views, so the
/// answer is false without asking if one could have side effects.
pub(crate) async fn looks_at_few(session: &mut Session, sql: &str, tables: &[TableName], most: u64) -> bool {
    if !only_reads(session, sql, tables).await {
        return false;
    }
    let Ok(plan) = session.one(&format!("EXPLAIN {sql}"), session::LIMIT).await else { return false };
    let looked = plan.iter().filter_map(|row| row.get::<Option<u64>>("rows").ok().flatten());
    // A table that is joined is looked at for each row of the one before it.
    let all = looked.map(|rows| rows.max(1)).reduce(u64::saturating_mul);
    all.is_some_and(|looked| looked <= most)
}

/// Whether evaluating the statement's expressions has no side effects. False for views, which may call any function.
async fn only_reads(session: &mut Session, sql: &str, tables: &[TableName]) -> bool {
    /// A longer statement is a dump's INSERT, and is not examined.
    const LONGEST: usize = 1_000_000;
    const VIEW: &str =
        "SELECT 1 FROM information_schema.tables WHERE table_schema = ? AND table_name = ? AND table_type LIKE '%VIEW'";
    let mode = session.query("SELECT @@SESSION.sql_mode").await.and_then(|rows| rows.scalar::<String>());
    let (Ok(Some(mode)), Ok(version)) = (mode, session.version()) else { return false };
    let dialect = Dialect::new(version).with_sql_mode(&mode);
    if sql.len() > LONGEST || beyond_reading(sql, dialect).is_some() {
        return false;
    }
    for table in tables {
        match session.query_with(VIEW, (&table.database, &table.table)).await {
            Ok(rows) if rows.is_empty() => {}
            _ => return false,
        }
    }
    true
}

/// Whether a statement writes so few rows that one transaction will do, however many it reads.
async fn writes_few(session: &mut Session, analysis: &Analysis, tables: &[TableName], limit: Duration) -> bool {
    let Some(query) = written_rows(&analysis.source.sql, analysis.dialect) else { return false };
    if !only_reads(session, &query, tables).await {
        return false;
    }
    let one_too_many = format!("({query}) LIMIT 1 OFFSET {ONE_TRANSACTION}");
    session.ask(&one_too_many, limit).await.is_ok_and(|rows| rows.is_empty())
}

/// How many rows a DELETE would remove now. It is only shown, so a count that takes long is given up.
async fn count_deleted(
    session: &mut Session,
    analysis: &Analysis,
    tables: &[TableName],
    limit: Duration,
) -> Option<u64> {
    const PATIENCE: Duration = Duration::from_secs(2);
    let query = written_rows(&analysis.source.sql, analysis.dialect)?;
    if without_limit(&analysis.source.sql, analysis.dialect).is_some() || !only_reads(session, &query, tables).await {
        return None;
    }
    session.ask(&format!("SELECT COUNT(*) FROM ({query}) deleted"), limit.min(PATIENCE)).await.ok()?.scalar().ok()?
}

/// Marks the row changes that touch few enough rows for one transaction. If the server cannot tell, because the migration has yet
/// to create an object, the table's size decides.
pub(super) async fn count_rows(
    connector: &Connector,
    node: &Node,
    analyses: &mut [Analysis],
    most: u64,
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
        analysis.backfill.few = looks_at_few(session, &analysis.source.sql, &tables, most).await
            || analysis.backfill.rows.as_ref().is_some_and(|rows| rows.parts.is_none())
                && writes_few(session, analysis, &tables, limit).await;
        if let Some(deletion) = analysis.backfill.deletes.take() {
            let rows = count_deleted(session, analysis, &tables, limit).await;
            analysis.backfill.deletes = Some(Deletion { rows, ..deletion });
        }
    }
    if let Some(session) = session {
        session.close().await;
    }
}
