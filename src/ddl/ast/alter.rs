//! ALTER TABLE, clause by clause.

use super::{
    CheckDef, ColumnDef, ColumnPosition, Expr, ForeignKeyDef, Ident, KeyDef, ObjectName, PartitionBy, PartitionDef,
    TableOption,
};
use crate::sql::Span;

/// WAIT n or NOWAIT.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum LockWait {
    /// WAIT n: seconds.
    Seconds(u64),
    NoWait,
}

/// Where `ALGORITHM=..` and `LOCK=..` can be added to a statement.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Append {
    /// The byte of the statement at which the text goes in.
    pub at: u32,
    /// Whether the text starts with `, ` (it follows other clauses of ALTER TABLE) or a space.
    pub comma: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AlterTable {
    pub table: ObjectName,
    /// ALTER ONLINE TABLE: LOCK=NONE.
    pub online: bool,
    /// ALTER IGNORE TABLE: rows that violate a new unique key are dropped.
    pub ignore: bool,
    pub if_exists: bool,
    /// WAIT or NOWAIT.
    pub wait: Option<LockWait>,
    /// The clauses, in order. `ADD COLUMN (c INT, d INT)` is two.
    pub clauses: Vec<Clause>,
    /// ALGORITHM, in upper case; the last one counts.
    pub algorithm: Option<String>,
    /// LOCK, in upper case; the last one counts.
    pub lock: Option<String>,
    /// Where more clauses can be added; `None` where the grammar takes neither ALGORITHM nor LOCK.
    pub append: Option<Append>,
}

impl AlterTable {
    /// The operations, without their places.
    pub fn operations(&self) -> impl Iterator<Item = &Operation> {
        self.clauses.iter().map(|clause| &clause.operation)
    }

    /// The new name of the table. If there are several, the last counts (measured).
    pub fn renamed(&self) -> Option<&ObjectName> {
        let names = self.operations().filter_map(|operation| match operation {
            Operation::RenameTable(to) => Some(to),
            _ => None,
        });
        names.last()
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Clause {
    /// The clause without the comma around it. In `ADD COLUMN (c INT, d INT)` each column's definition.
    pub span: Span,
    pub operation: Operation,
}

impl Clause {
    /// Whether its text begins with ADD. In `ADD (c INT, d INT)` that of a column does not.
    pub(crate) fn begins_with_add(&self, text: &str) -> bool {
        self.span.of(text).get(..3).is_some_and(|word| word.eq_ignore_ascii_case("ADD"))
    }
}

/// Partitions that a maintenance clause names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PartitionNames {
    All,
    Names(Vec<Ident>),
}

/// Partition maintenance.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PartitionOp {
    Add {
        if_not_exists: bool,
        /// The new partitions, where they are named.
        partitions: Vec<PartitionDef>,
        /// PARTITIONS n, where they are not.
        count: Option<u32>,
    },
    Drop {
        if_exists: bool,
        names: Vec<Ident>,
    },
    Truncate(PartitionNames),
    /// COALESCE PARTITION n
    Coalesce(u32),
    /// `REORGANIZE PARTITION [.. INTO (..)]`
    Reorganize {
        /// The old ones; empty where none is named.
        names: Vec<Ident>,
        /// The new ones.
        partitions: Vec<PartitionDef>,
    },
    /// EXCHANGE PARTITION p WITH TABLE t
    Exchange {
        partition: Ident,
        table: ObjectName,
        /// WITH VALIDATION, the default; false for WITHOUT VALIDATION.
        validation: bool,
    },
    /// CONVERT PARTITION p TO TABLE t
    ConvertToTable {
        partition: Ident,
        /// The new table.
        table: ObjectName,
    },
    /// CONVERT TABLE t TO PARTITION p ..
    ConvertFromTable {
        /// The table, which disappears.
        table: ObjectName,
        /// The new partition.
        partition: PartitionDef,
        /// WITH VALIDATION, the default.
        validation: bool,
    },
    Rebuild(PartitionNames),
    Analyze {
        names: PartitionNames,
        /// PERSISTENT FOR: every row is read, not a sample.
        persistent: bool,
    },
    Check(PartitionNames),
    Optimize(PartitionNames),
    Repair(PartitionNames),
    /// DISCARD PARTITION .. TABLESPACE
    Discard(PartitionNames),
    /// IMPORT PARTITION .. TABLESPACE
    Import(PartitionNames),
}

impl PartitionOp {
    /// Whether the rows of the other table that it names are read, to see that they belong into the partition.
    pub(crate) fn reads_other_table(&self) -> bool {
        matches!(self, Self::Exchange { validation: true, .. } | Self::ConvertFromTable { validation: true, .. })
    }

    /// The table besides its own that it works on.
    pub(crate) fn other_table(&self) -> Option<&ObjectName> {
        match self {
            Self::Exchange { table, .. }
            | Self::ConvertToTable { table, .. }
            | Self::ConvertFromTable { table, .. } => Some(table),
            _ => None,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Operation {
    /// `ADD [COLUMN] [IF NOT EXISTS] column [FIRST | AFTER c]`
    AddColumn {
        if_not_exists: bool,
        column: Box<ColumnDef>,
        /// Where it goes; at the end where nothing is written.
        position: Option<ColumnPosition>,
    },
    /// `DROP [COLUMN] [IF EXISTS] c`
    DropColumn {
        if_exists: bool,
        name: Ident,
    },
    /// `MODIFY [COLUMN] [IF EXISTS] column [FIRST | AFTER c]`
    ModifyColumn {
        if_exists: bool,
        column: Box<ColumnDef>,
        /// Where it goes; where it was if nothing is written.
        position: Option<ColumnPosition>,
    },
    /// `CHANGE [COLUMN] [IF EXISTS] old column [FIRST | AFTER c]`
    ChangeColumn {
        if_exists: bool,
        old: Ident,
        /// The column, with its new name.
        column: Box<ColumnDef>,
        /// Where it goes; where it was if nothing is written.
        position: Option<ColumnPosition>,
    },
    /// `ALTER [COLUMN] [IF EXISTS] c SET DEFAULT value`
    SetDefault {
        if_exists: bool,
        column: Ident,
        default: super::DefaultValue,
    },
    /// `ALTER [COLUMN] [IF EXISTS] c DROP DEFAULT`
    DropDefault {
        if_exists: bool,
        column: Ident,
    },
    /// `RENAME COLUMN [IF EXISTS] a TO b`
    RenameColumn {
        if_exists: bool,
        from: Ident,
        to: Ident,
    },
    /// ADD INDEX, KEY, UNIQUE, PRIMARY KEY, FULLTEXT, SPATIAL, VECTOR
    AddKey(Box<KeyDef>),
    /// DROP INDEX, DROP KEY
    DropKey {
        if_exists: bool,
        /// The key. `PRIMARY` in quotes is the primary key.
        name: Ident,
    },
    DropPrimaryKey {
        if_exists: bool,
    },
    /// RENAME INDEX, RENAME KEY
    RenameKey {
        if_exists: bool,
        from: Ident,
        to: Ident,
    },
    /// `ALTER INDEX, ALTER KEY [NOT] IGNORED`
    AlterKey {
        if_exists: bool,
        name: Ident,
        ignored: bool,
    },
    AddForeignKey(Box<ForeignKeyDef>),
    DropForeignKey {
        if_exists: bool,
        name: Ident,
    },
    AddCheck(Box<CheckDef>),
    /// DROP CONSTRAINT: a check, a foreign key or a unique key.
    DropConstraint {
        if_exists: bool,
        name: Ident,
    },
    /// `RENAME [TO | AS] t`
    RenameTable(ObjectName),
    /// ADD PERIOD FOR p (s, e)
    AddPeriod {
        if_not_exists: bool,
        /// The period; SYSTEM_TIME is the one of system versioning.
        name: Ident,
        start: Ident,
        end: Ident,
    },
    DropPeriod {
        if_exists: bool,
        name: Ident,
    },
    AddSystemVersioning,
    DropSystemVersioning,
    /// One table option: ENGINE, ROW_FORMAT, COMMENT, ...
    Option(TableOption),
    /// CONVERT TO CHARACTER SET
    ConvertCharset {
        /// In lower case; `default` stands for the database's.
        charset: String,
        /// COLLATE, in lower case.
        collation: Option<String>,
    },
    Force,
    /// ENABLE KEYS (true), DISABLE KEYS (false)
    Keys(bool),
    /// ORDER BY, one column or expression each.
    OrderBy(Vec<Expr>),
    DiscardTablespace,
    ImportTablespace,
    /// `ALGORITHM [=] x`, in upper case
    Algorithm(String),
    /// `LOCK [=] x`, in upper case
    Lock(String),
    PartitionBy(Box<PartitionBy>),
    RemovePartitioning,
    Partition(Box<PartitionOp>),
    /// Not understood. Judged as the worst case, never skipped.
    Opaque,
}

impl Operation {
    /// The column that MODIFY or CHANGE redefines: its name before, and the new definition.
    pub(crate) fn redefined_column(&self) -> Option<(&Ident, &ColumnDef)> {
        match self {
            Self::ModifyColumn { column, .. } => Some((&column.name, column)),
            Self::ChangeColumn { old, column, .. } => Some((old, column)),
            _ => None,
        }
    }

    /// The column that ADD, MODIFY or CHANGE defines.
    pub(crate) fn definition(&self) -> Option<&ColumnDef> {
        match self {
            Self::AddColumn { column, .. } | Self::ModifyColumn { column, .. } | Self::ChangeColumn { column, .. } => {
                Some(column)
            }
            _ => None,
        }
    }
}
