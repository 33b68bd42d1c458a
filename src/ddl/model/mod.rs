//! The tables as a server keeps them: what is implied is spelt out.
//!
//! A [`Catalog`] is read from a dump ([`Catalog::from_dump`]) or filled from the output of SHOW CREATE TABLE, and
//! follows statements ([`Catalog::apply`]), so that each statement of a file is judged on the schema that the ones
//! before it leave behind. A table that was never seen is unknown, which is not the same as absent.
//!
//! The catalog spells out types' synonyms and default lengths, inherited character sets, NOT
//! NULL by a primary key, JSON's check, generated names, a foreign key's implicit key, hashed and truncated keys, and hidden
//! columns of system versioning. `ddl/model/alter.rs` says how clauses combine. Untouched columns are shared, so that comparisons
//! can skip them.
//!
//! Its limits:
//!
//! - SHOW CREATE TABLE does not say which keys the server made for foreign keys. Such a key is kept where the server would drop
//!   it silently when an equal one is added.
//! - Aria's changes of ROW_FORMAT with TRANSACTIONAL are not followed; comments are not cut to the server's limit.
//! - Members of ENUM and SET written as hexadecimal literals are kept as they are written.

mod accounts;
mod alter;
mod apply;
mod build;
mod catalog;
mod charset;
mod column;
mod columns;
mod equivalence;
mod keys;
mod resolve;
mod settings;
mod table;
#[cfg(test)]
mod tests;
mod types;

pub(super) use accounts::accounts;
pub(super) use alter::IF_EXISTS_HINT;
pub use apply::Applied;
pub(crate) use build::engine_name;
pub use catalog::{Catalog, Database, Lookup, Object};
pub(crate) use charset::bytes_per_character;
pub(super) use charset::{canonical, canonical_collation, is_charset, of_collation as charset_of};
pub(crate) use column::same_name;
pub use column::{Column, ColumnDefault, ColumnId, Generated, Visibility};
pub use columns::{ColumnIter, Columns};
pub(super) use resolve::lone_column;
pub use settings::Settings;
pub use table::{
    Check, ForeignKey, HiddenDocId, Key, KeyId, KeyPart, Partition, Partitioning, Period, Table, TableOptions,
    Versioning,
};
pub use types::ColumnType;

pub use super::ast::BaseType;
