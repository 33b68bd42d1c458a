//! Wanted schemas: a folder of CREATE statements, and the migration that leads to it (docs/wanted-schemas.md).
//!
//! A file means what the server makes of it. So only definitions that one server has printed are compared here;
//! `engine/commands/wanted` loads the files into a scratch database to get them.

mod declared;
mod files;
mod ignored;
mod migration;
mod printed;
mod related;
mod renames;
mod step;
mod tables;
#[cfg(test)]
mod tests;
mod triggers;

use std::collections::{BTreeMap, BTreeSet};

pub(crate) use declared::{Declared, Place};
pub(crate) use files::{file_name, file_text, read_files, refuse_emptied};
pub(crate) use ignored::{IGNORE_FILE, Ignored};
pub(crate) use migration::{Migration, drops_everything};
pub(crate) use printed::{OTHER_DATABASE, printed};
pub(crate) use related::with_related;
pub(crate) use tables::ForeignKeys;

use crate::verify::{Object, ObjectKind};

/// The objects of one database. Their keys have no database.
pub(crate) type Schema = BTreeMap<Object, Declared>;

/// The objects that only one of the schemas has, or that `wanted` defines in other words.
pub(crate) fn differing(present: &Schema, wanted: &Schema) -> BTreeSet<Object> {
    let differs = |object: &&Object| {
        present.get(*object).zip(wanted.get(*object)).is_none_or(|(present, wanted)| !wanted.is_met_by(present))
    };
    let mut found: BTreeSet<Object> = present.keys().chain(wanted.keys()).filter(differs).cloned().collect();
    // A rename concerns both of its names, also where one has the same definition afterwards.
    for (old, new) in renames::declared_of_tables(wanted) {
        let [old, new] = [old, new].map(|name| Object::new(ObjectKind::Table, "", name));
        if present.contains_key(&old) && (found.contains(&old) || found.contains(&new)) {
            found.extend([old, new]);
        }
    }
    found
}
