//! Runs a client's row change as the record of its transaction decides: as it is, again after a conflict, or in chunks.

use std::io;

use super::{Client, Part};
use crate::dml::Name;
use crate::endpoint::backend::Reply;
use crate::endpoint::classify::Intent;
use crate::endpoint::response::Kind;
use crate::endpoint::transaction::{Handling, RowChange};

impl Client {
    /// How a row change runs if it comes now, and examines so many rows.
    pub(super) async fn handling(&self, is_utf8: bool, rows: u64) -> Handling {
        let change = RowChange { needs_own_session: self.locks.is_some() || !is_utf8, rows };
        self.transaction.decide(change, self.backend.lock().await.status().autocommit)
    }

    /// Runs an UPDATE, a DELETE or an INSERT .. SELECT of these tables. `command` is how the client has sent it.
    pub(super) async fn run_bulk_change(
        &mut self,
        part: &Part<'_>,
        tables: &[Name],
        command: &[u8],
        number: &mut u8,
    ) -> io::Result<Reply> {
        // The size costs a round trip, so it is asked for only where it can matter.
        let may_matter = self.transaction.is_untouched() && part.is_utf8();
        let rows = if may_matter { self.expected_rows(part.text).await? } else { 0 };
        let handling = self.handling(part.is_utf8(), rows).await;
        if handling == Handling::Chunk && self.is_for_any_session(part.text, tables).await? {
            return self.run_as_backfill(part.text, number).await;
        }
        let reply = self.backend.lock().await.forward(command, Kind::Results).await?;
        if handling == Handling::Repeat
            && reply.has_lost_conflict()
            && self.is_for_any_session(part.text, tables).await?
        {
            return self.run_as_backfill(part.text, number).await;
        }
        self.track_session_effects(part.text, &Intent::Rows);
        Ok(reply)
    }

    /// Hands a statement to the engine, which may yet send it in the client's session.
    async fn run_as_backfill(&mut self, text: &str, number: &mut u8) -> io::Result<Reply> {
        let mut reply = self.run_change(text, true, number).await?;
        if self.backend.lock().await.is_in_transaction() {
            self.transaction.note(&Intent::Rows, false);
        } else if !reply.has_lost_conflict() {
            self.hold_early_commits(reply.early_commit.take().map(|early| *early)).await?;
            reply.add_status(self.backend.lock().await.state());
        }
        Ok(reply)
    }

    /// Whether a statement means the same in a session of the engine: no temporary tables, and texts in UTF-8.
    async fn is_for_any_session(&mut self, text: &str, tables: &[Name]) -> io::Result<bool> {
        for (database, table) in tables {
            if self.is_temporary_table(database.as_deref(), table).await? {
                return Ok(false);
            }
        }
        Ok(text.is_ascii()
            || self.value("@@character_set_client").await?.is_some_and(|charset| charset.starts_with("utf8")))
    }

    /// How many rows the server expects to look at.
    async fn expected_rows(&mut self, text: &str) -> io::Result<u64> {
        /// The place of `rows` in the answer to EXPLAIN.
        const EXPLAIN_ROWS_COLUMN: usize = 8;
        let rows = self.backend.lock().await.values(&format!("EXPLAIN {text}")).await?;
        Ok(rows.iter().filter_map(|row| row.get(EXPLAIN_ROWS_COLUMN)?.as_ref()?.parse().ok()).max().unwrap_or(0))
    }
}
