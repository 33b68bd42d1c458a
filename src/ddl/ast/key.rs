//! Keys, foreign keys and checks.

use super::{Expr, Ident, ObjectName, TableOption};
use crate::sql::Span;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum KeyType {
    Primary,
    Unique,
    /// INDEX, KEY
    #[default]
    Index,
    Fulltext,
    Spatial,
    Vector,
}

impl KeyType {
    /// PRIMARY KEY or UNIQUE.
    pub(crate) const fn is_unique(self) -> bool {
        matches!(self, Self::Primary | Self::Unique)
    }

    /// Whether it finds rows by the values of its columns, as FULLTEXT, SPATIAL and VECTOR do not.
    pub(crate) const fn is_ordinary(self) -> bool {
        matches!(self, Self::Primary | Self::Unique | Self::Index)
    }
}

/// USING.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum IndexType {
    Btree,
    Hash,
    Rtree,
}

/// One column of a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyPart {
    /// The column and what follows it.
    pub span: Span,
    pub column: Ident,
    /// A prefix, in characters for text and bytes otherwise.
    pub prefix: Option<u64>,
    pub descending: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeyOption {
    /// USING or TYPE.
    Using(IndexType),
    /// KEY_BLOCK_SIZE, in KiB as it is written.
    KeyBlockSize(u64),
    Comment(String),
    /// WITH PARSER.
    Parser(String),
    /// IGNORED (true) or NOT IGNORED.
    Ignored(bool),
    Clustering(bool),
    /// `M=`, `DISTANCE=` of a vector key, and what other engines define.
    Other(TableOption),
}

/// A key, as it stands in CREATE TABLE, ADD or CREATE INDEX.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyDef {
    pub span: Span,
    pub key_type: KeyType,
    /// The name after CONSTRAINT; it becomes the key's name where no other is written. The primary key ignores it.
    pub constraint: Option<Ident>,
    pub name: Option<Ident>,
    pub if_not_exists: bool,
    pub parts: Vec<KeyPart>,
    /// `period WITHOUT OVERLAPS`: the period.
    pub without_overlaps: Option<Ident>,
    /// The options, in order.
    pub options: Vec<KeyOption>,
}

impl KeyDef {
    /// The name that was written: the key's own, else the constraint's.
    pub(crate) fn written_name(&self) -> Option<&Ident> {
        self.name.as_ref().or(self.constraint.as_ref())
    }

    /// The access method of USING; the last one counts.
    pub fn using(&self) -> Option<IndexType> {
        self.options.iter().rev().find_map(|option| match option {
            KeyOption::Using(index_type) => Some(*index_type),
            _ => None,
        })
    }
}

/// ON DELETE, ON UPDATE.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ReferentialAction {
    Restrict,
    Cascade,
    SetNull,
    SetDefault,
    NoAction,
}

impl ReferentialAction {
    /// Whether the action changes or deletes rows of the child.
    pub(crate) const fn cascades(self) -> bool {
        matches!(self, Self::Cascade | Self::SetNull | Self::SetDefault)
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct References {
    /// From REFERENCES to the last action.
    pub span: Span,
    /// The parent table.
    pub table: ObjectName,
    /// The parent's columns; none stand for those that are called as the child's.
    pub columns: Vec<Ident>,
    pub on_delete: Option<ReferentialAction>,
    pub on_update: Option<ReferentialAction>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ForeignKeyDef {
    pub span: Span,
    /// The name after CONSTRAINT.
    pub constraint: Option<Ident>,
    /// The name after FOREIGN KEY.
    pub index_name: Option<Ident>,
    pub if_not_exists: bool,
    pub columns: Vec<Ident>,
    pub references: References,
}

impl ForeignKeyDef {
    /// The name that was written: the constraint's, else the index's.
    pub(crate) fn written_name(&self) -> Option<&Ident> {
        self.constraint.as_ref().or(self.index_name.as_ref())
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CheckDef {
    pub span: Span,
    /// The name after CONSTRAINT.
    pub name: Option<Ident>,
    pub if_not_exists: bool,
    /// What must not be false.
    pub expr: Expr,
}
