//! Wanted schemas: a folder of CREATE statements, and the migration that leads to it (docs/guides/declarative-schemas.md).
//!
//! A file means what the server makes of it. So only definitions that one server has printed are compared here;
//! `engine/commands/wanted` loads the files into a scratch database to get them.
//!
//! The migration is run there too, and printed only if it gives the declared definition. Defaults and members that SHOW CREATE
//! prints inexactly are read from the table, which needs SELECT on it. A table's changes share one ALTER, but foreign keys may
//! need their own. Its triggers change together, next to the ALTER that they need. If a key column changes, parent and children
//! change together. Tenants that need the same migration take it together.
//!
//! A folder is refused (exit 2) if the server refuses a file, two files define one object, or a statement is neither a CREATE nor
//! an ALTER TABLE that only adds keys. So it is if a comment ends with a lone CR, which would hide the text after it. And so it
//! is if an object would be dropped while a file has no statement, or has that object's name and no CREATE. An account that may
//! not see all objects gets exit 4.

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
mod utf8mb4;

use std::collections::{BTreeMap, BTreeSet};

pub(crate) use declared::{Declared, FileLine};
pub(crate) use files::{file_name, file_text, read_files, refuse_drop_by_empty_file};
pub(crate) use ignored::{IGNORE_FILE, Ignored};
pub(crate) use migration::{Migration, drops_everything};
pub(crate) use printed::{OTHER_DATABASE_PREFIX, schema_of_snapshot};
pub(crate) use related::with_related;
pub(crate) use tables::ForeignKeys;
pub(crate) use utf8mb4::{in_utf8mb4, with_utf8mb4};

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
    for (old, new) in renames::declared_table_renames(wanted) {
        let [old, new] = [old, new].map(|name| Object::new(ObjectKind::Table, "", name));
        if present.contains_key(&old) && (found.contains(&old) || found.contains(&new)) {
            found.extend([old, new]);
        }
    }
    found
}
