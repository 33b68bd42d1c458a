//! What a statement is, what the server will really do with it, and whether row replication survives it.
//!
//! ```text
//! text -> ast (parse) -> tables before and after (model) -> facts (classify/gather) -> rules (knowledge) -> judgement
//!                                                       \-> columns, keys, constraints side by side (compat) -> verdict
//! ```
//!
//! - `knowledge/facts.rs` is the vocabulary of `knowledge/rules.rs`.
//! - Of the verdicts of `compat`, `safe` holds whatever the application does, `conditional` while the named conditions hold,
//!   `unsafe` not at all.
//!
//! `Judgement::algorithm` is named as the server names it. A statement's cost is `Judgement::moves`: truncating or discarding a
//! partition, and DISCARD TABLESPACE, look like a rebuild from outside and so are INPLACE, but move nothing.

pub mod ast;
pub mod classify;
pub mod compat;
pub(crate) mod handler;
mod judgement;
pub mod knowledge;
mod loss;
pub mod model;
mod parse;
mod profile;
pub mod rewrite;
mod time_zone;
mod validate;

pub use classify::{Judgement, Moves, judge};
pub(crate) use classify::{is_of_an_unknown_table, no_effect_reasons, with_algorithm_and_lock, with_lock};
pub(crate) use compat::TableDiff;
pub(crate) use compat::render::{definition as column_definition, key as key_definition};
pub use compat::{
    Guard, Piece, Preparation, Rejection, Rollback, Rolling, Window, Writes, repair_table, rollback, rolling,
};
pub(crate) use compat::{preparation, rejections};
pub use judgement::{Algorithm, Compatibility, Condition, Flow, Lock, Reason, Refusal, Verdict};
pub use loss::{Fit, Instead, Loss, Lost, fit, losses};
pub use parse::parse;
pub use profile::{InstantColumns, ServerProfile};
pub use rewrite::deterministic::{DeterministicRewrite, OwnValues};
pub(crate) use rewrite::deterministic::{own_values, reads_fraction};
pub(crate) use rewrite::enum_append::append_members;
pub use rewrite::keep_dropped::{Kept, Label, Term, moment, purged, restored};
pub(crate) use rewrite::keep_dropped::{
    keep_column, keep_table, key_and_check_clauses, restore_foreign_keys_sql, restore_indexes_sql,
};
pub use rewrite::split_alter::{SplitPart, split};
pub use time_zone::ZoneUse;
pub(crate) use time_zone::{has_fixed_moment, is_computed_in_zone, zone_use};
pub(crate) use validate::{broken_keys, shared_cache};

/// What the names of kept columns and tables begin with.
pub(crate) const KEPT_PREFIX: &str = "galera_schema_kept_";
