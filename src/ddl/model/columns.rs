//! The columns of a table, shared with the tables that were made from it.

use std::ops::{Index, IndexMut};
use std::slice::Iter;
use std::sync::Arc;

use super::column::{Column, ColumnId};

/// A list of columns. A copy shares them until it changes one: a statement of a few bytes (LIKE) makes a table with
/// thousands.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Columns(Vec<Arc<Column>>);

pub type ColumnIter<'a> = std::iter::Map<Iter<'a, Arc<Column>>, fn(&'a Arc<Column>) -> &'a Column>;

impl Columns {
    pub fn len(&self) -> usize {
        self.0.len()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn iter(&self) -> ColumnIter<'_> {
        self.0.iter().map(Arc::as_ref)
    }

    /// How many columns at the beginning are the very ones that `other` has there.
    pub(crate) fn shared_with(&self, other: &Self) -> usize {
        self.0.iter().zip(&other.0).take_while(|(own, theirs)| Arc::ptr_eq(own, theirs)).count()
    }

    /// The columns in order, without those at both ends that `other` shares. A statement changes a few of a thousand.
    pub(crate) fn apart_from(&self, other: &Self) -> ColumnIter<'_> {
        let start = self.shared_with(other);
        let (own, theirs) = (&self.0[start..], &other.0[start..]);
        let end =
            own.iter().rev().zip(theirs.iter().rev()).take_while(|(own, theirs)| Arc::ptr_eq(own, theirs)).count();
        own[..own.len() - end].iter().map(Arc::as_ref)
    }

    /// The column at a place, from 0.
    pub fn get(&self, index: usize) -> Option<&Column> {
        self.0.get(index).map(Arc::as_ref)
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
        self.0.last().map(Arc::as_ref)
    }

    pub(super) fn find_mut(&mut self, wanted: impl Fn(&Column) -> bool) -> Option<&mut Column> {
        self.0.iter_mut().find(|column| wanted(column)).map(Arc::make_mut)
    }

    /// Those of a kind, to be changed.
    pub(super) fn all_mut(&mut self, wanted: impl Fn(&Column) -> bool) -> impl Iterator<Item = &mut Column> {
        self.0.iter_mut().filter(move |column| wanted(column)).map(Arc::make_mut)
    }

    /// How many no other table shares.
    pub(super) fn own(&self) -> usize {
        self.0.iter().filter(|column| Arc::strong_count(column) == 1).count()
    }

    pub(super) fn push(&mut self, column: Column) {
        self.0.push(Arc::new(column));
    }

    pub(super) fn insert(&mut self, index: usize, column: Column) {
        self.0.insert(index, Arc::new(column));
    }

    pub(super) fn remove(&mut self, index: usize) -> Column {
        Arc::unwrap_or_clone(self.0.remove(index))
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
        Arc::make_mut(&mut self.0[index])
    }
}

impl<'a> IntoIterator for &'a Columns {
    type Item = &'a Column;
    type IntoIter = ColumnIter<'a>;

    fn into_iter(self) -> ColumnIter<'a> {
        self.iter()
    }
}
