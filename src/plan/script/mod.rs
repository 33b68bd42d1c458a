//! The SQL of a run, for people: what a plan will send, and what a run has sent (docs/sql.md).
//!
//! No run reads it. `tests/live/script.rs` holds both against the nodes' general logs.

pub(crate) mod line;
pub(crate) mod passes;
pub(crate) mod sent;
pub(crate) mod spellings;
