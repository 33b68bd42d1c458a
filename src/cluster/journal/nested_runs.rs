//! Runs within a run: one process holds the lease for as long as a migration tool works, and each of its schema changes
//! is a run of its own, which can be resumed like any other.

use serde_json::Value;

use super::{Journal, NewRun, RunRow, WriteError, sql_literal};
use crate::cluster::lease::Holder;
use crate::cluster::{ClusterError, quote_text};
use crate::run::{RunKind, RunState};

impl Journal {
    /// Begins a run in the name of whoever holds the lease with this token. From then on the lease names that run.
    ///
    /// # Errors
    /// As [`Journal::beat`].
    pub(crate) async fn begin_inner(&mut self, token: u64, run: &str, new: &NewRun) -> Result<(), WriteError> {
        let plan = self.plan_literal(&crate::stored::stamped(&new.plan)).await?;
        let sql = format!(
            "INSERT IGNORE INTO {db}.run (id, kind, state, title, plan, holder, token, started) SELECT {run}, {}, 'running', {}, {}, \
             {}, {token}, UTC_TIMESTAMP(6) FROM {db}.lease WHERE name = 'cluster' AND token = {token}; UPDATE {db}.lease SET run = \
             {run} WHERE name = 'cluster' AND token = {token}",
            sql_literal(new.kind),
            quote_text(&new.title),
            plan,
            quote_text(&Holder::this().to_string()),
            db = self.database,
            run = quote_text(run),
        );
        self.write_as_holder(token, &sql).await
    }

    /// The runs nested in the run `around`, in order.
    pub(crate) async fn inner_runs(&mut self, around: &str) -> Result<Vec<RunRow>, ClusterError> {
        let filter = format!("AND JSON_VALUE(plan, '$.{ENCLOSING_RUN_FIELD}') = {}", quote_text(around));
        let mut runs = self.runs(u32::MAX, &filter, None).await?;
        runs.reverse();
        Ok(runs)
    }

    /// Like [`Journal::history`], without the nested runs that have ended.
    pub(crate) async fn history_of_commands(&mut self, limit: u32) -> Result<Vec<RunRow>, ClusterError> {
        let open = RunState::OPEN.map(sql_literal).join(", ");
        let filter = format!("AND (state IN ({open}) OR JSON_VALUE(plan, '$.{ENCLOSING_RUN_FIELD}') IS NULL)");
        if self.exists().await? { self.runs(limit, &filter, None).await } else { Ok(Vec::new()) }
    }

    /// The entries of a run in their order: when each was written, in UTC, and its body.
    pub(crate) async fn entries(&mut self, run: &str) -> Result<Vec<(String, Value)>, ClusterError> {
        let sql =
            format!("SELECT at, body FROM {}.journal WHERE run = {} ORDER BY seq", self.database, quote_text(run));
        let rows = match self.read(&sql).await {
            // Somebody has dropped the table.
            Err(error) if error.is_unknown_column_or_table() => return Ok(Vec::new()),
            read => read?,
        };
        let json = |text: String| serde_json::from_str(&text).unwrap_or_default();
        rows.iter().map(|row| Ok((row.get(0)?, json(row.get(1)?)))).collect()
    }

    /// Leaves an entry for the holder of the lease, under a name that it waits for. The first entry of a name stays.
    pub(crate) async fn leave_message(&mut self, name: &str, body: &Value) -> Result<(), ClusterError> {
        let sql = format!(
            "INSERT IGNORE INTO {}.journal (run, seq, token, at, step, body) VALUES ({}, 0, 0, UTC_TIMESTAMP(6), 'message', {})",
            self.database,
            quote_text(name),
            quote_text(&body.to_string())
        );
        self.session().await?.query(&sql).await.map(drop)
    }

    /// Adds an entry to a list that belongs to no run. Fails if another process has taken this `seq`.
    pub(crate) async fn append(&mut self, list: &str, seq: u64, body: &Value) -> Result<(), ClusterError> {
        let sql = format!(
            "INSERT INTO {}.journal (run, seq, token, at, step, body) VALUES ({}, {seq}, 0, UTC_TIMESTAMP(6), 'list', {})",
            self.database,
            quote_text(list),
            quote_text(&body.to_string())
        );
        self.session().await?.query(&sql).await.map(drop)
    }

    /// Deletes such a list, in small write sets.
    pub(crate) async fn delete_list(&mut self, list: &str) -> Result<(), ClusterError> {
        let sql =
            format!("DELETE FROM {}.journal WHERE run = {} ORDER BY seq LIMIT 4", self.database, quote_text(list));
        while self.session().await?.execute(&sql, None).await?.affected_rows > 0 {}
        Ok(())
    }

    /// The last runs of `migrate`, newest first, without those that have ended with no change and no effect on earlier ones.
    pub(crate) async fn recent_migrate_runs(&mut self, limit: u32) -> Result<Vec<RunRow>, ClusterError> {
        let filter =
            "AND (IFNULL(JSON_LENGTH(summary, '$.databases'), 1) > 0 OR summary LIKE '%\"changes_memory\":true%')";
        self.runs(limit, filter, Some(RunKind::Migrate)).await
    }
}

/// The member of a nested run's plan that names the enclosing run.
pub(crate) const ENCLOSING_RUN_FIELD: &str = "within";
