//! Protects what clients write into the target of a backfill.
//!
//! A column or table that the migration has just made can be written by clients at once. Such a write can only have come after
//! the migration, so the backfill must not overwrite it.

use std::collections::BTreeMap;

use crate::ddl::model::Column;
use crate::plan::facts::TableName;
use crate::plan::watch::new_column::NewColumn;
use crate::plan::watch::replay::{ColumnName, RowChange};
use crate::sql::quote_name;

/// The columns and tables that the migration has made and not written yet, each with the number of that statement.
#[derive(Clone, Debug, Default)]
pub(super) struct Unfilled {
    columns: BTreeMap<ColumnName, NewColumn>,
    tables: BTreeMap<TableName, usize>,
}

impl Unfilled {
    pub(super) fn add_column(&mut self, index: usize, table: &TableName, column: &Column) {
        self.columns.insert((table.clone(), column.name.to_lowercase()), NewColumn::new(index, column.clone()));
    }

    pub(super) fn note_default(&mut self, place: &ColumnName, definition: &Column) {
        if let Some(column) = self.columns.get_mut(place) {
            column.note_default(definition);
        }
    }

    /// The same for a plan that begins after the statements which have made these.
    pub(super) fn as_made_before(&self) -> Self {
        Self {
            columns: self.columns.iter().map(|(place, column)| (place.clone(), column.as_added_before())).collect(),
            tables: self.tables.keys().map(|table| (table.clone(), 0)).collect(),
        }
    }

    /// The tables and columns that statement `index` has made.
    pub(super) fn made_by(&self, index: usize) -> impl Iterator<Item = (&TableName, Option<&str>)> {
        let tables = self.tables.iter().filter(move |(_, made_by)| **made_by == index).map(|(table, _)| (table, None));
        let columns = self.columns.iter().filter(move |(_, column)| column.added_by == index);
        tables.chain(columns.map(|((table, column), _)| (table, Some(column.as_str()))))
    }

    pub(super) fn add_table(&mut self, index: usize, table: TableName) {
        self.tables.insert(table, index);
    }

    /// Stops tracking a table, or one of its columns, because it may no longer hold only its initial values.
    pub(super) fn forget(&mut self, table: &TableName, column: Option<&str>) {
        let is_it = |name: &str| column.is_none_or(|column| column.eq_ignore_ascii_case(name));
        self.columns.retain(|(of, name), _| of != table || !is_it(name));
        self.tables.retain(|of, _| of != table || column.is_some());
    }

    /// Forgets what a row change may have written.
    pub(super) fn follow(&mut self, change: &RowChange) {
        if change.verb.is_none() || !change.footprint.opaque.is_empty() {
            *self = Self::default();
        }
        if change.sets.is_empty() || change.footprint.runs_trigger || !change.footprint.side_effects.is_empty() {
            change.footprint.written_tables().into_iter().for_each(|table| self.forget(table, None));
        }
        change.written_columns().for_each(|(table, column)| self.forget(&table, Some(&column)));
    }

    /// The unfilled columns that a row change may write, each with the statement that added it.
    pub(super) fn columns_of<'s>(&'s self, change: &'s RowChange) -> impl Iterator<Item = (&'s ColumnName, usize)> {
        let is_written = |(table, column): &ColumnName| {
            change.tables.contains(table) && (change.sets.is_empty() || change.sets.contains(column))
        };
        self.columns.iter().filter(move |(place, _)| is_written(place)).map(|(place, column)| (place, column.added_by))
    }

    /// The statement that created a table which is still empty.
    pub(super) fn creating_statement(&self, table: &TableName) -> Option<usize> {
        self.tables.get(table).copied()
    }

    /// For each new column that an UPDATE sets, the condition that it still holds its default. Without concurrent writes, every row
    /// meets all of them. A column whose default cannot be told for certain has none. `shown` is the table's name or alias in the UPDATE.
    pub(super) fn unwritten_conditions(&self, change: &RowChange, shown: Option<&str>) -> BTreeMap<String, String> {
        let shown = shown.map_or_else(String::new, |shown| quote_name(shown) + ".");
        let condition = |place: ColumnName| {
            self.columns.get(&place)?.exact_unwritten_condition(&shown).map(|condition| (place.1, condition))
        };
        change.written_columns().filter_map(condition).collect()
    }
}
