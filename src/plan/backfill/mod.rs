//! Row changes in a migration: their transactions, and what becomes of the writes of clients meanwhile.
//!
//! `online` lists the statements whose chunks need no fence, and `trial` those that cannot fail half-way.
//!
//! # When a source goes
//!
//! | your migration | what happens | the plan says |
//! |---|---|---|
//! | UPDATEs fill only new columns, or one column where it is NULL. They can be chunked, use no variables and fire no trigger, and no other statement touches their columns. | a replay | `backfill-replayed` |
//! | A long INSERT .. SELECT moves columns of one table into a new table, which has an index on the source's primary key. | a replay, which first deletes the earlier copies of those rows | `backfill-replayed` |
//! | Any other backfill. | a fence on the source, until that is gone | `writes-fenced` |
//!
//! The *source* is all that the backfill reads, also through views, routines, triggers and generated columns. If `schema` cannot
//! parse one of these, it counts the whole database. It creates no triggers where no write can be lost: for example, when the
//! updated table itself is dropped. A cascade fires no trigger, so the parents that cascade into a source get a fence in either case.
//!
//! # Filling under an old name
//!
//! A fence is made of triggers, and an UPDATE of a row that has not been copied yet fires none. It would succeed and change
//! nothing. So a new **table** is filled under the name `galera_schema_filling_…`, and gets its real name when it is complete.
//! Until then clients get error 1146. After `abort` it keeps the temporary name. This works only if nothing but the table's own
//! indexes and ALTERs stands between CREATE TABLE and INSERT .. SELECT, and each of these statements names the table once.
//!
//! A new **column** is fenced until it is filled.

mod alike;
mod archiving;
mod cascading_parents;
mod definition_fills;
mod deletion;
mod divided_fills;
pub(super) mod footprint;
mod history;
mod implied;
pub(super) mod key_gaps;
mod locks;
mod online;
pub(super) mod removals;
mod safe_pairs;
mod shape;
mod shared_clock;
mod source_columns;
mod sources;
mod targets;
pub(super) mod timestamps;
mod transactions;
mod trial;
mod trigger_assignments;
pub(super) mod trigger_gaps;

pub use history::NewNames;
pub(super) use history::{Protection, RowHistory};
pub(super) use locks::fence_locked_tables;
pub(crate) use locks::locked_tables;
pub(crate) use shape::OnlineShape;
pub(crate) use shared_clock::OWN_CLOCK_TEXT;
pub(crate) use source_columns::SourceColumn;
pub(super) use transactions::{Transactions, assign_transactions, needs, plan_chunks, tables, write_set_rows};
