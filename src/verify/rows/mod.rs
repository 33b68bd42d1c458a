//! Do all nodes hold the same rows? The queries that ask it, what their answers prove, and the statements that repair a row.
//!
//! Nodes are read a moment apart, and nothing stops the writes. `docs/dev/run.md` says why the answer holds all the same.

mod column;
mod findings;
mod queries;
mod repair;
mod shape;
mod suspect;

pub(crate) use column::{Column, Described};
pub use findings::{Position, RowComparison, RowDifference, RowVerdict, TableRows};
pub(crate) use queries::{Key, Range, Selection};
pub(crate) use repair::{SESSION, repair, replacement};
pub(crate) use shape::{KeyPart, NodeTable, Shape};
pub(crate) use suspect::{Judgement, Mismatch, Suspect};
