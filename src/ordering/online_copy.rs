//! Keeps writes off a partitioned table while ALTER TABLE copies it.
//!
//! From 11.2 on the server copies a table under LOCK=NONE, and then replays the writes that it has logged meanwhile. For a
//! partitioned table it also replays those that were rolled back (11.8.9). In TOI that is every one of them, and each
//! node has its own, so the nodes end with different rows. No write could commit meanwhile, so a lock costs none.

use super::index_statements::{add_index, drop_index};
use super::spelling::table_has;
use super::statement::Ddl;
use crate::ddl::ast::{AlterTable, Body, Operation, PartitionMethod};
use crate::ddl::{Lock, with_lock};
use crate::quirk::Quirk;

/// What to send for a statement that may copy its table online.
pub(crate) struct LockedCopy {
    /// The query for whether the table is partitioned.
    pub(crate) is_needed: String,
    pub(crate) sql: String,
}

impl Ddl {
    /// `None` if the statement cannot copy its table online.
    pub(crate) fn locked_copy(&self) -> Option<LockedCopy> {
        if !Quirk::CopiesOnline.is_in(self.server.dialect.version) {
            return None;
        }
        let respelled = |sql: String| self.with_other_sql(&sql).locked_copy();
        let alter = match &self.tree.body {
            Body::AlterTable(alter) => alter,
            Body::CreateIndex(index) => return respelled(add_index(self, index)?),
            Body::DropIndex(index) => return respelled(drop_index(self, index)?),
            _ => return None,
        };
        if matches!(alter.algorithm.as_deref(), Some("INSTANT" | "NOCOPY" | "INPLACE")) {
            return None;
        }
        let lock = match alter.lock.as_deref().or(alter.online.then_some("NONE")) {
            Some("NONE") => Lock::Shared,
            None if only_sets_interval(alter) => return None,
            // Every other change accepts this one.
            None | Some("DEFAULT") => Lock::Exclusive,
            Some(_) => return None,
        };
        let is_partitioned = table_has(&self.name(&alter.table), "create_options LIKE '%partitioned%'");
        Some(LockedCopy { is_needed: format!("SELECT {is_partitioned}"), sql: with_lock(&self.sql, alter, lock)? })
    }
}

/// Whether the statement may only give the partitions of history another interval. The server takes no LOCK with that.
fn only_sets_interval(alter: &AlterTable) -> bool {
    let [Operation::PartitionBy(new)] = Vec::from_iter(alter.operations())[..] else { return false };
    matches!(new.method, PartitionMethod::SystemTime(_)) && new.partitions.is_empty() && new.count.is_none()
}
