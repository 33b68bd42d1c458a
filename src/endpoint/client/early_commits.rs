//! Follows the early commits of a client's transaction to its end, and keeps later statements off the rows that it has stranded.

use std::io;

use tokio::sync::oneshot;

use super::Client;
use crate::endpoint::backend::Reply;
use crate::endpoint::run_once::{EarlyCommit, Target, Write};
use crate::endpoint::transaction::End;
use crate::endpoint::{Overwrite, Request, digest};
use crate::repetition::Answer;

impl Client {
    /// Makes these early commits a part of the client's transaction.
    ///
    /// The server then has no transaction, so one is begun. Some drivers send neither COMMIT nor ROLLBACK without one, and only
    /// its end shows an implicit commit.
    pub(super) async fn hold_early_commits(&mut self, new: impl IntoIterator<Item = EarlyCommit>) -> io::Result<()> {
        self.transaction.early_commits.extend(new);
        let mut backend = self.backend.lock().await;
        if self.transaction.reopen(backend.status()) {
            backend.ask("START TRANSACTION").await?;
        }
        Ok(())
    }

    /// Tells the engine what has become of the early commits of a transaction.
    pub(super) async fn end_early_commits(&self, early_commits: Vec<EarlyCommit>, end: End) {
        if early_commits.is_empty() {
            return;
        }
        if end == End::Committed {
            return self.tell_engine(|waiting| Request::Settled(early_commits, waiting)).await;
        }
        self.shared.run_once().stranded.extend(early_commits.iter().cloned());
        self.tell_engine(|waiting| Request::Stranded(early_commits, waiting)).await;
    }

    /// Takes the stranded early commit of this same statement.
    pub(super) fn take_stranded_by(&self, text: &str) -> Option<EarlyCommit> {
        let (digest, stranded) = (digest(text, self.dialect, &[]), &mut self.shared.run_once().stranded);
        let at = stranded.iter().position(|early| early.digest == digest)?;
        Some(stranded.remove(at))
    }

    /// The answer to a row change that must not run because it would change stranded rows again: an OK, or a refusal.
    pub(super) async fn reply_if_stranded(&mut self, text: &str, write: &Write) -> io::Result<Option<Reply>> {
        if self.shared.run_once().stranded.is_empty() {
            return Ok(None);
        }
        let Some(target) = Target::of(text, self.dialect, &write.database) else { return Ok(None) };
        let digest = digest(text, self.dialect, &[]);
        let mut overlapping = self.shared.run_once().stranded.clone();
        overlapping.retain(|early| early.target.overlaps(&target));
        overlapping.sort_by_key(|early| !early.is_retried_by(&digest));
        for early in overlapping {
            let is_retry = early.is_retried_by(&digest);
            let answer = if is_retry { Ok(Answer::PassOver) } else { self.ask_to_overwrite(text, &early).await? };
            let answer = match answer {
                Ok(answer) => answer,
                Err(refusal) => return Ok(Some(refusal)),
            };
            self.shared.run_once().stranded.retain(|other| other.id != early.id);
            if answer == Answer::RunAgain {
                self.end_early_commits(vec![early], End::Committed).await;
                continue;
            }
            // The stranded rows stand in for the statement, also at a later start.
            let rows = early.rows.unwrap_or_default();
            self.transaction.writes.extend((!is_retry).then(|| Write { rows, ..write.clone() }));
            self.hold_early_commits([early]).await?;
            return self.reply_as_skipped(rows, 0).await.map(Some);
        }
        Ok(None)
    }

    async fn ask_to_overwrite(&self, text: &str, early: &EarlyCommit) -> io::Result<Result<Answer, Reply>> {
        let (answer, answered) = oneshot::channel();
        let overwrite = Overwrite { sql: text.to_owned(), stranded: early.clone() };
        let _ = self.shared.requests.send(Request::Overwrites(overwrite, answer));
        answered.await.map_err(io::Error::other)
    }
}
