//! Statements that change rows: their clauses, the tables that they change and read, and whether they can run in chunks.
//!
//! `clauses` reads tokens, for `lint` and `plan` alike. Where the safety of rows rests on expressions, `tree` reads them with
//! sqlparser, which gets MariaDB's spelling from `respelled` and its operators from `precedence`. What is sent is the user's text,
//! with a range of keys added at a known place.
//!
//! An UPDATE of one table fails on its first row or on none if all of this holds (`fails_alike.rs`):
//!
//! - it stores constants, or copies an integer or text into a nullable column of the same type;
//! - those columns have no index, and the table has no check, generated column, period or partition;
//! - its condition only tests for NULL, and compares integers with numbers and text with text.

mod allowed;
mod chunkable;
mod chunks;
mod clauses;
mod clock;
mod depth;
mod dynamic_sql;
mod fails_alike;
mod grouped_joins;
mod groupings;
mod history;
mod matched_rows;
mod null_fill;
mod own_children;
pub(crate) mod parser;
mod precedence;
mod reach;
mod respelled;
mod routine;
mod selection;
mod self_reads;
mod session_use;
mod statement;
mod tree;
mod update;

pub(crate) use chunkable::assigned_by_trigger;
pub use chunks::{Chunks, KeyColumn, KeyKind, chunks};
pub(crate) use chunks::{key_kind, narrowed};
pub use clauses::Head;
pub(crate) use clauses::{
    Clauses, condition_place, ident, tables_in, updated_columns, without_limit, written_rows_query,
};
pub(crate) use clock::{reads_clock, selects_by_clock, stores_clock, timestamp_setting, with_sysdate_as_now};
pub use depth::STACK_BYTES;
pub(crate) use fails_alike::rows_that_may_fail;
pub use grouped_joins::GroupedJoin;
pub(crate) use grouped_joins::grouped_joins;
pub(crate) use history::DeleteHistory;
pub use matched_rows::MatchedRows;
pub(crate) use matched_rows::{deletes_only_listed, unique_handovers};
pub(crate) use null_fill::null_fill_condition;
pub(crate) use own_children::reads_of_own_children;
pub use parser::Name;
pub use reach::Reach;
pub(crate) use reach::{Holds, last_word};
pub(crate) use routine::with_quoted_target;
pub use routine::{Definitions, Routine, called};
pub(crate) use selection::Selection;
pub(crate) use self_reads::{READS_ITSELF, check_own_reads, copy_of, depends_on_set_columns, inserts_missing_rows};
pub use session_use::SessionUse;
pub(crate) use session_use::{last_sequence_values, with_row_count};
pub use statement::{Change, Verb, change};
pub(crate) use statement::{change_among, sets_sequence};
pub use tree::bracketed;
pub use update::UpdateShape;
pub(crate) use update::{touching, updated_rows_clause, without_assignments};
