//! The columns of a table, shared with the tables that were made from it.

use std::ops::{Deref, Index, IndexMut};
use std::slice::Iter;
use std::sync::Arc;

use super::column::{Column, ColumnId, same_name};

/// A list of columns. A copy shares them until it changes one: a statement of a few bytes (LIKE) makes a table with
/// thousands.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Columns(Vec<SharedColumn>);

pub type ColumnIter<'a> = std::iter::Map<Iter<'a, SharedColumn>, fn(&'a SharedColumn) -> &'a Column>;

/// A column with a hash of its name, so that a search by name need not fetch each column from memory.
#[derive(Clone, Debug, Eq)]
pub struct SharedColumn {
    column: Arc<Column>,
    /// `None` if the name may have changed, or is not ASCII. The name itself is compared then.
    name_hash: Option<u32>,
}

impl SharedColumn {
    fn new(column: Column) -> Self {
        Self { name_hash: name_hash(&column.name), column: Arc::new(column) }
    }

    fn make_mut(&mut self) -> &mut Column {
        self.name_hash = None;
        Arc::make_mut(&mut self.column)
    }

    fn is_shared_with(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.column, &other.column)
    }
}

impl Deref for SharedColumn {
    type Target = Column;

    fn deref(&self) -> &Column {
        &self.column
    }
}

impl PartialEq for SharedColumn {
    fn eq(&self, other: &Self) -> bool {
        self.column == other.column
    }
}

fn name_hash(name: &str) -> Option<u32> {
    let add = |hash: u32, byte: u8| hash.wrapping_mul(31).wrapping_add(byte.to_ascii_lowercase().into());
    name.is_ascii().then(|| name.bytes().fold(0, add))
}

impl Columns {
    pub fn len(&self) -> usize {
        self.0.len()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn iter(&self) -> ColumnIter<'_> {
        self.0.iter().map(Deref::deref)
    }

    /// The columns from a place on. `iter().skip(..)` would visit those before it.
    pub(crate) fn starting_at(&self, place: usize) -> ColumnIter<'_> {
        self.0.get(place..).unwrap_or_default().iter().map(Deref::deref)
    }

    /// The columns of this name. There are several only in a table that the server would refuse.
    pub(crate) fn named<'c>(&'c self, name: &str) -> impl Iterator<Item = &'c Column> {
        let wanted = name_hash(name);
        let may_match =
            move |shared: &&SharedColumn| shared.name_hash.zip(wanted).is_none_or(|(own, hash)| own == hash);
        self.0.iter().filter(may_match).map(Deref::deref).filter(move |column| same_name(&column.name, name))
    }

    /// How many columns at the beginning are the very ones that `other` has there.
    pub(crate) fn shared_prefix_len(&self, other: &Self) -> usize {
        self.0.iter().zip(&other.0).take_while(|(own, theirs)| own.is_shared_with(theirs)).count()
    }

    /// The columns in order, without those at both ends that `other` shares. A statement changes a few of a thousand.
    pub(crate) fn apart_from(&self, other: &Self) -> ColumnIter<'_> {
        let start = self.shared_prefix_len(other);
        let (own, theirs) = (&self.0[start..], &other.0[start..]);
        let end =
            own.iter().rev().zip(theirs.iter().rev()).take_while(|(own, theirs)| own.is_shared_with(theirs)).count();
        own[..own.len() - end].iter().map(Deref::deref)
    }

    /// The column at a place, from 0.
    pub fn get(&self, index: usize) -> Option<&Column> {
        self.0.get(index).map(Deref::deref)
    }

    /// The place of a column, from 0.
    pub(super) fn place_of(&self, id: ColumnId) -> Option<usize> {
        // Ids rise with the place until a column is moved. Tables of a long history have a thousand columns, each looked up for each ALTER.
        let first_guess = id.0.wrapping_sub(self.0.first()?.id.0) as usize;
        if self.0.get(first_guess).is_some_and(|column| column.id == id) {
            return Some(first_guess);
        }
        let by_order = self.0.binary_search_by_key(&id.0, |column| column.id.0).ok();
        by_order.or_else(|| self.0.iter().position(|column| column.id == id))
    }

    pub fn first(&self) -> Option<&Column> {
        self.get(0)
    }

    pub fn last(&self) -> Option<&Column> {
        self.0.last().map(Deref::deref)
    }

    pub(super) fn find_mut(&mut self, wanted: impl Fn(&Column) -> bool) -> Option<&mut Column> {
        self.0.iter_mut().find(|column| wanted(column)).map(SharedColumn::make_mut)
    }

    /// Those of a kind, to be changed.
    pub(super) fn all_mut(&mut self, wanted: impl Fn(&Column) -> bool) -> impl Iterator<Item = &mut Column> {
        self.0.iter_mut().filter(move |column| wanted(column)).map(SharedColumn::make_mut)
    }

    /// How many columns were made or copied since this list was cloned from `origin`.
    pub(super) fn made_since(&self, origin: &Self) -> usize {
        self.0[self.shared_prefix_len(origin)..].iter().filter(|shared| Arc::strong_count(&shared.column) == 1).count()
    }

    pub(super) fn push(&mut self, column: Column) {
        self.0.push(SharedColumn::new(column));
    }

    pub(super) fn insert(&mut self, index: usize, column: Column) {
        self.0.insert(index, SharedColumn::new(column));
    }

    pub(super) fn remove(&mut self, index: usize) -> Column {
        Arc::unwrap_or_clone(self.0.remove(index).column)
    }

    pub(crate) fn retain(&mut self, stays: impl Fn(&Column) -> bool) {
        self.0.retain(|column| stays(column));
    }
}

impl Index<usize> for Columns {
    type Output = Column;

    fn index(&self, index: usize) -> &Column {
        &self.0[index]
    }
}

impl IndexMut<usize> for Columns {
    fn index_mut(&mut self, index: usize) -> &mut Column {
        self.0[index].make_mut()
    }
}

impl<'a> IntoIterator for &'a Columns {
    type Item = &'a Column;
    type IntoIter = ColumnIter<'a>;

    fn into_iter(self) -> ColumnIter<'a> {
        self.iter()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_column_is_found_by_its_present_name_in_any_case() {
        let mut columns = Columns::default();
        // The last two names have the same hash.
        for name in ["Old", "Größe", "an", "c0"] {
            columns.push(Column { name: name.to_owned(), ..Column::default() });
        }
        assert_eq!(columns.named("OLD").count(), 1);
        columns[0].name = "New".to_owned();
        assert_eq!(["old", "NEW", "GRÖßE", "c0"].map(|name| columns.named(name).count()), [0, 1, 1, 1]);
    }
}
