//! What a server will really do with a statement: algorithm, lock, what it moves, and the text to send.
//!
//! `algorithm_clause.rs` adds `ALGORITHM=` and `LOCK=` to the user's text; a copy gets only the lock. Nothing is
//! added to an uncertain judgement, a statement that would be refused, DROP INDEX, or partition maintenance.
//!
//! From 11.2 on, the server copies where the cheap way cannot give LOCK=NONE. That is judged as a copy (`lock-costs-a-copy`).
//!
//! Before 11.2 the server takes ALGORITHM=INSTANT and then copies for the clauses of `silent-copy`, for ADD SYSTEM VERSIONING,
//! and for dropping the primary key, or the unique key that stands for it, of a table that is partitioned by an expression or by
//! SYSTEM_TIME. These are judged as copies. INSTANT is never written there.
//!
//! # Worst cases
//!
//! Where a fact is missing the most expensive possible answer is given, and `missing-fact` names the fact. With a dump that is
//! rare:
//!
//! - NOT NULL dropped in a ROW_FORMAT=REDUNDANT table with text columns: a rebuild where a FULLTEXT key was dropped once, else
//!   instant;
//! - PARTITION BY SYSTEM_TIME with the interval that the table has: a copy if it also begins at the same moment, else only a
//!   definition;
//! - outside of strict modes, a new column whose default the session or the time gives: a copy where it does not fit, else
//!   instant;
//! - NULL beside AUTO_INCREMENT: whether the column was defined with NOT NULL is not printed;
//! - a definition that is not in the dump, or was not understood: a copy.
//!
//! A first FULLTEXT key is called a rebuild, without `missing-fact`: that is the rule, and cheaper only after a dropped one.
//!
//! A dropped FULLTEXT key leaves a hidden FTS_DOC_ID. Adding, dropping or moving a column is then a rebuild, and a new FULLTEXT
//! key NOCOPY. A plan knows this only if INNODB_SYS_COLUMNS shows it on all nodes (with PROCESS); `ddl/knowledge/rules.rs` says
//! why it otherwise sends INSTANT.
//!
//! No definition shows a row format from an earlier `innodb_default_row_format`, so a plan asks `information_schema`. In COMPACT
//! and REDUNDANT a column of a key holds 767 bytes: a longer key is refused, with the way out (FORCE).
//!
//! # Not known
//!
//! - Whether an Aria table has TRANSACTIONAL=0 after REMOVE PARTITIONING. No definition shows it, and EXCHANGE PARTITION may fail
//!   on it.
//! - Nothing shows whether a table was altered instantly before.
//! - What untested versions do. Rules from 11.2 on rest on the manual and on 11.8, those before 10.4 on the manual alone. Each
//!   rule names its source.

mod algorithm_clause;
mod data_movement;
mod decide;
mod gather;
mod judge;
mod no_effect;
mod partition;
mod system_time;
#[cfg(test)]
mod tests;
pub(crate) mod type_change;

pub(crate) use algorithm_clause::{with_algorithm_and_lock, with_lock};
pub use data_movement::Moves;
pub(crate) use gather::plain_text;
pub(crate) use judge::is_of_an_unknown_table;
pub use judge::{Judgement, judge};
pub(crate) use no_effect::no_effect_reasons;
pub(crate) use type_change::{TypeChange, compare};
