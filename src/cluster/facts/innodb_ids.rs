//! InnoDB's ids of tables. A table that is made anew, or rebuilt, gets another one.

use std::collections::BTreeMap;

use super::filename;
use crate::cluster::{ClusterError, Session};
use crate::sql::TableName;

/// InnoDB's id of each table of a node; of a partitioned one, the lowest.
#[derive(Debug, Default)]
pub(crate) struct TableIds(BTreeMap<TableName, u64>);

impl TableIds {
    /// Empty without the privilege PROCESS.
    pub(crate) async fn read(session: &mut Session) -> Result<Self, ClusterError> {
        let sql = format!(
            "SET STATEMENT wsrep_sync_wait = 1 FOR SELECT table_id, {} FROM information_schema.innodb_sys_tables WHERE \
             name NOT LIKE BINARY '%/FTS\\_0%' ORDER BY 1 DESC",
            filename::decode_name_sql("name")
        );
        let rows = match session.query(&sql).await {
            Err(error) if error.is_denied() => return Ok(Self::default()),
            rows => rows?,
        };
        rows.iter().map(|row| Ok((filename::table(&row, 1)?, row.get(0)?))).collect::<Result<_, _>>().map(Self)
    }

    pub(crate) fn of(&self, table: &TableName) -> Option<u64> {
        self.0.get(table).copied()
    }

    pub(crate) fn highest(&self) -> Option<u64> {
        self.0.values().max().copied()
    }
}
