//! Keeps back the OK for a commit that the node may have lost. `engine/migrate/lost_commit.rs` describes the server's bug.

use std::io;

use tokio::sync::oneshot;

use super::Client;
use super::commit::Weighed;
use crate::ddl::knowledge::bug_of;
use crate::dml::SessionUse;
use crate::endpoint::backend::Reply;
use crate::endpoint::classify::Intent;
use crate::endpoint::transaction::End;
use crate::endpoint::{Exposure, Request, Weighing, locked};
use crate::plan::side_effect;
use crate::sql::{Lexer, TableName};

impl Client {
    /// Notes the tables under an unseen cascade that a row change may update, before it is sent.
    pub(super) async fn note_exposure(&mut self, change: &Weighed) {
        let mut tables = change.exposed.clone();
        for database in &change.hidden_writes_in {
            tables.extend(self.unseen_cascades_in(database).await);
        }
        self.expose(tables).await;
    }

    /// The same for a stored program, which may update any table of the default database.
    pub(super) async fn note_exposure_of_program(&mut self) -> io::Result<()> {
        let database = self.database().await?;
        let tables = self.unseen_cascades_in(&database).await;
        self.expose(tables).await;
        Ok(())
    }

    /// Whether the answer to a statement that is no row change must be read here, because it may be that of a lost commit.
    pub(super) async fn may_lose_commit(&mut self, text: &str, asked: &Intent) -> io::Result<bool> {
        let may_call = matches!(asked, Intent::Other | Intent::Set) && side_effect(text, self.dialect).is_some();
        // A query for the default database would replace what FOUND_ROWS() and ROW_COUNT() look back on.
        if may_call && (self.database.is_some() || !SessionUse::of(text, self.dialect).looks_back) {
            self.note_exposure_of_program().await?;
        } else if Lexer::new(text, self.dialect).significant().next().is_some_and(|first| first.is_word(text, "SELECT"))
        {
            return Ok(false);
        }
        Ok(self.transaction.exposure.is_some())
    }

    fn has_bug(&self) -> bool {
        bug_of("MDEV-41012").is_some_and(|bug| bug.is_in(self.dialect.version)) && self.shared.throwaway.is_none()
    }

    async fn unseen_cascades_in(&self, database: &str) -> Vec<TableName> {
        let known = locked(&self.shared.sizes).unseen_cascades.get(database).cloned();
        if known.is_some() || !self.has_bug() {
            return known.unwrap_or_default();
        }
        let read = self.ask_engine(|answer| Weighing::UnseenCascades(database.to_owned(), answer)).await;
        locked(&self.shared.sizes).unseen_cascades.extend(read.clone().map(|tables| (database.to_owned(), tables)));
        read.unwrap_or_default()
    }

    async fn expose(&mut self, tables: Vec<TableName>) {
        if tables.is_empty() || !self.has_bug() {
            return;
        }
        match &mut self.transaction.exposure {
            Some(exposure) => exposure.tables.extend(tables),
            None => {
                // Without a count, each replay since the node's start raises the doubt.
                let replays = self.ask_engine(Weighing::Replays).await.unwrap_or(0);
                self.transaction.exposure = Some(Exposure { replays, tables: tables.into_iter().collect() });
            }
        }
    }

    /// `reply`, or an error in its place if its statement has committed a transaction that may be lost.
    pub(super) async fn unless_commit_is_lost(&mut self, reply: Reply, number: &mut u8) -> io::Result<Reply> {
        let status = self.backend.lock().await.status();
        let has_committed = reply.error.is_none() && self.transaction.has_committed(status);
        let Some(exposure) = self.transaction.exposure.take_if(|_| has_committed) else { return Ok(reply) };
        // The engine may be in a drain that waits for the end of this transaction.
        self.registration.note_transaction_state(false);
        let (answer, answered) = oneshot::channel();
        let _ = self.shared.requests.send(Request::Weigh(Weighing::Committed(exposure, answer)));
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
