//! Partitioning.

use super::{Expr, Ident, TableOption};
use crate::sql::Span;

/// How rows find their partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PartitionMethod {
    /// `[LINEAR] HASH (expression)`
    Hash {
        linear: bool,
        /// Must be an integer.
        expr: Expr,
    },
    /// `[LINEAR] KEY (columns)`
    Key {
        linear: bool,
        /// The ALGORITHM in upper case, if it is given by its name and not as 1 or 2.
        algorithm: Option<String>,
        /// Empty stands for the primary key.
        columns: Vec<Ident>,
    },
    Range(Expr),
    RangeColumns(Vec<Ident>),
    List(Expr),
    ListColumns(Vec<Ident>),
    /// SYSTEM_TIME, with INTERVAL, LIMIT, STARTS and AUTO as text.
    SystemTime(Span),
}

impl PartitionMethod {
    /// The expression of HASH, RANGE or LIST.
    pub(crate) fn expression(&self) -> Option<&Expr> {
        match self {
            Self::Hash { expr, .. } | Self::Range(expr) | Self::List(expr) => Some(expr),
            _ => None,
        }
    }

    /// Whether it is `KEY ()`, which stands for the primary key.
    pub(crate) fn is_by_primary_key(&self) -> bool {
        matches!(self, Self::Key { columns, .. } if columns.is_empty())
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SubpartitionBy {
    /// Hash or key.
    pub method: PartitionMethod,
    /// SUBPARTITIONS n.
    pub count: Option<u32>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PartitionValues {
    /// VALUES LESS THAN (..), the text in parentheses.
    LessThan(Span),
    /// VALUES LESS THAN MAXVALUE
    MaxValue,
    /// VALUES IN (..), the text in parentheses.
    In(Span),
    /// DEFAULT, of a list.
    Default,
    /// HISTORY, of SYSTEM_TIME.
    History,
    /// CURRENT, of SYSTEM_TIME.
    Current,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionDef {
    pub span: Span,
    pub name: Ident,
    /// Which rows go there; none for HASH and KEY.
    pub values: Option<PartitionValues>,
    /// ENGINE, COMMENT, DATA DIRECTORY, MAX_ROWS, ...
    pub options: Vec<TableOption>,
    /// Its subpartitions, where they are named.
    pub subpartitions: Vec<SubpartitionDef>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SubpartitionDef {
    pub span: Span,
    pub name: Ident,
    pub options: Vec<TableOption>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionBy {
    /// From PARTITION to the last definition.
    pub span: Span,
    pub method: PartitionMethod,
    /// PARTITIONS n.
    pub count: Option<u32>,
    pub subpartition: Option<SubpartitionBy>,
    /// The partitions, where they are named.
    pub partitions: Vec<PartitionDef>,
}
