//! The list of backfills that may be replayed on a row that a client has written. What is not on it is never run twice.
//!
//! A replay sends the user's UPDATEs in order, restricted to the keys of these rows. It gives a row what it would have got had the
//! client come first, and overwrites nothing of the client's, where
//! - each UPDATE may run in chunks, and needs nothing of its session but the same settings as the others;
//! - they set only columns that the migration has added, starting from their initial values ([`plan_linked_replay`]); or one column, in rows
//!   where it is NULL ([`plan_null_replay`]);
//! - no other statement has changed what they read, or has read what they set.
//!
//! A replay runs the table's triggers again, so `source_check` allows it on such a table only for the rows that are left NULL.
//!
//! `moved_columns` adds the INSERTs that may be replayed. `source_check` says for how long a replay can also be checked.

use std::collections::{BTreeMap, BTreeSet};

use super::moved_columns::ColumnMove;
use super::new_column::NewColumn;
use super::wanted::{ClientValues, Replayed, Writes};
use crate::ddl::model::Table;
use crate::dml::{Chunks, Selection, UpdateShape, Verb};
use crate::plan::backfill::footprint::RowFootprint;
use crate::plan::facts::TableName;
use crate::plan::{Analysis, Replay, ReplayedUpdate};
use crate::sql::{quote_name, tokens};
use crate::usage::{Uses, lower};

/// The columns that the migration has added.
pub(in crate::plan) type Added = BTreeMap<ColumnName, NewColumn>;

/// A table and the name of one of its columns, both in lower case.
pub(in crate::plan) type ColumnName = (TableName, String);

/// A row change of the migration, with the columns that it sets and reads.
#[derive(Clone, Debug, Default)]
pub(in crate::plan) struct RowChange {
    pub(in crate::plan) statement: usize,
    /// `None` where the statement's effect is unknown.
    pub(in crate::plan) verb: Option<Verb>,
    /// The tables that the statement changes.
    pub(in crate::plan) tables: Vec<TableName>,
    /// The columns that an UPDATE sets. Empty: the statement may write any column.
    pub(in crate::plan) sets: BTreeSet<String>,
    /// An UPDATE or DELETE of one table, in which no row depends on another row of that table, and that writes nothing else.
    pub(in crate::plan) is_row_local: bool,
    /// An UPDATE whose condition asks for more than a NULL in the column that it sets.
    pub(in crate::plan) is_selective: bool,
    /// An INSERT or REPLACE of the rows of a query.
    pub(in crate::plan) copies_rows: bool,
    /// The present time decides which rows it takes.
    pub(in crate::plan) selects_by_clock: bool,
    /// The migration's own lists of keys, to whose rows this DELETE is restricted.
    pub(in crate::plan) lists: Vec<TableName>,
    pub(in crate::plan) footprint: RowFootprint,
    /// What the statement reads itself, without its triggers. Only known where it has a `backfill`, or has `moved` rows.
    pub(in crate::plan) inputs: RowFootprint,
    /// The columns that it changes without assigning them.
    pub(in crate::plan) implied: BTreeSet<ColumnName>,
    /// What the text of an INSERT names, including the columns that it only lists.
    pub(in crate::plan) listed: Uses,
    /// The tables to which the foreign keys of the changed table refer.
    pub(in crate::plan) parents: BTreeSet<TableName>,
    /// The statement number of the BEGIN around it.
    pub(in crate::plan) transaction: Option<usize>,
    /// The table along whose key it can run in chunks, and that key's columns.
    pub(in crate::plan) walked: Option<(TableName, Vec<String>)>,
    /// The rows that it takes, where it can run in chunks and reads only their table.
    pub(in crate::plan) selection: Option<Selection>,
    /// The same for an INSERT .. SELECT or a DELETE whose subqueries may read other tables.
    pub(in crate::plan) condition: Option<Selection>,
    /// For a DELETE: the number of the INSERT .. SELECT before it, if that copies exactly its rows.
    pub(in crate::plan) archives: Option<usize>,
    /// How to run this UPDATE again on just the rows that clients write after it. `None` if it cannot be restricted to those.
    pub(in crate::plan) backfill: Option<Backfill>,
    /// The same for an INSERT .. SELECT.
    pub(in crate::plan) moved: Option<ColumnMove>,
    /// The number of the statement after which this one cannot be replayed, and how to replay it until then.
    pub(in crate::plan) ended: Option<(usize, Option<CatchUp>)>,
}

impl RowChange {
    pub(in crate::plan) fn written_columns(&self) -> impl Iterator<Item = ColumnName> {
        self.tables.iter().flat_map(|table| self.sets.iter().map(|set| (table.clone(), set.clone())))
    }

    pub(in crate::plan) fn reads(&self, (table, column): &ColumnName) -> bool {
        self.footprint.reads(table, Some(column)).is_some()
    }

    pub(in crate::plan) fn has_ended(&self) -> bool {
        self.ended.is_some()
    }

    pub(in crate::plan) fn names(&self, place: &ColumnName) -> bool {
        let is_key = |backfill: &Backfill| backfill.keys().any(|key| key == place.1);
        let is_own = self.moved.is_some() || self.sets.contains(&place.1) || self.backfill.as_ref().is_some_and(is_key);
        self.reads(place) || self.tables.contains(&place.0) && is_own
    }
}

/// An UPDATE that can be restricted by primary key, and so replayed on the rows that clients write after it.
#[derive(Clone, Debug)]
pub(in crate::plan) struct Backfill {
    update: ReplayedUpdate,
    shape: UpdateShape,
    /// The SET statements in force, and the default database.
    session: (Vec<String>, Option<String>),
    /// The table's columns, in lower case, and whether each has ON UPDATE.
    columns: Vec<(String, bool)>,
    /// The text has the word DEFAULT, so its result may depend on the columns' defaults.
    pub(in crate::plan) uses_defaults: bool,
}

impl Backfill {
    pub(in crate::plan) fn of(analysis: &Analysis, shape: UpdateShape, table: &Table) -> Option<Self> {
        let chunks = analysis.backfill.rows.as_ref().filter(|rows| !rows.needs_session)?.chunks.clone();
        // With a self-join, a client's write changes the result for other rows than its own.
        let chunks = chunks.filter(|chunks| !chunks.reads_itself)?;
        let sql = &analysis.source.sql;
        Some(Self {
            uses_defaults: tokens(sql, analysis.dialect).iter().any(|token| token.is_word(sql, "DEFAULT")),
            update: ReplayedUpdate { sql: sql.clone(), chunks },
            shape,
            session: (analysis.source.session.clone(), analysis.source.database.clone()),
            columns: table.columns.iter().map(|column| (column.name.to_lowercase(), column.on_update_now)).collect(),
        })
    }

    /// The primary key columns by which a replay finds rows, in lower case.
    pub(in crate::plan) fn keys(&self) -> impl Iterator<Item = String> {
        self.update.chunks.key.iter().map(|column| column.name.to_lowercase())
    }

    /// The column `c`, where the whole condition is `c IS NULL`.
    pub(in crate::plan) fn only_where_null(&self) -> Option<&str> {
        self.shape.only_where_null.as_deref()
    }

    /// The UPDATE without its condition.
    fn on_every_row(&self) -> ReplayedUpdate {
        let (from, _) = self.update.chunks.condition;
        let sql = format!("{} TRUE", &self.update.sql[..from]);
        ReplayedUpdate { chunks: Chunks { condition: (from, sql.len()), ..self.update.chunks.clone() }, sql }
    }
}

/// How a group of UPDATEs is replayed on the rows that clients have written since.
#[derive(Clone, Debug)]
pub(in crate::plan) struct CatchUp {
    /// The table that the UPDATEs change, in lower case.
    pub(in crate::plan) table: TableName,
    /// The statement number of the first UPDATE.
    pub(in crate::plan) from: usize,
    /// The numbers of all of them.
    pub(in crate::plan) statements: Vec<usize>,
    /// The client writes after which a row may differ from what the UPDATEs give.
    pub(in crate::plan) writes: Writes,
    /// Those of them that write the backfill's columns themselves.
    pub(in crate::plan) client_values: ClientValues,
    pub(in crate::plan) replay: Replay,
    /// The columns that a replay resets to NULL before it runs the UPDATEs.
    pub(in crate::plan) emptied: BTreeSet<ColumnName>,
}

impl From<CatchUp> for Replayed {
    fn from(CatchUp { replay, statements, writes, client_values, .. }: CatchUp) -> Self {
        Self { replay, statements, watched: writes, client_values }
    }
}

/// The row changes that are linked to `changes[at]` through added columns, and how to replay them, if that is safe.
pub(in crate::plan) fn plan_linked_replay(
    changes: &[RowChange],
    added: &Added,
    at: usize,
) -> (BTreeSet<usize>, Option<CatchUp>) {
    if let Some((chain, catch_up)) = plan_move_replay(changes, at) {
        return (chain, Some(catch_up));
    }
    let (chain, places) = chain(changes, added, at);
    let catch_up =
        backfills(changes, &chain, &places).and_then(|backfills| plan_recomputation(&backfills, &places, added));
    (chain, catch_up)
}

/// The row changes that write the same table as `changes[at]`, and how to replay them; `None` if that is not safe.
fn plan_move_replay(changes: &[RowChange], at: usize) -> Option<(BTreeSet<usize>, CatchUp)> {
    let model = changes[at].moved.as_ref()?;
    let (source, target) = (lower(&model.insert.chunks.table), lower(&model.copies.table));
    let first = changes.iter().position(|change| change.footprint.written_tables().contains(&target))?;
    let (mut chain, mut inserts, mut read) = (BTreeSet::<usize>::new(), Vec::new(), BTreeSet::new());
    for (at, change) in changes.iter().enumerate().skip(first) {
        if !change.footprint.written_tables().contains(&target) {
            let outdates = chain.iter().any(|insert| is_outdated(&changes[*insert], change));
            if outdates || change.footprint.reads(&target, None).is_some() {
                return None;
            }
            continue;
        }
        let moved = change.moved.as_ref()?;
        let is_alike = (&moved.insert.chunks.table, &moved.copies, &moved.session)
            == (&model.insert.chunks.table, &model.copies, &model.session);
        if !is_alike || moved.is_first != (at == first) || change.has_ended() || change.footprint.runs_trigger {
            return None;
        }
        chain.insert(at);
        inserts.push(moved.insert.clone());
        read.extend(moved.source_columns.iter().filter(|name| change.footprint.reads(&source, Some(name)).is_some()));
    }
    let from = changes[first].statement;
    let copies = Some(Box::new(model.copies.clone()));
    let replay = Replay {
        statement: from,
        updates: inserts,
        where_null: None,
        copies,
        columns: Vec::new(),
        draws_defaults: false,
        records_own_writes: false,
    };
    let writes = Writes { update: Some(changed_condition(read)), ..Writes::all() };
    let statements = chain.iter().map(|at| changes[*at].statement).collect();
    let (client_values, emptied) = Default::default();
    Some((chain, CatchUp { table: source, from, statements, writes, client_values, replay, emptied }))
}

/// How to replay the backfill of a column on the rows where it is still NULL.
pub(in crate::plan) fn plan_null_replay(changes: &[RowChange], added: &Added, place: &ColumnName) -> Option<CatchUp> {
    let sets = |at: &usize| changes[*at].written_columns().any(|set| set == *place);
    let chain: BTreeSet<usize> = (0..changes.len()).filter(sets).collect();
    let mut catch_up = match added.get(place) {
        Some(_) => plan_linked_replay(changes, added, *chain.first()?).1?,
        None => {
            let backfills = backfills(changes, &chain, &BTreeSet::from([place.clone()]))?;
            catch_up(&backfills, backfills.iter().map(|(_, one)| one.update.clone()).collect())?
        }
    };
    catch_up.replay.where_null = Some(place.1.clone());
    Some(catch_up)
}

/// The row changes that are transitively linked to `changes[at]` by setting or reading added columns, and those columns.
fn chain(changes: &[RowChange], added: &Added, at: usize) -> (BTreeSet<usize>, BTreeSet<ColumnName>) {
    let made = |at: usize| changes[at].written_columns().filter(|place| added.contains_key(place));
    let mut chain = BTreeSet::from([at]);
    loop {
        let places: BTreeSet<ColumnName> = chain.iter().flat_map(|at| made(*at)).collect();
        let is_tied = |at: &usize| {
            let feeds =
                |place: ColumnName| places.contains(&place) || chain.iter().any(|one| changes[*one].reads(&place));
            made(*at).any(feeds) || made(*at).next().is_some() && places.iter().any(|place| changes[*at].reads(place))
        };
        let tied: Vec<usize> = (0..changes.len()).filter(|at| !chain.contains(at) && is_tied(at)).collect();
        if tied.is_empty() {
            return (chain, places);
        }
        chain.extend(tied);
    }
}

/// The UPDATEs at the positions `chain`, if they can be replayed together: they share a table and session settings, set only the
/// columns `places`, and no later statement uses their results or changes their inputs.
fn backfills<'a>(
    changes: &'a [RowChange],
    chain: &BTreeSet<usize>,
    places: &BTreeSet<ColumnName>,
) -> Option<Vec<(&'a RowChange, &'a Backfill)>> {
    let all: Option<Vec<_>> = chain.iter().map(|at| Some((&changes[*at], changes[*at].backfill.as_ref()?))).collect();
    let all = all?;
    let (first, first_backfill) = *all.first()?;
    let fits = |(wrote, backfill): &(&RowChange, &Backfill)| {
        !wrote.has_ended()
            && wrote.tables == first.tables
            && backfill.session == first_backfill.session
            && backfill.update.chunks.key == first_backfill.update.chunks.key
            && wrote.written_columns().all(|place| places.contains(&place))
    };
    let mut later = (*chain.first()?..changes.len()).filter(|at| !chain.contains(at)).map(|at| &changes[at]);
    let is_in_the_way = |other: &RowChange| {
        let uses_them = other.verb != Some(Verb::Delete) && places.iter().any(|place| other.reads(place));
        uses_them || all.iter().any(|(wrote, _)| is_outdated(wrote, other))
    };
    (!places.is_empty() && all.iter().all(fits) && !later.any(is_in_the_way)).then_some(all)
}

/// Whether `later` has changed what a backfill reads or sets.
fn is_outdated(wrote: &RowChange, later: &RowChange) -> bool {
    let is_read = |table: &TableName| wrote.footprint.reads(table, None).is_some();
    match later.verb {
        None => true,
        Some(Verb::Update) if later.sets.is_empty() => later.tables.iter().any(is_read),
        Some(Verb::Update) => later.written_columns().any(|place| wrote.reads(&place)),
        // Inserting or deleting other rows of the backfill's own table does not affect its result.
        Some(_) => later.tables.iter().any(|table| !wrote.tables.contains(table) && is_read(table)),
    }
}

/// Builds the replay for backfills of added columns. A column that an UPDATE reads, or may leave unset, is first reset to its
/// initial value.
fn plan_recomputation(
    backfills: &[(&RowChange, &Backfill)],
    places: &BTreeSet<ColumnName>,
    added: &Added,
) -> Option<CatchUp> {
    let (mut set, mut reset, mut updates) = (BTreeSet::new(), BTreeSet::new(), Vec::new());
    for (wrote, backfill) in backfills {
        let is_new = |place: &ColumnName| !set.contains(place) && !reset.contains(place);
        // `SET c = .. WHERE c IS NULL` on a new column matched every row the first time, so the replay drops the condition.
        let was_null = |column: &String| {
            let place = wrote.written_columns().find(|place| place.1 == *column);
            place.is_some_and(|place| is_new(&place) && added[&place].begins_as_null())
        };
        let fills_all = backfill.shape.only_where_null.as_ref().filter(|column| was_null(column));
        let is_total = backfill.update.chunks.shown.is_none() && (!backfill.shape.has_condition || fills_all.is_some());
        let is_needed = |place: &&ColumnName| {
            let is_read = wrote.reads(place) && fills_all != Some(&place.1);
            is_new(place) && (is_read || !is_total && wrote.sets.contains(&place.1))
        };
        let needed: Vec<ColumnName> = places.iter().filter(is_needed).cloned().collect();
        updates.push(if fills_all.is_some() { backfill.on_every_row() } else { backfill.update.clone() });
        reset.extend(needed);
        set.extend(wrote.written_columns());
    }
    let (first, backfill) = *backfills.first()?;
    if !reset.is_empty() {
        let begun = |place: &ColumnName| Some(format!("{} = {}", quote_name(&place.1), added[place].initial_value()?));
        let stamps = backfill.columns.iter().filter(|(_, stamps)| *stamps);
        let kept = stamps.map(|(name, _)| Some(format!("{0} = {0}", quote_name(name))));
        let assignments: Vec<String> = reset.iter().map(begun).chain(kept).collect::<Option<_>>()?;
        let chunks = &backfill.update.chunks;
        let sql = format!("UPDATE {} SET {}", chunks.table.quoted(), assignments.join(", "));
        let chunks = Chunks { shown: None, condition: (sql.len(), sql.len()), grouped: Vec::new(), ..chunks.clone() };
        updates.insert(0, ReplayedUpdate { sql, chunks });
    }
    let is_watched = |name: &String| {
        let place = (first.tables[0].clone(), name.clone());
        places.contains(&place) || backfills.iter().any(|(wrote, _)| wrote.reads(&place))
    };
    let columns = backfills.iter().flat_map(|(_, one)| &one.columns).map(|(name, _)| name.clone());
    // Key columns count too: a row whose key changes may move into a range whose chunk is already done.
    let watched: BTreeSet<String> = columns.filter(is_watched).chain(backfill.keys()).collect();
    let writes = Writes { update: Some(changed_condition(&watched)), delete: None, ..Writes::all() };
    let has_value = |place: &ColumnName| format!("NOT ({})", added[place].holds_default_condition());
    let is_changed = |place: &ColumnName| changed_condition([&place.1]);
    let is_cleared =
        |place: &ColumnName| format!("({}) AND ({})", is_changed(place), added[place].holds_default_condition());
    let any =
        |condition: &dyn Fn(&ColumnName) -> String| Some(Vec::from_iter(places.iter().map(condition)).join(" OR "));
    let stored = Writes { insert: any(&has_value), update: any(&is_changed), delete: None };
    let client_values = ClientValues { stored, cleared: any(&is_cleared) };
    let emptied = reset.into_iter().filter(|place| added[place].begins_as_null()).collect();
    let mut catch_up = CatchUp { writes, client_values, emptied, ..catch_up(backfills, updates)? };
    catch_up.replay.draws_defaults = backfills.iter().any(|(_, it)| it.uses_defaults)
        && places.iter().any(|place| added[place].has_volatile_default());
    catch_up.replay.columns = places.iter().map(|place| added[place].replayed()).collect();
    Some(catch_up)
}

fn catch_up(backfills: &[(&RowChange, &Backfill)], updates: Vec<ReplayedUpdate>) -> Option<CatchUp> {
    let (first, _) = backfills.first()?;
    Some(CatchUp {
        table: first.tables.first()?.clone(),
        from: first.statement,
        statements: backfills.iter().map(|(wrote, _)| wrote.statement).collect(),
        writes: Writes::default(),
        client_values: ClientValues::default(),
        replay: Replay {
            statement: first.statement,
            updates,
            where_null: None,
            copies: None,
            columns: Vec::new(),
            draws_defaults: false,
            records_own_writes: false,
        },
        emptied: BTreeSet::new(),
    })
}

/// A trigger condition: the UPDATE has changed one of these columns. Both values and bytes are compared, because a collation
/// equates different strings, and the text of a FLOAT lacks digits.
pub(in crate::plan) fn changed_condition<'a>(columns: impl IntoIterator<Item = &'a String>) -> String {
    let one = |name: &String| {
        format!("NOT (NEW.{0} <=> OLD.{0} AND CAST(NEW.{0} AS BINARY) <=> CAST(OLD.{0} AS BINARY))", quote_name(name))
    };
    columns.into_iter().map(one).collect::<Vec<_>>().join(" OR ")
}
