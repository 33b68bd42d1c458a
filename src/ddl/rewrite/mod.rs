//! Statements that can stand in for one ALTER TABLE, and leave the same table and rows.

pub(crate) mod deterministic;
pub(crate) mod enum_append;
pub(crate) mod keep_dropped;
pub mod safe_conversions;
pub(crate) mod split_alter;
