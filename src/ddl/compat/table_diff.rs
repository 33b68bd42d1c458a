//! The ALTER TABLE that gives a table a wanted definition. Unlike a repair, it leaves the order of indexes alone, because changing
//! that would build them again.

use super::inverse::Inverse;
use super::render;
use super::repair::{printing_settings, read};
use crate::ddl::ast::KeyType;
use crate::ddl::model::{Catalog, Column, ForeignKey, Key, Table, Visibility};
use crate::ddl::parse;
use crate::quirk::Quirk;
use crate::sql::{ServerVersion, quote_name};

/// A table as it is and as it is wanted. The caller takes the foreign keys out that it drops or adds by other statements.
pub(crate) struct TableDiff {
    /// Both without foreign keys. A column is the same one in both where it has the same id.
    present: Table,
    wanted: Table,
    pub(crate) present_keys: Vec<ForeignKey>,
    pub(crate) wanted_keys: Vec<ForeignKey>,
    /// The texts of PARTITION BY.
    partitions: [Option<String>; 2],
}

impl TableDiff {
    /// Reads two texts of SHOW CREATE TABLE. `renamed` has old and new names of columns. The table has its wanted name already.
    pub(crate) fn read(
        present: &str,
        wanted: &str,
        renamed: &[(String, String)],
        version: ServerVersion,
    ) -> Option<Self> {
        let settings = printing_settings();
        let ((mut present, had_partitions), (wanted, partitions)) =
            (read(present, &settings)?, read(wanted, &settings)?);
        let clause =
            |(old, new): &(String, String)| format!("RENAME COLUMN {} TO {}", quote_name(old), quote_name(new));
        let clauses = Vec::from_iter(renamed.iter().map(clause));
        let mut under_new_names = if clauses.is_empty() {
            present.clone()
        } else {
            let sql = format!("ALTER TABLE {} {}", quote_name(&present.name), clauses.join(", "));
            let mut catalog = Catalog::of(present.clone(), settings.clone());
            Table::clone(&*catalog.apply(&parse(&sql, settings.dialect), &sql, None).after?)
        };
        // The server cannot make a column virtual or stored. So such a column is another one, which is added as the old one is dropped.
        under_new_names
            .columns
            .retain(|old| wanted.column(&old.name).is_none_or(|new| new.is_virtual() == old.is_virtual()));
        let mut wanted = wanted.numbered_as(&under_new_names);
        let (mut present_keys, wanted_keys) =
            (std::mem::take(&mut present.foreign_keys), std::mem::take(&mut wanted.foreign_keys));
        // RENAME TABLE renames the foreign keys whose names the server has chosen.
        for key in &mut present_keys {
            if !Quirk::ForeignKeyNamesByTable.is_in(version)
                && let Some(number) = key.name.strip_prefix(&format!("{}_ibfk_", present.name))
            {
                key.name = format!("{}_ibfk_{number}", wanted.name);
            }
        }
        present.name.clone_from(&wanted.name);
        let partitions = [had_partitions, partitions].map(|text| text.map(ToOwned::to_owned));
        Some(Self { present, wanted, present_keys, wanted_keys, partitions })
    }

    /// Whether anything but its foreign keys changes.
    pub(crate) fn differs(&self) -> bool {
        self.partitions[0] != self.partitions[1] || !clauses(&self.present, &self.wanted).is_empty()
    }

    /// The old and the new name of each column that is renamed.
    pub(crate) fn renamed_columns(&self) -> Vec<(String, String)> {
        let pairs = self.present.columns.iter().filter_map(|old| Some((old, self.wanted.column_by_id(old.id)?)));
        pairs.filter(|(old, new)| old.name != new.name).map(|(old, new)| (old.name.clone(), new.name.clone())).collect()
    }

    /// The columns that are dropped, if others are added.
    pub(crate) fn dropped_beside_an_add(&self) -> Vec<String> {
        let only_in = |one: &Table, other: &Table| {
            let holds_data = |column: &&Column| column.generated.is_none() && column.visibility != Visibility::System;
            Vec::from_iter(
                one.columns
                    .iter()
                    .filter(holds_data)
                    .filter(|it| other.column_by_id(it.id).is_none())
                    .map(|it| it.name.clone()),
            )
        };
        let mut dropped = only_in(&self.present, &self.wanted);
        dropped.retain(|name| self.wanted.column(name).is_none());
        if only_in(&self.wanted, &self.present).is_empty() { Vec::new() } else { dropped }
    }

    /// The virtual columns that are dropped, and added again as plain ones.
    pub(crate) fn emptied_columns(&self) -> impl Iterator<Item = &str> {
        let is_plain = |name: &str| self.wanted.column(name).is_some_and(|new| new.generated.is_none());
        self.present
            .columns
            .iter()
            .filter(move |old| old.is_virtual() && is_plain(&old.name))
            .map(|old| old.name.as_str())
    }

    pub(crate) fn columns_of(&self, key: &ForeignKey) -> Vec<String> {
        key.columns.iter().filter_map(|id| Some(self.wanted.column_by_id(*id)?.name.clone())).collect()
    }

    /// Whether one of these wanted columns gets another type. With `in_any_way`: whether it, or an index on it, changes at all.
    pub(crate) fn changes(&self, columns: &[String], in_any_way: bool) -> bool {
        columns.iter().filter_map(|name| self.wanted.column(name)).any(|new| {
            let keys = |table: &Table| {
                Vec::from_iter(
                    table.keys.iter().filter(|key| key.has_column(new.id)).map(|key| (key.kind, key.parts.clone())),
                )
            };
            self.present.column_by_id(new.id).is_none_or(|old| {
                old.data_type != new.data_type
                    || in_any_way && (old != new || keys(&self.present) != keys(&self.wanted))
            })
        })
    }

    /// The ALTER TABLE, and before it those that cannot be part of it. None if nothing changes.
    pub(crate) fn statements(&self) -> Vec<String> {
        let with_keys = |table: &Table, keys: &[ForeignKey]| {
            let mut table = table.clone();
            table.foreign_keys = keys.to_vec();
            table
        };
        let (present, wanted) =
            (with_keys(&self.present, &self.present_keys), with_keys(&self.wanted, &self.wanted_keys));
        let mut clauses = clauses(&present, &wanted);
        let added = self.wanted_keys.iter().filter(|key| !self.present_keys.contains(key));
        clauses.extend(self.index_keeping_clauses(&Vec::from_iter(added.cloned())));
        let mut clauses = clauses.join(",\n  ");
        let mut apart = None;
        match &self.partitions {
            [had, wanted] if had == wanted => {}
            [Some(had), Some(wanted)] if changed_partitions(had, wanted).is_some() => {
                apart = changed_partitions(had, wanted)
            }
            // Never DROP PARTITION: this moves the rows, and loses none.
            [_, wanted] => {
                clauses =
                    format!("{clauses}\n  {}", wanted.as_deref().unwrap_or("REMOVE PARTITIONING")).trim().to_owned()
            }
        }
        let changes = Some(clauses).filter(|it| !it.is_empty()).into_iter().chain(apart);
        changes.map(|clauses| self.alter(&clauses)).collect()
    }

    /// The ALTER TABLE that adds these foreign keys.
    pub(crate) fn add_foreign_keys_sql(&self, keys: &[ForeignKey]) -> String {
        let added = keys.iter().map(|key| format!("ADD {}", render::foreign_key(&self.wanted, key)));
        self.alter(&Vec::from_iter(added.chain(self.index_keeping_clauses(keys))).join(",\n  "))
    }

    /// The server may once have made an index for a foreign key. It would replace that by one with the name of a new key on the same
    /// columns, unless the index is renamed to its own name.
    fn index_keeping_clauses(&self, added: &[ForeignKey]) -> impl Iterator<Item = String> {
        let is_at_stake = |index: &&Key| {
            let is_for = |key: &ForeignKey| index.parts.iter().map(|part| &part.column).eq(&key.columns);
            index.kind == KeyType::Index
                && self.present.key(&index.name).is_some_and(|old| old.parts == index.parts)
                && added.iter().any(|key| is_for(key) && key.name != index.name)
        };
        self.wanted.keys.iter().filter(is_at_stake).map(|it| format!("RENAME INDEX {0} TO {0}", quote_name(&it.name)))
    }

    fn alter(&self, clauses: &str) -> String {
        // The server alters a table with history only if it is told to keep that as it is.
        let is_versioned = self.present.versioning.is_some() && clauses != "DROP SYSTEM VERSIONING";
        let keeps = if is_versioned { "SET STATEMENT system_versioning_alter_history = KEEP FOR " } else { "" };
        let gap = if clauses.contains('\n') { "\n  " } else { " " };
        format!("{keeps}ALTER TABLE {}{gap}{clauses}", quote_name(&self.wanted.name))
    }
}

/// The clauses of the ALTER TABLE. An index whose name changes only in case is dropped and added.
fn clauses(present: &Table, wanted: &Table) -> Vec<String> {
    let is_respelt = |key: &&Key| present.key(&key.name).is_some_and(|old| old.name != key.name);
    let clauses = Inverse::of(wanted, present, &Vec::from_iter(wanted.keys.iter().filter(is_respelt).cloned())).clauses;
    // A column need not say the character set that the table has before and afterwards.
    let own = |table: &Table| {
        Some(format!(
            " CHARACTER SET {} COLLATE {} ",
            table.options.charset.as_ref()?,
            table.options.collation.as_ref()?
        ))
    };
    match own(wanted).filter(|_| own(wanted) == own(present)) {
        Some(own) => clauses.iter().map(|clause| clause.replacen(&own, " ", 1)).collect(),
        None => clauses,
    }
}

/// The clause that touches only the partitions that change: ADD at the end, or REORGANIZE within the same range.
fn changed_partitions(had: &str, wanted: &str) -> Option<String> {
    fn split_scheme_and_partitions(text: &str) -> Option<(&str, Vec<&str>)> {
        let (scheme, list) = text.strip_suffix(')')?.split_once("\n(")?;
        (list.contains(" VALUES ") && !text.contains("SUBPARTITION")).then(|| (scheme, list.split(",\n ").collect()))
    }
    fn bound<'t>(list: &[&'t str]) -> Option<&'t str> {
        list.last()?.split_once(" VALUES LESS THAN ")?.1.split(" ENGINE = ").next()
    }
    let ((scheme, old), (new_scheme, new)) = (split_scheme_and_partitions(had)?, split_scheme_and_partitions(wanted)?);
    if scheme != new_scheme {
        return None;
    }
    let same = old.iter().zip(&new).take_while(|(old, new)| old == new).count();
    let (old, new) = (&old[same..], &new[same..]);
    if old.is_empty() {
        return Some(format!("ADD PARTITION ({})", new.join(",\n ")));
    }
    let same = old.iter().rev().zip(new.iter().rev()).take_while(|(old, new)| old == new).count();
    let mut spans = (0..=same).rev().map(|kept| (&old[..old.len() - kept], &new[..new.len() - kept]));
    let (old, new) = spans.find(|(old, new)| bound(old).is_some() && bound(old) == bound(new))?;
    let names: Option<Vec<&str>> =
        old.iter().map(|it| it.strip_prefix("PARTITION ")?.split(" VALUES ").next()).collect();
    Some(format!("REORGANIZE PARTITION {} INTO ({})", names?.join(", "), new.join(",\n ")))
}
