//! SQL that others wrote for their rows, read with a full parser: which tables a statement changes and reads, whether it can
//! be run in parts, and whether it uses a column, an index or a routine.
//!
//! Statements that define things are read by `ddl`, which knows MariaDB's own grammar. Nothing here is printed back: what
//! is sent is the text that the user wrote, with a range of keys added at a known place.

mod change;
mod clauses;
mod divide;
mod finder;
mod gathered;
mod log;
mod parts;
mod plain;
mod program;
mod reach;
mod routine;
mod syntax;
mod update;
mod usage;
mod uses;
mod variables;

pub(crate) use change::sets_sequence;
pub use change::{Change, Verb, change};
pub use clauses::Head;
pub(crate) use clauses::{Clauses, ident, tables_in, written_rows};
pub(crate) use divide::assigned_by_trigger;
pub use finder::{Finder, MatchingQuery, Wanted};
pub use gathered::Gathered;
pub use log::{Log, Seen};
pub use parts::{KeyColumn, KeyKind, Parts, parts};
pub(crate) use plain::shown;
pub use program::Program;
pub use reach::Reach;
pub(crate) use reach::{Holds, last_word};
pub(crate) use routine::with_quoted_target;
pub use routine::{Definitions, Routine, called};
pub use syntax::Name;
pub use update::UpdateShape;
pub use usage::{Blind, Counter, Holder, Place, Usage};
pub use uses::{Known, Reading, Thing, Use, Uses, lower, uses};
pub use variables::SessionUse;
pub(crate) use variables::with_row_count;
