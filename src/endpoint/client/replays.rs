//! Keeps back the OK for a commit that the node may have lost. `engine/migrate/lost_commit.rs` describes the server's bug.

use std::io;

use tokio::sync::oneshot;

use super::Client;
use crate::ddl::knowledge::bug_of;
use crate::endpoint::backend::Reply;
use crate::endpoint::transaction::End;
use crate::endpoint::{Request, Weighing};

impl Client {
    /// Notes how many commits the node has replayed, before a statement that may update rows which a cascade deletes unseen.
    pub(super) async fn note_replays(&mut self) {
        if self.transaction.replays.is_none() && bug_of("MDEV-41012").is_some_and(|bug| bug.is_in(self.dialect.version))
        {
            // Without a count, each replay since the node's start raises the doubt.
            self.transaction.replays = Some(self.ask_engine(Weighing::Replays).await.unwrap_or(0));
        }
    }

    /// `reply`, or an error in its place if its statement has committed a transaction that may be lost.
    pub(super) async fn unless_commit_is_lost(&mut self, reply: Reply, number: &mut u8) -> io::Result<Reply> {
        let status = self.backend.lock().await.status();
        let Some(before) = self.transaction.replays else { return Ok(reply) };
        if reply.error.is_some() || !self.transaction.has_committed(status) {
            return Ok(reply);
        }
        // The engine may be in a drain that waits for the end of this transaction.
        self.registration.note_transaction_state(false);
        let (answer, answered) = oneshot::channel();
        let _ = self.shared.requests.send(Request::Weigh(Weighing::Committed { replays: before, answer }));
        let verdict = self.wait_for_engine(answered, number).await?;
        if verdict.error.is_none() {
            return Ok(reply);
        }
        self.transaction.cast_doubt();
        self.end_transaction(End::Committed).await;
        // A tool that goes on after the error must not end with exit code 0.
        self.note_verdict("COMMIT".to_owned(), "COMMIT".to_owned(), &verdict);
        Ok(verdict)
    }
}
