//! The part of a migration that creates, renames, alters and drops tables.
//!
//! Each table gets one ALTER, parents first. A foreign key that would be in the way is dropped before the tables that it joins and added after
//! them, with nothing else in between. That is the form in which the planner lets a shadow table take the tables together.

use std::collections::{BTreeMap, BTreeSet};

use super::declared::without_lines;
use super::related::in_order;
use super::renames::{self, RENAMED_MARK};
use super::step::DiffStatement;
use super::{Declared, Schema};
use crate::ddl::TableDiff;
use crate::ddl::model::ForeignKey;
use crate::failure::Failure;
use crate::sql::{ServerVersion, quote_name};
use crate::verify::{Object, ObjectKind};

/// Which unchanged foreign keys are dropped and added again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ForeignKeys {
    /// Those with a column whose type changes.
    OfRetypedColumns,
    /// Those with a column or an index that changes in any way. The server refuses some of these changes under a foreign key.
    OfChangedColumns,
}

fn table(name: &str) -> Object {
    Object::new(ObjectKind::Table, "", name)
}

/// A table of either schema, under its name after the renames.
struct Entry<'s> {
    present: Option<&'s Declared>,
    wanted: Option<&'s Declared>,
    /// For a table of only one schema, both sides are that definition.
    diff: TableDiff,
}

#[derive(Default)]
pub(super) struct TableSteps {
    pub(super) steps: Vec<DiffStatement>,
    pub(super) notes: Vec<String>,
}

pub(super) fn table_steps(
    present: &Schema,
    wanted: &Schema,
    foreign_keys: ForeignKeys,
    version: ServerVersion,
) -> Result<TableSteps, Failure> {
    let renamed = renames::pending_table_renames(present, wanted)?;
    let mut tables = Tables {
        entries: entries(present, wanted, &BTreeMap::from_iter(renamed.clone()), version)?,
        found: TableSteps::default(),
    };
    for (old, new) in &renamed {
        tables.push(new, format!("RENAME TABLE {} TO {}", quote_name(old), quote_name(new)));
    }
    tables.note_maybe_renames();
    for (name, entry) in &tables.entries {
        for column in entry.diff.emptied_columns() {
            tables
                .found
                .notes
                .push(format!("The virtual column `{name}.{column}` becomes a plain one, and is empty then."));
        }
    }
    tables.build_ordered_steps(foreign_keys);
    Ok(tables.found)
}

fn entries<'s>(
    present: &'s Schema,
    wanted: &'s Schema,
    renamed: &BTreeMap<String, String>,
    version: ServerVersion,
) -> Result<BTreeMap<String, Entry<'s>>, Failure> {
    let of_tables = |schema: &'s Schema| schema.values().filter(|it| it.object.kind == ObjectKind::Table);
    let mut pairs: BTreeMap<String, (Option<&Declared>, Option<&Declared>)> = BTreeMap::new();
    for declared in of_tables(present) {
        pairs.entry(renamed.get(&declared.object.name).unwrap_or(&declared.object.name).clone()).or_default().0 =
            Some(declared);
    }
    of_tables(wanted).for_each(|it| pairs.entry(it.object.name.clone()).or_default().1 = Some(it));
    let mut entries = BTreeMap::new();
    for (name, (present, wanted)) in pairs {
        let Some((before, after)) = present.or(wanted).zip(wanted.or(present)) else { continue };
        let diff = TableDiff::read(&before.sql, &after.sql, &renames::pending_column_renames(before, after)?, version);
        let not_understood = || {
            Failure::refused(format!("The definition of the table `{name}` is not understood. Nothing was changed."))
        };
        entries.insert(name.clone(), Entry { present, wanted, diff: diff.ok_or_else(not_understood)? });
    }
    // The server lets the children's foreign keys follow a rename.
    let columns: BTreeMap<String, _> =
        entries.iter().map(|(name, it)| (name.clone(), it.diff.renamed_columns())).collect();
    for entry in entries.values_mut().filter(|entry| entry.present.is_some()) {
        for key in entry.diff.present_keys.iter_mut().filter(|key| key.parent_database.is_none()) {
            key.parent_table = renamed.get(&key.parent_table).unwrap_or(&key.parent_table).clone();
            for (old, new) in columns.get(&key.parent_table).into_iter().flatten() {
                key.parent_columns.iter_mut().filter(|column| *column == old).for_each(|column| column.clone_from(new));
            }
        }
    }
    Ok(entries)
}

struct Tables<'s> {
    entries: BTreeMap<String, Entry<'s>>,
    found: TableSteps,
}

impl<'s> Tables<'s> {
    fn push(&mut self, name: &str, sql: String) {
        self.found.steps.push(DiffStatement::of(&table(name), sql));
    }

    fn parent(&self, key: &ForeignKey) -> Option<&Entry<'s>> {
        self.entries.get(&key.parent_table).filter(|_| key.parent_database.is_none())
    }

    /// The names of the tables that `is_meant` takes, parents first.
    fn names(&self, is_meant: impl Fn(&Entry<'_>) -> bool) -> Vec<String> {
        let declared = self.entries.values().filter(|entry| is_meant(entry)).filter_map(|it| it.wanted.or(it.present));
        in_order(declared).into_iter().map(|it| it.object.name.clone()).collect()
    }

    fn build_ordered_steps(&mut self, foreign_keys: ForeignKeys) {
        let mut new = self.names(|it| it.present.is_none());
        let gone = self.names(|it| it.wanted.is_none());
        let taken: BTreeSet<String> = self
            .entries
            .values()
            .filter(|it| it.present.is_some())
            .flat_map(|it| &it.diff.present_keys)
            .map(|key| key.name.clone())
            .collect();
        let altered: BTreeSet<String> =
            self.entries.iter().filter(|(_, it)| it.diff.differs()).map(|(name, _)| name.clone()).collect();
        // The tables that a foreign key cannot refer to yet.
        let mut unready: BTreeSet<String> = altered.iter().chain(&new).cloned().collect();
        let mut later: Vec<(String, ForeignKey)> = Vec::new();

        for name in std::mem::take(&mut new) {
            let waits = |key: &ForeignKey| {
                taken.contains(&key.name) || key.parent_table != name && unready.contains(&key.parent_table)
            };
            if self.entries[&name].diff.wanted_keys.iter().any(waits) {
                new.push(name);
            } else {
                self.create(&name, &mut unready, &mut later);
            }
        }
        let apart = self.foreign_keys_to_drop_first(foreign_keys, &altered, &gone);
        let (returning, going): (Vec<_>, Vec<_>) =
            apart.iter().partition(|(name, key)| self.wanted_key(name, key).is_some());
        self.drop_keys(&going);
        for group in self.groups_joined_by(&returning) {
            let own = Vec::from_iter(returning.iter().copied().filter(|(name, _)| group.contains(name)));
            self.drop_keys(&own);
            for name in group {
                let Some(Entry { diff, .. }) = self.entries.get_mut(&name) else { continue };
                diff.present_keys.retain(|key| !apart.contains(&(name.clone(), key.name.clone())));
                let stays = diff.present_keys.clone();
                let waits = |key: &mut ForeignKey| {
                    !stays.contains(key) && (taken.contains(&key.name) || unready.contains(&key.parent_table))
                };
                later.extend(diff.wanted_keys.extract_if(.., waits).map(|key| (name.clone(), key)));
                for sql in diff.statements() {
                    self.push(&name, sql);
                }
                unready.remove(&name);
            }
            let is_own = |(name, key): &mut (String, ForeignKey)| own.contains(&&(name.clone(), key.name.clone()));
            let mut again = Vec::from_iter(later.extract_if(.., is_own));
            self.add_keys(&mut again, &unready);
            later.append(&mut again);
        }
        self.add_keys(&mut later, &unready);
        new.iter().for_each(|name| self.create(name, &mut unready, &mut later));
        self.add_keys(&mut later, &unready);
        self.found.steps.extend(gone.iter().rev().map(|name| DiffStatement::drop(&table(name))));
    }

    fn wanted_key(&self, table: &str, name: &str) -> Option<&ForeignKey> {
        self.entries.get(table).filter(|it| it.wanted.is_some())?.diff.wanted_keys.iter().find(|key| key.name == name)
    }

    fn drop_keys(&mut self, keys: &[&(String, String)]) {
        for (name, key) in keys {
            self.push(name, format!("ALTER TABLE {} DROP FOREIGN KEY {}", quote_name(name), quote_name(key)));
        }
    }

    /// The tables that stay, parents first. Those that one of these foreign keys joins form a group, and any other is alone.
    fn groups_joined_by(&self, keys: &[&(String, String)]) -> Vec<Vec<String>> {
        let names = self.names(|it| it.present.is_some() && it.wanted.is_some());
        // A group has the place of its last table, so that it follows the parents of all.
        let mut last = Vec::from_iter(0..names.len());
        for (child, name) in keys {
            let present = self.entries[child].diff.present_keys.iter().find(|key| key.name == *name);
            let parents = present.into_iter().chain(self.wanted_key(child, name)).map(|key| &key.parent_table);
            let places = parents.chain([child]).filter_map(|table| names.iter().position(|it| it == table));
            let joined = BTreeSet::from_iter(places.map(|place| last[place]));
            last.iter_mut().filter(|it| joined.contains(it)).for_each(|it| *it = joined.last().copied().unwrap_or(*it));
        }
        let mut groups = BTreeMap::<usize, Vec<String>>::new();
        names.into_iter().zip(last).for_each(|(name, last)| groups.entry(last).or_default().push(name));
        groups.into_values().collect()
    }

    /// The table and the name of each foreign key that must go before its tables are altered. `gone` are dropped, the last one first.
    fn foreign_keys_to_drop_first(
        &self,
        which: ForeignKeys,
        altered: &BTreeSet<String>,
        gone: &[String],
    ) -> BTreeSet<(String, String)> {
        let wanted = self.entries.values().filter(|it| it.wanted.is_some()).flat_map(|it| &it.diff.wanted_keys);
        let wanted_names: BTreeSet<&String> = wanted.map(|key| &key.name).collect();
        let any_change = which == ForeignKeys::OfChangedColumns;
        let mut found = BTreeSet::new();
        for (name, entry) in self.entries.iter().filter(|(_, entry)| entry.present.is_some()) {
            let place = |name: &String| gone.iter().position(|it| it == name);
            let is_in_the_way = |key: &&ForeignKey| match entry.wanted.is_some() && entry.diff.wanted_keys.contains(key)
            {
                true => {
                    let of_parent = self.parent(key).is_some_and(|it| it.diff.changes(&key.parent_columns, any_change));
                    of_parent || entry.diff.changes(&entry.diff.columns_of(key), any_change)
                }
                false => {
                    let goes_first =
                        place(name).zip(place(&key.parent_table)).is_some_and(|(own, parent)| parent > own);
                    wanted_names.contains(&key.name) || altered.contains(&key.parent_table) || goes_first
                }
            };
            found.extend(
                entry.diff.present_keys.iter().filter(is_in_the_way).map(|key| (name.clone(), key.name.clone())),
            );
        }
        found
    }

    /// Creates a table. Its foreign keys to tables that are `unready` are left for `later`.
    fn create(&mut self, name: &str, unready: &mut BTreeSet<String>, later: &mut Vec<(String, ForeignKey)>) {
        unready.remove(name);
        let Entry { wanted: Some(wanted), diff, .. } = &self.entries[name] else { return };
        let waiting =
            Vec::from_iter(diff.wanted_keys.iter().filter(|key| unready.contains(&key.parent_table)).cloned());
        let waits = |line: &str| {
            waiting.iter().any(|key| line.starts_with(&format!("  CONSTRAINT {} FOREIGN", quote_name(&key.name))))
        };
        let mut sql = without_lines(&wanted.sql, waits);
        if let Some(id) = wanted.first_id {
            sql = sql.replacen("\n) ENGINE=", &format!("\n) AUTO_INCREMENT={id} ENGINE="), 1);
        }
        self.push(name, sql);
        later.extend(waiting.into_iter().map(|key| (name.to_owned(), key)));
    }

    /// Adds those of the foreign keys whose parents are ready, with one statement for each table.
    fn add_keys(&mut self, later: &mut Vec<(String, ForeignKey)>, unready: &BTreeSet<String>) {
        let mut by_table: BTreeMap<String, Vec<ForeignKey>> = BTreeMap::new();
        for (name, key) in later.extract_if(.., |(_, key)| !unready.contains(&key.parent_table)) {
            by_table.entry(name).or_default().push(key);
        }
        for (name, keys) in by_table {
            self.push(&name, self.entries[&name].diff.add_foreign_keys_sql(&keys));
        }
    }

    fn note_maybe_renames(&mut self) {
        let notes = &mut self.found.notes;
        let mut note = |what: String, old: &String, line: &str| {
            let comment = format!(
                "-- {RENAMED_MARK}{}",
                if old.chars().all(|it| it.is_alphanumeric() || it == '_') { old.clone() } else { quote_name(old) }
            );
            notes.push(format!("{what} is dropped with its data. If it is only renamed, end {line} with: {comment}"));
        };
        let has_new_table = self.entries.values().any(|entry| entry.present.is_none());
        for (name, entry) in &self.entries {
            if entry.wanted.is_none() && has_new_table {
                note(format!("The table `{name}`"), name, "the first line of the new table");
            }
            for column in entry.diff.dropped_beside_an_add() {
                note(format!("The column `{name}.{column}`"), &column, "the line of the new column");
            }
        }
    }
}
