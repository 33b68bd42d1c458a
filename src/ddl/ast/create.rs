//! CREATE and DROP of tables, indexes, views, sequences and databases.

use super::{
    Append, CheckDef, ColumnDef, ForeignKeyDef, Ident, KeyDef, LockWait, ObjectName, PartitionBy, TableOption,
};
use crate::sql::Span;

/// Where the columns of a new table come from, besides its own definitions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CreateSource {
    Like(ObjectName),
    /// `[AS] SELECT`, VALUES, TABLE or WITH: the query.
    Query(Span),
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CreateTable {
    pub table: ObjectName,
    pub or_replace: bool,
    pub temporary: bool,
    pub if_not_exists: bool,
    pub columns: Vec<ColumnDef>,
    /// The keys; those of column definitions stand there.
    pub keys: Vec<KeyDef>,
    /// The foreign keys; those of column definitions stand there.
    pub foreign_keys: Vec<ForeignKeyDef>,
    /// The table's checks; those of column definitions stand there.
    pub checks: Vec<CheckDef>,
    /// PERIOD FOR name (start, end).
    pub periods: Vec<(Ident, Ident, Ident)>,
    pub system_versioning: bool,
    /// The options, in order.
    pub options: Vec<TableOption>,
    pub partition_by: Option<PartitionBy>,
    /// LIKE or a query.
    pub source: Option<CreateSource>,
    /// Parts that were not understood. Whatever rests on the whole definition is then unknown.
    pub unknown: Vec<Span>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CreateIndex {
    pub table: ObjectName,
    pub or_replace: bool,
    /// The key, as if added by ALTER TABLE.
    pub key: KeyDef,
    /// WAIT or NOWAIT.
    pub wait: Option<LockWait>,
    /// ALGORITHM, in upper case.
    pub algorithm: Option<String>,
    /// LOCK, in upper case.
    pub lock: Option<String>,
    /// Where `ALGORITHM=.. LOCK=..` can be added.
    pub append: Append,
    /// Parts that were not understood.
    pub unknown: Vec<Span>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DropIndex {
    pub table: ObjectName,
    pub if_exists: bool,
    /// The key. `PRIMARY` in quotes is the primary key.
    pub name: Ident,
    /// WAIT or NOWAIT.
    pub wait: Option<LockWait>,
    /// Parts that were not understood.
    pub unknown: Vec<Span>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CreateView {
    pub view: ObjectName,
    /// OR REPLACE; also ALTER VIEW.
    pub or_replace: bool,
    pub if_not_exists: bool,
    /// The names of its columns, where they are written.
    pub columns: Vec<Ident>,
    pub query: Span,
}

/// CREATE or ALTER SEQUENCE.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SequenceDef {
    pub sequence: ObjectName,
    pub or_replace: bool,
    pub temporary: bool,
    /// `IF [NOT] EXISTS`.
    pub if_clause: bool,
    /// `start`, `increment`, `minvalue`, `maxvalue`, `cache`, `cycle`, `restart`, `as`, and table options.
    pub options: Vec<TableOption>,
}

/// CREATE or ALTER DATABASE.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DatabaseDef {
    /// The database; ALTER DATABASE without a name alters the default one.
    pub name: Option<Ident>,
    pub or_replace: bool,
    pub if_not_exists: bool,
    /// CHARACTER SET, COLLATE, COMMENT.
    pub options: Vec<TableOption>,
}

/// DROP TABLE, VIEW, SEQUENCE, DATABASE.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DropObjects {
    pub temporary: bool,
    pub if_exists: bool,
    pub names: Vec<ObjectName>,
    /// WAIT or NOWAIT.
    pub wait: Option<LockWait>,
}
