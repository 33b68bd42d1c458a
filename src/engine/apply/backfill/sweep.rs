//! The last passes of an online DELETE, archiving, or fill of NULLs.
//!
//! While the chunks run, a client may move a row to a key that they have passed, or will not reach: by an UPDATE of the key, or by a
//! copy and a DELETE. So the statement runs again on the rows that match in one snapshot. If each of them is still there, none
//! has escaped, and the statement counts as run at the instant of that snapshot. Otherwise another pass follows.

use std::collections::BTreeSet;

use tokio::time::Instant;

use super::chunk::Divided;
use super::ranges::{Key, keys_in};
use super::retries::{Retries, is_lock_conflict};
use super::walk::without_lock_wait;
use super::{Count, OWN_WRITE_TIMEOUT, dialect_of, is_too_large, needs_session_state};
use crate::cluster::transaction::BEGIN_SQL;
use crate::cluster::{ClusterError, Outcome};
use crate::engine::apply::context::Context;
use crate::engine::apply::context::migration_session::MigrationSession;
use crate::engine::apply::step::standby_fence::{self, Need};

/// The most rows of one transaction.
const KEYS_PER_CHUNK: usize = 100;
/// After so many passes, a fence keeps the rows in their places, if a pass is brief.
const UNFENCED_PASSES: u32 = 5;
const MOST_PASSES: u32 = 20;

/// Runs the passes, and then marks the statement as done. `condition` is [`crate::plan::RowWork::sweep`].
pub(super) async fn run(
    cx: &mut Context<'_>,
    open: &mut MigrationSession,
    divided: &mut Divided<'_>,
    condition: &str,
    mut count: Count,
) -> Result<Count, ClusterError> {
    let statement = divided.statement;
    for pass in 1..=MOST_PASSES {
        let began = Instant::now();
        let keys = Vec::from_iter(matching_keys(cx, open, divided, condition).await?);
        let mut are_all_there = true;
        let (mut left, mut retries) = (Vec::from_iter(keys.chunks(KEYS_PER_CHUNK)), Retries::default());
        while let Some(keys) = left.pop() {
            match Box::pin(change_rows(cx, open, divided, condition, keys)).await {
                Ok((outcome, are_there)) => {
                    count.add(&outcome);
                    (are_all_there, retries) = (are_all_there && are_there, Retries::default());
                }
                Err(error) if keys.len() > 1 && (is_lock_conflict(&error) || is_too_large(&error)) => {
                    open.session.roll_back().await?;
                    left.extend(keys.chunks(keys.len().div_ceil(2)));
                }
                Err(error) if retries.allow(&error) => {
                    open.session.roll_back().await?;
                    retries.back_off().await;
                    left.push(keys);
                }
                Err(error) => return Err(error),
            }
        }
        if are_all_there {
            return finish(cx, open, divided, count).await;
        }
        let may_fence =
            began.elapsed() <= cx.plan.policy.max_stall && standby_fence::ask_about_triggers(cx, "").is_ok();
        if pass >= UNFENCED_PASSES && may_fence {
            Box::pin(standby_fence::raise(cx, statement, Need::Conflicts)).await?;
        }
    }
    Err(ClusterError::Unsupported(format!(
        "Clients keep moving or changing the rows that statement {} is to take, so some of them may be left. `schema resume` \
         looks for them again.",
        statement.index
    )))
}

async fn matching_keys(
    cx: &Context<'_>,
    open: &mut MigrationSession,
    divided: &Divided<'_>,
    condition: &str,
) -> Result<BTreeSet<Key>, ClusterError> {
    let Divided { statement, chunks, .. } = divided;
    let Some(query) = chunks.matching_keys_query(&statement.execute, dialect_of(cx.plan, statement), condition) else {
        return Err(ClusterError::Unsupported(format!(
            "The rows of statement {} cannot be selected.",
            statement.index
        )));
    };
    open.row_count = divided.row_count;
    Ok(keys_in(&open.select_narrowed(&statement.execute, &query, OWN_WRITE_TIMEOUT).await?)?.into_iter().collect())
}

/// Commits the statement on these rows. Returns also whether all of them have still matched.
async fn change_rows(
    cx: &mut Context<'_>,
    open: &mut MigrationSession,
    divided: &mut Divided<'_>,
    condition: &str,
    keys: &[Key],
) -> Result<(Outcome, bool), ClusterError> {
    let (statement, chunks) = (divided.statement, divided.chunks);
    let lock = format!(
        "SELECT COUNT(*) FROM {} WHERE {} LIMIT 1 FOR UPDATE",
        chunks.table.quoted(),
        chunks.one_of(None, keys)
    );
    // As in any chunk, only a single row is waited for.
    let lock = if keys.len() > 1 { without_lock_wait(&lock) } else { lock };
    open.session.query_all_within(&format!("{}; {lock}", divided.start.begin), OWN_WRITE_TIMEOUT).await?;
    let among = format!("{condition} AND {}", chunks.one_of(chunks.shown.as_deref(), keys));
    let matching = Vec::from_iter(matching_keys(cx, open, divided, &among).await?);
    let mut outcome = Outcome::default();
    let mut fingerprints = Vec::new();
    if !matching.is_empty() {
        divided.copy_first(open, |chunks, sql| chunks.statement_on(sql, &matching)).await?;
        open.row_count = divided.row_count;
        let sql = chunks.statement_on(&statement.execute, &matching);
        outcome = open.execute_narrowed(&statement.execute, &sql, needs_session_state(statement)).await?;
        if let Some(recorder) = &divided.recorder {
            fingerprints =
                recorder.fingerprints(&mut open.session, &chunks.one_of(None, &matching), &BTreeSet::new()).await?;
        }
    }
    if outcome.affected_rows == 0 {
        open.session.roll_back().await?;
    } else {
        let at = divided.walk.last_done_key();
        divided.marks.commit(&cx.watcher.fence, &mut open.session, (at, at), outcome.affected_rows, false).await?;
        divided.fingerprints.extend(fingerprints);
    }
    Ok((outcome, matching.len() == keys.len()))
}

async fn finish(
    cx: &mut Context<'_>,
    open: &mut MigrationSession,
    divided: &Divided<'_>,
    count: Count,
) -> Result<Count, ClusterError> {
    open.row_count = i64::try_from(count.changed).unwrap_or(i64::MAX);
    open.session.query(BEGIN_SQL).await?;
    open.save(cx).await?;
    let at = divided.walk.last_done_key();
    divided.marks.commit(&cx.watcher.fence, &mut open.session, (at, at), 0, true).await?;
    Ok(count)
}
