//! Repeats a backfill on just the rows that clients wrote since it ran. Triggers (`write_watch`) have recorded their keys.

pub(crate) mod recompute;

use std::collections::BTreeMap;

use super::backfill::ranges::{Key, estimated_rows, keys};
use super::backfill::throttle::Throttle;
use super::backfill::{Retries, begin_sql, commit, is_lock_conflict, is_too_large};
use super::context::Context;
use super::context::fence::Fence;
use super::context::migration_session::{MigrationSession, TEXT_NOT_JOURNALED};
use crate::cluster::ClusterError;
use crate::plan::{PlannedStatement, Replay, WRITTEN_KEYS_TABLE, Watch};
use crate::sql::quote_name;

/// How many rows one replay transaction handles.
const BATCH: usize = 100;
/// How many records are read at once. A row is replayed once for all of its records among them.
const RECORDS_PER_READ: usize = 2000;

/// A row's key, and the ids of its records.
type Recorded = (Key, Vec<u64>);

/// Replays a watch's backfill on the client writes recorded so far, and returns their number. Without a backfill, only counts.
pub(crate) async fn replay_recorded_writes(cx: &mut Context<'_>, watch: &Watch) -> Result<u64, ClusterError> {
    let table = format!("{}.{WRITTEN_KEYS_TABLE}", cx.run.writer.database());
    // Without the hint a DELETE may scan the table. That would wait for each new record, and might never reach the last.
    let records = format!("{table} FORCE INDEX (PRIMARY) WHERE watch = '{}'", watch.name);
    let sql = format!("SET STATEMENT wsrep_sync_wait = 1 FOR SELECT COUNT(*), IFNULL(MAX(id), 0) FROM {records}");
    let found = cx.nodes.writer_observer().await?.query(&sql).await?;
    let Some(found) = found.first() else { return Ok(0) };
    let (count, last): (u64, u64) = (found.get(0)?, found.get(1)?);
    // Writes that no fence rejects go on adding records, and need not commit in the order of their ids.
    let records = format!("{records} AND id <= {last}");
    let replay = watch.replay.as_ref().filter(|_| count > 0);
    let Some((replay, statement)) = replay.and_then(|replay| Some((replay, cx.plan.statement(replay.statement)?)))
    else {
        return Ok(count);
    };
    if replay.updates.iter().any(|update| update.sql.is_empty()) {
        return Err(ClusterError::Unsupported(TEXT_NOT_JOURNALED.to_owned()));
    }
    let mut open = MigrationSession::open_separate(&cx.nodes, cx.plan, statement).await?;
    // The server looks the keys up only if they are few of the table's. A scan would wait for every client's row.
    let most = match replay.updates.first() {
        Some(update) => BATCH.min(estimated_rows(&mut open.session, &update.parts).await? as usize / 10),
        None => BATCH,
    };
    let mut replayer =
        Replayer { open, replay, statement, table: &table, records: &records, throttle: Throttle::new() };
    let ended = replayer.replay_all(cx, most.max(1)).await;
    replayer.open.session.close().await;
    ended
}

struct Replayer<'a> {
    open: MigrationSession,
    replay: &'a Replay,
    statement: &'a PlannedStatement,
    /// The quoted table of the records, and the same with the condition for those that are due.
    table: &'a str,
    records: &'a str,
    throttle: Throttle,
}

impl Replayer<'_> {
    /// Returns the number of records.
    async fn replay_all(&mut self, cx: &mut Context<'_>, most: usize) -> Result<u64, ClusterError> {
        let mut done = 0;
        loop {
            let page = self
                .open
                .session
                .query(&format!("SELECT id, row_key FROM {} ORDER BY id LIMIT {RECORDS_PER_READ}", self.records))
                .await?;
            let (mut by_key, mut count) = (BTreeMap::<Key, Vec<u64>>::new(), 0);
            for row in page.iter() {
                by_key.entry(recorded_key(&row.get::<String>(1)?)?).or_default().push(row.get(0)?);
                count += 1;
            }
            // A row that clients write again and again would make each batch lose its conflict.
            let (hot, cold): (Vec<Recorded>, _) = by_key.into_iter().partition(|(_, ids)| ids.len() > 2);
            self.in_batches(cx, &cold, most).await?;
            self.in_batches(cx, &hot, most).await?;
            done += count as u64;
            if count < RECORDS_PER_READ {
                return Ok(done);
            }
        }
    }

    async fn in_batches(
        &mut self,
        cx: &mut Context<'_>,
        mut rows: &[Recorded],
        most: usize,
    ) -> Result<(), ClusterError> {
        let (mut size, mut retries) = (most, Retries::default());
        while !rows.is_empty() {
            let (batch, rest) = rows.split_at(size.min(rows.len()));
            match self.batch(&cx.watcher.fence, batch).await {
                Ok(()) => (rows, size, retries) = (rest, most.min(2 * size), Retries::default()),
                Err(error) if (is_lock_conflict(&error) || is_too_large(&error)) && retries.are_left() => {
                    self.open.session.roll_back().await?;
                    size = batch.len().div_ceil(2);
                    retries.back_off().await;
                }
                Err(error) => return Err(error),
            }
            self.throttle.wait_for_nodes(cx).await;
        }
        Ok(())
    }

    /// Replays the backfill on these rows and deletes their records, in one transaction.
    async fn batch(&mut self, fence: &Fence, rows: &[Recorded]) -> Result<(), ClusterError> {
        let Self { open, replay, statement, table, records, .. } = self;
        let Some(parts) = replay.updates.first().map(|update| &update.parts) else { return Ok(()) };
        let written = Vec::from_iter(rows.iter().map(|(key, _)| key.clone()));
        let ids = Vec::from_iter(rows.iter().flat_map(|(_, ids)| ids).map(u64::to_string));
        open.session.query_all(&begin_sql(statement, true, "START TRANSACTION")).await?;
        // The records go first, so that the rows of clients are locked only briefly. A list of 1,000 would become a subquery.
        for ids in ids.chunks(500) {
            open.session.query(&format!("DELETE {table} FROM {records} AND id IN ({})", ids.join(", "))).await?;
        }
        let is_null = replay
            .where_null
            .as_ref()
            .map_or_else(String::new, |column| format!(" AND {} IS NULL", quote_name(column)));
        let there =
            keys(&mut open.session, parts, &format!("WHERE {}{is_null} FOR UPDATE", parts.one_of(None, &written)))
                .await?;
        backfill_rows(open, replay, &written, &there).await?;
        commit(fence, &mut open.session).await
    }
}

/// Runs the backfill on the rows that are `there`, after deleting the copies of all that were `written`.
pub(super) async fn backfill_rows(
    open: &mut MigrationSession,
    replay: &Replay,
    written: &[Key],
    there: &[Key],
) -> Result<(), ClusterError> {
    if let Some(copies) = &replay.copies {
        let sql = format!("DELETE FROM {} WHERE {}", copies.table.quoted(), copies.one_of(None, written));
        open.session.execute(&sql, None).await?;
    }
    for update in replay.updates.iter().filter(|_| !there.is_empty()) {
        open.execute_narrowed(&update.sql, &update.parts.statement_on(&update.sql, there), false).await?;
    }
    Ok(())
}

/// A trigger records no key if it finds one of its columns gone.
fn recorded_key(record: &str) -> Result<Key, ClusterError> {
    match serde_json::from_str::<Key>(record) {
        Ok(key) if !key.is_empty() => Ok(key),
        Ok(_) => Err(ClusterError::Unsupported(
            "A client has written a row while the table lacked a column of the backfill, so that row is unknown. End the run \
             with `schema abort`, and run the backfill again."
                .to_owned(),
        )),
        Err(error) => Err(ClusterError::Unsupported(format!("A recorded key cannot be read: {error}."))),
    }
}
