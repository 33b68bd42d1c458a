//! The list of large row changes that run in chunks while clients write, and the fences of all others.
//!
//! The plain client runs a statement at one instant. Chunks do not, so a transaction that writes two rows may find one of them done
//! and the other not. That does no harm only in these shapes:
//!
//! | shape | why |
//! |---|---|
//! | a fill of columns that the migration has added | no client has used their names, and a fence holds the primary key |
//! | a DELETE, or an UPDATE that gives the same when it runs twice | a write counts as before or after it, row by row |
//! | an INSERT .. SELECT into a new table that can be replayed | the replay makes it a picture of one instant |
//! | an INSERT .. SELECT, and then a DELETE of the same rows | each chunk does both in one transaction |

use std::collections::BTreeSet;

use super::alike::Group;
use super::cascading_parents::{Held, cascading_writes};
use super::history::{OnlineShape, RowHistory};
use crate::ddl::model::{Column, Table};
use crate::dml::{Chunks, KeyKind, Selection, Verb, depends_on_set_columns, is_idempotent};
use crate::plan::facts::TableName;
use crate::plan::watch::replay::{ColumnName, RowChange, changed_condition};
use crate::plan::watch::source_check::plan_checked_replay;
use crate::plan::watch::wanted::{Purpose, WantedWatch, Writes};
use crate::plan::{Analysis, FillReset, Replay};
use crate::sql::quote_name;
use crate::usage::lower;

impl RowHistory {
    /// The shape of the last row change, which can run in these `chunks` on its `table`, and the watches that it needs in chunks.
    pub(super) fn online_shape(
        &self,
        analysis: &Analysis,
        chunks: &Chunks,
        table: &Table,
    ) -> (Option<OnlineShape>, Vec<WantedWatch>) {
        let Some(change) = self.changes.last() else { return (None, Vec::new()) };
        let is_changed = |name: &str| {
            let is_implied = change.implied.contains(&(lower(&chunks.table), name.to_lowercase()));
            let sets = Vec::from_iter(change.sets.iter().cloned());
            is_implied || table.column(name).is_some_and(|column| depends_on_set_columns(column, &sets, table))
        };
        let shape = match change.verb {
            Some(Verb::Delete) if change.archives.is_some() => OnlineShape::Archiving,
            Some(Verb::Delete) => OnlineShape::Idempotent,
            Some(Verb::Update) if self.divides_rows_with_tool(change) => return (None, self.fences_for_chunks(change)),
            Some(Verb::Update) if self.fills_new_columns(change) => OnlineShape::NewColumns,
            Some(Verb::Update)
                if !self.unfilled.is_stamped_by(change)
                    && is_idempotent(&analysis.source.sql, analysis.dialect, chunks.shown.as_deref(), &is_changed) =>
            {
                OnlineShape::Idempotent
            }
            _ => {
                let replay = change.moved.as_ref().and_then(|_| self.replay_after_last(|it| it.copies.is_some()));
                return match replay {
                    Some(watches) => (Some(OnlineShape::ReplayedCopy), watches),
                    None => (None, self.fences_for_chunks(change)),
                };
            }
        };
        let mut watches = self.fences_on_key(change, chunks, shape);
        if let Some(first) = self.dividing_fill() {
            let fences = || self.complete_fences(&change.tables, first, change.statement, &Purpose::Reliance);
            watches.extend(self.replay_after_last(|_| true).unwrap_or_else(fences));
        }
        (Some(shape), watches)
    }

    /// The chunks pass a row whose primary key a client changes, or meet it twice. A fill would leave such a row empty. The other
    /// shapes take it for a new row, unless the key is a natural one, which clients do change, or a trigger would fire twice.
    fn fences_on_key(&self, change: &RowChange, chunks: &Chunks, shape: OnlineShape) -> Vec<WantedWatch> {
        let is_surrogate = matches!(chunks.key.as_slice(), [only] if only.kind == KeyKind::Number);
        let fires_twice = change.verb == Some(Verb::Update) && change.footprint.runs_trigger;
        let fills_too = change.written_columns().any(|place| self.added.contains_key(&place));
        let is_held = match shape {
            OnlineShape::NewColumns => true,
            OnlineShape::Idempotent => !is_surrogate || fires_twice || fills_too,
            OnlineShape::ReplayedCopy | OnlineShape::Archiving => false,
        };
        let Some(fence) = self.watch_for_walked_key(change).filter(|_| is_held) else { return Vec::new() };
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

    /// The number of the INSERT .. SELECT that has just copied exactly the rows which `delete` removes.
    pub(super) fn archiving_insert(&self, delete: &RowChange) -> Option<usize> {
        let insert = self.changes.last().filter(|it| it.copies_rows && it.statement + 1 == delete.statement)?;
        let (source, _) = delete.walked.as_ref().filter(|_| insert.walked == delete.walked)?;
        let is_same = insert.selection.as_ref()?.has_same_condition(delete.selection.as_ref()?);
        // In chunks, each would see what the other has done to earlier rows.
        let meets = |one: &RowChange, other: &RowChange| {
            let mut written = one.footprint.side_effects.iter().map(|(table, _)| table);
            written.any(|it| it == source || insert.tables.contains(it) || other.footprint.reads(it, None).is_some())
        };
        let is_alone = |it: &RowChange| it.transaction.is_none() && it.footprint.opaque.is_empty();
        // A trigger of the archive could read the source, which earlier chunks have thinned.
        let is_independent = !insert.footprint.runs_trigger
            && !meets(insert, delete)
            && !meets(delete, insert)
            && !insert.tables.contains(source)
            && insert.tables.iter().all(|archive| delete.footprint.reads(archive, None).is_none());
        (delete.verb == Some(Verb::Delete) && is_same && is_alone(insert) && is_alone(delete) && is_independent)
            .then_some(insert.statement)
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

    /// How a first fill of new columns is taken back. A client's value must be told from their defaults.
    pub(super) fn reset_of(&self, change: &RowChange, name: &TableName, table: &Table) -> Option<FillReset> {
        let is_first = self.unfilled.columns_of(change).count() == change.sets.len();
        if !(is_first && self.fills_new_columns(change)) || change.footprint.runs_trigger {
            return None;
        }
        let initial = |place: ColumnName| Some((quote_name(&place.1), self.added.get(&place)?.reset_value()?));
        let values: Vec<_> = change.written_columns().map(initial).collect::<Option<_>>()?;
        let kept = |column: &Column| column.on_update_now.then(|| format!("{0} = {0}", quote_name(&column.name)));
        let assignments = values.iter().map(|(column, value)| format!("{column} = {value}"));
        let assignments = Vec::from_iter(assignments.chain(table.columns.iter().filter_map(kept)));
        let sql = format!("UPDATE {} SET {}", name.quoted(), assignments.join(", "));
        let columns = Vec::from_iter(change.written_columns().filter_map(|it| Some(self.added.get(&it)?.replayed())));
        columns.iter().all(|column| !column.defaults.is_empty()).then_some(FillReset { sql, columns })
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
