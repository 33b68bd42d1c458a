//! The connection that runs a migration's SQL, and the session state that the migration has set in it.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::time::Duration;

use super::saved_values::{SavedValues, VARIABLE_NAMES_QUERY};
use crate::cluster::{ClusterError, Outcome, Rows, Session, quote_name};
use crate::dml::{last_sequence_values, with_row_count, with_sysdate_as_now};
use crate::engine::apply::safeguard::speller::{NotDone, Ordered};
use crate::engine::runtime::reporter::Reporter;
use crate::event::Event;
use crate::plan::{Plan, PlannedStatement, SessionStep};
use crate::server_error;
use crate::sql::{Dialect, RESET_CHARSET_SQL, TokenKind, tokens};

/// The condition under which InnoDB takes the first INSERT into an empty table as a bulk insert. A later duplicate key, also an ignored
/// one, then rolls the whole transaction back without an error, while its write set keeps the rows (10.11.19).
pub(crate) const ALLOWS_BULK_INSERT: &str = "@@unique_checks + @@foreign_key_checks = 0";

/// The error for a statement whose SQL was left out of the journal.
pub(crate) const TEXT_NOT_JOURNALED: &str = "The text of this statement is not in the journal, because it may contain a secret. Nothing was \
    sent. `schema resume` reads it from the unchanged file, at the path that the run was given. Without that file, end the run \
    with `schema abort`, and apply only the statements that have not begun.";

/// Holds the migration's session between the actions of a run.
#[derive(Default)]
pub(crate) struct SessionKeeper {
    pub(crate) open: Option<MigrationSession>,
    /// A new session on the writer, which has logged in while the run took the lease.
    pub(crate) spare: Option<Session>,
    /// The node and thread of the transaction that is under way. It stays set if a signal drops that action.
    pub(crate) working: Option<(usize, u32)>,
    /// SET statements that restore user variables with possible secrets, by statement index. They never go to the journal.
    pub(crate) secret: BTreeMap<usize, String>,
}

/// A connection that runs the migration's SQL, with the database, character set and progress that it has reached.
pub(crate) struct MigrationSession {
    pub(crate) session: Session,
    pub(crate) dialect: Dialect,
    pub(crate) database: Option<String>,
    /// The index of the last statement whose session steps (SETs and queries) have run.
    pub(crate) done: usize,
    /// What `ROW_COUNT()` would be if nothing but the migration had been sent.
    pub(crate) row_count: i64,
    /// The `character_set_client` that the migration has set, unless it is utf8mb4.
    pub(crate) charset: Option<String>,
    /// A deferred SET that restores the timeouts. It is sent on the next use, to save a round trip.
    pub(crate) owes: Option<&'static str>,
    /// The migration's settings [allow a bulk insert](ALLOWS_BULK_INSERT), so `unique_checks` is on in spite of them.
    pub(crate) forces_unique_checks: bool,
    /// The session's `timestamp` is one that several statements share, and SYSDATE() must give it too.
    pub(crate) shares_clock: bool,
    /// Another session has run earlier statements, so this one lacks what they have drawn from sequences.
    pub(crate) is_successor: bool,
    /// What the migration's queries have returned and nobody has seen yet, each with the number of its statement.
    pub(crate) results: Vec<(usize, Rows)>,
}

impl MigrationSession {
    /// Reads the session's user variables and `LAST_INSERT_ID()`.
    pub(crate) async fn values(&mut self) -> Result<SavedValues, ClusterError> {
        let names = texts(&self.session.query(VARIABLE_NAMES_QUERY).await?)?;
        let values = texts(&self.session.query(&SavedValues::query(&names)).await?)?;
        Ok(SavedValues::of(&names, &values))
    }

    /// Runs the migration's SETs and queries up to statement index `to`. Those up to `passed` have run in an earlier session, so of
    /// these only SETs that always give the same result are repeated.
    pub(crate) async fn advance(&mut self, plan: &Plan, to: usize, passed: usize) -> Result<(), ClusterError> {
        let first = plan.statements.partition_point(|one| one.index <= self.done);
        for statement in plan.statements[first..].iter().take_while(|one| one.index <= to) {
            let is_new = statement.index > passed;
            for step in statement.source.steps.iter().filter(|step| is_new || step.constant && !step.sql.is_empty()) {
                let shown = self.results.len();
                self.step(step).await.map_err(|error| with_statement_location(error, statement))?;
                self.results[shown..].iter_mut().for_each(|(of, _)| *of = statement.index);
            }
            self.done = statement.index;
        }
        Ok(())
    }

    async fn step(&mut self, step: &SessionStep) -> Result<(), ClusterError> {
        if step.sql.is_empty() {
            return Err(text_not_journaled_error());
        }
        match self.use_database(step.database.as_ref()).await {
            Err(error) if error.code() == Some(server_error::BAD_DB_ERROR) && step.constant => {}
            entered => entered?,
        }
        if step.constant {
            return self.set(&step.sql).await;
        }
        self.execute(&step.sql, true).await.map(drop)
    }

    /// Runs a migration's SET and remembers the resulting `character_set_client`, then returns to utf8mb4 for our own queries.
    pub(crate) async fn set(&mut self, sql: &str) -> Result<(), ClusterError> {
        let names_checks = self.show_checks_to(sql).await?;
        self.use_migration_charset().await?;
        self.session.execute(sql, None).await?;
        let sets = self
            .session
            .query_all(&format!("SELECT CAST(@@character_set_client AS BINARY); {RESET_CHARSET_SQL}"))
            .await?;
        let charset = sets.first().map(Rows::scalar::<String>).transpose()?.flatten();
        (self.charset, self.row_count) = (charset.filter(|charset| charset != "utf8mb4"), 0);
        if names_checks {
            self.prevent_bulk_insert().await?;
        }
        Ok(())
    }

    /// Gives `unique_checks` the migration's value if `sql` names one of the two checks. [`Self::prevent_bulk_insert`] must follow then.
    async fn show_checks_to(&mut self, sql: &str) -> Result<bool, ClusterError> {
        let names_checks = names_checks(sql, self.dialect);
        if names_checks && std::mem::take(&mut self.forces_unique_checks) {
            self.session.query("SET SESSION unique_checks = 0").await?;
        }
        Ok(names_checks)
    }

    /// Switches `unique_checks` on where its absence would [allow a bulk insert](ALLOWS_BULK_INSERT). Without it the server
    /// is only free to skip checks, so no valid row change gets another result.
    pub(crate) async fn prevent_bulk_insert(&mut self) -> Result<(), ClusterError> {
        if self.session.query(&format!("SELECT {ALLOWS_BULK_INSERT} LIMIT 1")).await?.scalar()? == Some(true) {
            self.session.query("SET SESSION unique_checks = 1").await?;
            self.forces_unique_checks = true;
        }
        Ok(())
    }

    async fn use_migration_charset(&mut self) -> Result<(), ClusterError> {
        if let Some(charset) = &self.charset {
            self.session.query(&format!("SET SESSION character_set_client = {charset}")).await?;
        }
        Ok(())
    }

    pub(crate) async fn use_database(&mut self, database: Option<&String>) -> Result<(), ClusterError> {
        if let Some(name) = database.filter(|name| self.database.as_ref() != Some(name)) {
            self.session.query(&format!("USE {}", quote_name(name))).await?;
            self.database = Some(name.clone());
        }
        Ok(())
    }

    /// Executes migration SQL in the migration's character set. With `looks_back`, `self.row_count` replaces `ROW_COUNT()` in it.
    pub(crate) async fn execute(&mut self, sql: &str, looks_back: bool) -> Result<Outcome, ClusterError> {
        let sql = self.as_sent(sql, looks_back);
        if self.is_successor {
            self.refuse_lost_sequence_value(&sql).await?;
        }
        let names_checks = self.show_checks_to(&sql).await?;
        self.use_migration_charset().await?;
        let mut results = Vec::new();
        let outcome = self.session.execute_reading(&sql, &mut results).await;
        self.results.extend(results.into_iter().map(|rows| (self.done, rows)));
        let outcome = self.finish_statement(outcome).await?;
        if names_checks {
            self.prevent_bulk_insert().await?;
        }
        Ok(outcome)
    }

    fn as_sent<'s>(&self, sql: &'s str, looks_back: bool) -> Cow<'s, str> {
        let mut sql = Cow::Borrowed(sql);
        if looks_back {
            sql = with_row_count(&sql, self.dialect, self.row_count).into();
        }
        if self.shares_clock {
            sql = with_sysdate_as_now(&sql, self.dialect).into();
        }
        sql
    }

    /// What an expression such as `LASTVAL(s)` gives now.
    pub(crate) async fn last_value(&mut self, expression: &str) -> Result<Option<i64>, ClusterError> {
        let rows = self.query_narrowed(expression, &format!("SELECT CAST({expression} AS SIGNED) LIMIT 1")).await?;
        Ok(rows.scalar::<Option<i64>>()?.flatten())
    }

    /// No statement can set the last value of a sequence, so a new session cannot get it back.
    async fn refuse_lost_sequence_value(&mut self, sql: &str) -> Result<(), ClusterError> {
        for value in last_sequence_values(sql, self.dialect) {
            if self.last_value(value).await?.is_none() {
                return Err(lost_sequence_value_error(value, "the run's earlier session"));
            }
        }
        Ok(())
    }

    /// Shows what the migration's queries have returned.
    pub(crate) fn show_results(&mut self, reporter: &Reporter<'_>) {
        for (statement, rows) in self.results.drain(..) {
            let (columns, rows) = (rows.column_names().to_vec(), texts(&rows).unwrap_or_default());
            reporter.show(Event::QueryResult { statement, columns, rows });
        }
    }

    /// As [`Self::query_narrowed`], for a query that must find the same rows as the statement, and may take up to `limit`.
    pub(crate) async fn select_narrowed(
        &mut self,
        written: &str,
        query: &str,
        limit: Duration,
    ) -> Result<Rows, ClusterError> {
        let query = self.as_sent(query, true);
        let is_foreign = !written.is_ascii() && self.charset.is_some();
        if is_foreign {
            self.use_migration_charset().await?;
        }
        let sets = self.session.query_all_within(&query, limit).await;
        if is_foreign && self.session.is_usable() {
            self.session.query(RESET_CHARSET_SQL).await?;
        }
        Ok(sets?.pop().unwrap_or_default())
    }

    /// Executes the statement `written` in a form that names key columns. Those names are UTF-8, whatever character set
    /// the migration has set, and an ASCII statement reads the same in all.
    pub(crate) async fn execute_narrowed(
        &mut self,
        written: &str,
        narrowed: &str,
        looks_back: bool,
    ) -> Result<Outcome, ClusterError> {
        let charset = if written.is_ascii() { self.charset.take() } else { None };
        let outcome = self.execute(narrowed, looks_back).await;
        self.charset = self.charset.take().or(charset);
        outcome
    }

    /// As [`Self::execute_narrowed`], for a query of the run's own that holds parts of the statement `written`.
    pub(crate) async fn query_narrowed(&mut self, written: &str, query: &str) -> Result<Rows, ClusterError> {
        if written.is_ascii() || self.charset.is_none() {
            return self.session.query(query).await;
        }
        self.use_migration_charset().await?;
        let rows = self.session.query(query).await;
        if self.session.is_usable() {
            self.session.query(RESET_CHARSET_SQL).await?;
        }
        rows
    }

    /// Whether the server reads the migration's SQL as the UTF-8 that it is.
    pub(crate) fn reads_utf8(&self) -> bool {
        self.charset.as_ref().is_none_or(|charset| charset.starts_with("utf8"))
    }

    /// Executes a statement in TOI.
    pub(crate) async fn send_in_toi(&mut self, ordered: &Ordered) -> Result<(), NotDone> {
        if self.reads_utf8() || !ordered.needs_utf8() {
            self.use_migration_charset().await?;
        } else if !ordered.written().is_ascii() {
            return Err(NotDone::not_utf8());
        }
        let outcome = ordered.send(&mut self.session).await;
        self.finish_statement(outcome).await.map(drop).map_err(|error| ordered.failure(error))
    }

    /// After migration SQL: returns to utf8mb4, and notes the row count.
    async fn finish_statement(&mut self, outcome: Result<Outcome, ClusterError>) -> Result<Outcome, ClusterError> {
        if self.charset.is_some() && self.session.is_usable() {
            self.session.query(RESET_CHARSET_SQL).await?;
        }
        let outcome = outcome?;
        self.row_count = i64::try_from(outcome.affected_rows).unwrap_or(i64::MAX);
        Ok(outcome)
    }

    /// Forces a new USE, after a statement that may have dropped or created the default database.
    pub(crate) fn forget_database(&mut self) {
        self.database = None;
    }
}

/// Whether SQL may read or set `unique_checks` or `foreign_key_checks`.
fn names_checks(sql: &str, dialect: Dialect) -> bool {
    let has_name = |text: &str| {
        let text = text.to_ascii_lowercase();
        text.contains("unique_checks") || text.contains("foreign_key_checks")
    };
    has_name(sql) && tokens(sql, dialect).iter().any(|it| it.kind != TokenKind::String && has_name(it.text(sql)))
}

pub(crate) fn lost_sequence_value_error(value: &str, lost_with: &str) -> ClusterError {
    ClusterError::Unsupported(format!(
        "The value of `{value}` was lost with {lost_with}. End the run with `schema abort`, and apply the rest with that number \
         written out."
    ))
}

pub(crate) fn text_not_journaled_error() -> ClusterError {
    ClusterError::Unsupported(TEXT_NOT_JOURNALED.to_owned())
}

/// Appends the statement's number, file and line to a server error.
fn with_statement_location(mut error: ClusterError, statement: &PlannedStatement) -> ClusterError {
    if let ClusterError::Server { message, .. } = &mut error {
        *message = format!(
            "{message} (at statement {}, {}:{})",
            statement.index, statement.source.file, statement.source.line
        );
    }
    error
}

fn texts(rows: &Rows) -> Result<Vec<Vec<Option<String>>>, ClusterError> {
    rows.iter().map(|row| (0..row.width()).map(|column| row.get(column)).collect()).collect()
}
