//! A statement as a whole.

use super::{
    AlterTable, CreateIndex, CreateTable, CreateView, DatabaseDef, DropIndex, DropObjects, Ident, Kind, LockWait,
    ObjectName, Operation, SequenceDef,
};
use crate::sql::Span;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Statement {
    /// What its head says.
    pub kind: Kind,
    /// What it acts on, most important first: the table, view, routine, user, ...
    pub objects: Vec<ObjectName>,
    pub body: Body,
    /// The variables of `SET STATEMENT .. FOR`, which hold for this statement only.
    pub set_statement: Vec<Assignment>,
    /// The statement without `SET STATEMENT .. FOR`.
    pub span: Span,
}

impl Statement {
    /// The clauses of ALTER TABLE and of what works like it; other statements have none.
    pub fn operations(&self) -> Vec<&Operation> {
        match &self.body {
            Body::AlterTable(alter) => alter.operations().collect(),
            _ => Vec::new(),
        }
    }

    /// The tables that it reads, makes, moves or drops, each as it is written.
    pub fn touched(&self) -> Vec<ObjectName> {
        let mut names = self.objects.clone();
        match &self.body {
            Body::RenameTable { renames, .. } => names.extend(renames.iter().map(|rename| rename.to.clone())),
            Body::AlterTable(alter) => {
                names.extend(alter.operations().filter_map(|operation| match operation {
                    Operation::RenameTable(to) => Some(to.clone()),
                    Operation::Partition(op) => op.other_table().cloned(),
                    _ => None,
                }));
            }
            _ => {}
        }
        names
    }

    /// The old and the new name of each table that the statement renames, in their order.
    pub fn renamed_tables(&self) -> impl Iterator<Item = (&ObjectName, &ObjectName)> {
        let pairs: Vec<_> = match &self.body {
            Body::RenameTable { renames, .. } => renames.iter().map(|rename| (&rename.from, &rename.to)).collect(),
            Body::AlterTable(alter) => {
                let new_names = alter.operations().filter_map(|operation| match operation {
                    Operation::RenameTable(to) => Some(to),
                    _ => None,
                });
                new_names.map(|to| (&alter.table, to)).collect()
            }
            _ => Vec::new(),
        };
        pairs.into_iter()
    }
}

/// What was read of a statement.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Body {
    AlterTable(Box<AlterTable>),
    CreateTable(Box<CreateTable>),
    CreateIndex(Box<CreateIndex>),
    DropIndex(Box<DropIndex>),
    RenameTable {
        if_exists: bool,
        /// In order; each sees what the ones before it did.
        renames: Vec<Rename>,
    },
    TruncateTable {
        table: ObjectName,
        /// WAIT or NOWAIT.
        wait: Option<LockWait>,
    },
    /// DROP TABLE, VIEW, SEQUENCE, DATABASE
    Drop(DropObjects),
    /// OPTIMIZE, ANALYZE, CHECK, REPAIR, CHECKSUM TABLE
    Maintenance(Maintenance),
    /// CREATE VIEW, ALTER VIEW
    View(Box<CreateView>),
    /// CREATE SEQUENCE, ALTER SEQUENCE
    Sequence(Box<SequenceDef>),
    /// CREATE DATABASE, ALTER DATABASE
    Database(DatabaseDef),
    Use(Ident),
    Set(Vec<Assignment>),
    /// SET PASSWORD, SET DEFAULT ROLE of the account that is logged in.
    OwnAccount,
    /// Only the head was read; that is enough for this kind.
    Head,
    /// The head is known, but something after it was not understood.
    Opaque,
}

/// One pair of RENAME TABLE.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rename {
    pub from: ObjectName,
    pub to: ObjectName,
}

/// OPTIMIZE, ANALYZE, CHECK, REPAIR, CHECKSUM TABLE.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Maintenance {
    /// LOCAL or NO_WRITE_TO_BINLOG: not replicated.
    pub local: bool,
    pub tables: Vec<ObjectName>,
    /// ANALYZE .. PERSISTENT FOR: every row is read, not a sample.
    pub persistent: bool,
    /// WAIT or NOWAIT.
    pub wait: Option<LockWait>,
}

/// Whose variable is set.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Scope {
    /// SESSION, LOCAL, or nothing.
    Session,
    Global,
    /// `@x`
    User,
}

/// One `name = value` of SET.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Assignment {
    pub scope: Scope,
    /// The variable in lower case, without `@`.
    pub name: String,
    /// The value's text.
    pub value: Span,
}
