//! The watches that keep the source of a backfill, from the row change that reads it to the statement that removes it.

use std::collections::BTreeSet;

use super::cascading_parents::Held;
use super::history::RowHistory;
use super::removals::Removed;
use super::safe_pairs::is_safe;
use crate::ddl::model::Column;
use crate::dml::Verb;
use crate::plan::FencedSource;
use crate::plan::facts::TableName;
use crate::plan::watch::replay::{RowChange, changed_condition};
use crate::plan::watch::wanted::{Purpose, Remover, WantedWatch, Writes};
use crate::usage::Use;

/// A statement removes what an `earlier` row change has read, and a client's write in between would be lost.
pub(super) struct Exposure<'h> {
    pub(super) removed: &'h Removed,
    /// The same, under the names that it had when it was read.
    gone: Removed,
    pub(super) earlier: &'h RowChange,
    how: Use,
}

impl RowHistory {
    /// `later` is the statement that has `removed` something, if it is a row change itself.
    pub(super) fn exposures<'h>(
        &'h self,
        removed: &'h [Removed],
        later: Option<&'h RowChange>,
    ) -> impl Iterator<Item = Exposure<'h>> {
        removed.iter().flat_map(move |removed| {
            let exposure = move |at: usize| {
                let earlier = &self.changes[at];
                let gone = self.renames.as_named_at(earlier.statement, removed);
                let how = earlier.footprint.reads(&gone.table, gone.column_name())?;
                (self.may_clients_write(&gone.table, gone.column_name()) && !is_safe(earlier, &gone, later))
                    .then_some(Exposure { removed, gone, earlier, how })
            };
            let readers = self.groups.reading(self.renames.names_of(&removed.table).into_iter());
            let exposed = readers.filter(|group| exposure(group.members[0]).is_some());
            // Children are archived before their parents. What the first archiving has copied is gone from its source by then.
            let is_archived = move |at: &usize| {
                later.is_some_and(|later| later.verb == Some(Verb::Delete))
                    && self.changes.get(at + 1).is_some_and(|next| next.archives == Some(self.changes[*at].statement))
            };
            BTreeSet::from_iter(exposed.flat_map(|group| group.members.iter().copied()))
                .into_iter()
                .filter(move |at| !is_archived(at))
                .filter_map(exposure)
        })
    }

    /// Keeps the exposures of the statement that is being recorded.
    pub(super) fn note_exposures(&mut self, removed: &[Removed], later: Option<&RowChange>) {
        self.exposed = self.exposures(removed, later).map(|it| (it.removed.clone(), it.earlier.statement)).collect();
    }

    /// The watches for what statement `index` removes, from the first row change that has read it. `later` is that statement,
    /// if it is a row change itself.
    pub(super) fn watches_before_removal(
        &self,
        index: usize,
        removed: &[Removed],
        later: Option<&RowChange>,
    ) -> Vec<WantedWatch> {
        let mut watches: Vec<WantedWatch> = Vec::new();
        for Exposure { gone, earlier, how, .. } in self.exposures(removed, later) {
            let (table, key) = (self.as_written(&gone.table), self.held_key(&gone.table, earlier));
            // `SELECT *` before the drop of one column is mostly a backup, and says nothing about who uses that column.
            let is_moved = earlier.copies_rows && how != Use::All;
            let (what, fenced) = match &gone.column {
                Some(column) => {
                    let update = Some(changed_condition([&column.name].into_iter().chain(&key)));
                    // The copy of a deleted row would live on.
                    let delete = is_moved.then(|| "TRUE".to_owned());
                    (format!("`{}` of {table}", column.name), Writes { update, delete, ..Writes::all() })
                }
                None => (table.to_string(), Writes::all()),
            };
            // `since` is the first statement of a watch on the source itself.
            let purpose = |since| Purpose::Source {
                what: what.clone(),
                for_good: gone.for_good,
                by: later.map_or(Remover::SchemaChange, |_| Remover::RowChange),
                comparable: match since {
                    Some(from) => self.comparable(from, &gone, &key, &fenced),
                    None => Err("it reads another table"),
                },
            };
            let mut from = earlier.statement;
            let unmerged = if let Some((until, Some(catch_up))) = &earlier.ended
                && self.may_clients_write(&catch_up.table, None)
                // Where a whole table moves, the rows that a cascade deletes would come back: it fires no trigger.
                && (gone.column.is_some() || catch_up.replay.copies.is_none())
            {
                let is_own = catch_up.table == gone.table;
                from = if is_own { *until } else { from };
                // An UPDATE or a DELETE that would need a replay must not pass during the last one.
                let Writes { update, delete, .. } = catch_up.writes.clone();
                add_once(&mut watches, self.watch_for_cascading_key(earlier));
                let watch = WantedWatch {
                    table: self.as_written(&catch_up.table),
                    from: catch_up.from,
                    until: *until,
                    purpose: purpose(is_own.then_some(catch_up.from)),
                    fenced: match (is_own, &gone.column) {
                        (true, None) => Writes::all(),
                        (true, Some(_)) => Writes { update, delete, ..fenced.clone() },
                        (false, _) => Writes { update, ..Writes::default() },
                    },
                    replay: Some(catch_up.clone().into()),
                };
                let parents = match is_own {
                    true => self.watches_for_cascades(&watch, &gone, &key),
                    false => self.fences_on_cascading_key(&watch, earlier),
                };
                add_once(&mut watches, [watch].into_iter().chain(parents));
                None
            } else {
                // The fence may be on another table than the chunks walk, or may outlast a column of their key.
                let is_held = |(walked, columns): &(TableName, Vec<String>)| {
                    *walked == gone.table && (gone.column.is_none() || columns.iter().all(|it| key.contains(it)))
                };
                let is_needed = !earlier.walked.as_ref().is_some_and(is_held);
                if is_needed { self.watch_for_walked_key(earlier) } else { None }
            };
            add_once(&mut watches, unmerged);
            if from < index {
                let purpose = purpose(Some(from));
                let fence = WantedWatch { table, from, until: index, purpose, fenced, replay: None };
                let parents = self.watches_for_cascades(&fence, &gone, &key);
                [fence].into_iter().chain(parents).for_each(|watch| watch.merge_into(&mut watches));
            }
        }
        watches
    }

    /// The fences on the parents from which a cascade would pass the `fence` on a source.
    fn watches_for_cascades(&self, fence: &WantedWatch, source: &Removed, key: &[String]) -> Vec<WantedWatch> {
        let known = self.today.table(Some(&fence.table.database), &fence.table.table).table();
        let columns = match &source.column {
            Some(column) => key.iter().cloned().chain([column.name.to_lowercase()]).collect(),
            None => known.iter().flat_map(|table| table.columns.iter().map(|it| it.name.to_lowercase())).collect(),
        };
        self.fences_on_parents(fence, Held { rows: fence.fenced.delete.is_some(), columns })
    }

    /// The key columns that a fence on a source in `table` holds. A row that got another key could pass the chunks of `reader`.
    fn held_key(&self, table: &TableName, reader: &RowChange) -> Vec<String> {
        let written = self.as_written(table);
        let mut key = Vec::new();
        if let Some(known) = self.today.table(Some(&written.database), &written.table).table() {
            let parts = known.clustered_key().into_iter().flat_map(|key| &key.parts);
            key.extend(parts.filter_map(|part| Some(known.column_by_id(part.column)?.name.to_lowercase())));
        }
        key.extend(reader.walked.iter().filter(|(walked, _)| walked == table).flat_map(|(_, key)| key.clone()));
        key.sort();
        key.dedup();
        key.retain(|column| !self.gone_columns.contains(&(table.clone(), column.clone())));
        key
    }

    /// The fence on the key of a move whose copies follow that key by a cascade. It could move a copy into a range whose chunk is
    /// still to come, and make that fail.
    pub(super) fn watch_for_cascading_key(&self, insert: &RowChange) -> Option<WantedWatch> {
        insert.moved.as_ref().filter(|moved| moved.follows_key).and_then(|_| self.watch_for_walked_key(insert))
    }

    /// The fence on the key that the chunks of `reader` follow.
    pub(super) fn watch_for_walked_key(&self, reader: &RowChange) -> Option<WantedWatch> {
        let (table, key) = reader.walked.as_ref()?;
        self.may_clients_write(table, None).then(|| WantedWatch {
            table: self.as_written(table),
            from: reader.statement,
            until: reader.statement,
            purpose: Purpose::Key { loses_source: true },
            fenced: Writes { update: Some(changed_condition(key)), ..Writes::default() },
            replay: None,
        })
    }

    /// How a source that is fenced from statement `from` on can be compared with what it was then.
    fn comparable(
        &self,
        from: usize,
        source: &Removed,
        key: &[String],
        fenced: &Writes,
    ) -> Result<FencedSource, &'static str> {
        let name = source.column_name().map(str::to_lowercase);
        let is_compared = |column: &String| name.as_ref().is_none_or(|name| name == column || key.contains(column));
        let leaves_it = |change: &RowChange| {
            let is_reached = change.footprint.side_effects.iter().any(|(table, _)| *table == source.table);
            let is_implied = change.implied.iter().any(|(table, column)| *table == source.table && is_compared(column));
            let sets_others = !change.sets.is_empty() && !change.sets.iter().any(is_compared);
            let spares_column = change.verb == Some(Verb::Delete) || change.verb == Some(Verb::Update) && sets_others;
            let is_written = change.footprint.written_tables().contains(&source.table);
            change.footprint.opaque.is_empty()
                && !is_implied
                && (!is_written || !is_reached && source.column.is_some() && spares_column)
        };
        if !self.changes.iter().filter(|change| change.statement >= from).all(leaves_it) {
            return Err("the migration may write to it too");
        }
        if source.column.as_ref().is_some_and(Column::is_virtual) {
            return Err("it is a virtual column");
        }
        let (column, rejects_insert) =
            (source.column_name().map(str::to_owned), fenced.insert.clone().unwrap_or_default());
        Ok(FencedSource { column, rejects_insert, is_total: true })
    }
}

fn add_once(watches: &mut Vec<WantedWatch>, more: impl IntoIterator<Item = WantedWatch>) {
    for watch in more {
        if !watches.contains(&watch) {
            watches.push(watch);
        }
    }
}
