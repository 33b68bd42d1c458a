//! Runs a client's row change as the record of its transaction decides: as it is, again after a conflict, or in chunks.
//!
//! The server's count of its rows is the only sure one. So a statement in autocommit mode that may be large gets a transaction
//! of the endpoint's, in which the count is known before the commit. One that is surely small costs no further round trip.

use std::io;

use tokio::time::Instant;

use super::Client;
use super::commit::Weighed;
use crate::dml::Name;
use crate::endpoint::backend::Reply;
use crate::endpoint::classify::Intent;
use crate::endpoint::response::{AUTOCOMMIT, IN_TRANSACTION, Kind};
use crate::endpoint::retry::{BACKOFF, TRIES};
use crate::endpoint::shape::{Extent, Shape};
use crate::endpoint::transaction::{End, Handling, RowChange, Rows};
use crate::endpoint::{Occasion, WriteSet};
use crate::plan::{RowBytes, max_unchunked_rows};
use crate::retry::retry;

/// How far EXPLAIN may be off for a condition on one table.
const EXPLAIN_MARGIN: u64 = 10;
/// Opens and ends a transaction of the endpoint's. If this process freezes meanwhile, the server frees its rows after 29 s, as it
/// would have by itself under autocommit. A limit that the client has set stays.
const HOLD_SQL: &str = "SET SESSION autocommit = 0, idle_transaction_timeout = IF(@@idle_transaction_timeout, @@idle_transaction_timeout, 29)";
const RELEASE_SQL: &str = "SET SESSION autocommit = 1, idle_transaction_timeout = IF(@@idle_transaction_timeout = 29, 0, @@idle_transaction_timeout)";

/// A statement that may change rows, as the client has sent it.
pub(super) struct Sent<'a> {
    /// Its text: with its values if they were bound, and what it executes if it is an EXECUTE.
    pub(super) text: &'a str,
    pub(super) asked: &'a Intent,
    pub(super) shape: Shape,
    /// Its default database, where it was prepared.
    pub(super) home: Option<&'a str>,
    pub(super) is_utf8: bool,
    /// The command that runs it in the client's session.
    pub(super) command: &'a [u8],
}

/// What has come of a statement that could run in chunks.
enum Outcome {
    Answered(Reply),
    /// Nothing is changed, and it must run in the client's session, for this reason.
    MustRunWhole(String),
}

/// A statement that has run in the client's session. If it `is_held`, the endpoint must still end its transaction.
struct Attempt {
    reply: Reply,
    is_held: bool,
}

impl Client {
    /// How a row change runs if it comes now, and changes so many short rows.
    pub(super) async fn handling(&self, is_utf8: bool, rows: u64) -> Handling {
        self.decide(is_utf8, Rows::Changed(rows), RowBytes::default()).await
    }

    async fn decide(&self, is_utf8: bool, rows: Rows, row: RowBytes) -> Handling {
        let limit = row.max_unchunked_rows(max_unchunked_rows(self.shared.policy.max_stall));
        let change = RowChange { needs_own_session: self.locks.is_some() || !is_utf8, rows, limit };
        self.transaction.decide(change, self.backend.lock().await.status().autocommit)
    }

    /// Runs a statement that may change rows.
    pub(super) async fn run_row_change(&mut self, sent: Sent<'_>, number: &mut u8) -> io::Result<Reply> {
        self.backend.lock().await.row_count = None;
        if let Some(server) = self.shared.throwaway.clone() {
            return self.try_row_change(sent, &server).await;
        }
        let change = self.weigh(sent.shape.clone(), sent.home, sent.command.len()).await?;
        let mut why_whole = match self.announce_row_change(sent.text, sent.asked, sent.home).await? {
            Some(refusal) if refusal.error.is_some() => return Ok(refusal),
            answer => answer.and_then(|answer| Some(answer.handed_back?.why)),
        };
        if let Intent::Bulk(tables) = sent.asked
            && why_whole.is_none()
            && !change.is_temporary
            && self.handling(sent.is_utf8, u64::MAX).await == Handling::Chunk
        {
            match self.run_first_change(&sent, &change, tables, number).await? {
                Outcome::Answered(reply) => return Ok(reply),
                Outcome::MustRunWhole(why) => why_whole = Some(why),
            }
        }
        let is_large = why_whole.is_some() || !self.is_small(&change, change.shape.at_most(&change.size));
        let may_repeat = change.shape.may_run_again
            && change.can_be_rolled_back
            && self.handling(sent.is_utf8, 0).await == Handling::Repeat;
        self.track_session_effects(sent.text, sent.asked);
        let reply = retry!(
            if may_repeat { TRIES } else { 1 },
            BACKOFF,
            self.run_whole(&sent, &change, is_large, why_whole.as_deref(), number).await?,
            it if it.has_lost_conflict()
        );
        Ok(reply)
    }

    /// Runs an UPDATE, a DELETE or an INSERT .. SELECT of these tables, before which nothing came in its transaction.
    async fn run_first_change(
        &mut self,
        sent: &Sent<'_>,
        change: &Weighed,
        tables: &[Name],
        number: &mut u8,
    ) -> io::Result<Outcome> {
        let (row, mut at_most) = (change.size.row, change.shape.at_most(&change.size));
        if !self.is_small(change, at_most) && at_most != Some(1) {
            let examined = self.examined_rows(sent.text).await?;
            let rows = match change.shape.extent {
                Extent::WholeTable => Rows::Changed(examined),
                _ => Rows::Examined(examined),
            };
            if self.decide(true, rows, row).await == Handling::Chunk && self.is_for_any_session(sent, tables).await? {
                return self.run_as_backfill(sent.text, number).await;
            }
            if matches!(change.shape.extent, Extent::Matching(_)) {
                at_most = Some(examined.saturating_mul(EXPLAIN_MARGIN));
            }
        }
        let mut attempt = self.attempt(sent, change, !self.is_small(change, at_most)).await?;
        if attempt.reply.has_lost_conflict()
            && change.shape.may_run_again
            && change.can_be_rolled_back
            && self.handling(true, 0).await == Handling::Repeat
        {
            self.finish(attempt, number).await?;
            attempt = self.attempt(sent, change, !self.is_small(change, at_most)).await?;
        }
        if attempt.reply.has_lost_conflict() {
            let reply = self.finish(attempt, number).await?;
            return self.repeat_as_backfill(sent, tables, reply, number).await;
        }
        // No chunk is smaller than one row, whatever that cascades into.
        let is_divisible = self.transaction.write_set.rows() > 1 && self.backend.lock().await.is_in_transaction();
        if is_divisible && change.can_be_rolled_back {
            self.count_hidden_rows().await;
            let counted = Rows::Changed(self.transaction.write_set.rows());
            if self.decide(true, counted, row).await == Handling::Chunk && self.is_for_any_session(sent, tables).await?
            {
                self.roll_back().await?;
                self.release(&attempt).await?;
                self.transaction.occasion = Occasion::IsTooLarge;
                return self.run_as_backfill(sent.text, number).await;
            }
        }
        let reply = self.finish(attempt, number).await?;
        self.repeat_as_backfill(sent, tables, reply, number).await
    }

    /// Hands a first statement to the engine if it has lost a conflict, and may be repeated. Otherwise `reply` stands.
    async fn repeat_as_backfill(
        &mut self,
        sent: &Sent<'_>,
        tables: &[Name],
        reply: Reply,
        number: &mut u8,
    ) -> io::Result<Outcome> {
        if reply.has_lost_conflict() {
            let examined = self.examined_rows(sent.text).await?;
            // EXPLAIN may have begun a transaction, and the client's has ended.
            self.roll_back().await?;
            if self.handling(true, examined).await != Handling::Pass && self.is_for_any_session(sent, tables).await? {
                self.transaction.occasion = Occasion::KeepsLosing;
                match self.run_as_backfill(sent.text, number).await? {
                    // A transaction of the client's own is the client's to repeat.
                    Outcome::MustRunWhole(_) if !self.backend.lock().await.status().autocommit => {}
                    outcome => return Ok(outcome),
                }
            }
        }
        self.track_session_effects(sent.text, sent.asked);
        Ok(Outcome::Answered(reply))
    }

    /// Hands a statement to the engine, which hands it back if it cannot run in chunks.
    async fn run_as_backfill(&mut self, text: &str, number: &mut u8) -> io::Result<Outcome> {
        self.announce_commit().await;
        let mut reply = self.run_change(text, true, number).await?;
        if reply.has_run_record && reply.error.is_none() {
            self.announce_end(End::Committed).await;
        }
        if !reply.has_lost_conflict() {
            self.hold_early_commits(reply.early_commit.take().map(|early| *early)).await?;
            reply.add_status(self.backend.lock().await.state());
        }
        Ok(match reply.handed_back.take() {
            Some(handed_back) => Outcome::MustRunWhole(handed_back.why),
            None => Outcome::Answered(reply),
        })
    }

    /// Runs a statement once in the client's session, however many rows it changes.
    async fn run_whole(
        &mut self,
        sent: &Sent<'_>,
        change: &Weighed,
        may_be_large: bool,
        why_whole: Option<&str>,
        number: &mut u8,
    ) -> io::Result<Reply> {
        let attempt = self.attempt(sent, change, may_be_large).await?;
        let own_reason = attempt.is_held.then_some(match change.shape.extent {
            Extent::Listed(_) => "It cannot run in chunks: it lists its rows.",
            _ => "It cannot run in chunks: only the tool's own session can run it.",
        });
        let write_set = &mut self.transaction.write_set;
        // A statement that has turned out small must not be blamed for the rows of later ones.
        if why_whole.is_some() && write_set.is_over_limit(self.shared.policy.max_stall) || attempt.is_held {
            write_set.why_whole = why_whole.or(own_reason).map(ToOwned::to_owned);
        }
        self.finish(attempt, number).await
    }

    /// Whether a statement that changes `at_most` so many rows of its table is sure to cause no stall.
    fn is_small(&self, change: &Weighed, at_most: Option<u64>) -> bool {
        let fits = |rows| WriteSet::of(None, rows, change.bytes(rows)).stall(self.shared.policy.max_stall).is_none();
        change.is_temporary || at_most.is_some_and(fits) && !change.shape.passes_on(&change.size)
    }

    /// Sends a statement and counts its rows. A fill, or one that `may_be_large`, does not commit by itself.
    async fn attempt(&mut self, sent: &Sent<'_>, change: &Weighed, may_be_large: bool) -> io::Result<Attempt> {
        self.note_exposure(change).await;
        let mut backend = self.backend.lock().await;
        // BEGIN would give table locks back.
        let is_held = (may_be_large || self.is_running_fill())
            && change.shape.extent != Extent::Program
            && change.can_be_rolled_back
            && backend.autocommits()
            && backend.ask(HOLD_SQL).await?.error.is_none();
        let began = Instant::now();
        let reply = match self.announcements.clock {
            Some(time) => backend.forward_at(sent.command, time).await?,
            None => backend.forward(sent.command, Kind::Results).await?,
        };
        drop(backend);
        if reply.has_lost_conflict() {
            self.transaction.forget_rows();
        } else if reply.error.is_none() {
            self.count_rows(change, began).await;
        }
        Ok(Attempt { reply, is_held })
    }

    /// Commits a statement that was held, and gives the answer that it would have had in autocommit mode.
    async fn finish(&mut self, attempt: Attempt, number: &mut u8) -> io::Result<Reply> {
        if attempt.reply.error.is_none() {
            self.announce_filled().await;
        }
        if !attempt.is_held {
            return Ok(attempt.reply);
        }
        let mut failure = None;
        if attempt.reply.error.is_none() {
            self.transaction.is_held = true;
            failure = self.objection_to_commit(number).await?;
            self.transaction.is_held = false;
            if failure.is_none() {
                let committed = self.backend.lock().await.commit().await?;
                failure = committed.error.is_some().then_some(committed);
            }
        }
        if attempt.reply.error.is_some() || failure.is_some() {
            self.roll_back().await?;
        }
        self.release(&attempt).await?;
        let mut reply = failure.unwrap_or(attempt.reply);
        reply.remove_status(IN_TRANSACTION);
        reply.add_status(AUTOCOMMIT);
        self.backend.lock().await.row_count = reply.counts().map(|(rows, _)| rows);
        Ok(reply)
    }

    /// Gives the session its autocommit mode back, once the transaction of a held statement has ended.
    async fn release(&mut self, attempt: &Attempt) -> io::Result<()> {
        if attempt.is_held {
            self.backend.lock().await.ask(RELEASE_SQL).await?;
        }
        Ok(())
    }

    /// Whether a statement means the same in a session of the engine: no temporary tables, and texts in UTF-8.
    async fn is_for_any_session(&mut self, sent: &Sent<'_>, tables: &[Name]) -> io::Result<bool> {
        for (database, table) in tables {
            if self.is_temporary_table(database.as_deref(), table).await? {
                return Ok(false);
            }
        }
        Ok(sent.text.is_ascii()
            || self.value("@@character_set_client").await?.is_some_and(|charset| charset.starts_with("utf8")))
    }

    /// How many rows the server expects to look at.
    async fn examined_rows(&mut self, text: &str) -> io::Result<u64> {
        /// The place of `rows` in the answer to EXPLAIN.
        const EXPLAIN_ROWS_COLUMN: usize = 8;
        let rows = self.backend.lock().await.values(&format!("EXPLAIN {text}")).await?;
        Ok(rows.iter().filter_map(|row| row.get(EXPLAIN_ROWS_COLUMN)?.as_ref()?.parse().ok()).max().unwrap_or(0))
    }
}
