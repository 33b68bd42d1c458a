//! A sweep is a whole-table UPDATE that changes only the rows that are still out of date. It brings a shadow column up to date.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::chunk_size::rest;
use super::ranges::{Ranges, last_key};
use super::throttle::wait_for_room;
use super::{FEW as FEW_ROWS, Retries, is_too_large};
use crate::cluster::{ClusterError, Session};
use crate::dml::Chunks;
use crate::engine::apply::context::Context;
use crate::engine::apply::session::connection::MigrationSession;
use crate::engine::apply::step::checkpoint::between_chunks;
use crate::engine::planner::looks_at_few;
use crate::plan::{PlannedStatement, Sweep};

/// The first, minimum and maximum number of rows in a chunk of a sweep, where few of them change.
const ASKED: [u64; 3] = [500, 50, 20_000];
/// The target time for a chunk of a sweep, which briefly locks each row that it reads.
const ASKED_FOR: Duration = Duration::from_millis(20);
/// The most rows that a chunk of a sweep may change. Rows that clients have added meanwhile are adjacent: 7,000 of them in one
/// write set stopped all writes for 86 ms (10.11.19).
const CHANGED: u64 = 250;

/// Repeats the UPDATE over the whole table until a round changes hardly any rows. Returns the total of changed rows.
pub(crate) async fn until_few(
    cx: &mut Context<'_>,
    again: &Sweep,
    statement: &PlannedStatement,
) -> Result<u64, ClusterError> {
    /// A round that changes at most this many rows is the last: the sweep has caught up with the clients.
    const FEW: u64 = 20;
    const ROUNDS: usize = 10;
    let mut session = MigrationSession::beside(cx, statement).await?.session;
    session.query("SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED").await?;
    let parts = match &again.parts {
        Some(parts) if !looks_at_few(&mut session, &again.sql, &statement.effect.tables, FEW_ROWS).await => Some(parts),
        _ => None,
    };
    let (mut changed, mut before) = (0, u64::MAX);
    for _ in 0..ROUNDS {
        let round = match parts {
            Some(parts) => over_all(cx, &mut session, &again.sql, parts).await?,
            None => match (tried(&mut session, &again.sql).await, &again.parts) {
                (Err(error), Some(parts)) if is_too_large(&error) => {
                    over_all(cx, &mut session, &again.sql, parts).await?
                }
                (changed, _) => changed?,
            },
        };
        changed += round;
        // Also stop when rounds no longer shrink: a trigger that changes each row again would keep this going for ever.
        if round <= FEW || round >= before {
            break;
        }
        before = round;
    }
    session.close().await;
    Ok(changed)
}

/// Runs the UPDATE once over the table in chunks, including rows appended meanwhile. Chunks grow while few of their rows change.
async fn over_all(cx: &mut Context<'_>, session: &mut Session, sql: &str, parts: &Chunks) -> Result<u64, ClusterError> {
    let (mut upto, mut changed, mut size, mut retries) = (None::<Vec<String>>, 0, ASKED[0], Retries::default());
    let mut looked = Instant::now();
    let ranges = Ranges::of(session, parts).await?;
    while let Some(last) = last_key(session, parts).await? {
        let mut count = 0;
        while upto.as_ref() != Some(&last) {
            let end = ranges.end(session, upto.as_deref(), Some(&last), size).await?.unwrap_or_else(|| last.clone());
            let began = Instant::now();
            let sql = parts.statement(sql, upto.as_deref(), &end);
            let rows = match few(session, &sql, size).await {
                Ok(Some(rows)) => rows,
                Ok(None) => {
                    size = CHANGED;
                    continue;
                }
                Err(error) if retries.allow(&error) => {
                    size = (size / 2).max(ASKED[1]);
                    retries.back_off().await;
                    continue;
                }
                Err(error) if is_too_large(&error) && size > 1 => {
                    session.query("ROLLBACK").await?;
                    size /= 2;
                    continue;
                }
                Err(error) => return Err(error),
            };
            let took = began.elapsed();
            size = if rows * 2 > CHANGED {
                CHANGED
            } else if took > ASKED_FOR {
                (size / 2).max(ASKED[1])
            } else {
                (size * 2).min(ASKED[2])
            };
            (changed, count, retries, upto) = (changed + rows, count + 1, Retries::default(), Some(end));
            if rows > 0 {
                sleep(rest(took)).await;
            }
            wait_for_room(&mut cx.nodes, &mut looked).await;
            between_chunks(cx, Some(session)).await;
        }
        // This pass needed only one chunk, so hardly any rows were appended meanwhile.
        if count <= 1 {
            break;
        }
    }
    Ok(changed)
}

/// Runs a statement, retrying on lock conflicts with clients. Returns the affected rows.
pub(crate) async fn tried(session: &mut Session, sql: &str) -> Result<u64, ClusterError> {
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

/// Runs a chunk over `size` rows and returns how many changed. Rolls back and returns `None` if that exceeds [`CHANGED`].
async fn few(session: &mut Session, sql: &str, size: u64) -> Result<Option<u64>, ClusterError> {
    session.query("START TRANSACTION").await?;
    let rows = session.execute(sql, None).await?.affected_rows;
    let few = rows <= CHANGED || size <= CHANGED;
    session.query(if few { "COMMIT" } else { "ROLLBACK" }).await?;
    Ok(few.then_some(rows))
}
