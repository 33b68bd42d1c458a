//! The rows that a row change is about to touch, as the earlier statements have left them. They decide whether it runs
//! whole, and how its chunks are cut.

use super::chunk_size::ChunkSize;
use super::ranges::{Key, Ranges, estimated_rows};
use super::unit::Unit;
use super::walk::KeyWalk;
use super::{DEFAULT_MAX_UNCHUNKED_ROWS, dialect_of};
use crate::cluster::facts::{Tables, tables};
use crate::cluster::{ClusterError, ignore_server_error};
use crate::dml::{Chunks, MatchedRows};
use crate::engine::apply::context::Context;
use crate::engine::apply::context::migration_session::MigrationSession;
use crate::engine::apply::nodes::Nodes;
use crate::engine::planner::{COUNT_TIMEOUT, child_count_sql, count_matched, rows_examined, rows_written_if_few};
use crate::engine::scratch::session::TRIAL_STATEMENT_TIMEOUT;
use crate::engine::shadow_table::surroundings::definition;
use crate::plan::{ChunkTime, Deletion, MAX_ROWS_PER_TRANSACTION, Plan, PlannedStatement, RowBytes};
use crate::server_error;

pub(super) struct Scope<'a> {
    pub(super) statement: &'a PlannedStatement,
    pub(super) chunks: &'a Chunks,
    /// The INSERT .. SELECT that archives the rows of each chunk before the statement deletes them.
    pub(super) copied_first: Option<&'a PlannedStatement>,
    /// The rows that the server expects to look at.
    examined: u64,
    /// The most rows of one transaction, by their bytes and their cascades.
    whole_up_to: u64,
}

impl<'a> Scope<'a> {
    /// The session must have reached the unit. `None` if that cannot run in chunks.
    pub(super) async fn of(
        cx: &mut Context<'_>,
        open: &mut MigrationSession,
        unit: Unit<'a>,
    ) -> Result<Option<Self>, ClusterError> {
        let Some(chunks) = unit.divisible().and_then(|rows| rows.chunks.as_ref()) else { return Ok(None) };
        let (statement, copied_first, nodes, plan) = (unit.last, unit.copied_first(), &mut cx.nodes, cx.plan);
        open.use_database(statement.source.database.as_ref()).await?;
        let (named, sql) = (&statement.effect.tables, (&*statement.execute, dialect_of(plan, statement)));
        let explained = rows_examined(&mut open.session, sql, named, Some(chunks)).await;
        let mut examined = explained.unwrap_or(u64::MAX);
        let mut most = statement.rows().and_then(|rows| rows.whole_up_to).unwrap_or(DEFAULT_MAX_UNCHUNKED_ROWS);
        if explained > Some(1) {
            let seen = tables(nodes.writer_observer().await?, Tables::Named(named)).await?.tables;
            // An UPDATE or DELETE changes no more rows than its table has, whatever it joins.
            if statement.effect.names.contains(&chunks.table) {
                examined = examined.min(seen.get(&chunks.table).and_then(|facts| facts.rows).unwrap_or(u64::MAX));
            }
            if examined <= MAX_ROWS_PER_TRANSACTION {
                let row = RowBytes::of(seen.values());
                let bytes = if row.may_hide_long_rows() {
                    average_long_value_bytes(nodes, plan, open, statement, chunks).await?
                } else {
                    0
                };
                most = row.at_least(bytes).max_unchunked_rows(most);
            }
        }
        Ok(Some(Self {
            statement,
            chunks,
            copied_first,
            examined,
            whole_up_to: most / statement.deletes.as_ref().map_or(1, Deletion::fan_out),
        }))
    }

    /// The rows that match decide, if the server counts them soon enough.
    pub(super) async fn fits_one_write_set(&self, plan: &Plan, open: &mut MigrationSession) -> bool {
        let Self { statement, whole_up_to, .. } = *self;
        let sql = (&*statement.execute, dialect_of(plan, statement));
        self.examined <= whole_up_to
            || (open.reads_utf8() || statement.execute.is_ascii())
                && rows_written_if_few(&mut open.session, sql, &statement.effect.tables, whole_up_to, COUNT_TIMEOUT)
                    .await
                    .is_some()
    }

    async fn is_table_small(&self, open: &mut MigrationSession) -> Result<bool, ClusterError> {
        Ok(estimated_rows(&mut open.session, self.chunks).await? <= 2 * self.whole_up_to.max(self.examined))
    }

    /// The statement's WHERE, if it means the same in a query on the walked table alone.
    async fn own_condition(&self, open: &mut MigrationSession) -> Result<Option<String>, ClusterError> {
        let Chunks { table, shown, condition: (from, to), .. } = self.chunks;
        let condition = format!("({}\n)", &self.statement.execute[*from..*to]);
        if from == to || shown.is_some() || !(open.reads_utf8() || condition.is_ascii()) {
            return Ok(None);
        }
        let tried = open.session.query(&format!("EXPLAIN SELECT 1 FROM {} WHERE {condition}", table.quoted())).await;
        Ok(ignore_server_error(tried)?.map(|_| condition))
    }

    /// The walk of the statement's chunks over the keys `after` one, up to the `last`.
    pub(super) async fn walk(
        &self,
        nodes: &mut Nodes,
        plan: &Plan,
        open: &mut MigrationSession,
        (after, last): (Option<Key>, Key),
    ) -> Result<KeyWalk<'a>, ClusterError> {
        let mut size = ChunkSize::new(ChunkTime::new(plan.policy.max_stall, open.session.round_trip()));
        let mut ranges = Ranges::of(&mut open.session, self.chunks).await?;
        if self.examined <= MAX_ROWS_PER_TRANSACTION && !self.is_table_small(open).await? {
            ranges.only = self.own_condition(open).await?;
        }
        if ranges.only.is_none() && self.statement.deletes.is_some() {
            let observer = nodes.writer_observer().await?;
            ranges.children =
                ignore_server_error(Box::pin(child_count_sql(observer, &self.chunks.table)).await)?.flatten();
        }
        if ranges.children.is_none() {
            size.limit(self.whole_up_to);
        }
        Ok(KeyWalk::new(ranges, size, after, last))
    }
}

/// The average bytes of the long values in the rows that a statement finds. Rows that take long to weigh count as very long.
async fn average_long_value_bytes(
    nodes: &mut Nodes,
    plan: &Plan,
    open: &mut MigrationSession,
    statement: &PlannedStatement,
    chunks: &Chunks,
) -> Result<u64, ClusterError> {
    const VERY_LONG: u64 = 100_000;
    let table = definition(nodes.writer_observer().await?, &chunks.table).await?;
    let (aliases, dialect) = (Vec::from_iter(chunks.shown.as_deref()), dialect_of(plan, statement));
    let matched = MatchedRows::of(chunks.table.clone(), &table, &aliases, &statement.execute, dialect);
    let Some(matched) = matched.filter(MatchedRows::may_be_long) else { return Ok(0) };
    match count_matched(&mut open.session, &matched, true, &statement.effect.tables, TRIAL_STATEMENT_TIMEOUT).await {
        Err(error) if error.code() == Some(server_error::STATEMENT_TIMEOUT) => Ok(VERY_LONG),
        counted => Ok(ignore_server_error(counted)?.flatten().map_or(0, |(rows, bytes)| bytes / rows.max(1))),
    }
}
