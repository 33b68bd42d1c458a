//! Several statements in one round trip, for code that sends them one by one.
//!
//! A caller names the statements that it is about to send. They go out together, and their answers wait in the session. The
//! code after it is the same with or without this, and handles each answer and each error where it always did.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use futures_util::future::BoxFuture;
use tokio::time::Instant;

use super::Session;
use crate::cluster::{ClusterError, Rows};
use crate::server_error;

/// The column of the result that stands after each statement's own.
const END_MARKER_COLUMN: &str = "galera_schema_end";
/// How long the answer to a query may wait for its caller.
const MAX_ANSWER_AGE: Duration = Duration::from_millis(250);
/// The most groups in one request, and the bytes after which it takes no further one. An error wastes the rest of a request.
const MAX_GROUPS_AND_BYTES: (usize, usize) = (16, 32_000);
/// How long a plugin that was not loaded is assumed to be still missing.
const MISSING_PLUGIN_TTL: Duration = Duration::from_secs(5);

pub(super) type Answer = Result<Vec<Rows>, ClusterError>;

/// The answers that wait in a session.
#[derive(Debug, Default)]
pub(super) struct Pipeline {
    waiting: Vec<(String, Answer)>,
    /// When the waiting answers expire; set only if all their statements can be sent again. A caller may leave some answers
    /// unread.
    stale_at: Option<Instant>,
}

/// Queries on the table of a plugin that is not loaded, by node and text. Their error would end each pipeline.
#[derive(Clone, Debug, Default)]
pub(in crate::cluster) struct MissingPlugins(Arc<Mutex<Errors>>);

type Errors = BTreeMap<(String, String), (ClusterError, Instant)>;

impl MissingPlugins {
    fn error(&self, node: &str, sql: &str) -> Option<ClusterError> {
        let all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.get(&(node.to_owned(), sql.to_owned()))
            .filter(|(_, at)| at.elapsed() < MISSING_PLUGIN_TTL)
            .map(|(error, _)| error.clone())
    }

    fn note(&self, node: &str, sql: &str, error: &ClusterError) {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.insert((node.to_owned(), sql.to_owned()), (error.clone(), Instant::now()));
    }
}

impl Pipeline {
    /// The answer to a statement that was sent ahead. Any other statement makes all answers stale.
    pub(super) fn take(&mut self, sql: &str) -> Option<Answer> {
        let is_fresh = self.stale_at.is_none_or(|at| Instant::now() < at);
        let Some(at) = self.waiting.iter().position(|(sent, _)| is_fresh && sent == sql) else {
            self.waiting.clear();
            return None;
        };
        self.waiting.drain(..=at).next_back().map(|(_, answer)| answer)
    }

    pub(super) fn clear(&mut self) {
        self.waiting.clear();
    }
}

impl Session {
    /// Sends the first group of statements ahead with some of the next ones, unless it has gone with an earlier group.
    /// Each group must have a statement that is not a plain query. Until one fails, the caller must send nothing else.
    pub(crate) async fn send_groups_ahead(
        &mut self,
        groups: impl IntoIterator<Item = Vec<String>>,
    ) -> Result<(), ClusterError> {
        let mut groups = groups.into_iter().take(MAX_GROUPS_AND_BYTES.0);
        let mut statements = groups.next().unwrap_or_default();
        let has_gone = |sql: &String| !is_read_only(sql) && self.pipeline.waiting.iter().any(|(sent, _)| sent == sql);
        if statements.is_empty() || statements.iter().any(has_gone) {
            return Ok(());
        }
        for group in groups {
            if statements.iter().chain(&group).map(String::len).sum::<usize>() > MAX_GROUPS_AND_BYTES.1 {
                break;
            }
            statements.extend(group);
        }
        self.send_ahead(&Vec::from_iter(statements.iter().map(String::as_str))).await
    }

    /// Sends statements now that the caller sends next, in this order. They run up to the first error.
    ///
    /// # Errors
    /// When the session breaks. The error of a statement is its answer.
    pub(crate) fn send_ahead<'a>(&'a mut self, statements: &'a [&'a str]) -> BoxFuture<'a, Result<(), ClusterError>> {
        Box::pin(async move {
            self.pipeline.clear();
            let (mut waiting, missing) = (Vec::new(), self.missing_plugins.clone());
            let mut rest = statements;
            while !rest.is_empty() {
                let known: Vec<Option<ClusterError>> = rest.iter().map(|sql| missing.error(self.node(), sql)).collect();
                let sent = rest.iter().zip(&known).filter(|(_, known)| known.is_none());
                let script: String =
                    sent.map(|(sql, _)| format!("{sql}\n; SELECT 1 AS {END_MARKER_COLUMN};")).collect();
                let (sets, mut error) = if script.is_empty() {
                    Default::default()
                } else {
                    self.run_until_error(&script, self.login.timeouts.query).await?
                };
                let mut results = sets.split_inclusive(|rows| rows.has_column(END_MARKER_COLUMN));
                let mut goes_on: &[&str] = &[];
                for (at, (sql, known)) in rest.iter().zip(known).enumerate() {
                    let sql = (*sql).to_owned();
                    if let Some(known) = known {
                        waiting.push((sql, Err(known)));
                        continue;
                    }
                    if let Some((_, own)) = results
                        .next()
                        .and_then(<[Rows]>::split_last)
                        .filter(|(end, _)| end.has_column(END_MARKER_COLUMN))
                    {
                        waiting.push((sql, Ok(own.to_vec())));
                        continue;
                    }
                    match error.take() {
                        Some(error) if error.code() == Some(server_error::UNKNOWN_TABLE) && is_read_only(&sql) => {
                            missing.note(self.node(), &sql, &error);
                            waiting.push((sql, Err(error)));
                            goes_on = &rest[at + 1..];
                        }
                        // An observer asks again when its turn comes.
                        Some(error) if error.code() == Some(server_error::LOCK_DEADLOCK) && self.retries > 0 => {}
                        error => waiting.extend(error.map(|error| (sql, Err(error)))),
                    }
                    break;
                }
                rest = goes_on;
            }
            let stale_at = statements.iter().all(|sql| is_read_only(sql)).then(|| Instant::now() + MAX_ANSWER_AGE);
            self.pipeline = Pipeline { waiting, stale_at };
            Ok(())
        })
    }
}

/// Whether statements leave their session as it was. Rather no than yes: a semicolon in a text is taken for the end of one.
pub(super) fn is_read_only(sql: &str) -> bool {
    let reads =
        |statement: &str| statement.is_empty() || ["SELECT ", "SHOW "].iter().any(|word| statement.starts_with(word));
    sql.split(';').map(str::trim).all(reads) && !["_LOCK(", " INTO ", ":="].iter().any(|word| sql.contains(word))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_answer_is_given_once_and_not_after_another_statement() {
        let sent = || Pipeline {
            waiting: ["a", "b", "c"].map(|sql| (sql.to_owned(), Ok(Vec::new()))).to_vec(),
            stale_at: None,
        };
        let mut pipeline = sent();
        assert_eq!(["b", "c", "c"].map(|sql| pipeline.take(sql).is_some()), [true, true, false]);
        let mut pipeline = sent();
        assert_eq!(["a", "other", "b"].map(|sql| pipeline.take(sql).is_some()), [true, false, false]);
        assert!(Pipeline { stale_at: Some(Instant::now()), ..sent() }.take("a").is_none());
    }

    #[test]
    fn what_may_change_a_session_is_not_read_only() {
        assert!(is_read_only("SELECT 1; SHOW GRANTS;"));
        for sql in ["SELECT 1; SET a = 1", "SELECT GET_LOCK('a', 0)", "SELECT 1 INTO @a", "START TRANSACTION", "USE a"]
        {
            assert!(!is_read_only(sql), "{sql}");
        }
    }
}
