//! A client's row changes: each is recorded when it commits, and answered from that record when a later command sends it again.

use std::io;
use std::time::Duration;

use tokio::sync::oneshot;
use tokio::time::timeout;

use super::Client;
use crate::dml::{self, SessionUse};
use crate::endpoint::backend::Reply;
use crate::endpoint::classify::Intent;
use crate::endpoint::replay::{Verdict, Write};
use crate::endpoint::{Request, Waiting, digest};
use crate::server_error;
use crate::sql::{self, Dialect, may_hold_secret};

/// How many row changes of one session are recorded one by one. Each costs a commit, which would double the time of a restore.
const MOST: usize = 2_000;
/// How long a client waits for its record. The engine may be busy with another client's change.
const RECORDED_WITHIN: Duration = Duration::from_secs(1);
/// What a server says to a row change that has run before, on tables that later statements have changed.
const OUTDATED: [u16; 6] = [
    server_error::BAD_FIELD_ERROR,
    server_error::DUP_ENTRY,
    server_error::NO_DEFAULT_FOR_FIELD,
    server_error::NO_SUCH_TABLE,
    server_error::UNKNOWN_TABLE,
    server_error::WRONG_VALUE_COUNT_ON_ROW,
];

/// The row changes of a session.
#[derive(Default)]
pub(super) struct Writes {
    /// The row changes of the open transaction.
    pub(super) pending: Vec<Write>,
    /// How many row changes were given a digest.
    count: usize,
    /// The engine has run the last statement, and has a record of its own.
    pub(super) by_engine: bool,
}

/// A row change that is about to run.
pub(super) struct Expected {
    write: Write,
    verdict: Verdict,
    /// How many row changes were pending before this one.
    after: usize,
}

impl Client {
    /// Whether the answer to a statement waits until the journal has what it commits.
    pub(super) fn is_recorded(&self, asked: &Intent) -> bool {
        match asked {
            Intent::Rows | Intent::Bulk(_) => self.writes.count < MOST,
            Intent::Commit => !self.writes.pending.is_empty(),
            _ => false,
        }
    }

    /// Notes what a statement reads, and what it writes or takes back.
    pub(super) fn follow_writes(&mut self, text: &str, asked: &Intent) {
        match asked {
            Intent::Rows | Intent::Bulk(_) | Intent::Call => {
                let write = Write { tables: changed_tables(text, self.dialect), ..Write::default() };
                if self.writes.pending.last() != Some(&write) {
                    self.writes.pending.push(write);
                }
            }
            Intent::Rollback => self.writes.pending.clear(),
            Intent::Other | Intent::Set => self.shared.replay().note_read(tables_read(text, self.dialect)),
            _ => {}
        }
        // It is unknown what of the transaction stays, so all of it runs again.
        if matches!(asked, Intent::Call | Intent::PartialRollback) {
            self.writes.pending.iter_mut().for_each(|write| write.digest = None);
        }
    }

    /// Describes a row change whose answer can be given again. `values` are those of a prepared statement.
    pub(super) async fn expect(&mut self, text: &str, asked: &Intent, values: &[u8]) -> io::Result<Option<Expected>> {
        if !matches!(asked, Intent::Rows | Intent::Bulk(_)) || self.writes.count >= MOST {
            return Ok(None);
        }
        let Some(change) = dml::change(text, self.dialect).filter(|_| leaves_only_rows(text, self.dialect)) else {
            return Ok(None);
        };
        for (database, table) in &change.changed {
            if self.may_have_temporary_tables && self.is_temporary_table(database.as_deref(), table).await? {
                return Ok(None);
            }
        }
        // A dry run writes no journal.
        self.writes.count += usize::from(self.shared.throwaway.is_none());
        self.writes.by_engine = false;
        let database = self.database().await?;
        // A password can be guessed from its digest.
        let digest = digest(text, self.dialect, if may_hold_secret(text) { &[] } else { values });
        let verdict = self.shared.replay().verdict(&database, &digest);
        let tables = change.changed.into_iter().map(|(_, table)| table.to_lowercase()).collect();
        let sql = values.is_empty().then(|| text.to_owned());
        let write = Write { database, tables, digest: Some(digest), rows: 0, id: 0, sql };
        Ok(Some(Expected { write, verdict, after: self.writes.pending.len() }))
    }

    /// The answer that an earlier command got, where the row change must not run again.
    pub(super) async fn done_before(&mut self, expected: Option<&Expected>) -> io::Result<Option<Reply>> {
        match expected {
            Some(Expected { write, verdict: Verdict::Done(place), .. }) => {
                self.answer_again(write, *place).await.map(Some)
            }
            _ => Ok(None),
        }
    }

    /// Notes how a row change has ended. Returns the answer for the client.
    pub(super) async fn ran(&mut self, expected: Option<Expected>, reply: Reply) -> io::Result<Reply> {
        let Some(Expected { write, verdict, after }) = expected.filter(|_| !self.writes.by_engine) else {
            return Ok(reply);
        };
        self.writes.pending.truncate(after);
        let reply = match write.sql.as_ref().filter(|_| self.shared.throwaway.is_some()) {
            Some(sql) => self.backend.lock().await.without_parents(sql, reply).await?,
            None => reply,
        };
        let is_repeating = self.shared.replay().is_repeating(&write.database);
        match (&reply.error, verdict) {
            (Some(error), Verdict::DoneIfRefused(place)) if is_repeating && OUTDATED.contains(&error.code) => {
                return self.answer_again(&write, place).await;
            }
            (Some(_), _) => {}
            (None, _) => {
                let (rows, id) = reply.counts();
                self.writes.pending.push(Write { rows, id, ..write });
            }
        }
        Ok(reply)
    }

    async fn answer_again(&mut self, write: &Write, place: usize) -> io::Result<Reply> {
        let Write { rows, id, .. } = {
            let mut replay = self.shared.replay();
            replay.skipped_writes += 1;
            replay.pass(&write.database, place).unwrap_or_default()
        };
        let mut backend = self.backend.lock().await;
        if id > 0 {
            backend.ask(&format!("SET SESSION last_insert_id = {id}")).await?;
        }
        let mut reply = backend.changed(rows, rows, id);
        reply.add_status(backend.state());
        Ok(reply)
    }

    /// Takes the row changes of the transaction, which is about to be committed, or has been.
    pub(super) fn take_writes(&mut self) -> Vec<Write> {
        let mut writes = std::mem::take(&mut self.writes.pending);
        for write in writes.iter_mut().filter(|write| write.database.is_empty()) {
            // A query would replace the row count and the warnings of the client's last statement.
            write.database = self.database.clone().unwrap_or_default();
        }
        writes
    }

    /// Has the engine record what the transaction has written, now that it has ended.
    pub(super) async fn record_writes(&mut self, has_failed: bool) {
        let mut writes = self.take_writes();
        if has_failed {
            // The error has rolled the transaction back, unless it came after an implicit commit.
            writes.iter_mut().for_each(|write| write.digest = None);
        }
        if !writes.is_empty() {
            let (waiting, recorded) = oneshot::channel();
            let _ = self.shared.requests.send(Request::Wrote(writes, Waiting { _client: waiting }));
            let _ = timeout(RECORDED_WITHIN, recorded).await;
        }
    }
}

fn changed_tables(text: &str, dialect: Dialect) -> Vec<String> {
    let changed = dml::change(text, dialect).map(|change| change.changed).unwrap_or_default();
    changed.into_iter().map(|(_, table)| table.to_lowercase()).collect()
}

/// Whether the answer to a row change is a count, and the session is the same after it.
fn leaves_only_rows(text: &str, dialect: Dialect) -> bool {
    let returns = sql::tokens(text, dialect).iter().any(|token| token.is_word(text, "RETURNING"));
    !returns && SessionUse::of(text, dialect).sets.is_empty()
}

/// Every name after the first FROM of a query. Some of them are no tables.
fn tables_read(text: &str, dialect: Dialect) -> Vec<String> {
    let tokens = sql::tokens(text, dialect);
    let query = tokens.iter().skip_while(|token| !token.is_word(text, "SELECT"));
    let names = query.skip_while(|token| !token.is_word(text, "FROM")).skip(1).filter(|token| token.is_name());
    names.map(|token| token.unquoted(text, dialect).to_lowercase()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sql::ServerVersion;

    #[test]
    fn only_a_query_reads_a_table() {
        let dialect = Dialect::new(ServerVersion::new(10, 11, 19));
        for (text, reads) in [
            ("SELECT v FROM app.`Done` WHERE step = 1", true),
            ("SET @todo = (SELECT COUNT(*) FROM done)", true),
            ("SHOW COLUMNS FROM done", false),
            ("SELECT 1 FROM information_schema.tables WHERE table_name = 'done'", false),
        ] {
            assert_eq!(tables_read(text, dialect).contains(&"done".to_owned()), reads, "{text}");
        }
    }
}
