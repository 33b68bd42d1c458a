//! The rows that a row change is about to touch, as the earlier statements have left them. They decide whether it runs
//! whole, and how its chunks are cut.

use std::time::Duration;

use tokio::time::sleep;

use super::chunk_size::ChunkSize;
use super::ranges::{Key, Ranges, estimated_rows};
use super::walk::KeyWalk;
use super::{FEW, scan};
use crate::cluster::facts::busy::MANY_TRANSACTIONS;
use crate::cluster::facts::{Tables, tables};
use crate::cluster::{ClusterError, server_only};
use crate::dml::Chunks;
use crate::engine::apply::context::Context;
use crate::engine::apply::session::connection::MigrationSession;
use crate::engine::planner::{children_of_row, rows_examined};
use crate::plan::{ChunkTime, Deletion, ONE_CHUNK, ONE_TRANSACTION, PlannedStatement, RowBytes};
use crate::sql::TableName;

/// The most rows that a statement may look at and still count as a lookup.
const LOOKUP: u64 = 100;
/// For how long the cluster is watched for the writes of others, and how many the run's journal may make meanwhile.
const SAMPLE: (Duration, u64) = (Duration::from_millis(150), 2);

pub(super) struct Scope<'a> {
    pub(super) statement: &'a PlannedStatement,
    pub(super) parts: &'a Chunks,
    /// The rows that the server expects to look at.
    examined: u64,
    /// The most rows of one transaction, by their bytes and their cascades.
    whole_up_to: u64,
}

impl<'a> Scope<'a> {
    /// The session must have reached the statement.
    pub(super) async fn of(
        cx: &mut Context<'_>,
        open: &mut MigrationSession,
        statement: &'a PlannedStatement,
        parts: &'a Chunks,
    ) -> Result<Self, ClusterError> {
        let named = &statement.effect.tables;
        let examined = rows_examined(&mut open.session, &statement.execute, named).await.unwrap_or(u64::MAX);
        let mut most = statement.rows().and_then(|rows| rows.whole_up_to).unwrap_or(FEW);
        if (2..=ONE_TRANSACTION).contains(&examined) {
            let seen = tables(cx.nodes.writer_observer().await?, Tables::Named(named)).await?;
            most = RowBytes::of(seen.tables.values()).whole_up_to(most);
        }
        Ok(Self {
            statement,
            parts,
            examined,
            whole_up_to: most / statement.deletes.as_ref().map_or(1, Deletion::fan_out),
        })
    }

    pub(super) fn fits_one_write_set(&self) -> bool {
        self.examined <= self.whole_up_to
    }

    /// Whether one transaction would deadlock with clients, and chunks would not have to walk a large table for it.
    pub(super) async fn is_in_the_way(
        &self,
        cx: &mut Context<'_>,
        open: &mut MigrationSession,
    ) -> Result<bool, ClusterError> {
        let has_clients = self.examined > LOOKUP && scan::has_transactions(cx, self.parts, MANY_TRANSACTIONS).await?
            || self.examined > ONE_CHUNK && others_write(cx, &self.parts.table).await?;
        Ok(has_clients && (self.is_table_small(open).await? || self.own_condition(open).await?.is_some()))
    }

    async fn is_table_small(&self, open: &mut MigrationSession) -> Result<bool, ClusterError> {
        Ok(estimated_rows(&mut open.session, self.parts).await? <= 2 * self.whole_up_to.max(self.examined))
    }

    /// The statement's WHERE, if it means the same in a query on the walked table alone.
    async fn own_condition(&self, open: &mut MigrationSession) -> Result<Option<String>, ClusterError> {
        let Chunks { table, shown, condition: (from, to), .. } = self.parts;
        let condition = format!("({}\n)", &self.statement.execute[*from..*to]);
        if from == to || shown.is_some() || !(open.reads_utf8() || condition.is_ascii()) {
            return Ok(None);
        }
        let tried = open.session.query(&format!("EXPLAIN SELECT 1 FROM {} WHERE {condition}", table.quoted())).await;
        Ok(server_only(tried)?.map(|_| condition))
    }

    /// The walk of the statement's chunks over the keys `after` one, up to the `last`.
    pub(super) async fn walk(
        &self,
        cx: &mut Context<'_>,
        open: &mut MigrationSession,
        (after, last): (Option<Key>, Key),
    ) -> Result<KeyWalk<'a>, ClusterError> {
        let mut size = ChunkSize::new(ChunkTime::new(cx.plan.policy.max_stall, open.session.round_trip()));
        let mut ranges = Ranges::of(&mut open.session, self.parts).await?;
        if self.examined <= ONE_TRANSACTION && !self.is_table_small(open).await? {
            ranges.only = self.own_condition(open).await?;
        }
        if ranges.only.is_none() && self.statement.deletes.is_some() {
            let observer = cx.nodes.writer_observer().await?;
            ranges.children = server_only(Box::pin(children_of_row(observer, &self.parts.table)).await)?.flatten();
        }
        if ranges.children.is_none() {
            size.limit(self.whole_up_to);
        }
        Ok(KeyWalk::new(ranges, size, after, last))
    }
}

/// Whether the table was written just now, on any node, and the cluster goes on committing while the run does not.
async fn others_write(cx: &mut Context<'_>, table: &TableName) -> Result<bool, ClusterError> {
    const JUST_WRITTEN: &str = "SELECT 1 FROM information_schema.tables WHERE table_schema = ? AND table_name = ? AND \
                                update_time >= NOW() - INTERVAL 2 SECOND";
    if cx.nodes.writer_observer().await?.query_with(JUST_WRITTEN, (&table.database, &table.table)).await?.is_empty() {
        return Ok(false);
    }
    let before = cx.nodes.last_committed(cx.nodes.writer).await?;
    sleep(SAMPLE.0).await;
    Ok(cx.nodes.last_committed(cx.nodes.writer).await? > before + SAMPLE.1)
}
