//! What a run that has stopped leaves beside its entries.

use super::Journal;
use crate::cluster::ClusterError;
use crate::plan::TriggerKind;

/// The table of the progress marks of row changes.
pub(crate) const MARKS_TABLE: &str = "change_mark";

/// The chunks of a row change that are half done.
pub(crate) struct HalfDone {
    /// The number of the first statement of its transaction.
    pub(crate) unit: usize,
    /// The last key that is done, and the one at which the chunks end.
    pub(crate) upto: Vec<String>,
    pub(crate) last: Vec<String>,
}

impl Journal {
    pub(crate) async fn half_done_chunks(&mut self, run: &str) -> Result<Option<HalfDone>, ClusterError> {
        let sql = format!(
            "SELECT unit, upto, last FROM {}.{MARKS_TABLE} WHERE run = ? AND NOT done AND upto IS NOT NULL AND last IS NOT NULL \
             ORDER BY unit DESC LIMIT 1",
            self.database
        );
        let rows = self.session().await?.query_with(&sql, (run,)).await?;
        let Some(row) = rows.first() else { return Ok(None) };
        let key = |text: String| serde_json::from_str(&text).unwrap_or_default();
        Ok(Some(HalfDone { unit: row.get(0)?, upto: key(row.get(1)?), last: key(row.get(2)?) }))
    }

    /// The tables that have the triggers of a fence or a replay.
    pub(crate) async fn watched_tables(&mut self) -> Result<Vec<String>, ClusterError> {
        const TABLES: &str = "SELECT DISTINCT CONCAT(event_object_schema, '.', event_object_table) FROM \
                              information_schema.triggers WHERE LOCATE(?, trigger_name) = 1 ORDER BY 1";
        self.session().await?.query_with(TABLES, (TriggerKind::Watch.prefix(),)).await?.column()
    }
}
