//! Data that a statement destroys: decided here once, for plans, questions and rules alike.

mod fit;
mod modify_instead;
#[cfg(test)]
mod tests;

use std::collections::HashSet;
use std::fmt;

use serde::{Deserialize, Serialize};

pub use fit::{Fit, fit};

use super::ast::{
    AlterTable, BaseType, Body, Clause, ColumnDef, Kind, ObjectName, Operation, PartitionNames, PartitionOp, Statement,
};
use super::model::{Column, Table, same_name};
use super::profile::ServerProfile;
use crate::sql::Span;

/// Data that a statement destroys.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Loss {
    #[serde(flatten)]
    pub lost: Lost,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub database: Option<String>,
    /// The table or sequence; `None` where a whole database goes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub table: Option<String>,
    /// A statement that makes the same change and keeps the data.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keep: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "what", rename_all = "snake_case")]
pub enum Lost {
    /// All tables of a database.
    Database,
    /// A table with all its rows.
    Table {
        /// CREATE OR REPLACE makes another one of that name.
        #[serde(default)]
        replaced: bool,
    },
    /// All rows of a table that stays.
    Rows,
    /// The number that a sequence has reached.
    Sequence {
        /// CREATE OR REPLACE makes another one of that name.
        #[serde(default)]
        replaced: bool,
    },
    /// The rows of partitions.
    Partitions {
        /// Which; empty for all of them.
        partitions: Vec<String>,
        /// The partitions go as well.
        dropped: bool,
    },
    /// The earlier versions of all rows.
    History,
    /// All values of a column.
    Column {
        column: String,
        /// What takes its place.
        then: Instead,
    },
    /// Values of a column that its new type does not hold.
    Values {
        /// The column, by its old name.
        column: String,
        from: String,
        to: String,
        /// Whether they are cut depends on the `sql_mode`, which is not known: a strict one refuses the statement.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        unless_strict: bool,
    },
    /// Rows that a new key, check or partition does not take: ALTER IGNORE deletes them.
    Misfits,
    /// The old table that an earlier run keeps for a swap back.
    OldTable { run: String },
    /// Unknown: a part of the statement was not understood.
    Unknown,
}

/// What takes the place of a column's values.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Instead {
    /// Nothing: the column is gone.
    Nothing,
    /// A new column of the same name, which is empty.
    EmptyColumn,
    /// Computed values.
    Computed,
}

impl fmt::Display for Loss {
    /// One or two sentences.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = match (&self.database, &self.table) {
            (Some(database), Some(table)) => format!("`{database}.{table}`"),
            (Some(name), None) | (None, Some(name)) => format!("`{name}`"),
            (None, None) => "the table".to_owned(),
        };
        match &self.lost {
            Lost::Database => write!(f, "All tables of database {name} are dropped with their rows."),
            Lost::Table { replaced: false } => write!(f, "Table {name} is dropped with all its rows."),
            Lost::Table { replaced: true } => write!(f, "Table {name} is replaced: all its rows are lost."),
            Lost::Rows => write!(f, "All rows of {name} are deleted."),
            Lost::Sequence { replaced } => {
                let how = if *replaced { "replaced" } else { "dropped" };
                write!(f, "Sequence {name} is {how}: the number that it has reached is lost.")
            }
            Lost::Partitions { partitions, dropped } => {
                let one = partitions.len() == 1;
                let which = match partitions.as_slice() {
                    [] => "All partitions".to_owned(),
                    [one] => format!("Partition `{one}`"),
                    many => format!("Partitions `{}`", many.join("`, `")),
                };
                let verb = if one { "is" } else { "are" };
                let how = match (dropped, one) {
                    (true, true) => "dropped with its rows",
                    (true, false) => "dropped with their rows",
                    (false, _) => "emptied: the rows are deleted",
                };
                write!(f, "{which} of {name} {verb} {how}.")
            }
            Lost::History => write!(f, "The history of {name} is deleted: all earlier versions of its rows."),
            Lost::Column { column, then: Instead::Nothing } => {
                write!(f, "Column `{column}` of {name} is dropped with its values.")
            }
            Lost::Column { column, then: Instead::EmptyColumn } => write!(
                f,
                "All values of column `{column}` of {name} are lost: the column is dropped, and a new, empty one is added."
            ),
            Lost::Column { column, then: Instead::Computed } => {
                write!(f, "All values of column `{column}` of {name} are lost: computed ones replace them.")
            }
            Lost::Values { column, from, to, unless_strict } => {
                write!(f, "Column `{column}` of {name} changes from {from} to {to}: values that do not fit are cut.")?;
                if *unless_strict {
                    write!(f, " Under a strict sql_mode the server refuses the statement instead.")?;
                }
                Ok(())
            }
            Lost::Misfits => {
                write!(f, "ALTER IGNORE deletes the rows of {name} that a new key, check or partition does not take.")
            }
            Lost::OldTable { run } => {
                write!(
                    f,
                    "The old table that run {run} keeps of {name} is dropped, so `schema revert` cannot swap it back."
                )
            }
            Lost::Unknown => write!(f, "A part of the statement was not understood. It may destroy data of {name}."),
        }
    }
}

impl Loss {
    /// A loss of one table or sequence.
    pub(crate) fn of(lost: Lost, database: Option<&str>, table: &str) -> Self {
        Self { lost, database: database.map(ToOwned::to_owned), table: Some(table.to_owned()), keep: None }
    }

    fn new(lost: Lost, of: Option<&ObjectName>) -> Self {
        let database = of.and_then(|name| Some(name.database.as_ref()?.value.clone()));
        Self { lost, database, table: of.map(|name| name.name.value.clone()), keep: None }
    }

    fn of_database(name: &str) -> Self {
        Self { lost: Lost::Database, database: Some(name.to_owned()), table: None, keep: None }
    }
}

/// What `statement` destroys, each with the clause of ALTER TABLE that does it. `text` is what it was parsed from,
/// `before` and `after` are its table where that is known. Names have a database only where one was written.
pub fn losses(
    statement: &Statement,
    text: &str,
    before: Option<&Table>,
    after: Option<&Table>,
    profile: &ServerProfile,
) -> Vec<(Option<Span>, Loss)> {
    let each = |lost: Lost, names: &[ObjectName]| -> Vec<(Option<Span>, Loss)> {
        names.iter().map(|name| (None, Loss::new(lost.clone(), Some(name)))).collect()
    };
    match &statement.body {
        Body::Drop(drop) if !drop.temporary => match statement.kind {
            Kind::DropTable => each(Lost::Table { replaced: false }, &drop.names),
            Kind::DropSequence => each(Lost::Sequence { replaced: false }, &drop.names),
            Kind::DropDatabase => drop.names.iter().map(|name| (None, Loss::of_database(&name.name.value))).collect(),
            _ => Vec::new(),
        },
        Body::TruncateTable { table, .. } if !before.is_some_and(|table| table.temporary) => {
            each(Lost::Rows, std::slice::from_ref(table))
        }
        Body::CreateTable(create) if create.or_replace && !create.temporary => {
            each(Lost::Table { replaced: true }, std::slice::from_ref(&create.table))
        }
        Body::Sequence(sequence) if sequence.or_replace && !sequence.temporary => {
            each(Lost::Sequence { replaced: true }, std::slice::from_ref(&sequence.sequence))
        }
        Body::Database(def) if def.or_replace => {
            def.name.iter().map(|name| (None, Loss::of_database(&name.value))).collect()
        }
        Body::AlterTable(alter) if !before.is_some_and(|table| table.temporary) => {
            let added = alter.operations().filter_map(|operation| match operation {
                Operation::AddColumn { column, .. } => Some(column.name.value.to_lowercase()),
                _ => None,
            });
            let mut found = AlterLosses { alter, before, after, profile, added: added.collect() }.losses();
            if let Some((_, first)) = found.iter_mut().find(|(_, loss)| loss.is_added_again()) {
                first.keep = modify_instead::statement_with_modify(alter, text);
            }
            found
        }
        // The head alone shows that these destroy something, or may.
        Body::Opaque if may_destroy(statement.kind, text) => {
            vec![(None, Loss::new(Lost::Unknown, statement.objects.first()))]
        }
        _ => Vec::new(),
    }
}

fn may_destroy(kind: Kind, text: &str) -> bool {
    match kind {
        Kind::AlterTable | Kind::DropTable | Kind::TruncateTable | Kind::DropSequence | Kind::DropDatabase => true,
        Kind::CreateTable | Kind::CreateSequence | Kind::CreateDatabase => {
            text.split_whitespace().any(|word| word.eq_ignore_ascii_case("REPLACE"))
        }
        _ => false,
    }
}

/// ALTER TABLE on a table.
struct AlterLosses<'a> {
    alter: &'a AlterTable,
    before: Option<&'a Table>,
    after: Option<&'a Table>,
    profile: &'a ServerProfile,
    /// The columns that it adds, in lower case.
    added: HashSet<String>,
}

impl AlterLosses<'_> {
    fn losses(&self) -> Vec<(Option<Span>, Loss)> {
        let mut found = Vec::new();
        let mut deletes = false;
        for clause in &self.alter.clauses {
            let mut lost = self.of_clause(clause);
            if self.alter.ignore && !deletes && self.may_refuse_rows(&clause.operation) {
                deletes = true;
                lost.push(Lost::Misfits);
            }
            found.extend(lost.into_iter().map(|lost| (Some(clause.span), Loss::new(lost, Some(&self.alter.table)))));
        }
        found
    }

    /// Whether rows that are there may have no place in the table after a clause. ALTER IGNORE deletes them (measured).
    fn may_refuse_rows(&self, operation: &Operation) -> bool {
        let narrows =
            |def: &ColumnDef| def.key.is_some() || def.check.is_some() || def.data_type.name == BaseType::Json;
        // Another type may make values equal that a unique key held apart.
        let unique = |name: Option<&str>| {
            self.before.is_none_or(|table| {
                let id = name.and_then(|name| table.column(name)).map(|column| column.id);
                let mut parts = table.keys.iter().filter(|key| key.kind.is_unique()).flat_map(|key| &key.parts);
                parts.any(|part| id.is_none_or(|id| part.column == id))
            })
        };
        match operation {
            Operation::AddKey(key) => key.key_type.is_unique(),
            Operation::AddCheck(_) | Operation::PartitionBy(_) => true,
            Operation::ConvertCharset { .. } => unique(None),
            Operation::ModifyColumn { column, .. } => narrows(column) || unique(Some(&column.name.value)),
            Operation::ChangeColumn { old, column, .. } => narrows(column) || unique(Some(&old.value)),
            Operation::AddColumn { column, .. } => narrows(column),
            _ => false,
        }
    }

    fn of_clause(&self, clause: &Clause) -> Vec<Lost> {
        match &clause.operation {
            Operation::DropColumn { name, .. } => self.of_dropped_column(&name.value).into_iter().collect(),
            Operation::ModifyColumn { column, .. } => {
                self.of_redefined_column(&column.name.value, column).into_iter().collect()
            }
            Operation::ChangeColumn { old, column, .. } => {
                self.of_redefined_column(&old.value, column).into_iter().collect()
            }
            Operation::ConvertCharset { .. } => self.of_charset_conversion(),
            Operation::DropSystemVersioning if self.before.is_none_or(|table| table.versioning.is_some()) => {
                vec![Lost::History]
            }
            // The server deletes the file, though it is meant to be saved before.
            Operation::DiscardTablespace => vec![Lost::Rows],
            Operation::Option(option) if option.name == "engine" && option.value.eq_ignore_ascii_case("blackhole") => {
                vec![Lost::Rows]
            }
            Operation::Partition(op) => self.of_partitions(op).into_iter().collect(),
            Operation::Opaque => vec![Lost::Unknown],
            _ => Vec::new(),
        }
    }

    fn of_dropped_column(&self, name: &str) -> Option<Lost> {
        if let Some(before) = self.before.filter(|table| !table.incomplete) {
            // Nothing of its own is in a column that is computed, nor in one that is not there.
            before.column(name).filter(|column| column.generated.is_none() && !column.row_start && !column.row_end)?;
        }
        let again = self.added.contains(&name.to_lowercase());
        let then = if again { Instead::EmptyColumn } else { Instead::Nothing };
        Some(Lost::Column { column: name.to_owned(), then })
    }

    fn of_redefined_column(&self, old: &str, column: &ColumnDef) -> Option<Lost> {
        let old = self.before?.column(old)?;
        self.of_changed_column(old, self.after?.column(&column.name.value)?)
    }

    /// CONVERT TO CHARACTER SET: every column that no other clause redefines.
    fn of_charset_conversion(&self) -> Vec<Lost> {
        let (Some(before), Some(after)) = (self.before, self.after) else { return Vec::new() };
        let redefined = |old: &Column| {
            self.alter
                .operations()
                .filter_map(Operation::redefined_column)
                .any(|(name, _)| same_name(&name.value, &old.name))
        };
        let kept = before.columns.iter().filter(|old| !redefined(old));
        kept.filter_map(|old| self.of_changed_column(old, after.column_by_id(old.id)?)).collect()
    }

    fn of_changed_column(&self, old: &Column, new: &Column) -> Option<Lost> {
        if new.generated.is_some() {
            let then = Instead::Computed;
            return old.generated.is_none().then(|| Lost::Column { column: old.name.clone(), then });
        }
        let unless_strict = match fit(&old.data_type, &new.data_type) {
            Fit::Whole => return None,
            Fit::Cut => false,
            Fit::Refused if self.alter.ignore => false,
            Fit::Refused => match self.profile.known_strict() {
                Some(true) => return None,
                Some(false) => false,
                None => true,
            },
        };
        let (column, from, to) = (old.name.clone(), described(old, new), described(new, old));
        Some(Lost::Values { column, from, to, unless_strict })
    }

    fn of_partitions(&self, op: &PartitionOp) -> Option<Lost> {
        let named = |names: &[super::ast::Ident]| names.iter().map(|name| name.value.clone()).collect();
        let (partitions, dropped) = match op {
            PartitionOp::Drop { names, .. } => {
                let mut partitions: Vec<String> = named(names);
                if let Some(by) = self.before.filter(|table| !table.incomplete).and_then(|t| t.partitioning.as_ref()) {
                    // IF EXISTS: what is not there holds nothing.
                    partitions.retain(|name| by.partitions.iter().any(|there| same_name(&there.name, name)));
                    if partitions.is_empty() {
                        return None;
                    }
                }
                (partitions, true)
            }
            PartitionOp::Truncate(names) | PartitionOp::Discard(names) => match names {
                PartitionNames::All => (Vec::new(), false),
                PartitionNames::Names(names) => (named(names), false),
            },
            _ => return None,
        };
        Some(Lost::Partitions { partitions, dropped })
    }
}

/// A type, with its character set where only that distinguishes it from the other.
fn described(column: &Column, other: &Column) -> String {
    let (own, theirs) = (&column.data_type, &other.data_type);
    match &own.charset {
        Some(charset) if own.charset != theirs.charset && theirs.charset.is_some() => format!("{own} {charset}"),
        _ => own.to_string(),
    }
}
