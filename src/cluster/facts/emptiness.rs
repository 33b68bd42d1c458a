//! Whether a table has no rows, read from the table itself: the statistics may say 0 of a table that has rows.

use crate::cluster::{ClusterError, Connector, Session, quote_text};
use crate::sql::TableName;

/// Whether no node has a row of the table, committed or not, present or past. In doubt, false.
pub(crate) async fn is_empty_everywhere(connector: &Connector, table: &TableName) -> bool {
    let answers = connector.observe_all(async |session| is_empty(session, table).await).await;
    answers.into_iter().all(|is_empty| is_empty.unwrap_or(false))
}

async fn is_empty(session: &mut Session, table: &TableName) -> Result<bool, ClusterError> {
    let kind = format!(
        "SET STATEMENT wsrep_sync_wait = 1 FOR SELECT table_type FROM information_schema.tables WHERE table_schema = {} \
         AND table_name = {}",
        quote_text(&table.database),
        quote_text(&table.table)
    );
    let versions = match session.query(&kind).await?.scalar::<String>()?.as_deref() {
        Some("BASE TABLE") => "",
        Some("SYSTEM VERSIONED") => " FOR SYSTEM_TIME ALL",
        _ => return Ok(false),
    };
    // A locking read also meets the rows that an open transaction has inserted.
    let row = format!("SELECT 1 FROM {}{versions} LIMIT 1 LOCK IN SHARE MODE WAIT 1", table.quoted());
    Ok(session.query(&row).await?.is_empty())
}
