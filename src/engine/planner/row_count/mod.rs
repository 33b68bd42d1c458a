//! How many rows a row change touches, as the server expects it. That decides between one transaction and chunks.

mod cascades;
mod chunk_objections;

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

pub(in crate::engine) use cascades::child_count_sql;
pub(in crate::engine) use chunk_objections::ChunkCandidate;

use crate::cluster::facts::row_history;
use crate::cluster::{ClusterError, Connector, Node, Session, quote_name};
use crate::dml::DeleteHistory;
use crate::dml::{Chunks, Head, MatchedRows, Selection, written_rows_query};
use crate::engine::scratch::session::{self, only_reads};
use crate::plan::facts::{TableFacts, TableName};
use crate::plan::{Analysis, Deletion, MAX_ROWS_PER_TRANSACTION, RowBytes, StatementRole, max_unchunked_rows};
use crate::sql::Dialect;

/// A count that takes longer is given up.
pub(crate) const COUNT_TIMEOUT: Duration = Duration::from_secs(2);
/// A statement of a transaction that examines more rows is counted, because the estimates of many would add up to too much.
const UNCOUNTED_ROWS: u64 = 100;

/// How many rows EXPLAIN expects a row change to examine. EXPLAIN evaluates functions, also those in views, so it is not asked
/// if one could have side effects. Nor is it asked about a row that is named by the key of its `chunks`.
pub(crate) async fn rows_examined(
    session: &mut Session,
    (sql, dialect): (&str, Dialect),
    tables: &[TableName],
    chunks: Option<&Chunks>,
) -> Option<u64> {
    let is_lookup = |chunks: &Chunks| Selection::of(sql, dialect).is_some_and(|it| it.finds_one_row(&chunks.key));
    if chunks.filter(|chunks| tables == std::slice::from_ref(&chunks.table)).is_some_and(is_lookup) {
        return Some(1);
    }
    if !only_reads(session, sql, tables).await {
        return None;
    }
    let plan = match session.one(&format!("EXPLAIN {sql}"), session::TRIAL_STATEMENT_TIMEOUT).await {
        Ok(plan) => plan,
        // An account that only reads may not explain a change, but it may explain the search for its rows.
        Err(_) => session
            .one(&format!("EXPLAIN {}", written_rows_query(sql, dialect)?), session::TRIAL_STATEMENT_TIMEOUT)
            .await
            .ok()?,
    };
    let mut by_query = BTreeMap::new();
    for step in plan.iter() {
        let remark = step.get::<Option<String>>("Extra").ok().flatten();
        let finds_none = remark.is_some_and(|it| it.contains("const table"));
        let Some(rows) = step.get::<Option<u64>>("rows").ok().flatten().or(finds_none.then_some(1)) else { continue };
        // A table that is joined is looked at for each row of the one before it. A subquery multiplies no rows.
        let all: &mut u64 = by_query.entry(step.get::<Option<u64>>("id").ok().flatten()).or_insert(1);
        *all = all.saturating_mul(rows.max(1));
    }
    by_query.into_values().reduce(u64::saturating_add)
}

/// How many rows a statement finds in a table, and the bytes of their long values if they are to be `weighed`.
pub(crate) async fn count_matched(
    session: &mut Session,
    matched: &MatchedRows,
    weighed: bool,
    tables: &[TableName],
    patience: Duration,
) -> Result<Option<(u64, u64)>, ClusterError> {
    let query = matched.count_query(weighed);
    if !only_reads(session, &query, tables).await {
        return Ok(None);
    }
    session.ask(&query, patience).await?.first().map(|row| Ok((row.get(0)?, row.get(1)?))).transpose()
}

/// The rows that a statement writes, however many it reads, if they are at `most` so many.
pub(crate) async fn rows_written_if_few(
    session: &mut Session,
    (sql, dialect): (&str, Dialect),
    tables: &[TableName],
    most: u64,
    limit: Duration,
) -> Option<u64> {
    let query = written_rows_query(sql, dialect)?;
    if !only_reads(session, &query, tables).await {
        return None;
    }
    let beyond = session.ask(&format!("({query}) LIMIT 1 OFFSET {most}"), limit).await.ok()?;
    if !beyond.is_empty() {
        return None;
    }
    Some(session.query("SELECT FOUND_ROWS()").await.ok()?.scalar().ok()?.unwrap_or(0))
}

/// Counts the rows of one statement after another.
struct Counter<'a> {
    sizes: &'a BTreeMap<TableName, TableFacts>,
    max_stall: Duration,
    /// The time limit of a row check.
    limit: Duration,
}

impl Counter<'_> {
    fn patience(&self) -> Duration {
        self.limit.min(COUNT_TIMEOUT)
    }

    /// `is_fed`: an earlier statement stores rows or values in one of its tables, so today's matches say nothing.
    async fn count(&self, session: &mut Session, analysis: &mut Analysis, is_fed: bool) {
        let tables =
            Vec::from_iter(BTreeSet::from_iter(analysis.effect.tables.iter().chain(&analysis.mentions).cloned()));
        let (facts, sql) = (&analysis.backfill, (&*analysis.source.sql, analysis.dialect));
        let targets = facts.targets.max(1);
        let chunks = facts.rows.as_ref().and_then(|rows| rows.chunks.as_ref());
        let has_chunks = chunks.is_some();
        let row = RowBytes::of(analysis.data.weighs.iter().flatten().filter_map(|table| self.sizes.get(table)));
        let examined = rows_examined(session, sql, &tables, chunks).await.map(|rows| rows.saturating_mul(targets));

        let is_undecided = !has_chunks || examined.is_some_and(|rows| (2..=MAX_ROWS_PER_TRANSACTION).contains(&rows));
        let weighed = is_undecided && row.may_hide_long_rows() && facts.matched.iter().any(MatchedRows::may_be_long);
        let mut counts = Vec::new();
        if weighed || facts.deletes.is_some() || targets > 1 {
            for matched in &facts.matched {
                counts.push(count_matched(session, matched, weighed, &tables, self.patience()).await.ok().flatten());
            }
        }
        let (rows, bytes) = counts.iter().flatten().fold((0, 0), |all, one| (all.0 + one.0, all.1 + one.1));
        let is_counted = !counts.is_empty() && !counts.contains(&None);

        let row_bytes = bytes / rows.max(1);
        let row = row.at_least(row_bytes);
        let (most, large_above) =
            (row.max_unchunked_rows(max_unchunked_rows(self.max_stall)), row.max_rows_without_consent(self.max_stall));
        let mut few = examined.filter(|rows| *rows <= most);
        // The rows that match decide, and not those that are examined. Where chunks need no question, the run can still count them.
        let is_left_to_run =
            facts.rows.as_ref().is_some_and(|rows| (is_fed || rows.needs_session) && rows.chunks_freely());
        if few.is_none() && has_chunks && !is_left_to_run {
            few = rows_written_if_few(session, sql, &tables, most, self.patience()).await;
        } else if few > Some(UNCOUNTED_ROWS) && facts.rows.as_ref().is_some_and(|rows| rows.transaction.is_some()) {
            let written = rows_written_if_few(session, sql, &tables, most, self.patience()).await;
            few = written.map(|rows| rows * targets).or(few);
        }
        if !has_chunks && is_counted && (few.is_none() || rows > most) {
            few = Some(rows).filter(|rows| *rows <= large_above);
        } else if !has_chunks && few.is_none() {
            let written = rows_written_if_few(session, sql, &tables, large_above / targets, self.limit).await;
            few = written.map(|rows| rows * targets);
        }
        let expected = few.or(examined.map(|rows| rows.min(self.most_changed(analysis))));
        let mut is_few = few.is_some();

        if let Some(mut deletion) = analysis.backfill.deletes.take() {
            let counted = Vec::from_iter(analysis.backfill.matched.iter().zip(counts));
            let mut is_known = true;
            for other in &mut deletion.others {
                is_known &= self.count_deleted(session, other, &counted).await.is_ok();
            }
            is_known &= self.count_deleted(session, &mut deletion, &counted).await.is_ok();
            is_few &= is_known && (!has_chunks || deletion.min_cascaded_rows(false) <= Some(most));
            if is_fed {
                deletion.forget_counts();
            }
            analysis.backfill.deletes = Some(deletion);
        }
        (analysis.backfill.few, analysis.backfill.expected, analysis.backfill.row_bytes) =
            (is_few, expected, row_bytes);
    }

    /// DELETE HISTORY runs in steps of time, so its largest write set is that of the versions that ended together.
    async fn count_history(&self, session: &mut Session, analysis: &mut Analysis) {
        let statement = DeleteHistory::read(&analysis.source.sql, analysis.dialect);
        let (Some(statement), Some(table)) = (statement, analysis.effect.names.first()) else { return };
        let Some((all, together)) = row_history::count(session, table, statement, self.limit.as_secs_f64()).await
        else {
            return;
        };
        let largest =
            if analysis.backfill.rows.as_ref().is_some_and(|it| it.transaction.is_some()) { all } else { together };
        analysis.backfill.deletes.iter_mut().for_each(|deletion| deletion.rows = Some(all));
        (analysis.backfill.expected, analysis.backfill.few) = (Some(largest), largest <= MAX_ROWS_PER_TRANSACTION);
    }

    /// An UPDATE or DELETE changes no more rows than its tables have.
    fn most_changed(&self, analysis: &Analysis) -> u64 {
        let inserts = Head::read(&analysis.source.sql, analysis.dialect).is_none_or(|head| head.verb.inserts());
        let rows: Option<u64> = analysis.effect.names.iter().map(|table| self.sizes.get(table)?.rows).sum();
        if inserts { u64::MAX } else { rows.unwrap_or(u64::MAX) }
    }

    /// Notes what a DELETE would remove from one table now, and counts what it would remove from that table's children.
    async fn count_deleted(
        &self,
        session: &mut Session,
        deletion: &mut Deletion,
        counted: &[(&MatchedRows, Option<(u64, u64)>)],
    ) -> Result<(), ClusterError> {
        let own = counted.iter().find(|(matched, _)| matched.table == deletion.table);
        let (from, rows) = own.and_then(|(matched, count)| Some((&*matched.from, (*count)?.0))).unzip();
        deletion.rows = rows;
        if self.sizes.get(&deletion.table).is_some_and(|facts| !facts.referred_by.is_empty()) {
            let deadline = Instant::now() + self.patience();
            deletion.cascades = Box::pin(cascades::follow(session, deletion, from, deadline)).await?;
        }
        Ok(())
    }

    /// What the run would object to the chunks of a statement.
    async fn objection(&self, session: &mut Session, analysis: &Analysis) -> Option<String> {
        let (chunks, sql) =
            (analysis.backfill.rows.as_ref()?.chunks.as_ref()?, (&*analysis.source.sql, analysis.dialect));
        let candidate = ChunkCandidate::of(session, sql, &analysis.effect, chunks).await.ok()??;
        match candidate.cascades_into_source(session).await.ok()? {
            None => candidate.unique_handover_objection(session, self.patience()).await.ok()?,
            objection => objection,
        }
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
    let counter = Counter { sizes, max_stall, limit };
    let (mut database, mut changed, mut has_ddl) = (None, BTreeSet::new(), false);
    let mut fed = BTreeSet::new();
    for analysis in &mut analyses[..=last] {
        let Some(session) = session.as_mut().filter(|session| session.is_usable()) else { return };
        if let Some(name) = analysis.source.database.as_ref().filter(|name| database.as_ref() != Some(*name)) {
            // Ignore a database that does not exist yet: it has no rows to count.
            let _ = session.query(&format!("USE {}", quote_name(name))).await;
            database = Some(name.clone());
        }
        if analysis.role == StatementRole::Session {
            let _ = session::apply_set(
                session,
                &analysis.source.sql,
                analysis.dialect,
                analysis.source.database.as_deref(),
            )
            .await;
        }
        if is_wanted(analysis) && DeleteHistory::read(&analysis.source.sql, analysis.dialect).is_some() {
            Box::pin(counter.count_history(session, analysis)).await;
        } else if is_wanted(analysis) {
            let is_fed = analysis.effect.tables.iter().any(|table| fed.contains(table));
            Box::pin(counter.count(session, analysis, is_fed)).await;
            // Today's tables say nothing about those that an earlier statement has changed.
            if !analysis.backfill.few && !has_ddl && !analysis.effect.tables.iter().any(|table| changed.contains(table))
            {
                let objection = Box::pin(counter.objection(session, analysis)).await;
                analysis.backfill.whole = objection.or(analysis.backfill.whole.take());
            }
        }
        has_ddl |= analysis.role == StatementRole::Change;
        changed.extend(analysis.effect.names.iter().cloned());
        if analysis.role == StatementRole::Rows && analysis.backfill.deletes.is_none() {
            fed.extend(analysis.effect.names.iter().cloned());
        }
    }
    if let Some(session) = session {
        session.close().await;
    }
}
