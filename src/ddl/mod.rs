//! What a statement is, what the server will really do with it, and whether row replication survives it.

mod alike;
mod append;
pub mod ast;
pub mod classify;
pub mod compat;
mod judgement;
mod kept;
pub mod knowledge;
mod loss;
pub mod model;
mod new_columns;
mod parse;
mod profile;
mod refuse;
mod split;

pub use alike::{Alike, OwnValues, own_values, reads_fraction};
pub use append::append_members;
pub use classify::{FORMAT_AS_BEFORE, Judgement, Moves, in_this_way, judge, without_effect};
pub use compat::{Guard, Preparation, Rolling, WayBack, Window, preparation, repair_table, rolling, way_back};
pub use judgement::{Algorithm, Compatibility, Condition, Flow, Lock, Reason, Refusal, Verdict};
pub use kept::{Kept, Label, Term, foreign_keys_again, keep_column, keep_table, kept_name, moment, purged, restored};
pub use knowledge::gives_one_value;
pub use loss::{Fit, Instead, Loss, Lost, fit, losses};
pub use new_columns::{NEW_COLUMN_PREFIX, NewColumns, new_columns};
pub use parse::parse;
pub use profile::{InstantColumns, ServerProfile};
pub use refuse::{broken_keys, shared_cache};
pub use split::{SplitPart, split};

/// What the names of kept columns and tables begin with.
pub const KEPT_PREFIX: &str = "galera_schema_kept_";
