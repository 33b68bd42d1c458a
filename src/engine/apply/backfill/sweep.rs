//! A sweep is a whole-table UPDATE that changes only the rows that are still out of date. It brings a shadow column up to date.

use tokio::time::Instant;

use super::chunk_size::ChunkSize;
use super::ranges::{Ranges, last_key};
use super::throttle::Throttle;
use super::walk::KeyWalk;
use super::{DEFAULT_MAX_UNCHUNKED_ROWS, Retries, is_too_large};
use crate::cluster::{ClusterError, Session};
use crate::dml::Chunks;
use crate::engine::apply::context::Context;
use crate::engine::apply::context::migration_session::MigrationSession;
use crate::engine::planner::rows_examined;
use crate::plan::{ChunkTime, PlannedStatement, Sweep};

/// The most rows that a chunk of a sweep may change. Rows that clients have added meanwhile are adjacent: 7,000 of them in one
/// write set stopped all writes for 86 ms (10.11.19).
const MAX_CHANGED_PER_CHUNK: u64 = 250;

/// Repeats the UPDATE over the whole table until a round changes hardly any rows. Returns the total of changed rows.
pub(crate) async fn sweep_until_caught_up(
    cx: &mut Context<'_>,
    again: &Sweep,
    statement: &PlannedStatement,
) -> Result<u64, ClusterError> {
    /// A round that changes at most this many rows is the last: the sweep has caught up with the clients.
    const CAUGHT_UP_ROWS: u64 = 20;
    const ROUNDS: usize = 10;
    let mut session = MigrationSession::open_separate(&cx.nodes, cx.plan, statement).await?.session;
    session.query("SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED").await?;
    let parts = match &again.parts {
        Some(parts)
            if rows_examined(&mut session, (&again.sql, cx.plan.dialect()), &statement.effect.tables)
                .await
                .is_none_or(|rows| rows > DEFAULT_MAX_UNCHUNKED_ROWS) =>
        {
            Some(parts)
        }
        _ => None,
    };
    let (mut changed, mut before) = (0, u64::MAX);
    for _ in 0..ROUNDS {
        let round = match parts {
            Some(parts) => sweep_once(cx, &mut session, &again.sql, parts).await?,
            None => match (run_with_retries(&mut session, &again.sql).await, &again.parts) {
                (Err(error), Some(parts)) if is_too_large(&error) => {
                    sweep_once(cx, &mut session, &again.sql, parts).await?
                }
                (changed, _) => changed?,
            },
        };
        changed += round;
        // Also stop when rounds no longer shrink: a trigger that changes each row again would keep this going for ever.
        if round <= CAUGHT_UP_ROWS || round >= before {
            break;
        }
        before = round;
    }
    session.close().await;
    Ok(changed)
}

/// Runs the UPDATE once over the table in chunks, including rows appended meanwhile. Chunks grow while few of their rows change.
async fn sweep_once(
    cx: &mut Context<'_>,
    session: &mut Session,
    sql: &str,
    parts: &Chunks,
) -> Result<u64, ClusterError> {
    let (mut changed, mut throttle) = (0, Throttle::new());
    let size = ChunkSize::new(ChunkTime::new(cx.plan.policy.max_stall, session.round_trip()));
    let mut walk = KeyWalk::new(Ranges::of(session, parts).await?, size, None, Vec::new());
    while let Some(last) = last_key(session, parts).await? {
        let mut count = 0;
        walk.last = last;
        while !walk.is_done() {
            let end = walk.next_end(session).await?;
            let began = Instant::now();
            match run_chunk_if_few_change(session, &parts.statement(sql, walk.last_done_key(), &end), walk.size.size())
                .await
            {
                Ok(Some(rows)) => {
                    match rows * 2 > MAX_CHANGED_PER_CHUNK {
                        true => walk.size.shrink_to(MAX_CHANGED_PER_CHUNK),
                        false => walk.adapt_to_work(began.elapsed().saturating_sub(3 * session.round_trip())),
                    }
                    walk.advance_to(end);
                    (changed, count) = (changed + rows, count + 1);
                    throttle.wait(cx, session).await;
                }
                Ok(None) => walk.size.shrink_to(MAX_CHANGED_PER_CHUNK),
                Err(error) => walk.recover(session, walk.size.size(), error).await?,
            }
        }
        // This pass needed only one chunk, so hardly any rows were appended meanwhile.
        if count <= 1 {
            break;
        }
    }
    Ok(changed)
}

/// Runs a statement, retrying on lock conflicts with clients. Returns the affected rows.
pub(crate) async fn run_with_retries(session: &mut Session, sql: &str) -> Result<u64, ClusterError> {
    let mut retries = Retries::default();
    loop {
        match session.execute(sql, None).await {
            Err(error) if retries.allow(&error) => {
                retries.back_off().await;
            }
            done => return Ok(done?.affected_rows),
        }
    }
}

/// Runs a chunk over `size` rows and returns how many changed. Rolls back and returns `None` if that exceeds [`MAX_CHANGED_PER_CHUNK`].
async fn run_chunk_if_few_change(session: &mut Session, sql: &str, size: u64) -> Result<Option<u64>, ClusterError> {
    session.query("START TRANSACTION").await?;
    let rows = session.execute(sql, None).await?.affected_rows;
    if rows > MAX_CHANGED_PER_CHUNK && size > MAX_CHANGED_PER_CHUNK {
        return session.roll_back().await.map(|()| None);
    }
    session.query("COMMIT").await.map(|_| Some(rows))
}
