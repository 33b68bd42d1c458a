//! Do all nodes hold the same schema? Observed schemas become "converged", or what differs and the DDL that repairs it.
//!
//! An object is compared by the text with which the server itself would create it, without what may rightly differ
//! between nodes: the next AUTO_INCREMENT value. How rows lie on disk after instant changes does not show there
//! either. Text that could not be read is unknown, and unknown is never equal. `docs/guides/verify.md` has the details.
//!
//! Where no ALTER is known to give the majority's table, the repair is a comment with its definition. MyISAM, Aria and MEMORY
//! tables are compared too, and named as not replicated. The rows of `mysql` are compared only if it is named. A row without a
//! key is named by its checksum. A run that stops because a node was voted out compares the rows of the other nodes.

mod compare;
mod definition;
pub mod indexes;
mod leftover;
mod repair;
pub mod rows;
mod scope;
mod table_options;

pub use compare::{Comparison, Difference, Repair, compare};
pub use definition::{Definition, Object, ObjectKind, SchemaSnapshot};
pub use leftover::Leftover;
pub(crate) use repair::statements as repair_statements;
pub(crate) use scope::BARRIER_PREFIX;
pub use scope::Scope;
pub(crate) use scope::{SCRATCH_PREFIX, SYSTEM_DATABASES, matches};
pub(crate) use table_options::{is_sequence, without_auto_increment};
