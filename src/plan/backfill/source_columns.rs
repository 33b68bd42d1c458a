//! Sources for a migration whose statements come one by one, so that no trigger can be planned ahead: which columns a statement
//! reads, which it changes itself, and which it takes away from an earlier reader.

use std::collections::BTreeSet;

use super::history::RowHistory;
use super::removals::Removed;
use crate::ddl::model::{Catalog, Column, Table};
use crate::dml::Verb;
use crate::plan::Replay;
use crate::plan::facts::TableName;
use crate::plan::watch::replay::{RowChange, plan_linked_replay};
use crate::plan::watch::source_check::plan_checked_replay;
use crate::sql::Dialect;
use crate::usage::lower;

/// A column that a statement can read.
#[derive(Clone, Debug)]
pub(crate) struct SourceColumn {
    /// Stays the same when the column or its table is renamed.
    pub(crate) id: String,
    pub(crate) table: TableName,
    /// The name that the table had before the migration.
    pub(crate) first_table: TableName,
    pub(crate) column: Column,
    pub(crate) key: Vec<Column>,
}

impl SourceColumn {
    /// Whether the same query on both gives the same result.
    pub(in crate::plan) fn is_stored_as(&self, other: &Self) -> bool {
        let form = |it: &Self| {
            let columns = it.key.iter().chain([&it.column]);
            Vec::from_iter(columns.map(|column| (column.name.clone(), column.data_type.clone())))
        };
        self.table == other.table && form(self) == form(other)
    }

    pub(in crate::plan) fn is_in(&self, removed: &Removed) -> bool {
        lower(&self.table) == removed.table && removed.column.as_ref().is_none_or(|it| it.id == self.column.id)
    }
}

impl RowHistory {
    /// All columns of `catalog`, which is the schema that the statements so far leave.
    pub(in crate::plan) fn columns(&self, catalog: &Catalog) -> Vec<SourceColumn> {
        catalog.tables().flat_map(|table| self.columns_of(table)).collect()
    }

    fn columns_of(&self, table: &Table) -> Vec<SourceColumn> {
        let name = TableName::new(table.database.as_deref().unwrap_or_default(), &table.name);
        let parts = table.clustered_key().into_iter().flat_map(|key| &key.parts);
        let key = Vec::from_iter(parts.filter_map(|part| table.column_by_id(part.column)).cloned());
        let now = lower(&name);
        let (first, predecessor) = self.renames.origin(&now);
        let origin = predecessor.map_or_else(|| first.to_string(), |other| format!("{first} after {other}"));
        let source = |column: &Column| SourceColumn {
            id: format!("{origin} {:?}", column.id),
            table: name.clone(),
            first_table: self.as_written(first),
            column: column.clone(),
            key: key.clone(),
        };
        table.columns.iter().map(source).collect()
    }

    fn change(&self, statement: usize) -> Option<&RowChange> {
        self.changes.iter().rfind(|change| change.statement == statement)
    }

    /// Whether a statement has read a column that clients may write, under the name that this has now.
    pub(in crate::plan) fn is_read_by(&self, statement: usize, source: &SourceColumn) -> bool {
        let place = (lower(&source.table), source.column.name.to_lowercase());
        // What a column gives only to itself goes with it.
        let feeds_itself = |it: &RowChange| it.is_row_local && it.written_columns().eq([place.clone()]);
        self.may_clients_write(&place.0, Some(&place.1))
            && self.change(statement).is_some_and(|change| change.reads(&place) && !feeds_itself(change))
    }

    /// Whether a row change may change a column, the key beside it, or the rows of its table.
    pub(in crate::plan) fn is_written_by(&self, statement: usize, source: &SourceColumn) -> bool {
        let (Some(change), table) = (self.change(statement), lower(&source.table)) else { return false };
        let only_sets_columns = |write: &(TableName, Verb)| {
            write.1 == Verb::Update && !change.sets.is_empty() && !change.footprint.side_effects.contains(write)
        };
        let is_set = |column: &Column| {
            let place = (table.clone(), column.name.to_lowercase());
            change.implied.contains(&place) || change.written_columns().any(|set| set == place)
        };
        let mut writes = change.footprint.uses.written.iter().filter(|write| write.0 == table).peekable();
        source.column.generated.is_some() && writes.peek().is_some()
            || writes.any(|write| !only_sets_columns(write))
            || source.key.iter().chain([&source.column]).any(is_set)
    }

    /// The tables that a row change reads or writes, also through views and triggers.
    pub(in crate::plan) fn tables_used_by(&self, statement: usize) -> BTreeSet<TableName> {
        let used = |it: &RowChange| {
            Vec::from_iter(it.footprint.uses.tables.iter().chain(it.footprint.written_tables()).cloned())
        };
        self.change(statement).into_iter().flat_map(used).map(|table| self.as_written(&table)).collect()
    }

    /// The empty tables and columns to which statement `index` has given a name that clients know.
    pub(in crate::plan) fn old_names_taken_by(&self, index: usize) -> Vec<(TableName, Option<&str>)> {
        let known = self.unfilled.made_by(index).filter(|(table, column)| self.may_clients_write(table, *column));
        known.map(|(table, column)| (self.as_written(table), column)).collect()
    }

    /// How the last row change, with those that it is linked to, could be replayed later: before its source goes, or before NOT NULL.
    /// A replay that fires triggers serves only the second, and must then know the rows that have had their turn.
    pub(in crate::plan) fn replay_of_last(&self, dialect: Dialect) -> Option<Replay> {
        let at = self.changes.len().checked_sub(1)?;
        if self.changes[at].footprint.runs_trigger {
            return Some(plan_linked_replay(&self.changes, &self.added, at).1?.replay);
        }
        let replay = plan_checked_replay(&self.changes, &self.added, at).catch_up?.replay;
        replay.why_not_recomputable(dialect).is_none().then_some(replay)
    }

    pub(super) fn fires_triggers(&self, statement: usize) -> bool {
        self.changes.iter().any(|change| change.statement == statement && change.footprint.runs_trigger)
    }

    /// Notes that the last row change has run by itself, so that no DELETE can share its chunks.
    pub(in crate::plan) fn forbid_archiving(&mut self) {
        self.changes.last_mut().into_iter().for_each(|change| (change.selection, change.condition) = (None, None));
    }

    /// Rules out a replay of a row change, because the statement or what it has done is not known exactly.
    pub(in crate::plan) fn forbid_replay(&mut self, statement: usize) {
        for change in self.changes.iter_mut().filter(|change| change.statement == statement) {
            (change.backfill, change.moved) = (None, None);
        }
    }
}
