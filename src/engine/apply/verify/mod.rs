//! Checks of rows and indexes on all nodes, before a swap and at the end of a run.

pub(crate) mod indexes;
pub(crate) mod rows;
