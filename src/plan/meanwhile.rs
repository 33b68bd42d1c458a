//! Many rows are changed in parts, and clients write meanwhile. A schema change that rests on these rows, or takes away what they
//! were made from, needs what has been written since.
//!
//! Columns that the migration has made are known to no client, so each row can have them recomputed: all UPDATEs that have set them
//! are done again, in one statement, on the row as it is now. In columns that clients write, too, only NULL is filled.

use std::collections::{BTreeMap, BTreeSet};

use super::facts::{TableFacts, TableName};
use super::rows::{divided, tables};
use super::types::Again;
use super::{Draft, Meanwhile, ONE_TRANSACTION};
use crate::ddl::Reason;
use crate::ddl::ast::{Body, Kind, Operation, Statement};
use crate::ddl::model::{Applied, BaseType, Catalog, Column, ColumnDefault, Lookup, Table};
use crate::queries::{
    Change, Kind as Held, Known, Reading, Step, Target, Targets, Thing, Use, Uses, Verb, again, change, lower, uses,
};
use crate::sql::Dialect;

/// Accepting this code lets what clients write while a table is copied be lost with the table.
pub(super) const COPIED_MEANWHILE: &str = "copied-meanwhile";

/// A column, in lower case.
type ColumnName = (TableName, String);

/// The changes of rows so far, and the columns that the migration has made.
#[derive(Clone, Debug)]
pub(super) struct RowHistory {
    /// What clients know.
    today: Catalog,
    /// Names as they are written: a server may tell them apart by case.
    written: BTreeMap<TableName, TableName>,
    changes: Vec<RowChange>,
    made: BTreeMap<ColumnName, AddedColumn>,
}

/// A column that no client knows.
#[derive(Clone, Debug)]
struct AddedColumn {
    /// How many changes of rows came before it.
    since: usize,
    target: Target,
    /// It had another type when it was set.
    is_other: bool,
}

/// A change of rows.
#[derive(Clone, Debug)]
struct RowChange {
    statement: usize,
    /// `None`: its effect is unknown.
    verb: Option<Verb>,
    /// The tables that it changes.
    tables: Vec<TableName>,
    /// The columns that an UPDATE sets, in lower case. Empty: any.
    sets: BTreeSet<String>,
    reads: Uses,
    /// Set for an UPDATE that can be repeated.
    step: Option<Step>,
    /// What it runs with.
    session: (Vec<String>, Option<String>, Dialect),
    /// All that it names is still what it was.
    stands: bool,
    /// It was done again before what it reads went away: no more can be done for it.
    is_over: bool,
}

impl RowChange {
    fn places(&self) -> impl Iterator<Item = ColumnName> {
        self.tables.iter().flat_map(|table| self.sets.iter().map(|set| (table.clone(), set.clone())))
    }

    fn reads(&self, (table, column): &ColumnName) -> bool {
        self.reads.of(&Thing::column(table, column)).is_some()
    }

    /// Whether `later` has changed what this one reads, but for the columns `made`.
    fn is_outdated_by(&self, later: &Self, made: &BTreeSet<ColumnName>) -> bool {
        let reads_others = || later.tables.iter().any(|table| self.reads.of(&Thing::Table(table.clone())).is_some());
        let is_own = || later.tables.iter().any(|table| self.tables.contains(table));
        match later.verb {
            None => true,
            Some(Verb::Update) if later.sets.is_empty() => reads_others(),
            Some(Verb::Update) => later.places().any(|place| !made.contains(&place) && self.reads(&place)),
            // Rows that are gone need nothing.
            Some(Verb::Delete) => !is_own() && reads_others(),
            Some(Verb::Insert | Verb::Replace) => is_own() || reads_others(),
        }
    }
}

/// What a schema change takes away from those who name it.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Removed {
    table: TableName,
    /// `None`: the whole table.
    column: Option<String>,
    /// Its rows are nowhere else, or something else has its name.
    for_good: bool,
}

impl Removed {
    /// Whether a change of rows reads it. A table that is changed itself takes its rows along; what comes after that is not followed.
    fn is_read(&self, wrote: &RowChange) -> bool {
        match &self.column {
            Some(column) => wrote.reads.of(&Thing::column(&self.table, column)).is_some(),
            None if wrote.tables.contains(&self.table) => !self.for_good && !wrote.reads.columns.is_empty(),
            None => wrote.reads.of(&Thing::Table(self.table.clone())).is_some(),
        }
    }

    fn is_named(&self, wrote: &RowChange) -> bool {
        let sets = |column: &String| wrote.sets.contains(column);
        self.is_read(wrote) || wrote.tables.contains(&self.table) && self.column.as_ref().is_none_or(sets)
    }
}

impl RowHistory {
    /// `today` is what clients know.
    pub(super) fn new(today: Catalog) -> Self {
        Self { today, written: BTreeMap::new(), changes: Vec::new(), made: BTreeMap::new() }
    }

    /// Whether clients may write there. A name that is reassigned may be one that they use.
    fn is_theirs(&self, table: &TableName, column: Option<&str>) -> bool {
        let table = self.written.get(table).unwrap_or(table);
        match self.today.table(Some(&table.database), &table.table) {
            Lookup::Known(known) => known.incomplete || column.is_none_or(|column| known.column(column).is_some()),
            Lookup::Absent => false,
            _ => true,
        }
    }

    /// Follows a change of rows. `catalog` is what it finds.
    pub(super) fn rows(&mut self, draft: &Draft, change: Option<&Change>, catalog: &Catalog) {
        let database = draft.database.as_deref();
        let named = change.map(|change| tables(&change.named, database)).unwrap_or_default();
        let changed = change.map(|change| tables(&change.changed, database)).unwrap_or_default();
        let changed: Vec<TableName> = changed.iter().map(lower).collect();
        self.written.extend(named.iter().map(|name| (lower(name), name.clone())));
        let columns = |name: &TableName| -> Option<BTreeSet<String>> {
            let table = catalog.table(Some(&name.database), &name.table).table().filter(|table| !table.incomplete)?;
            Some(table.columns.iter().map(|column| column.name.to_lowercase()).collect())
        };
        let known: Known = named.iter().filter_map(|name| Some((lower(name), columns(name)?))).collect();
        let others = known.iter().filter(|(name, _)| !changed.contains(name)).flat_map(|(_, columns)| columns.clone());
        // Which columns a table has decides what a name means.
        let step = change.filter(|change| {
            !change.reads_its_own(database) && named.iter().all(|name| known.contains_key(&lower(name)))
        });
        let own = change.and_then(|change| tables(&change.changed, database).into_iter().next());
        let own = own.and_then(|own| catalog.table(Some(&own.database), &own.table).table());
        let moves = own.into_iter().flat_map(|own| &own.columns).filter(|column| column.on_update_now);
        let moving: BTreeSet<String> = moves.map(|column| column.name.to_lowercase()).collect();
        let step = step.and_then(|change| Step::read(change, &draft.sql, draft.dialect, others.collect(), &moving));
        let text = step.as_ref().map_or_else(|| draft.sql.clone(), Step::reads);
        let all = change.and_then(|change| change.divisible.as_ref().ok()).map(|divisible| &divisible.sets);
        let sets: Vec<&String> =
            step.as_ref().map_or_else(|| all.into_iter().flatten().collect(), |step| step.sets().collect());
        let reading = Reading { dialect: draft.dialect, database, known: &known };
        self.changes.push(RowChange {
            statement: draft.index,
            verb: change.map(|change| change.verb),
            tables: changed,
            sets: sets.into_iter().map(|set| set.to_lowercase()).collect(),
            // Rows that are listed read nothing.
            reads: if change.is_some_and(|change| change.lists) { Uses::default() } else { uses(&text, &reading) },
            step,
            session: (settings(&draft.session), draft.database.clone(), draft.dialect),
            stands: true,
            is_over: false,
        });
    }

    /// What a statement takes away. `after` is the catalog that it leaves.
    fn gone(&self, tree: &Statement, applied: &Applied, home: Option<&str>, after: &Catalog) -> Vec<Removed> {
        let named = |name: &crate::ddl::ast::ObjectName| {
            Some(lower(&TableName::new(name.database_or(home)?, &name.name.value)))
        };
        let is_there = |catalog: &Catalog, table: &TableName| {
            !matches!(catalog.table(Some(&table.database), &table.table), Lookup::Absent)
        };
        let whole = |table: TableName, for_good: bool| Removed { table, column: None, for_good };
        let moved = |from: Option<TableName>, to: Option<TableName>| {
            // Any table that held the new name, earlier in the migration or at its start, has lost it.
            let from = from.map(|from| whole(from.clone(), is_there(after, &from)));
            from.into_iter().chain(to.map(|to| whole(to, true)))
        };
        match &tree.body {
            Body::Drop(drop) if tree.kind == Kind::DropTable && !drop.temporary => {
                drop.names.iter().filter_map(named).map(|table| whole(table, true)).collect()
            }
            Body::Drop(drop) if tree.kind == Kind::DropDatabase => {
                let all = self.changes.iter().flat_map(|wrote| wrote.reads.tables.iter().chain(&wrote.tables));
                let is_in = |table: &&TableName| {
                    drop.names.iter().any(|name| name.name.value.eq_ignore_ascii_case(&table.database))
                };
                all.filter(is_in).map(|table| whole(table.clone(), true)).collect()
            }
            Body::TruncateTable { table, .. } => named(table).map(|table| whole(table, true)).into_iter().collect(),
            Body::CreateTable(create) if create.or_replace => {
                named(&create.table).map(|table| whole(table, true)).into_iter().collect()
            }
            Body::RenameTable { renames, .. } => {
                renames.iter().flat_map(|rename| moved(named(&rename.from), named(&rename.to))).collect()
            }
            Body::AlterTable(alter) => {
                let Some(table) = named(&alter.table) else { return Vec::new() };
                let renamed = tree.operations().into_iter().find_map(|operation| match operation {
                    Operation::RenameTable(to) => Some(moved(Some(table.clone()), named(to))),
                    _ => None,
                });
                let (Some(before), Some(after)) = (&applied.before, &applied.after) else {
                    return renamed.into_iter().flatten().collect();
                };
                let leads_elsewhere =
                    |column: &&Column| after.column(&column.name).is_none_or(|now| now.id != column.id);
                let columns = before.columns.iter().filter(leads_elsewhere).map(|column| Removed {
                    table: table.clone(),
                    column: Some(column.name.to_lowercase()),
                    for_good: after.column_by_id(column.id).is_none() || after.column(&column.name).is_some(),
                });
                columns.chain(renamed.into_iter().flatten()).collect()
            }
            _ => Vec::new(),
        }
    }

    /// Follows a schema change. What it needs of the changes of rows before it. `before` is the catalog that it found, where there were any;
    /// `after` the one that it left.
    pub(super) fn schema(
        &mut self,
        tree: &Statement,
        applied: &Applied,
        home: Option<&str>,
        before: Option<&Catalog>,
        after: &Catalog,
    ) -> Meanwhile {
        let gone = self.gone(tree, applied, home, after);
        let meanwhile = before.map_or_else(Meanwhile::default, |before| self.meanwhile(&gone, applied, home, before));
        let redone: BTreeSet<usize> = meanwhile.again.iter().flat_map(|again| again.all.iter().copied()).collect();
        for wrote in &mut self.changes {
            wrote.stands &= !gone.iter().any(|gone| gone.is_named(wrote));
            wrote.is_over |= !wrote.stands && redone.contains(&wrote.statement);
        }
        self.follow(&gone, tree, applied, home);
        meanwhile
    }

    fn follow(&mut self, gone: &[Removed], tree: &Statement, applied: &Applied, home: Option<&str>) {
        self.made.retain(|(table, column), _| {
            !gone.iter().any(|gone| gone.table == *table && gone.column.as_ref().is_none_or(|gone| gone == column))
        });
        let Some((after, name)) = applied.after.as_ref().zip(tree.objects.first()) else { return };
        let Some(database) = name.database_or(home) else { return };
        // A table that gets another name is followed no further.
        let table = lower(&TableName::new(database, &name.name.value));
        if !after.name.eq_ignore_ascii_case(&table.table) || !matches!(tree.kind, Kind::AlterTable | Kind::CreateTable)
        {
            return;
        }
        self.written.insert(table.clone(), TableName::new(database, &name.name.value));
        for column in &after.columns {
            let place = (table.clone(), column.name.to_lowercase());
            let before = applied.before.as_ref().and_then(|before| before.column_by_id(column.id));
            if let Some(before) = before {
                // Rows that come later begin with another default, where there is one.
                let same = before.default == column.default
                    || matches!(column.default, ColumnDefault::None | ColumnDefault::Null);
                // Rows that had nothing got something before the column took no NULL any more.
                let same = same || before.nullable && !column.nullable && before.default == ColumnDefault::Null;
                if let Some(made) = self.made.get_mut(&place) {
                    let begun = made.target.begun.take().filter(|_| same);
                    made.target = Target { begun, ..target(column, after) };
                    made.is_other |= before.data_type.base != column.data_type.base;
                }
            } else if !column.on_update_now && !self.is_theirs(&table, Some(&column.name)) {
                // Rows of a new table come with values of their own.
                let begun = applied.before.as_ref().and_then(|_| begun(column));
                let target = Target { begun, ..target(column, after) };
                let made = AddedColumn { since: self.changes.len(), target, is_other: false };
                self.made.insert(place, made);
            }
        }
    }

    /// What a schema change that takes `gone` away needs of the changes before it. `catalog` is what it finds.
    fn meanwhile(&self, gone: &[Removed], applied: &Applied, home: Option<&str>, catalog: &Catalog) -> Meanwhile {
        let theirs: Vec<&Removed> =
            gone.iter().filter(|gone| self.is_theirs(&gone.table, gone.column.as_deref())).collect();
        let rests: Vec<usize> = (0..self.changes.len())
            .filter(|at| !self.changes[*at].is_over && theirs.iter().any(|gone| gone.is_read(&self.changes[*at])))
            .collect();
        let stays = |(table, column): &ColumnName| {
            let is_it =
                |gone: &&Removed| gone.table == *table && gone.column.as_ref().is_none_or(|gone| gone == column);
            !gone.iter().filter(is_it).any(|gone| gone.for_good)
        };
        // Changes that hang together are done again together, or not at all.
        let (mut anew, mut remade) = (Vec::new(), BTreeSet::new());
        let (mut seen, mut lost) = (BTreeSet::new(), BTreeSet::new());
        for at in &rests {
            if seen.contains(at) {
                continue;
            }
            let (chain, made) = self.chain(&[*at]);
            if made.iter().any(stays) {
                match self.anew(&chain, &made, catalog) {
                    Some(all) => {
                        anew.extend(all);
                        remade.extend(made);
                    }
                    None => lost.extend(chain.iter().copied()),
                }
            }
            seen.extend(chain);
        }
        let copies = |wrote: &RowChange| {
            // A copy of whole rows is a backup if only columns are dropped.
            let named = |gone: &&&Removed| match &gone.column {
                Some(column) => wrote.reads.of(&Thing::column(&gone.table, column)) != Some(Use::All),
                None => true,
            };
            theirs.iter().filter(|gone| gone.is_read(wrote)).any(|gone| named(&gone))
        };
        let is_lost = |at: &usize| match self.changes[*at].verb {
            Some(Verb::Insert | Verb::Replace) => copies(&self.changes[*at]),
            Some(Verb::Update) => lost.contains(at),
            Some(Verb::Delete) | None => false,
        };
        let for_good = |at: &usize| theirs.iter().any(|gone| gone.for_good && gone.is_read(&self.changes[*at]));
        let copied = rests.iter().filter(|at| for_good(at) && is_lost(at));
        let copies = copied.map(|at| self.changes[*at].statement).collect();
        // What clients write, too, is only filled: before it must have a value, and before what it comes from goes.
        let mut gaps = without_null(applied, home);
        for wrote in rests.iter().map(|at| &self.changes[*at]) {
            let comes_from_it = |(_, column): &ColumnName| {
                let from = |gone: &&Removed| {
                    wrote.step.as_ref().is_some_and(|step| step.is_from(column, gone.column.as_deref()))
                };
                theirs.iter().filter(|gone| gone.is_read(wrote)).any(from)
            };
            let filled = wrote.places().filter(|place| stays(place) && self.is_theirs(&place.0, Some(&place.1)));
            gaps.extend(filled.filter(comes_from_it));
        }
        gaps.retain(|place| !remade.contains(place));
        // The new columns may come from those that are filled.
        let mut again: Vec<Again> = gaps.iter().filter_map(|place| self.fills(place, catalog)).flatten().collect();
        again.extend(anew);
        Meanwhile { again, copies }
    }

    /// The UPDATEs that have set columns of the migration from these changes, through others, too, and these columns.
    fn chain(&self, rests: &[usize]) -> (BTreeSet<usize>, BTreeSet<ColumnName>) {
        let made = |at: usize| self.changes[at].places().filter(|place| self.made.contains_key(place));
        let is_update = |at: &usize| self.changes[*at].verb == Some(Verb::Update) && made(*at).next().is_some();
        let mut chain: BTreeSet<usize> = rests.iter().copied().filter(is_update).collect();
        loop {
            let places: BTreeSet<ColumnName> = chain.iter().flat_map(|at| made(*at)).collect();
            let is_tied = |at: &usize| {
                made(*at)
                    .any(|place| places.contains(&place) || chain.iter().any(|one| self.changes[*one].reads(&place)))
                    || places.iter().any(|place| self.changes[*at].reads(place))
            };
            let tied: Vec<usize> = (0..self.changes.len()).filter(is_update).filter(is_tied).collect();
            if tied.iter().all(|at| chain.contains(at)) {
                return (chain, places);
            }
            chain.extend(tied);
        }
    }

    /// Whether what a change reads is no longer what it was then, but for the columns `made`.
    fn is_outdated(&self, at: usize, made: &BTreeSet<ColumnName>) -> bool {
        let wrote = &self.changes[at];
        // It has itself changed what it reads, if it sets that.
        !wrote.stands || self.changes[at..].iter().any(|later| wrote.is_outdated_by(later, made))
    }

    /// Does these UPDATEs again, as far as they set the columns `made`. `None` where the result could be another one.
    fn anew(&self, chain: &BTreeSet<usize>, made: &BTreeSet<ColumnName>, catalog: &Catalog) -> Option<Vec<Again>> {
        let is_filled_otherwise = |(at, wrote): (usize, &RowChange)| {
            let since = |place: &ColumnName| self.made[place].target.begun.is_some() && at >= self.made[place].since;
            matches!(wrote.verb, None | Some(Verb::Insert | Verb::Replace))
                && made.iter().any(|place| since(place) && wrote.tables.contains(&place.0))
        };
        let is_outdated = |at: &usize| {
            let wrote = &self.changes[*at];
            let reads_another = |place: &ColumnName| !wrote.tables.contains(&place.0) && wrote.reads(place);
            made.iter().any(reads_another) || self.is_outdated(*at, made)
        };
        let is_other = |place: &ColumnName| self.made[place].is_other;
        if made.iter().any(is_other)
            || self.changes.iter().enumerate().any(is_filled_otherwise)
            || chain.iter().any(is_outdated)
        {
            return None;
        }
        let mut tables: Vec<&TableName> = Vec::new();
        for table in chain.iter().flat_map(|at| &self.changes[*at].tables) {
            if !tables.contains(&table) {
                tables.push(table);
            }
        }
        let again = |table: &TableName| {
            let steps: Vec<&RowChange> =
                chain.iter().map(|at| &self.changes[*at]).filter(|wrote| wrote.tables.contains(table)).collect();
            let begin = made.iter().filter(|(of, _)| of == table);
            let targets = begin.map(|place| (place.1.clone(), self.made[place].target.clone())).collect();
            together(&steps, &targets, None, catalog)
        };
        let again: Option<Vec<Vec<Again>>> = tables.into_iter().map(again).collect();
        Some(again?.concat())
    }

    /// Fills a column where it is NULL, as it was filled before, and what of the migration it comes from with it. Nothing where that could
    /// give a row what the migration has taken from it.
    fn fills(&self, place: &ColumnName, catalog: &Catalog) -> Option<Vec<Again>> {
        let (table, column) = place;
        let sets = |at: &usize| self.changes[*at].places().any(|set| set == *place);
        let steps: Vec<usize> = (0..self.changes.len()).filter(sets).collect();
        let is_source = |of: &&ColumnName| *of != place && steps.iter().any(|at| self.changes[*at].reads(of));
        let sources: BTreeSet<&ColumnName> = self.made.keys().filter(is_source).collect();
        let sets = |at: &usize| self.changes[*at].places().any(|set| sources.contains(&set));
        let (mut chain, mut made) = self.chain(&(0..self.changes.len()).filter(sets).collect::<Vec<_>>());
        chain.extend(&steps);
        made.insert(place.clone());
        let any = |wrote: &RowChange| wrote.verb.is_none() || wrote.sets.is_empty() && wrote.verb == Some(Verb::Update);
        let is_unknown = |wrote: &RowChange| wrote.tables.contains(table) && any(wrote);
        let is_other = |of: &ColumnName| of.0 != *table || self.made.get(of).is_some_and(|made| made.is_other);
        if made.iter().any(is_other)
            || chain.iter().any(|at| self.is_outdated(*at, &made))
            || self.changes.iter().any(is_unknown)
        {
            return None;
        }
        let known = |of: &ColumnName| Some((of.1.clone(), self.made.get(of)?.target.clone()));
        let mut targets: Targets = made.iter().filter_map(known).collect();
        let written = self.written.get(table).unwrap_or(table);
        let own = catalog.table(Some(&written.database), &written.table).table()?;
        let now = own.column(column)?;
        targets.insert(column.clone(), Target { begun: Some("NULL".to_owned()), ..target(now, own) });
        let steps: Vec<&RowChange> = chain.iter().map(|at| &self.changes[*at]).collect();
        together(&steps, &targets, Some(column), catalog)
    }
}

/// The settings of a session that may change a value.
fn settings(session: &[String]) -> Vec<String> {
    const OTHERS: &[&str] = &["FOREIGN_KEY_CHECKS", "UNIQUE_CHECKS", "SQL_NOTES", "AUTOCOMMIT"];
    let counts = |sql: &&String| !OTHERS.iter().any(|other| sql.to_ascii_uppercase().contains(other));
    session.iter().filter(counts).cloned().collect()
}

/// Several changes as one.
fn one(steps: &[&RowChange], targets: &Targets, gap: Option<&str>, catalog: &Catalog) -> Option<Again> {
    let last = steps.last().filter(|last| steps.iter().all(|wrote| wrote.session == last.session))?;
    let parts = steps.iter().map(|wrote| wrote.step.as_ref()).collect::<Option<Vec<&Step>>>()?;
    let sql = again(&parts, targets, gap)?;
    let (_, database, dialect) = &last.session;
    let parts = divided(&change(&sql, *dialect)?, &sql, *dialect, database.as_deref(), catalog).ok();
    Some(Again { statement: last.statement, all: steps.iter().map(|wrote| wrote.statement).collect(), sql, parts })
}

/// Several changes as one, or one after the other where that does as well.
fn together(steps: &[&RowChange], targets: &Targets, gap: Option<&str>, catalog: &Catalog) -> Option<Vec<Again>> {
    let all = one(steps, targets, gap, catalog).map(|all| vec![all]);
    all.or_else(|| in_order(steps, targets, gap, catalog))
}

/// Several changes of one column, one after the other, where those after the first only give a value to rows that have none.
fn in_order(steps: &[&RowChange], targets: &Targets, gap: Option<&str>, catalog: &Catalog) -> Option<Vec<Again>> {
    let (first, rest) = steps.split_first()?;
    let column = targets.keys().next().filter(|_| targets.len() == 1)?;
    // A value that comes from the row may be another one by now, and has been filled already.
    let only_fills = |wrote: &&RowChange| {
        wrote.step.as_ref().is_some_and(|step| step.only_fills(column) && (gap.is_some() || step.is_fixed()))
    };
    if !rest.iter().all(only_fills) {
        return None;
    }
    let mut all = vec![one(&[*first], targets, gap, catalog)?];
    for wrote in rest {
        all.push(one(&[*wrote], targets, Some(column), catalog)?);
    }
    Some(all)
}

/// What a new column holds in the rows that were there, as a literal.
fn begun(column: &Column) -> Option<String> {
    match &column.default {
        ColumnDefault::Null => Some("NULL".to_owned()),
        // Beside other values b'0' is a text.
        ColumnDefault::Literal(text) => Some(text.clone()).filter(|_| column.data_type.base != BaseType::Bit),
        ColumnDefault::None if column.nullable || column.generated.is_some() || column.auto_increment => None,
        ColumnDefault::None => match &column.data_type.base {
            BaseType::Char | BaseType::VarChar => Some("''".to_owned()),
            base if base.is_numeric() => Some("0".to_owned()),
            _ => None,
        },
        _ => None,
    }
}

/// What a column of a table makes of its values.
fn target(column: &Column, table: &Table) -> Target {
    use BaseType as T;
    let kind = &column.data_type;
    let with = |name: &str, digits: Option<u32>| Held::Number(format!("{name}({})", digits.unwrap_or(0)));
    // A comparison depends on the collation, which an expression over another column would not have.
    let is_alike = || {
        table
            .columns
            .iter()
            .all(|other| other.data_type.collation.as_ref().is_none_or(|of| Some(of) == kind.collation.as_ref()))
    };
    let kind = match kind.base {
        // A text is rounded on its way into a number, and cut by CAST .. AS SIGNED.
        T::TinyInt | T::SmallInt | T::MediumInt | T::Int | T::BigInt => Held::Number("DECIMAL(20,0)".to_owned()),
        T::Decimal => Held::Number(format!("DECIMAL({},{})", kind.length.unwrap_or(10), kind.decimals.unwrap_or(0))),
        T::Double => Held::Number("DOUBLE".to_owned()),
        T::Date => Held::Number("DATE".to_owned()),
        T::DateTime | T::Timestamp => with("DATETIME", kind.decimals),
        T::Time => with("TIME", kind.decimals),
        T::Char | T::VarChar | T::TinyText | T::Text | T::MediumText | T::LongText if is_alike() => Held::Text,
        _ => Held::Other,
    };
    Target { begun: None, kind, is_full: !column.nullable }
}

/// The columns that take no NULL any more.
fn without_null(applied: &Applied, home: Option<&str>) -> BTreeSet<ColumnName> {
    let Some((before, after)) = applied.before.as_deref().zip(applied.after.as_deref()) else { return BTreeSet::new() };
    let Some(database) = before.database.as_deref().or(home) else { return BTreeSet::new() };
    let table = lower(&TableName::new(database, &before.name));
    let loses = |column: &&Column| column.nullable && after.column_by_id(column.id).is_some_and(|new| !new.nullable);
    before.columns.iter().filter(loses).map(|column| (table.clone(), column.name.to_lowercase())).collect()
}

/// Why a table or a column cannot go after it was copied in parts, unless that was accepted: what clients have written since is in
/// no copy.
pub(crate) fn copied_meanwhile(
    drafts: &[Draft],
    accepted: &[String],
    sizes: &BTreeMap<TableName, TableFacts>,
) -> Vec<(usize, Reason)> {
    if accepted.iter().any(|code| code == COPIED_MEANWHILE) {
        return Vec::new();
    }
    // The server says nothing of a statement that names what is not there yet.
    let all_rows = sizes.values().map(|facts| facts.rows).sum::<Option<u64>>();
    let all_small = all_rows.is_some_and(|rows| rows <= ONE_TRANSACTION);
    let is_small = |copy: &Draft| {
        let rows = |tables: &Vec<TableName>| tables.iter().map(|table| sizes.get(table)?.rows).sum::<Option<u64>>();
        all_small || copy.weighs.as_ref().and_then(rows).is_some_and(|rows| rows <= ONE_TRANSACTION)
    };
    let in_parts =
        |draft: &Draft| !draft.few && !is_small(draft) && draft.rows.as_ref().is_some_and(|rows| rows.parts.is_some());
    // What runs whole is lost only as far as clients write while others run.
    let takes_long = |index: usize, copy: usize| {
        let between = drafts.iter().filter(|draft| (copy..index).contains(&draft.index));
        let reads_many = drafts.iter().any(|draft| draft.index == copy && !draft.few && !is_small(draft));
        reads_many && between.into_iter().any(in_parts)
    };
    let found = drafts.iter().filter_map(|draft| {
        let copy = draft.meanwhile.copies.iter().find(|copy| takes_long(draft.index, **copy));
        Some((draft.index, *copy?))
    });
    let reason = |(index, copy): (usize, usize)| {
        let text = format!(
            "Statement {copy} fills many rows from what this statement takes away. What clients write there meanwhile would be lost. Run this \
             statement as a migration of its own when no client uses the old place any more, or accept the loss: --accept \
             {COPIED_MEANWHILE}."
        );
        (index, Reason::new(COPIED_MEANWHILE, text))
    };
    found.map(reason).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ddl::ServerProfile;
    use crate::plan::drafter::drafted;

    const TABLES: &str = "CREATE DATABASE d; USE d; \
                          CREATE TABLE t (id INT PRIMARY KEY, name VARCHAR(9), old VARCHAR(9), balance INT, currency CHAR(3), n INT); \
                          CREATE TABLE a (id INT PRIMARY KEY, of INT, town VARCHAR(9), city VARCHAR(9));";

    /// What is known before the last statement.
    fn before_the_last(sql: &str) -> Meanwhile {
        let profile = ServerProfile::of("10.11.19".parse().unwrap());
        let mut catalog = Catalog::from_dump(TABLES, profile.settings.clone());
        drafted(sql, "d", &mut catalog, &profile).pop().unwrap().meanwhile
    }

    fn again(sql: &str) -> Vec<String> {
        before_the_last(sql).again.into_iter().map(|again| again.sql.replace('\n', "").trim_end().to_owned()).collect()
    }

    #[test]
    fn columns_that_no_client_knows_are_made_anew() {
        for (sql, expected) in [
            ("UPDATE t SET new = old; ALTER TABLE t DROP old", 1),
            ("UPDATE t SET new = old; UPDATE t SET n = 1; ALTER TABLE t DROP old", 1),
            ("UPDATE t JOIN a ON a.of = t.id SET t.new = a.town; DROP TABLE a", 1),
            ("UPDATE t SET new = (SELECT town FROM a WHERE a.of = t.id); DROP TABLE a", 1),
            ("UPDATE t SET new = (SELECT town FROM a WHERE a.of = t.id); ALTER TABLE a DROP town", 1),
            ("UPDATE t SET new = old; DELETE FROM t WHERE n = 1; ALTER TABLE t DROP old, RENAME TO u", 1),
            ("UPDATE t SET new = old WHERE new IS NULL; ALTER TABLE t DROP old", 1),
            ("UPDATE t SET new = 'a' WHERE old = 1; UPDATE t SET new = 'b' WHERE old = 2; ALTER TABLE t DROP old", 1),
            ("UPDATE t SET new = old; UPDATE t SET new = '' WHERE new IS NULL; ALTER TABLE t DROP old", 1),
            ("UPDATE t SET new = old, made = NOW(); ALTER TABLE t DROP old", 1),
            ("UPDATE t SET new = old, done = 1 WHERE done = 0; ALTER TABLE t DROP old", 1),
            ("UPDATE t SET new = old, n = 1; ALTER TABLE t DROP old", 1),
            // Each from the one before.
            ("UPDATE t SET new = CONCAT(old, n); UPDATE t SET slug = LOWER(new); ALTER TABLE t DROP old", 1),
            ("UPDATE t SET slug = TRIM(old); UPDATE t SET new = UPPER(slug); ALTER TABLE t DROP slug, DROP old", 1),
            // Frameworks write a statement for each column. What was done again before the first one is over.
            ("UPDATE t SET new = CONCAT(old, n); ALTER TABLE t DROP old", 1),
            ("UPDATE t SET new = old, n = n; ALTER TABLE t DROP old", 1),
            ("UPDATE t SET new = old; ALTER TABLE t RENAME TO u", 1),
            // The most frequent way of all.
            (
                "UPDATE t SET new = old WHERE new IS NULL; ALTER TABLE t MODIFY new VARCHAR(9) NOT NULL; ALTER TABLE t DROP old",
                1,
            ),
            (
                "UPDATE t SET new = 'a' WHERE old = 1; SET foreign_key_checks = 0; UPDATE t SET new = 'b' WHERE old = 2; ALTER TABLE t DROP old",
                1,
            ),
            // A backup wants the rows as they were.
            ("CREATE TABLE b LIKE t; INSERT INTO b SELECT * FROM t; UPDATE t SET new = old; ALTER TABLE t DROP old", 1),
            // Each of these columns for itself.
            (
                "UPDATE t JOIN a ON a.of = t.id SET t.new = a.town; UPDATE t JOIN a ON a.of = t.id SET t.slug = a.city; DROP TABLE a",
                2,
            ),
            (
                "UPDATE t JOIN a ON a.of = t.id SET t.new = a.town; UPDATE t SET new = 'x' WHERE new IS NULL; ALTER TABLE a DROP town",
                2,
            ),
            (
                "UPDATE t SET new = old; ALTER TABLE t MODIFY new VARCHAR(9) NOT NULL DEFAULT 'x'; ALTER TABLE t DROP old",
                1,
            ),
            // It has another name afterwards.
            ("UPDATE t SET new = old; ALTER TABLE t DROP old, RENAME COLUMN new TO old", 1),
            ("UPDATE t SET new = old; ALTER TABLE t RENAME COLUMN old TO older", 1),
            ("UPDATE t SET new = old; ALTER TABLE t RENAME COLUMN old TO older, RENAME COLUMN new TO old", 1),
            // What it was made from is something else by now, or it has been filled in another way.
            ("UPDATE t SET new = old; UPDATE t SET old = NULL; ALTER TABLE t DROP old", 0),
            ("UPDATE t SET new = old; INSERT INTO t (id, new) SELECT id, 'x' FROM a; ALTER TABLE t DROP old", 0),
            ("INSERT INTO t (id, new) VALUES (1, 'x'); UPDATE t SET new = old; ALTER TABLE t DROP old", 0),
            ("UPDATE t SET new = (SELECT a.town FROM a WHERE a.of = t.id); DELETE FROM a; DROP TABLE a", 0),
            (
                "UPDATE t SET new = CONCAT(old, done), done = NULL; UPDATE t SET n = 2; UPDATE t SET new = n; UPDATE t SET n = 3; \
              ALTER TABLE t DROP old",
                0,
            ),
            ("UPDATE t SET new = old; SET @x = 1; UPDATE t SET new = @x; ALTER TABLE t DROP old", 0),
        ] {
            let new =
                "ALTER TABLE t ADD new VARCHAR(9), ADD slug VARCHAR(9), ADD made DATETIME, ADD done INT DEFAULT 0";
            let found = before_the_last(&format!("{new}; {sql}"));
            assert_eq!(found.again.len(), expected, "{sql}: {found:?}");
            // Then what clients write is lost, which is to be accepted.
            assert_eq!(found.copies.is_empty(), expected > 0, "{sql}: {found:?}");
        }
        // A default that is set to nothing later is no source any more.
        let sql = "ALTER TABLE t ADD f INT DEFAULT 1, ADD new VARCHAR(9); UPDATE t SET new = CONCAT(old, f); UPDATE t SET f = NULL; \
                   ALTER TABLE t DROP old";
        assert_eq!(
            again(sql),
            [
                "UPDATE t SET `f` = (NULL), `new` = (CONCAT(old, CAST(1 AS DECIMAL(20,0)))) WHERE NOT (`f` <=> CAST((NULL) AS DECIMAL(20,0)) \
              AND CAST(`new` AS BINARY) <=> CAST((CONCAT(old, CAST(1 AS DECIMAL(20,0)))) AS BINARY))"
            ]
        );
    }

    #[test]
    fn what_was_done_again_is_over() {
        let sql = "ALTER TABLE t ADD new VARCHAR(99); UPDATE t SET new = CONCAT(old, n); ALTER TABLE t DROP old; ALTER TABLE t DROP n";
        assert_eq!(before_the_last(sql), Meanwhile::default());
        // The one that has come since would take what the others gave.
        let sql = "ALTER TABLE t ADD new VARCHAR(99); UPDATE t SET new = n; ALTER TABLE t DROP n; UPDATE t SET new = old WHERE new IS NULL; \
                   ALTER TABLE t DROP old";
        let found = before_the_last(sql);
        assert!(found.again.is_empty() && found.copies == [4], "{found:?}");
        // Names that a server tells apart by case.
        let sql = "CREATE TABLE Map (id INT PRIMARY KEY); INSERT INTO t (id) SELECT id FROM Map; DROP TABLE Map";
        assert_eq!(before_the_last(sql), Meanwhile::default());
    }

    #[test]
    fn what_clients_know_is_only_filled() {
        // A new column under a name that clients use.
        let sql = "ALTER TABLE t CHANGE n n_old INT, ADD n DECIMAL(9,2); UPDATE t SET n = n_old / 100; ALTER TABLE t DROP n_old";
        assert_eq!(before_the_last(sql), Meanwhile::default());
        let renamed = "CREATE TABLE t2 LIKE t; INSERT INTO t2 SELECT * FROM t; RENAME TABLE t TO t_old, t2 TO t";
        let found =
            again(&format!("{renamed}; UPDATE t SET old = (SELECT a.town FROM a WHERE a.of = t.id); DROP TABLE a"));
        assert!(found.len() == 1 && found[0].ends_with("WHERE `old` IS NULL"), "{found:?}");
        for sql in [
            "UPDATE t SET name = old; ALTER TABLE t DROP old",
            "UPDATE t SET name = old WHERE name IS NULL; ALTER TABLE t DROP old",
        ] {
            let found = before_the_last(sql);
            assert!(found.copies.is_empty() && found.again.len() == 1, "{sql}: {found:?}");
            assert!(found.again[0].sql.ends_with("WHERE `name` IS NULL"), "{found:?}");
        }
        for sql in [
            "CREATE TABLE map (id INT PRIMARY KEY); INSERT INTO map VALUES (1); INSERT INTO t (id) SELECT id FROM map; DROP TABLE map",
            "ALTER TABLE t ADD tmp INT; UPDATE t SET tmp = n; UPDATE t SET balance = tmp; ALTER TABLE t DROP tmp",
        ] {
            assert_eq!(before_the_last(sql), Meanwhile::default(), "{sql}");
        }
    }

    #[test]
    fn a_column_that_loses_null_is_filled_again() {
        for (sql, expected) in [
            // What clients have set beside it stays.
            (
                "UPDATE t SET balance = 0, currency = 'EUR' WHERE currency IS NULL",
                Some("`currency` = (IF(NULL IS NULL, 'EUR', NULL))"),
            ),
            (
                "UPDATE t SET currency = LOWER(name); UPDATE t SET currency = REPLACE(currency, ' ', '-')",
                Some("`currency` = (REPLACE(CONCAT((LOWER(name))), ' ', '-'))"),
            ),
            (
                "ALTER TABLE t ADD cents INT NOT NULL DEFAULT 0; UPDATE t SET cents = n * 100; UPDATE t SET currency = cents",
                Some("`cents` = COALESCE((n * 100), `cents`), `currency` = (CAST((n * 100) AS DECIMAL(20,0)))"),
            ),
            // A row that the migration has emptied stays so: the server says what is wrong with it.
            ("UPDATE t SET currency = name; UPDATE t SET currency = NULL WHERE n = 1 LIMIT 5", None),
            ("UPDATE t SET currency = name; UPDATE t SET name = 'moved'", None),
            ("UPDATE t SET currency = 'USD'; UPDATE t JOIN a ON a.of = t.id SET t.currency = a.town", None),
        ] {
            let found = again(&format!("{sql}; ALTER TABLE t MODIFY currency CHAR(3) NOT NULL"));
            let expected = expected.map(|set| format!("UPDATE t SET {set} WHERE `currency` IS NULL"));
            assert_eq!(found, Vec::from_iter(expected), "{sql}");
        }
    }

    #[test]
    fn a_copy_that_takes_the_place_of_its_table_is_known() {
        for swap in [
            "RENAME TABLE t TO t_old, t2 TO t",
            "ALTER TABLE t RENAME TO t_old; ALTER TABLE t2 RENAME TO t",
            "DROP TABLE t",
            "TRUNCATE t",
        ] {
            let found = before_the_last(&format!("CREATE TABLE t2 LIKE t; INSERT INTO t2 SELECT * FROM t; {swap}"));
            assert_eq!(found.copies, [2], "{swap}");
        }
        let found =
            before_the_last("CREATE TABLE t2 LIKE t; INSERT INTO t2 SELECT * FROM t; ALTER TABLE t RENAME TO u");
        assert!(found.copies.is_empty());
    }
}
