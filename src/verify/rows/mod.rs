//! Do all nodes hold the same rows? The queries that ask it, what their answers prove, and the statements that repair a row.
//!
//! Nodes are read a moment apart, and nothing stops the writes. `suspect.rs` says why the answer holds all the same.
//!
//! A range whose SHA-1 differs is halved until its rows can be listed. CRC-32 would not do: two differences can cancel out.

mod column;
mod findings;
mod queries;
mod repair;
mod shape;
mod suspect;

pub(crate) use column::{Column, Described};
pub use findings::{Position, RowComparison, RowDifference, RowVerdict, TableRows};
pub(crate) use queries::{Key, Range, Selection};
pub(crate) use repair::{SESSION_SETUP_SQL, delete_and_insert, repair};
pub(crate) use shape::{KeyPart, NodeTable, Shape};
pub(crate) use suspect::{Judgement, Mismatch, Suspect};
