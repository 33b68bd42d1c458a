//! Unique keys of tables that no file makes: what the files before made of them.

use foldhash::HashMap;

use super::known_columns::table_key;
use crate::ddl::ast::{Body, Class, Ident, KeyDef, KeyType, Operation, Statement};
use crate::ddl::model::same_name;

/// No table has more keys.
const MAX_KEYS_PER_TABLE: usize = 64;

/// The name under which a primary key is kept.
const PRIMARY: &str = "primary";

/// The keys of each table by their names; all names in lower case.
#[derive(Clone, Debug, Default)]
pub(crate) struct UniqueKeys(HashMap<String, HashMap<String, Unique>>);

/// The columns of a unique key, each with its prefix.
#[derive(Clone, Debug)]
pub(crate) struct Unique(Vec<(String, Option<u64>)>);

impl Unique {
    fn of(key: &KeyDef) -> Self {
        Self(key.parts.iter().map(|part| (part.column.value.clone(), part.prefix)).collect())
    }

    fn has(&self, name: &Ident) -> bool {
        self.0.iter().any(|(column, _)| same_name(column, &name.value))
    }

    /// Whether rows that differ in this key differ in the new one as well.
    pub(crate) fn forbids_duplicates(&self, new: &KeyDef) -> bool {
        // What differs in its first letters differs as a whole.
        let covers = |old: Option<u64>, new: Option<u64>| new.is_none_or(|new| old.is_some_and(|old| old <= new));
        self.0.iter().all(|(column, old)| {
            new.parts.iter().any(|part| same_name(&part.column.value, column) && covers(*old, part.prefix))
        })
    }

    /// Whether a statement may give its columns other values: another type or character set, or another column under the name.
    pub(crate) fn is_converted_by(&self, statement: &Statement) -> bool {
        matches!(statement.body, Body::Opaque)
            || statement.operations().into_iter().any(|operation| match operation {
                Operation::RenameColumn { to, .. } => self.has(to),
                Operation::ConvertCharset { .. } | Operation::Opaque => true,
                _ => operation.definition().is_some_and(|column| self.has(&column.name)),
            })
    }
}

impl UniqueKeys {
    /// Follows a statement, and says which keys its table had before it. Only what is `certain` to run makes one.
    pub(crate) fn follow(&mut self, statement: &Statement, database: Option<&str>, certain: bool) -> Vec<Unique> {
        let touched = statement.touched();
        let (Some(table), Class::Ddl) = (touched.first(), statement.kind.class()) else { return Vec::new() };
        for other in &touched[1..] {
            self.0.remove(&table_key(other, database));
        }
        let keys = self.0.entry(table_key(table, database)).or_default();
        let before = keys.values().cloned().collect();
        match &statement.body {
            Body::AlterTable(alter) => {
                // The server drops first, in whichever order the clauses stand.
                alter.operations().for_each(|operation| forget(keys, operation));
                for operation in alter.operations() {
                    if let Operation::AddKey(key) = operation {
                        add(keys, key, certain);
                    }
                }
            }
            Body::CreateIndex(create) => {
                if let Some(name) = create.key.written_name().filter(|_| create.or_replace) {
                    keys.remove(&name.value.to_lowercase());
                }
                add(keys, &create.key, certain);
            }
            Body::DropIndex(drop) => {
                keys.remove(&drop.name.value.to_lowercase());
            }
            _ => keys.clear(),
        }
        before
    }
}

fn add(keys: &mut HashMap<String, Unique>, key: &KeyDef, certain: bool) {
    let name = match key.key_type {
        KeyType::Primary => Some(PRIMARY.to_owned()),
        // For an unnamed key, the name to drop it by is unknown.
        KeyType::Unique => key.written_name().map(|name| name.value.to_lowercase()),
        _ => None,
    };
    // IF NOT EXISTS may find another one.
    let known = certain && !key.if_not_exists && key.without_overlaps.is_none() && keys.len() < MAX_KEYS_PER_TABLE;
    if let Some(name) = name.filter(|_| known) {
        keys.insert(name, Unique::of(key));
    }
}

/// Forgets the keys that a clause drops, and those that have other columns after it.
fn forget(keys: &mut HashMap<String, Unique>, operation: &Operation) {
    match operation {
        Operation::DropPrimaryKey { .. } => drop(keys.remove(PRIMARY)),
        Operation::DropKey { name, .. }
        | Operation::DropConstraint { name, .. }
        | Operation::RenameKey { from: name, .. } => drop(keys.remove(&name.value.to_lowercase())),
        Operation::ChangeColumn { old, column, .. } if same_name(&old.value, &column.name.value) => {}
        Operation::DropColumn { name, .. }
        | Operation::RenameColumn { from: name, .. }
        | Operation::ChangeColumn { old: name, .. } => keys.retain(|_, key| !key.has(name)),
        Operation::RenameTable(_) | Operation::Opaque => keys.clear(),
        _ => {}
    }
}
