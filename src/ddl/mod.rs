//! What a statement is, what the server will really do with it, and whether row replication survives it.

mod alike;
mod append;
pub mod ast;
pub mod classify;
pub mod compat;
pub mod conversion;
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
mod time_zone;

pub use alike::{Alike, OwnValues};
pub(crate) use alike::{ROWS_DIFFER, ROWS_DIFFER_IN_ROLL, own_values, reads_fraction};
pub(crate) use append::append_members;
pub(crate) use classify::{FORMAT_AS_BEFORE, in_this_way, without_effect};
pub use classify::{Judgement, Moves, judge};
pub use compat::{Guard, Preparation, Rejection, Rolling, WayBack, Window, Writes, repair_table, rolling, way_back};
pub(crate) use compat::{preparation, rejections};
pub use judgement::{Algorithm, Compatibility, Condition, Flow, Lock, Reason, Refusal, Verdict};
pub use kept::{Kept, Label, Term, moment, purged, restored};
pub(crate) use kept::{foreign_keys_again, indexes_again, keep_column, keep_table, release};
pub use loss::{Fit, Instead, Loss, Lost, fit, losses};
pub(crate) use new_columns::{NEW_COLUMN_PREFIX, new_columns};
pub use new_columns::{NewColumns, Shadowed};
pub use parse::parse;
pub use profile::{InstantColumns, ServerProfile};
pub(crate) use refuse::{broken_keys, shared_cache};
pub use split::{SplitPart, split};
pub use time_zone::ZoneUse;
pub(crate) use time_zone::{has_fixed_moment, zone_use};

/// What the names of kept columns and tables begin with.
pub(crate) const KEPT_PREFIX: &str = "galera_schema_kept_";
