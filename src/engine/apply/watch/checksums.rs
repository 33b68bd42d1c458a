//! One checksum for each column of a source that a migration tool reads. It shows whether the column has changed since.

use crate::cluster::{ClusterError, Session};
use crate::engine::apply::step::row_digest::summable_digest;
use crate::engine::apply::step::value_proof::PROVE_WITHIN;
use crate::plan::SourceColumn;

/// The query for the checksums of some columns of one table. Each covers the key too, and so rows that come or go.
pub(crate) fn query(sources: &[SourceColumn]) -> String {
    let checksum = |source: &SourceColumn| {
        format!("CONCAT(COUNT(*), ' ', IFNULL(SUM({}), 0))", summable_digest(source.key.iter().chain([&source.column])))
    };
    let table = sources.first().map(|source| source.table.quoted()).unwrap_or_default();
    format!("SELECT {} FROM {table}", Vec::from_iter(sources.iter().map(checksum)).join(", "))
}

/// Runs a [`query`] on all that any node has committed.
pub(crate) async fn read(session: &mut Session, query: &str) -> Result<Vec<String>, ClusterError> {
    session.query("SET STATEMENT wsrep_sync_wait = 1 FOR SELECT 1").await?;
    let rows = session.ask(query, PROVE_WITHIN).await?;
    rows.first().map_or(Ok(Vec::new()), |row| (0..row.width()).map(|at| row.get(at)).collect())
}
