//! The row changes of a migration so far, and the protection that they need from what follows them.
//!
//! Clients write while a backfill runs, and after it. Each such write must end as if it had come before the migration, or after
//! it. So everything that a row change reads is watched until a later statement has removed it, unless `safe_pairs` lists the pair.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::alike::Groups;
use super::definition_fills::fill_by_definition;
use super::footprint::{RowFootprint, StoredPrograms};
use super::implied::{Assignments, implied_changes};
use super::removals::{Removed, Renames, removed_by};
use super::shape::OnlineShape;
use super::targets::Unfilled;
use super::transactions::tables;
use crate::ddl::KEPT_PREFIX;
use crate::ddl::ast::{Kind, Statement};
use crate::ddl::model::{Applied, Catalog, Column, Lookup, Table};
use crate::dml::{
    Change, Chunks, Selection, UpdateShape, Verb, deletes_only_listed, selects_by_clock, updated_columns,
};
use crate::plan::facts::TableName;
use crate::plan::shadow_table::parent_of;
use crate::plan::watch::moved_columns::ColumnMove;
use crate::plan::watch::new_column::NewColumn;
use crate::plan::watch::replay::{Added, Backfill, CatchUp, ColumnName, RowChange, plan_null_replay};
use crate::plan::watch::source_check::{Chain, plan_checked_replay};
use crate::plan::watch::wanted::{Purpose, Replayed, RowByRow, WantedWatch, Writes};
use crate::plan::{Analysis, Trial};
use crate::sql::{Dialect, abridged, quote_name};
use crate::usage::{Program, Reading, Uses, lower, uses};

/// The row changes so far, and what the migration has made of the schema. Names are in lower case.
#[derive(Clone, Debug)]
pub(crate) struct RowHistory {
    /// The schema before the migration, which is the one that clients know.
    pub(super) today: Catalog,
    /// The original spelling of each lower-case table name, because a server may be case-sensitive.
    written: BTreeMap<TableName, TableName>,
    pub(super) programs: StoredPrograms,
    pub(super) renames: Renames,
    pub(super) changes: Vec<RowChange>,
    pub(super) groups: Groups,
    /// The added columns. A replay may reset them, because the application does not know them yet.
    pub(super) added: Added,
    /// The columns that have been dropped or renamed, so that no trigger can name them.
    pub(super) gone_columns: BTreeSet<ColumnName>,
    pub(super) unfilled: Unfilled,
    /// What a migration tool has made before these statements. It is in `today`, and clients do not know it.
    pub(super) made_before: NewNames,
    /// What the last statement has removed, each with the number of an earlier one that has read it.
    pub(in crate::plan) exposed: Vec<(Removed, usize)>,
    /// The numbers of each copy and later row change that must see the same time.
    pub(super) same_clock: Vec<(usize, usize)>,
    /// The numbers of the later row changes that would need the time of a copy, and cannot have it.
    pub(in crate::plan) own_clock: BTreeSet<usize>,
}

/// The tables and columns that a migration has made so far. A tool's next statement is planned alone, and gets them in this form.
#[derive(Clone, Debug, Default)]
pub struct NewNames {
    tables: BTreeSet<TableName>,
    columns: Added,
    unfilled: Unfilled,
    /// The columns that a fill has set only in the rows which had certain values.
    pub(super) partly_filled: BTreeSet<ColumnName>,
}

/// What a row change needs so that no write of a client is lost.
#[derive(Default)]
pub(crate) struct Protection {
    pub(crate) watches: Vec<WantedWatch>,
    /// The new columns that an UPDATE fills, each with the condition that no client has written it yet.
    pub(crate) unwritten: BTreeMap<String, String>,
    /// It has more to do in a row of which a client has written one such column.
    pub(crate) sets_several: bool,
    /// The condition that no client has stored the row which an INSERT makes in a new table.
    pub(crate) uncopied: Option<String>,
    /// A table that the statement reads, and that its own triggers or cascades change. Later chunks would see other rows there.
    pub(crate) undermined: Option<TableName>,
    /// Why its chunks need no fence.
    pub(crate) shape: Option<OnlineShape>,
    pub(crate) trial: Trial,
    pub(crate) row_by_row: Option<RowByRow>,
    pub(crate) runs_trigger: bool,
    /// It, or a trigger, may read another row than the one that it writes.
    pub(crate) reads_other_rows: bool,
    /// It may change a table that it does not name: through a view, a program or a cascade.
    pub(crate) reaches_others: bool,
}

impl RowHistory {
    /// `today` and `programs` are the schema before the migration.
    pub(crate) fn new(today: Catalog, programs: &[Program]) -> Self {
        let names = today.tables().filter_map(|table| Some(TableName::new(table.database.as_ref()?, &table.name)));
        Self {
            written: names.map(|name| (lower(&name), name)).collect(),
            today,
            programs: StoredPrograms::new(programs),
            renames: Renames::default(),
            changes: Vec::new(),
            groups: Groups::default(),
            added: BTreeMap::new(),
            gone_columns: BTreeSet::new(),
            unfilled: Unfilled::default(),
            made_before: NewNames::default(),
            exposed: Vec::new(),
            same_clock: Vec::new(),
            own_clock: BTreeSet::new(),
        }
    }

    /// Goes on after statements that have made these names.
    pub(crate) fn continue_after(&mut self, made: &NewNames) {
        (self.added, self.unfilled, self.made_before) = (made.columns.clone(), made.unfilled.clone(), made.clone());
    }

    /// What the statements so far have made. `catalog` is the schema that they leave.
    pub(in crate::plan) fn new_names(&self, catalog: &Catalog) -> NewNames {
        let tables = catalog.tables().filter_map(|it| Some(lower(&TableName::new(it.database.as_ref()?, &it.name))));
        let is_new = |table: &TableName| {
            !self.may_clients_write(table, None) && !self.may_clients_write(self.renames.origin(table).0, None)
        };
        NewNames {
            tables: tables.filter(is_new).collect(),
            columns: self.added.iter().map(|(place, column)| (place.clone(), column.as_added_before())).collect(),
            unfilled: self.unfilled.as_made_before(),
            partly_filled: self
                .changes
                .iter()
                .filter(|it| self.fills_some_rows(it))
                .flat_map(RowChange::written_columns)
                .collect(),
        }
    }

    /// The schema before the migration, which is the one that clients know.
    pub(crate) fn today(&self) -> &Catalog {
        &self.today
    }

    pub(super) fn as_written(&self, table: &TableName) -> TableName {
        self.written.get(table).unwrap_or(table).clone()
    }

    /// Whether clients may write to a table or column: its name existed before the migration, even if it was reassigned since.
    pub(in crate::plan) fn may_clients_write(&self, table: &TableName, column: Option<&str>) -> bool {
        let NewNames { tables, columns, .. } = &self.made_before;
        if tables.contains(table) || column.is_some_and(|it| columns.contains_key(&(table.clone(), it.to_lowercase())))
        {
            return false;
        }
        let Some(table) = self.written.get(table).filter(|it| !it.table.starts_with(KEPT_PREFIX)) else { return false };
        match self.today.table(Some(&table.database), &table.table) {
            Lookup::Known(known) => known.incomplete || column.is_none_or(|column| known.column(column).is_some()),
            Lookup::Absent | Lookup::View | Lookup::Sequence => false,
            Lookup::Unknown => true,
        }
    }

    /// Records a row change, and returns its protection. `catalog` is the schema on which it runs, and `queries` stand
    /// immediately before it.
    pub(crate) fn record_row_change(
        &mut self,
        (analysis, queries): (&Analysis, &[Analysis]),
        change: Option<&Change>,
        catalog: &Catalog,
    ) -> Protection {
        let named = change.map(|change| tables(&change.named, analysis.source.database.as_deref())).unwrap_or_default();
        self.written.extend(named.iter().map(|name| (lower(name), name.clone())));
        let mut new = self.row_change(analysis, change, catalog);
        new.archives = self.archiving_insert((analysis, &new), queries, catalog);
        let chunks = analysis.backfill.rows.as_ref().and_then(|rows| rows.chunks.as_ref());
        let is_read = |name: &&TableName| {
            let is_changed = new.footprint.side_effects.iter().any(|(table, _)| *table == lower(name));
            let is_own = chunks.is_some_and(|chunks| chunks.own_children.contains(name)) && !new.footprint.runs_trigger;
            is_changed && !is_own && !new.tables.contains(&lower(name))
        };
        let undermined = named.iter().find(is_read).cloned();
        let chunks = chunks.filter(|_| undermined.is_none());
        let unwritten =
            chunks.map(|it| self.unfilled.unwritten_conditions(&new, it.shown.as_deref())).unwrap_or_default();
        let first_move =
            new.moved.as_ref().filter(|moved| moved.is_first && moved.has_one_copy && !new.footprint.runs_trigger);
        let uncopied = chunks.zip(first_move).map(|(chunks, moved)| chunks.is_not_among(&moved.copies));

        let removed = self.overwritten_by(&new, catalog);
        self.note_exposures(&removed, Some(&new));
        self.note_copies_by_clock(&removed, &new, analysis, catalog);
        let mut watches = self.watches_before_removal(analysis.index, &removed, Some(&new));
        watches.extend(self.watch_for_target(&new));
        watches.extend(self.fences_for_reliance(&new));
        let only_where_null = new.backfill.as_ref().and_then(Backfill::only_where_null);
        let is_told_apart = |column: &str| unwritten.contains_key(column) || only_where_null == Some(column);
        watches.extend(chunks.and_then(|_| self.fence_for_new_values(&new, is_told_apart)));
        let changed = new.tables.first().map(|table| self.as_written(table));
        let table = changed.as_ref().and_then(|it| catalog.table(Some(&it.database), &it.table).table());
        let table = table.filter(|_| chunks.is_some());
        let mut protection = Protection {
            sets_several: new.sets.len() > 1,
            trial: table.map(|table| self.trial_of(analysis, &new, table, catalog)).unwrap_or_default(),
            row_by_row: None,
            runs_trigger: new.footprint.runs_trigger,
            reads_other_rows: new.footprint.runs_trigger || change.is_none_or(|it| it.named.len() > 1),
            reaches_others: !new.footprint.side_effects.is_empty() || new.footprint.read_tables().is_none(),
            shape: None,
            watches,
            unwritten,
            uncopied,
            undermined,
        };
        self.unfilled.follow(&new);
        self.push(new);
        if let Some(chunks) = chunks.filter(|_| table.is_some()) {
            let (shape, watches) = self.online_shape(analysis, chunks);
            protection.row_by_row = self.row_by_row(&watches).filter(|_| shape.is_none());
            protection.watches.extend(watches);
            protection.shape = shape;
        }
        protection
    }

    fn row_change(&self, analysis: &Analysis, change: Option<&Change>, catalog: &Catalog) -> RowChange {
        let (sql, dialect, database) = (&analysis.source.sql, analysis.dialect, analysis.source.database.as_deref());
        let changed = change.map(|change| tables(&change.changed, database)).unwrap_or_default();
        let shape = change.and_then(|change| UpdateShape::of(change, sql, dialect));
        let reading = Reading { dialect, database, known: catalog };
        let mut directly = uses(&abridged(sql, dialect), &reading);
        // The columns that a statement only sets or lists are not read.
        let written = std::mem::take(&mut directly.written);
        let listed =
            if change.is_some_and(|change| change.verb.inserts()) { directly.clone() } else { Uses::default() };
        match (change, &shape) {
            (Some(change), _) if change.lists && change.named.len() < 2 => {
                directly = Uses { routines: directly.routines, ..Uses::default() };
            }
            (_, Some(shape)) => directly = uses(&shape.reads, &reading),
            _ => {}
        }
        let is_routine = analysis.backfill.rows.as_ref().is_some_and(|rows| rows.routine.is_some());
        let verbs: &[Verb] = match change.map(|change| change.verb) {
            _ if is_routine => &[Verb::Insert, Verb::Update, Verb::Delete],
            Some(Verb::Replace) => &[Verb::Insert, Verb::Delete],
            Some(Verb::Insert) => &[Verb::Insert],
            Some(Verb::Update) => &[Verb::Update],
            Some(Verb::Delete) => &[Verb::Delete],
            None => &[],
        };
        let own = changed.first().and_then(|name| catalog.table(Some(&name.database), &name.table).table());
        let sets = shape.as_ref().map(|shape| shape.sets.clone()).unwrap_or_default();
        let is_selective = shape.as_ref().is_some_and(|shape| shape.has_condition && shape.only_where_null.is_none());
        let backfill =
            shape.zip(own.filter(|own| !own.incomplete)).and_then(|(shape, own)| Backfill::of(analysis, shape, own));
        let moved =
            change.zip(changed.first()).and_then(|(change, into)| self.column_move(analysis, change, into, catalog));
        let inputs = match backfill.is_some() || moved.is_some() {
            true => RowFootprint::of(directly.clone(), &self.programs, catalog),
            false => RowFootprint::default(),
        };
        directly.written = written;
        directly.written.extend(changed.iter().flat_map(|table| verbs.iter().map(|verb| (lower(table), *verb))));
        let mut footprint = RowFootprint::of(directly, &self.programs, catalog);
        // The statements of a block are not followed, and neither is what cannot be parsed.
        if change.is_none() || is_routine && analysis.effect.kind != Kind::Call {
            footprint.opaque.extend(database.map(str::to_lowercase));
        }
        let is_row_local = |change: &Change| {
            !is_routine && !change.verb.inserts() && !change.reads_its_own(database) && changed.len() == 1
        };
        let tables = Vec::from_iter(changed.iter().map(lower));
        let named = change.and_then(|change| updated_columns(change.verb, sql, dialect)).unwrap_or_default();
        let assigned = if sets.is_empty() { named.iter().cloned().collect() } else { sets.clone() };
        let implied =
            implied_changes(&Assignments { tables: &tables, named: &named, changed: &assigned }, &footprint, catalog);
        let rows = analysis.backfill.rows.as_ref();
        let parents = |(table, name): (&Arc<Table>, _)| {
            table.foreign_keys.iter().map(|key| lower(&parent_of(name, key))).collect()
        };
        let is_chunkable = rows.is_some_and(|rows| rows.chunks.is_some());
        let is_selected_in_one_table =
            |change: &Change| is_chunkable && change.named.len() == 1 + usize::from(change.verb.inserts());
        let key = |chunks: &Chunks| chunks.key.iter().map(|column| column.name.to_lowercase()).collect();
        RowChange {
            statement: analysis.index,
            verb: change.map(|change| change.verb),
            tables,
            sets,
            is_row_local: change.is_some_and(is_row_local) && footprint.side_effects.is_empty(),
            is_selective,
            copies_rows: change.is_some_and(|change| change.verb.inserts() && !change.lists),
            // A loop in a procedure may wait for the time to pass, so its clock is never stopped.
            selects_by_clock: !is_routine
                && change.is_some_and(|it| !it.lists)
                && (footprint.reads_clock || selects_by_clock(sql, dialect)),
            lists: change.map(|change| self.deletion_list_tables(analysis, change, catalog)).unwrap_or_default(),
            footprint,
            inputs,
            implied,
            listed,
            parents: own.zip(changed.first()).map(parents).unwrap_or_default(),
            transaction: rows.and_then(|rows| rows.transaction),
            walked: rows.and_then(|rows| rows.chunks.as_ref()).map(|chunks| (lower(&chunks.table), key(chunks))),
            selection: change.filter(|it| is_selected_in_one_table(it)).and_then(|_| Selection::of(sql, dialect)),
            condition: change
                .filter(|it| it.verb != Verb::Update && is_chunkable)
                .and_then(|_| Selection::of(sql, dialect)),
            archives: None,
            backfill,
            moved,
            ended: None,
        }
    }

    fn deletion_list_tables(&self, analysis: &Analysis, change: &Change, catalog: &Catalog) -> Vec<TableName> {
        let is_list = |name: &&TableName| {
            let table = catalog.table(Some(&name.database), &name.table).table();
            change.verb == Verb::Delete
                && !self.may_clients_write(&lower(name), None)
                && table.is_some_and(|table| deletes_only_listed(&analysis.source.sql, analysis.dialect, table))
        };
        tables(&change.named, analysis.source.database.as_deref()).iter().filter(is_list).map(lower).collect()
    }

    fn column_move(
        &self,
        analysis: &Analysis,
        change: &Change,
        into: &TableName,
        catalog: &Catalog,
    ) -> Option<ColumnMove> {
        let (mut moved, target) = (ColumnMove::of(analysis, change, into, catalog)?, lower(into));
        moved.is_first = self.unfilled.creating_statement(&target).is_some() && !self.may_clients_write(&target, None);
        Some(moved)
    }

    /// Records the `query` of a CREATE TABLE .. SELECT, or one whose rows a migration tool works on itself.
    pub(crate) fn record_query(&mut self, analysis: &Analysis, query: &str, catalog: &Catalog) {
        self.written.extend(analysis.mentions.iter().map(|name| (lower(name), name.clone())));
        let reading =
            Reading { dialect: analysis.dialect, database: analysis.source.database.as_deref(), known: catalog };
        let tables: Vec<TableName> = analysis.effect.names.iter().map(lower).collect();
        let mut directly = uses(query, &reading);
        directly.written.extend(tables.iter().map(|table| (table.clone(), Verb::Insert)));
        let footprint = RowFootprint::of(directly, &self.programs, catalog);
        let change = RowChange {
            statement: analysis.index,
            verb: Some(Verb::Insert),
            tables,
            copies_rows: true,
            selects_by_clock: footprint.reads_clock || selects_by_clock(query, analysis.dialect),
            footprint,
            ..RowChange::default()
        };
        self.unfilled.follow(&change);
        self.push(change);
    }

    fn push(&mut self, change: RowChange) {
        self.changes.push(change);
        self.groups.add_last(&self.changes, self.renames.count());
    }

    /// The values and rows that a row change may overwrite or delete. An INSERT destroys nothing.
    fn overwritten_by(&self, change: &RowChange, catalog: &Catalog) -> Vec<Removed> {
        let column = |(table, name): ColumnName| {
            let written = self.as_written(&table);
            let column = catalog.table(Some(&written.database), &written.table).table().and_then(|it| it.column(&name));
            Removed::in_place(table, column.cloned())
        };
        let is_by_columns = |write: &(TableName, Verb)| {
            !change.sets.is_empty() && write.1 == Verb::Update && !change.footprint.side_effects.contains(write)
        };
        let destroying = change.footprint.uses.written.iter().filter(|write| write.1 != Verb::Insert);
        let whole: BTreeSet<&TableName> =
            destroying.filter(|write| !is_by_columns(write)).map(|(table, _)| table).collect();
        let rows = whole.into_iter().map(|table| Removed::in_place(table.clone(), None));
        change.written_columns().map(column).chain(rows).collect()
    }

    /// Blocks client writes until the backfill has filled a new table or column that reuses a name which the application writes to.
    fn watch_for_target(&self, change: &RowChange) -> Option<WantedWatch> {
        let table = change.tables.first().filter(|table| self.may_clients_write(table, None))?;
        let new_table = self.unfilled.creating_statement(table).filter(|_| change.copies_rows);
        let is_theirs = |((table, column), _): &(&ColumnName, usize)| self.may_clients_write(table, Some(column));
        let new_column = self.unfilled.columns_of(change).find(is_theirs).filter(|_| change.verb == Some(Verb::Update));
        let table = self.as_written(table);
        let (from, what) = match (new_table, new_column) {
            // No trigger can be made before its table.
            (Some(created), _) => (created + 1, table.to_string()),
            (_, Some(((_, column), added))) => (added.max(1), format!("`{column}` of {table}")),
            _ => return None,
        };
        // All writes are blocked: a trigger cannot detect one that reads the unfilled column, or stores its initial value.
        let (purpose, fenced) = (Purpose::Target { what, is_table: new_table.is_some() }, Writes::all());
        Some(WantedWatch { table, from, until: change.statement, purpose, fenced, replay: None })
    }

    /// Records schema change number `index`, and returns the client writes that triggers must watch until it runs. `after` is the
    /// catalog that it leaves.
    pub(crate) fn record_schema_change(
        &mut self,
        index: usize,
        (tree, text, dialect): (&Statement, &str, Dialect),
        applied: &Applied,
        home: Option<&str>,
        after: &Catalog,
    ) -> Vec<WantedWatch> {
        let touched = tree.touched();
        let named = touched.iter().filter_map(|name| Some(TableName::new(name.database_or(home)?, &name.name.value)));
        self.written.extend(named.map(|name| (lower(&name), name)));
        let removed = removed_by(tree, applied, home, after, self.written.values());
        let mut altered = Altered::of(applied, home);
        altered.unassigned = self.programs.assigned_by_dropped_trigger(tree, home);
        altered.entangled.extend(Program::made(tree, text, home, dialect).and_then(|made| Some(lower(&made.on?.0))));
        let mut watches = self.watches_before_not_null(index, &altered.not_null);
        self.end_backfills(index, &removed, &altered);
        self.note_exposures(&removed, None);
        watches.extend(self.watches_before_removal(index, &removed, None));
        for gone in &removed {
            let is_it = |column: &str| gone.column_name().is_none_or(|name| name.eq_ignore_ascii_case(column));
            self.added.retain(|(table, column), _| gone.table != *table || !is_it(column));
            self.unfilled.forget(&gone.table, gone.column_name());
            self.gone_columns.extend(gone.column_name().map(|column| (gone.table.clone(), column.to_lowercase())));
        }
        for (place, definition) in &altered.defaults {
            self.unfilled.note_default(place, definition);
            self.added.entry(place.clone()).and_modify(|column| column.note_default(definition));
        }
        for (table, column) in altered.retyped.iter().chain(&altered.not_null) {
            self.unfilled.forget(table, Some(column));
        }
        self.note_added(index, tree, applied, home);
        fill_by_definition(index, applied, (home, dialect), after).into_iter().for_each(|fill| self.push(fill));
        self.renames.follow(index, tree, applied, home);
        self.programs.follow(tree, text, home, dialect);
        watches
    }

    /// The watches for backfilled columns that become NOT NULL: rows that clients insert after the backfill would have NULL
    /// there.
    fn watches_before_not_null(&self, until: usize, columns: &BTreeSet<ColumnName>) -> Vec<WantedWatch> {
        // Clients do not know an added column, so their rows get its default.
        let can_be_null = |place: &&ColumnName| self.added.get(*place).is_none_or(NewColumn::begins_as_null);
        let watch = |place: &ColumnName| {
            let may_set = |change: &&RowChange| {
                let sets_it = change.sets.is_empty() || change.sets.contains(&place.1);
                change.verb == Some(Verb::Update) && change.tables.contains(&place.0) && sets_it
            };
            let first = self.changes.iter().find(may_set)?.statement;
            let is_null = format!("NEW.{} IS NULL", quote_name(&place.1));
            let watched = Writes { insert: Some(is_null.clone()), update: Some(is_null.clone()), delete: None };
            // A row that the backfill has yet to fill may be updated in its other columns.
            let becomes_null = format!("{is_null} AND OLD.{} IS NOT NULL", quote_name(&place.1));
            // A client may copy a filled row without its value, and the replay would fire the fill's triggers for it again.
            let fires_none = |it: &CatchUp| !it.statements.iter().any(|number| self.fires_triggers(*number));
            let (from, fenced, replay) = match plan_null_replay(&self.changes, &self.added, place).filter(fires_none) {
                Some(CatchUp { from, replay, statements, client_values, .. }) => {
                    (from, watched.clone(), Some(Replayed { replay, statements, watched, client_values }))
                }
                None => (first, Writes { update: Some(becomes_null), ..watched }, None),
            };
            let (table, purpose) = (self.as_written(&place.0), Purpose::NotNull { column: place.1.clone() });
            Some(WantedWatch { table, from, until, purpose, fenced, replay })
        };
        columns
            .iter()
            .filter(|(table, _)| self.may_clients_write(table, None))
            .filter(can_be_null)
            .filter_map(watch)
            .collect()
    }

    /// Marks the backfills that cannot be replayed after statement `index`.
    fn end_backfills(&mut self, index: usize, removed: &[Removed], altered: &Altered) {
        for at in 0..self.changes.len() {
            let wrote = &self.changes[at];
            let is_named = |gone: &Removed| match gone.column_name() {
                Some(column) => wrote.names(&(gone.table.clone(), column.to_lowercase())),
                None => wrote.tables.contains(&gone.table) || wrote.footprint.reads(&gone.table, None).is_some(),
            };
            let is_hit = removed.iter().any(is_named) || altered.changes_result_of(wrote);
            if wrote.has_ended() || !is_hit && !wrote.written_columns().any(|place| altered.not_null.contains(&place)) {
                continue;
            }
            let Chain { members, catch_up, ends_at } = plan_checked_replay(&self.changes, &self.added, at);
            if is_hit || catch_up.as_ref().is_some_and(|it| !it.emptied.is_disjoint(&altered.not_null)) {
                for at in members {
                    self.changes[at].ended.get_or_insert_with(|| (ends_at.unwrap_or(index), catch_up.clone()));
                }
            }
        }
    }

    fn note_added(&mut self, index: usize, tree: &Statement, applied: &Applied, home: Option<&str>) {
        let (Some(after), Some(name)) = (&applied.after, tree.objects.first()) else { return };
        let Some(table) = name.database_or(home).map(|database| lower(&TableName::new(database, &name.name.value)))
        else {
            return;
        };
        let Some(before) = &applied.before else { return self.unfilled.add_table(index, table) };
        // Added columns are not tracked across a rename of their table.
        let is_new = |column: &&Column| before.column_by_id(column.id).is_none() && after.name == before.name;
        for column in after.columns.apart_from(&before.columns).filter(is_new) {
            if column.on_update_now {
                // Each write changes such a column, so no value shows that a client has chosen it.
                continue;
            }
            self.unfilled.add_column(index, &table, column);
            if !self.may_clients_write(&table, Some(&column.name)) {
                self.added.insert((table.clone(), column.name.to_lowercase()), NewColumn::new(index, column.clone()));
            }
        }
    }
}

/// The columns that a statement redefines without removing them.
#[derive(Default)]
struct Altered {
    /// Columns whose type, generating expression or ON UPDATE changes, so that they may hold other values or compare differently.
    retyped: BTreeSet<ColumnName>,
    /// Columns that become NOT NULL.
    not_null: BTreeSet<ColumnName>,
    /// Columns that get another default, with their new definitions.
    defaults: BTreeMap<ColumnName, Column>,
    /// The table, if it gets more columns.
    widened: Option<TableName>,
    /// Columns that a dropped trigger has assigned. A later write to one of them is unlike any before the migration.
    unassigned: BTreeSet<ColumnName>,
    /// Tables in which deleting a row and inserting it again gets side effects: a trigger, or children that were there before.
    entangled: BTreeSet<TableName>,
}

impl Altered {
    fn of(applied: &Applied, home: Option<&str>) -> Self {
        let mut altered = Self::default();
        let (Some(before), Some(after)) = (&applied.before, &applied.after) else { return altered };
        let Some(database) = before.database.as_deref().or(home) else { return altered };
        let table = lower(&TableName::new(database, &before.name));
        for old in before.columns.apart_from(&after.columns) {
            let Some(new) = after.column_by_id(old.id) else { continue };
            let place = (table.clone(), old.name.to_lowercase());
            if old.nullable && !new.nullable {
                altered.not_null.insert(place.clone());
            }
            if old.default != new.default {
                altered.defaults.insert(place.clone(), new.clone());
            }
            if (&old.data_type, &old.generated, old.on_update_now)
                != (&new.data_type, &new.generated, new.on_update_now)
            {
                altered.retyped.insert(place);
            }
        }
        let new_keys = after.foreign_keys.iter().filter(|key| !before.foreign_keys.contains(key));
        altered.entangled = new_keys.map(|key| parent_of(&table, key)).map(|parent| lower(&parent)).collect();
        let is_new = |column: &Column| before.column_by_id(column.id).is_none();
        altered.widened = after.columns.apart_from(&before.columns).any(is_new).then_some(table);
        altered
    }

    /// Whether a row change would now store other values, or fail.
    fn changes_result_of(&self, change: &RowChange) -> bool {
        let uses_defaults = change.moved.is_some() || change.backfill.as_ref().is_some_and(|it| it.uses_defaults);
        let Uses { counted, every, .. } = &change.listed;
        let is_used = |place: &ColumnName| {
            change.inputs.reads(&place.0, Some(&place.1)).is_some() || change.written_columns().any(|it| it == *place)
        };
        self.retyped.iter().any(|place| change.names(place))
            || self.unassigned.iter().any(is_used)
            || change.moved.is_some() && change.tables.iter().any(|table| self.entangled.contains(table))
            || uses_defaults
                && self.defaults.keys().any(|place| change.names(place) && change.tables.contains(&place.0))
            || self.widened.as_ref().is_some_and(|table| counted.contains(table) || every.contains(table))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ddl::ServerProfile;
    use crate::plan::analyze::texts::analyzed;

    const TABLES: &str = "CREATE DATABASE d; USE d; \
                          CREATE TABLE t (id INT PRIMARY KEY, name VARCHAR(9), old VARCHAR(9), currency CHAR(3), n INT); \
                          CREATE TABLE a (id INT PRIMARY KEY, of INT, town VARCHAR(9)); \
                          CREATE TABLE child (id INT PRIMARY KEY, a INT, n INT, v INT, \
                            CONSTRAINT of_a FOREIGN KEY (a) REFERENCES a (of) ON DELETE CASCADE ON UPDATE CASCADE); \
                          CREATE TABLE grandchild (n INT PRIMARY KEY, FOREIGN KEY (n) REFERENCES child (id) ON DELETE CASCADE);";

    /// Each watch that a small table would get too, as `replay t 2-3 x1` or `fence t 2-3`. The first statement adds two columns.
    fn watched(sql: &str) -> String {
        let profile = ServerProfile::of("10.11.19".parse().unwrap());
        let mut catalog = Catalog::from_dump(TABLES, profile.settings.clone());
        let analyses =
            analyzed(format!("ALTER TABLE t ADD new VARCHAR(9), ADD slug TEXT; {sql}"), "d", &mut catalog, &profile);
        let shown = |watch: WantedWatch| match watch.replay {
            Some(Replayed { replay, .. }) => {
                format!("replay {} {}-{} x{}", watch.table.table, watch.from, watch.until, replay.updates.len())
            }
            None => format!("fence {} {}-{}", watch.table.table, watch.from, watch.until),
        };
        let is_of_chunks = |watch: &WantedWatch| match watch.purpose {
            Purpose::Cascade { .. } => watch.from == watch.until,
            Purpose::Chunks | Purpose::NewValues | Purpose::Reliance | Purpose::Key { loses_source: false } => true,
            _ => false,
        };
        let watches = analyses.into_iter().flat_map(|analysis| analysis.backfill.watches);
        watches.filter(|watch| !is_of_chunks(watch)).map(shown).collect::<Vec<_>>().join(", ")
    }

    #[test]
    fn a_backfill_of_added_columns_is_replayed() {
        for (sql, expected) in [
            ("UPDATE t SET new = old; ALTER TABLE t DROP old", "replay t 2-3 x1"),
            ("UPDATE t SET new = old, n = n; UPDATE t SET n = 1; ALTER TABLE t DROP old", "replay t 2-4 x1"),
            ("UPDATE t SET new = old WHERE new IS NULL; ALTER TABLE t DROP old", "replay t 2-3 x1"),
            ("UPDATE t SET new = old; UPDATE t SET slug = LOWER(new); ALTER TABLE t DROP old", "replay t 2-4 x2"),
            ("UPDATE t SET new = old; ALTER TABLE t DROP old, RENAME COLUMN new TO old", "replay t 2-3 x1"),
            // The column is emptied first.
            (
                "UPDATE t SET new = 'a' WHERE old = 1; UPDATE t SET new = 'b' WHERE old = 2; ALTER TABLE t DROP old",
                "replay t 2-4 x3",
            ),
            ("UPDATE t JOIN a ON a.of = t.id SET t.new = a.town; DROP TABLE a", "replay t 2-3 x2, fence a 2-3"),
            (
                "UPDATE t SET new = old WHERE new IS NULL; ALTER TABLE t MODIFY new VARCHAR(9) NOT NULL; ALTER TABLE t DROP old",
                "replay t 2-3 x1, replay t 2-4 x1",
            ),
        ] {
            assert_eq!(watched(sql), expected, "{sql}");
        }
    }

    #[test]
    fn what_could_give_other_values_is_fenced_instead() {
        for (sql, expected) in [
            ("UPDATE t SET name = old; ALTER TABLE t DROP old", "fence t 2-3"),
            ("UPDATE t SET new = old, n = n + 1; ALTER TABLE t DROP old", "fence t 2-3"),
            ("UPDATE t SET new = old; UPDATE t SET old = NULL; ALTER TABLE t DROP old", "fence t 2-3, fence t 2-4"),
            ("UPDATE t SET new = old; UPDATE t SET name = new; ALTER TABLE t DROP old", "fence t 2-4"),
            ("UPDATE t SET new = CONCAT(old, @x); ALTER TABLE t DROP old", "fence t 2-3"),
            ("UPDATE t SET new = own_function(old); ALTER TABLE t DROP old", "fence t 2-3"),
            (
                "UPDATE t SET new = old; SET foreign_key_checks = 0, time_zone = '+09:00'; UPDATE t SET slug = new; ALTER TABLE t DROP old",
                "fence t 2-5",
            ),
            (
                "UPDATE t SET new = old; ALTER TABLE t MODIFY old CHAR(1); ALTER TABLE t DROP old",
                "replay t 2-3 x1, fence t 3-4",
            ),
            (
                "UPDATE t SET new = CONCAT(old, n); ALTER TABLE t DROP old; ALTER TABLE t DROP n",
                "replay t 2-3 x1, replay t 2-3 x1, fence t 3-4",
            ),
            ("CREATE TABLE u LIKE t; INSERT INTO u SELECT * FROM t; RENAME TABLE t TO t_old, u TO t", "fence t 3-4"),
            ("CREATE TABLE u LIKE t; INSERT INTO u SELECT * FROM t; TRUNCATE t", "fence t 3-4"),
            (
                "LOCK TABLES t WRITE, d.a AS x READ; DELETE FROM t WHERE n = 1; UNLOCK TABLES",
                "fence t 2-3, fence a 2-3",
            ),
        ] {
            assert_eq!(watched(sql), expected, "{sql}");
        }
    }

    #[test]
    fn a_replay_ends_before_the_migration_itself_changes_what_it_reads_or_fills() {
        const STAMP: &str = "ALTER TABLE t MODIFY n TIMESTAMP NULL ON UPDATE NOW()";
        const TRIGGER: &str = "CREATE TRIGGER r BEFORE UPDATE ON t FOR EACH ROW SET NEW.n = OLD.n + 1";
        const KEY: &str = "ALTER TABLE t ADD FOREIGN KEY (n) REFERENCES a (id) ON DELETE SET NULL ON UPDATE CASCADE";
        for (before, rows, expected) in [
            (STAMP, "UPDATE t SET new = old", "replay t 3-4 x1"),
            (STAMP, "UPDATE t SET new = CONCAT(old, n)", "fence t 3-4"),
            (STAMP, "UPDATE t SET new = CONCAT(old, n), n = n", "replay t 3-4 x1"),
            (STAMP, "UPDATE t SET new = CONCAT(old, n), n = n; UPDATE t SET slug = new", "fence t 3-5"),
            (STAMP, "UPDATE t SET new = CONCAT(old, n), n = n; UPDATE t SET name = 1", "replay t 3-4 x1, fence t 4-5"),
            (STAMP, "UPDATE t SET slug = name; UPDATE t SET new = CONCAT(old, n), n = n", "fence t 4-5"),
            (TRIGGER, "UPDATE t SET new = old; DROP TRIGGER r", "fence t 3-5"),
            (TRIGGER, "UPDATE t SET new = old", "fence t 3-4"),
            (KEY, "UPDATE t SET new = CONCAT(old, n); DELETE FROM a", "replay t 3-4 x1, fence t 4-5"),
            (KEY, "UPDATE t SET new = CONCAT(old, n); UPDATE a SET id = -id", "replay t 3-4 x1, fence t 4-5"),
            (KEY, "UPDATE t SET new = CONCAT(old, n); UPDATE a SET town = ''", "replay t 3-5 x1"),
            ("DO 0", "UPDATE t SET new = old; INSERT INTO t (id) VALUES (1)", "replay t 3-4 x1, fence t 4-5"),
            ("BEGIN", "UPDATE t SET new = old; INSERT INTO t (id) VALUES (1); COMMIT", "fence t 3-6"),
            ("INSERT INTO t (id) VALUES (1)", "UPDATE t SET new = old", "replay t 3-4 x1"),
            ("INSERT INTO t (id, new) VALUES (1, 'own')", "UPDATE t SET new = old WHERE new IS NULL", "fence t 3-4"),
            (
                "DO 0",
                "UPDATE t SET new = IFNULL(old, DEFAULT(new)); ALTER TABLE t ALTER new SET DEFAULT ''",
                "replay t 3-4 x2, fence t 4-5",
            ),
        ] {
            assert_eq!(watched(&format!("{before}; {rows}; ALTER TABLE t DROP old")), expected, "{before}; {rows}");
        }
    }

    #[test]
    fn the_key_that_chunks_follow_is_held_also_in_another_table_than_the_source() {
        assert_eq!(
            watched("UPDATE t JOIN a ON a.of = t.id SET t.name = a.town; DROP TABLE a"),
            "fence t 2-2, fence a 2-3"
        );
    }

    #[test]
    fn a_replay_ends_with_a_trigger_that_assigns_its_source() {
        let sql = "CREATE TRIGGER r BEFORE INSERT ON t FOR EACH ROW SET NEW.old = TRIM(NEW.old); UPDATE t SET new = old; DROP TRIGGER r";
        assert_eq!(watched(&format!("{sql}; ALTER TABLE t DROP old")), "replay t 3-4 x1, fence t 4-5");
    }

    #[test]
    fn a_fence_reaches_the_parents_that_cascade_into_its_source() {
        for (sql, expected) in [
            ("UPDATE child SET v = n; ALTER TABLE child DROP n", "fence child 2-3"),
            (
                "ALTER TABLE grandchild DROP FOREIGN KEY grandchild_ibfk_1; \
                 ALTER TABLE grandchild ADD FOREIGN KEY (n) REFERENCES child (id) ON DELETE CASCADE",
                "fence grandchild 2-3, fence child 2-3, fence a 2-3",
            ),
            ("UPDATE child SET v = a; ALTER TABLE child DROP FOREIGN KEY of_a, DROP a", "fence child 2-3, fence a 2-3"),
            (
                "INSERT INTO t (id) SELECT n FROM grandchild; TRUNCATE grandchild",
                "fence grandchild 2-3, fence a 2-3, fence child 2-3",
            ),
        ] {
            assert_eq!(watched(sql), expected, "{sql}");
        }
    }

    #[test]
    fn moved_columns_are_replayed_where_their_copies_can_be_found() {
        for (keys, rows, expected) in [
            ("KEY (t)", "SELECT id, old FROM t WHERE old <> ''", "replay t 3-4 x1"),
            ("KEY (t)", "SELECT id + 1, old FROM t", "fence t 3-4"),
            ("KEY (v)", "SELECT id, old FROM t", "fence t 3-4"),
            ("KEY (t), UNIQUE (v)", "SELECT id, old FROM t", "fence t 3-4"),
            (
                "KEY (t)",
                "SELECT id, old FROM t; ALTER TABLE a ADD FOREIGN KEY (of) REFERENCES b (t)",
                "replay t 3-4 x1, fence t 4-5",
            ),
            (
                "KEY (t)",
                "SELECT id, old FROM t; CREATE TABLE c (t INT, FOREIGN KEY (t) REFERENCES b (t)); INSERT INTO c VALUES (1)",
                "replay t 3-5 x1, fence t 5-6",
            ),
            (
                "KEY (t)",
                "SELECT id, old FROM t; CREATE TRIGGER r BEFORE INSERT ON b FOR EACH ROW SET NEW.v = ''",
                "replay t 3-4 x1, fence t 4-5",
            ),
            ("KEY (t)", "SELECT id, old FROM t; UPDATE b SET v = TRIM(v)", "fence t 3-5"),
            ("KEY (t)", "VALUES (1, 'own'); INSERT INTO b SELECT id, old FROM t", "fence t 4-5"),
        ] {
            let sql =
                format!("CREATE TABLE b (t INT, v CHAR(9), {keys}); INSERT INTO b {rows}; ALTER TABLE t DROP old");
            assert_eq!(watched(&sql), expected, "{sql}");
        }
    }

    #[test]
    fn a_source_is_found_behind_whatever_stands_before_it() {
        for (before, backfill) in [
            ("CREATE VIEW v AS SELECT id, old AS was FROM t", "INSERT INTO a (id, town) SELECT id, was FROM v"),
            (
                "CREATE FUNCTION f(x INT) RETURNS TEXT RETURN (SELECT old FROM t WHERE id = x)",
                "UPDATE a SET town = f(of)",
            ),
            ("CREATE PROCEDURE p() UPDATE t SET new = old", "CALL p()"),
            ("CREATE TABLE b LIKE t", "INSERT IGNORE INTO b SELECT * FROM t"),
            ("DO 0", "BEGIN NOT ATOMIC UPDATE t SET new = old; END"),
            ("DO 0", "CREATE TABLE b (x INT) SELECT old FROM t"),
            ("DO 0", "DELETE FROM t WHERE old = 'gone'"),
        ] {
            assert_eq!(watched(&format!("{before}; {backfill}; ALTER TABLE t DROP old")), "fence t 3-4", "{backfill}");
        }
        let trigger = "CREATE TRIGGER r BEFORE UPDATE ON t FOR EACH ROW SET NEW.name = OLD.old";
        assert_eq!(watched(&format!("{trigger}; UPDATE t SET n = 1; ALTER TABLE t DROP old")), "fence t 3-4");
        let through_virtual =
            "ALTER TABLE t ADD v TEXT AS (UPPER(old)); UPDATE t SET name = v; ALTER TABLE t DROP v, DROP old";
        assert_eq!(watched(through_virtual), "fence t 3-4");
    }

    #[test]
    fn a_definition_that_fills_a_column_reads_its_source() {
        const STORED: &str = "ALTER TABLE t ADD c INT AS (n * 2) STORED";
        const DEFAULT: &str = "ALTER TABLE t ADD c INT DEFAULT (n * 2); ALTER TABLE t ALTER c DROP DEFAULT";
        for (sql, expected) in [
            (format!("{STORED}; ALTER TABLE t MODIFY c INT; ALTER TABLE t DROP n"), "fence t 3-4"),
            (format!("{STORED}; ALTER TABLE t MODIFY c INT, DROP n"), ""),
            (format!("{STORED}; ALTER TABLE t DROP c; ALTER TABLE t DROP n"), ""),
            (format!("{DEFAULT}; ALTER TABLE t DROP n"), "fence t 2-4"),
            (format!("{DEFAULT}; ALTER TABLE t DROP old"), ""),
            (format!("{DEFAULT}; DROP TABLE t"), ""),
        ] {
            assert_eq!(watched(&sql), expected, "{sql}");
        }
    }

    #[test]
    fn every_way_to_remove_a_source_is_watched() {
        for (removal, expected) in [
            ("DELETE FROM t WHERE n = 1", "fence t 2-3"),
            ("UPDATE t SET old = NULL", "fence t 2-3"),
            ("REPLACE INTO t (id) VALUES (1)", "fence t 2-3"),
            ("ALTER IGNORE TABLE t ADD UNIQUE (name)", "fence t 2-3"),
            ("ALTER TABLE t TRUNCATE PARTITION ALL", "fence t 2-3"),
            ("ALTER TABLE t RENAME COLUMN old TO older; ALTER TABLE t DROP older", "fence t 2-3, fence t 2-4"),
            ("RENAME TABLE t TO u; ALTER TABLE u DROP old", "fence t 2-3, fence t 2-4"),
        ] {
            assert_eq!(
                watched(&format!("INSERT INTO a (id, town) SELECT id, old FROM t; {removal}")),
                expected,
                "{removal}"
            );
        }
        assert_eq!(watched("UPDATE t SET n = 1 WHERE old = 'x'; DELETE FROM t WHERE n = 0"), "fence t 2-3");
    }

    #[test]
    fn a_target_under_a_name_that_clients_know_is_fenced_until_it_is_filled() {
        for (sql, expected) in [
            (
                "ALTER TABLE t CHANGE n was INT, ADD n BIGINT; UPDATE t SET n = was; ALTER TABLE t DROP was",
                "fence t 2-3",
            ),
            ("RENAME TABLE a TO was; CREATE TABLE a LIKE was; INSERT INTO a SELECT * FROM was", "fence a 4-4"),
        ] {
            assert_eq!(watched(sql), expected, "{sql}");
        }
    }

    #[test]
    fn a_column_that_loses_null_is_filled_where_it_is_null() {
        for (sql, expected) in [
            ("UPDATE t SET currency = 'EUR' WHERE currency IS NULL", "replay t 2-3 x1"),
            (
                "UPDATE t SET currency = LOWER(name); UPDATE t SET currency = REPLACE(currency, ' ', '-')",
                "replay t 2-4 x2",
            ),
            // What clients have set beside it stays.
            ("UPDATE t SET n = 0, currency = 'EUR' WHERE currency IS NULL", "fence t 2-3"),
            ("UPDATE t SET currency = name; UPDATE t SET name = 'moved'", "fence t 2-3, fence t 2-4"),
            ("UPDATE t SET currency = @usual", "fence t 2-3"),
            ("UPDATE t SET n = 1", ""),
        ] {
            assert_eq!(watched(&format!("{sql}; ALTER TABLE t MODIFY currency CHAR(3) NOT NULL")), expected, "{sql}");
        }
    }

    #[test]
    fn a_list_of_keys_is_no_copy_if_the_delete_keeps_to_it() {
        for (columns, delete, expected) in [
            ("id", "FROM t WHERE id IN (SELECT id FROM l)", ""),
            ("id", "t FROM t JOIN l ON l.id = t.id", ""),
            ("id", "FROM t WHERE EXISTS (SELECT 1 FROM l WHERE l.id = t.id)", ""),
            ("id", "FROM t WHERE id NOT IN (SELECT id FROM l)", "fence t 3-4"),
            ("id", "t FROM t LEFT JOIN l ON l.id = t.id WHERE l.id IS NULL", "fence t 3-4"),
            ("id", "FROM t WHERE id IN (SELECT id FROM l) OR n = 1", "fence t 3-4"),
            ("id, n", "FROM t WHERE id IN (SELECT id FROM l)", "fence t 3-4"),
        ] {
            let list = format!("CREATE TABLE l ({} INT)", columns.replace(',', " INT,"));
            let sql = format!("{list}; INSERT INTO l SELECT {columns} FROM t WHERE n = 1; DELETE {delete}");
            assert_eq!(watched(&sql), expected, "{sql}");
        }
    }

    #[test]
    fn what_loses_no_write_is_not_watched() {
        for sql in [
            "UPDATE t SET new = old; ALTER TABLE t DROP n",
            "UPDATE t SET name = 'a' WHERE name = '1'; UPDATE t SET name = 'b' WHERE name = '2'",
            "UPDATE t SET name = old; DELETE FROM t WHERE n = 1",
            "UPDATE t SET name = old; DROP TABLE t",
            "DELETE FROM a WHERE of IN (SELECT id FROM t WHERE n = 1); DELETE FROM t WHERE n = 1",
            "INSERT INTO a (id, town) SELECT id, name FROM t; INSERT INTO t (id) VALUES (1)",
            "CREATE TABLE Map (id INT PRIMARY KEY); INSERT INTO t (id) SELECT id FROM Map; DROP TABLE Map",
            "UPDATE t SET new = n; UPDATE t SET name = new; ALTER TABLE t DROP new",
            "LOCK TABLES t WRITE; ALTER TABLE t DISABLE KEYS; INSERT INTO t (id) VALUES (1); ALTER TABLE t ENABLE KEYS; UNLOCK TABLES",
        ] {
            assert_eq!(watched(sql), "", "{sql}");
        }
    }
}
