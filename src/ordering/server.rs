//! What the spelling of a statement depends on, besides its tables.

use crate::sql::{Dialect, TableName};
use crate::usage::lower;

#[derive(Clone, Copy, Debug)]
pub(crate) struct Server {
    /// The dialect of a new session.
    pub(crate) dialect: Dialect,
    /// `lower_case_table_names` is not 0.
    pub(crate) folds_names: bool,
    /// The node that gets a statement from its client runs what stands in `/*!99997 .. */`.
    pub(crate) reads_galera_comments: bool,
    /// `wsrep_ignore_apply_errors` lets the nodes compare the errors of DDL, and vote out one that differs.
    pub(crate) votes_on_ddl: bool,
    /// `wsrep_mode` has REQUIRED_PRIMARY_KEY, which rejects each CREATE TABLE that names none, also with LIKE.
    pub(crate) requires_primary_key: bool,
    /// `wsrep_mode` has BINLOG_ROW_FORMAT_ONLY, which rejects RENAME TABLE.
    pub(crate) rejects_rename: bool,
    /// Offline, all tables count as those of one database without a name.
    pub(crate) ignores_databases: bool,
}

impl Server {
    /// A name as this server compares it.
    pub(crate) fn fold(&self, mut name: TableName) -> TableName {
        if self.ignores_databases {
            name.database.clear();
        }
        if self.folds_names { lower(&name) } else { name }
    }
}
