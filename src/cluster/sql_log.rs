//! Collects the statements that change a schema or a server's settings, until the run's record takes them.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::error::ClusterError;
use crate::plan::script::sent::redacted;
use crate::plan::{Route, SentSql};

/// The most characters that are kept of DDL, and of a row change. The plan has the whole text of the latter.
const MAX_LOGGED_DDL_CHARS: usize = 100_000;
const MAX_LOGGED_ROW_CHANGE_CHARS: usize = 2_000;

/// Shared by all sessions of a connector.
#[derive(Clone, Debug, Default)]
pub(crate) struct SqlLog(Arc<Mutex<Vec<SentSql>>>);

impl SqlLog {
    fn entries(&self) -> MutexGuard<'_, Vec<SentSql>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Notes a statement before it is sent, because its answer may never come.
    pub(crate) fn begin(&self, node: &str, route: Route, database: Option<String>, sql: &str) -> SentSql {
        let mut sql = redacted(sql);
        let longest = if route == Route::Rows { MAX_LOGGED_ROW_CHANGE_CHARS } else { MAX_LOGGED_DDL_CHARS };
        if let Some((end, _)) = sql.char_indices().nth(longest) {
            sql.replace_range(end.., " ... (the rest is not kept)");
        }
        let (at, node) = (jiff::Timestamp::now().as_microsecond(), node.to_owned());
        let begun = SentSql { at, node, route, database, sql, attempts: 1, seconds: None, error: None };
        self.entries().push(begun.clone());
        begun
    }

    /// Notes the answer. DDL on one node may take thousands of attempts, which become one entry.
    pub(crate) fn end(&self, mut sent: SentSql, error: Option<&ClusterError>) {
        let mut entries = self.entries();
        if entries.pop_if(|last| *last == sent).is_some()
            && let Some(failed) = entries.pop_if(|it| it.error.is_some() && it.node == sent.node && it.sql == sent.sql)
        {
            (sent.at, sent.attempts) = (failed.at, failed.attempts + 1);
        }
        sent.seconds = Some((jiff::Timestamp::now().as_microsecond() - sent.at) as f64 / 1e6);
        sent.error = error.map(|error| match error.code() {
            Some(code) => format!("error {code}"),
            None if error.outcome_unknown() => "outcome unknown".to_owned(),
            None => "not run".to_owned(),
        });
        entries.push(sent);
    }

    pub(crate) fn take(&self) -> Vec<SentSql> {
        std::mem::take(&mut *self.entries())
    }

    /// Returns entries that could not be saved.
    pub(crate) fn put_back(&self, earlier: Vec<SentSql>) {
        self.entries().splice(..0, earlier);
    }
}
