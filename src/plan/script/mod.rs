//! The SQL of a run, for people: what a plan will send, and what a run has sent (docs/guides/sql-preview.md).
//!
//! No run reads it. `tests/live/script.rs` holds both against the nodes' general logs.
//!
//! A planned script shows a chunk without the locking by which it gives way to clients. It only names the
//! drop of a table that an earlier run keeps. A run can differ from it without a mark:
//!
//! - It repeats a statement that finds its table in use.
//! - It sends the user's own text where the server rejects the safe form, and holds the writes to the connected tables.
//! - An account that may not run DDL on one node makes triggers in TOI.
//! - A trigger that is older than its database's collation is moved between two ALTER DATABASE.
//! - In a moved trigger, the script puts the names of databases in backticks.
//!
//! The record of a run has a row change without its chunks, and with its first 2,000 characters. Of a session's settings it has
//! only the default database. Error messages can quote values, so it keeps only the error number. The strings of each user's
//! trigger that a copy re-creates are masked.

pub(crate) mod line;
pub(crate) mod passes;
pub(crate) mod sent;
pub(crate) mod spellings;
