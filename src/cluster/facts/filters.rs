//! Reads a node's filters by database, and finds a default database from which DDL passes them.

use std::collections::BTreeMap;

use crate::cluster::{ClusterError, OWN_DATABASE, Session, quote_name};
use crate::plan::check::filters::{Filters, Traffic};

/// It fails without BINLOG MONITOR, so it comes last in a pipeline.
pub(crate) const BINLOG_FILTERS_QUERY: &str = "SHOW MASTER STATUS";

/// The filters of the binary log, for which 10.11 has no variables. Empty without the privilege, and without a binary
/// log, although they act on Galera then too.
pub(crate) async fn read_binlog_filters(session: &mut Session) -> Result<BTreeMap<String, String>, ClusterError> {
    let rows = match session.query(BINLOG_FILTERS_QUERY).await {
        Err(ClusterError::Server { .. }) => return Ok(BTreeMap::new()),
        rows => rows?,
    };
    let Some(row) = rows.first() else { return Ok(BTreeMap::new()) };
    ["Binlog_Do_DB", "Binlog_Ignore_DB"].into_iter().map(|name| Ok((name.to_lowercase(), row.get(name)?))).collect()
}

/// Prepares a session for DDL that belongs to no existing database, such as CREATE DATABASE or GRANT.
///
/// # Errors
/// When some node would skip it, whichever the default database is.
pub(crate) async fn use_unfiltered_database(session: &mut Session, nodes: &[Filters<'_>]) -> Result<(), ClusterError> {
    let passes = |database: &str| nodes.iter().all(|filters| filters.lets_through(Traffic::Ddl(database)));
    if passes("") && passes(OWN_DATABASE) {
        return Ok(());
    }
    let databases: Vec<String> = session.query("SHOW DATABASES").await?.column()?;
    let Some(database) = databases.iter().find(|name| passes(name)) else {
        return Err(ClusterError::NotReplicated(
            "No existing database passes replicate_do_db and replicate_ignore_db on all nodes, so some node would skip \
             any DDL. Take these out of the option files, and restart the nodes one at a time."
                .to_owned(),
        ));
    };
    session.query(&format!("USE {}", quote_name(database))).await.map(drop)
}
