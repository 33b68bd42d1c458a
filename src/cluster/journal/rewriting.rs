//! Rewrites what a finished run has stored. That needs no lease, because nothing else writes to such a run.

use serde_json::Value;

use super::{DDL_CONFLICT_BACKOFF, Journal, PIECES_FIELD, RETRIES, RunRow, is_conflict};
use crate::cluster::{ClusterError, quote_text};
use crate::retry::retry;

/// The table that saves the variables of a migration's session for a resume.
pub(crate) const SAVED_SESSION_TABLE: &str = "saved_session";

impl Journal {
    /// Changes the bodies of a run's steps and of its record.
    pub(crate) async fn rewrite_entries(&mut self, run: &str, change: impl Fn(&mut Value)) -> Result<(), ClusterError> {
        let (database, run) = (self.database.clone(), quote_text(run));
        for table in ["journal", "track"] {
            let rows = match self.read(&format!("SELECT seq, body FROM {database}.{table} WHERE run = {run}")).await {
                Err(error) if error.is_missing_table() => continue,
                rows => rows?,
            };
            for row in rows.iter() {
                let Ok(before) = serde_json::from_str::<Value>(&row.get::<String>(1)?) else { continue };
                let (seq, mut after) = (row.get::<u64>(0)?, before.clone());
                change(&mut after);
                if after != before {
                    let body = quote_text(&after.to_string());
                    self.rewrite(&format!(
                        "UPDATE {database}.{table} SET body = {body} WHERE run = {run} AND seq = {seq}"
                    ))
                    .await?;
                }
            }
        }
        Ok(())
    }

    /// Replaces the summary and the plan of a run, where they differ.
    pub(crate) async fn rewrite_run(&mut self, before: &RunRow, after: &RunRow) -> Result<(), ClusterError> {
        let (runs, id) = (format!("{}.run", self.database), quote_text(&before.id));
        if after.summary != before.summary {
            let summary = quote_text(&after.summary.to_string());
            self.rewrite(&format!("UPDATE {runs} SET summary = {summary} WHERE id = {id}")).await?;
        }
        if after.plan == before.plan {
            return Ok(());
        }
        let pieces = format!("JSON_VALUE(plan, '$.{PIECES_FIELD}')");
        let list: Option<String> =
            self.read(&format!("SELECT IFNULL({pieces}, '') FROM {runs} WHERE id = {id}")).await?.scalar()?;
        let plan = self.plan_literal(&after.plan).await?;
        self.rewrite(&format!("UPDATE {runs} SET plan = {plan} WHERE id = {id}")).await?;
        // Runs with equal plans share their pieces.
        if let Some(list) = list.filter(|list| !list.is_empty())
            && self.count(&format!("SELECT COUNT(*) FROM {runs} WHERE {pieces} = {}", quote_text(&list))).await?
                == Some(0)
        {
            self.delete_list(&list).await?;
        }
        Ok(())
    }

    pub(crate) async fn delete_saved_session(&mut self, run: &str) -> Result<(), ClusterError> {
        let sql = format!("DELETE FROM {}.{SAVED_SESSION_TABLE} WHERE run = {}", self.database, quote_text(run));
        match self.rewrite(&sql).await {
            Err(error) if error.is_missing_table() => Ok(()),
            deleted => deleted,
        }
    }

    async fn rewrite(&mut self, sql: &str) -> Result<(), ClusterError> {
        retry!(RETRIES, DDL_CONFLICT_BACKOFF, self.session().await?.query(sql).await, Err(error) if is_conflict(error))
            .map(drop)
    }
}
