//! Gives each statement of the tool the care that [`Sources`](super::sources::Sources) asks for: the questions before it, and the
//! entries in the journal.

use super::question::{Inquiry, StatementName};
use super::record::Entry;
use super::refusal::ClientError;
use super::sources::{Care, fingerprint_store};
use super::tool_session::ToolSession;
use super::{Ended, Migration};
use crate::cluster::journal::Journal;
use crate::consent::{Question, Risk};
use crate::endpoint::{Announced, Announcement, Change, Endpoint, Reply, Turn, digest};
use crate::engine::Signals;
use crate::engine::runtime::reporter::Listener;
use crate::failure::Failure;
use crate::plan::past::{Sent, SentKind};
use crate::sql::Dialect;

/// A schema change, as the ledger of sources keeps it.
pub(super) fn sent_schema_change(change: &Change, session: &ToolSession) -> Sent {
    Sent {
        digest: digest(&change.sql, change.dialect, &[]),
        sql: change.sql.clone(),
        database: session.database.clone(),
        settings: session.sets(),
        ..Sent::default()
    }
}

/// A query or a row change, as the ledger keeps it. Only one that may be replayed needs the settings of its session.
pub(super) async fn sent_statement(statement: Announced) -> Sent {
    let Announced { sql, digest, kind, database, may_replay, backend, .. } = statement;
    let settings = if may_replay { ToolSession::settings_for_replay(&mut *backend.lock().await).await } else { None };
    Sent {
        digest,
        sql,
        kind,
        database,
        may_replay: settings.is_some(),
        settings: settings.unwrap_or_default(),
        ..Sent::default()
    }
}

impl Migration<'_> {
    /// Answers the endpoint. Returns `Some` if a refusal made a service release the lease.
    pub(super) async fn hear(
        &mut self,
        (announcement, turn): (Announcement, Turn),
        endpoint: &Endpoint,
        sink: &mut dyn Listener,
        signals: &mut Signals,
    ) -> Option<Ended> {
        let (client, mut answer) = (turn.begin(), Ok(Reply::done()));
        match announcement {
            Announcement::Committed(statements) => self.sources.committed(&statements).await,
            Announcement::Commit { digests, holds_locks } if client.is_some() => {
                self.sources.note_locks(holds_locks);
                self.sources.before_commit(&digests).await;
            }
            Announcement::Filled(digest) if client.is_some() => self.sources.see_uncommitted_fill(&digest).await,
            // Between its changes, a service passes on the ordinary work of an application.
            Announcement::Statement(statement) if client.is_some() && self.command.is_some() => {
                answer = self.before_statement(statement, endpoint, sink, signals).await;
            }
            // The client has not waited for its turn.
            Announcement::Statement(Announced { sql, digest, kind, database, dialect, .. })
                if self.command.is_some() =>
            {
                let sent = Sent { digest, sql, kind, database, ..Sent::default() };
                match self.examine(sent, dialect).await {
                    Ok(care) => Box::pin(self.sources.note_late(care, dialect)).await,
                    Err(failure) => {
                        self.halted = Some(format!("What the tool has read could not be noted. {}", failure.message))
                    }
                }
                if kind == SentKind::Rows {
                    self.sources.forbid_replays();
                }
            }
            Announcement::Commit { .. }
            | Announcement::Filled(_)
            | Announcement::Statement(Announced { kind: SentKind::Query, .. }) => {}
            Announcement::Unreadable | Announcement::Statement(_) => self.sources.forbid_replays(),
        }
        self.save_sources(false).await;
        let reply = answer.unwrap_or_else(|error| self.refuse(error, sink));
        let mut ended = None;
        if reply.error.is_some() {
            self.record(Entry { refused: true, ..Entry::default() }).await;
            if self.is_service() {
                ended = Some(self.end_failed_burst(endpoint, sink, signals).await);
            }
        }
        client.into_iter().for_each(|client| drop(client.send(reply.clone())));
        ended
    }

    async fn before_statement(
        &mut self,
        statement: Announced,
        endpoint: &Endpoint,
        sink: &mut dyn Listener,
        signals: &mut Signals,
    ) -> Result<Reply, ClientError> {
        let (dialect, answers) = (statement.dialect, statement.answers.clone());
        self.sources.note_locks(statement.holds_locks);
        let sent = sent_statement(statement).await;
        let (sql, database, digest) = (sent.sql.clone(), sent.database.clone(), sent.digest.clone());
        let care = self.examine(sent, dialect).await?;
        let name = StatementName::new(database.as_deref().unwrap_or_default(), &sql, dialect, &answers);
        self.require(&self.terms.inquire(&name, &care.risks), endpoint, sink, signals).await?;
        let mut reply = care.reply();
        self.note_care(care, dialect).await;
        reply.wants_to_see_rows = self.sources.fill_of(&digest).is_some();
        Ok(reply)
    }

    pub(super) async fn examine(&mut self, sent: Sent, dialect: Dialect) -> Result<Care, Failure> {
        Ok(Box::pin(self.sources.examine(sent, dialect)).await?)
    }

    /// Just before a statement is sent.
    pub(super) async fn note_care(&mut self, care: Care, dialect: Dialect) {
        Box::pin(self.sources.note(care, dialect)).await;
        self.save_sources(false).await;
    }

    pub(super) async fn save_sources(&mut self, has_failed: bool) {
        if self.command.is_some()
            && let Some(sources) = self.sources.take_unsaved(has_failed)
        {
            self.record(Entry { sources: Some(sources), ..Entry::default() }).await;
        }
    }

    /// Asks whether rows keep the values that clients have stored, where a fill computes others. `found` lists such rows.
    pub(super) async fn ask_to_keep_values(
        &mut self,
        name: &StatementName<'_>,
        found: &str,
        endpoint: &Endpoint,
        sink: &mut dyn Listener,
        signals: &mut Signals,
    ) -> Result<(), ClientError> {
        let question = Question::new(Risk::KeepClientValues, &name.subject(), found).or(Risk::RecomputeValues);
        self.require(&Inquiry::new(&name.id, name.sql, vec![question]), endpoint, sink, signals).await
    }

    /// Reads the fingerprints that an unfinished start has left.
    pub(super) async fn load_fingerprints(&mut self) -> Result<(), Failure> {
        let mut journal = Journal::new(self.connector.clone(), &self.settings.journal.database);
        let loaded = fingerprint_store::load(&mut journal, &self.identity().digest).await;
        journal.close().await;
        self.sources.fingerprints = loaded?;
        self.has_stored_fingerprints = true;
        Ok(())
    }

    /// Leaves the fingerprints for the next start of a command that has failed, and deletes those of one that has succeeded.
    /// Without them that start only asks more.
    pub(super) async fn store_fingerprints(&mut self, has_failed: bool) {
        let kept = if has_failed { self.sources.fingerprints.clone() } else { Default::default() };
        if kept.by_fill().is_empty() && !std::mem::take(&mut self.has_stored_fingerprints) {
            return;
        }
        let mut journal = Journal::new(self.connector.clone(), &self.settings.journal.database);
        if let Err(error) = fingerprint_store::save(&mut journal, &self.identity().digest, &kept).await {
            tracing::warn!("What the fills of this command have stored could not be noted for its next start. {error}");
        }
        journal.close().await;
    }
}
