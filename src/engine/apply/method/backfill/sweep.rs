//! An UPDATE that changes only the rows that are not as it wants them, over the whole table. It keeps a shadow column in step.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::chunk_size::rest;
use super::chunks::{last_key, part_end};
use super::throttle::wait_for_room;
use super::{FEW as FEW_ROWS, TRIES, is_too_large, lost};
use crate::cluster::{ClusterError, Session};
use crate::dml::Chunks;
use crate::engine::apply::context::Context;
use crate::engine::apply::session::connection::MigrationSession;
use crate::engine::apply::step::checkpoint::between_chunks;
use crate::engine::planner::looks_at_few;
use crate::plan::{PlannedStatement, Sweep};

/// Rows that are asked about in one piece where hardly one of them changes: the first piece, the fewest and the most.
const ASKED: [u64; 3] = [500, 50, 20_000];
/// How long such a piece may take: it locks each row for a moment.
const ASKED_FOR: Duration = Duration::from_millis(20);
/// The most rows that such a piece may change. The rows that clients have added meanwhile come one after the other: 7,000 of them in one
/// write set stopped all writes for 86 ms (10.11.19).
const CHANGED: u64 = 250;

/// Runs it over the whole table, again and again, until hardly a row is left to change. How many were changed.
pub(crate) async fn until_few(
    cx: &mut Context<'_>,
    again: &Sweep,
    statement: &PlannedStatement,
) -> Result<u64, ClusterError> {
    /// So few are written in a moment.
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
        // Where a trigger changes each row again there is no end.
        if round <= FEW || round >= before {
            break;
        }
        before = round;
    }
    session.close().await;
    Ok(changed)
}

/// Once over the whole table, and over the rows that come after its last key meanwhile. Parts are large where hardly a row of them
/// changes.
async fn over_all(cx: &mut Context<'_>, session: &mut Session, sql: &str, parts: &Chunks) -> Result<u64, ClusterError> {
    let (mut upto, mut changed, mut size, mut attempt) = (None::<Vec<String>>, 0, ASKED[0], 0);
    let mut looked = Instant::now();
    while let Some(last) = last_key(session, parts).await? {
        let mut count = 0;
        while upto.as_ref() != Some(&last) {
            let end = part_end(session, parts, upto.as_deref(), &last, size).await?;
            let began = Instant::now();
            let sql = parts.statement(sql, upto.as_deref(), &end);
            let rows = match few(session, &sql, size).await {
                Ok(Some(rows)) => rows,
                Ok(None) => {
                    size = CHANGED;
                    continue;
                }
                Err(error) if lost(&error) && attempt < TRIES => {
                    attempt += 1;
                    size = (size / 2).max(ASKED[1]);
                    sleep(Duration::from_millis(10) * attempt).await;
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
                (size / 2).max(ASKED[0])
            } else {
                (size * 2).min(ASKED[2])
            };
            (changed, count, attempt, upto) = (changed + rows, count + 1, 0, Some(end));
            if rows > 0 {
                sleep(rest(took)).await;
            }
            wait_for_room(&mut cx.nodes, &mut looked).await;
            between_chunks(cx, Some(session)).await;
        }
        // Hardly a row comes while one part runs.
        if count <= 1 {
            break;
        }
    }
    Ok(changed)
}

/// Runs a statement, again where it loses against clients.
async fn tried(session: &mut Session, sql: &str) -> Result<u64, ClusterError> {
    let mut attempt = 0;
    loop {
        match session.execute(sql, None).await {
            Err(error) if lost(&error) && attempt < TRIES => {
                attempt += 1;
                sleep(Duration::from_millis(10) * attempt).await;
            }
            done => return Ok(done?.affected_rows),
        }
    }
}

/// Runs a statement on a part of so many rows, and says how many of them it changed. `None` where these would be too many for one write set:
/// then it has changed nothing.
async fn few(session: &mut Session, sql: &str, size: u64) -> Result<Option<u64>, ClusterError> {
    session.query("START TRANSACTION").await?;
    let rows = session.execute(sql, None).await?.affected_rows;
    let few = rows <= CHANGED || size <= CHANGED;
    session.query(if few { "COMMIT" } else { "ROLLBACK" }).await?;
    Ok(few.then_some(rows))
}
