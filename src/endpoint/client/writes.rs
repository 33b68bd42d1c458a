//! A client's row changes: each is recorded when it commits, and answered from that record when a later command sends it again.

use std::io;
use std::time::Duration;

use tokio::sync::oneshot;
use tokio::time::timeout;

use super::Client;
use crate::ddl::ast::{Class, Kind};
use crate::dml::{Change, Clauses, SessionUse, Verb};
use crate::endpoint::backend::Reply;
use crate::endpoint::classify::Intent;
use crate::endpoint::run_once::{Doubt, MemoryIndex, Ran, Target, Verdict, Write};
use crate::endpoint::transaction::End;
use crate::endpoint::{Repetition, Request, Trial, Waiting, digest, parsed};
use crate::migration::is_framework_table;
use crate::repetition::Answer;
use crate::report::run::one_line;
use crate::server_error;
use crate::sql::{self, Dialect, TokenKind, has_secret_keyword};

/// How many row changes of one session are recorded one by one. Each costs a commit, which would double the time of a restore.
const MAX_RECORDED_WRITES: usize = 2_000;
/// How long a client waits for its record. The engine may be busy with another client's change.
const RECORDED_WITHIN: Duration = Duration::from_secs(1);
/// What a server says to a row change that has run before, on tables that later statements have changed.
const OUTDATED_WRITE_ERRORS: [u16; 6] = [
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
    /// How many row changes were given a digest.
    count: usize,
    /// The engine has run the last statement, and has a record of its own.
    pub(super) by_engine: bool,
}

/// A row change that is about to run.
pub(super) struct Expected {
    write: Write,
    text: String,
    verdict: Verdict,
    /// How many row changes were pending before this one.
    after: usize,
}

impl Client {
    /// Whether the answer to a statement waits until its rows are counted, and the journal has what it commits.
    pub(super) fn is_recorded(&self, asked: &Intent) -> bool {
        match asked {
            Intent::Rows | Intent::Bulk(_) => true,
            Intent::Rollback => !self.transaction.early_commits.is_empty(),
            Intent::Commit => !(self.transaction.writes.is_empty() && self.transaction.early_commits.is_empty()),
            _ => false,
        }
    }

    /// Whether row changes are still looked at one by one. None may pass unseen while rows could be changed twice.
    fn looks_at_writes(&self) -> bool {
        let run_once = self.shared.run_once();
        self.writes.count < MAX_RECORDED_WRITES || !run_once.stranded.is_empty() || run_once.awaits_any_write()
    }

    /// Notes what a statement reads and writes.
    pub(super) fn follow_writes(&mut self, text: &str, asked: &Intent) {
        match asked {
            Intent::Rows | Intent::Bulk(_) | Intent::Call => {
                let mut write = Write { tables: changed_tables(text, self.dialect), ..Write::default() };
                if self.writes.count >= MAX_RECORDED_WRITES {
                    let change = parsed::change(text, self.dialect);
                    write.reads_rows = change.is_none_or(|change| reads_rows(text, &change, self.dialect));
                    write.doubt = Some(Doubt::Unrecorded);
                }
                if self.transaction.writes.last() != Some(&write) {
                    self.transaction.writes.push(write);
                }
            }
            Intent::Other | Intent::Set => {
                self.shared.note_query(text);
                let tables = tables_read(text, self.dialect);
                self.report(|| Trial::Read(tables.clone()));
                self.shared.run_once().note_read(tables);
            }
            _ => {}
        }
    }

    /// Describes a statement that may change rows, for its record. `values` are those of a prepared statement.
    pub(super) async fn describe_write(
        &mut self,
        text: &str,
        asked: &Intent,
        values: &[u8],
    ) -> io::Result<Option<Expected>> {
        let Some(inner) = self.row_change_in(text, asked).await?.filter(|_| self.looks_at_writes()) else {
            return Ok(None);
        };
        let change = parsed::change(&inner, self.dialect);
        let changed = change.as_ref().map(|change| change.changed.as_slice()).unwrap_or_default();
        for (database, table) in changed {
            if self.may_have_temporary_tables && self.is_temporary_table(database.as_deref(), table).await? {
                return Ok(None);
            }
        }
        // A dry run writes no journal.
        self.writes.count += usize::from(self.shared.throwaway.is_none());
        self.writes.by_engine = false;
        let database = self.database().await?;
        // A password can be guessed from its digest.
        let has_secret = has_secret_keyword(&inner);
        let digest = digest(&inner, self.dialect, if has_secret { &[] } else { values });
        let tables = Vec::from_iter(changed.iter().map(|(_, table)| table.to_lowercase()));
        let reads_rows = change.as_ref().is_none_or(|change| reads_rows(&inner, change, self.dialect));
        let verdict = self.shared.run_once().verdict_on_write(&database, &digest, &tables, reads_rows);
        let doubt = sets_variables(&inner, asked, self.dialect).then_some(Doubt::NeedsResult);
        let doubt = doubt.or(has_secret.then_some(Doubt::Secret));
        let text = beginning_without_values(&inner);
        let target = Some(Target::of_change(&inner, change.as_ref(), self.dialect, &database));
        let write =
            Write { database, tables, target, digest: Some(digest), text, reads_rows, doubt, ..Write::default() };
        Ok(Some(Expected { write, text: inner, verdict, after: self.transaction.writes.len() }))
    }

    /// Like [`Self::describe_write`], for a prepared statement. `bound` is its text with its `values`, where that is certain.
    pub(super) async fn describe_prepared_write(
        &mut self,
        text: &str,
        asked: &Intent,
        values: &[u8],
        bound: Option<&str>,
    ) -> io::Result<Option<Expected>> {
        let expected = self.describe_write(text, asked, values).await?;
        let Some(bound) = bound else { return Ok(expected) };
        Ok(expected.map(|mut expected| {
            // The journal knows a statement that the engine has run by its text alone.
            let of_text = digest(bound, self.dialect, &[]);
            let verdict = self.shared.run_once().verdict(&expected.write.database, &of_text);
            if expected.verdict.is_of_new_text() && verdict != Verdict::New {
                (expected.write.digest, expected.verdict) = (Some(of_text), verdict);
            }
            Expected { text: bound.to_owned(), ..expected }
        }))
    }

    /// The row change or CALL that a statement is, or that it executes.
    async fn row_change_in(&mut self, text: &str, asked: &Intent) -> io::Result<Option<String>> {
        let inner = match asked.may_change_rows() {
            true => Some(text.to_owned()),
            false => self.executed_by(asked).await?.map(|prepared| prepared.text),
        };
        // `DO 0` is what conditional scripts execute in the place of a statement.
        let changes_rows = |inner: &String| {
            let kind = crate::ddl::parse(inner, self.dialect).kind;
            kind == Kind::Call || kind.class() == Class::Dml && kind != Kind::Do
        };
        Ok(inner.filter(changes_rows))
    }

    /// The answer to a row change that must not run: the one that an earlier command got, or a refusal.
    pub(super) async fn reply_if_done_before(&mut self, expected: Option<&Expected>) -> io::Result<Option<Reply>> {
        let Some(Expected { write, text, verdict, .. }) = expected else { return Ok(None) };
        let place = match *verdict {
            Verdict::Done(place) => place,
            Verdict::InDoubt(place, doubt) => {
                let (answer, answered) = oneshot::channel();
                let repetition = Repetition { database: write.database.clone(), sql: text.clone(), place, doubt };
                let _ = self.shared.requests.send(Request::Repeats(repetition, answer));
                match answered.await.map_err(io::Error::other)? {
                    Ok(Answer::PassOver) => place,
                    Ok(Answer::RunAgain) => {
                        self.end_early_commits(Vec::from_iter(self.take_stranded_by(text)), End::Committed).await;
                        return self.reply_if_stranded(text, write).await;
                    }
                    Err(refusal) => return Ok(Some(refusal)),
                }
            }
            Verdict::New | Verdict::DoneIfRefused(_) => return self.reply_if_stranded(text, write).await,
        };
        self.hold_early_commits(self.take_stranded_by(text)).await?;
        self.answer_again(write, place).await.map(Some)
    }

    /// Has the journal note what the next statement commits, so that a kill at that moment leaves a doubt and not a gap. The tool
    /// itself sees what has become of a write to its version table.
    pub(super) async fn journal_commit_intent(&mut self, expected: Option<&Expected>, asked: &Intent) {
        let commits = match asked {
            Intent::Commit | Intent::Begin | Intent::Change(_) => self.transaction.writes.clone(),
            _ if self.backend.lock().await.autocommits() => Vec::from_iter(expected.map(|it| it.write.clone())),
            _ => return,
        };
        let is_bookkeeping = |write: &Write| !write.reads_rows && write.tables.iter().all(|it| is_framework_table(it));
        if commits.iter().any(|write| write.digest.is_some() && !is_bookkeeping(write)) {
            self.tell_engine(|waiting| Request::Commits(commits, waiting)).await;
        }
    }

    /// Notes how a row change has ended. Returns the answer for the client.
    pub(super) async fn note_write_outcome(&mut self, expected: Option<Expected>, reply: Reply) -> io::Result<Reply> {
        let Some(Expected { write, verdict, after, .. }) = expected else { return Ok(reply) };
        self.transaction.writes.truncate(after);
        let is_repeating = self.shared.run_once().is_repeating(&write.database);
        match (&reply.error, verdict) {
            (Some(error), Verdict::DoneIfRefused(place))
                if is_repeating && OUTDATED_WRITE_ERRORS.contains(&error.code) =>
            {
                return self.answer_again(&write, place).await;
            }
            (Some(_), _) => self.tell_engine(|waiting| Request::Failed(write, waiting)).await,
            (None, _) => {
                let digest = write.digest.as_deref().unwrap_or_default();
                self.shared.run_once().note_statement_ran(&write.database, digest, verdict, Ran::Rows(&write.tables));
                let ((rows, id), doubt) = match reply.counts() {
                    Some(counts) => (counts, write.doubt),
                    None => ((0, 0), Some(Doubt::NeedsResult)),
                };
                let write = Write { rows, id, doubt, ..write };
                // A backfill is a run of its own, and so has its record.
                if reply.has_run_record {
                    return Ok(reply);
                }
                self.transaction.writes.push(write);
            }
        }
        Ok(reply)
    }

    async fn answer_again(&mut self, write: &Write, place: MemoryIndex) -> io::Result<Reply> {
        let earlier = self.shared.run_once().skip_as_continuation(&write.database, place).unwrap_or_default();
        self.reply_as_skipped(earlier.rows, earlier.id).await
    }

    /// The OK for a row change that is not run, with the row count and insert id that it has had.
    pub(super) async fn reply_as_skipped(&self, rows: u64, id: u64) -> io::Result<Reply> {
        self.shared.run_once().skipped_writes += 1;
        let mut backend = self.backend.lock().await;
        if id > 0 {
            backend.ask(&format!("SET SESSION last_insert_id = {id}")).await?;
        }
        let mut reply = backend.row_change_reply(rows, rows, id);
        reply.add_status(backend.state());
        Ok(reply)
    }

    /// Gives the session's default database to the row changes that lack one.
    pub(super) fn with_database(&self, mut writes: Vec<Write>) -> Vec<Write> {
        for write in writes.iter_mut().filter(|write| write.database.is_empty()) {
            // A query would replace the row count and the warnings of the client's last statement.
            write.database = self.database.clone().unwrap_or_default();
        }
        writes
    }

    /// Has the engine record what the transaction has written, now that it has ended.
    pub(super) async fn record_writes(&self, writes: Vec<Write>, end: End) {
        let mut writes = self.with_database(writes);
        match end {
            End::Committed => {}
            End::RolledBack => writes.clear(),
            End::Failed => writes.iter_mut().for_each(|write| write.digest = None),
        }
        if !writes.is_empty() {
            self.tell_engine(|waiting| Request::Wrote(writes, waiting)).await;
        }
    }

    /// Sends a request for the journal, and waits a moment for it to be written.
    pub(super) async fn tell_engine(&self, request: impl FnOnce(Waiting) -> Request) {
        let (waiting, recorded) = oneshot::channel();
        let _ = self.shared.requests.send(request(Waiting { _client: waiting }));
        let _ = timeout(RECORDED_WITHIN, recorded).await;
    }
}

fn beginning_without_values(text: &str) -> String {
    const ENOUGH_FOR_A_LINE: usize = 1_000;
    let beginning = &text[..text.floor_char_boundary(ENOUGH_FOR_A_LINE)];
    if sql::may_hold_secret(text) { String::new() } else { one_line(&sql::without_strings(beginning)) }
}

fn changed_tables(text: &str, dialect: Dialect) -> Vec<String> {
    let changed = parsed::change(text, dialect).map(|change| change.changed).unwrap_or_default();
    changed.into_iter().map(|(_, table)| table.to_lowercase()).collect()
}

/// Whether a statement leaves values in its session. A procedure does so through the variables among its arguments.
fn sets_variables(text: &str, asked: &Intent, dialect: Dialect) -> bool {
    let has_variable = || sql::tokens(text, dialect).iter().any(|token| token.kind == TokenKind::Variable);
    !SessionUse::of(text, dialect).sets.is_empty() || *asked == Intent::Call && has_variable()
}

/// Whether what a row change leaves depends on the rows that it finds, beyond which of them its condition takes.
fn reads_rows(text: &str, change: &Change, dialect: Dialect) -> bool {
    const VALUE_KEYWORDS: &[&str] = &["CURRENT_TIMESTAMP", "DEFAULT", "FALSE", "NULL", "TRUE"];
    let tokens = sql::tokens(text, dialect);
    if tokens.iter().any(|token| token.is_any(text, &["SELECT", "JOIN", "LIMIT"])) {
        return true;
    }
    let assignments = match change.verb {
        Verb::Update => Clauses::read(Verb::Update, text, dialect, &tokens).map_or(&tokens[..], |it| it.assignments),
        _ => tokens.iter().position(|token| token.is_word(text, "UPDATE")).map_or(&[][..], |at| &tokens[at + 1..]),
    };
    let is_column = |at: usize| {
        let is_called = assignments.get(at + 1).is_some_and(|next| next.is_punct(b'('));
        // `VALUES(n)` is the value that the INSERT lists.
        let is_listed = at >= 2 && assignments[at - 2].is_any(text, &["VALUE", "VALUES"]);
        let is_assigned = assignments.get(at + 1).is_some_and(|next| next.is_punct(b'=') || next.is_punct(b'.'));
        assignments[at].is_name()
            && !(assignments[at].is_any(text, VALUE_KEYWORDS) || is_called || is_listed || is_assigned)
    };
    (0..assignments.len()).any(is_column) || assignments.iter().any(|token| token.is_any(text, &["CASE", "IF"]))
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
    fn a_write_of_constants_reads_no_rows() {
        let dialect = Dialect::new(ServerVersion::new(10, 11, 19));
        for (text, reads) in [
            ("UPDATE t SET t.locked = TRUE, at = NOW(), who = ? WHERE locked = 0", false),
            ("INSERT INTO t VALUES (1, 'a') ON DUPLICATE KEY UPDATE v = VALUES(v)", false),
            ("DELETE FROM t WHERE failed", false),
            ("UPDATE t SET cents = cents * 100", true),
            ("UPDATE t SET n = IF(n = 1, 2, 1)", true),
            ("INSERT INTO t VALUES (1, 1) ON DUPLICATE KEY UPDATE n = n + 1", true),
            ("INSERT INTO t SELECT 1", true),
            ("DELETE FROM t LIMIT 1", true),
        ] {
            assert_eq!(reads_rows(text, &parsed::change(text, dialect).unwrap(), dialect), reads, "{text}");
        }
    }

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
