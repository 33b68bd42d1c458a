//! Which queries and stored programs use a table, a column, an index or a routine.

mod distinct_queries;
mod finder;
mod normalize;
mod query_log;
mod references;
mod stored_programs;
mod users;

pub use distinct_queries::Gathered;
pub use finder::{Finder, MatchingQuery, Wanted};
pub(crate) use normalize::{query_for_display, shape_of};
pub use query_log::{Log, Seen};
pub use references::{Columns, Known, Reading, Thing, Use, Uses, lower, uses};
pub use stored_programs::Program;
pub use users::{Blind, Counter, Holder, QuerySource, Usage};
