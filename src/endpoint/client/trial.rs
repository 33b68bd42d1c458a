//! In a dry run, a row change simply runs on the samples. The engine then says what it would be on the real tables.

use std::io;
use std::time::Instant;

use tokio::sync::oneshot;

use super::Client;
use super::row_change::Sent;
use crate::endpoint::backend::Reply;
use crate::endpoint::classify::Intent;
use crate::endpoint::dry_run::{Throwaway, Trial, TriedWrite};
use crate::endpoint::response::Kind;
use crate::endpoint::run_once::{EarlyCommit, Target};
use crate::endpoint::transaction::{End, Handling};
use crate::endpoint::{Request, digest, parsed};

impl Client {
    /// Runs a statement that may change rows on the throwaway server.
    pub(super) async fn try_row_change(&mut self, sent: Sent<'_>, server: &Throwaway) -> io::Result<Reply> {
        let change = self.weigh(sent.shape.clone(), sent.home, sent.command.len()).await?;
        let answer = self.announce_row_change(sent.text, sent.asked, sent.home).await?;
        let may_be_chunked = answer.is_none_or(|answer| answer.handed_back.is_none())
            && matches!(sent.asked, Intent::Bulk(_))
            && self.handling(sent.is_utf8, u64::MAX).await == Handling::Chunk;
        let mut write = self.about_to_try(sent.text, sent.home).await?;
        (write.may_be_chunked, write.is_by_key) = (may_be_chunked, change.shape.at_most(&change.size) == Some(1));
        let reads_other_rows = parsed::change(sent.text, self.dialect).is_some_and(|it| it.named.len() > 1);
        let mut backend = self.backend.lock().await;
        let mut reply = backend.forward(sent.command, Kind::Results).await?;
        if let Some((again, error)) = server.retry(&mut backend, sent.text, &reply, reads_other_rows).await? {
            (reply, write.error_on_sample) = (again, Some(error));
        }
        drop(backend);
        if reply.error.is_some() || change.is_temporary {
            self.track_session_effects(sent.text, sent.asked);
            return Ok(reply);
        }
        let (database, expects_rollback) = (write.database.clone(), write.expects_rollback);
        let is_chunked = self.report_write(write).await;
        if is_chunked && expects_rollback {
            self.commit_early(sent.text, &database).await?;
        } else {
            self.track_session_effects(sent.text, sent.asked);
        }
        Ok(reply)
    }

    /// Describes a row change that is about to run. `home` is its default database, where that is not the session's.
    pub(super) async fn about_to_try(&mut self, text: &str, home: Option<&str>) -> io::Result<TriedWrite> {
        let current = self.database().await?;
        let backend = self.backend.lock().await;
        Ok(TriedWrite {
            session: backend.thread(),
            database: home.map_or(current, ToOwned::to_owned),
            sql: text.to_owned(),
            dialect: self.dialect,
            expects_rollback: !backend.autocommits(),
            holds_table_locks: self.locks.is_some(),
            may_be_chunked: false,
            is_by_key: false,
            began: Instant::now(),
            rows: 0,
            error_on_sample: None,
        })
    }

    /// Tells the engine of a row change that has succeeded. Returns whether the real run would chunk it.
    pub(super) async fn report_write(&mut self, write: TriedWrite) -> bool {
        let rows = self.backend.lock().await.changed_rows;
        let (answer, answered) = oneshot::channel();
        self.report(|| Trial::Wrote(TriedWrite { rows, ..write }, answer));
        answered.await.unwrap_or(false)
    }

    /// Leaves the session as chunks would: the rows are committed, and the transaction has done nothing else.
    async fn commit_early(&mut self, text: &str, database: &str) -> io::Result<()> {
        let rows = Some(self.backend.lock().await.changed_rows);
        self.backend.lock().await.commit().await?;
        self.announce_end(End::Committed).await;
        let early_commits = std::mem::take(&mut self.transaction).early_commits;
        let digest = digest(text, self.dialect, &[]);
        let target = Target::of(text, self.dialect, database).unwrap_or_default();
        let early = EarlyCommit { id: digest[..8].to_owned(), digest, target, rows, ..EarlyCommit::default() };
        self.hold_early_commits(early_commits.into_iter().chain([early])).await
    }

    /// Tells the engine what a client has done, if this is a dry run.
    pub(super) fn report(&self, trial: impl FnOnce() -> Trial) {
        if self.shared.throwaway.is_some() {
            let _ = self.shared.requests.send(Request::Tried(trial()));
        }
    }
}
