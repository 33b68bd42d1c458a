//! Watches: triggers that record or reject the writes of clients beside a backfill, and the replay of the backfill on them.
//!
//! `plan/backfill/history.rs` finds the tables that need one.

pub(super) mod late;
pub(super) mod late_planning;
mod merge;
pub(super) mod moved_columns;
pub(super) mod new_column;
pub(super) mod questions;
mod reasons;
pub(super) mod replay;
mod row_by_row;
pub(super) mod source_check;
pub(super) mod triggers;
pub(super) mod wanted;
pub(super) mod write_watch;

pub(crate) use source_check::SourceCheck;
pub(crate) use triggers::{
    RecordTable, WRITTEN_KEYS_COLUMNS, WRITTEN_KEYS_TABLE, WatchRecord, reject, reject_only_handlers,
};
pub use wanted::{RowByRow, WantedWatch};
pub(super) use write_watch::attach_watches;
