//! The row changes so far, in groups that read and write the same things.
//!
//! Each row change is held against the earlier ones. A file may have 100,000 that differ only in their values, so one look at a group
//! must rule out all of its members.

use std::collections::{BTreeMap, BTreeSet};

use crate::dml::Selection;
use crate::plan::facts::TableName;
use crate::plan::watch::replay::RowChange;

#[derive(Clone, Debug)]
pub(super) struct Group {
    /// Places among the row changes, in their order.
    pub(super) members: Vec<usize>,
    /// Takes in the rows of all members, if each has a selection.
    pub(super) selection: Option<Selection>,
    /// How many renames came before its members.
    renames: usize,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Groups {
    all: Vec<Group>,
    by_changed_table: BTreeMap<TableName, Vec<usize>>,
    by_read_table: BTreeMap<TableName, Vec<usize>>,
    reading_anything: Vec<usize>,
}

impl Groups {
    /// Files the last of `changes`, before which the migration has made so many `renames`.
    pub(super) fn add_last(&mut self, changes: &[RowChange], renames: usize) {
        let Some((new, at)) = changes.last().zip(changes.len().checked_sub(1)) else { return };
        let peers = new.tables.first().and_then(|table| self.by_changed_table.get(table));
        let fits = |group: &Group| group.renames == renames && are_alike(&changes[group.members[0]], new);
        if let Some(&found) = peers.into_iter().flatten().rfind(|peer| fits(&self.all[**peer])) {
            let group = &mut self.all[found];
            group.members.push(at);
            group.selection = group.selection.take().zip(new.selection.as_ref()).map(|(all, one)| all.or(one));
            return;
        }
        let number = self.all.len();
        new.tables.iter().for_each(|it| self.by_changed_table.entry(it.clone()).or_default().push(number));
        match new.footprint.read_tables() {
            Some(tables) => {
                tables.into_iter().for_each(|it| self.by_read_table.entry(it.clone()).or_default().push(number))
            }
            None => self.reading_anything.push(number),
        }
        self.all.push(Group { members: vec![at], selection: new.selection.clone(), renames });
    }

    /// The groups that may read one of the tables.
    pub(super) fn reading<'t>(&self, tables: impl Iterator<Item = &'t TableName>) -> impl Iterator<Item = &Group> {
        let readers = tables.filter_map(|table| self.by_read_table.get(table)).flatten();
        BTreeSet::from_iter(readers.chain(&self.reading_anything)).into_iter().map(|number| &self.all[*number])
    }

    /// The groups that change a table which `later` may read.
    pub(super) fn feeding(&self, later: &RowChange) -> Vec<&Group> {
        let Some(read) = later.footprint.read_tables() else { return Vec::from_iter(&self.all) };
        let writers = read.into_iter().filter_map(|table| self.by_changed_table.get(table));
        Vec::from_iter(writers.flatten().map(|number| &self.all[*number]))
    }
}

/// Compares all that `safe_pairs` and `relies_on` read of an earlier row change, except for its number and its selection.
fn are_alike(one: &RowChange, other: &RowChange) -> bool {
    (one.verb, one.is_row_local, one.copies_rows) == (other.verb, other.is_row_local, other.copies_rows)
        && (&one.tables, &one.sets, &one.footprint) == (&other.tables, &other.sets, &other.footprint)
}
