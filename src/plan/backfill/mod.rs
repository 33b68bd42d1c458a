//! Row changes in a migration: their transactions, and what becomes of the writes of clients meanwhile.

mod catch_up;
mod deletion;
pub(super) mod footprint;
mod history;
pub(super) mod key_gaps;
mod locks;
mod moved_columns;
mod removals;
mod safe_pairs;
mod targets;
pub(super) mod timestamps;
mod transactions;
pub(super) mod trigger_gaps;
mod wanted_watches;
mod write_watch;

pub(super) use history::{Protection, RowHistory};
pub(super) use locks::locked;
pub(crate) use locks::locked_tables;
pub(super) use transactions::{READS_ITSELF, Transactions, divided, needs, tables, units};
pub use wanted_watches::WantedWatch;
pub(super) use write_watch::watches;
pub(crate) use write_watch::{COPIED_MEANWHILE, LOCK_RELEASED, WRITTEN_KEYS};
