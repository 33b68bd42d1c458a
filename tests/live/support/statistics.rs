//! Small tables that seem large to a plan.

use galera_schema::sandbox::{Error, Sandbox};

use super::all_caught_up;

/// Overwrites InnoDB's statistics of a table that has `STATS_AUTO_RECALC = 0`. Those rows differ between nodes, so a
/// replicated UPDATE could get a node voted out.
pub async fn claim_size(sandbox: &Sandbox, database: &str, table: &str, rows: u64, pages: u64) -> Result<(), Error> {
    // A rename makes InnoDB read the statistics again.
    let claim = format!(
        "SET wsrep_on = OFF, sql_log_bin = 0; \
         UPDATE mysql.innodb_table_stats SET n_rows = {rows}, clustered_index_size = {pages} \
         WHERE database_name = DATABASE() AND table_name = '{table}'; RENAME TABLE {table} TO away, away TO {table}"
    );
    all_caught_up(sandbox).await;
    for node in sandbox.nodes() {
        node.execute_in(database, &claim).await?;
    }
    Ok(())
}
