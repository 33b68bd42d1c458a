//! Tells the engine of a client's queries and row changes before they run, and of their commit. A later statement may remove
//! what they have read, and `engine/migrate/sources` keeps the writes of other clients then.

use std::collections::HashMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::oneshot;
use tokio::time::timeout;

use super::{Client, KEEP_ALIVE_INTERVAL};
use crate::ddl::ast::Kind;
use crate::dml::SessionUse;
use crate::endpoint::backend::Reply;
use crate::endpoint::classify::Intent;
use crate::endpoint::transaction::End;
use crate::endpoint::{Announced, Announcement, Committed, Request, Turn, digest, parsed};
use crate::plan::past::SentKind;
use crate::sql::{abridged, tokens};
use crate::usage::shape_of;

/// How many statements of one shape are announced. The last of them stands for the rest of a loop.
const ROUNDS_OF_A_LOOP: u8 = 10;
/// How many shapes a session counts. An application's connection may send new ones for months.
const MAX_SHAPES: usize = 1_000;
/// How long a client waits for its turn. The engine may be busy with a change that waits for this client's transaction.
const TURN_WITHIN: Duration = Duration::from_secs(2);

#[derive(Default)]
pub(super) struct Announcements {
    /// How often each shape of statement has come since the last schema change.
    rounds: HashMap<String, u8>,
    /// The announced row changes of the open transaction.
    open: Vec<Committed>,
    /// The last of them is the statement that is running.
    is_running: bool,
    /// The engine has been told that they are about to commit.
    is_commit_announced: bool,
    /// The digest of the running statement, if the engine wants to see its rows before they commit.
    fill: Option<String>,
    /// The NOW() of the running statement, if it copies rows by their age, or removes such rows.
    pub(super) clock: Option<u64>,
}

impl Announcements {
    /// Counts a statement. Returns whether it is announced with its values, or stands for the rest of a loop; `None` in that rest.
    fn count(&mut self, shape: &str) -> Option<bool> {
        if !self.rounds.contains_key(shape) {
            if self.rounds.len() == MAX_SHAPES {
                // A shape that is forgotten is only announced again.
                self.rounds.clear();
            }
            // What comes after something new must be known to have come after it.
            self.rounds.values_mut().for_each(|rounds| *rounds = (*rounds).min(ROUNDS_OF_A_LOOP - 1));
        }
        let rounds = self.rounds.entry(shape.to_owned()).or_default();
        *rounds = rounds.checked_add(1).filter(|rounds| *rounds <= ROUNDS_OF_A_LOOP)?;
        Some(*rounds < ROUNDS_OF_A_LOOP)
    }

    /// A statement has ended.
    pub(super) fn follow(&mut self, has_failed: bool) {
        (self.fill, self.clock) = (None, None);
        if std::mem::take(&mut self.is_running) && has_failed {
            self.open.pop();
        }
    }

    /// It is unknown which of the open row changes stay.
    pub(super) fn cast_doubt(&mut self) {
        self.open.iter_mut().for_each(|statement| statement.is_sure = false);
    }

    /// The row changes that a schema change commits.
    pub(super) fn take_for_schema_change(&mut self) -> Vec<Committed> {
        self.rounds.clear();
        std::mem::take(&mut self.open)
    }
}

impl Client {
    /// Before a statement that changes no row, and may read some.
    pub(super) async fn announce_query(&mut self, text: &str, asked: &Intent) {
        if !matches!(asked, Intent::Other | Intent::Set | Intent::Temporary) {
            return;
        }
        let sql = shape_of(&abridged(text, self.dialect), self.dialect);
        let has = |word| tokens(&sql, self.dialect).iter().any(|token| token.is_word(&sql, word));
        if has("SELECT") && has("FROM") && self.announcements.count(&sql).is_some() {
            // A query would replace the row count and the warnings of the client's last statement.
            let database = match (&self.database, SessionUse::of(text, self.dialect).looks_back) {
                (None, false) => self.database().await.ok(),
                (known, _) => known.clone(),
            };
            let statement = self.announced(sql, SentKind::Query, database, false);
            self.tell_sources(Announcement::Statement(statement)).await;
        }
    }

    /// Before a row change. Returns the engine's refusal, or its word that the statement must run whole.
    /// `home` is the statement's default database, where that is not the session's.
    pub(super) async fn announce_row_change(
        &mut self,
        text: &str,
        asked: &Intent,
        home: Option<&str>,
    ) -> io::Result<Option<Reply>> {
        (self.announcements.fill, self.announcements.clock) = (None, None);
        let short = abridged(text, self.dialect);
        let Some(has_values) = self.announcements.count(&shape_of(&short, self.dialect)) else { return Ok(None) };
        let tree = crate::ddl::parse(&short, self.dialect);
        // SET STATEMENT changes nothing about what a statement reads. Its text is then shorter, which rules out a replay.
        let short = if tree.set_statement.is_empty() { &*short } else { tree.span.of(&short) };
        if tree.kind != Kind::Dml || parsed::change(short, self.dialect).is_none() {
            return Ok(self.tell_sources(Announcement::Unreadable).await);
        }
        let may_replay = has_values
            && matches!(asked, Intent::Bulk(_))
            && short.len() == text.len()
            && (text.is_ascii()
                || self.value("@@character_set_client").await?.is_some_and(|it| it.starts_with("utf8")));
        let database = match home {
            Some(home) => home.to_owned(),
            None => self.database().await?,
        };
        let statement = self.announced(short.to_owned(), SentKind::Rows, Some(database), may_replay);
        let digest = statement.digest.clone();
        let answer = self.tell_sources(Announcement::Statement(statement)).await;
        if let Some(answer) = answer.as_ref().filter(|answer| answer.error.is_none()) {
            // Under LOCK TABLES the engine could not read the rows, and a fence keeps clients away.
            self.announcements.fill = (answer.wants_to_see_rows && self.locks.is_none()).then(|| digest.clone());
            self.announcements.clock = answer.clock;
            self.announcements.open.push(Committed { digest, is_sure: true });
            (self.announcements.is_running, self.announcements.is_commit_announced) = (true, false);
            if self.backend.lock().await.autocommits() {
                self.announce_commit().await;
            }
        }
        Ok(answer)
    }

    /// Whether the running statement must not commit before [`Self::announce_filled`].
    pub(super) fn is_running_fill(&self) -> bool {
        self.announcements.fill.is_some()
    }

    /// After a row change has run in the client's session.
    pub(super) async fn announce_filled(&self) {
        if let Some(digest) = self.announcements.fill.clone() {
            // The session has an idle limit while the endpoint holds its transaction.
            let mut told = std::pin::pin!(self.tell_sources(Announcement::Filled(digest)));
            while timeout(KEEP_ALIVE_INTERVAL, &mut told).await.is_err() {
                // A broken session shows at its commit.
                let _ = self.backend.lock().await.keep_alive().await;
            }
        }
    }

    /// Before a CALL or LOAD DATA.
    pub(super) async fn announce_unreadable(&self) {
        self.tell_sources(Announcement::Unreadable).await;
    }

    fn announced(&self, sql: String, kind: SentKind, database: Option<String>, may_replay: bool) -> Announced {
        let database = database.filter(|name| !name.is_empty());
        Announced {
            digest: digest(&sql, self.dialect, &[]),
            sql,
            kind,
            database,
            may_replay,
            holds_locks: self.transaction.has_written,
            answers: self.answers.current.clone(),
            dialect: self.dialect,
            backend: Arc::clone(&self.backend),
        }
    }

    /// Whether the open transaction has row changes of whose commit the engine must be told.
    pub(super) fn has_announced_rows(&self) -> bool {
        !self.announcements.open.is_empty()
    }

    /// Before the open transaction commits.
    pub(super) async fn announce_commit(&mut self) {
        let Announcements { open, is_commit_announced, .. } = &mut self.announcements;
        if !open.is_empty() && !std::mem::replace(is_commit_announced, true) {
            let digests = open.iter().map(|statement| statement.digest.clone()).collect();
            self.tell_sources(Announcement::Commit { digests, holds_locks: self.transaction.has_written }).await;
        }
    }

    /// After the open transaction has ended, or the chunks of its only statement have committed.
    pub(super) async fn announce_end(&mut self, end: End) {
        if end == End::Failed {
            self.announcements.cast_doubt();
        }
        let open = std::mem::take(&mut self.announcements.open);
        self.announcements.is_running = false;
        if !open.is_empty() && end != End::RolledBack {
            self.tell_sources(Announcement::Committed(open)).await;
        }
    }

    /// The engine's answer, unless it is busy with another client.
    async fn tell_sources(&self, announcement: Announcement) -> Option<Reply> {
        let ((begun, has_begun), (answer, answered)) = (oneshot::channel(), oneshot::channel());
        self.shared.requests.send(Request::Announce(announcement, Turn { begun, answer })).ok()?;
        timeout(TURN_WITHIN, has_begun).await.ok()?.ok()?;
        answered.await.ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_shapes_are_announced_and_do_not_pile_up() {
        let mut announcements = Announcements::default();
        assert!((0..=MAX_SHAPES).all(|shape| announcements.count(&shape.to_string()) == Some(true)));
        assert!(announcements.rounds.len() <= MAX_SHAPES);
    }

    #[test]
    fn a_loop_is_announced_for_some_rounds_and_once_more_after_something_new() {
        let mut announcements = Announcements::default();
        let rounds = Vec::from_iter((0..12).map(|_| announcements.count("loop")));
        assert_eq!(rounds[8..], [Some(true), Some(false), None, None]);
        assert_eq!(announcements.count("new"), Some(true));
        assert_eq!([announcements.count("loop"), announcements.count("loop")], [Some(false), None]);
    }
}
