//! Names: too long or empty ones, and columns that two clauses claim.

use std::collections::{HashMap, HashSet};

use crate::ddl::Refusal;
use crate::ddl::ast::{Body, ColumnPosition, Ident, Operation, Statement};
use crate::ddl::model::{Table, same_name};

/// The longest name of a table, column, key or constraint, in characters.
const MAX_NAME_CHARS: usize = 64;

/// What is wrong with a new name, whatever it names.
pub(super) fn check_name(name: &Ident, what: &str, found: &mut Vec<Refusal>) {
    let length = name.value.chars().count();
    if length > MAX_NAME_CHARS {
        let text = format!("The name of the {what} has {length} characters; {MAX_NAME_CHARS} are allowed.");
        found.push(Refusal::does_not_fit(name.span, text));
    }
}

/// The same for a table or a column, which has to have a name that does not end with a space.
pub(super) fn of_table_or_column(written: &Ident, what: &str, found: &mut Vec<Refusal>) {
    check_name(written, what, found);
    if written.value.is_empty() || written.value.ends_with(' ') {
        let text = format!("`{}` is no name for a {what}: it is empty, or ends with a space.", written.value);
        found.push(Refusal::does_not_fit(written.span, text));
    }
}

/// The names of tables, views and databases that a statement makes.
pub(super) fn of_statement(statement: &Statement, found: &mut Vec<Refusal>) {
    match &statement.body {
        Body::CreateTable(create) => of_table_or_column(&create.table.name, "table", found),
        Body::View(view) => of_table_or_column(&view.view.name, "view", found),
        Body::Sequence(sequence) => of_table_or_column(&sequence.sequence.name, "sequence", found),
        Body::Database(database) => database.name.iter().for_each(|name| of_table_or_column(name, "database", found)),
        Body::RenameTable { renames, .. } => {
            renames.iter().for_each(|rename| of_table_or_column(&rename.to.name, "table", found));
        }
        Body::AlterTable(alter) => {
            for operation in alter.operations() {
                match operation {
                    Operation::RenameTable(to) => of_table_or_column(&to.name, "table", found),
                    Operation::RenameColumn { to, .. } => of_table_or_column(to, "column", found),
                    _ => {}
                }
            }
        }
        _ => {}
    }
}

/// What a clause does to a column, in the order in which the server looks for clauses.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Claim {
    Drop,
    Define,
    Default,
    Rename,
}

fn claim(operation: &Operation) -> Option<(Claim, &Ident)> {
    match operation {
        Operation::DropColumn { name, .. } => Some((Claim::Drop, name)),
        Operation::SetDefault { column, .. } | Operation::DropDefault { column, .. } => Some((Claim::Default, column)),
        Operation::RenameColumn { from, .. } => Some((Claim::Rename, from)),
        _ => operation.redefined_column().map(|(old, _)| (Claim::Define, old)),
    }
}

/// Which clause takes a column first: each column is dropped, defined or altered once.
///
/// Source: mysql_prepare_alter_table() in sql/sql_table.cc; measured.
pub(super) fn of_alter(operations: &[&Operation], before: &Table, after: &Table, found: &mut Vec<Refusal>) {
    // A column that moves is given its default in its new place, once, if it keeps its name.
    let mut moved: HashSet<String> = HashSet::new();
    for operation in operations {
        if let Operation::ModifyColumn { column, position: Some(_), .. } = operation {
            moved.insert(column.name.value.to_lowercase());
        }
    }
    let (mut dropped, mut added) = (HashSet::new(), HashSet::new());
    let mut claims: Vec<(Claim, &Ident)> = Vec::new();
    for operation in operations {
        if let Operation::AddColumn { column, .. } = operation {
            added.insert(column.name.value.to_lowercase());
        }
        let Some((claim, name)) = claim(operation) else { continue };
        let lower = name.value.to_lowercase();
        let passes = match claim {
            Claim::Drop => {
                let again = !dropped.insert(lower);
                again && matches!(operation, Operation::DropColumn { if_exists: true, .. })
            }
            // What is added again can be changed after that.
            Claim::Define => added.contains(&lower),
            Claim::Default => added.contains(&lower) || moved.remove(&lower),
            Claim::Rename => false,
        };
        if !passes {
            claims.push((claim, name));
        }
    }
    claims.sort_by_key(|(claim, _)| *claim);
    let mut taken: HashSet<String> = HashSet::new();
    for (_, name) in claims.iter().filter(|(_, name)| before.column(&name.value).is_some()) {
        if !taken.insert(name.value.to_lowercase()) {
            let text = format!(
                "Two clauses are about the column `{}`, and the server takes one: write them as one CHANGE, or as two statements.",
                name.value
            );
            found.push(Refusal::does_not_fit(name.span, text));
        }
    }
    let mut dropped = HashSet::new();
    for operation in operations {
        let (what, name) = match operation {
            Operation::DropKey { if_exists: false, name } => ("key", name),
            Operation::DropForeignKey { if_exists: false, name } => ("foreign key", name),
            Operation::DropConstraint { if_exists: false, name } => ("constraint", name),
            _ => continue,
        };
        if !dropped.insert((what, name.value.to_lowercase())) {
            found.push(Refusal::does_not_fit(name.span, format!("The {what} `{}` is dropped twice.", name.value)));
        }
    }
    check_after_clauses(operations, after, found);
}

/// AFTER names a column that is there by then.
fn check_after_clauses(operations: &[&Operation], after: &Table, found: &mut Vec<Refusal>) {
    let mut last_added: HashMap<String, usize> = HashMap::new();
    for (index, operation) in operations.iter().enumerate() {
        if let Operation::AddColumn { column, .. } = operation {
            last_added.insert(column.name.value.to_lowercase(), index);
        }
    }
    for (index, operation) in operations.iter().enumerate() {
        let (column, position) = match operation {
            Operation::AddColumn { column, position: Some(position), .. }
            | Operation::ModifyColumn { column, position: Some(position), .. }
            | Operation::ChangeColumn { column, position: Some(position), .. } => (column, position),
            _ => continue,
        };
        let ColumnPosition::After(other) = position else { continue };
        let added_later = last_added.get(&other.value.to_lowercase()).is_some_and(|added| *added > index);
        let itself = same_name(&column.name.value, &other.value);
        if after.column(&other.value).is_none() || added_later || itself {
            let text = format!("`{}` cannot stand AFTER `{}`, which does not exist.", column.name.value, other.value);
            found.push(Refusal::does_not_fit(other.span, text));
        }
    }
}
