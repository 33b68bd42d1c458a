//! The list of large row changes that run in chunks while clients write, and the fences of all others.
//!
//! The plain client runs a statement at one instant. Chunks do not, so a transaction that writes two rows may find one of them done
//! and the other not. That does no harm only in these shapes:
//!
//! | shape | why |
//! |---|---|
//! | a fill of columns that the migration has added | no client has used their names, and a fence holds the primary key |
//! | a DELETE, or `SET c = .. WHERE c IS NULL` that fires no trigger | it leaves no value that differs from a client's, and last passes find the rows that have moved |
//! | an INSERT .. SELECT into a new table that can be replayed | the replay makes it a picture of one instant |
//! | an INSERT .. SELECT, and then a DELETE of the same rows | each chunk does both in one transaction |

use std::collections::BTreeSet;

use super::alike::Group;
use super::cascading_parents::{Held, cascading_writes};
use super::history::RowHistory;
use super::shape::OnlineShape;
use crate::dml::{Chunks, Selection, Verb, null_fill_condition};
use crate::plan::facts::TableName;
use crate::plan::watch::replay::{ColumnName, RowChange, changed_condition};
use crate::plan::watch::source_check::plan_checked_replay;
use crate::plan::watch::wanted::{Purpose, RowByRow, WantedWatch, Writes};
use crate::plan::{Analysis, Replay};
use crate::usage::lower;

impl RowHistory {
    /// The shape of the last row change, which can run in these `chunks`, and the watches that it needs in chunks.
    pub(super) fn online_shape(&self, analysis: &Analysis, chunks: &Chunks) -> (Option<OnlineShape>, Vec<WantedWatch>) {
        let Some(change) = self.changes.last() else { return (None, Vec::new()) };
        let shape = match change.verb {
            Some(Verb::Delete) if change.archives.is_some() => OnlineShape::Archiving,
            Some(Verb::Delete) => OnlineShape::Deletion,
            Some(Verb::Update) if self.divides_rows_with_tool(change) => return (None, self.fences_for_chunks(change)),
            Some(Verb::Update) if self.fills_new_columns(change) => OnlineShape::NewColumns,
            Some(Verb::Update)
                if let Some(stores) =
                    null_fill_condition(&analysis.source.sql, analysis.dialect, chunks.shown.as_deref())
                    // The last passes would fire a trigger again, for a row that it keeps NULL or that a client has copied.
                    && !change.footprint.runs_trigger
                    && !change.written_columns().any(|place| change.implied.contains(&place))
                    && let Some(shape) = OnlineShape::of_null_fill(stores, analysis.dialect) =>
            {
                shape
            }
            _ => {
                let replay = change.moved.as_ref().and_then(|_| self.replay_after_last(|it| it.copies.is_some()));
                return match replay {
                    Some(watches) => (Some(OnlineShape::ReplayedCopy), watches),
                    None => (None, self.fences_for_chunks(change)),
                };
            }
        };
        let mut watches = if shape == OnlineShape::NewColumns { self.fences_on_key(change) } else { Vec::new() };
        if let Some(first) = self.dividing_fill() {
            let fences = || self.complete_fences(&change.tables, first, change.statement, &Purpose::Reliance);
            watches.extend(self.replay_after_last(|_| true).unwrap_or_else(fences));
        }
        (Some(shape), watches)
    }

    /// What the answer `row-by-row` does to the last row change, whose chunks need these `fences`.
    pub(super) fn row_by_row(&self, fences: &[WantedWatch]) -> Option<RowByRow> {
        let change = self.changes.last().filter(|_| !fences.is_empty())?;
        Some(RowByRow { lifted: fences.to_vec(), on_key: self.fences_on_key(change) })
    }

    /// The chunks would pass a row whose primary key a client changes, or meet it twice.
    fn fences_on_key(&self, change: &RowChange) -> Vec<WantedWatch> {
        let Some(fence) = self.watch_for_walked_key(change) else { return Vec::new() };
        let fence = WantedWatch { purpose: Purpose::Key { loses_source: false }, ..fence };
        let parents = self.fences_on_cascading_key(&fence, change);
        [vec![fence], parents].concat()
    }

    /// The fences on the parents from which a cascade would change the key that the chunks of `change` follow, unseen by `watch`.
    pub(super) fn fences_on_cascading_key(&self, watch: &WantedWatch, change: &RowChange) -> Vec<WantedWatch> {
        let columns = change.walked.iter().flat_map(|(_, key)| key.iter().cloned()).collect();
        self.fences_on_parents(watch, Held { rows: false, columns })
    }

    pub(super) fn fills_new_columns(&self, change: &RowChange) -> bool {
        !change.sets.is_empty() && change.written_columns().all(|place| self.added.contains_key(&place))
    }

    /// The replay that ends the last row change, if it has one that `is_wanted`.
    fn replay_after_last(&self, is_wanted: impl Fn(&Replay) -> bool) -> Option<Vec<WantedWatch>> {
        let at = self.changes.len().checked_sub(1)?;
        let (change, chain) = (&self.changes[at], plan_checked_replay(&self.changes, &self.added, at));
        let catch_up = chain.catch_up.filter(|it| is_wanted(&it.replay))?;
        if !self.may_clients_write(&catch_up.table, None) {
            return Some(Vec::new());
        }
        let watch = WantedWatch {
            table: self.as_written(&catch_up.table),
            from: catch_up.from,
            until: change.statement,
            purpose: Purpose::Chunks,
            fenced: catch_up.writes.clone(),
            replay: Some(catch_up.into()),
        };
        let key = self.watch_for_cascading_key(change);
        let parents = self.fences_on_parents(&watch, self.held_by(change, &watch.table));
        Some([watch].into_iter().chain(parents).chain(key).collect())
    }

    /// The fences on all tables that a row change uses.
    fn fences_for_chunks(&self, change: &RowChange) -> Vec<WantedWatch> {
        let only_gets_rows = |table: &TableName| {
            let is_read = change.footprint.uses.columns.iter().any(|(of, _)| of == table);
            !is_read && change.footprint.written_by_programs.contains(&(table.clone(), Verb::Insert))
        };
        let used = change.footprint.uses.tables.iter().filter(|table| !only_gets_rows(table));
        let walked = change.walked.iter().map(|(table, _)| table);
        let tables = BTreeSet::from_iter(used.chain(&change.tables).chain(walked));
        self.complete_fences(tables, change, change.statement, &Purpose::Chunks)
    }

    /// The fences from each earlier row change whose results `later` reads. A write in between would get only the later one.
    pub(super) fn fences_for_reliance(&self, later: &RowChange) -> Vec<WantedWatch> {
        let mut fences = Vec::new();
        if self.fills_new_columns(later) {
            return fences;
        }
        let first_relied_on = |group: &Group| {
            let mut members = group.members.iter().copied();
            relies_on(later, &self.changes[group.members[0]], group.selection.as_ref()).then(|| {
                members.find(|at| relies_on(later, &self.changes[*at], self.changes[*at].selection.as_ref()))
            })?
        };
        let mut seen = BTreeSet::new();
        for at in BTreeSet::from_iter(self.groups.feeding(later).into_iter().filter_map(first_relied_on)) {
            let earlier = &self.changes[at];
            if let Some(table) = earlier.tables.first().filter(|table| seen.insert(*table)) {
                fences.extend(self.complete_fences([table], earlier, later.statement, &Purpose::Reliance));
            }
        }
        fences
    }

    /// Fences against all writes to these tables, from `first` on. Those of the parents follow.
    fn complete_fences<'t>(
        &self,
        tables: impl IntoIterator<Item = &'t TableName>,
        first: &RowChange,
        until: usize,
        purpose: &Purpose,
    ) -> Vec<WantedWatch> {
        let fence = |table| WantedWatch {
            table: self.as_written(table),
            from: first.statement,
            until,
            purpose: purpose.clone(),
            fenced: Writes::all(),
            replay: None,
        };
        let own = Vec::from_iter(tables.into_iter().filter(|table| self.may_clients_write(table, None)).map(fence));
        let parents = own.iter().flat_map(|it| self.fences_on_parents(it, self.held_by(first, &it.table)));
        let parents = Vec::from_iter(parents.filter(|parent| own.iter().all(|it| it.table != parent.table)));
        [own, parents].concat()
    }

    /// What no cascade may change in a table that a row change uses. A row that only feeds itself may go.
    fn held_by(&self, change: &RowChange, table: &TableName) -> Held {
        let (known, name) = (self.today.table(Some(&table.database), &table.table).table(), lower(table));
        let is_key = |column: &String| change.walked.iter().any(|(of, key)| *of == name && key.contains(column));
        let is_used = |column: &String| {
            let place = (name.clone(), column.clone());
            change.reads(&place) || is_key(column) || change.written_columns().any(|it| it == place)
        };
        let columns = known.iter().flat_map(|it| &it.columns).map(|column| column.name.to_lowercase());
        Held {
            rows: !(change.is_row_local && change.tables.contains(&name)),
            columns: columns.filter(is_used).collect(),
        }
    }

    /// The fences on the tables from which a cascade would pass the triggers of `watch`, and change what is `held`.
    pub(super) fn fences_on_parents(&self, watch: &WantedWatch, held: Held) -> Vec<WantedWatch> {
        let is_complete = watch.replay.is_none() && watch.fenced == Writes::all();
        let parents = cascading_writes(&self.today, &watch.table, held).into_iter();
        let fence = |(table, fenced)| WantedWatch {
            table,
            from: watch.from,
            until: watch.until,
            purpose: Purpose::Cascade { into: watch.table.clone() },
            fenced,
            replay: None,
        };
        parents.filter(|(parent, _)| !(is_complete && *parent == watch.table)).map(fence).collect()
    }

    /// Rejects the values of clients in those new columns in which an UPDATE cannot tell them from others. `is_told_apart` knows the
    /// columns in which it can.
    pub(super) fn fence_for_new_values(
        &self,
        change: &RowChange,
        is_told_apart: impl Fn(&str) -> bool,
    ) -> Option<WantedWatch> {
        let table = change.tables.first().filter(|table| self.may_clients_write(table, None))?;
        let is_at_risk = |(_, column): &ColumnName| !is_told_apart(column);
        let columns = Vec::from_iter(change.written_columns().filter(is_at_risk).filter_map(|it| self.added.get(&it)));
        let stores_value = Vec::from_iter(columns.iter().map(|it| format!("NOT ({})", it.holds_default_condition())));
        let insert = match columns.iter().all(|it| it.has_plain_defaults()) {
            true => Some(stores_value.join(" OR ")),
            false => Writes::all().insert,
        };
        let update = Some(changed_condition(columns.iter().map(|it| &it.first.name)));
        Some(WantedWatch {
            table: self.as_written(table),
            from: columns.iter().map(|it| it.added_by).max()? + 1,
            until: change.statement,
            purpose: Purpose::NewValues,
            fenced: Writes { insert, update, delete: None },
            replay: None,
        })
    }
}

/// Whether the result of `later` depends on `earlier` having reached each row of its `table`.
fn relies_on(later: &RowChange, earlier: &RowChange, taken_by_earlier: Option<&Selection>) -> bool {
    let Some(table) = earlier.tables.first() else { return false };
    let is_local = |it: &RowChange| it.is_row_local && !it.footprint.runs_trigger && it.tables.contains(table);
    let selections = taken_by_earlier.zip(later.selection.as_ref());
    if is_local(earlier) && is_local(later) && selections.is_some_and(|(first, next)| first.is_apart_from(next)) {
        return false;
    }
    match earlier.verb {
        Some(Verb::Update) => earlier.written_columns().any(|place| later.reads(&place)),
        // A row that the DELETE has missed does harm only where it is copied to.
        Some(Verb::Delete) => {
            later.verb != Some(Verb::Delete)
                && !later.tables.contains(table)
                && later.footprint.reads(table, None).is_some()
        }
        _ => false,
    }
}
