//! Orders DDL in TOI against every write set that could lock its tables (docs/reference/hangs-details.md).
//!
//! Galera lets a write set wait for earlier DDL only if the two share a certification key. But an applier locks more
//! tables than its write set has keys for. If it takes a lock that the DDL needs, each waits for the other for ever.
//! So the DDL must get a key for each table whose write sets can do that.
//!
//! `graph` knows these tables, `locks` what a statement locks and which keys the server gives it, and `spelling` how
//! to add the others.
//!
//! If a cascade reaches a table that has triggers, the tables that those triggers read are connected too. Triggers are followed
//! through routines, views and other databases. Besides those that the manual lists, these statements have no safe form on
//! connected tables:
//!
//! - REPAIR TABLE, changes of a sequence, and DROP DATABASE with connections to another database;
//! - TRUNCATE of a table that `innodb_strict_mode` would not create, or beside a replica that filters it. If a replica cannot be
//!   seen, a TRUNCATE is sent as written while the connected tables are idle, and otherwise as a swap, with a warning;
//! - CREATE OR REPLACE TABLE with LIKE or SELECT, or without a column that takes NULL, has a literal default or is
//!   `AUTO_INCREMENT`;
//! - a change of a system-versioned table that defines no column, if it adds an index or the table has no foreign key;
//! - a change of a routine or view that a connecting trigger uses.
//!
//! While the connected tables are written, such a statement rolls if that needs no guards, or takes a shadow table if clients
//! would stop that roll.

mod follow;
mod footprint;
mod former_writers;
mod graph;
mod index_statements;
mod locks;
mod node_ddl;
mod offline;
mod online_copy;
mod server;
mod spelling;
mod statement;
#[cfg(test)]
mod tests;
mod trigger_targets;

pub(crate) use footprint::{DdlFootprint, MOST_RELAYS};
pub(crate) use former_writers::FormerWrites;
pub(crate) use graph::{ForeignKey, TableGraph};
pub(crate) use locks::{can_hang, locks_table};
pub(crate) use node_ddl::NodeDdl;
pub(crate) use offline::{Hazard, OfflineGraph};
pub(crate) use server::Server;
pub(crate) use spelling::{AWAITING_DROP_PREFIX, DISCARDED_PREFIX, Form, Spelling, Trial, comment_for_all_servers};
pub(crate) use statement::Ddl;

use crate::sql::TableName;

/// Why such DDL needs consent, and what to do.
pub(crate) fn hang_warning(written: &TableName) -> String {
    format!(
        "By a server bug it can hang the whole cluster while clients write to {written}, which is connected with its table \
         by foreign keys or triggers. Pause these writes first."
    )
}

/// The same for a statement that lasts, although nobody writes to the `connected` table now.
pub(crate) fn long_hang_warning(connected: &TableName) -> String {
    format!(
        "By a server bug, one write to {connected} during this statement can hang the whole cluster. It is safe only if nobody writes to the \
         tables that foreign keys or triggers connect with its table."
    )
}

/// Files of up to this size are deleted in about the time that a RENAME takes.
pub(crate) const SMALL_FILE_BYTES: u64 = 16 << 20;
